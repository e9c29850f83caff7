//! The inline route, beside objects.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use futures_util::FutureExt as _;
use ottla_control_api::InlineConfigs;
use ottla_control_api::topic_configs::WriteClass;
use ottla_env::{Random, delay};
use ottla_format::command::{ChangeEntityConfigs, CommandBody, EntityKind};
use ottla_format::limits::COMMAND_WINDOW;
use ottla_format::state::{EXTENT_INLINE_BYTES_MAX, LONG_INLINE_BYTES_MAX};
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_test_kit::CallFaults;
use tokio::time::Instant;

use super::world::{World, all_stored, ms, offset};
use crate::limits::{INLINE_FLUSH_BYTES_SMALL, INLINE_PAUSE, PIPELINE_FULL};
use crate::write::testing::{append_batch, partition, producer};
use crate::write::{AppendBatch, AppendError, AppendTicket, RouteNeed};

/// A body that makes a batch too long for the inline route, unless its producer waits.
const LARGE: usize = INLINE_FLUSH_BYTES_SMALL;

/// The route is on, and a PUT takes up to 100 ms.
fn world() -> World {
    let mut world = World::on_free_store(|_| {});
    let latency = Latency { usual: ms(100), slow: ms(100), slow_share: 1.0 };
    world.store.set_rates(FaultRates { latency, ..FaultRates::default() });
    world.inline.rate = InlineConfigs::DEFAULT.broker_rate;
    world.inline.length_max = LONG_INLINE_BYTES_MAX;
    world.inline.window = COMMAND_WINDOW;
    world.switch_inline(true);
    world
}

impl World {
    pub(super) fn switch_inline(&self, is_enabled: bool) {
        let changes = [(InlineConfigs::ENABLE.to_owned(), Some(is_enabled.to_string()))].into();
        let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        self.control.apply(CommandBody::ChangeEntityConfigs(change)).unwrap();
    }

    /// A plain batch for the first partition. Only the writer keeps the order of such batches.
    fn append_plain(&self, connection: u64, body: usize) -> AppendTicket {
        let batches = vec![append_batch(partition(0), None, body)];
        self.append_as(connection, ms(30_000), Arc::new(AtomicU32::new(1)), None, batches)
    }

    fn flushes(&self, outcome: &str) -> u64 {
        self.metrics.inline().flushes.with([outcome]).get()
    }

    fn routed(&self, route: &str) -> u64 {
        self.metrics.inline().route_bytes.with([route]).get()
    }
}

async fn offset_of(ticket: AppendTicket) -> i64 {
    offset(ticket.await[0])
}

