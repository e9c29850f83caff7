//! `ottla cluster`: the cluster as a node reports it.

mod cost;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Subcommand;
use ottla_env::delay;
use ottla_http::ClusterReport;
use serde::Serialize;
use tokio::time::Instant;

use crate::cli::args::NodeArgs;
use crate::cli::cluster_report::{brokers_table, controllers_table, report_of};
use crate::cli::examples::Examples;
use crate::exit::{Failure, TIMED_OUT, UNHEALTHY};
use crate::output::{OutputFormat, print, print_json, table};
use crate::runtime::block_on;
use cost::{CostArgs, run_cost};

/// The examples in the help of `ottla cluster`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla cluster", &["ottla cluster status", "ottla cluster health --wait"]),
    (
        "ottla cluster status",
        &["ottla cluster status", "ottla cluster status --admin 10.0.0.1:9094"],
    ),
    ("ottla cluster nodes", &["ottla cluster nodes", "ottla cluster nodes -o json"]),
    (
        "ottla cluster zones",
        &["ottla cluster zones", "ottla cluster zones --bootstrap 10.0.0.11:9092"],
    ),
    (
        "ottla cluster health",
        &[
            "ottla cluster health",
            "ottla cluster health --wait=120 --admin 10.0.0.1:9094 && echo continue",
        ],
    ),
    (
        "ottla cluster cost",
        &[
            "ottla cluster cost --config ottla.toml",
            "ottla cluster cost --config ottla.toml --admin 10.0.0.11:9094,10.0.0.12:9094 --price get=0.0005",
        ],
    ),
];

/// The pause between two looks at a cluster that is not healthy yet.
const HEALTH_PAUSE: Duration = Duration::from_millis(250);

/// Entries that a voter may lack while it keeps up: those in flight under load.
const MISSING_ENTRIES_MAX: u64 = 10_000;

/// The commands about the cluster.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Summarize the cluster's health, leader and size.
    Status(NodeArgs),
    /// List controllers and brokers.
    ///
    /// MISSING is the number of Raft log entries by which a controller lags the leader; `silent`
    /// means that it does not respond.
    Nodes(NodeArgs),
    /// List availability zones and their brokers.
    Zones(NodeArgs),
    /// Check cluster health; list the problems and exit 10 if unhealthy.
    ///
    /// A cluster is healthy when every voting controller responds and keeps up with the leader, and
    /// at least one broker serves clients.
    Health {
        #[command(flatten)]
        node: NodeArgs,
        /// Wait up to SECONDS (60 if omitted) for a healthy cluster; exit 6 on timeout.
        #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "60")]
        wait: Option<u64>,
    },
    /// Estimate the monthly cost of object store requests, storage and cross-zone traffic.
    ///
    /// Pass the settings of any node. Rates are averages since each node started. A listing counts
    /// as one request, however many pages it has.
    ///
    /// FOR names the cause: `wal` is produced records, `archive` is the metadata archive, and
    /// `height` is the last Raft log index, which the cluster records in the bucket.
    Cost(CostArgs),
}

/// Runs a command about the cluster.
pub fn run_cluster(command: &ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Status(node) => {
            let report = report_of(node)?;
            match node.output {
                OutputFormat::Table => print(&summary(&report)),
                OutputFormat::Json => print_json("Cluster", &[report]),
            }
        }
        ClusterCommand::Nodes(node) => {
            let report = report_of(node)?;
            match node.output {
                OutputFormat::Table => {
                    print(&controllers_table(&report.controllers))?;
                    print("\n")?;
                    print(&brokers_table(&report.brokers))
                }
                OutputFormat::Json => print_json("Cluster", &[report]),
            }
        }
        ClusterCommand::Zones(node) => {
            let report = report_of(node)?;
            let zones = zones_of(&report);
            match node.output {
                OutputFormat::Table => print(&zones_table(&zones)),
                OutputFormat::Json => print_json("Zone", &zones),
            }
        }
        ClusterCommand::Cost(args) => run_cost(args.clone()),
        ClusterCommand::Health { node, wait } => check_health(node, wait.map(Duration::from_secs)),
    }
}

fn check_health(node: &NodeArgs, wait: Option<Duration>) -> Result<(), Failure> {
    let problems = block_on(async {
        let began = Instant::now();
        loop {
            let problems = match node.address.cluster().await {
                Ok(report) => problems_of(&report),
                Err(failure) => vec![failure.to_string()],
            };
            if problems.is_empty() || wait.is_none_or(|wait| began.elapsed() >= wait) {
                return Ok(problems);
            }
            delay(HEALTH_PAUSE).await;
        }
    })?;
    match node.output {
        OutputFormat::Json => print_json("Problem", &problems)?,
        OutputFormat::Table if problems.is_empty() => print("healthy\n")?,
        OutputFormat::Table => {}
    }
    if problems.is_empty() {
        return Ok(());
    }
    let code = if wait.is_some() { TIMED_OUT } else { UNHEALTHY };
    Err(Failure::new(problems.join("\n")).with_code(code))
}

