//! The brokers that this one asks whether a fault is its own.

use ottla_control_api::BrokerInfo;
use ottla_model::BrokerId;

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
    let (mut near, mut far): (Vec<_>, Vec<_>) =
        others.filter(|one| wanted(one)).partition(|one| Some(&one.profile.az) == own_zone);
    // Each round asks both kinds.
    let far_max = CUT_OFF_ASKED_MAX - near.len().min(CUT_OFF_ASKED_MAX / 4);
    keep_turn(&mut far, round, far_max);
    keep_turn(&mut near, round, CUT_OFF_ASKED_MAX - far.len());
    far.into_iter().chain(near).cloned().collect()
}

/// Keeps the `max` brokers whose turn it is in a round.
fn keep_turn(brokers: &mut Vec<&BrokerInfo>, round: usize, max: usize) {
    if brokers.len() > max {
        let first = round % brokers.len() * max % brokers.len();
        brokers.rotate_left(first);
        brokers.truncate(max);
    }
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
}
