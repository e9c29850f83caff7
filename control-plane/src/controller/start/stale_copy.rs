//! Detects, at a start, files that are an older copy of themselves, and a bucket that is one.
//!
//! The files of such a copy are valid, so they do not show it. The bucket does: its newest claim, its archive and its
//! highest *height* name entries that the log once had. A log that lacks one of them was replaced by an earlier
//! copy. The objects of the missing entries are still in the bucket, and this state would delete
//! them as orphans. A leader repeats the comparison with every claim that it writes.
//!
//! A controller that is alone compares the end of its log before it writes anything. One of several
//! may have been down for a week: it catches up with the others first. Until then it does not lead, and votes for no
//! controller whose log ends below the height. When all that are there have older copies, none leads, and nothing is
//! written.
//!
//! So the start is refused. The operator restores the control plane from the archive, puts the newest files of one
//! controller back, or accepts the loss by its number.
//!
//! # Before other nodes are served
//!
//! The comparison must be over. If a majority has older copies, every command would assign offsets
//! and producer ids once more. So a controller does not start while the store cannot be read, not
//! even if that means that no controller serves.
//!
//! The new height is written afterwards: the others do not wait for this node's object store when it leads.
//!
//! An accepted loss first fences the history that it gives up. Other controllers may have compared older copies at the
//! same time. All of them aim at the same line, so the loss is accepted once. A second acceptance would end all
//! brokers that have registered since the first.

use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, commands, retry};
use ottla_env::{BackOff, Random, compiled_once, delay};
use ottla_model::{AppliedIndex, ArchiveLine, BrokerId, ClusterId, HostPort};
use ottla_object_io::{Store, StoreError, keys, read_heights, write_height};
use ottla_rpc::Peers;

use crate::archive::{ArchiveError, fence_for_loss, line_of};
use crate::controller::ownership::loss_cost::{LossCost, lost_changes_text};
use crate::controller::ownership::store_proof::uses_another_store;
use crate::controller::{
    BucketMarks, Controller, Divergence, HistoryComparison, OpenedController, OwnHistory,
    StartError,
};
use crate::limits::{HEIGHT_ATTEMPTS_MAX, HEIGHT_PAUSE_FIRST, ORIGINAL_ANSWER_MAX};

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
    /// The files must not use the bucket. The text has the reason and the ways out.
    #[error("{0}")]
    Refused(String),
}

/// The comparison of a controller's log with the cluster's bucket.
#[derive(Debug)]
pub struct StaleCopyCheck {
    cluster: ClusterId,
    /// The heights in the bucket.
    heights: Vec<AppliedIndex>,
    marks: BucketMarks,
    /// The last comparison of a history with the marks.
    compared: Option<HistoryComparison>,
    /// The height up to which the operator accepts a loss.
    accepted: Option<AppliedIndex>,
    /// The log is an older copy, and the operator accepts the loss.
    is_loss_accepted: bool,
    /// The line of the files before this controller took part in elections: others may accept the loss meanwhile.
    line_before: Option<ArchiveLine>,
}