#[tokio::test(start_paused = true)]
async fn small_batches_are_acknowledged_at_once_and_without_a_put() {
    let (world, began) = (world(), Instant::now());
    for sequence in 0..50 {
        assert_eq!(
            offset_of(world.append_one(Some(producer(1, sequence)))).await,
            i64::from(sequence)
        );
    }
    assert_eq!((began.elapsed(), world.store.puts().len()), (ms(0), 0));
    assert_eq!((world.flushes("committed"), world.routed("inline")), (50, 50 * 161));
    assert_eq!(world.metrics.produce.buffer_bytes.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_flush_waits_for_an_object_only_behind_its_own_producer() {
    let world = world();
    world.store.set_outage(true);
    let large = world.append_plain(1, LARGE);
    delay(ms(10)).await;
    let mut successor = world.append_plain(1, 100);
    assert_eq!(offset_of(world.append_plain(2, 100)).await, 0);
    let elsewhere = vec![append_batch(partition(1), None, 100)];
    assert!(all_stored(&world.append_as(1, ms(30_000), Arc::default(), None, elsewhere).await));
    assert!((&mut successor).now_or_never().is_none());
    world.store.set_outage(false);
    assert_eq!((offset_of(large).await, offset_of(successor).await), (1, 2));
    assert_eq!(world.routed("inline"), 3 * 161);
}

#[tokio::test(start_paused = true)]
async fn an_object_waits_for_the_flush_before_it_also_when_that_is_declined() {
    for is_declined in [false, true] {
        let world = world();
        world.network.set_faults(CallFaults::NO_LEADER);
        let first = world.append_plain(1, 100);
        delay(ms(10)).await;
        let later = [100, LARGE, 100].map(|body| world.append_plain(1, body));
        delay(ms(2_000)).await;
        assert!(world.store.puts().is_empty(), "the flush may still have to go in front");
        world.switch_inline(!is_declined);
        world.network.set_faults(CallFaults::default());
        for (expected, ticket) in (0..).zip([first].into_iter().chain(later)) {
            assert_eq!(offset_of(ticket).await, expected);
        }
        assert_eq!(world.flushes("declined"), u64::from(is_declined));
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_declined_flush_the_route_pauses() {
    let world = world();
    world.switch_inline(false);
    for _ in 0..2 {
        assert!(all_stored(&world.append_one(None).await));
    }
    assert_eq!((world.flushes("declined"), world.routed("object")), (1, 2 * 161));
    world.switch_inline(true);
    delay(INLINE_PAUSE).await;
    assert!(all_stored(&world.append_one(None).await));
    assert_eq!(world.routed("inline"), 161);
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_object_fails_its_successors_in_the_inline_queue() {
    let world = world();
    world.store.set_outage(true);
    let large = world.append(vec![append_batch(partition(0), Some(producer(1, 0)), LARGE)]);
    delay(ms(10)).await;
    let successor = world.append_one(Some(producer(1, 1)));
    assert_eq!(large.await, [Err(AppendError::NotStored)]);
    assert_eq!(successor.await, [Err(AppendError::NotStored)]);
    world.store.set_outage(false);
    assert_eq!(offset_of(world.append_one(Some(producer(1, 0)))).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_large_flush_is_inline_only_for_blocked_producers_and_low_latency_topics() {
    for (class, pending, is_inline) in [
        (WriteClass::Standard, 1, false),
        (WriteClass::Standard, PIPELINE_FULL, true),
        (WriteClass::LowLatency, 1, true),
        (WriteClass::Bulk, PIPELINE_FULL, false),
    ] {
        let world = world();
        let batch = |index| AppendBatch { class, ..append_batch(partition(index), None, 15_000) };
        let (batches, pending) = ((0..5).map(batch).collect(), Arc::new(AtomicU32::new(pending)));
        assert!(all_stored(&world.append_as(1, ms(30_000), pending, None, batches).await));
        assert_eq!(world.store.puts().is_empty(), is_inline, "{class:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_steady_producer_stays_inline_through_a_burst_but_not_through_many() {
    let world = world();
    let send = |partitions| {
        let batches = (0..partitions).map(|index| append_batch(partition(index), None, 15_000));
        world.append_as(1, ms(30_000), Arc::new(AtomicU32::new(1)), None, batches.collect())
    };
    for _ in 0..12 {
        assert!(all_stored(&send(1).await));
    }
    assert!(all_stored(&send(5).await));
    assert!(world.store.puts().is_empty());
    assert!(all_stored(&send(5).await));
    assert_eq!(world.store.puts().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_need_of_its_producer_decides_the_route_of_a_batch() {
    use RouteNeed::{Bulk, Unknown, Waiting};
    use WriteClass::{LowLatency, Standard};
    let most = LONG_INLINE_BYTES_MAX;
    for (class, need, length_max, body, is_inline) in [
        (Standard, Unknown, most, 20_000, true),
        (Standard, Unknown, most, 200_000, false),
        (Standard, Waiting, most, 1_000_000, true),
        (Standard, Waiting, EXTENT_INLINE_BYTES_MAX, 20_000, false),
        (Standard, Bulk, most, 100, false),
        (LowLatency, Unknown, most, 200_000, true),
        (LowLatency, Bulk, most, 200_000, false),
        (WriteClass::Bulk, Waiting, most, 100, false),
    ] {
        let mut world = world();
        world.inline.need = need;
        world.inline.length_max = length_max;
        let mut ticket =
            world.append(vec![AppendBatch { class, ..append_batch(partition(0), None, body) }]);
        assert!(all_stored(&(&mut ticket).await));
        assert_eq!(ticket.inline_bytes() > body, is_inline, "{class:?} {need:?} {body}");
        assert_eq!(world.store.puts().is_empty(), is_inline);
    }
}

#[tokio::test(start_paused = true)]
async fn a_bulk_producer_of_small_batches_stays_on_objects() {
    let world = world();
    let mut tickets = Vec::new();
    // 100 MB in each of two seconds.
    for _ in 0..2_000 {
        for _ in 0..7 {
            let batches = vec![append_batch(partition(0), None, 14_225)];
            let pending = Arc::new(AtomicU32::new(PIPELINE_FULL));
            tickets.push(world.append_as(1, ms(30_000), pending, None, batches));
        }
        delay(ms(1)).await;
    }
    for (expected, ticket) in (0..).zip(tickets) {
        assert_eq!(offset_of(ticket).await, expected);
    }
    assert!(world.routed("inline") * 100 <= world.routed("object"), "{}", world.routed("inline"));
}

#[tokio::test(start_paused = true)]
async fn a_fence_leaves_a_sent_flush_undecided_and_rejects_its_successors() {
    let world = world();
    world.network.set_faults(CallFaults::NO_LEADER);
    let sent = world.append_one(Some(producer(1, 0)));
    delay(ms(10)).await;
    let queued = world.append_one(Some(producer(1, 1)));
    world.control.replace_broker();
    world.network.set_faults(CallFaults::default());
    assert_eq!(sent.await, [Err(AppendError::OutcomeUnknown)]);
    assert_eq!(queued.await, [Err(AppendError::Fenced)]);
    assert!(world.writer.fenced().await);
    assert_eq!(world.metrics.produce.buffer_bytes.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_flush_whose_request_has_timed_out_is_given_up() {
    let world = world();
    world.network.set_faults(CallFaults::NO_LEADER);
    assert_eq!(world.append_one(None).await, [Err(AppendError::OutcomeUnknown)]);
    assert!(world.writer.fenced().await && world.writer.has_given_up());
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_the_flush() {
    let world = world();
    world.network.set_faults(CallFaults { delay_max: ms(500), ..CallFaults::default() });
    let ticket = world.append_one(None);
    world.writer.drain().await;
    assert!(all_stored(&ticket.now_or_never().unwrap()));
}

#[tokio::test(start_paused = true)]
async fn plain_batches_are_stored_once_and_in_order_on_both_routes_behind_a_bad_network() {
    for seed in 0..20 {
        let (world, random) = (world(), Random::seeded(seed));
        let share = 0.05;
        let (lost_request, lost_reply, doubled, held) = (share, share, share, share);
        world.network.set_faults(CallFaults {
            lost_request,
            lost_reply,
            doubled,
            held,
            delay_max: ms(20),
        });
        let mut tickets = Vec::new();
        for _ in 0..300 {
            let (connection, body) =
                (random.below(3), if random.chance(0.05) { LARGE } else { 100 });
            tickets.push((connection, world.append_plain(connection, body)));
            delay(ms(random.below(30))).await;
            if random.chance(0.05) {
                world.switch_inline(random.chance(0.8));
                world.network.release().await;
            }
        }
        let (mut last, mut offsets) = ([-1; 3], Vec::new());
        for (connection, ticket) in tickets {
            let offset = offset_of(ticket).await;
            assert!(
                offset > std::mem::replace(&mut last[connection as usize], offset),
                "seed {seed}"
            );
            offsets.push(offset);
        }
        world.network.release().await;
        offsets.push(offset_of(world.append_plain(0, 100)).await);
        offsets.sort_unstable();
        assert!(offsets.into_iter().eq(0..=300), "seed {seed}");
        assert!(world.routed("inline") > 0 && world.routed("object") > 0, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn flushes_do_not_wait_for_the_replies_to_earlier_ones_within_the_window() {
    for window in [1, COMMAND_WINDOW] {
        let mut world = world();
        world.inline.window = window;
        world.network.set_faults(CallFaults { delay_max: ms(4_000), ..CallFaults::default() });
        let next_entry = || world.control.apply(CommandBody::Tick).unwrap().index.0;
        let before = next_entry();
        let mut tickets = Vec::new();
        for connection in 0..6 {
            tickets.push(world.append_plain(connection, 100));
            tokio::task::yield_now().await;
        }
        assert_eq!(next_entry() - before - 1, window as u64, "before the first reply");
        for (expected, ticket) in (0..).zip(tickets) {
            assert_eq!(offset_of(ticket).await, expected);
        }
        assert_eq!(world.flushes("committed"), window as u64 + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn the_flushes_behind_a_declined_one_go_into_its_object() {
    let world = world();
    world.network.set_faults(CallFaults { delay_max: ms(4_000), ..CallFaults::default() });
    let mut tickets = Vec::new();
    for is_enabled in [true, false, true, true] {
        world.switch_inline(is_enabled);
        tickets.push(world.append_plain(1, 100));
        tokio::task::yield_now().await;
    }
    for (expected, ticket) in (0..).zip(tickets) {
        assert_eq!(offset_of(ticket).await, expected);
    }
    assert_eq!((world.routed("inline"), world.store.puts().len()), (161, 1));
}
