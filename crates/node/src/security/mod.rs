//! The assembly of a node's security: certificates, users and ACLs, which all its ports share.
//!
//! # Order
//!
//! [`NodeSecurity::start`] runs before any listener opens, so no port is ever open without its protection. The users
//! and ACLs arrive later, from the control plane. Until then only the bootstrap user and certificates authenticate, and
//! only super users pass. A broker opens its listeners after that.

mod admin_port;
mod command_audit;
mod rpc_port;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::{join_all, select_all};
use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_config::Config;
use ottla_control_api::ControlPlane;

use ottla_admin::{AdminLogin, AdminSecurity};
use ottla_control_api::remote::ControlPlaneService;
use ottla_control_api::security::SecurityStore;
use ottla_env::{Clock, Random, StoppableTask};
use ottla_http_server::{AllowedHosts, HttpSecurity, HttpTls};
use ottla_model::{ClientKey, Principal};
use ottla_monitor::health::Finding;
use ottla_rpc::{ControlService, NodeTransport};
use ottla_service::{BrokerSecurity, ListenerOptions};
use ottla_telemetry::Metrics;
use ottla_tls::Certificates;

use self::admin_port::AdminOptions;
use self::command_audit::AuditedControl;
use self::rpc_port::NodeTlsOptions;
use self::sasl::SaslSettings;
use self::tls::TlsOptions;
use crate::cluster_options::ClusterOptions;
use crate::http_listeners::HttpListenerOptions;
use crate::options::NodeOptions;
use crate::options_error::OptionsError;

pub use self::rpc_port::node_transport;
pub(crate) use self::warnings::lockouts;

/// The settings of a node's security.
#[derive(Clone, Debug)]
pub struct SecurityOptions {
    /// Whether any setting turns security on.
    is_on: bool,
    tls: Option<TlsOptions>,
    sasl: SaslSettings,
    super_users: BTreeSet<Principal>,
    authorizer: Option<AuthorizerOptions>,
    nodes: Option<NodeTlsOptions>,
    admin: AdminOptions,
    ipv6_prefix_length: u16,
}

impl SecurityOptions {
    /// Converts the settings, and checks them and their files.
    pub(crate) fn new(
        config: &Config,
        cluster: &ClusterOptions,
        listeners: &[ListenerOptions],
    ) -> Result<Self, OptionsError> {
        let security = &config.security;
        // A CA file alone may be that of the RPC port, and secures no other.
        let tls = TlsOptions::of(config)?.filter(|tls| tls.files.certificate.is_some());
        let mechanisms: Vec<_> = listeners.iter().flat_map(|one| one.mechanisms.clone()).collect();
        let sasl = sasl::options(config, &mechanisms).map_err(OptionsError::Invalid)?;
        let nodes = NodeTlsOptions::of(config, &cluster.advertise.host)?;
        if let Some(nodes) = &nodes {
            nodes.load(None, &Clock::system())?.check_own(cluster.node_id).map_err(|reason| {
                OptionsError::Invalid(format!("other nodes would refuse this one: {reason}"))
            })?;
        }
        let super_users: BTreeSet<Principal> = security.all_super_users().into_iter().collect();
        let authorizer = security.authorization.then(|| AuthorizerOptions {
            super_users: super_users.clone(),
            allow_everyone_if_no_acl_found: security.allow_everyone_if_no_acl_found,
        });
        let is_on = tls.is_some()
            || nodes.is_some()
            || listeners.iter().any(|one| one.protocol.has_sasl())
            || security.bootstrap_user.is_some()
            || security.authorization
            || config.admin.authentication == Some(true);
        let admin = AdminOptions::of(config, (cluster, listeners), is_on)?;
        Ok(Self {
            is_on,
            tls,
            sasl,
            super_users,
            authorizer,
            nodes,
            admin,
            ipv6_prefix_length: config.kafka_security.ipv6_prefix_length,
        })
    }

    /// The address of the listener for probes and metrics alone.
    pub fn monitoring_listen(&self) -> Option<SocketAddr> {
        self.admin.monitoring_listen
    }

    /// The settings that decide the rights of a principal, by name. Equal values have equal texts.
    pub(crate) fn authorization_settings(&self) -> BTreeMap<String, String> {
        let mut settings = vec![("authorization", self.authorizer.is_some().to_string())];
        if let Some(options) = &self.authorizer {
            let users: Vec<&str> = options.super_users.iter().map(Principal::as_str).collect();
            let is_lenient = options.allow_everyone_if_no_acl_found;
            settings.push(("super_users", users.join(";")));
            settings.push(("allow_everyone_if_no_acl_found", is_lenient.to_string()));
        }
        settings.into_iter().map(|(key, value)| (format!("security.{key}"), value)).collect()
    }

    /// The service of a controller. With security, it audits the changes that commands propose.
    pub(crate) fn control_service(&self, plane: Arc<dyn ControlPlane>) -> Arc<dyn ControlService> {
        let service = ControlPlaneService(plane);
        if self.is_on { Arc::new(AuditedControl(service)) } else { Arc::new(service) }
    }

    /// Whether the admin port serves the console.
    pub fn has_console(&self) -> bool {
        self.admin.console.enabled
    }

    /// Whether the admin port speaks HTTPS.
    pub fn has_https(&self) -> bool {
        self.tls.is_some()
    }
}

/// The protections of a running node, and the tasks that keep them current.
pub(crate) struct NodeSecurity {
    pub broker: BrokerSecurity,
    pub admin: AdminSecurity,
    pub transport: NodeTransport,
    pub warnings: SecurityWarnings,
    tasks: Vec<StoppableTask>,
}

