//! Batches that their clients have given up, whatever has stalled them.

use std::sync::Arc;

use ottla_control_api::InlineConfigs;
use ottla_env::delay;
use ottla_env::net::PeerClose;
use ottla_format::command::{BatchOutcome, BatchRefusal, CommandBody};
use ottla_model::{BatchProducer, ProducerEpoch};
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_test_kit::{CallFaults, Fault};

use super::world::{World, all_stored, ms, offset};
use crate::write::testing::{append_batch, partition, producer};
use crate::write::{AppendError, AppendTicket, ClientWait};

/// The causes of a stall.
#[derive(Clone, Copy, Debug)]
enum Stall {
    Store,
    Controllers,
    ControllersOnInlineRoute,
    /// Commands arrive after the stall.
    Network,
    NetworkOnInlineRoute,
}

const STALLS: [Stall; 5] = [
    Stall::Store,
    Stall::Controllers,
    Stall::ControllersOnInlineRoute,
    Stall::Network,
    Stall::NetworkOnInlineRoute,
];

impl World {
    fn stalled(stall: Stall) -> Self {
        let mut world = Self::on_free_store(|_| {});
        if matches!(stall, Stall::ControllersOnInlineRoute | Stall::NetworkOnInlineRoute) {
            world.inline.rate = InlineConfigs::DEFAULT.broker_rate;
            world.inline.length_max = ottla_format::state::EXTENT_INLINE_BYTES_MAX;
            world.switch_inline(true);
        }
        match stall {
            Stall::Store => world.store.set_outage(true),
            Stall::Controllers | Stall::ControllersOnInlineRoute => {
                world.control.set_unavailable(true);
            }
            Stall::Network | Stall::NetworkOnInlineRoute => {
                world.network.set_faults(CallFaults { held: 1.0, ..CallFaults::default() });
            }
        }
        world
    }

    /// Ends the stall, and decides everything. Delayed commands arrive last.
    async fn recover(&self) {
        self.store.set_outage(false);
        self.control.set_unavailable(false);
        self.network.set_faults(CallFaults::default());
        delay(ms(4_000)).await;
        self.network.release().await;
    }

    /// Later requests come from a new connection.
    fn connect(&mut self) -> PeerClose {
        let peer_close = PeerClose::default();
        self.wait = ClientWait::Until(peer_close.clone());
        peer_close
    }

    fn append_impatiently(&self) -> AppendTicket {
        self.append_as(0, ms(1), Arc::default(), None, vec![append_batch(partition(0), None, 100)])
    }

