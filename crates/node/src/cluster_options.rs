//! This node's place in its cluster: its roles, its address for other nodes, and the controllers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ottla_config::{Config, NODE_ID_AUTO, Role, Roles};
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_format::limits::HOST_BYTES_MAX;
use ottla_model::{BrokerId, HostPort};
use ottla_object_io::StoreUrl;

use crate::advertised_address::advertise;
use crate::options_error::{OptionsError, require};

/// The address for other nodes when no setting has one.
const LISTEN_DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9093);

/// The address of a single node that cannot have the one of its settings. Ottla 0.1.0 opened no
/// listener for other nodes, so its settings can name any.
const ANY_LOCAL_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The node's place in its cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The roles of this node.
    pub roles: Roles,
    /// The node's id; [`BrokerId::UNASSIGNED`] for `auto`.
    pub node_id: BrokerId,
    /// The controllers of the first start, ordered by node id. Empty: this node is a cluster of its
    /// own.
    pub controllers: Vec<(BrokerId, HostPort)>,
    /// The address on which other nodes connect; port 0 lets the system choose.
    pub listen: SocketAddr,
    /// The address that other nodes are told. Port 0 stands for the one it listens on.
    pub advertise: HostPort,
    /// The highest feature level of a cluster that this node takes part in.
    pub feature_level_max: FeatureLevel,
}

impl ClusterOptions {
    /// Converts the settings, and checks how they fit together.
    pub(super) fn new(config: &Config) -> Result<Self, OptionsError> {
        let (node, rpc) = (&config.node, &config.rpc);
        check_list(config)?;
        let listed = node.controllers.0.iter().find(|listed| listed.node_id == node.id);
        let listed = listed.map(|listed| &listed.address);
        if let (Some(listed), Some(advertised)) = (listed, &rpc.advertise) {
            require!(
                listed == advertised,
                "rpc.advertise (--rpc-advertise) is {advertised}, but node.controllers \
                 (--controllers) has {listed} for node {}: make them equal, or unset \
                 rpc.advertise",
                node.id
            );
        }
        let mut listen = rpc.listen.unwrap_or_else(|| listed.map_or(LISTEN_DEFAULT, listen_at));
        let advertised = listed.or(rpc.advertise.as_ref());
        let advertise = if node.controllers.0.is_empty() && advertised.is_none() {
            if [config.kafka.listen, config.admin.listen].iter().any(|own| overlap(*own, listen)) {
                listen = ANY_LOCAL_PORT;
            }
            local_address(listen)
        } else {
            advertise("rpc", "other nodes", listen, advertised)?
        };
        let host_bytes = advertise.host.len();
        require!(
            host_bytes <= HOST_BYTES_MAX,
            "the host in rpc.advertise is {host_bytes} bytes long; use at most {HOST_BYTES_MAX}"
        );
        require!(
            node.feature_level_max != Some(FeatureLevel::NONE.0),
            "node.feature_level_max is 0; set it to 1 or higher"
        );
        let controllers = node.controllers.0.iter();
        let controllers: Vec<_> =
            controllers.map(|listed| (BrokerId(listed.node_id), listed.address.clone())).collect();
        let is_one_machine = controllers.iter().all(|(_, address)| is_this_machine(address));
        require!(
            is_one_machine || !is_this_machine(&advertise),
            "other machines cannot reach this node's RPC address {advertise}: set rpc.listen \
             (--rpc-listen) and rpc.advertise (--rpc-advertise) to an address that they can reach"
        );
        Ok(Self {
            roles: node.roles.clone(),
            node_id: BrokerId(node.id),
            controllers,
            listen,
            advertise,
            feature_level_max: node
                .feature_level_max
                .map_or(NEWEST, |max| FeatureLevel(max).min(NEWEST)),
        })
    }

    /// Whether this node is a cluster of its own.
    pub fn is_alone(&self) -> bool {
        self.controllers.iter().all(|(node, _)| *node == self.node_id)
    }

    /// The options of a single node whose listener has failed with `error`, on a port that the system
    /// chooses. `None` when other nodes need the address, or the operator chose a port that is in use.
    pub(super) fn on_any_port(&self, error: io::ErrorKind) -> Option<Self> {
        let is_unusable = self.listen == LISTEN_DEFAULT || error == io::ErrorKind::AddrNotAvailable;
        let is_single = self.controllers.is_empty() && self.advertise == local_address(self.listen);
        let (listen, advertise) = (ANY_LOCAL_PORT, local_address(ANY_LOCAL_PORT));
        (is_single && is_unusable).then(|| Self { listen, advertise, ..self.clone() })
    }

