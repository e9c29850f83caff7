//! The leader epoch rises with every move, and with nothing else. It never goes back.

use ottla_control_api::view::Change;
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use crate::semantics::{LEADER_EPOCH_MAX, LEADER_MOVES_SKIPPED, REPLICAS_CONFIG};

const SECOND: BrokerAuthor = BrokerAuthor { broker: BrokerId(2), epoch: BrokerEpoch(2) };

fn configure(name: &str, value: &str) -> CommandBody {
    let changes = [(name.to_owned(), Some(value.to_owned()))].into();
    let change = ChangeTopicConfigs { topic: TopicId(1), changes, expected: Default::default() };
    CommandBody::ChangeTopicConfigs(change)
}

/// Commands of level 8 that can move leaders, in an order in which each has an effect.
fn moves() -> [CommandBody; 8] {
    [
        CommandBody::RegisterBroker(register(2, 21)),
        CommandBody::DrainBroker(SECOND),
        CommandBody::UndrainBroker(SECOND),
        CommandBody::StepAside(SECOND),
        CommandBody::StepBackIn(SECOND),
        CommandBody::FenceBroker(SECOND),
        CommandBody::ForgetBrokers(vec![SECOND]),
        configure(REPLICAS_CONFIG, "0:1"),
    ]
}

#[test]
fn each_move_raises_the_epoch_once_however_often_it_is_repeated() {
    let mut fixture = Fixture::at_level(9);
    let raise = CommandBody::RaiseLeaderEpoch { seen: LeaderEpoch(35) };
    for (number, command) in (1..).zip(moves().into_iter().chain([raise])) {
        let epoch = LeaderEpoch(1 + 4 * number);
        let changes = fixture.changes_of(command.clone());
        assert_eq!(changes.last(), Some(&Change::LeaderEpoch(epoch)), "{command:?}");
        fixture.apply(command);
        fixture.apply(configure("retention.ms", &number.to_string()));
        fixture.reload();
        assert_eq!(fixture.state.view([]).leader_epoch, epoch);
    }
}

#[test]
fn the_first_broker_of_a_cluster_has_the_first_epoch() {
    let mut fixture = Fixture { state: crate::State::new(CLUSTER), ..Fixture::new() };
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(9) });
    fixture.apply(CommandBody::RegisterBroker(register(1, 11)));
    assert_eq!(fixture.state.leader_epoch(), LEADER_EPOCH);
    fixture.apply(CommandBody::RegisterBroker(register(1, 12)));
    assert_eq!(fixture.state.leader_epoch(), LeaderEpoch(5));
}

#[test]
fn below_level_9_watchers_receive_nothing_that_earlier_brokers_cannot_read() {
    let mut fixture = Fixture::at_level(8);
    for command in moves().into_iter().chain([CommandBody::AcceptLoss]) {
        let is_new =
            |change: &Change| matches!(change, Change::LeaderEpoch(_) | Change::AbsentBrokers(_));
        assert!(!fixture.changes_of(command).iter().any(is_new));
        let view = fixture.state.view([]);
        assert_eq!((view.leader_epoch, view.absent_brokers.len()), (LEADER_EPOCH, 0));
    }
}

#[test]
fn a_raise_of_the_level_shows_the_brokers_that_are_absent_already() {
    let mut fixture = Fixture::at_level(8);
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    let changes = fixture.changes_of(CommandBody::RaiseFeatureLevel { to: FeatureLevel(9) });
    let absent = fixture.state.view([]).absent_brokers;
    assert_eq!(absent[0].author, fixture.author);
    assert_eq!(changes, [Change::AbsentBrokers(absent), Change::LeaderEpoch(LEADER_EPOCH)]);
}

#[test]
fn from_level_15_on_a_fence_or_a_return_shows_no_other_absent_broker() {
    for level in [14, 15] {
        let mut fixture = Fixture::at_level(level);
        fixture.apply(CommandBody::RegisterBroker(register(2, 21)));
        fixture.apply(CommandBody::FenceBroker(fixture.author));
        let fence = fixture.changes_of(CommandBody::FenceBroker(SECOND));
        let both = fixture.state.view([]).absent_brokers;
        let comeback = fixture.changes_of(CommandBody::RegisterBroker(register(2, 22)));
        // Between the change of the broker and that of the epoch.
        let shown = [fence, comeback].map(|changes| changes[1..changes.len() - 1].to_vec());
        let expected = match level {
            14 => [both.clone(), both[..1].into()].map(|list| vec![Change::AbsentBrokers(list)]),
            _ => [vec![Change::BrokerAbsent(both[1].clone())], Vec::new()],
        };
        assert_eq!(shown, expected);
    }
}

#[test]
fn an_earlier_state_continues_above_the_epochs_of_the_lost_time() {
    for level_of_copy in [8, 9] {
        let mut fixture = Fixture::at_level(level_of_copy);
        let (copy, raise) =
            (fixture.state.clone(), CommandBody::RaiseFeatureLevel { to: FeatureLevel(9) });
        fixture.apply(raise.clone());
        for losses in 1..3 {
            for nonce in 100..200 {
                fixture.apply_unchecked(CommandBody::RegisterBroker(register(2, nonce)));
            }
            let seen = fixture.state.leader_epoch();
            fixture.state = copy.clone();
            // A restore accepts losses until it has an archive line of its own.
            for _ in 0..losses {
                fixture.apply(CommandBody::AcceptLoss);
            }
            fixture.apply(raise.clone());
            assert!(fixture.state.leader_epoch() > seen, "{level_of_copy}, {losses}");
        }
    }
}

#[test]
fn the_epoch_stops_below_the_highest_number() {
    let mut fixture = Fixture::at_level(9);
    for _ in 0..(1 << 29) / LEADER_MOVES_SKIPPED + 1 {
        fixture.apply(CommandBody::AcceptLoss);
    }
    fixture.apply(CommandBody::RaiseLeaderEpoch { seen: LeaderEpoch(i32::MAX) });
    assert_eq!(fixture.state.leader_epoch(), LeaderEpoch(LEADER_EPOCH_MAX));
}
