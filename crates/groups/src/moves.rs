//! Releases the groups that have moved to other brokers.
//!
//! A request notices by itself that its group has moved. Members that wait for a rebalance send none,
//! and the sessions of all members would expire here while they send heartbeats elsewhere. Therefore
//! a change of the serving brokers releases all groups that are no longer this broker's. Their tasks
//! finish the writes in flight and answer the waiting members "not the coordinator".
//!
//! An overdue session releases all groups. Their members get fresh sessions when the groups are loaded again.

use ottla_control_api::BrokerInfo;
use ottla_env::compiled_once;
use ottla_model::BrokerId;
use tracing::info;

use super::coordinator::GroupCoordinator;
use super::limits;
use super::placement::Coordinators;

impl GroupCoordinator {
    /// Releases groups after each change of the serving brokers. Never returns. Dropping it is safe
    /// at any moment.
    #[compiled_once]
    pub async fn release_moved_groups(&self) {
        let mut known = (Vec::new(), false);
        loop {
            let coordinators = self.coordinators();
            let serving = (ids_of(&coordinators.0), self.session.is_overdue());
            if serving != known {
                self.release_moved(&coordinators).await;
                known = serving;
            }
            ottla_env::delay(limits::MOVES_INTERVAL).await;
        }
    }

    async fn release_moved(&self, coordinators: &Coordinators) {
        let own = self.author.author().broker;
        let mut moved = 0;
        for groups in self.loaded_groups.ids().chunks(limits::MOVES_AT_ONCE) {
            let is_overdue = self.session.is_overdue();
            let is_moved = |group| {
                is_overdue || coordinators.of(group).is_ok_and(|at| at.author.broker != own)
            };
            for group in groups.iter().filter(|group| is_moved(group)) {
                self.loaded_groups.release(group);
                moved += 1;
            }
            tokio::task::yield_now().await;
        }
        if moved > 0 {
            info!(groups = moved, "groups moved to other brokers");
        }
    }
}

fn ids_of(brokers: &[BrokerInfo]) -> Vec<BrokerId> {
    brokers.iter().map(|broker| broker.author.broker).collect()
}
