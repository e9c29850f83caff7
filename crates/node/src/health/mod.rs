//! A node's checks of itself, and its `reports` for operators and for the observer.
//!
//! | Module | Checks |
//! | --- | --- |
//! | `store_probe` | the object store, when an operator asks and while it has a fault |
//! | `leader_contact` | that a controller or compactor reaches a leader with a majority |
//! | `shared_settings` | the settings that must be equal on all nodes |
//! | `addresses` | that a broker's advertised addresses lead to itself |
//! | `disk_space` | the free space of a controller's disk |
//!
//! Other parts report their faults themselves. All of them meet in `Metrics::faults`.

mod addresses;
mod disk_space;
mod leader_contact;
mod limits;
mod reports;
mod shared_settings;
mod store_probe;
mod traffic;

use std::sync::Arc;

use futures_util::future::{OptionFuture, join, join_all, join3, join5};
use ottla_config::Role;
use ottla_control_api::ControlPlane;
use ottla_env::disk::Disk;
use ottla_env::{StoppableTask, delay};
use ottla_monitor::health::NodeReportService;
use ottla_monitor::push::PushSource;
use ottla_telemetry::logs;

use crate::fence_check::FenceCheck;
use crate::node_rpc::NodeRpc;
use crate::start_context::StartContext;
use leader_contact::watch_leader_contact;
use limits::FILTER_EXPIRY_POLL;
pub use reports::OwnHealth;
use shared_settings::SettingsComparison;

/// Starts the checks, and answers other nodes from this moment on. `controller` has the parts of that role,
/// and `fence` its proof of the store if that has no result yet.
pub fn start_health(
    context: &StartContext<'_>,
    rpc: &NodeRpc,
    own: Arc<OwnHealth>,
    control: Arc<dyn ControlPlane>,
    controller: Option<(Arc<dyn ControlPlane>, Arc<dyn Disk>)>,
    fence: Option<FenceCheck>,
) -> StoppableTask {
    rpc.services.offer_health(Arc::new(NodeReportService(own.clone())));
    let (node, peers, address) = (rpc.local.id(), rpc.peers.clone(), rpc.address.clone());
    let (is_controller, is_broker) =
        (controller.is_some(), context.options.cluster.roles.has(Role::Broker));
    let (reporter, interval) = (
        rpc.reporter(Arc::clone(&control), own.clone()),
        context.options.operator.observer.interval,
    );
    StoppableTask::cancelled_at_stop("the health checks", async move {
        let (faults, control) = (&own.metrics.faults, &*control);
        let contact = async {
            // A broker watches its session.
            if is_controller || !is_broker {
                let member = is_controller.then_some((node, &address));
                watch_leader_contact(control, member, faults).await;
            }
        };
        let comparison =
            SettingsComparison { own: &own.fixed, local: &own.local, control, peers: &peers };
        let of_controller = controller.map(|(local, disk)| {
            join(own.observer.run(local, reporter), own.disk.run(disk, interval, &own.metrics))
        });
        let of_controller = OptionFuture::from(of_controller);
        Box::pin(join5(
            join(own.probe.run(faults), OptionFuture::from(fence.map(FenceCheck::until_decided))),
            contact,
            comparison.run(faults),
            of_controller,
            expire_log_filter(),
        ))
        .await;
    })
}

async fn expire_log_filter() {
    while logs::current_filter().is_some() {
        delay(FILTER_EXPIRY_POLL).await;
        logs::expire_override();
    }
}

/// Starts the canary, the tasks of features and the push of metrics, if the settings have them. The node has its id and its broker by now.
pub fn start_reporting(
    context: &StartContext<'_>,
    rpc: &NodeRpc,
    own: &Arc<OwnHealth>,
    control: &Arc<dyn ControlPlane>,
) -> Option<StoppableTask> {
    let (options, node) = (&context.options.operator, rpc.local.id().to_string());
    own.metrics
        .monitor()
        .node
        .with([&node, &context.options.broker.az.0, &own.fixed.roles.join(",")])
        .set(1);
    let canary = own.service().zip(options.canary_interval);
    let reporter = rpc.reporter(Arc::clone(control), own.clone());
    let mut of_features = Vec::new();
    if let Some(service) = own.service() {
        let features = context.options.features.iter();
        of_features.extend(features.filter_map(|feature| feature.broker_task(&service, &reporter)));
    }
    let (receivers, interval) = (options.receivers.clone(), options.push_interval);
    let source = PushSource {
        cluster: rpc.cluster_id().to_string(),
        node,
        metrics: Arc::clone(&own.metrics),
        observer: Arc::clone(&own.observer),
        clock: context.clock.clone(),
    };
    (canary.is_some() || !of_features.is_empty() || !receivers.is_empty()).then(|| {
        StoppableTask::cancelled_at_stop("the canary and the push of metrics", async move {
            let canary =
                canary.as_ref().map(|(service, interval)| Box::pin(service.run_canary(*interval)));
            let pushes =
                join_all(receivers.into_iter().map(|receiver| receiver.run(&source, interval)));
            join3(OptionFuture::from(canary), join_all(of_features), pushes).await;
        })
    })
}
