//! The brokers of a zone serve a backlog whose objects mix the partitions of all of them.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::BrokerInfo;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch};
use ottla_format::feature_level::BLOCK_PARTS_FROM;

use super::{RuleDefect, Scenario};
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "parts_of_blocks",
    layout,
    run: World::read_backlog_in_parts,
    defect: Some((RuleDefect::WholeBlocksRequested, "Z1")),
}];

/// The time for which producers write, and the time in which their objects are merged afterwards.
const WRITE_MS: u64 = 20_000;
const MERGE_MS: u64 = 15_000;

/// One controller, and a zone with so many brokers that the partitions have different leaders.
fn layout() -> Layout {
    let mut layout = Layout::cluster_of((1, 0), 6, 1);
    // A reader that moved to another broker would fetch some records twice.
    layout.clients[0].has_moves = false;
    layout.clients[0].set = ClientSet::Producers;
    layout
}

impl World {
    /// Z1: when every record is read once, the brokers of a zone exchange no more bytes than the records have.
    fn read_backlog_in_parts(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.pass(WRITE_MS)?;
        self.client().stop_producers();
        self.pass(MERGE_MS)?;
        let stored = self.total(|metrics| metrics.produce.bytes.get());
        // New processes have empty caches, and count from zero.
        let brokers = self.layout.first_broker()..self.servers.len();
        for broker in brokers.clone() {
            self.shut_down(broker)?;
        }
        brokers.for_each(|broker| self.start_again(broker));
        self.until_nodes_run()?;
        self.pass(MERGE_MS)?;
        self.read_acknowledged_at(self.layout.clients[0].clone())?;
        let exchanged = self.total(|metrics| metrics.zone.bytes.with(["in"]).get());
        self.checker.count("Z1");
        match exchanged <= stored {
            true => Ok(()),
            false => Err(format!("Z1: brokers exchange {exchanged} bytes to serve {stored}")),
        }
    }
}

/// A watch in which every broker seems to be of a release that serves only whole blocks.
pub(super) struct EarlierBrokersWatch(pub Box<dyn Watch>);

fn make_earlier(broker: &mut BrokerInfo) {
    Arc::make_mut(&mut broker.profile).feature_level.0 = BLOCK_PARTS_FROM.0 - 1;
}

#[async_trait]
impl Watch for EarlierBrokersWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        let mut event = self.0.next().await?;
        match &mut event {
            WatchEvent::Reset(view) => {
                Arc::make_mut(view).brokers.iter_mut().for_each(make_earlier)
            }
            WatchEvent::Changes { changes, .. } => {
                for change in Arc::make_mut(changes) {
                    if let Change::Broker(broker) = change {
                        make_earlier(broker);
                    }
                }
            }
            _ => {}
        }
        Some(event)
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.0.change_interest(change);
    }
}
