//! Detects controllers whose files are an older copy of themselves.
//!
//! The files of such a copy are valid, so they do not show it. The bucket does: its highest
//! *height* is an entry that the log once had. A log that ends below it was replaced by an earlier
//! copy. The objects of the missing entries are still in the bucket, and this state would delete
//! them as orphans.
//!
//! A controller that is alone compares the end of its log before it writes anything. One of several
//! may have been down for a week: it catches up with the others first. Until then it does not lead, and votes for no
//! controller whose log ends below the height. When all that are there have older copies, none leads, and nothing is
//! written.
//!
//! So the start is refused. The operator restores the newest files, of one controller at least, or accepts the loss by
//! its number.
//!
//! # Before other nodes are served
//!
//! The comparison must be over. If a majority has older copies, every command would assign offsets
//! and producer ids once more. So a controller does not start while the store cannot be read, not
//! even if that means that no controller serves.
//!
//! The new height is written afterwards: the others do not wait for this node's object store when it leads.
//!
//! After an accepted loss the height is written first. Other controllers may have compared older copies at the same
//! time. They see by it that the loss is accepted already. A second acceptance would end all brokers that have
//! registered since the first.

use ottla_control_api::{CallError, ControlPlane, retry};
use ottla_control_plane::controller::{Controller, OpenedController, StartError};
use ottla_env::{Random, delay};
use ottla_format::command::{CommandBody, CommandReply};
use ottla_model::{AppliedIndex, ClusterId};
use ottla_object_io::{Store, StoreError, read_heights, write_height};

use crate::limits::{HEIGHT_ATTEMPTS_MAX, HEIGHT_PAUSE_FIRST};

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::server::stale_copy";

/// A failed step of a [`StaleCopyCheck`]. The next start can repeat it.
#[derive(Debug, thiserror::Error)]
pub enum StaleCopyError {
    /// The heights cannot be read.
    #[error("cannot read the cluster's last Raft log index from the object store")]
    Read(#[source] StoreError),
    /// The new height cannot be written.
    #[error("cannot write the cluster's last Raft log index to the object store")]
    Write(#[source] StoreError),
    /// The control plane did not apply the accepted loss.
    #[error("cannot apply controller.accept_loss_up_to: {0}")]
    AcceptLoss(CallError),
}

/// The comparison of a controller's log with the cluster's bucket.
#[derive(Debug)]
pub struct StaleCopyCheck {
    /// The heights in the bucket.
    heights: Vec<AppliedIndex>,
    /// The height up to which the operator accepts a loss.
    accepted: Option<AppliedIndex>,
    /// The log is an older copy, and the operator accepts the loss.
    is_loss_accepted: bool,
    /// The losses that the control plane had accepted before this controller took part, when others may accept this
    /// one.
    losses_before: Option<u32>,
}

impl StaleCopyCheck {
    /// Reads the heights in the bucket. `accepted` is the height up to which a loss is accepted.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn read(
        store: &dyn Store,
        cluster: ClusterId,
        accepted: Option<AppliedIndex>,
    ) -> Result<Self, StaleCopyError> {
        let heights = read_heights(store, cluster).await.map_err(StaleCopyError::Read)?;
        Ok(Self { heights, accepted, is_loss_accepted: false, losses_before: None })
    }

    /// Compares them with the `last` entry of the log.
    ///
    /// # Errors
    /// The message for the operator, when the log is an older copy.
    pub fn compare(&mut self, last: AppliedIndex) -> Result<(), StartError> {
        let highest = self.heights.last().copied();
        let missing = highest.filter(|highest| *highest > last);
        // An accepted height means nothing for a log that has passed it.
        self.is_loss_accepted = missing.is_some() && missing == self.accepted;
        match missing {
            Some(height) if !self.is_loss_accepted => Err(StartError::OlderCopy { last, height }),
            _ => Ok(()),
        }
    }

    /// Whether the log is an older copy, and the operator accepts the loss.
    pub fn is_loss_accepted(&self) -> bool {
        self.is_loss_accepted
    }

    /// Prepares a controller that may be one of several, before it takes part in elections. Returns whether its log is
    /// shorter than it should be, and no loss is accepted. A new controller has none.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn prepare(&mut self, opened: &mut OpenedController) -> Result<bool, StartError> {
        self.losses_before = Some(opened.accepted_losses());
        let last = opened.last_entry();
        let is_short = self.compare(last).is_err() && last > AppliedIndex(0);
        if self.is_loss_accepted {
            // Files without an entry have no term to continue from.
            if last > AppliedIndex(0) {
                opened.begin_after_loss().await?;
            }
        } else if let Some(height) = self.heights.last() {
            opened.set_height(*height);
        }
        Ok(is_short)
    }

