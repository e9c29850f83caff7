//! Shares the turns of a node among namespaces.
//!
//! A node runs [`TURNS_AT_ONCE`] turns. A free slot goes to the waiting namespace that has recently used the least time, so
//! neither long turns nor many tables gain a namespace more than an equal share. While another namespace is active, no
//! namespace gets all slots.
//!
//! A turn cannot always end on time: a catalog or the store may be slow. Such a turn becomes *overdue* and gives up its slot.
//! It still counts for its own namespace, and [`within`] cancels it in the end.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_iceberg_format::{IcebergError, IcebergResult};
use ottla_model::NamespaceName;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::limits::{
    LANE_INTERVAL, OVERDUE_TIME, OVERDUE_TURNS_MAX, TURN_TIME, TURNS_AT_ONCE, USED_TIME_HALF_LIFE,
};

/// Cancels a part of a turn after a time. Every part may be cancelled at any point, as at the stop of a node.
pub async fn within<T>(
    limit: Duration,
    work: impl Future<Output = IcebergResult<T>>,
) -> IcebergResult<T> {
    timeout(limit, work).await.unwrap_or_else(|_| {
        Err(IcebergError::unavailable(format!(
            "a turn has not ended within {} s: check the speed of the object store and of the catalog",
            limit.as_secs()
        )))
    })
}

#[derive(Default)]
pub struct TurnQueue {
    state: Mutex<QueueState>,
    changed: Notify,
}

#[derive(Default)]
struct QueueState {
    namespaces: BTreeMap<NamespaceName, NamespaceTurns>,
    next_ticket: u64,
}

struct NamespaceTurns {
    /// By their tickets, with the start of each turn that runs. A lane has at most one turn of a namespace.
    turns: BTreeMap<u64, Option<Instant>>,
    /// The seconds of its ended turns as of `ended_at`. They decay.
    used_seconds: f64,
    /// The end of its last turn, or its first arrival.
    ended_at: Instant,
}

/// A place in the queue, and then a slot. Dropping it frees either.
pub struct TurnSlot<'a> {
    queue: &'a TurnQueue,
    namespace: &'a NamespaceName,
    ticket: u64,
}

impl TurnQueue {
    /// Waits for a slot. Cancel safe.
    pub async fn acquire<'a>(&'a self, namespace: &'a NamespaceName) -> TurnSlot<'a> {
        let ticket = self.state.lock().arrive(namespace, Instant::now());
        let slot = TurnSlot { queue: self, namespace, ticket };
        loop {
            let changed = self.changed.notified();
            let (has_granted, is_running) = {
                let mut state = self.state.lock();
                let has_granted = state.grant(Instant::now());
                (has_granted, state.namespaces[namespace].turns[&ticket].is_some())
            };
            if has_granted {
                self.changed.notify_waiters();
            }
            if is_running {
                return slot;
            }
            // A slot also becomes free when its turn becomes overdue.
            let _ = timeout(LANE_INTERVAL * 2, changed).await;
        }
    }
}

impl Drop for TurnSlot<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut state = self.queue.state.lock();
        state.leave(self.namespace, self.ticket, now);
        state.grant(now);
        drop(state);
        self.queue.changed.notify_waiters();
    }
}

impl NamespaceTurns {
    fn running(&self) -> impl Iterator<Item = Instant> {
        self.turns.values().flatten().copied()
    }

    fn on_time(&self, now: Instant) -> usize {
        self.running().filter(|since| now - *since < OVERDUE_TIME).count()
    }

    fn decayed_seconds(&self, now: Instant) -> f64 {
        self.used_seconds
            * 0.5_f64.powf((now - self.ended_at).div_duration_f64(USED_TIME_HALF_LIFE))
    }

    /// With the time of its running turns.
    fn used(&self, now: Instant) -> Duration {
        let running: Duration = self.running().map(|since| now - since).sum();
        running + Duration::from_secs_f64(self.decayed_seconds(now))
    }

    fn is_active(&self, now: Instant) -> bool {
        !self.turns.is_empty() || now - self.ended_at < TURN_TIME
    }
}

impl QueueState {
    fn arrive(&mut self, namespace: &NamespaceName, now: Instant) -> u64 {
        self.next_ticket += 1;
        let first = || NamespaceTurns { turns: BTreeMap::new(), used_seconds: 0.0, ended_at: now };
        let own = self.namespaces.entry(namespace.clone()).or_insert_with(first);
        own.turns.insert(self.next_ticket, None);
        self.next_ticket
    }

