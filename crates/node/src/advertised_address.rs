//! The address that a listener advertises, and whether other machines can use it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ottla_config::Role;
use ottla_model::{HostPort, is_loopback};
use ottla_service::ListenerOptions;

use crate::options::NodeOptions;
use crate::options_error::{OptionsError, require};

/// The address that others connect to. A wildcard is refused: others would connect to themselves.
pub fn advertise(
    section: &str,
    others: &str,
    listen: SocketAddr,
    advertise: Option<&HostPort>,
) -> Result<HostPort, OptionsError> {
    if let Some(advertise) = advertise {
        return Ok(advertise.clone());
    }
    require!(
        !listen.ip().is_unspecified(),
        "{section}.listen is {listen}, a wildcard address that {others} cannot connect to: set \
         {section}.advertise (--{section}-advertise HOST:PORT) to an address that they can reach"
    );
    Ok(HostPort::new(listen.ip().to_string(), listen.port()))
}

/// The advertised addresses that other machines cannot use, each in a line with its remedy.
///
/// A cluster whose controllers are all on loopback is on one machine. A server starts in spite of these problems,
/// because a proxy beside it can make such an address work.
pub fn unusable_addresses(options: &NodeOptions) -> Vec<String> {
    let cluster = &options.cluster;
    let is_spread = cluster.controllers.iter().any(|(_, address)| !is_loopback(address));
    let mut problems = Vec::new();
    for (node, address) in cluster.controllers.iter().filter(|_| is_spread) {
        if is_loopback(address)
            || is_wildcard(address)
            || names_no_machine(address)
            || address.port == 0
        {
            problems.push(format!(
                "node.controllers (--controllers) has {address} for node {node}, which other \
                 machines cannot connect to: list an address that they can reach"
            ));
        }
    }
    if !cluster.controllers.is_empty() {
        let problem = problem(cluster.listen, &cluster.advertise, is_spread);
        problems.extend(problem.map(|problem| {
            format!(
                "the RPC listener {problem}: set rpc.listen (--rpc-listen) and rpc.advertise \
                 (--rpc-advertise) to an address that other nodes can reach"
            )
        }));
    }
    if cluster.roles.has(Role::Broker) {
        problems.extend(kafka_problems(&options.broker.listeners, is_spread));
    }
    problems
}

fn kafka_problems(listeners: &[ListenerOptions], is_spread: bool) -> Vec<String> {
    // Beside a listener for other machines, one for this machine alone is deliberate.
    let is_local =
        |one: &ListenerOptions| one.listen.ip().is_loopback() && is_loopback(&one.advertise);
    let has_remote = !listeners.iter().all(is_local);
    let line = |one: &ListenerOptions| {
        let problem =
            problem(one.listen, &one.advertise, is_spread && !(has_remote && is_local(one)))?;
        let settings = match listeners.first() == Some(one) {
            true => "kafka.listen (--kafka-listen) and kafka.advertise (--kafka-advertise)",
            false => "kafka.listeners and kafka.advertised_listeners",
        };
        Some(format!(
            "the Kafka listener {} {problem}: set {settings} to an address that clients can reach",
            one.name
        ))
    };
    listeners.iter().filter_map(line).collect()
}

/// The reason why others cannot reach a listener. `is_spread`: they are on other machines.
fn problem(listen: SocketAddr, advertised: &HostPort, is_spread: bool) -> Option<String> {
    // A container's port that its host publishes under another number.
    let is_published = listen.ip().is_unspecified() && listen.port() != advertised.port;
    if is_wildcard(advertised) {
        Some(format!("advertises {advertised}, a wildcard address"))
    } else if names_no_machine(advertised) {
        Some(format!("advertises {advertised}, which is not the address of one machine"))
    } else if is_spread && is_loopback(advertised) && !is_published {
        Some(format!("advertises {advertised}, which leads other machines to themselves"))
    } else if is_spread && listen.ip().is_loopback() {
        Some(format!("advertises {advertised}, but listens only on {listen}"))
    } else {
        None
    }
}

fn is_wildcard(address: &HostPort) -> bool {
    address.host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_unspecified())
}

/// Whether the host is a group of machines, or digits that are no IP address, such as `127.1`.
fn names_no_machine(address: &HostPort) -> bool {
    match address.host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) => ip.is_multicast() || ip == Ipv4Addr::BROADCAST,
        Err(_) => address.host.chars().all(|one| one.is_ascii_digit() || one == '.'),
    }
}

#[cfg(test)]
mod tests {
    use ottla_config::Sources;

    use super::*;

    /// The problems of a node with these settings, each `SECTION__KEY=value`.
    fn problems(settings: &str) -> String {
        let variable = |setting: &str| {
            let (name, value) = setting.split_once('=').unwrap();
            (format!("OTTLA__{name}").into(), value.into())
        };
        let settings = settings.split_whitespace().chain(["OBJECT_STORE__URL=s3://records"]);
        let sources =
            Sources { environment: settings.map(variable).collect(), ..Sources::default() };
        unusable_addresses(&NodeOptions::new(&sources.load().unwrap().config, &[]).unwrap())
            .join("\n")
    }

    #[test]
    fn addresses_are_judged_by_where_the_other_nodes_are() {
        let spread = "NODE__CONTROLLERS=1@10.0.0.1:9093,2@10.0.0.2:9093";
        let open = format!("{spread} KAFKA__LISTEN=0.0.0.0:9092");
        let controller = format!("{spread} NODE__ROLES=controller");
        for usable in [
            "",
            "NODE__CONTROLLERS=1@127.0.0.1:9093,2@localhost:9193",
            &controller,
            &format!("{open} KAFKA__ADVERTISE=broker-1:9092"),
            &format!("{open} KAFKA__ADVERTISE=localhost:19092"),
            &format!("{spread} KAFKA__LISTENERS=OUTSIDE://10.0.0.1:9096"),
        ] {
            assert_eq!(problems(usable), "", "{usable}");
        }
        for (settings, expected) in [
            (spread, "PLAINTEXT advertises 127.0.0.1:9092, which leads"),
            (&format!("{open} KAFKA__ADVERTISE=localhost:9092"), "localhost:9092, which leads"),
            (&format!("{spread} KAFKA__ADVERTISE=broker-1:9092"), "only on 127.0.0.1:9092"),
            ("KAFKA__ADVERTISE=0.0.0.0:9092", "a wildcard address: set kafka.listen"),
            (&format!("{controller} RPC__LISTEN=127.0.0.1:9093"), "RPC listener advertises 10.0"),
            ("NODE__CONTROLLERS=1@10.0.0.1:9093,2@127.0.0.1:9093", "127.0.0.1:9093 for node 2"),
            (&format!("{open} KAFKA__ADVERTISE=a.localhost.:9092"), "9092, which leads"),
            ("KAFKA__ADVERTISE=[::ffff:0.0.0.0]:9092", "a wildcard address"),
            ("KAFKA__ADVERTISE=224.0.0.1:9092", "not the address of one machine"),
            ("KAFKA__ADVERTISE=127.1:9092", "not the address of one machine"),
            ("NODE__CONTROLLERS=1@0.0.0.0:9093", "0.0.0.0:9093 for node 1"),
        ] {
            assert!(problems(settings).contains(expected), "{settings}: {}", problems(settings));
        }
    }
}
