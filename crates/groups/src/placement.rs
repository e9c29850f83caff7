//! The choice of a group's coordinator among the brokers.
//!
//! Every broker can coordinate every group, because the control plane stores all that outlives a
//! coordinator. The choice only has to be the same on every broker, and to move few groups when a
//! broker joins or leaves. It falls on the broker with the highest weight for the group
//! ([`RendezvousKey`]).

use ottla_control_api::BrokerInfo;
use ottla_model::{GroupId, RendezvousKey};

use super::error::GroupError;
use super::validation;

/// The brokers that can coordinate groups at one moment.
#[derive(Clone, Debug)]
pub struct Coordinators(pub(super) Vec<BrokerInfo>);

impl Coordinators {
    /// These brokers.
    pub fn among(brokers: Vec<BrokerInfo>) -> Self {
        Self(brokers)
    }

    /// The broker that coordinates a group.
    ///
    /// # Errors
    /// `InvalidGroupId` for an id that is too long; `NotAvailable` without brokers.
    pub fn of(&self, group: &GroupId) -> Result<&BrokerInfo, GroupError> {
        validation::check_group_id(group)?;
        self.of_key(group.as_str())
    }

    /// The same for any key: a transactional id has its coordinator by the same rule.
    pub fn of_key(&self, key: &str) -> Result<&BrokerInfo, GroupError> {
        let key = RendezvousKey::new(key.bytes());
        let weight_of = |broker: &&BrokerInfo| (key.weight(broker.author.broker), broker.author);
        self.0.iter().max_by_key(weight_of).ok_or(GroupError::NotAvailable)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ottla_model::BrokerId;
    use ottla_test_kit::values::broker;

    use super::*;

    fn choose(group: usize, coordinators: &Coordinators) -> BrokerId {
        let group = GroupId::from(format!("group-{group}").as_str());
        coordinators.of(&group).unwrap().author.broker
    }

    #[test]
    fn groups_are_spread_over_the_brokers() {
        let brokers = Coordinators((1..=4).map(|id| broker(id, "")).collect());
        let mut counts: BTreeMap<BrokerId, usize> = BTreeMap::new();
        for group in 0..4_000 {
            *counts.entry(choose(group, &brokers)).or_default() += 1;
        }
        assert_eq!(counts.len(), 4);
        assert!(counts.values().all(|count| (800..1_200).contains(count)), "{counts:?}");
    }

    #[test]
    fn only_the_groups_of_a_leaving_broker_move() {
        let all = Coordinators((1..=4).map(|id| broker(id, "")).collect());
        let remaining = Coordinators(all.0[..3].to_vec());
        for group in 0..1_000 {
            let before = choose(group, &all);
            if before != BrokerId(4) {
                assert_eq!(choose(group, &remaining), before);
            }
        }
    }

    #[test]
    fn without_brokers_there_is_no_coordinator() {
        let none = Coordinators(Vec::new()).of(&GroupId::from("g")).map(|found| found.author);
        assert_eq!(none, Err(GroupError::NotAvailable));
    }
}
