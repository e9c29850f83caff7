//! The cluster that a node's settings name.
//!
//! | The data directory | The target |
//! | --- | --- |
//! | is held by a server | that node's cluster, at the addresses of its last start |
//! | is that of a stopped single node | its files, whoever answers at its address |
//! | is that of one of several controllers, stopped | the running controllers |
//! | is a copy of such a directory | none: refused |
//! | is not given, or that of a broker | the controllers at the given addresses; else the default directory |

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use ottla_client::ports::node_at;
use ottla_config::{Config, ConfigErrors, EffectiveSetting, LoadedConfig, Origin, Role, Sources};
use ottla_env::{compiled_once, delay};
use ottla_model::HostPort;
use ottla_node::{OptionsError, node_transport};
use ottla_rpc::{NodeTransport, NodeTunnel};
use tokio::time::Instant;

use super::controllers::RunningControllers;
use super::directory::NodeDirectory;
use super::error::AccessError;
use super::last_start::{is_recorded, variable};
use super::stopped::StoppedDirectory;
use crate::limits::{DIRECTORY_PAUSE, DIRECTORY_WITHIN};

/// The settings that lead to a controller over the network.
const CONTROLLER_ADDRESSES: [&str; 3] = ["node.controllers", "rpc.listen", "rpc.advertise"];
const DATA_DIR: &str = "node.data_dir";

/// The port for other nodes when no setting has one.
const RPC_PORT_DEFAULT: u16 = 9093;

/// The settings that a command was given.
#[derive(Clone, Debug)]
pub struct TargetSettings {
    sources: Sources,
    given: LoadedConfig,
    tunnel: Option<Arc<dyn NodeTunnel>>,
}

/// A cluster that was found, with the settings that apply to it.
pub struct FoundCluster {
    /// The given settings. Those of the node's last start replace the defaults.
    pub config: Config,
    /// The place of its state.
    pub place: ClusterPlace,
    /// The data directory by which it was found.
    pub directory: Option<PathBuf>,
    /// Whether a server runs on that directory.
    pub is_running_on_directory: bool,
}

/// The place of a cluster's state.
pub enum ClusterPlace {
    /// Running controllers.
    Running(RunningControllers),
    /// The files of a stopped node.
    Stopped(Box<StoppedDirectory>),
}

impl FoundCluster {
    /// A cluster that was found by an address alone.
    pub fn running(config: Config, controllers: RunningControllers) -> Self {
        let place = ClusterPlace::Running(controllers);
        Self { config, place, directory: None, is_running_on_directory: false }
    }

    /// Whether the target has an object store. The default one is in the data directory.
    pub fn names_store(&self) -> bool {
        self.config.object_store.url.is_some() || self.directory.is_some()
    }
}

impl TargetSettings {
    /// Loads the settings.
    ///
    /// # Errors
    /// All invalid ones.
    pub fn load(sources: Sources) -> Result<Self, ConfigErrors> {
        Ok(Self { given: sources.clone().load()?, sources, tunnel: None })
    }

    /// The same settings, which reach controllers through this tunnel unless they have a node's certificate.
    #[must_use]
    pub fn with_tunnel(self, tunnel: Arc<dyn NodeTunnel>) -> Self {
        Self { tunnel: Some(tunnel), ..self }
    }

    /// Connects to the controllers at these addresses.
    ///
    /// # Errors
    /// When a certificate cannot be read, none answers, or they belong to different clusters.
    #[compiled_once]
    pub async fn connect(&self, addresses: &[HostPort]) -> Result<RunningControllers, AccessError> {
        Box::pin(RunningControllers::connect(addresses, self.transport(None)?)).await
    }

    /// The way to nodes: the given certificate, that of the directory's last start, the tunnel, or plaintext.
    fn transport(&self, directory: Option<&NodeDirectory>) -> Result<NodeTransport, OptionsError> {
        let started = directory.and_then(|directory| directory.last_start.as_ref());
        let recorded = started.map(|start| &start.settings.config);
        for config in [self.config()].into_iter().chain(recorded) {
            match node_transport(config)? {
                NodeTransport::Plaintext => {}
                transport => return Ok(transport),
            }
        }
        Ok(self.tunnel.clone().map_or(NodeTransport::Plaintext, NodeTransport::Tunnel))
    }

    /// The given settings above the defaults.
    pub fn config(&self) -> &Config {
        &self.given.config
    }

    /// The doubts about settings that are valid.
    pub fn warnings(&self) -> &[String] {
        &self.given.warnings
    }

    fn origin(&self, name: &str) -> &Origin {
        let setting = self.given.effective.iter().find(|one| one.setting.name() == name);
        &setting.expect("callers name settings by constants, and tests reach each").origin
    }