/// What is wrong with a cluster, a line for each problem.
fn problems_of(report: &ClusterReport) -> Vec<String> {
    let mut problems = Vec::new();
    for controller in report.controllers.iter().filter(|one| one.role != "learner") {
        let name = controller.node.map_or("?".to_owned(), |node| node.to_string());
        let address = &controller.address;
        match controller.missing_entries {
            None => problems.push(format!("controller {name} at {address} does not answer")),
            Some(missing) if missing > MISSING_ENTRIES_MAX => {
                problems.push(format!("controller {name} at {address} lacks {missing} entries"));
            }
            Some(_) => {}
        }
    }
    if !report.brokers.iter().any(|broker| broker.state == "serving") {
        problems.push("no broker serves clients".to_owned());
    }
    problems
}

fn summary(report: &ClusterReport) -> String {
    let leader = report.controllers.iter().find(|controller| controller.role == "leader");
    let leader = leader.and_then(|leader| leader.node).map_or("?".to_owned(), |n| n.to_string());
    let mut zones: Vec<&str> = report.brokers.iter().map(|broker| broker.zone.as_str()).collect();
    zones.sort_unstable();
    zones.dedup();
    let problems = problems_of(report).len();
    let health = if problems == 0 { "healthy".to_owned() } else { format!("{problems} problems") };
    [
        ("cluster", report.cluster.clone()),
        ("health", health),
        ("leader", format!("node {leader}, term {}", report.term)),
        ("controllers", report.controllers.len().to_string()),
        ("brokers", format!("{} in {} zones", report.brokers.len(), zones.len())),
    ]
    .iter()
    .map(|(name, value)| format!("{name:<12} {value}\n"))
    .collect()
}

/// A zone, with the node ids of its brokers.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Zone<'a> {
    zone: &'a str,
    serving: Vec<i32>,
    draining: Vec<i32>,
}

fn zones_of(report: &ClusterReport) -> Vec<Zone<'_>> {
    let mut zones: BTreeMap<&str, Zone<'_>> = BTreeMap::new();
    for broker in report.brokers.iter().filter(|broker| !broker.endpoints.is_empty()) {
        let empty = Zone { zone: &broker.zone, serving: Vec::new(), draining: Vec::new() };
        let zone = zones.entry(&broker.zone).or_insert(empty);
        let is_serving = broker.state == "serving";
        if is_serving { &mut zone.serving } else { &mut zone.draining }.push(broker.node);
    }
    zones.into_values().collect()
}

fn zones_table(zones: &[Zone<'_>]) -> String {
    let list = |nodes: &[i32]| {
        let ids: Vec<String> = nodes.iter().map(i32::to_string).collect();
        if ids.is_empty() { "-".to_owned() } else { ids.join(",") }
    };
    let mut rows = vec![["ZONE", "SERVING", "DRAINING"].map(str::to_owned)];
    for one in zones {
        let zone = if one.zone.is_empty() { "-" } else { one.zone };
        rows.push([zone.to_owned(), list(&one.serving), list(&one.draining)]);
    }
    table(&rows)
}

#[cfg(test)]
mod tests {
    use ottla_http::BrokerReport;

    use super::*;
    use crate::cli::cluster_report::fixture::report;

    #[test]
    fn a_silent_voter_and_a_lack_of_brokers_are_problems() {
        let mut report = report();
        assert_eq!(problems_of(&report), ["controller 3 at 10.0.0.3:9093 does not answer"]);
        report.controllers[2].missing_entries = Some(MISSING_ENTRIES_MAX + 1);
        report.brokers.remove(0);
        let expected =
            ["controller 3 at 10.0.0.3:9093 lacks 10001 entries", "no broker serves clients"];
        assert_eq!(problems_of(&report), expected);
        report.controllers[2].role = "learner".to_owned();
        assert_eq!(problems_of(&report), expected[1..]);
    }

    #[test]
    fn zones_list_the_brokers_that_serve_clients() {
        let mut report = report();
        report.brokers[1].zone = "b".to_owned();
        let compactor = BrokerReport { endpoints: Vec::new(), ..report.brokers[0].clone() };
        report.brokers.push(compactor);
        let expected = "ZONE  SERVING  DRAINING\na     11       -\nb     -        12\n";
        assert_eq!(zones_table(&zones_of(&report)), expected);
    }

    #[test]
    fn tables_are_aligned() {
        assert_eq!(
            controllers_table(&report().controllers),
            "CONTROLLER  ROLE    ADDRESS        MISSING  RAFT-ID\n\
             1           leader  10.0.0.1:9093        0  1001\n\
             2           voter   10.0.0.2:9093        4  1002\n\
             3           voter   10.0.0.3:9093   silent  1003\n"
        );
        assert!(
            summary(&report()).contains("health       1 problems\nleader       node 1, term 3\n")
        );
    }
}
