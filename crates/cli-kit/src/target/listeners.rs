//! The target's brokers and admin listeners.

use std::net::SocketAddr;
use std::path::Path;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use ottla_client::address::ListenerSet;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_client::kafka::KafkaClient;
use ottla_client::namespace_choice::decide_namespace;
use ottla_config::Config;
use ottla_model::HostPort;
use ottla_monitor::ClusterReport;
use ottla_operations::{
    AccessError, ClusterPlace, RunningControllers, TargetSettings, on_this_machine,
};

use super::sighting::Sighting;
use super::stored::check_store_of;
use super::{PLACE_FLAGS, TargetArgs, print_target, with_connection_flags};
use crate::args::SettingArgs;
use crate::connection::context;

/// The target of a command that needs a running node. It lacks the flags that only configure a server.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeAddress(TargetArgs);

impl NodeAddress {
    /// Connects to a broker.
    ///
    /// # Errors
    /// One line that says why none was reached.
    pub async fn broker(&self) -> Result<KafkaClient, Failure> {
        self.0.listeners().await?.broker(&context()).await
    }

    /// The bootstrap addresses; none if the target names only admin listeners.
    pub async fn bootstrap(&self) -> Result<Vec<HostPort>, Failure> {
        Ok(self.0.listeners().await?.bootstrap)
    }

    /// Finds an admin listener.
    ///
    /// # Errors
    /// One line that says why the target leads to none.
    pub async fn admin(&self) -> Result<NodeClient, Failure> {
        let node = self.0.listeners().await?.admin(&context()).await?;
        Box::pin(node.confirm_namespace()).await?;
        Ok(node)
    }

    /// The admin listener of the one node that is named, and never that of another node of its cluster.
    ///
    /// # Errors
    /// For a target that names only brokers, or several nodes.
    pub fn own_admin(&self) -> Result<NodeClient, Failure> {
        let target = self.0.signed_in()?;
        let given = target.given_addresses().map_or(&[][..], |given| &given.admin);
        let is_by_settings = target.has_setting_flags() && !target.has_address_flag();
        match given {
            [only] if !is_by_settings => Ok(NodeClient::new(&context(), only.clone())),
            _ if is_by_settings || (given.is_empty() && !target.has_address_flag()) => {
                let mut own = own_listeners(target.load()?.config(), !is_by_settings);
                Ok(NodeClient::new(&context(), own.admin.remove(0)))
            }
            _ => Err(Failure::of_usage("name one node: pass its admin address to --admin")),
        }
    }

    /// Asks for the state of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn cluster(&self) -> Result<ClusterReport, Failure> {
        self.admin().await?.cluster().await
    }

    /// [`Self::broker`] for a change: prints the target.
    pub async fn announced_broker(&self) -> Result<KafkaClient, Failure> {
        let mut client = self.broker().await?;
        let cluster = client.brokers().await?.cluster_id;
        print_target(cluster.as_deref(), &format!("at broker {}", client.address()));
        Ok(client)
    }

    /// [`Self::admin`] for a change: prints the target, and returns its state before the change. The order reports a
    /// node that has no leader.
    pub async fn announced_admin(&self) -> Result<(NodeClient, Option<ClusterReport>), Failure> {
        let node = self.admin().await?;
        let report = match node.cluster().await {
            Err(failure)
                if failure.is_wrong_port() || failure.is_timeout() || failure.is_denied() =>
            {
                return Err(failure);
            }
            report => report.ok(),
        };
        let cluster = report.as_ref().map(|report| report.cluster.as_str());
        print_target(cluster, &format!("at admin listener {}", node.address));
        Ok((node, report))
    }

    /// The same for a change that needs no right on the cluster, which a namespace's users lack.
    pub async fn announced_namespace_admin(&self) -> Result<NodeClient, Failure> {
        let node = self.admin().await?;
        let cluster = match node.cluster().await {
            Err(failure) if failure.is_wrong_port() || failure.is_timeout() => return Err(failure),
            report => report.ok().map(|report| report.cluster),
        };
        print_target(cluster.as_deref(), &format!("at admin listener {}", node.address));
        Ok(node)
    }

    /// The same target for a command that asks the controllers.
    pub fn as_target(&self) -> &TargetArgs {
        &self.0
    }

    /// Sets the settings file, for a command that parses `--config` itself.
    pub fn set_file(&mut self, path: &Path) -> Result<(), Failure> {
        match self.0.settings.file.replace(path.to_owned()) {
            None => Ok(()),
            Some(_) => Err(Failure::new("--config names two settings files: pass one")),
        }
    }
}