    /// Checks that all nodes of the cluster reach the object store.
    pub(super) fn check_store(
        &self,
        configured: Option<&str>,
        url: &StoreUrl,
    ) -> Result<(), OptionsError> {
        const SHARED: &str = "set object_store.url (--object-store) to the same \
                              s3://bucket/prefix on all nodes";
        if self.controllers.is_empty() {
            return Ok(());
        }
        require!(
            configured.is_some(),
            "the nodes of a cluster must share one object store, but none is configured: {SHARED}"
        );
        let is_one_machine = self.controllers.iter().all(|(_, address)| is_this_machine(address));
        match url {
            StoreUrl::Memory => Err(OptionsError::Invalid(format!(
                "other nodes cannot reach an in-memory object store: {SHARED}"
            ))),
            StoreUrl::File(_) if !is_one_machine => Err(OptionsError::Invalid(format!(
                "nodes on other machines cannot reach a local directory: {SHARED}"
            ))),
            _ => Ok(()),
        }
    }
}

/// Checks the roles and the id of this node against the list of controllers.
fn check_list(config: &Config) -> Result<(), OptionsError> {
    let (id, controllers) = (config.node.id, &config.node.controllers);
    let is_controller = config.node.roles.has(Role::Controller);
    let is_listed = controllers.0.iter().any(|listed| listed.node_id == id);
    require!(
        id != NODE_ID_AUTO || !is_controller,
        "node.id (--node-id) is auto, but a controller needs a fixed id: set one, or run this node \
         with --roles broker,compactor"
    );
    if controllers.0.is_empty() {
        require!(
            is_controller,
            "node.roles (--roles) is {}, so this node needs separate controllers: set \
             node.controllers (--controllers) to their ids and addresses, such as 1@10.0.0.1:9093",
            config.node.roles
        );
    } else if is_controller {
        require!(
            is_listed,
            "node.controllers (--controllers) is {controllers} and does not include this \
             controller, node {id}: add {id}@HOST:PORT to the list, or set node.id (--node-id) \
             to one of the listed ids"
        );
    } else {
        require!(
            !is_listed,
            "node {id} is a controller in node.controllers (--controllers), but this node has \
             --roles {}: set node.id (--node-id) to an unused id",
            config.node.roles
        );
    }
    Ok(())
}

/// The address to listen on for a controller with this address in the list.
fn listen_at(listed: &HostPort) -> SocketAddr {
    // A name can stand for an address that this machine does not see, as in containers.
    let ip = listed.host.parse().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
    SocketAddr::new(ip, listed.port)
}

/// The address at which a process on this machine reaches a listener.
fn local_address(listen: SocketAddr) -> HostPort {
    let ip = match listen.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    HostPort::new(ip.to_string(), listen.port())
}

/// Whether two listeners would need the same port.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && one.port() != 0 && (has_wildcard || one.ip() == other.ip())
}

