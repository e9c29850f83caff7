//! Look-ups of offsets by timestamp.

use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, poll};
use ottla_control_api::{PartitionBounds, TimestampQuery};
use ottla_model::{ClientKey, ExtentFlags, Offset, TimestampMs};
use ottla_object_io::faults::{FaultRates, Latency};
use tokio::time::Instant;

use super::time_index::publish;
use super::world::{CLIENT, World, bases, batch_of, finished, partition};
use crate::cache::ReadClass;
use crate::fair_semaphore::FairPermit;
use crate::limits::{CATCH_UP_BLOCKS_MAX, CLIENT_SHARE, RECORD_SCANS_MAX};
use crate::read::IsolationLevel::{ReadCommitted, ReadUncommitted};
use crate::read::ReadError;
use ottla_test_kit::batch;
use ottla_test_kit::values::bounds;

const OTHER: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2)));

#[tokio::test(start_paused = true)]
async fn timestamps_are_found_exact_to_the_record() {
    let world = World::new().await;
    for gzip in [false, true] {
        let index = i32::from(gzip);
        let batches = [
            batch_of(&[100, 105, 103], 20, gzip),
            batch_of(&[90, 110, 120], 20, gzip),
            batch_of(&[120, 119], 20, gzip),
        ];
        world.append(index, 0, &batches).await;
        let at = |time| {
            let query = TimestampQuery::AtOrAfter(TimestampMs(time));
            let found = world.look_up(index, query);
            async move { found.await.unwrap().map(|(offset, time)| (offset.0, time.0)) }
        };
        assert_eq!(at(0).await, Some((0, 100)));
        assert_eq!(at(101).await, Some((1, 105)));
        assert_eq!(at(106).await, Some((4, 110)));
        assert_eq!(at(111).await, Some((5, 120)));
        assert_eq!(at(121).await, None);
        let max = world.look_up(index, TimestampQuery::Max).await;
        assert_eq!(max, Ok(Some((Offset(5), TimestampMs(120)))));
    }
}

#[tokio::test(start_paused = true)]
async fn timestamps_respect_isolation_log_start_and_append_time() {
    let world = World::new().await;
    let batches = [batch_of(&[100, 101], 5, true), batch_of(&[200, 201], 5, true)];
    let extents = world.object(&[(0, &batches)]).await;
    let stable = PartitionBounds { last_stable: Offset(2), ..bounds(1, 4) };
    world.publish(0, stable, extents).await;
    let find = async |index, time, isolation| {
        let query = TimestampQuery::AtOrAfter(TimestampMs(time));
        world.reader.offset_at(CLIENT, partition(index), query, isolation).await.unwrap()
    };
    assert_eq!(find(0, 0, ReadUncommitted).await, Some((Offset(1), TimestampMs(101))));
    assert_eq!(find(0, 150, ReadUncommitted).await, Some((Offset(2), TimestampMs(200))));
    assert_eq!(find(0, 150, ReadCommitted).await, None);

    let time = Some(TimestampMs(900));
    let extents = world.object_with(&[(0, &batches)], time, true).await;
    world.publish(1, bounds(0, 4), extents).await;
    assert_eq!(find(1, 500, ReadUncommitted).await, Some((Offset(0), TimestampMs(900))));
    let unknown = world.look_up(99, TimestampQuery::Max).await;
    assert_eq!(unknown, Err(ReadError::UnknownPartition));
}

/// A batch of two records whose header claims this maximum; old clients leave it at −1.
fn claiming(max: i64, first: i64, gzip: bool) -> Bytes {
    batch::changed(&batch_of(&[first, first + 100], 5, gzip), |bytes| {
        bytes[35..43].copy_from_slice(&max.to_be_bytes());
    })
}

/// As the write path stores them: the extent's maximum is that of its records, and the bytes are as
/// they were sent.
#[tokio::test(start_paused = true)]
async fn the_largest_timestamp_of_a_header_is_not_trusted() {
    let world = World::new().await;
    let claims = [-1, 0, 1_150, i64::MAX];
    for (index, claimed) in (0..).zip(claims) {
        let batches = [
            claiming(claimed, 1_000, false),
            claiming(claimed, 2_000, true),
            batch_of(&[1_500], 5, true),
            claiming(claimed, 1_200, false),
        ];
        let mut extents = world.object(&[(0, &batches)]).await;
        let mut extent = (*extents[0]).clone();
        extent.max_timestamp = TimestampMs(2_100);
        extents[0] = std::sync::Arc::new(extent);
        world.publish(index, bounds(0, 7), extents).await;
        let look_up = async |query| {
            let found = world.look_up(index, query).await;
            found.unwrap().map(|(offset, time)| (offset.0, time.0))
        };
        let at = |time| TimestampQuery::AtOrAfter(TimestampMs(time));
        for (time, found) in [
            (0, Some((0, 1_000))),
            (1_050, Some((1, 1_100))),
            (1_101, Some((2, 2_000))),
            (2_001, Some((3, 2_100))),
            (2_101, None),
        ] {
            assert_eq!(look_up(at(time)).await, found, "{time} where headers say {claimed}");
        }
        assert_eq!(look_up(TimestampQuery::Max).await, Some((3, 2_100)), "{claimed}");
    }
}