impl TargetArgs {
    /// The same target for a command that asks a listener.
    pub fn as_address(&self) -> NodeAddress {
        self.note_server_flags();
        NodeAddress(self.clone())
    }

    /// All admin listeners that were given, or else one of the target.
    pub async fn admin_listeners(&self) -> Result<Vec<HostPort>, Failure> {
        match self.signed_in()?.given_addresses() {
            Some(given) if !given.admin.is_empty() => Ok(given.admin.clone()),
            _ => Ok(vec![self.listeners().await?.admin(&context()).await?.address]),
        }
    }

    /// Also decides whether `OTTLA_NAMESPACE` applies.
    pub(super) async fn listeners(&self) -> Result<ListenerSet, Failure> {
        let listeners = self.signed_in()?.find_listeners().await?;
        Box::pin(decide_namespace(&context(), &listeners)).await?;
        Ok(listeners)
    }

    async fn find_listeners(&self) -> Result<ListenerSet, Failure> {
        // The environment of a server's container is no target beside an address flag, and need not be valid.
        let settings = match self.has_setting_flags() {
            true => Some(self.load()?),
            false => self.load().ok().filter(|_| !self.has_address_flag()),
        };
        let given = match &settings {
            Some(settings) if self.has_setting_flags() => given_listeners(self, settings),
            _ => self.given_addresses().cloned(),
        };
        let settings = settings.filter(|settings| {
            self.has_setting_flags() || names_node(settings) || names_listeners(settings)
        });
        let (listeners, seen) = match (given, &settings) {
            (None, None) => return Ok(self.addresses.clone()),
            (None, Some(settings)) => (Box::pin(self.listeners_of(settings)).await?, None),
            (Some(given), None) => {
                if given.admin.len() + given.bootstrap.len().min(1) > 1 {
                    Sighting::by_listeners(&given).await?;
                }
                return Ok(given);
            }
            (Some(given), Some(settings)) => match Sighting::by_listeners(&given).await? {
                Some(seen) => {
                    if names_node(settings) {
                        Box::pin(self.agreeing_settings(settings, &seen)).await?;
                    }
                    (given, Some(seen))
                }
                None if self.has_setting_flags()
                    && names_node(settings)
                    && !self.has_address_flag() =>
                {
                    (Box::pin(self.listeners_of(settings)).await?, None)
                }
                None => (given, None),
            },
        };
        // A store that is all that the settings name, or that a flag names, has to be the cluster's.
        if let Some(settings) = settings.filter(|settings| self.demands_store(settings)) {
            let seen = match seen {
                Some(seen) => seen,
                None => Sighting::by_admin(&listeners.admin(&context()).await?).await?,
            };
            Box::pin(check_store_of(settings.config(), &seen)).await?;
        }
        Ok(listeners)
    }

    fn demands_store(&self, settings: &TargetSettings) -> bool {
        let is_all =
            self.has_setting_flags() && !names_node(settings) && !names_listeners(settings);
        self.settings.has_flag("object-store") || (is_all && settings.is_given("object_store.url"))
    }

    /// The listeners of the node that the settings describe, or else the brokers of its cluster.
    async fn listeners_of(&self, settings: &TargetSettings) -> Result<ListenerSet, Failure> {
        // The environment describes a node of this machine.
        let is_here = !self.has_setting_flags();
        let own = own_listeners(settings.config(), is_here);
        if !names_node(settings) {
            return Ok(own);
        }
        let found = match settings.find().await {
            Ok(found) => found,
            Err(AccessError::NoData(_) | AccessError::NoController(_)) if is_here => {
                return Ok(own);
            }
            // Its admin listener can still say who is missing, unless it is that of a cluster that works.
            Err(silent @ AccessError::NoController(_)) => {
                let admin = ListenerSet { bootstrap: Vec::new(), ..own };
                return match Sighting::by_listeners(&admin).await? {
                    Some(seen)
                        if settings.config().node.controllers.0.is_empty()
                            || seen.has_other_controllers(settings.config()) =>
                    {
                        Err(silent.into())
                    }
                    _ => Ok(admin),
                };
            }
            Err(error) => return Err(error.into()),
        };
        match &found.place {
            ClusterPlace::Stopped(node) => Err(Failure::new(format!(
                "no node runs on {}: start it, or name a running cluster with --admin",
                node.path().display()
            ))),
            ClusterPlace::Running(running) => {
                let is_here = is_here || found.is_running_on_directory;
                listeners_beside(running, own_listeners(&found.config, is_here)).await
            }
        }
    }
}

