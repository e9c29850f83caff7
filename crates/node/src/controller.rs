//! The start of this node's controller, up to the moment when it has what the others have.

use std::future::pending;
use std::sync::Arc;

use ottla_control_plane::controller::data_dir::DataDirectory;
use ottla_control_plane::controller::{
    ArchiveOptions, BucketOptions, CondemnedDelay, Controller, ControllerOptions, FirstTermOptions,
    OpenedController, StaleCopyCheck, StartError, StoreClock,
};
use ottla_control_plane::limits::{LOCK_PAUSE, LOCK_WAIT_MAX};
use ottla_env::disk::Disk;
use ottla_env::{delay, spawn_blocking};
use ottla_format::feature_level::FeatureLevel;
use ottla_object_io::{Store, StoreUrl};
use tokio::time::{Instant, timeout};

use crate::bucket;
use crate::environment::Wrapper;
use crate::fence_check::FenceCheck;
use crate::limits::LEADER_WAIT_MAX;
use crate::migration::open_or_migrate;
use crate::node_rpc::NodeRpc;
use crate::options::NodeOptions;
use crate::start_context::StartContext;
use crate::start_error::NodeStartError;

/// A controller that has what the others have, and the store that it was compared with.
pub struct StartedController {
    pub controller: Controller,
    pub store: Arc<dyn Store>,
    pub checks: StoreChecks,
}

/// The checks of a controller's store that continue after its start.
pub struct StoreChecks {
    pub stale_copy: StaleCopyCheck,
    /// `None`: it is done, or not needed.
    pub fence: Option<FenceCheck>,
}

/// Starts the controller. At the first start of a cluster it waits for the other controllers.
pub async fn start_controller(
    context: &StartContext<'_>,
    disk: Arc<dyn Disk>,
    rpc: &NodeRpc,
    wrap_store: Wrapper<dyn Store>,
) -> Result<StartedController, NodeStartError> {
    let options = controller_options(context, disk, rpc);
    rpc.services.offer_raft(Arc::new(options.raft_server.clone()));
    let mut opened = Box::pin(open_or_migrate(context, options)).await?;
    let is_alone = context.options.cluster.is_alone();
    if !is_alone {
        rpc.join(opened.cluster_id());
    }
    let compared = open_store(context, &mut opened, rpc, wrap_store).await;
    let ComparedStore { store, mut checks, is_short } = match compared {
        Ok(compared) => compared,
        Err(error) => {
            opened.close().await;
            return Err(error);
        }
    };
    if is_alone {
        // Not earlier: it would take itself for its original.
        rpc.join(opened.cluster_id());
    }
    let last = opened.last_entry();
    let controller = opened.start(context.clock.clone()).await?;
    (context.observe_controller)(&controller);
    if !is_alone {
        let caught_up = tokio::select! {
            biased;
            // Its disk, for example. It would never catch up.
            reason = controller.failed() => Err(NodeStartError::CatchUp(reason)),
            () = controller.until_caught_up() => Ok(controller.digest().0),
            () = until_given_up(&controller), if is_short => Ok(last),
        };
        let compared = async {
            let (last, history) = (caught_up?, controller.history());
            Ok(checks.stale_copy.verify_history(&history, last, &*store).await?)
        };
        if let Err(error) = compared.await {
            // A log that is cut off in a write would report a failed disk.
            controller.stop().await;
            return Err(error);
        }
    }
    Ok(StartedController { controller, store, checks })
}

/// The store, and what it says about the files of a controller.
struct ComparedStore {
    store: Arc<dyn Store>,
    checks: StoreChecks,
    /// The log ends before an entry that the cluster had.
    is_short: bool,
}

/// Opens the store. A controller that is alone is compared with it before it writes anything. One of
/// several can be far behind the others, and has to catch up first.
async fn open_store(
    context: &StartContext<'_>,
    opened: &mut OpenedController,
    rpc: &NodeRpc,
    wrap_store: Wrapper<dyn Store>,
) -> Result<ComparedStore, NodeStartError> {
    let opened_store = context.open_store(wrap_store).await?;
    let store = context.patient(&opened_store);
    let url = &context.options.store_url;
    let is_new = bucket::check((&*store, url), opened).await?;
    let mut fence = FenceCheck::new(context, &store, opened.cluster_id());
    if let Some(fence) = fence.take_if(|_| is_new) {
        fence.require(url).await?;
    }
    let accepted = context.options.accept_loss_up_to();
    let mut stale_copy = StaleCopyCheck::read(&*store, opened.cluster_id(), accepted).await?;
    if context.options.cluster.is_alone() {
        let node = context.options.cluster.node_id;
        stale_copy
            .refuse_living_original(
                &rpc.peers,
                Some(&rpc.address),
                node,
                (&*store, &context.random),
            )
            .await?;
        stale_copy.verify(opened, &*store).await?;
    }
    let is_short = stale_copy.prepare(opened).await?;
    if stale_copy.is_bucket_older() {
        stale_copy.verify(opened, &*store).await?;
    }
    Ok(ComparedStore { store: opened_store, checks: StoreChecks { stale_copy, fence }, is_short })
}