#[tokio::test(start_paused = true)]
async fn records_without_timestamps_have_no_latest_one() {
    let world = World::new().await;
    world.append(0, 0, &[batch_of(&[-1, -1], 5, false)]).await;
    let query = TimestampQuery::Max;
    let found = world.look_up(0, query).await;
    assert_eq!(found, Ok(None));
}

/// Stored unchecked, as an operator may choose for large batches.
#[tokio::test(start_paused = true)]
async fn an_unreadable_batch_hides_only_its_own_records() {
    let world = World::new().await;
    let batches = [batch_of(&[100, 101], 5, true), damaged_at_its_end(), batch_of(&[900], 5, true)];
    world.append(0, 0, &batches).await;
    let at = |time| {
        let query = TimestampQuery::AtOrAfter(TimestampMs(time));
        world.look_up(0, query)
    };
    assert_eq!(at(101).await, Ok(Some((Offset(1), TimestampMs(101)))));
    assert_eq!(at(800).await, Ok(Some((Offset(202), TimestampMs(900)))));
    assert!(matches!(at(299).await, Err(ReadError::Corrupt(_))));
}

/// A batch whose header claims a later time than its two records have.
fn with_false_maximum() -> Bytes {
    batch::changed(&batch_of(&[100, 101], 5, false), |bytes| {
        bytes[35..43].copy_from_slice(&500i64.to_be_bytes());
    })
}

#[tokio::test(start_paused = true)]
async fn the_search_continues_behind_a_false_maximum() {
    let world = World::new().await;
    world.append(0, 0, &[with_false_maximum()]).await;
    world.append(0, 2, &[batch_of(&[50], 5, false)]).await;
    world.append(0, 3, &[batch_of(&[300, 400], 5, false)]).await;
    let query = TimestampQuery::AtOrAfter(TimestampMs(350));
    let found = world.look_up(0, query).await;
    assert_eq!(found, Ok(Some((Offset(4), TimestampMs(400)))));
}