/// Those of a node's listeners that belong to the cluster of these controllers, or else the cluster's brokers.
async fn listeners_beside(
    running: &RunningControllers,
    own: ListenerSet,
) -> Result<ListenerSet, Failure> {
    let admin = ListenerSet { admin: own.admin.clone(), bootstrap: Vec::new() };
    let kafka = ListenerSet { admin: Vec::new(), bootstrap: own.bootstrap };
    let asked = format!("the settings' controller {}", running.addresses[0]);
    let (ours, by_admin, by_kafka) = tokio::join!(
        Sighting::by_controllers(running, asked),
        Sighting::by_listeners(&admin),
        Sighting::by_listeners(&kafka)
    );
    let bootstrap = match by_kafka? {
        Some(seen) if ours.check_same(&seen).is_ok() => kafka.bootstrap,
        _ => ours.brokers.iter().cloned().collect(),
    };
    let by_admin = by_admin?;
    // A listener that refuses the login has the better error.
    let is_refusing = by_admin.is_none() && ours.is_named_by(own.admin.first()).await;
    let admin = match by_admin.map(|seen| ours.check_same(&seen)) {
        None if is_refusing => own.admin,
        Some(Ok(())) => own.admin,
        // Without a leader, no listener can be compared.
        None if ours.controllers.is_empty() || bootstrap.is_empty() => own.admin,
        Some(Err(foreign)) if bootstrap.is_empty() => return Err(foreign),
        None | Some(Err(_)) => Vec::new(),
    };
    Ok(ListenerSet { bootstrap, admin })
}

/// Whether the settings lead to a controller or its files.
pub(super) fn names_node(settings: &TargetSettings) -> bool {
    settings.names_directory() || settings.names_controllers()
}

fn names_kafka(settings: &TargetSettings) -> bool {
    settings.is_given("kafka.listen") || settings.is_given("kafka.advertise")
}

pub(super) fn names_listeners(settings: &TargetSettings) -> bool {
    names_kafka(settings) || settings.is_given("admin.listen")
}

/// The given addresses. Settings that name nothing but listeners are addresses too.
pub(super) fn given_listeners(
    target: &TargetArgs,
    settings: &TargetSettings,
) -> Option<ListenerSet> {
    let mut given = target.given_addresses().cloned().unwrap_or_default();
    if !names_node(settings) {
        let own = own_listeners(settings.config(), !target.has_setting_flags());
        if settings.is_given("admin.listen") {
            given.admin.extend(own.admin);
        }
        if names_kafka(settings) {
            given.bootstrap.extend(own.bootstrap);
        }
    }
    (given != ListenerSet::default()).then_some(given)
}

/// The listeners in a node's settings. `is_here`: the node is on this machine.
fn own_listeners(config: &Config, is_here: bool) -> ListenerSet {
    let listed = config.node.controllers.0.iter().find(|one| one.node_id == config.node.id);
    let rpc = listed.map(|one| &one.address).or(config.rpc.advertise.as_ref());
    let kafka = config.kafka.advertise.as_ref().filter(|_| !is_here);
    let machine = rpc.filter(|_| !is_here).or(kafka);
    let reach = |listen: SocketAddr| match machine {
        Some(machine) if listen.ip().is_unspecified() => {
            HostPort::new(&machine.host, listen.port())
        }
        _ => on_this_machine(listen),
    };
    ListenerSet {
        bootstrap: vec![kafka.cloned().unwrap_or_else(|| reach(config.kafka.listen))],
        admin: vec![reach(config.admin.listen)],
    }
}

impl Args for NodeAddress {
    fn augment_args(command: Command) -> Command {
        SettingArgs::add_flags(with_connection_flags(command), |flag| PLACE_FLAGS.contains(&flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NodeAddress {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        TargetArgs::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}