/// Ends when no leader has answered for [`LEADER_WAIT_MAX`]: the others may have older copies, too.
async fn until_given_up(controller: &Controller) {
    if timeout(LEADER_WAIT_MAX, controller.until_led()).await.is_ok() {
        pending().await
    }
}

/// The bucket that the controller claims.
pub fn bucket_options(context: &StartContext<'_>, store: &Arc<dyn Store>) -> BucketOptions {
    BucketOptions {
        store: Arc::clone(store),
        has_archive: has_archive(context.options),
        accepted_loss: context.options.controller.accept_loss_up_to,
        clock: Some(match context.options.store_url.parse() {
            Ok(StoreUrl::File(_)) => StoreClock::FileSystem,
            _ => StoreClock::Service,
        }),
        random: context.random.clone(),
    }
}

/// The archive of the control plane. A store in memory needs none: nobody can read it after a failure.
pub fn archive_options(
    context: &StartContext<'_>,
    store: &Arc<dyn Store>,
) -> Option<ArchiveOptions> {
    has_archive(context.options).then(|| ArchiveOptions {
        store: Arc::clone(store),
        interval: context.options.controller.archive_interval,
        kept: context.options.jobs.condemned_delay,
        tail_pieces_max: context.options.bounds.archive_tail_pieces_max,
        random: context.random.clone(),
    })
}

fn has_archive(options: &NodeOptions) -> bool {
    let is_lasting = options.store_url.parse() != Ok(StoreUrl::Memory);
    is_lasting && !options.controller.archive_interval.is_zero()
}

pub(crate) fn controller_options(
    context: &StartContext<'_>,
    disk: Arc<dyn Disk>,
    rpc: &NodeRpc,
) -> ControllerOptions {
    let options = context.options;
    let mut controller = controller_settings(options);
    controller.address = Some(rpc.address.clone());
    controller.voters = options.cluster.controllers.iter().cloned().collect();
    controller.peers = Some(rpc.peers.clone());
    controller.first_term = FirstTermOptions {
        raise_feature_level_to: options.controller.raise_feature_level_to.map(FeatureLevel),
        inline_in_new_cluster: options.controller.inline_in_new_cluster,
        accept_clock_step_at: options.controller.accept_clock_step_at,
    };
    controller.disk = disk;
    controller
}

/// The options of a node's controller that hold wherever it runs: in the server, or in a command on the stopped node.
pub fn controller_settings(options: &NodeOptions) -> ControllerOptions {
    let mut controller = ControllerOptions::new(&options.data_dir, options.cluster.node_id);
    controller.state_bytes_max = options.bounds.state_bytes_max;
    controller.offsets_retention = options.offsets_retention;
    controller.condemned_delay =
        CondemnedDelay { time: options.jobs.condemned_delay, after_archive: has_archive(options) };
    controller.feature_level_max = options.cluster.feature_level_max;
    controller.log.segment_bytes = options.controller.log_file_size.0;
    controller.snapshot_entries = u64::from(options.controller.snapshot_entries);
    controller
}

/// Waits until no process uses this node's files. A killed one does for a moment.
///
/// # Errors
/// When another process uses them for longer.
pub async fn until_files_unlocked(
    context: &StartContext<'_>,
    disk: Arc<dyn Disk>,
) -> Result<(), NodeStartError> {
    let give_up_at = Instant::now() + LOCK_WAIT_MAX;
    loop {
        let (disk, data_dir) = (Arc::clone(&disk), context.options.data_dir.clone());
        let opened = spawn_blocking(move || DataDirectory::open(&*disk, &data_dir).map(drop)).await;
        match opened? {
            Err(StartError::Locked { .. }) if Instant::now() < give_up_at => {
                delay(LOCK_PAUSE).await;
            }
            opened => return Ok(opened?),
        }
    }
}