#[tokio::test(start_paused = true)]
async fn a_record_far_behind_a_false_maximum_is_found() {
    let world = World::new().await;
    world.append(0, 0, &[with_false_maximum()]).await;
    for base in 2..42 {
        world.append(0, base, &[batch_of(&[50], 5, false)]).await;
    }
    world.append(0, 42, &[batch_of(&[400], 5, false)]).await;
    let query = TimestampQuery::AtOrAfter(TimestampMs(350));
    let found = world.look_up(0, query).await;
    assert_eq!(found, Ok(Some((Offset(42), TimestampMs(400)))));
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_look_up_is_an_error_and_not_no_record() {
    let world = World::new().await;
    for at in 0..20 {
        world.append(0, 2 * at, &[with_false_maximum()]).await;
    }
    world.append(0, 40, &[batch_of(&[400], 5, false)]).await;
    let query = TimestampQuery::AtOrAfter(TimestampMs(350));
    let found = world.look_up(0, query).await;
    assert!(matches!(found, Err(ReadError::Corrupt(_))), "{found:?}");
}

/// A compressed batch whose last records are not there.
fn damaged_at_its_end() -> Bytes {
    // Values that do not compress, so that the records are spread over the compressed bytes.
    let noise: Vec<u8> =
        (0..200_000u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    let records: Vec<_> = (100..).zip(noise.chunks(1_000)).collect();
    batch::changed(&batch::gzipped(&records), |bytes| bytes.truncate(bytes.len() - 2_000))
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_scanned_only_up_to_the_record() {
    let world = World::new().await;
    world.append(0, 0, &[damaged_at_its_end()]).await;
    let at = |time| {
        let query = TimestampQuery::AtOrAfter(TimestampMs(time));
        world.look_up(0, query)
    };
    assert_eq!(at(110).await, Ok(Some((Offset(10), TimestampMs(110)))));
    let whole = world.look_up(0, TimestampQuery::Max);
    assert!(matches!(whole.await, Err(ReadError::Corrupt(_))));
}

fn all_permits(world: &World) -> Vec<FairPermit> {
    std::iter::from_fn(|| world.reader.record_scans.try_acquire()).collect()
}

#[tokio::test(start_paused = true)]
async fn look_ups_of_one_address_delay_neither_other_addresses_nor_fetches() {
    let world = World::new().await;
    world.append(0, 0, &[batch_of(&[100, 200], 5, true)]).await;
    look_up_often(&world, 150, (Offset(1), TimestampMs(200))).await;

    let world = World::new().await;
    publish(&world, |_, batch| batch).await;
    // The time index is in memory from now on, so that all look-ups read their part at once.
    world.look_up(0, TimestampQuery::Max).await.unwrap();
    look_up_often(&world, 1_060, (Offset(60), TimestampMs(1_060))).await;
}

/// Looks a time up very often for one address, while reads from the store are slow.
async fn look_up_often(world: &World, time: i64, expected: (Offset, TimestampMs)) {
    const MANY: usize = 600;
    const READ_TIME: Duration = Duration::from_millis(100);
    let older = finished(&batch_of(&[100], 5, false), 0, None);
    let extents = world.merged(ExtentFlags::NONE, &[(0, &[older])]).await;
    world.publish(1, bounds(0, 1), extents).await;
    let latency = Latency { usual: READ_TIME, ..Latency::default() };
    world.store.set_rates(FaultRates { latency, ..FaultRates::default() });

    let mut permits = all_permits(world);
    let answered = Arc::new(AtomicUsize::new(0));
    let query = TimestampQuery::AtOrAfter(TimestampMs(time));
    let look_up = |client| {
        let (reader, answered) = (world.reader.clone(), answered.clone());
        tokio::spawn(async move {
            let found = reader.offset_at(client, partition(0), query, ReadUncommitted);
            assert_eq!(found.await, Ok(Some(expected)));
            answered.fetch_add(1, Ordering::SeqCst)
        })
    };
    let used = || world.reader.timestamp_memory.used();
    let many: Vec<_> = (0..MANY).map(|_| look_up(CLIENT)).collect();
    let share = world.reader.timestamp_memory.total() / CLIENT_SHARE;
    while !world.reader.timestamp_memory.has_waiters() {
        tokio::task::yield_now().await;
    }
    let started = Instant::now();
    assert_eq!(bases(&world.fetch(&[(1, 0)]).await[0]), [0]);
    let waited = started.elapsed();
    assert!(waited <= 3 * READ_TIME, "look-ups delay a fetch of older data by {waited:?}");
    assert_eq!(used(), share);
    let other = look_up(OTHER);
    while used() <= share {
        tokio::task::yield_now().await;
    }
    let held =
        world.reader.objects.acquire_blocks(CATCH_UP_BLOCKS_MAX, ReadClass::CatchUp).now_or_never();
    assert!(held.is_some(), "look-ups hold blocks of fetches");
    permits.pop();
    // The other address is served next; a few more look-ups may end before this task runs again.
    let before = other.await.unwrap();
    assert!(before < 8, "{before} look-ups of one address came first");
    drop(permits);
    for look_up in many {
        look_up.await.unwrap();
    }
    assert_eq!(used(), 0);
}

#[tokio::test(start_paused = true)]
async fn look_ups_scan_records_only_with_a_permit() {
    let world = World::new().await;
    world.append(0, 0, &[batch_of(&[100, 200], 5, true)]).await;
    let permits = all_permits(&world);
    let query = TimestampQuery::AtOrAfter(TimestampMs(150));
    let mut looking = pin!(world.look_up(0, query));
    for _ in 0..1_000 {
        assert!(poll!(&mut looking).is_pending(), "it scanned without a permit");
        tokio::task::yield_now().await;
    }
    drop(permits);
    assert_eq!(looking.await, Ok(Some((Offset(1), TimestampMs(200)))));
    assert_eq!(all_permits(&world).len(), RECORD_SCANS_MAX);
}

#[tokio::test(start_paused = true)]
async fn look_ups_read_only_with_memory() {
    let world = World::new().await;
    world.append(0, 0, &[batch_of(&[100], 20, false)]).await;
    let query = TimestampQuery::AtOrAfter(TimestampMs(0));
    let all = world.reader.timestamp_memory.charge(OTHER, world.reader.timestamp_memory.total());
    let mut looking_up = pin!(world.look_up(0, query));
    for _ in 0..1_000 {
        assert!(poll!(&mut looking_up).is_pending(), "it reads without memory");
        tokio::task::yield_now().await;
    }
    assert!(world.store.reads().is_empty());
    drop(all);
    assert_eq!(looking_up.await, Ok(Some((Offset(0), TimestampMs(100)))));
}