    async fn stored_records(&mut self) -> i64 {
        self.connect();
        offset(self.append_one(None).await[0])
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_not_committed_after_its_time_out() {
    for stall in STALLS {
        let mut world = World::stalled(stall);
        assert_eq!(world.append_impatiently().await, [Err(AppendError::OutcomeUnknown)]);
        world.recover().await;
        assert_eq!(world.stored_records().await, 0, "{stall:?}");
        assert!(!world.writer.has_given_up(), "{stall:?}: the broker epoch continues");
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_not_committed_after_its_client_has_left() {
    for stall in STALLS {
        for (sender, waits_ms) in [(Some(producer(1, 0)), 100), (None, 1_500)] {
            let mut world = World::stalled(stall);
            let connection = world.connect();
            let ticket = world.append_one(sender);
            delay(ms(waits_ms)).await;
            connection.note();
            world.recover().await;
            assert_eq!(ticket.await, [Err(AppendError::NotStored)], "{stall:?}");
            assert_eq!(world.stored_records().await, 0, "{stall:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_plain_batch_is_stored_for_a_client_that_never_meant_to_wait() {
    for stall in STALLS {
        let mut world = World::stalled(stall);
        let connection = world.connect();
        let sent_and_closed = world.append_one(None);
        connection.note();
        world.wait = ClientWait::None;
        drop(world.append_impatiently());
        delay(ms(6_000)).await;
        world.recover().await;
        assert!(all_stored(&sent_and_closed.await), "{stall:?}");
        assert_eq!(world.stored_records().await, 2, "{stall:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_newest_epoch_of_a_producer_is_committed() {
    for stall in STALLS {
        let mut world = World::stalled(stall);
        let old = world.append_one(Some(producer(1, 0)));
        delay(ms(500)).await;
        let raised = BatchProducer { epoch: ProducerEpoch(1), ..producer(1, 0) };
        let new = world.append_one(Some(raised));
        world.recover().await;
        assert!(!all_stored(&old.await), "{stall:?}");
        // It fails with its predecessor if both were handed over.
        drop(new.await);
        assert_eq!(offset(world.append_one(Some(raised)).await[0]), 0, "{stall:?}");
        assert_eq!(world.stored_records().await, 1, "{stall:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_epoch_is_refused_in_its_own_partition_only() {
    let world = World::on_free_store(|_| {});
    let raised = BatchProducer { epoch: ProducerEpoch(1), ..producer(1, 0) };
    assert!(all_stored(&world.append_one(Some(raised)).await));
    let old = |index| vec![append_batch(partition(index), Some(producer(1, 0)), 100)];
    let stale = BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch);
    assert_eq!(world.append(old(0)).await, [Ok(stale)]);
    assert!(all_stored(&world.append(old(1)).await));
}

#[tokio::test(start_paused = true)]
async fn the_successors_of_an_expired_batch_wait_for_its_repetition() {
    let mut world = World::stalled(Stall::Store);
    let first_connection = world.connect();
    let _expired = world.append_one(Some(producer(i64::MAX, 7)));
    world.connect();
    let successor = world.append_one(Some(producer(i64::MAX, 8)));
    let neighbour = world.append_one(Some(producer(2, 0)));
    first_connection.note();
    world.recover().await;
    assert_eq!(successor.await, [Err(AppendError::NotStored)]);
    assert_eq!(offset(neighbour.await[0]), 0);
    for (sequence, at) in [(7, 1), (8, 2)] {
        assert_eq!(offset(world.append_one(Some(producer(i64::MAX, sequence))).await[0]), at);
    }
}

#[tokio::test(start_paused = true)]
async fn a_withdrawn_commit_that_was_applied_keeps_its_outcome() {
    let mut world = World::on_free_store(|_| {});
    world.control.fail_next(&[Fault::ReplyLost]);
    world.control.hold_commits();
    let connection = world.connect();
    let ticket = world.append_one(Some(producer(1, 0)));
    delay(ms(100)).await;
    connection.note();
    world.control.release_commits();
    assert_eq!(offset(ticket.await[0]), 0);
    let commands = world.control.object_commands();
    let [_, CommandBody::CommitObjects(withdrawal)] = &commands[..] else { panic!("{commands:?}") };
    assert!(withdrawal.objects[0].batches.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_batch_can_expire_while_the_leader_recovers_from_a_stall_of_the_store() {
    let mut world = World::on_free_store(|_| {});
    let latency = Latency { usual: ms(3_000), slow: ms(3_000), slow_share: 1.0 };
    world.store.set_rates(FaultRates { latency, ..FaultRates::default() });
    world.control.hold_commits();
    let connection = world.connect();
    let ticket = world.append_one(Some(producer(1, 0)));
    while world.control.object_commands().is_empty() {
        delay(ms(10)).await;
    }
    connection.note();
    world.control.release_commits();
    assert_eq!(ticket.await, [Err(AppendError::NotStored)]);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_read_after_its_time_out_is_not_stored() {
    let mut world = World::on_free_store(|_| {});
    world.wait = ClientWait::Over;
    assert_eq!(world.append_one(Some(producer(i64::MAX, 3))).await, [Err(AppendError::NotStored)]);
    world.connect();
    assert_eq!(world.append_one(Some(producer(i64::MAX, 4))).await, [Err(AppendError::NotStored)]);
    assert!(world.store.puts().is_empty());
}
