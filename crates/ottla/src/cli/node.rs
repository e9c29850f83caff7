//! `ottla node`: orders about one broker of a running cluster.

use std::time::Duration;

use clap::{Args, Subcommand};
use ottla_cli_kit::args::{DURATION, NodeArgs, duration, wait_time};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::connection::context;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, confirm, print, print_json};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::admin::NodeClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::kafka::KafkaClient;
use ottla_env::delay;
use ottla_model::{BrokerId, HostPort};
use ottla_monitor::{BrokerReport, ClusterReport};
use ottla_operations::progress;
use ottla_service::is_virtual;
use tokio::time::{Instant, timeout};

use crate::cli::cluster_report::{brokers_table, report_of};

/// The examples in the help of `ottla node`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla node", &["ottla node list", "ottla node drain 11 --wait", "ottla node undrain 11"]),
    ("ottla node list", &["ottla node list", "ottla node list -o json"]),
    ("ottla node ready", &["ottla node ready", "ottla node ready --wait 2m --admin 10.0.0.1:9094"]),
    (
        "ottla node drain",
        &[
            "ottla node drain 1 --dry-run",
            "ottla node drain 11 --wait 2m --admin 10.0.0.1:9094 && echo safe to stop",
        ],
    ),
    (
        "ottla node undrain",
        &["ottla node undrain 1", "ottla node undrain 11 --admin 10.0.0.1:9094"],
    ),
    ("ottla node forget", &["ottla node forget 1 --dry-run", "ottla node forget 11 --yes"]),
];

/// The time of a `--wait` without a value.
const DRAIN_WAIT: Duration = Duration::from_secs(30);

/// The pause between two looks at a broker that drains.
const DRAIN_PAUSE: Duration = Duration::from_millis(50);

/// The same two for a node that is not ready yet.
const READY_WAIT: Duration = Duration::from_secs(60);
const READY_PAUSE: Duration = Duration::from_millis(500);

