//! The node that a command asks: a broker by `--bootstrap`, or any node by `--admin`.
//!
//! Commands about topics and groups speak the Kafka protocol, the others ask an admin listener. Each address leads to the
//! other: an admin listener reports the brokers, and a broker has the address of its admin listener among its configs.

use std::cmp::Ordering;
use std::net::SocketAddr;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{DescribeConfigsRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;
use ottla_broker::ADMIN_LISTEN_CONFIG;
use ottla_http::ClusterReport;
use ottla_model::HostPort;

use crate::client::admin::NodeClient;
use crate::client::kafka::{KafkaClient, host_port};
use crate::client::topics::METADATA_VERSION;
use crate::exit::Failure;

/// The heading of the address flags in the help.
pub const CONNECTION_HEADING: &str = "Connection";

const DESCRIBE_CONFIGS_VERSION: i16 = 4;
/// Kafka's resource type of a broker.
const BROKER_RESOURCE: i8 = 4;

/// Brokers whose admin listener is tried. Listeners that are closed to this machine are so on all brokers.
const TRIED_BROKERS_MAX: usize = 3;

/// Both addresses, as the command line has them.
#[derive(Clone, Debug, Args)]
struct AddressFlags {
    /// Kafka bootstrap brokers.
    #[arg(
        short,
        long,
        value_name = "HOST:PORT,…",
        env = "OTTLA_BOOTSTRAP",
        hide_env_values = true,
        help_heading = CONNECTION_HEADING,
        default_value = "127.0.0.1:9092",
        value_delimiter = ',',
        value_parser = address
    )]
    bootstrap: Vec<HostPort>,
    /// Admin HTTP address of any node. Either this or --bootstrap is enough.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "OTTLA_ADMIN",
        hide_env_values = true,
        help_heading = CONNECTION_HEADING,
        default_value = "127.0.0.1:9094",
        value_parser = address
    )]
    admin: HostPort,
}

/// The addresses that name the cluster. A flag counts before a variable, and a variable before a default: otherwise a
/// command could reach another cluster than the one that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeAddress {
    /// Brokers.
    Bootstrap(Vec<HostPort>),
    /// An admin listener.
    Admin(HostPort),
    /// Both: a command takes the one that it needs.
    Both(Vec<HostPort>, HostPort),
}

impl NodeAddress {
    /// Connects to a broker.
    ///
    /// # Errors
    /// One line that says why none was reached.
    pub async fn broker(&self) -> Result<KafkaClient, Failure> {
        match self {
            Self::Bootstrap(brokers) | Self::Both(brokers, _) => {
                KafkaClient::connect(brokers).await
            }
            Self::Admin(admin) => {
                let report = NodeClient(admin.clone()).cluster().await?;
                KafkaClient::connect(&client_addresses(report)).await
            }
        }
    }

    /// Finds an admin listener.
    ///
    /// # Errors
    /// One line that says why no broker leads to one.
    pub async fn admin(&self) -> Result<NodeClient, Failure> {
        match self {
            Self::Admin(admin) | Self::Both(_, admin) => Ok(NodeClient(admin.clone())),
            Self::Bootstrap(brokers) => find_admin_listener(brokers).await,
        }
    }

    /// Asks for the state of the cluster.
    ///
    /// # Errors
    /// One line that says why there is no answer.
    pub async fn cluster(&self) -> Result<ClusterReport, Failure> {
        self.admin().await?.cluster().await
    }
}

/// Parses the address of a listener.
pub fn address(text: &str) -> Result<HostPort, &'static str> {
    text.parse().map_err(|_| "expected HOST:PORT, such as 10.0.0.1:9094")
}

/// The addresses of the brokers for clients. Those that drain come last.
fn client_addresses(mut report: ClusterReport) -> Vec<HostPort> {
    report.brokers.sort_by_key(|broker| broker.state != "serving");
    let endpoints = report.brokers.into_iter().flat_map(|broker| broker.endpoints);
    endpoints.filter_map(|endpoint| endpoint.parse().ok()).collect()
}

async fn find_admin_listener(brokers: &[HostPort]) -> Result<NodeClient, Failure> {
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let metadata = KafkaClient::connect(brokers).await?.call(METADATA_VERSION, &request).await?;
    let cluster = metadata.cluster_id.unwrap_or_default();
    let mut failure = Failure::new("no broker serves clients");
    for broker in metadata.brokers.iter().take(TRIED_BROKERS_MAX) {
        match admin_listener_of(broker, &cluster).await {
            Ok(node) => return Ok(node),
            Err(reason) => failure = reason,
        }
    }
    Err(failure.with_advice("pass a node's admin address with --admin"))
}

async fn admin_listener_of(
    broker: &MetadataResponseBroker,
    cluster: &str,
) -> Result<NodeClient, Failure> {
    let (id, address) = (broker.node_id.0, host_port(&broker.host, broker.port)?);
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(StrBytes::from_string(id.to_string()))
        .with_configuration_keys(Some(vec![StrBytes::from_static_str(ADMIN_LISTEN_CONFIG)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let mut client = KafkaClient::connect(std::slice::from_ref(&address)).await?;
    let described = client.call(DESCRIBE_CONFIGS_VERSION, &request).await?;
    let mut configs = described.results.into_iter().flat_map(|result| result.configs);
    let listen = configs.find_map(|config| config.value?.parse().ok());
    let listen = listen
        .ok_or_else(|| Failure::new(format!("broker {id} does not report an admin listener")))?;
    let node = NodeClient(reached_at(listen, address));
    // An address such as 127.0.0.1:9094 can be that of another cluster here, which must get no order.
    if node.cluster().await?.cluster != cluster {
        return Err(Failure::new(format!("{} is not the admin listener of broker {id}", node.0)));
    }
    Ok(node)
}

/// The address of a listener on the machine of a broker.
fn reached_at(listen: SocketAddr, broker: HostPort) -> HostPort {
    match listen.ip().is_unspecified() {
        true => HostPort { port: listen.port(), ..broker },
        false => HostPort::new(listen.ip().to_string(), listen.port()),
    }
}

impl Args for NodeAddress {
    fn augment_args(command: Command) -> Command {
        AddressFlags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NodeAddress {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let AddressFlags { bootstrap, admin } = AddressFlags::from_arg_matches(matches)?;
        Ok(match matches.value_source("bootstrap").cmp(&matches.value_source("admin")) {
            Ordering::Greater => Self::Bootstrap(bootstrap),
            Ordering::Less => Self::Admin(admin),
            Ordering::Equal => Self::Both(bootstrap, admin),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_on_all_interfaces_is_reached_at_the_host_of_its_broker() {
        for (listen, expected) in [
            ("0.0.0.0:9094", "broker-11:9094"),
            ("[::]:9094", "broker-11:9094"),
            ("10.0.1.11:8080", "10.0.1.11:8080"),
        ] {
            let found = reached_at(listen.parse().unwrap(), HostPort::new("broker-11", 9092));
            assert_eq!(found.to_string(), expected);
        }
    }
}
