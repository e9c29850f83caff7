//! Brokers that are absent: why, and when a leader forgets them.
//!
//! A node with an automatic id that vanishes does not return: its replacement has another id. Each later
//! registration of an automatic id therefore replaces one that vanished, a broker a broker and a compactor a
//! compactor.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::{Absence, AbsentBroker};
use ottla_model::{BrokerAuthor, BrokerEpoch, BrokerId};

use super::State;
use crate::limits::{
    ABSENT_BROKERS_MAX, ABSENT_KEPT_MS, LEFT_AUTOMATIC_KEPT_MS, VANISHED_AUTOMATIC_KEPT_MS,
};
use crate::semantics::DEPARTURES_FROM;

impl State {
    /// The ids whose newest epoch is fenced, in order.
    pub fn absent_brokers(&self) -> Vec<AbsentBroker> {
        let replaced: BTreeSet<BrokerId> =
            [true, false].into_iter().flat_map(|serves| self.replaced_brokers(serves)).collect();
        let fenced = self.brokers.iter().filter(|(_, broker)| broker.entry().status.is_fenced());
        let absent = fenced.map(|(id, broker)| {
            let departure = self.departures.get(id);
            let reason = match departure.and_then(|departure| departure.vanished_after) {
                None => Absence::Left,
                Some(_) if replaced.contains(&id) => Absence::Replaced,
                Some(_) => Absence::Vanished,
            };
            AbsentBroker {
                author: BrokerAuthor { broker: id, epoch: broker.entry().epoch },
                profile: Arc::clone(&broker.entry().profile),
                absent_ms: departure.map(|departure| self.time().0.abs_diff(departure.at.0)),
                reason,
            }
        });
        absent.collect()
    }

    /// The vanished automatic ids of one kind that have a replacement.
    fn replaced_brokers(&self, serves_clients: bool) -> Vec<BrokerId> {
        let mut epochs: BTreeSet<BrokerEpoch> = BTreeSet::new();
        let mut vanished: Vec<(BrokerEpoch, BrokerId)> = Vec::new();
        for (id, broker) in self.brokers.iter().filter(|(id, _)| id.is_automatic()) {
            let entry = broker.entry();
            if entry.profile.serves_clients() == serves_clients {
                epochs.insert(entry.epoch);
                let after = self.departures.get(id).and_then(|departure| departure.vanished_after);
                vanished.extend(after.map(|after| (after.max(entry.epoch), id)));
            }
        }
        // The one that vanished first takes the first registration after it.
        vanished.sort_unstable();
        let mut replaced = Vec::new();
        for (after, id) in vanished {
            epochs = epochs.split_off(&BrokerEpoch(after.0.saturating_add(1)));
            replaced.extend(epochs.pop_first().map(|_| id));
        }
        replaced
    }

    /// The absent brokers that are due to be forgotten, as many as one command may have.
    pub fn brokers_to_forget(&self) -> Vec<BrokerAuthor> {
        if self.feature_level() < DEPARTURES_FROM {
            return Vec::new();
        }
        let mut absent = self.absent_brokers();
        let absent_ms = |broker: &AbsentBroker| broker.absent_ms.unwrap_or(u64::MAX);
        absent.sort_by_key(|broker| Reverse(absent_ms(broker)));
        let surplus = absent.len().saturating_sub(ABSENT_BROKERS_MAX);
        let due = absent.iter().enumerate().filter(|(place, broker)| {
            let kept_ms = match (broker.author.broker.is_automatic(), broker.reason) {
                (true, Absence::Left) => LEFT_AUTOMATIC_KEPT_MS,
                (true, Absence::Vanished | Absence::Replaced) => VANISHED_AUTOMATIC_KEPT_MS,
                (false, _) => ABSENT_KEPT_MS,
            };
            *place < surplus || absent_ms(broker) >= kept_ms
        });
        due.map(|(_, broker)| broker.author).take(ABSENT_BROKERS_MAX).collect()
    }
}
