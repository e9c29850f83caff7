//! The controller of a stopped node, in the process of a command.
//!
//! It starts as in a server: it locks the data directory, drops a torn end of the log, is compared with the bucket, and
//! elects itself. Orders for a single start, such as a new feature level, are left to the server.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use ottla_config::Config;
use ottla_control_plane::controller::{Controller, OpenedController};
use ottla_env::{Clock, Random};
use ottla_model::HostPort;
use ottla_node::{NodeOptions, StaleCopyCheck, controller_settings};
use ottla_object_io::{StoreAt, StoreUrl};
use ottla_telemetry::Metrics;

use super::check_owner;
use super::directory::NodeDirectory;
use super::error::AccessError;

/// The data directory of a stopped node that is a cluster of its own. It keeps other commands out.
#[derive(Debug)]
pub struct StoppedDirectory {
    pub(super) directory: NodeDirectory,
    /// The node's address, if a node of the same cluster answers there.
    pub(super) twin: Option<HostPort>,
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

    /// Starts its controller.
    pub(super) async fn start(
        self,
        config: &Config,
        at: &StoreAt,
        random: &Random,
        metrics: &Arc<Metrics>,
    ) -> Result<StoppedNode, AccessError> {
        self.refuse_store_of_original(&at.url)?;
        let node = NodeOptions::new(config)?;
        // This process writes no archive, so it only deletes what the last one has confirmed.
        let options = controller_settings(&node);
        let opened = OpenedController::open(options, random, Arc::clone(metrics)).await?;
        if let Err(error) = compare(&opened, &node, at).await {
            opened.close().await;
            return Err(error);
        }
        let controller = opened.start(Clock::system()).await?;
        Ok(StoppedNode { controller, _directory: self.directory })
    }

    /// Refuses a copy that would work on the records of its original. The bucket cannot tell the two apart while
    /// their logs are equal, and the copy's first command would make the original the older one.
    pub(super) fn refuse_store_of_original(&self, url: &StoreUrl) -> Result<(), AccessError> {
        let original = match (&self.twin, self.directory.original()) {
            (Some(address), _) => format!("the node that runs at {address}"),
            (None, Some(path)) => path.display().to_string(),
            (None, None) => return Ok(()),
        };
        let place = |url: &StoreUrl| match url {
            StoreUrl::File(path) => StoreUrl::File(path.canonicalize().unwrap_or(path.clone())),
            other => other.clone(),
        };
        let given = place(url);
        let is_inside = matches!(&given, StoreUrl::File(path) if path.starts_with(self.path()));
        let recorded =
            self.directory.last_start.as_ref().and_then(|start| start.store.parse().ok());
        if is_inside || recorded.is_some_and(|recorded| place(&recorded) != given) {
            return Ok(());
        }
        let (directory, url) = (self.path().to_owned(), url.clone());
        Err(AccessError::CopyOnOriginalStore { directory, original, url })
    }
}

/// Compares the files with the bucket.
async fn compare(
    opened: &OpenedController,
    node: &NodeOptions,
    at: &StoreAt,
) -> Result<(), AccessError> {
    check_owner(at, opened.cluster_id()).await?;
    let accepted = node.accept_loss_up_to();
    let mut copy = StaleCopyCheck::read(&*at.store, opened.cluster_id(), accepted).await?;
    copy.compare(opened.last_entry())?;
    // Only a server gives up the lost time. This command would hide it.
    if copy.is_loss_accepted() {
        return Err(AccessError::LossNotApplied);
    }
    Ok(())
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
