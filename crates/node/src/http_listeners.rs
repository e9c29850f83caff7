//! The HTTP listeners for applications: the schema registry, the REST API and the Iceberg catalog.
//!
//! Their ports are reserved first, so a taken one ends a start before it changes anything. They open after the broker
//! has started, and close before it drains.

use std::future::pending;
use std::io;
use std::net::SocketAddr;

use futures_util::FutureExt as _;
use futures_util::future::{join_all, select_all};
use ottla_broker::limits::FILES_KEPT;
use ottla_config::{Config, Role};
use ottla_env::net::Bound;
use ottla_http_server::limits::CONNECTIONS;
use ottla_http_server::{AllowedOrigins, HttpApi, HttpMemory, HttpServer, HttpServerParts};

use crate::feature::{HttpApiKind, HttpSources, ListenerTasks, NodeFeatures};
use crate::limits::HTTP_FILES_SHARE;
use crate::options::NodeOptions;
use crate::security::NodeSecurity;
use crate::start_error::NodeStartError;

/// The settings of one listener.
#[derive(Clone, Debug)]
pub struct HttpListenerOptions {
    /// Its API.
    pub api: HttpApiKind,
    /// Its address.
    pub listen: SocketAddr,
    /// Whether the node starts without it when its port is in use.
    pub is_optional: bool,
    /// The other sites whose pages may use it.
    pub origins: AllowedOrigins,
}

impl HttpListenerOptions {
    /// The listeners that the settings turn on. Only a broker has any.
    pub(crate) fn of(config: &Config) -> Vec<Self> {
        let all = [
            (HttpApiKind::Registry, config.registry.listen, config.registry.optional),
            (HttpApiKind::Rest, config.rest.listen, config.rest.optional),
            (HttpApiKind::Iceberg, config.iceberg.listen, config.iceberg.optional),
        ];
        let all = all.into_iter().filter(|_| config.node.roles.has(Role::Broker));
        all.filter_map(|(api, listen, is_optional)| {
            let origins = match api {
                HttpApiKind::Registry => config.registry.allowed_origins.0.clone(),
                HttpApiKind::Rest => config.rest.allowed_origins.0.clone(),
                HttpApiKind::Iceberg => Vec::new(),
            };
            Some(Self { api, listen: listen?, is_optional, origins: AllowedOrigins(origins) })
        })
        .collect()
    }

    /// `None`, with a warning, if the listener is optional and its port is in use.
    fn excuse<T>(&self, result: io::Result<T>) -> Result<Option<T>, NodeStartError> {
        let Self { api, listen, is_optional, .. } = *self;
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if is_optional && error.kind() == io::ErrorKind::AddrInUse => {
                tracing::warn!(
                    "{} is off, because {listen} is in use; stop the other program, or set \
                     OTTLA__{}__LISTEN to a free address",
                    api.title(),
                    api.section().to_ascii_uppercase()
                );
                Ok(None)
            }
            Err(source) => Err(NodeStartError::HttpListen { api, address: listen, source }),
        }
    }
}

struct ReservedPort {
    options: HttpListenerOptions,
    socket: Bound,
}

struct RunningApi {
    api: HttpApiKind,
    server: HttpServer,
}

/// The listeners of a node.
#[derive(Default)]
pub(crate) struct HttpListeners {
    reserved: Vec<ReservedPort>,
    running: Vec<RunningApi>,
    tasks: Vec<Box<dyn ListenerTasks>>,
    /// The limit of each listener.
    connections_max: usize,
}

impl HttpListeners {
    /// Reserves the ports. Nobody can connect yet.
    pub fn reserve(node: &NodeOptions) -> Result<Self, NodeStartError> {
        let mut listeners = Self::default();
        for options in &node.operator.http {
            let socket = options.excuse(Bound::new(options.listen))?;
            listeners
                .reserved
                .extend(socket.map(|socket| ReservedPort { options: options.clone(), socket }));
            let share = (files_for_clients() / HTTP_FILES_SHARE).max(1);
            listeners.connections_max = CONNECTIONS.at(node.broker.edge.memory).min(share);
        }
        Ok(listeners)
    }

    /// The connections that the Kafka listeners may have beside the reserved ports, within the limit of open files.
    pub fn kafka_connections_max(&self, wanted: u32) -> u32 {
        if self.reserved.is_empty() {
            return wanted;
        }
        let left = files_for_clients().saturating_sub(self.reserved.len() * self.connections_max);
        wanted.min(left.max(1).try_into().unwrap_or(u32::MAX))
    }

    /// Opens the reserved ports.
    pub fn start(
        &mut self,
        sources: HttpSources<'_>,
        features: &NodeFeatures,
        security: &NodeSecurity,
    ) -> Result<(), NodeStartError> {
        if self.reserved.is_empty() {
            return Ok(());
        }
        let service = sources.registry.service();
        let memory = HttpMemory::new(service.options().edge.memory, service.metrics());
        for ReservedPort { options, socket } in std::mem::take(&mut self.reserved) {
            let Some(listener) = options.excuse(socket.listen())? else { continue };
            let api = options.api;
            let parts = HttpServerParts {
                service: service.clone(),
                security: security.for_applications(&options),
                memory: memory.clone(),
                connections_max: self.connections_max,
            };
            let started =
                HttpServer::start(listener, self.routes(&options, sources, features)?, parts);
            let Some(server) = options.excuse(started)? else { continue };
            let connections_max = self.connections_max;
            tracing::info!(address = %server.address(), connections_max, "{} listens", api.title());
            self.running.push(RunningApi { api, server });
        }
        Ok(())
    }

    fn routes(
        &mut self,
        options: &HttpListenerOptions,
        sources: HttpSources<'_>,
        features: &NodeFeatures,
    ) -> Result<HttpApi, NodeStartError> {
        let api = options.api;
        if api == HttpApiKind::Registry {
            return Ok(ottla_registry::http_api(sources.registry.clone()));
        }
        let Some(listener) = features.iter().find_map(|feature| feature.listener(api, sources))
        else {
            let text =
                format!("this build lacks the feature `{}` of the crate ottla", api.section());
            let source = io::Error::other(text);
            return Err(NodeStartError::HttpListen { api, address: options.listen, source });
        };
        self.tasks.extend(listener.tasks);
        Ok(listener.api)
    }

    /// The address of a listener, from the reservation of its port on.
    pub fn address(&self, api: HttpApiKind) -> Option<SocketAddr> {
        let running = self.running.iter().find(|running| running.api == api);
        running.map(|running| running.server.address()).or_else(|| {
            let reserved = self.reserved.iter().find(|reserved| reserved.options.api == api)?;
            reserved.socket.local_addr().ok()
        })
    }

    /// Waits until a task has panicked, and returns its name. Never returns otherwise.
    pub async fn failed(&self) -> &'static str {
        if self.running.is_empty() {
            return pending().await;
        }
        let failures = self.running.iter().map(|running| running.server.failed().boxed());
        let failures = failures.chain(self.tasks.iter().map(|tasks| tasks.failed()));
        select_all(failures.collect::<Vec<_>>()).await.0
    }

    /// Finishes the requests in flight, and closes the ports.
    pub async fn stop(self) {
        join_all(self.running.into_iter().map(|running| running.server.stop())).await;
        for tasks in self.tasks {
            tasks.stop().await;
        }
    }
}

/// The files that all connections of clients may use together.
fn files_for_clients() -> usize {
    let files = ottla_env::open_files_limit().unwrap_or(u64::MAX);
    files.saturating_sub(FILES_KEPT).try_into().unwrap_or(usize::MAX)
}
