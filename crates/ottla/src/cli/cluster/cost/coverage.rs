//! The nodes that an estimate covers, and those that it lacks.
//!
//! Any node collects the counters of all others. A node of an earlier release neither collects nor answers, and has
//! them only on its own admin listener. That of a broker is found through its Kafka port. That of another node must be
//! in `--admin`, and does not say which node it belongs to.

use ottla_cli_kit::connection::context;
use ottla_cli_kit::deadline::{self, DEADLINE};
use ottla_client::address::{ListenerSet, admin_listener_of};
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_model::{HostPort, is_loopback};
use ottla_monitor::ClusterReport;
use ottla_monitor::health::{ClusterUsage, UsageAnswer};
use ottla_monitor::observer::NamespaceFigures;
use ottla_operations::cost::{NodeCounters, start_time};
use serde::Serialize;

const USAGE_PATH: &str = "/cluster/usage";

/// See the module.
#[derive(Debug, Default)]
pub struct CostCoverage {
    /// The counters, with the id of their node if it is known.
    pub counted: Vec<(Option<i32>, NodeCounters)>,
    /// The nodes without counters.
    pub missing: Vec<MissingNode>,
    /// The traffic of namespaces and tags, as the leader has observed it.
    pub namespaces: Vec<NamespaceFigures>,
}

/// A node whose requests and traffic are not in the estimate.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct MissingNode {
    pub node: Option<i32>,
    pub reason: String,
}

/// The answers so far.
struct UsageSearch {
    usage: ClusterUsage,
    /// The metrics of the given listeners of earlier releases whose node is not known.
    unnamed: Vec<(HostPort, String)>,
}

impl CostCoverage {
    /// Asks these admin listeners, and then the brokers whose counters are still missing.
    pub async fn collect(mut given: Vec<HostPort>) -> Result<Self, Failure> {
        let first =
            ListenerSet { admin: given.clone(), bootstrap: Vec::new() }.admin(&context()).await?;
        let report = first.cluster().await?;
        let usage = ClusterUsage::of(&report.clone().into()).map_err(Failure::new)?;
        let mut search = UsageSearch { usage, unnamed: Vec::new() };
        // The listener that is known to answer comes first.
        given.sort_by_key(|address| (*address != first.address, address.clone()));
        given.dedup();
        for listener in given.into_iter().map(|address| NodeClient::new(&context(), address)) {
            if search.is_complete() {
                break;
            }
            // Its node is named among the missing ones.
            if let Ok(Some(metrics)) = search.ask(&listener).await {
                search.add_unnamed(listener.address, metrics);
            }
        }
        search.ask_brokers(&report).await;
        if DEADLINE.is_over() && !search.is_complete() {
            return Err(deadline::passed());
        }
        Ok(search.finish())
    }
}

impl UsageSearch {
    fn is_complete(&self) -> bool {
        self.usage.nodes.iter().all(|one| matches!(one.answer, UsageAnswer::Metrics(_)))
    }

    fn is_earlier(&self, node: i32) -> bool {
        let mut nodes = self.usage.nodes.iter();
        nodes.any(|one| one.node == Some(node) && one.answer == UsageAnswer::EarlierRelease)
    }

    /// Adds the counters that a listener collects. Returns its own metrics if it is of an earlier release.
    async fn ask(&mut self, listener: &NodeClient) -> Result<Option<String>, Failure> {
        let Some(mut latest) = listener.report::<ClusterUsage>(USAGE_PATH).await? else {
            return listener.metrics().await.map(Some);
        };
        for one in &mut latest.nodes {
            let mut known = self.usage.nodes.iter().filter(|known| known.node == one.node);
            if let Some(known) = known.find(|known| matches!(known.answer, UsageAnswer::Metrics(_)))
                && one.node.is_some()
            {
                one.answer = known.answer.clone();
            }
        }
        self.usage = latest;
        Ok(None)
    }

    async fn ask_brokers(&mut self, report: &ClusterReport) {
        for broker in &report.brokers {
            let endpoint = broker.endpoints.iter().find_map(|address| address.parse().ok());
            let Some(endpoint) = endpoint.filter(|_| self.is_earlier(broker.node)) else {
                continue;
            };
            let found =
                admin_listener_of(&context(), (broker.node, &endpoint), &report.cluster).await;
            // A loopback address of another machine leads to a node of this one.
            let is_own =
                |listener: &NodeClient| is_loopback(&endpoint) || !is_loopback(&listener.address);
            if let Some(listener) = found.ok().filter(is_own)
                && let Ok(Some(metrics)) = self.ask(&listener).await
            {
                self.add_named(broker.node, &listener.address, metrics);
            }
        }
    }

