//! The answers of this node about itself.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, join};
use ottla_config::Role;
use ottla_model::SOFTWARE_VERSION;
use ottla_monitor::activity::{ActivitySampler, NodeActivity};
use ottla_monitor::health::{
    FaultReport, Finding, NodeQuestion, NodeReport, NodeReporter, ProcessReport, own_usage,
};
use ottla_monitor::inspection::{InspectionReply, NodeDiagnostics, NodeRequest, reply};
use ottla_monitor::limits::LISTED_CLIENTS_MAX;
use ottla_monitor::metric_record::MetricRecord;
use ottla_monitor::observer::Observer;
use ottla_object_io::StoreUrl;
use ottla_object_io::{STORE_FAULTS, Store, known_remedy};
use ottla_rpc::LocalNode;
use ottla_service::Service;
use ottla_telemetry::metrics::ClusterMetrics;
use ottla_telemetry::{ActiveFault, FaultKind, Metrics, Program, logs};
use parking_lot::Mutex;

use super::addresses::AddressCheck;
use super::disk_space::DiskSpaceWatch;
use super::shared_settings::shared_settings;
use super::store_probe::{OVERDUE_PROBE, StoreProbe};
use super::traffic::{add_traffic, client_failures, clients};
use crate::node_rpc::NodeRpc;
use crate::options::NodeOptions;
use crate::security::SecurityWarnings;
use crate::start_context::StartContext;

/// Makes the reports of this node.
pub struct OwnHealth {
    /// It works only on a controller.
    pub observer: Arc<Observer>,
    /// An automatic node id is chosen after the start of the checks.
    pub(super) local: LocalNode,
    /// The parts of the report that never change.
    pub(super) fixed: NodeReport,
    pub(super) probe: StoreProbe,
    pub(super) disk: DiskSpaceWatch,
    pub(super) metrics: Arc<Metrics>,
    options: NodeOptions,
    warnings: SecurityWarnings,
    sampler: Mutex<ActivitySampler>,
    addresses: AddressCheck,
    /// Weak, because the broker's parts hold the list of services, and that holds this.
    service: OnceLock<Weak<Service>>,
}

impl OwnHealth {
    pub fn new(
        context: &StartContext<'_>,
        rpc: &NodeRpc,
        store: Arc<dyn Store>,
        warnings: SecurityWarnings,
    ) -> Arc<Self> {
        let (options, metrics) = (context.options, Arc::clone(&context.metrics));
        Arc::new(Self {
            observer: Observer::new(
                options.operator.observer.clone(),
                options.features.iter().filter_map(|feature| feature.observer()).collect(),
                context.clock.clone(),
                Arc::clone(&metrics),
            ),
            local: rpc.local.clone(),
            fixed: NodeReport {
                node: rpc.local.id().0,
                roles: options.cluster.roles.to_string().split(',').map(str::to_owned).collect(),
                settings: shared_settings(options),
                authorization: options.security.authorization_settings(),
                ..NodeReport::default()
            },
            probe: StoreProbe::new(store, rpc.cluster_id(), rpc.local.clone()),
            disk: DiskSpaceWatch::new(options.data_dir.clone()),
            metrics,
            options: options.clone(),
            warnings,
            sampler: Mutex::default(),
            addresses: AddressCheck::default(),
            service: OnceLock::new(),
        })
    }

    /// Reports clients and topics from now on.
    pub fn set_service(&self, service: Weak<Service>) {
        self.service.get_or_init(|| service);
    }

    pub(super) fn service(&self) -> Option<Arc<Service>> {
        self.service.get()?.upgrade()
    }

    fn process(&self) -> ProcessReport {
        let (log_filter, left) = logs::current_filter().unzip();
        ProcessReport {
            version: format!("{SOFTWARE_VERSION} ({})", Program::current().commit),
            zone: self.options.broker.az.to_string(),
            connections: self.metrics.kafka.connections.get(),
            log_filter,
            log_filter_seconds: left.flatten().map(|left| left.as_secs()),
        }
    }