impl StaleCopyCheck {
    /// Reads the entries that the bucket names. `accepted` is the height up to which a loss is accepted.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn read(
        store: &dyn Store,
        cluster: ClusterId,
        accepted: Option<AppliedIndex>,
    ) -> Result<Self, StaleCopyError> {
        let heights = read_heights(store, cluster).await.map_err(StaleCopyError::Read)?;
        let marks = BucketMarks::read(store, cluster).await.map_err(|error| {
            StaleCopyError::Read(error.into_store_error(keys::height_folder(cluster)))
        })?;
        let (compared, is_loss_accepted, line_before) = (None, false, None);
        Ok(Self { cluster, heights, marks, compared, accepted, is_loss_accepted, line_before })
    }

    /// The highest entry that the bucket has seen.
    fn height(&self) -> AppliedIndex {
        let unknown_line = || self.marks.height(ArchiveLine(0));
        let marked = self.compared.map_or_else(unknown_line, |compared| compared.height);
        self.heights.last().map_or(marked, |highest| marked.max(*highest))
    }

    fn divergence(&self) -> Option<Divergence> {
        self.compared?.divergence
    }

    async fn examine(&mut self, history: &OwnHistory) -> Result<(), StartError> {
        let compared = history.compare(&self.marks).await;
        let compared = compared.map_err(|error| StartError::Raft(error.to_string()))?;
        self.line_before.get_or_insert(compared.line);
        self.compared = Some(compared);
        Ok(())
    }

    /// Compares the files of the only controller with the bucket, by content and in both directions.
    ///
    /// # Errors
    /// The message for the operator, with the cost of an accepted loss, when one of the two is an older copy.
    pub async fn verify(
        &mut self,
        opened: &OpenedController,
        store: &dyn Store,
    ) -> Result<(), StaleCopyError> {
        self.verify_history(&opened.history(), opened.last_entry(), store).await
    }

    /// The same for a history whose log ends with the entry `last`.
    #[compiled_once]
    pub async fn verify_history(
        &mut self,
        history: &OwnHistory,
        last: AppliedIndex,
        store: &dyn Store,
    ) -> Result<(), StaleCopyError> {
        self.examine(history).await.map_err(|error| StaleCopyError::Refused(error.to_string()))?;
        if self.compare(last).is_ok() {
            return Ok(());
        }
        let height = self.height();
        let reason = match self.divergence() {
            None | Some(Divergence::OtherHistory) if last < height => format!(
                "the data directory is an older copy: its Raft log ends at entry {last}, but the \
                 object store has seen entry {height}. Run `ottla controller restore` with an empty \
                 --data-dir, which rebuilds the newest state from the archive; or put the newest \
                 files back, or start the controllers that have them"
            ),
            divergence => divergence.unwrap_or(Divergence::OtherHistory).to_string(),
        };
        let cost = match history.state_at_end().await {
            Ok(copy) => LossCost::count(store, &copy).await.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let cost = cost.map_or_else(
            |error| format!("The loss of continuing from these files is not counted ({error})"),
            |cost| cost.to_string(),
        );
        Err(StaleCopyError::Refused(format!(
            "{reason}. {cost}. {}. To accept that loss, set controller.accept_loss_up_to = {height}",
            lost_changes_text()
        )))
    }

    /// Whether the bucket is the older one. Catching up with other controllers does not change that.
    pub fn is_bucket_older(&self) -> bool {
        self.divergence() == Some(Divergence::OlderBucket)
    }

    /// Refuses a copy of the only controller whose original answers at its address. An idle original holds no lease,
    /// so the copy would take the bucket and end it. `peers` must not have joined the cluster yet: the address may be
    /// another name of this process. A copy of the store has the original's claims too, and may be used.
    ///
    /// # Errors
    /// When the original answers.
    #[compiled_once]
    pub async fn refuse_living_original(
        &self,
        peers: &Peers,
        own_address: Option<&HostPort>,
        node: BrokerId,
        (store, random): (&dyn Store, &Random),
    ) -> Result<(), StaleCopyError> {
        let address = self.marks.holder_address().and_then(|text| text.parse::<HostPort>().ok());
        let Some(address) = address.filter(|address| Some(address) != own_address) else {
            return Ok(());
        };
        match peers.identify(&address, ORIGINAL_ANSWER_MAX).await {
            Ok(peer) if peer.cluster == Some(self.cluster) && peer.id == node => {
                if uses_another_store(peers.local().transport(), &address, &peer, store, random)
                    .await
                {
                    return Ok(());
                }
                Err(StaleCopyError::Refused(format!(
                    "the data directory is a copy of node {node}, which runs at {address} on the \
                     same object store. To make a second cluster, run `ottla controller restore \
                     --at` with another store. To move the node, stop it first"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Compares them with the `last` entry of the log.
    ///
    /// # Errors
    /// The message for the operator, when the log is an older copy.
    pub fn compare(&mut self, last: AppliedIndex) -> Result<(), StartError> {
        let missing =
            Some(self.height()).filter(|height| *height > last || self.divergence().is_some());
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
    #[compiled_once]
    pub async fn prepare(&mut self, opened: &mut OpenedController) -> Result<bool, StartError> {
        self.examine(&opened.history()).await?;
        let last = opened.last_entry();
        let is_short =
            self.compare(last).is_err() && last > AppliedIndex(0) && last < self.height();
        if self.is_loss_accepted {
            // Files without an entry have no term to continue from.
            if last > AppliedIndex(0) {
                opened.begin_after_loss().await?;
            }
        } else {
            opened.set_height(self.height());
        }
        Ok(is_short)
    }

    /// Applies an accepted loss, unless another controller has done it since the comparison. Must end
    /// before this controller serves other nodes: their brokers would lose the registrations that they
    /// make before.
    ///
    /// # Errors
    /// When the control plane or the store does not answer, or the history that is given up still runs. The next
    /// start can repeat it.
    #[compiled_once]
    pub async fn accept_loss(
        &mut self,
        controller: &Controller,
        control: &dyn ControlPlane,
        store: &dyn Store,
        random: &Random,
    ) -> Result<(), StaleCopyError> {
        let Some(lost) = self.accepted.filter(|_| self.is_loss_accepted) else {
            return Ok(());
        };
        tracing::warn!(
            target: LOG_TARGET,
            up_to = lost.0,
            "accepting data loss: discarding the Raft log entries that this data directory lacks"
        );
        let cluster = controller.cluster_id();
        let own_line = || line_of(&controller.state());
        let line = self.marks.line_after_loss(self.line_before.unwrap_or_else(own_line));
        fence_for_loss(store, cluster, (line, lost), random).await.map_err(
            |error| match error {
                ArchiveError::Store(error) => StaleCopyError::Write(error),
                other => StaleCopyError::Refused(format!("cannot accept the loss: {other}")),
            },
        )?;
        // Each loss begins a line, and other copies may have used some.
        let accepted = retry(random, None, || async {
            loop {
                controller.until_caught_up().await;
                if own_line() >= line {
                    return Ok(());
                }
                accept_loss(control).await?;
            }
        });
        accepted.await.map_err(StaleCopyError::AcceptLoss)?;
        let height = controller.digest().0;
        write_with_retries(store, cluster, height, &self.heights, random).await?;
        self.heights = vec![height];
        Ok(())
    }

    /// Writes a height of this start: copies from before it are recognised from now on. Must end
    /// before the broker of this node registers. A full store gets none: the node must start to serve reads and deletes.
    ///
    /// # Errors
    /// When the store does not answer. The next start can repeat it.
    #[compiled_once]
    pub async fn write_height(
        self,
        controller: &Controller,
        store: &dyn Store,
        random: &Random,
    ) -> Result<(), StaleCopyError> {
        let (cluster, height) = (controller.cluster_id(), controller.digest().0);
        match write_with_retries(store, cluster, height, &self.heights, random).await {
            Err(StaleCopyError::Write(StoreError::Full { .. })) => Ok(()),
            written => written,
        }
    }
}

/// Gives up the missing entries. In a cluster, the leader does it for all.
async fn accept_loss(control: &dyn ControlPlane) -> Result<(), CallError> {
    control.apply(commands::accept_loss()).await.map(drop)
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
    let mut pauses =
        BackOff::between(HEIGHT_PAUSE_FIRST, std::time::Duration::MAX).with_jitter(random.clone());
    for _ in 1..HEIGHT_ATTEMPTS_MAX {
        let Err(error) = &written else { break };
        if matches!(error, StoreError::Full { .. }) {
            break;
        }
        tracing::debug!(target: LOG_TARGET, %error, "retrying the write of the last Raft log index");
        delay(pauses.next_pause()).await;
        written = write_height(store, cluster, height, present).await;
    }
    written.map_err(StaleCopyError::Write)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use crate::controller::ControllerOptions;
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