/// The source of a node's warnings.
#[derive(Clone)]
pub(crate) struct SecurityWarnings {
    /// Those that hold until a restart.
    lasting: Vec<Finding>,
    certificates: Vec<Arc<Certificates>>,
    clock: Clock,
}

impl SecurityWarnings {
    /// Adds findings that hold until a restart.
    pub fn with(mut self, findings: Vec<Finding>) -> Self {
        self.lasting.extend(findings);
        self
    }

    /// The warnings at this moment.
    pub fn current(&self) -> Vec<Finding> {
        let now = self.clock.now();
        let expiring = self.certificates.iter().flat_map(|files| warnings::expiring_in(files, now));
        self.lasting.iter().cloned().chain(expiring).collect()
    }
}

impl NodeSecurity {
    /// Reads the files, starts the tasks, and logs the warnings.
    pub fn start(
        node: &NodeOptions,
        clock: &Clock,
        metrics: &Arc<Metrics>,
    ) -> Result<Self, OptionsError> {
        let (options, store, mut tasks) = (&node.security, SecurityStore::default(), Vec::new());
        ClientKey::set_ipv6_prefix_length(options.ipv6_prefix_length);
        let loaded = options.tls.as_ref().map(|tls| tls.load(clock.clone())).transpose();
        let for_clients = loaded.map_err(|error| OptionsError::Invalid(error.to_string()))?;
        let for_nodes = options.nodes.as_ref().map(|nodes| nodes.load(for_clients.as_ref(), clock));
        let for_nodes = for_nodes.transpose()?;
        let mut certificates: Vec<_> = for_clients.iter().cloned().collect();
        certificates.extend(for_nodes.iter().map(|nodes| Arc::clone(nodes.certificates())));
        certificates.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let by_listener = match options.tls.as_ref().zip(for_clients.as_ref()) {
            Some((tls, shared)) => tls.load_listeners(shared)?,
            None => BTreeMap::new(),
        };
        certificates.extend(by_listener.values().cloned());
        tasks.extend(certificates.iter().map(|certificates| {
            let renewal = Arc::clone(certificates).keep_current(Arc::clone(metrics));
            StoppableTask::cancelled_at_stop("the renewal of certificates", renewal)
        }));
        let mut authenticator = None;
        if options.is_on {
            let started = sasl::start(&options.sasl, store.clone(), clock.clone(), metrics);
            let (started, task) = started.map_err(OptionsError::Invalid)?;
            authenticator = Some(started);
            tasks.push(task);
        }
        let authorize = |options| Arc::new(Authorizer::new(options, store.subscribe(), metrics));
        let authorizer = options.authorizer.clone().map(authorize);
        let tls = options.tls.as_ref().zip(for_clients);
        let login = options.admin.needs_credential.then(|| AdminLogin {
            authenticator: authenticator.clone().expect("a need for credentials turns security on"),
            authorizer: authorizer.clone(),
            super_users: options.super_users.clone(),
            oidc: options.admin.oidc_client().map(Arc::new),
        });
        let admin = AdminSecurity {
            tls: tls.clone().map(|(tls, certificates)| HttpTls {
                certificates,
                accept: tls.accept_options("admin"),
                rules: tls.rules.clone(),
            }),
            trusts_own_certificate: options.admin.trusts_own_certificate,
            login,
            hosts: options.admin.hosts.clone(),
            is_audited: options.is_on,
            exposes_names: options.admin.exposes_names,
            has_console: options.admin.console.enabled,
        };
        let tls = tls.map(|(tls, certificates)| {
            tls.for_broker(certificates, by_listener, Arc::clone(metrics))
        });
        let broker = BrokerSecurity { tls, authenticator, authorizer, store };
        let lasting = warnings::unsecured_listeners(node);
        let warnings = SecurityWarnings { lasting, certificates, clock: clock.clone() };
        for Finding { id, message, remedy, .. } in warnings.current() {
            tracing::warn!(warning = id, "{message}; {remedy}");
        }
        let transport = for_nodes.map_or(NodeTransport::Plaintext, NodeTransport::Tls);
        Ok(Self { broker, admin, transport, warnings, tasks })
    }

    /// The protections of the schema registry or of the REST API. With any security they need a credential, whatever
    /// `admin.authentication` says: they reach all that a Kafka listener does.
    pub fn for_applications(&self, listener: &HttpListenerOptions) -> HttpSecurity {
        let mut tls = self.admin.tls.clone();
        tls.iter_mut().for_each(|tls| tls.accept.port = listener.api.section());
        let names = self.admin.hosts.names.clone();
        HttpSecurity {
            tls,
            authenticator: self.broker.authenticator.clone(),
            hosts: AllowedHosts { names, exempts_programs: !is_local(listener.listen) },
            origins: listener.origins.clone(),
        }
    }

    /// Loads the users, ACLs and quotas, and keeps them current.
    pub fn follow(&mut self, control: Arc<dyn ControlPlane>, random: Random) {
        let following = self.broker.store.follow(control, random);
        self.tasks.push(StoppableTask::cancelled_at_stop("the watch of users and ACLs", following));
    }

    /// Waits until a task has panicked, and returns its name. Never returns otherwise.
    pub async fn failed(&self) -> &'static str {
        if self.tasks.is_empty() {
            return pending().await;
        }
        select_all(self.tasks.iter().map(|task| Box::pin(task.failed()))).await.0
    }

    /// Stops the tasks. The protections keep their last state.
    pub async fn stop(self) {
        join_all(self.tasks.into_iter().map(StoppableTask::stop)).await;
    }
}

/// Whether only processes of this machine reach a listener.
fn is_local(listen: SocketAddr) -> bool {
    listen.ip().to_canonical().is_loopback()
}