/// The commands about a broker.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// List the brokers. `ottla cluster nodes` lists the controllers too.
    List(NodeArgs),
    /// Check one node's `/readyz`; exit 10 with the reason if it is not ready.
    ///
    /// This is the health check for containers. Unlike `ottla cluster health`, it ignores the
    /// other nodes.
    Ready {
        /// Wait up to DURATION (60s if omitted) until the node is ready; exit 6 on timeout.
        #[arg(long, value_name = DURATION, value_parser = duration)]
        wait: Option<Option<Duration>>,
        #[command(flatten)]
        address: NodeAddress,
    },
    /// Move a broker's clients to other brokers, for example before maintenance.
    ///
    /// The broker keeps running and commits the records that it has received. It serves clients
    /// again after `ottla node undrain` or a restart.
    Drain {
        #[command(flatten)]
        broker: BrokerArgs,
        /// Wait up to DURATION (30s if omitted) until the broker redirects clients; exit 6 on
        /// timeout.
        #[arg(long, value_name = DURATION, value_parser = duration)]
        wait: Option<Option<Duration>>,
        /// Show how many brokers would still serve clients, without draining.
        #[arg(long)]
        dry_run: bool,
    },
    /// Return a drained broker to service.
    Undrain(BrokerArgs),
    /// Remove a dead broker without waiting for its session to expire; asks for confirmation.
    ///
    /// This also removes a stopped broker from the replica lists, after a scale-in. A broker that is
    /// still running registers again immediately.
    Forget {
        #[command(flatten)]
        broker: BrokerArgs,
        /// Show how many brokers would still serve clients, without removing it.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

/// A broker, and the node that is asked.
#[derive(Clone, Debug, Args)]
pub struct BrokerArgs {
    /// Node id of the broker, as shown by `ottla cluster nodes`.
    node: i32,
    #[command(flatten)]
    asked: NodeArgs,
}

async fn check_ready(address: &NodeAddress, wait: Option<Option<Duration>>) -> Result<(), Failure> {
    let node = address.own_admin()?;
    let deadline = wait.map(|given| Instant::now() + wait_time(given, READY_WAIT));
    loop {
        match (node.readiness().await, deadline) {
            (Ok(()), _) => return print("ready\n"),
            (Err(failure), _) if failure.is_denied() || failure.is_wrong_port() => {
                return Err(failure);
            }
            (Err(failure), None) => return Err(failure.with_kind(FailureKind::Unhealthy)),
            (Err(failure), Some(deadline)) if Instant::now() + READY_PAUSE >= deadline => {
                return Err(failure.with_kind(FailureKind::TimedOut));
            }
            (Err(_), Some(_)) => delay(READY_PAUSE).await,
        }
    }
}

/// Runs a command about a broker.
pub fn run_node(command: &NodeCommand) -> Result<(), Failure> {
    let (order, broker, wait) = match command {
        NodeCommand::List(node) => return list(node),
        NodeCommand::Ready { wait, address } => return block_on(check_ready(address, *wait)),
        NodeCommand::Drain { broker, dry_run: true, .. } => return dry_run("drain", broker),
        NodeCommand::Forget { broker, dry_run: true, .. } => return dry_run("forget", broker),
        NodeCommand::Drain { broker, wait, .. } => ("drain", broker, *wait),
        NodeCommand::Undrain(broker) => ("undrain", broker, None),
        NodeCommand::Forget { broker, .. } => ("forget", broker, None),
    };
    let (node, before) = block_on(broker.asked.address.announced_admin())?;
    if matches!(command, NodeCommand::Forget { yes: false, .. }) {
        let id = broker.node.to_string();
        let question = format!("This removes broker {id} from the cluster.");
        confirm(&question, &id, "no broker was removed")?;
    }
    block_on(async {
        node.order(&format!("nodes/{order}/{}", broker.node)).await?;
        let Some(wait) = wait.map(|given| wait_time(given, DRAIN_WAIT)) else { return Ok(()) };
        let sent_away = with_progress(timeout(wait, until_drained(&node, broker.node))).await;
        sent_away.unwrap_or_else(|_| {
            let reason =
                "timed out waiting for the drain; check that another broker serves clients";
            Err(Failure::new(format!("broker {}: {reason}", broker.node))
                .with_kind(FailureKind::TimedOut))
        })
    })?;
    let change = match before.and_then(|before| needless(order, broker.node, &before)) {
        Some(reason) => ChangeReport::unchanged(order, broker.node, reason),
        None => ChangeReport::done(order, broker.node),
    };
    change.print(broker.asked.output)
}

fn list(node: &NodeArgs) -> Result<(), Failure> {
    let brokers = report_of(node)?.brokers;
    match node.output {
        OutputFormat::Table => print(&brokers_table(&brokers)),
        OutputFormat::Json => print_json("Broker", &brokers),
    }
}

/// The reason why an order has changed nothing, by the state before it.
fn needless(order: &str, node: i32, before: &ClusterReport) -> Option<String> {
    let broker = before.brokers.iter().find(|one| one.node == node)?;
    let state = match (order, broker.state.as_str()) {
        ("drain", "draining") => "already drained",
        ("undrain", "serving") => "not drained",
        _ => return None,
    };
    Some(format!("broker {node} is {state}; nothing was changed"))
}

fn dry_run(order: &'static str, BrokerArgs { node, asked }: &BrokerArgs) -> Result<(), Failure> {
    let message = match without_broker(&block_on(asked.address.cluster())?, *node) {
        Err(_) if order == "forget" && is_absent(asked, *node)? => {
            format!(
                "broker {node} has vanished or stopped, and would be forgotten; nothing was changed"
            )
        }
        message => message?,
    };
    ChangeReport::dry_run(order, node, message).print(asked.output)
}

/// Whether a broker has stopped or vanished. A node of an earlier release knows only the latter.
fn is_absent(asked: &NodeArgs, node: i32) -> Result<bool, Failure> {
    block_on(async {
        let admin = asked.address.admin().await?;
        if let Ok(Some(absent)) = admin.report::<Vec<i32>>("/nodes/absent").await {
            return Ok(absent.contains(&node));
        }
        let findings = admin.health().await?.findings;
        Ok(findings.iter().any(|one| one.id == "broker_vanished" && one.node == Some(node)))
    })
}

/// Says how many brokers serve clients without one of them.
fn without_broker(report: &ClusterReport, node: i32) -> Result<String, Failure> {
    let missing = || {
        Failure::new(format!("broker {node} is not registered; see `ottla cluster nodes`"))
            .with_kind(FailureKind::NotFound)
    };
    let broker = report.brokers.iter().find(|one| one.node == node).ok_or_else(missing)?;
    let serves = |one: &&BrokerReport| one.state == "serving" && !one.endpoints.is_empty();
    let others = report.brokers.iter().filter(|one| one.node != node).filter(serves);
    let near = others.clone().filter(|one| one.zone == broker.zone).count();
    let others = others.count();
    Ok(format!(
        "{others} other brokers serve clients, {near} of them in its zone; nothing was changed"
    ))
}

/// Waits until a broker does not name itself to clients any more. From then on it also refuses their
/// records, so that they ask for the others.
async fn until_drained(node: &NodeClient, broker: i32) -> Result<(), Failure> {
    progress::begin(format!("waiting for broker {broker} to redirect its clients"));
    let report = node.cluster().await?;
    let listeners = report.brokers.into_iter().filter(|one| one.node == broker);
    let listeners: Vec<HostPort> =
        listeners.flat_map(|one| one.endpoints).filter_map(|one| one.parse().ok()).collect();
    if listeners.is_empty() {
        return Ok(());
    }
    let mut client = KafkaClient::connect_to_suitable(&context(), &listeners).await?;
    loop {
        let metadata = client.brokers().await?;
        let is_drained =
            match metadata.brokers.iter().all(|one| is_virtual(BrokerId(one.node_id.0))) {
                // Behind a load balancer no broker is listed by its own id.
                true => (node.cluster().await?.brokers.iter()).any(|one| {
                    one.node != broker && one.state == "serving" && !one.endpoints.is_empty()
                }),
                false => metadata.brokers.iter().all(|listed| listed.node_id.0 != broker),
            };
        if is_drained {
            return Ok(());
        }
        delay(DRAIN_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_leaves_those_that_serve_clients() {
        let broker = |node, zone: &str, state: &str, endpoints: &[&str]| BrokerReport {
            node,
            zone: zone.to_owned(),
            endpoints: endpoints.iter().map(|&one| one.to_owned()).collect(),
            address: String::new(),
            version: String::new(),
            state: state.to_owned(),
        };
        let clients = ["10.0.0.1:9092"];
        let brokers = vec![
            broker(11, "a", "serving", &clients),
            broker(12, "a", "serving", &clients),
            broker(13, "a", "draining", &clients),
            broker(14, "a", "serving", &[]),
            broker(21, "b", "serving", &clients),
        ];
        let report =
            ClusterReport { cluster: String::new(), term: 1, controllers: Vec::new(), brokers };
        let text = without_broker(&report, 11).unwrap();
        assert!(text.starts_with("2 other brokers serve clients, 1 of them in its zone"), "{text}");
        assert!(without_broker(&report, 1).is_err());
        let is_needless = |(order, node)| needless(order, node, &report).is_some();
        let orders =
            [("drain", 11), ("drain", 13), ("undrain", 11), ("undrain", 13), ("forget", 13)];
        assert_eq!(orders.map(is_needless), [false, true, true, false, false]);
    }
}
