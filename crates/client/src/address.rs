//! The listeners that a command asks: brokers, admin listeners, or both.
//!
//! Commands about topics and groups speak the Kafka protocol, the others ask an admin listener. Each address leads to the
//! other: an admin listener reports the brokers, and a broker has the address of its admin listener among its configs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_config::{is_secure_scheme, parse_address};
use ottla_env::compiled_once;
use ottla_model::HostPort;
use ottla_model::admin_port::{ADMIN_LISTEN_CONFIG, realm_of};
use ottla_monitor::ClusterReport;

use crate::admin::NodeClient;
use crate::cluster::check_code;
use crate::context::ClientContext;
use crate::failure::Failure;
use crate::kafka::{KafkaClient, host_port, text};

const DESCRIBE_CONFIGS_VERSION: i16 = 4;
/// Kafka's resource type of a broker.
const BROKER_RESOURCE: i8 = 4;

/// Brokers whose admin listener is tried. Listeners that are closed to this machine are so on all brokers.
const TRIED_BROKERS_MAX: usize = 3;

const NAME_A_BROKER: &str =
    "start a node with `ottla server`, or name a running one with --bootstrap";

/// Listeners of one cluster. A command takes the kind that it needs, or finds it by the other one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerSet {
    /// Brokers. The first that accepts a connection is asked.
    pub bootstrap: Vec<HostPort>,
    /// Admin listeners, likewise.
    pub admin: Vec<HostPort>,
}

impl ListenerSet {
    /// All addresses.
    pub fn all(&self) -> impl Iterator<Item = &HostPort> {
        self.bootstrap.iter().chain(&self.admin)
    }

    /// Connects to a broker.
    ///
    /// # Errors
    /// One line that says why none was reached.
    #[compiled_once]
    pub async fn broker(&self, context: &Arc<ClientContext>) -> Result<KafkaClient, Failure> {
        if !self.bootstrap.is_empty() {
            return connect_to_bootstrap(context, &self.bootstrap).await;
        }
        let report = self.admin(context).await?.cluster().await.map_err(|failure| {
            match failure.is_denied() && context.security.has_identity() {
                true => failure.with_advice("with --bootstrap, this command needs no admin port"),
                false => failure,
            }
        })?;
        let advice = "see `ottla cluster nodes`, or name a broker with --bootstrap";
        let connected = KafkaClient::connect_to_suitable(context, &client_addresses(report)).await;
        connected.map_err(|failure| advised(failure, advice))
    }

    /// Finds an admin listener.
    ///
    /// # Errors
    /// One line that says why no broker leads to one.
    #[compiled_once]
    pub async fn admin(&self, context: &Arc<ClientContext>) -> Result<NodeClient, Failure> {
        let Some((last, earlier)) = self.admin.split_last() else {
            return find_admin_listener(context, &self.bootstrap).await;
        };
        for node in earlier.iter().cloned().map(|address| NodeClient::new(context, address)) {
            if node.is_alive().await {
                return Ok(node);
            }
        }
        Ok(NodeClient::new(context, last.clone()))
    }
}

/// Parses the address of a broker.
pub fn kafka_address(text: &str) -> Result<HostPort, String> {
    parse_address(without_secure_scheme(text), Some(9092))
}

/// Parses the address or the URL of an admin listener.
pub fn admin_address(text: &str) -> Result<HostPort, String> {
    parse_address(without_secure_scheme(text), Some(9094))
}

/// An address without a scheme such as `SASL_SSL://`, which is an option of the client.
fn without_secure_scheme(text: &str) -> &str {
    match text.trim().split_once("://") {
        // With its scheme, an error hides the password of a URL.
        Some((scheme, rest)) if is_secure_scheme(scheme) && !rest.contains('@') => {
            rest.strip_suffix('/').unwrap_or(rest)
        }
        _ => text,
    }
}

/// The addresses of the brokers for clients. Those that drain come last.
fn client_addresses(mut report: ClusterReport) -> Vec<HostPort> {
    report.brokers.sort_by_key(|broker| broker.state != "serving");
    let endpoints = report.brokers.into_iter().flat_map(|broker| broker.endpoints);
    endpoints.filter_map(|endpoint| endpoint.parse().ok()).collect()
}

