//! The report of a cluster, for `ottla cluster` and `ottla quorum`.

use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::table;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_monitor::{BrokerReport, ClusterReport, ControllerReport};

/// Asks a node for the report.
pub fn report_of(node: &NodeArgs) -> Result<ClusterReport, Failure> {
    block_on(node.address.cluster())
}

/// A line for each controller.
pub fn controllers_table(controllers: &[ControllerReport]) -> String {
    let mut rows =
        vec![["CONTROLLER", "ROLE", "ADDRESS", ">MISSING", "RAFT-ID"].map(str::to_owned)];
    for one in controllers {
        rows.push([
            one.node.map_or("?".to_owned(), |node| node.to_string()),
            one.role.clone(),
            one.address.clone(),
            one.missing_entries.map_or("silent".to_owned(), |missing| missing.to_string()),
            one.raft_id.clone(),
        ]);
    }
    table(&rows)
}

/// A line for each broker.
pub fn brokers_table(brokers: &[BrokerReport]) -> String {
    let mut rows = vec![["BROKER", "STATE", "ZONE", "CLIENTS", "VERSION"].map(str::to_owned)];
    for one in brokers {
        let zone = if one.zone.is_empty() { "-" } else { &one.zone };
        rows.push([
            one.node.to_string(),
            one.state.clone(),
            zone.to_owned(),
            one.endpoints.join(","),
            one.version.clone(),
        ]);
    }
    table(&rows)
}

#[cfg(test)]
pub mod fixture {
    use super::*;

    pub fn report() -> ClusterReport {
        let controller = |node: i32, role: &str, missing| ControllerReport {
            node: Some(node),
            raft_id: format!("{}", 1_000 + node),
            address: format!("10.0.0.{node}:9093"),
            role: role.to_owned(),
            missing_entries: missing,
        };
        let broker = |node, state: &str| BrokerReport {
            node,
            zone: "a".to_owned(),
            endpoints: vec![format!("10.0.1.{node}:9092")],
            address: format!("10.0.1.{node}:9093"),
            version: "0.1.0".to_owned(),
            state: state.to_owned(),
        };
        ClusterReport {
            cluster: "AAAAAAAAAAAAAAAAAAAAAQ".to_owned(),
            term: 3,
            controllers: vec![
                controller(1, "leader", Some(0)),
                controller(2, "voter", Some(4)),
                controller(3, "voter", None),
            ],
            brokers: vec![broker(11, "serving"), broker(12, "draining")],
        }
    }
}
