//! A node's checks of itself, and its report for `ottla cluster health`.
//!
//! | Module | Checks |
//! | --- | --- |
//! | `store_probe` | the object store, when an operator asks and while it has a fault |
//! | `leader_contact` | that a controller or compactor reaches a leader with a majority |
//! | `shared_settings` | the settings that must be equal on all nodes |
//!
//! Other parts report their faults themselves. All of them meet in `Metrics::faults`.

mod leader_contact;
mod limits;
mod shared_settings;
mod store_probe;

use std::sync::Arc;

use futures_util::future::{BoxFuture, join3};
use ottla_config::Role;
use ottla_control_api::ControlPlane;
use ottla_env::StoppableTask;
use ottla_monitor::health::{
    FaultReport, NodeQuestion, NodeReport, NodeReportService, NodeReporter, own_usage,
};
use ottla_object_io::{STORE_FAULTS, Store, known_remedy};
use ottla_rpc::LocalNode;
use ottla_telemetry::{ActiveFault, FaultKind, Metrics};

use crate::node_rpc::NodeRpc;
use crate::security::SecurityWarnings;
use crate::start_context::StartContext;
use leader_contact::watch_leader_contact;
use shared_settings::{SettingsComparison, shared_settings};
use store_probe::StoreProbe;

/// Makes the reports of this node.
struct OwnHealth {
    /// An automatic node id is chosen after the start of the checks.
    local: LocalNode,
    /// The report without faults.
    fixed: NodeReport,
    probe: StoreProbe,
    warnings: SecurityWarnings,
    metrics: Arc<Metrics>,
}

/// Starts the checks, and answers other nodes from this moment on.
pub fn start_health(
    context: &StartContext<'_>,
    rpc: &NodeRpc,
    store: Arc<dyn Store>,
    control: Arc<dyn ControlPlane>,
    warnings: SecurityWarnings,
) -> (StoppableTask, Arc<dyn NodeReporter>) {
    let (options, metrics) = (context.options, Arc::clone(&context.metrics));
    let (node, roles) = (rpc.local.id(), &options.cluster.roles);
    let fixed = NodeReport {
        node: node.0,
        roles: roles.to_string().split(',').map(str::to_owned).collect(),
        faults: Vec::new(),
        warnings: Vec::new(),
        settings: shared_settings(options),
        authorization: options.security.authorization_settings(),
        usage: None,
    };
    let probe = StoreProbe::new(store, rpc.cluster_id(), rpc.local.clone());
    let health = Arc::new(OwnHealth { local: rpc.local.clone(), fixed, probe, warnings, metrics });
    rpc.services.offer_health(Arc::new(NodeReportService(health.clone())));
    let (own, peers, address) = (Arc::clone(&health), rpc.peers.clone(), rpc.address.clone());
    let (is_controller, is_broker) = (roles.has(Role::Controller), roles.has(Role::Broker));
    let task = StoppableTask::start("the health checks", |stopped| async move {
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
        let checks = join3(own.probe.run(faults), contact, comparison.run(faults));
        tokio::select! {
            biased;
            _ = stopped => {}
            _ = checks => {}
        }
    });
    (task, health)
}

impl NodeReporter for OwnHealth {
    fn report(&self, question: NodeQuestion) -> BoxFuture<'_, NodeReport> {
        Box::pin(async move {
            let overdue = if question.probes_store { self.probe.request().await } else { None };
            let mut faults = self.metrics.faults.active();
            // The requests of a hanging store end late, and count only then.
            if let Some(lasted) = overdue
                && !faults.iter().any(|fault| STORE_FAULTS.contains(&fault.kind))
            {
                let detail = store_probe::OVERDUE_PROBE.to_owned();
                faults.push(ActiveFault { kind: FaultKind::StoreSlow, detail, lasted });
            }
            let faults = faults.iter().map(fault_report).collect();
            let usage = question.with_usage.then(|| own_usage(&self.metrics));
            let warnings = self.warnings.current();
            NodeReport { node: self.local.id().0, faults, warnings, usage, ..self.fixed.clone() }
        })
    }
}

/// The store's error code may have a more exact remedy than the kind of the fault.
fn fault_report(fault: &ActiveFault) -> FaultReport {
    let report = FaultReport::from(fault);
    match known_remedy(&fault.detail).filter(|_| STORE_FAULTS.contains(&fault.kind)) {
        Some(remedy) => FaultReport { remedy, ..report },
        None => report,
    }
}