/// Whether only processes on the same machine can reach the address.
fn is_this_machine(address: &HostPort) -> bool {
    let is_loopback = address.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    is_loopback || address.host == "localhost"
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;

    use super::*;
    use crate::options::NodeOptions;

    const LIST: &str = "1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093";

    fn options(flags: &[(&'static str, &str)]) -> Result<ClusterOptions, OptionsError> {
        let flags = flags.iter().map(|(flag, value)| (*flag, (*value).to_owned())).collect();
        let config = Sources { flags, ..Sources::default() }.load().unwrap().config;
        Ok(NodeOptions::new(&config, &[])?.cluster)
    }

    #[track_caller]
    fn assert_refused(flags: &[(&'static str, &str)], parts: &[&str]) {
        let error = options(flags).unwrap_err().to_string();
        for part in parts {
            assert!(error.contains(part), "{part:?} is not in: {error}");
        }
    }

    #[test]
    fn a_listed_controller_listens_at_its_address_in_the_list() {
        let store = ("object-store", "s3://bucket");
        let second = options(&[("node-id", "2"), ("controllers", LIST), store]).unwrap();
        assert_eq!(second.listen.to_string(), "10.0.0.2:9093");
        assert_eq!(second.advertise, HostPort::new("10.0.0.2", 9093));
        assert_eq!(second.controllers.len(), 3);
        let named = options(&[("controllers", "1@ottla-1:9093"), store]).unwrap();
        assert_eq!(named.listen.to_string(), "0.0.0.0:9093");
        assert_eq!(named.advertise, HostPort::new("ottla-1", 9093));
    }

    #[test]
    fn a_node_alone_is_a_cluster_and_other_nodes_need_a_list() {
        let alone = options(&[]).unwrap();
        assert_eq!(alone.advertise, HostPort::new("127.0.0.1", 9093));
        assert!(alone.controllers.is_empty());
        assert_refused(&[("roles", "broker")], &["--roles", "--controllers", "1@10.0.0.1:9093"]);
    }

    #[test]
    fn only_a_single_node_listens_on_a_wildcard_without_advertising_an_address() {
        for (listen, host) in [("0.0.0.0:9093", "127.0.0.1"), ("[::]:9093", "::1")] {
            let single = options(&[("rpc-listen", listen)]).unwrap();
            assert_eq!(single.listen.to_string(), listen);
            assert_eq!(single.advertise, HostPort::new(host, 9093));
        }
        let broker = [("roles", "broker"), ("node-id", "11"), ("rpc-listen", "0.0.0.0:9093")];
        let cluster = [("controllers", LIST), ("object-store", "s3://bucket")];
        assert_refused(&[&broker[..], &cluster].concat(), &["wildcard", "--rpc-advertise"]);
    }

    #[test]
    fn a_single_node_leaves_its_port_to_its_other_listeners() {
        for flag in [("kafka-listen", "127.0.0.1:9093"), ("admin-listen", "0.0.0.0:9093")] {
            assert_eq!(options(&[flag]).unwrap().listen, ANY_LOCAL_PORT);
        }
        assert_eq!(options(&[("kafka-listen", "127.0.0.2:9093")]).unwrap().listen, LISTEN_DEFAULT);
    }

    #[test]
    fn only_a_single_node_gives_up_an_address_and_never_a_chosen_port_that_is_in_use() {
        use io::ErrorKind::{AddrInUse, AddrNotAvailable};
        let moves = |flags: &[_], error| options(flags).unwrap().on_any_port(error).is_some();
        assert!(moves(&[], AddrInUse));
        assert!(moves(&[("rpc-listen", "10.0.0.9:9093")], AddrNotAvailable));
        assert!(!moves(&[("rpc-listen", "127.0.0.1:7000")], AddrInUse));
        assert!(!moves(&[("rpc-advertise", "10.0.0.9:9093")], AddrInUse));
        let listed = [("controllers", "1@127.0.0.1:9093"), ("object-store", "s3://bucket")];
        assert!(!moves(&listed, AddrInUse));
    }

    #[test]
    fn a_node_that_does_not_fit_the_list_is_refused() {
        let (list, store) = (("controllers", LIST), ("object-store", "s3://bucket"));
        let fourth = [("node-id", "4"), list, store];
        assert_refused(
            &fourth,
            &["not include this controller, node 4", "4@HOST:PORT", "--node-id"],
        );
        let broker = [("roles", "broker"), ("rpc-listen", "10.0.0.9:9093"), list, store];
        assert_refused(&broker, &["node 1 is a controller", "--node-id"]);
        let moved = [("rpc-advertise", "10.0.0.9:9093"), list, store];
        assert_refused(&moved, &["10.0.0.9:9093", "10.0.0.1:9093 for node 1"]);
        let unreachable = [("roles", "broker"), ("node-id", "11"), list, store];
        assert_refused(&unreachable, &["127.0.0.1:9093", "--rpc-listen", "--rpc-advertise"]);
    }

    #[test]
    fn the_nodes_of_a_cluster_share_a_store() {
        let list = ("controllers", LIST);
        assert_refused(&[list], &["share one object store", "--object-store"]);
        assert_refused(&[list, ("object-store", "memory:")], &["an in-memory object store"]);
        assert_refused(&[list, ("object-store", "file:///o")], &["a local directory"]);
        let one_machine = ("controllers", "1@127.0.0.1:9093,2@localhost:9193");
        assert!(options(&[one_machine, ("object-store", "file:///o")]).is_ok());
    }
}
