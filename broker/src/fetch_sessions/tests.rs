//! The places and the memory of sessions.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use ottla_service::{EdgeOptions, WantedPartition};
use ottla_telemetry::Metrics;
use ottla_wire::fetch_response::{FetchTopic, PartitionResponse};
use tokio::time::advance;
use uuid::Uuid;

use super::*;

struct World {
    metrics: Arc<Metrics>,
    sessions: FetchSessions,
}

fn client(number: u8) -> ClientKey {
    ClientKey::of_address(Ipv4Addr::new(10, 0, 0, number).into())
}

fn partitions(count: usize) -> impl Iterator<Item = (TopicReference<'static>, WantedPartition)> {
    (0..count as i32).map(|index| {
        let topic = TopicReference { id: Uuid::nil(), name: "t" };
        (topic, WantedPartition { index, offset: 0, max_bytes: 1 })
    })
}

impl World {
    fn new(fetch_sessions_max: u32) -> Self {
        let metrics = Metrics::new();
        let edge = EdgeOptions { fetch_sessions_max, ..EdgeOptions::default() };
        let sessions = FetchSessions::new(&edge, &metrics, Random::seeded(1));
        Self { metrics, sessions }
    }

    fn begin(&self, of: u8, size: usize) -> Option<FetchSession> {
        let bytes = SessionPartitions::bytes_of(size, 1, size);
        let (session, content) = self.sessions.begin(client(of), size, bytes)?;
        let size = content.lock().update(partitions(size), std::iter::empty())?;
        session.note_use(size);
        Some(session)
    }

    /// Sessions, their partitions, evictions.
    fn counts(&self) -> (i64, i64, u64) {
        let metrics = &self.metrics.kafka;
        let evictions = metrics.fetch_session_evictions.get();
        (metrics.fetch_sessions.get(), metrics.fetch_session_partitions.get(), evictions)
    }

    fn held_bytes(&self) -> i64 {
        self.metrics.memory.bytes.with(["fetch_sessions"]).get()
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_session_replaces_an_unused_or_a_smaller_one_after_two_minutes() {
    let world = World::new(2);
    let (small, large) = (world.begin(1, 5).unwrap(), world.begin(2, 9).unwrap());
    assert!(world.begin(3, 100).is_none(), "both are new");
    advance(FETCH_SESSION_EVICTION_MIN + Duration::from_millis(1)).await;
    small.note_use(5);
    large.note_use(9);
    assert!(world.begin(3, 5).is_none(), "none is smaller");
    let larger = world.begin(3, 6).unwrap();
    assert!(small.partitions().is_none());
    assert_eq!(world.counts(), (2, 15, 1));
    drop(small);
    assert_eq!(world.counts(), (2, 15, 1), "it had gone");

    advance(FETCH_SESSION_EVICTION_MIN + Duration::from_millis(1)).await;
    larger.note_use(6);
    let smallest = world.begin(4, 1).unwrap();
    assert!(large.partitions().is_none(), "it was not used");
    drop((large, larger, smallest));
    assert_eq!((world.counts(), world.held_bytes()), ((0, 0, 2), 0));
}

#[test]
fn one_address_has_half_of_the_sessions() {
    let world = World::new(4);
    let own: Vec<_> = (0..3).map(|_| world.begin(1, 1)).collect();
    assert_eq!(own.iter().flatten().count(), 2);
    assert!(world.begin(2, 1).is_some());
    drop(own);
    assert!(world.begin(1, 1).is_some());
}

#[tokio::test(start_paused = true)]
async fn memory_is_bounded_and_unused_sessions_release_it() {
    let world = World::new(1_000);
    let size = 100_000;
    let mut sessions = Vec::new();
    for number in [1, 2] {
        while let Some(session) = world.begin(number, size) {
            sessions.push(session);
        }
    }
    let budget = crate::limits::FETCH_SESSIONS_BYTES_MAX;
    assert!(world.held_bytes() <= budget as i64, "{} bytes", world.held_bytes());
    assert!(world.begin(3, 2 * size).is_none());
    // A session that grows beyond the memory ends.
    let grown = sessions[0].partitions().unwrap();
    let grown = grown.lock().update(partitions(2 * size), std::iter::empty());
    assert_eq!(grown, None);
    advance(FETCH_SESSION_EVICTION_MIN + Duration::from_millis(1)).await;
    assert!(world.begin(3, 2 * size).is_some());
}

/// An unreadable partition uses up bytes of each response, as one with records does.
#[test]
fn partitions_with_records_or_an_error_come_last_in_the_next_response() {
    let world = World::new(1);
    let bytes = SessionPartitions::bytes_of(5, 1, 5);
    let (_session, content) = world.sessions.begin(client(1), 5, bytes).unwrap();
    let mut content = content.lock();
    content.update(partitions(5), std::iter::empty()).unwrap();
    let (unreadable, served) = (0, 2);
    let response = |index| PartitionResponse {
        index,
        error_code: if index == unreadable { 56 } else { 0 },
        high_watermark: 9,
        last_stable_offset: 9,
        log_start_offset: 0,
        aborted: None,
        preferred_read_replica: -1,
        current_leader: None,
        records: if index == served { vec![Bytes::from_static(b"v")] } else { Vec::new() },
    };
    let (name, id) = (Bytes::from_static(b"t"), 0);
    let topic = FetchTopic { name, id, partitions: (0..5).map(response).collect() };
    content.note_response(&mut vec![topic], false);
    let order: Vec<i32> = content.wanted().map(|(_, wanted)| wanted.index).collect();
    assert_eq!(order, [1, 3, 4, 0, 2]);
}

#[test]
fn a_thousand_consumers_of_a_thousand_partitions_fit() {
    let bytes = SessionPartitions::bytes_of(1_000, 10, 10_000);
    assert!(1_000 * bytes <= crate::limits::FETCH_SESSIONS_BYTES_MAX, "{bytes} for each");
}
