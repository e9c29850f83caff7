//! The brokers that this one asks whether a fault is its own.

use std::collections::BTreeMap;

use ottla_control_api::BrokerInfo;
use ottla_model::{Az, BrokerId};

use crate::limits::CUT_OFF_ASKED_MAX;

/// Some of the other brokers that serve clients and are `wanted`. Those of other zones come first, because a zone often
/// shares a fault. Later rounds have the next ones, so that each is asked in the end.
pub(crate) fn choose_witnesses(
    registered: &[BrokerInfo],
    own: BrokerId,
    round: usize,
    wanted: impl Fn(&BrokerInfo) -> bool,
) -> Vec<BrokerInfo> {
    let is_own = |broker: &&BrokerInfo| broker.author.broker == own;
    let own_zone = registered.iter().find(is_own).map(|broker| &broker.profile.az);
    let others = registered.iter().filter(|one| !is_own(one) && one.profile.serves_clients());
    let (near, far): (Vec<_>, Vec<_>) =
        others.filter(|one| wanted(one)).partition(|one| Some(&one.profile.az) == own_zone);
    // Each round asks both kinds.
    let far_max = CUT_OFF_ASKED_MAX - near.len().min(CUT_OFF_ASKED_MAX / 4);
    let turn = first_turn(registered, own) + round;
    let far = in_turn(far, turn, far_max);
    let near = in_turn(near, turn, CUT_OFF_ASKED_MAX - far.len());
    far.into_iter().chain(near).cloned().collect()
}

/// The turn with which a broker begins. Each has another one, so that brokers with the same fault ask different ones.
pub(super) fn first_turn(registered: &[BrokerInfo], own: BrokerId) -> usize {
    registered.iter().position(|broker| broker.author.broker == own).unwrap_or_default()
}

/// At most `max` brokers whose turn it is. Their zones have equal parts: all brokers of one zone can be down.
pub(super) fn in_turn(brokers: Vec<&BrokerInfo>, turn: usize, max: usize) -> Vec<&BrokerInfo> {
    if brokers.len() <= max {
        return brokers;
    }
    let mut by_zone = BTreeMap::<&Az, Vec<&BrokerInfo>>::new();
    for broker in brokers {
        by_zone.entry(&broker.profile.az).or_default().push(broker);
    }
    // With more zones than places, the brokers of all take turns as one list.
    let lists: Vec<Vec<&BrokerInfo>> = match by_zone.len() > max {
        true => vec![by_zone.into_values().flatten().collect()],
        false => by_zone.into_values().collect(),
    };
    let part = max / lists.len();
    let mut ranked = Vec::new();
    for mut list in lists {
        let first = turn % list.len() * part % list.len();
        list.rotate_left(first);
        ranked.extend(list.into_iter().enumerate());
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(max).map(|(_, broker)| broker).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_test_kit::values::broker;

    use super::*;

    #[test]
    fn each_round_asks_near_and_far_brokers_and_all_have_their_turn() {
        let brokers: Vec<_> =
            (1..=30).map(|id| broker(id, if id <= 10 { "a" } else { "b" })).collect();
        let mut asked = BTreeSet::new();
        for round in 0..5 {
            let chosen = choose_witnesses(&brokers, BrokerId(1), round, |_| true);
            let near = chosen.iter().filter(|one| one.profile.az.0 == "a").count();
            assert_eq!((near, chosen.len()), (2, CUT_OFF_ASKED_MAX));
            asked.extend(chosen.iter().map(|one| one.author.broker.0));
        }
        assert_eq!(asked, (2..=30).collect());
    }

    #[test]
    fn the_brokers_of_a_wide_cluster_ask_every_zone_and_share_the_questions() {
        let zones = ["a", "b", "c"];
        let brokers: Vec<_> = (0..300).map(|id| broker(id, zones[id as usize / 100])).collect();
        let mut questions = BTreeMap::<BrokerId, usize>::new();
        for own in 0..300 {
            let chosen = choose_witnesses(&brokers, BrokerId(own), 0, |_| true);
            let asked: BTreeSet<_> = chosen.iter().map(|witness| &witness.profile.az).collect();
            assert_eq!(asked.len(), zones.len(), "broker {own}");
            for witness in chosen {
                *questions.entry(witness.author.broker).or_default() += 1;
            }
        }
        assert!(questions.values().all(|count| *count <= 2 * CUT_OFF_ASKED_MAX), "{questions:?}");
    }
}
