//! The HTTP listener for operators: liveness, readiness, metrics, and the state of the cluster.
//!
//! It opens before anything else. So a node that waits for other nodes or for the store, or drains,
//! differs from a dead one.
//!
//! | Module | Job |
//! | --- | --- |
//! | `connections` | bounded connections, with HTTP and HTTPS on one port |
//! | `routes` | the table of all routes, each with the right that it needs |
//! | `gate`, `user` | the checks of a request: host, origin, credential and right |
//! | `feature` | the operations and pages that a feature adds |
//! | `handlers`, `tunnel` | the answers |
//! | `api`, `console`, `sessions` | the JSON API under `/v1`, the files of the console, and its logins |

pub mod api;
mod connections;
mod console;
mod feature;
mod gate;
mod handlers;
mod routes;
mod sessions;
#[cfg(test)]
mod tests;
mod tunnel;
mod user;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};

use axum::http::StatusCode;
use futures_util::future::{OptionFuture, join3};
use ottla_env::VitalTasks;
use ottla_env::net::Listener;
use ottla_model::admin_port::{COMMAND_HEADER, TUNNEL_PROTOCOL};
use ottla_monitor::observer::Observer;
use ottla_monitor::{ClusterReporter, ControllerRoll};
use ottla_registry::Registry;
use ottla_service::Service;
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::connections::{AdminPort, PortPurpose};
use self::gate::AdminGate;
use self::tunnel::Tunnels;

pub use self::feature::{AdminFeature, ConsoleEntry, ConsoleFile, ConsolePlace};
pub use self::gate::{AdminLogin, AdminSecurity};

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::admin";

/// The phase of a node, as `/readyz` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Not open to clients yet.
    Starting,
    /// Started. It is ready unless a fault keeps it from its job.
    Ready,
    /// Stopping: clients use other nodes.
    Draining,
}

/// The running listener.
pub struct Admin {
    address: SocketAddr,
    monitoring_address: Option<SocketAddr>,
    phase: watch::Sender<Phase>,
    sources: Arc<ReportSources>,
    task: JoinHandle<()>,
    /// Reports a panic of the task.
    vital: VitalTasks,
}

#[derive(Clone)]
struct Shared {
    metrics: Arc<Metrics>,
    gate: Arc<AdminGate>,
    tunnels: Tunnels,
    turns: Arc<api::ApiTurns>,
    phase: watch::Receiver<Phase>,
    sources: Arc<ReportSources>,
    features: Arc<[AdminFeature]>,
}

/// The parts that the node passes in during its start.
#[derive(Default)]
struct ReportSources {
    roll: OnceLock<ControllerRoll>,
    reporter: OnceLock<ClusterReporter>,
    observer: OnceLock<Arc<Observer>>,
    service: OnceLock<Weak<Service>>,
    registry: OnceLock<Weak<Registry>>,
}

/// The reason why a request has no result, with its status.
type HttpRefusal = (StatusCode, String);

impl Admin {
    /// Serves all routes on the first listener, and only probes and metrics on the second.
    pub fn start(
        (listener, monitoring): (Listener, Option<Listener>),
        security: AdminSecurity,
        metrics: Arc<Metrics>,
        features: Vec<AdminFeature>,
    ) -> std::io::Result<Self> {
        api::assert_distinct(&features);
        let address = listener.local_addr()?;
        let monitoring_address = monitoring.as_ref().map(Listener::local_addr).transpose()?;
        let (phase, seen) = watch::channel(Phase::Starting);
        let (vital, sources) = (VitalTasks::default(), Arc::default());
        let gate = Arc::new(AdminGate::new(security, &metrics));
        let (tunnels, carrying) = Tunnels::new(vital.clone());
        let shared = Shared {
            metrics,
            gate,
            tunnels,
            turns: Arc::default(),
            phase: seen,
            sources: Arc::clone(&sources),
            features: features.into(),
        };
        let monitoring = monitoring
            .map(|listener| AdminPort::new(PortPurpose::Monitoring, &shared).serve(listener));
        let all = AdminPort::new(PortPurpose::Admin, &shared).serve(listener);
        let task = vital.spawn("the admin listener", async move {
            join3(all, OptionFuture::from(monitoring), carrying).await;
        });
        Ok(Self { address, monitoring_address, phase, sources, task, vital })
    }

    /// Waits until the task has panicked, and returns its name. Never returns otherwise.
    pub async fn failed(&self) -> &'static str {
        self.vital.failed().await
    }

    /// The listener's address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address of the listener for probes and metrics, if there is one.
    pub fn monitoring_address(&self) -> Option<SocketAddr> {
        self.monitoring_address
    }

    /// Changes the phase that `/readyz` shows.
    pub fn set_phase(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Names the silent controllers while the node starts: it may be waiting for them.
    pub fn set_roll(&self, roll: ControllerRoll) {
        self.sources.roll.get_or_init(|| roll);
    }

    /// Answers questions about the cluster from now on.
    pub fn set_reporter(&self, reporter: ClusterReporter, observer: Arc<Observer>) {
        self.sources.reporter.get_or_init(|| reporter);
        self.sources.observer.get_or_init(|| observer);
    }

    /// Answers questions about topics, groups and users from now on.
    pub fn set_service(&self, service: Weak<Service>) {
        self.sources.service.get_or_init(|| service);
    }

    /// Answers questions about schemas, and decodes records, from now on.
    pub fn set_registry(&self, registry: Weak<Registry>) {
        self.sources.registry.get_or_init(|| registry);
    }

    /// Closes the listener and its connections.
    pub async fn stop(self) {
        self.task.abort();
        let _ = self.task.await;
    }
}