    /// Applies an accepted loss, unless another controller has done it since the comparison. Must end
    /// before this controller serves other nodes: their brokers would lose the registrations that they
    /// make before.
    ///
    /// # Errors
    /// When the control plane or the store does not answer. The next start can repeat it.
    pub async fn accept_loss(
        &mut self,
        controller: &Controller,
        control: &dyn ControlPlane,
        store: &dyn Store,
        random: &Random,
    ) -> Result<(), StaleCopyError> {
        let Some(lost) = self.heights.last().copied().filter(|_| self.is_loss_accepted) else {
            return Ok(());
        };
        tracing::warn!(
        target: LOG_TARGET,
                    up_to = lost.0,
                    "accepting data loss: discarding the Raft log entries that this data \
                     directory lacks"
                );
        let cluster = controller.cluster_id();
        let losses_before = self.losses_before;
        let accepted = retry(random, None, || async {
            // A node of the lost time that still runs replaces the height, too.
            let is_accepted =
                losses_before.is_some_and(|before| controller.state().accepted_losses() > before);
            if is_accepted && is_given_up(store, cluster, lost).await {
                return Ok(());
            }
            accept_loss(control).await
        });
        accepted.await.map_err(StaleCopyError::AcceptLoss)?;
        let height = controller.digest().0;
        write_with_retries(store, cluster, height, &self.heights, random).await?;
        self.heights = vec![height];
        Ok(())
    }

    /// Writes a height of this start: copies from before it are recognised from now on. Must end
    /// before the broker of this node registers.
    ///
    /// # Errors
    /// When the store does not answer. The next start can repeat it.
    pub async fn write_height(
        self,
        controller: &Controller,
        store: &dyn Store,
        random: &Random,
    ) -> Result<(), StaleCopyError> {
        let (cluster, height) = (controller.cluster_id(), controller.digest().0);
        write_with_retries(store, cluster, height, &self.heights, random).await
    }
}

/// Whether another controller has given up the entries below a height: it has replaced the height by its own. When the
/// store does not answer, the loss is accepted once more, which costs no more than restarts of brokers.
async fn is_given_up(store: &dyn Store, cluster: ClusterId, lost: AppliedIndex) -> bool {
    let heights = read_heights(store, cluster).await;
    heights.is_ok_and(|heights| !heights.is_empty() && !heights.contains(&lost))
}

/// Gives up the missing entries. In a cluster, the leader does it for all.
async fn accept_loss(control: &dyn ControlPlane) -> Result<(), CallError> {
    match control.propose(CommandBody::AcceptLoss).await?.reply {
        CommandReply::Done => Ok(()),
        other => Err(CallError::unexpected(&other)),
    }
}

/// Writes a height in at most [`HEIGHT_ATTEMPTS_MAX`] attempts, with growing pauses.
async fn write_with_retries(
    store: &dyn Store,
    cluster: ClusterId,
    height: AppliedIndex,
    present: &[AppliedIndex],
    random: &Random,
) -> Result<(), StaleCopyError> {
    let mut written = write_height(store, cluster, height, present).await;
    let mut pause = HEIGHT_PAUSE_FIRST;
    for _ in 1..HEIGHT_ATTEMPTS_MAX {
        let Err(error) = &written else { break };
        tracing::debug!(target: LOG_TARGET, %error, "retrying the write of the last Raft log index");
        delay(random.jitter(pause)).await;
        pause *= 2;
        written = write_height(store, cluster, height, present).await;
    }
    written.map_err(StaleCopyError::Write)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use ottla_control_plane::controller::ControllerOptions;
    use ottla_env::Clock;
    use ottla_env::disk::MemoryDisk;
    use ottla_model::BrokerId;
    use ottla_object_io::faults::FaultStore;
    use ottla_telemetry::Metrics;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn controllers_that_compared_at_the_same_time_accept_one_loss() {
        let (random, store) = (Random::seeded(1), ottla_object_io::memory());
        let mut options = ControllerOptions::new("data", BrokerId(1));
        options.disk = Arc::new(MemoryDisk::default());
        let mut opened = OpenedController::open(options, &random, Metrics::new()).await.unwrap();
        let (cluster, lost) = (opened.cluster_id(), AppliedIndex(1_000_000));
        write_height(&*store, cluster, lost, &[]).await.unwrap();
        let mut checks = Vec::new();
        for _ in 0..3 {
            let mut check = StaleCopyCheck::read(&*store, cluster, Some(lost)).await.unwrap();
            assert!(!check.prepare(&mut opened).await.unwrap());
            checks.push(check);
        }
        let controller = opened.start(Clock::system()).await.unwrap();
        let control = controller.api();
        for mut check in checks {
            // Others compare when the first one has accepted the loss.
            check.compare(controller.digest().0).unwrap();
            check.accept_loss(&controller, &*control, &*store, &random).await.unwrap();
            assert_eq!(controller.state().accepted_losses(), 1);
        }
        controller.stop().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_refusal_of_the_store_does_not_end_a_start() {
        let (cluster, height) = (ClusterId(7), AppliedIndex(9));
        let store = FaultStore::new(ottla_object_io::memory(), Random::seeded(1));
        store.set_outage(true);
        let outage = async {
            delay(Duration::from_millis(300)).await;
            store.set_outage(false);
        };
        let random = Random::seeded(2);
        let (written, ()) =
            tokio::join!(write_with_retries(&*store, cluster, height, &[], &random), outage);
        written.unwrap();
        assert_eq!(read_heights(&*store, cluster).await.unwrap(), [height]);
    }
}