async fn connect_to_bootstrap(
    context: &Arc<ClientContext>,
    brokers: &[HostPort],
) -> Result<KafkaClient, Failure> {
    KafkaClient::connect(context, brokers).await.map_err(|failure| advised(failure, NAME_A_BROKER))
}

/// Adds the advice for a broker that was not reached. One that has answered needs another.
fn advised(failure: Failure, advice: &str) -> Failure {
    if failure.is_denied() || failure.is_wrong_port() || failure.is_not_found() {
        failure
    } else {
        failure.with_advice(advice)
    }
}

/// The admin listener of one of the brokers of a cluster.
///
/// # Errors
/// When none of the first brokers leads to one.
pub async fn find_admin_listener(
    context: &Arc<ClientContext>,
    brokers: &[HostPort],
) -> Result<NodeClient, Failure> {
    let first = KafkaClient::connect_within(context, brokers, None).await;
    let metadata = first.map_err(|failure| advised(failure, NAME_A_BROKER))?.brokers().await?;
    let cluster = metadata.cluster_id.unwrap_or_default();
    let mut failure = Failure::new("no broker serves clients");
    for broker in metadata.brokers.iter().take(TRIED_BROKERS_MAX) {
        let address = host_port(&broker.host, broker.port)?;
        match admin_listener_of(context, (broker.node_id.0, &address), &cluster).await {
            Ok(node) => return Ok(node),
            Err(reason) => failure = reason,
        }
    }
    Err(failure.with_advice("pass a node's admin address with --admin"))
}

/// Asks a broker at its address for clients where its admin listener is.
///
/// # Errors
/// When it does not say, or that address does not lead to its cluster from here.
pub async fn admin_listener_of(
    context: &Arc<ClientContext>,
    (id, address): (i32, &HostPort),
    cluster: &str,
) -> Result<NodeClient, Failure> {
    let mut client =
        KafkaClient::connect_within(context, std::slice::from_ref(address), None).await?;
    let configs = broker_configs(&mut client, id, &[ADMIN_LISTEN_CONFIG]).await?;
    let listen = configs.get(ADMIN_LISTEN_CONFIG).and_then(|value| value.parse().ok());
    let listen = listen
        .ok_or_else(|| Failure::new(format!("broker {id} does not report an admin listener")))?;
    let mut node = NodeClient::new(context, reached_at(listen, address.clone()));
    if context.security.would_misplace_login(&node.address) {
        let reason =
            format!("the admin listener of broker {id} is on that machine's loopback address");
        return Err(Failure::new(reason));
    }
    let mut found = node.cluster_id().await;
    if found.as_ref().is_err_and(Failure::is_denied) && node.address.host != address.host {
        // The certificate may name the broker's host, and not its IP address.
        node.address.host = address.host.clone();
        found = node.cluster_id().await.or(found);
    }
    // An address such as 127.0.0.1:9094 can be that of another cluster here, which must get no order and no password.
    let found = found?;
    if found != cluster && found != realm_of(cluster) {
        return Err(Failure::new(format!(
            "{} is not the admin listener of broker {id}",
            node.address
        )));
    }
    Ok(node)
}

/// The values of these configs of a broker, as far as it has them.
///
/// # Errors
/// When the broker refuses.
pub async fn broker_configs(
    client: &mut KafkaClient,
    id: i32,
    names: &[&str],
) -> Result<BTreeMap<String, String>, Failure> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(text(&id.to_string()))
        .with_configuration_keys(Some(names.iter().copied().map(text).collect()));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let mut configs = BTreeMap::new();
    for result in client.call(DESCRIBE_CONFIGS_VERSION, &request).await?.results {
        let subject = format_args!("cannot read the configs of broker {id}");
        check_code(subject, result.error_code, &result.error_message)?;
        let values = result.configs.into_iter();
        configs
            .extend(values.filter_map(|one| Some((one.name.to_string(), one.value?.to_string()))));
    }
    Ok(configs)
}

/// The address of a listener on the machine of a broker.
pub(crate) fn reached_at(listen: SocketAddr, broker: HostPort) -> HostPort {
    match listen.ip().is_unspecified() {
        true => HostPort { port: listen.port(), ..broker },
        false => HostPort::new(listen.ip().to_string(), listen.port()),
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