    /// Whether a file, a variable or a flag has the setting `section.key`.
    ///
    /// # Panics
    /// Without such a setting.
    pub fn is_given(&self, name: &str) -> bool {
        *self.origin(name) != Origin::Default
    }

    /// Whether the data directory is given.
    pub fn names_directory(&self) -> bool {
        self.is_given(DATA_DIR)
    }

    /// Whether the address of a controller is given.
    pub fn names_controllers(&self) -> bool {
        CONTROLLER_ADDRESSES.iter().any(|name| self.is_given(name))
    }

    /// Finds the cluster. See the module.
    ///
    /// # Errors
    /// When there is none, or parts of the settings name different ones.
    #[compiled_once]
    pub async fn find(&self) -> Result<FoundCluster, AccessError> {
        let node = &self.config().node;
        let is_listed = node.controllers.0.iter().any(|one| one.node_id == node.id);
        let is_controller = node.roles.has(Role::Controller);
        let no_data = || AccessError::NoData(node.data_dir.clone());
        if self.names_directory() {
            // A mistyped path must not lead to the running cluster. A broker has no files, though.
            let is_flag = matches!(self.origin(DATA_DIR), Origin::Flag(_));
            let needs_files =
                node.controllers.0.is_empty() || (is_flag && is_controller && is_listed);
            return match self.find_by_directory().await? {
                Some(found) => Ok(found),
                None if needs_files => Err(no_data()),
                None => self.find_by_addresses().await,
            };
        }
        if !self.names_controllers() {
            return match self.find_by_directory().await? {
                Some(found) => Ok(found),
                None => self.find_by_addresses().await.map_err(|_| no_data()),
            };
        }
        let by_addresses = self.find_by_addresses().await;
        if !is_alone(self.config()) {
            return by_addresses;
        }
        match by_addresses {
            Err(silent @ AccessError::NoController(_)) => {
                self.find_by_directory().await?.ok_or(silent)
            }
            Err(error) => Err(error),
            // The default directory has the store and the settings, if that node runs on it.
            Ok(found) => match self.find_by_directory().await {
                Ok(Some(own)) if own.is_running_on_directory => Ok(own),
                _ => Ok(found),
            },
        }
    }

    async fn find_by_addresses(&self) -> Result<FoundCluster, AccessError> {
        let controllers = self.connect(&controllers(self.config())).await?;
        Ok(FoundCluster::running(self.config().clone(), controllers))
    }

    /// Finds the cluster of the data directory. `None`: it has no controller's files.
    ///
    /// # Errors
    /// As for [`Self::find`].
    #[compiled_once]
    pub async fn find_by_directory(&self) -> Result<Option<FoundCluster>, AccessError> {
        // Boxed, because it holds several copies of the settings.
        Box::pin(self.follow_directory()).await
    }

    async fn follow_directory(&self) -> Result<Option<FoundCluster>, AccessError> {
        let give_up_at = Instant::now() + DIRECTORY_WITHIN;
        loop {
            let Some(directory) = NodeDirectory::open(&self.config().node.data_dir).await? else {
                return Ok(None);
            };
            let config = self.with_last_start(&directory)?;
            let (path, is_running) = (directory.path.clone(), directory.is_running());
            let place = if is_running {
                check_ports(&config, &directory)?;
                connect(&config, &directory, self.transport(Some(&directory))?).await
            } else {
                self.place_of_stopped(&config, directory).await
            };
            if is_running
                && matches!(place, Err(AccessError::NoController(_)))
                && Instant::now() < give_up_at
            {
                delay(DIRECTORY_PAUSE).await;
                continue;
            }
            let (place, directory) = (place?, Some(path));
            return Ok(Some(FoundCluster {
                config,
                place,
                directory,
                is_running_on_directory: is_running,
            }));
        }
    }

