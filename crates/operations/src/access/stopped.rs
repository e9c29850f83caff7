//! The controller of a stopped node, in the process of a command.
//!
//! It starts as in a server: it locks the data directory, drops a torn end of the log, is compared with the bucket, and
//! elects itself. Orders for a single start, such as a new feature level, are left to the server.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use ottla_client::ports::unjoined_peers;
use ottla_config::Config;
use ottla_control_plane::controller::{BucketOptions, Controller, OpenedController};
use ottla_env::{Clock, Random};
use ottla_model::HostPort;
use ottla_node::{NodeOptions, StaleCopyCheck, StaleCopyError, controller_settings};
use ottla_object_io::{StoreAt, StoreUrl};
use ottla_rpc::NodeTransport;
use ottla_telemetry::Metrics;

use super::directory::NodeDirectory;
use super::error::AccessError;
use super::{Intent, check_owner};

/// The data directory of a stopped node that is a cluster of its own. It keeps other commands out.
#[derive(Debug)]
pub struct StoppedDirectory {
    pub(super) directory: NodeDirectory,
    /// The node's address, if a node of the same cluster answers there.
    pub(super) twin: Option<HostPort>,
    /// The way to an original that still runs.
    pub(super) transport: NodeTransport,
}

/// See the module.
#[derive(Debug)]
pub struct StoppedNode {
    controller: Controller,
    /// Unlocked after the controller has stopped.
    _directory: NodeDirectory,
}

impl StoppedDirectory {
    /// Its path.
    pub fn path(&self) -> &Path {
        &self.directory.path
    }

    /// Whether it has the files of 0.1.0, which only a server migrates.
    pub(crate) fn is_format_1(&self) -> bool {
        self.directory.is_format_1()
    }

    /// Starts its controller.
    pub(super) async fn start(
        self,
        config: &Config,
        at: &StoreAt,
        intent: Intent,
        random: &Random,
        metrics: &Arc<Metrics>,
    ) -> Result<StoppedNode, AccessError> {
        self.refuse_store_of_original(&at.url)?;
        if intent == Intent::Change {
            self.refuse_store_of_other_start(&at.url)?;
        }
        let node = NodeOptions::new(config, &[])?;
        // This process writes no archive, so it only deletes what the last one has confirmed.
        let mut options = controller_settings(&node);
        if intent == Intent::Preview {
            options.disk = Arc::new(self.directory.copy_in_memory(&options.data_dir)?);
        }
        let opened = OpenedController::open(options, random, Arc::clone(metrics)).await?;
        // The claims in a copy of the store name the original too, which does not use that copy.
        let may_displace = intent == Intent::Change && !self.has_separate_store(&at.url);
        if let Err(error) =
            compare(&opened, &node, at, may_displace.then_some(&self.transport), random).await
        {
            opened.close().await;
            return Err(error);
        }
        let controller = opened.start(Clock::system()).await?;
        if intent == Intent::Change
            && let Err(error) = own_bucket(&controller, &node, at, random).await
        {
            controller.stop().await;
            return Err(error);
        }
        Ok(StoppedNode { controller, _directory: self.directory })
    }

    fn recorded_store(&self) -> Option<StoreUrl> {
        Some(place(&self.directory.last_start.as_ref()?.store.parse().ok()?))
    }

    /// Refuses to change a node on a copy of its store, which would hold its new objects alone. A copy that is as new
    /// as the store has the same claims.
    pub(super) fn refuse_store_of_other_start(&self, url: &StoreUrl) -> Result<(), AccessError> {
        match self.recorded_store().filter(|_| self.directory.came_from().is_none()) {
            Some(recorded) if recorded != place(url) => {
                Err(AccessError::StoreOfOtherStart { recorded, url: url.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether no original of this directory can use the store.
    fn has_separate_store(&self, url: &StoreUrl) -> bool {
        let given = place(url);
        let is_inside = matches!(&given, StoreUrl::File(path) if path.starts_with(self.path()));
        is_inside || self.recorded_store().is_some_and(|recorded| recorded != given)
    }

    /// Refuses a copy that would work on the records of its original. The bucket cannot tell the two apart while
    /// their logs are equal, and the copy's first command would make the original the older one.
    pub(super) fn refuse_store_of_original(&self, url: &StoreUrl) -> Result<(), AccessError> {
        let original = match (&self.twin, self.directory.original()) {
            (Some(address), _) => format!("the node that runs at {address}"),
            (None, Some(path)) => path.display().to_string(),
            (None, None) => return Ok(()),
        };
        if self.has_separate_store(url) {
            return Ok(());
        }
        let (directory, url) = (self.path().to_owned(), url.clone());
        Err(AccessError::CopyOnOriginalStore { directory, original, url })
    }
}

/// Compares the files with the bucket. `to_original` is set if the command would take the bucket from a node that
/// uses it.
async fn compare(
    opened: &OpenedController,
    node: &NodeOptions,
    at: &StoreAt,
    to_original: Option<&NodeTransport>,
    random: &Random,
) -> Result<(), AccessError> {
    check_owner(at, opened.cluster_id()).await?;
    let accepted = node.accept_loss_up_to();
    let mut copy = StaleCopyCheck::read(&*at.store, opened.cluster_id(), accepted).await?;
    if let Some(transport) = to_original {
        copy.refuse_living_original(
            &unjoined_peers(transport),
            None,
            node.cluster.node_id,
            (&*at.store, random),
        )
        .await?;
    }
    copy.verify(opened, &*at.store).await?;
    // Only a server gives up the lost time. This command would hide it.
    if copy.is_loss_accepted() {
        return Err(AccessError::LossNotApplied);
    }
    Ok(())
}

/// Claims the bucket, as a leader does before it changes anything there.
async fn own_bucket(
    controller: &Controller,
    node: &NodeOptions,
    at: &StoreAt,
    random: &Random,
) -> Result<(), AccessError> {
    let bucket = BucketOptions::new(Arc::clone(&at.store), random.clone());
    let accepted_loss = node.accept_loss_up_to().map(|accepted| accepted.0);
    controller.own_bucket(BucketOptions { accepted_loss, ..bucket });
    tokio::select! {
        biased;
        reason = controller.failed() => Err(AccessError::ControllerFailed(reason)),
        owned = controller.until_owner() => match owned.map_err(StaleCopyError::Write)? {
            true => Ok(()),
            false => Err(AccessError::ControllerFailed(
                "this directory is that of one of several controllers: pass its --controllers".to_owned(),
            )),
        },
    }
}

/// The place of a store, whatever links lead to it.
fn place(url: &StoreUrl) -> StoreUrl {
    match url {
        StoreUrl::File(path) => StoreUrl::File(path.canonicalize().unwrap_or(path.clone())),
        other => other.clone(),
    }
}

impl StoppedNode {
    pub(super) async fn stop(self) {
        self.controller.stop().await;
    }
}

impl Deref for StoppedNode {
    type Target = Controller;

    fn deref(&self) -> &Controller {
        &self.controller
    }
}
