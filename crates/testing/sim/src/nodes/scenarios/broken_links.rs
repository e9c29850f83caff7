//! Every pattern of broken links between three and five controllers. Brokers reach all of them.
//!
//! Writes must resume whenever a majority of the controllers reach each other. Patterns that differ only in the names of
//! the followers count as one.

use std::collections::BTreeSet;

use super::Scenario;
use super::outages::steady;
use super::steps::small_cluster;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// After this time a leader without a majority acknowledges nothing more.
const LEASE_MS: u64 = 1_500;
/// Its silence, an election, the wait for its lease of the bucket, and a producer's retry.
const RESUMED_MS_MAX: u64 = 20_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "links_of_three_controllers",
        layout: || steady(small_cluster(3, ClientSet::Producers)),
        run: |world| world.break_links(3),
        defect: None,
    },
    Scenario {
        name: "links_of_five_controllers",
        layout: || steady(small_cluster(5, ClientSet::Producers)),
        run: |world| world.break_links(5),
        defect: None,
    },
];

/// A link between two controllers, the lower one first. Controller 0 is the leader.
type ControllerLink = (usize, usize);

fn all_links(controllers: usize) -> Vec<ControllerLink> {
    (0..controllers).flat_map(|high| (0..high).map(move |low| (low, high))).collect()
}

/// All orders of the controllers that begin with the leader.
fn renamings(controllers: usize) -> Vec<Vec<usize>> {
    let mut orders = vec![vec![0]];
    for follower in 1..controllers {
        let insert =
            |order: &Vec<usize>, at: usize| [&order[..at], &[follower], &order[at..]].concat();
        orders =
            orders.iter().flat_map(|order| (1..=follower).map(|at| insert(order, at))).collect();
    }
    orders
}

/// The sets of broken links that leave a majority whose members all reach each other.
fn patterns(controllers: usize) -> BTreeSet<BTreeSet<ControllerLink>> {
    let links = all_links(controllers);
    let orders = renamings(controllers);
    let majorities =
        (0_u32..1 << controllers).filter(|set| set.count_ones() as usize > controllers / 2);
    let mut patterns = BTreeSet::new();
    for bits in 1_u32..1 << links.len() {
        let broken =
            || (0..).zip(&links).filter(|(bit, _)| bits >> bit & 1 == 1).map(|(_, link)| *link);
        let is_whole = |set: u32| broken().all(|(low, high)| set >> low & set >> high & 1 == 0);
        if majorities.clone().any(is_whole) {
            let renamed = |order: &Vec<usize>| {
                let rename = |(low, high): ControllerLink| {
                    (order[low].min(order[high]), order[low].max(order[high]))
                };
                broken().map(rename).collect::<BTreeSet<_>>()
            };
            patterns.extend(orders.iter().map(renamed).min());
        }
    }
    patterns
}

impl World {
    fn break_links(&mut self, controllers: usize) -> Result<(), Violation> {
        self.begin()?;
        for broken in patterns(controllers) {
            self.within(RETURN_MS_MAX, "there is no leader", |world| world.leader().is_some())?;
            let leader = self.leader().ok_or("there is no leader")?;
            let place = |controller: usize| (leader + controller) % controllers;
            for (low, high) in &broken {
                self.cut_between(place(*low), &[self.servers[place(*high)].address()]);
            }
            self.pass(LEASE_MS)?;
            let resumed = self.until_clients_write(None, RESUMED_MS_MAX);
            resumed.map_err(|late| format!("{late}, without the links {broken:?}"))?;
            self.repair(Repair::HealNetwork);
            self.pass(LEASE_MS)?;
            self.until_clients_write(None, RETURN_MS_MAX)?;
        }
        self.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_patterns_include_a_leader_that_reaches_one_of_three_connected_followers() {
        assert_eq!(patterns(3).len(), 4);
        let of_five = patterns(5);
        let leader_links =
            |broken: &BTreeSet<ControllerLink>| broken.iter().filter(|link| link.0 == 0).count();
        assert!(of_five.iter().any(|broken| broken.len() == 6 && leader_links(broken) == 3));
        assert!(of_five.len() > 50, "{}", of_five.len());
    }
}