    fn leave(&mut self, namespace: &NamespaceName, ticket: u64, now: Instant) {
        let own = self.namespaces.get_mut(namespace).expect("a namespace with a ticket stays");
        if let Some(since) = own.turns.remove(&ticket).flatten() {
            own.used_seconds = own.decayed_seconds(now) + (now - since).as_secs_f64();
            own.ended_at = now;
        }
        self.namespaces
            .retain(|_, own| !own.turns.is_empty() || now - own.ended_at < USED_TIME_HALF_LIFE * 5);
    }

    /// Starts waiting turns while slots are free. Returns whether it has started any.
    fn grant(&mut self, now: Instant) -> bool {
        let mut has_granted = false;
        while let Some((namespace, ticket)) = self.next_turn(now) {
            let own = self.namespaces.get_mut(&namespace).expect("it has a waiting turn");
            own.turns.insert(ticket, Some(now));
            has_granted = true;
        }
        has_granted
    }

    fn next_turn(&self, now: Instant) -> Option<(NamespaceName, u64)> {
        let all = || self.namespaces.values();
        let on_time: usize = all().map(|own| own.on_time(now)).sum();
        let running: usize = all().map(|own| own.running().count()).sum();
        if on_time >= TURNS_AT_ONCE || running >= TURNS_AT_ONCE + OVERDUE_TURNS_MAX {
            return None;
        }
        let is_shared = all().filter(|own| own.is_active(now)).count() > 1;
        let share = if is_shared { TURNS_AT_ONCE - 1 } else { TURNS_AT_ONCE };
        let candidates = self.namespaces.iter().filter_map(|(name, own)| {
            let (ticket, _) = own.turns.iter().find(|(_, since)| since.is_none())?;
            let has_room = own.on_time(now) < share && own.running().count() < TURNS_AT_ONCE;
            has_room.then(|| (own.used(now), *ticket, name))
        });
        candidates.min().map(|(_, ticket, name)| (name.clone(), ticket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A queue with a clock that the test moves.
    struct Queue {
        state: QueueState,
        now: Instant,
    }

    impl Queue {
        fn new() -> Self {
            Self { state: QueueState::default(), now: Instant::now() }
        }

        fn arrive(&mut self, namespace: &str) -> u64 {
            let ticket = self.state.arrive(&NamespaceName::new(namespace).unwrap(), self.now);
            self.pass(Duration::ZERO);
            ticket
        }

        fn leave(&mut self, namespace: &str, ticket: u64) {
            self.state.leave(&NamespaceName::new(namespace).unwrap(), ticket, self.now);
            self.pass(Duration::ZERO);
        }

        fn pass(&mut self, time: Duration) {
            self.now += time;
            self.state.grant(self.now);
        }

        fn running(&self) -> Vec<&str> {
            let all = self.state.namespaces.iter();
            all.flat_map(|(name, own)| own.running().map(|_| name.as_str())).collect()
        }
    }

    #[test]
    fn a_namespace_with_many_tables_has_all_slots_only_while_it_is_alone() {
        let mut queue = Queue::new();
        let red: Vec<u64> = (0..32).map(|_| queue.arrive("red")).collect();
        assert_eq!(queue.running(), ["red", "red"]);
        let blue = queue.arrive("blue");
        queue.pass(TURN_TIME);
        queue.leave("red", red[0]);
        assert_eq!(queue.running(), ["blue", "red"]);
        queue.leave("red", red[1]);
        queue.leave("blue", blue);
        assert_eq!(queue.running(), ["red"], "the next table of blue would start at once");
        queue.pass(TURN_TIME);
        assert_eq!(queue.running(), ["red", "red"]);
    }

    #[test]
    fn the_namespace_that_has_used_the_least_time_is_next() {
        let mut queue = Queue::new();
        let red = queue.arrive("red");
        queue.arrive("green");
        queue.arrive("red");
        queue.arrive("blue");
        queue.pass(TURN_TIME);
        queue.leave("red", red);
        assert_eq!(queue.running(), ["blue", "green"]);
    }

    #[test]
    fn overdue_turns_delay_only_their_own_namespace_and_are_bounded() {
        let mut queue = Queue::new();
        (0..3).for_each(|_| _ = queue.arrive("red"));
        queue.pass(OVERDUE_TIME);
        assert_eq!(queue.running(), ["red", "red"]);
        ["blue", "green", "grey"].into_iter().for_each(|name| _ = queue.arrive(name));
        queue.pass(OVERDUE_TIME);
        assert_eq!(queue.running(), ["blue", "green", "red", "red"]);
    }
}