    fn add_unnamed(&mut self, address: HostPort, metrics: String) {
        let is_same = |(other, _): &(HostPort, String)| {
            other.port == address.port && is_loopback(other) && is_loopback(&address)
        };
        if !self.unnamed.iter().any(is_same) {
            self.unnamed.push((address, metrics));
        }
    }

    /// Adds a broker's metrics in place of the same ones from a given listener, which may have another host name.
    fn add_named(&mut self, node: i32, address: &HostPort, metrics: String) {
        let is_alike = |(other, theirs): &(HostPort, String)| {
            other.port == address.port && start_time(theirs) == start_time(&metrics)
        };
        let same = self.unnamed.iter().position(|(other, _)| other == address);
        if let Some(at) = same.or_else(|| self.unnamed.iter().position(is_alike)) {
            self.unnamed.remove(at);
        }
        if let Some(one) = self.usage.nodes.iter_mut().find(|one| one.node == Some(node)) {
            one.answer = UsageAnswer::Metrics(metrics);
        }
    }

    fn finish(self) -> CostCoverage {
        let mut coverage =
            CostCoverage { namespaces: self.usage.namespaces, ..CostCoverage::default() };
        let mut earlier = Vec::new();
        for one in self.usage.nodes {
            match one.answer {
                UsageAnswer::Metrics(text) => coverage.add(one.node, text),
                UsageAnswer::EarlierRelease => earlier.push(one.node),
                UsageAnswer::Silent(reason) => {
                    let reason =
                        format!("it does not answer ({reason}); see `ottla cluster health`");
                    coverage.missing.push(MissingNode { node: one.node, reason });
                }
            }
        }
        let unnamed = self.unnamed.len();
        // Further listeners are other names of those that are counted.
        for (_, text) in self.unnamed.into_iter().take(earlier.len()) {
            coverage.add(earlier[0].filter(|_| earlier.len() == 1), text);
        }
        let mut reason = "it runs an earlier release; add its admin address to --admin".to_owned();
        if unnamed > 0 {
            let all = earlier.len();
            reason += &format!(", unless it is there ({unnamed} of these {all} nodes are counted)");
        }
        let lacking = earlier.iter().filter(|_| unnamed < earlier.len());
        coverage.missing.extend(lacking.map(|&node| MissingNode { node, reason: reason.clone() }));
        coverage.missing.sort_by_key(|one| one.node);
        coverage
    }
}

impl CostCoverage {
    fn add(&mut self, node: Option<i32>, text: String) {
        match NodeCounters::read(text) {
            Ok(counters) => self.counted.push((node, counters)),
            Err(reason) => self.missing.push(MissingNode { node, reason: reason.to_string() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_monitor::health::NodeUsage;

    use super::*;

    fn metrics(started: u32) -> String {
        format!("process_start_time_seconds {started}\n")
    }

    /// Node 1 has answered, node 2 is silent, and nodes 3, 4 and 11 run an earlier release.
    fn mixed() -> UsageSearch {
        let answers =
            [(1, UsageAnswer::Metrics(metrics(1))), (2, UsageAnswer::Silent("no".into()))];
        let answers =
            answers.into_iter().chain([3, 4, 11].map(|id| (id, UsageAnswer::EarlierRelease)));
        let nodes = answers.map(|(node, answer)| NodeUsage { node: Some(node), answer }).collect();
        UsageSearch { usage: ClusterUsage { nodes, namespaces: Vec::new() }, unnamed: Vec::new() }
    }

    fn outcome(search: UsageSearch) -> (Vec<Option<i32>>, Vec<i32>) {
        let CostCoverage { counted, missing, .. } = search.finish();
        (
            counted.iter().map(|one| one.0).collect(),
            missing.iter().flat_map(|one| one.node).collect(),
        )
    }

    #[test]
    fn silent_nodes_and_those_of_earlier_releases_are_named() {
        assert_eq!(outcome(mixed()), (vec![Some(1)], vec![2, 3, 4, 11]));
    }

    #[test]
    fn a_listener_counts_once_under_all_its_names() {
        let mut search = mixed();
        search.add_unnamed(HostPort::new("localhost", 3), metrics(3));
        search.add_unnamed(HostPort::new("127.0.0.1", 3), metrics(3));
        search.add_unnamed(HostPort::new("broker-11", 9094), metrics(11));
        search.add_named(11, &HostPort::new("10.0.0.11", 9094), metrics(11));
        assert_eq!(outcome(search), (vec![Some(1), Some(11), None], vec![2, 3, 4]));
    }

    #[test]
    fn as_many_listeners_as_earlier_nodes_cover_them() {
        let mut search = mixed();
        for host in ["a", "b", "c"] {
            search.add_unnamed(HostPort::new(host, 9094), metrics(3));
        }
        assert_eq!(outcome(search), (vec![Some(1), None, None, None], vec![2]));
    }
}