    async fn place_of_stopped(
        &self,
        config: &Config,
        directory: NodeDirectory,
    ) -> Result<ClusterPlace, AccessError> {
        let node = directory.identity.map_or(config.node.id, |identity| identity.node.0);
        let address = rpc_address(config, node);
        // The files of a stopped node are usable without its certificate.
        let transport = self.transport(Some(&directory));
        let asking = transport.as_ref().cloned().unwrap_or_default();
        let answering = node_at(&address, &asking).await;
        let is_twin = answering.as_ref().zip(directory.identity).is_some_and(|(peer, identity)| {
            (peer.cluster, peer.id) == (Some(identity.cluster), identity.node)
        });
        if config.node.controllers.0.iter().any(|listed| listed.node_id != node) {
            if let Some(identity) = directory.identity
                && (is_twin || directory.came_from().is_some())
            {
                let (directory, node) = (directory.path, identity.node);
                return Err(AccessError::CopyOfMember { directory, node });
            }
            return connect(config, &directory, transport?).await;
        }
        if answering.is_some() && !self.names_directory() {
            return Err(AccessError::TwoDefaults { directory: directory.path, address });
        }
        // A silent address stands for the default directory only if that node ran there.
        let ran_at = directory.last_start.as_ref().map(|at| rpc_address(&at.settings.config, node));
        if !self.names_directory() && ran_at.is_some_and(|ran_at| ran_at != address) {
            let reason = format!("{address} does not answer (for a stopped node, pass --data-dir)");
            return Err(AccessError::NoController(vec![reason]));
        }
        let twin = is_twin.then_some(address);
        Ok(ClusterPlace::Stopped(Box::new(StoppedDirectory { directory, twin, transport: asking })))
    }

    /// The given settings, and those of the node's last start in place of defaults.
    fn with_last_start(&self, directory: &NodeDirectory) -> Result<Config, AccessError> {
        let Some(start) = &directory.last_start else { return Ok(self.config().clone()) };
        let is_inherited = |one: &&EffectiveSetting| {
            is_recorded(one.setting)
                && one.origin != Origin::Default
                && !self.is_given(&one.setting.name())
        };
        let inherited = start.settings.effective.iter().filter(is_inherited);
        let mut sources = self.sources.clone();
        sources.environment.extend(
            inherited
                .map(|one| (OsString::from(variable(one.setting)), OsString::from(one.value()))),
        );
        let loaded = sources.load();
        Ok(loaded.map_err(|errors| OptionsError::Invalid(errors.to_string()))?.config)
    }
}

/// Connects to the controllers, which must belong to the directory's cluster.
async fn connect(
    config: &Config,
    directory: &NodeDirectory,
    transport: NodeTransport,
) -> Result<ClusterPlace, AccessError> {
    let running = RunningControllers::connect(&controllers(config), transport).await?;
    match directory.identity {
        Some(identity) if identity.cluster != running.cluster => Err(AccessError::TwoClusters {
            first: directory.path.display().to_string(),
            cluster: identity.cluster,
            address: running.addresses[0].clone(),
            other: running.cluster,
        }),
        _ => Ok(ClusterPlace::Running(running)),
    }
}

/// Refuses settings whose ports are not those of the node that runs on the directory: they lead to another node,
/// which may be a copy with the same cluster id. Hosts differ for good reasons, such as a wildcard.
fn check_ports(config: &Config, directory: &NodeDirectory) -> Result<(), AccessError> {
    let Some(start) = &directory.last_start else { return Ok(()) };
    let recorded = &start.settings.config;
    let ports = |config: &Config| {
        let rpc = rpc_address(config, recorded.node.id).port;
        [("RPC", rpc), ("admin", config.admin.listen.port()), ("Kafka", config.kafka.listen.port())]
    };
    for ((listener, given), (_, running)) in ports(config).into_iter().zip(ports(recorded)) {
        // With port 0 the system has chosen one, which only the caller knows.
        if given != running && running != 0 {
            let directory = directory.path.clone();
            return Err(AccessError::OtherPort { directory, listener, running, given });
        }
    }
    Ok(())
}

/// Whether the node is its cluster's only controller.
fn is_alone(config: &Config) -> bool {
    config.node.controllers.0.iter().all(|listed| listed.node_id == config.node.id)
}

/// The addresses of the controllers. A node without a list is its own.
fn controllers(config: &Config) -> Vec<HostPort> {
    match &config.node.controllers.0[..] {
        [] => vec![rpc_address(config, config.node.id)],
        listed => listed.iter().map(|one| one.address.clone()).collect(),
    }
}

/// The address at which other processes reach a node with these settings.
fn rpc_address(config: &Config, node: i32) -> HostPort {
    let listed = config.node.controllers.0.iter().find(|listed| listed.node_id == node);
    let advertised = listed.map(|listed| &listed.address).or(config.rpc.advertise.as_ref());
    let default = SocketAddr::from((Ipv4Addr::LOCALHOST, RPC_PORT_DEFAULT));
    advertised.cloned().unwrap_or_else(|| on_this_machine(config.rpc.listen.unwrap_or(default)))
}

/// The address at which this machine reaches one of its listeners.
pub fn on_this_machine(listen: SocketAddr) -> HostPort {
    let host = match listen {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => "127.0.0.1".to_owned(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => "::1".to_owned(),
        other => other.ip().to_string(),
    };
    HostPort::new(host, listen.port())
}