    fn take_activity(&self) -> NodeActivity {
        let options = &self.options;
        let mut activity = self.sampler.lock().take(&self.metrics);
        activity.zone = options.broker.az.0.to_string();
        activity.has_local_store =
            matches!(options.store_url.parse(), Ok(StoreUrl::File(_) | StoreUrl::Memory));
        if let Some(service) = self.service() {
            add_traffic(&mut activity, &service, (self.local.id().0, &options.broker.az.0));
        }
        if options.cluster.roles.has(Role::Compactor) {
            activity.merge_delay = (options.jobs.merge.age + options.jobs.merge.interval).as_secs();
        }
        activity.sweep_delay =
            (options.jobs.condemned_delay + options.jobs.sweep.interval).as_secs();
        activity
    }

    async fn address_findings(&self, question: NodeQuestion) -> Vec<Finding> {
        let Some(service) = self.service() else { return Vec::new() };
        self.addresses.findings(&service, question).await
    }

    async fn metric_points(&self) -> Vec<MetricRecord> {
        self.metrics.refresh_process();
        let mut points = MetricRecord::all_of(self.metrics.sample(), Some(self.local.id().0));
        let of_cluster = |observed: &ClusterMetrics| MetricRecord::all_of(observed.sample(), None);
        points.extend(self.observer.series(of_cluster).await.unwrap_or_default());
        points
    }

    fn diagnostics(&self) -> NodeDiagnostics {
        let options = &self.options.operator;
        // No line has a secret by intent. The error of a store may repeat a key.
        let secrets =
            options.secrets.iter().map(|secret| secret.reveal()).filter(|text| !text.is_empty());
        let log = secrets.fold(logs::recent_lines(), |log, secret| log.replace(secret, "[secret]"));
        NodeDiagnostics { settings: options.settings.clone(), metrics: self.metrics.render(), log }
    }
}

impl NodeReporter for OwnHealth {
    fn report(&self, question: NodeQuestion) -> BoxFuture<'_, NodeReport> {
        Box::pin(async move {
            let probe =
                async { if question.probes_store { self.probe.request().await } else { None } };
            let (overdue, of_addresses) = join(probe, self.address_findings(question)).await;
            let mut faults = self.metrics.faults.active();
            // The requests of a hanging store end late, and count only then.
            if let Some(lasted) = overdue
                && !faults.iter().any(|fault| STORE_FAULTS.contains(&fault.kind))
            {
                let detail = OVERDUE_PROBE.to_owned();
                faults.push(ActiveFault { kind: FaultKind::StoreSlow, detail, lasted });
            }
            let faults = faults.iter().map(fault_report).collect();
            let usage = question.with_usage.then(|| own_usage(&self.metrics));
            let warnings: Vec<Finding> =
                self.warnings.current().into_iter().chain(self.disk.warning()).collect();
            let warnings = [warnings, of_addresses].concat();
            let (process, activity) = (
                Some(Box::new(self.process())),
                question.takes_activity.then(|| Box::new(self.take_activity())),
            );
            NodeReport {
                node: self.local.id().0,
                faults,
                warnings,
                usage,
                process,
                activity,
                ..self.fixed.clone()
            }
        })
    }

    fn inspect(&self, request: NodeRequest) -> BoxFuture<'_, InspectionReply> {
        let own = self.local.id().0;
        Box::pin(async move {
            match request {
                NodeRequest::Clients => {
                    let mut listed =
                        self.service().map(|service| clients(&service, own)).unwrap_or_default();
                    listed.truncate(LISTED_CLIENTS_MAX);
                    reply(&listed)
                }
                NodeRequest::ClientFailures => {
                    let listed = self.service().map(|service| client_failures(&service, own));
                    reply(&listed.unwrap_or_default())
                }
                NodeRequest::Diagnostics => reply(&self.diagnostics()),
                NodeRequest::Metrics => reply(&self.metric_points().await),
                NodeRequest::LogFilter { node: Some(other), .. } if other != own => {
                    reply(&None::<i32>)
                }
                NodeRequest::LogFilter { filter, seconds, .. } => {
                    logs::override_filter(&filter, Duration::from_secs(seconds))
                        .map_err(|error| error.to_string())?;
                    reply(&Some(own))
                }
                NodeRequest::Observed(part) => self.observer.answer(part).await,
            }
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
