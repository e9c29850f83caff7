//! Fetch sessions (KIP-227): a client names its partitions once, and then only what changes.
//!
//! A session is a stored request. An incremental request changes it, and is then served as the full
//! request that it stands for. The response leaves out what the client already knows.
//!
//! # A session belongs to its connection
//!
//! A connection has one session at most, and the session ends with it. Kafka's sessions outlive their
//! connections until they are evicted, but clients do not use that: a client that loses a connection
//! begins a new session, or does so when its old one is not found. So a lost client frees its memory at
//! once, no client can use or close the session of another, and requests of one session never run side
//! by side.
//!
//! # Bounds
//!
//! Sessions have a number (`max.incremental.fetch.session.cache.slots`) and a budget of bytes. One client
//! address has half of each at most. A client without room gets no session: it sends full requests, which
//! work as well. When all places are taken, Kafka's rules decide. A new session replaces one that was not
//! used for [`FETCH_SESSION_EVICTION_MIN`], or else the smallest one that is older than that and has fewer
//! partitions than the new one. A client whose session was evicted begins anew.

mod partitions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::Random;
use ottla_model::ClientKey;
use ottla_service::EdgeOptions;
use ottla_service::budgets::shown_as;
use ottla_service::memory_limits::FETCH_SESSIONS_BYTES;
use ottla_storage::budget::{Budget, Reservation};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{Counter, Gauge};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::limits::{FETCH_SESSION_CLIENT_SHARE, FETCH_SESSION_EVICTION_MIN};

pub(crate) use partitions::{SessionPartitions, TopicReference};

/// The partitions of a session. The sessions and a fetch that runs share them.
pub(crate) type SharedPartitions = Arc<Mutex<SessionPartitions>>;

/// The sessions of a broker. Cheap to clone; clones share them.
#[derive(Clone, Debug)]
pub(crate) struct FetchSessions(Arc<SessionsInner>);

#[derive(Debug)]
struct SessionsInner {
    sessions_max: usize,
    budget: Budget,
    metrics: SessionMetrics,
    random: Random,
    table: Mutex<SessionTable>,
}

/// The metrics of sessions.
#[derive(Clone, Debug)]
pub(crate) struct SessionMetrics {
    pub sessions: Gauge,
    pub partitions: Gauge,
    pub evictions: Counter,
}

#[derive(Debug, Default)]
struct SessionTable {
    entries: BTreeMap<i32, SessionEntry>,
    by_last_use: BTreeSet<(Instant, i32)>,
    /// Sessions that a larger one may replace, by their number of partitions.
    by_size: BTreeSet<(usize, i32)>,
    of_clients: BTreeMap<ClientKey, usize>,
}

#[derive(Debug)]
struct SessionEntry {
    client: ClientKey,
    began: Instant,
    last_use: Instant,
    /// Their number at the last use.
    size: usize,
    partitions: SharedPartitions,
}

/// The session of a connection. It ends when this is dropped.
#[derive(Debug)]
pub(crate) struct FetchSession {
    sessions: FetchSessions,
    /// Random and positive.
    pub id: i32,
    /// The epoch of its next request.
    pub next_epoch: i32,
    /// Whether its topics are named by id.
    pub by_id: bool,
    /// Whether its full request showed a client that does not follow refusals. Incremental ones do not show it.
    pub ignores_refusals: bool,
}

impl FetchSessions {
    /// No sessions yet, within these bounds.
    pub fn new(edge: &EdgeOptions, metrics: &Metrics, random: Random) -> Self {
        let bytes = FETCH_SESSIONS_BYTES.at(edge.memory);
        let shown = shown_as(metrics, "fetch_sessions", &metrics.kafka.request_wait);
        Self(Arc::new(SessionsInner {
            sessions_max: edge.fetch_sessions_max as usize,
            budget: Budget::with_client_max(bytes, bytes / FETCH_SESSION_CLIENT_SHARE, shown),
            metrics: SessionMetrics {
                sessions: metrics.kafka.fetch_sessions.clone(),
                partitions: metrics.kafka.fetch_session_partitions.clone(),
                evictions: metrics.kafka.fetch_session_evictions.clone(),
            },
            random,
            table: Mutex::default(),
        }))
    }

    /// Begins a session of `size` partitions, which follow with its first
    /// [update](SessionPartitions::update). `None` without room for it.
    pub fn begin(
        &self,
        client: ClientKey,
        size: usize,
        bytes: usize,
    ) -> Option<(FetchSession, SharedPartitions)> {
        let now = Instant::now();
        let mut table = self.lock();
        let of_client = table.of_clients.get(&client).copied().unwrap_or(0);
        if of_client >= self.0.sessions_max.div_ceil(FETCH_SESSION_CLIENT_SHARE) {
            return None;
        }
        let memory = self.reserve(&mut table, now, client, bytes)?;
        if table.entries.len() >= self.0.sessions_max {
            let evicted = table.stale(now).or_else(|| table.smaller_than(size))?;
            self.evict(&mut table, evicted);
        }
        let id = loop {
            let id = 1 + self.0.random.below(i32::MAX as u64 - 1) as i32;
            if !table.entries.contains_key(&id) {
                break id;
            }
        };
        let partitions = Arc::new(Mutex::new(SessionPartitions::new(memory)));
        let shared = Arc::clone(&partitions);
        let entry = SessionEntry { client, began: now, last_use: now, size: 0, partitions };
        table.entries.insert(id, entry);
        table.by_last_use.insert((now, id));
        *table.of_clients.entry(client).or_default() += 1;
        self.0.metrics.sessions.inc();
        let sessions = self.clone();
        let session =
            FetchSession { sessions, id, next_epoch: 1, by_id: false, ignores_refusals: false };
        Some((session, shared))
    }

    /// Reserves memory. Sessions that are not used make way for it.
    fn reserve(
        &self,
        table: &mut SessionTable,
        now: Instant,
        client: ClientKey,
        bytes: usize,
    ) -> Option<Reservation> {
        loop {
            if let Some(memory) = self.0.budget.try_reserve(client, bytes) {
                return Some(memory);
            }
            let stale = table.stale(now)?;
            self.evict(table, stale);
        }
    }

    fn evict(&self, table: &mut SessionTable, id: i32) {
        self.remove(table, id);
        self.0.metrics.evictions.inc();
    }

    fn remove(&self, table: &mut SessionTable, id: i32) {
        let Some(entry) = table.entries.remove(&id) else { return };
        table.by_last_use.remove(&(entry.last_use, id));
        table.by_size.remove(&(entry.size, id));
        if let Some(count) = table.of_clients.get_mut(&entry.client) {
            *count -= 1;
            if *count == 0 {
                table.of_clients.remove(&entry.client);
            }
        }
        self.0.metrics.sessions.dec();
        self.0.metrics.partitions.sub(entry.size as i64);
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.0.table.lock()
    }
}

impl SessionTable {
    /// The session that was not used for longest, when that is long enough.
    fn stale(&self, now: Instant) -> Option<i32> {
        let (last_use, id) = self.by_last_use.first()?;
        (now - *last_use > FETCH_SESSION_EVICTION_MIN).then_some(*id)
    }

    fn smaller_than(&self, size: usize) -> Option<i32> {
        let (smallest, id) = self.by_size.first()?;
        (*smallest < size).then_some(*id)
    }
}

impl FetchSession {
    /// Its partitions; `None` when it was evicted.
    pub fn partitions(&self) -> Option<SharedPartitions> {
        self.sessions.lock().entries.get(&self.id).map(|entry| Arc::clone(&entry.partitions))
    }

    /// Notes a request of the session, which has `size` partitions now.
    pub fn note_use(&self, size: usize) {
        let now = Instant::now();
        let mut table = self.sessions.lock();
        let table = &mut *table;
        let Some(entry) = table.entries.get_mut(&self.id) else { return };
        table.by_last_use.remove(&(entry.last_use, self.id));
        table.by_size.remove(&(entry.size, self.id));
        self.sessions.0.metrics.partitions.add(size as i64 - entry.size as i64);
        (entry.last_use, entry.size) = (now, size);
        table.by_last_use.insert((now, self.id));
        if now - entry.began > FETCH_SESSION_EVICTION_MIN {
            table.by_size.insert((size, self.id));
        }
    }
}

impl Drop for FetchSession {
    fn drop(&mut self) {
        let mut table = self.sessions.lock();
        self.sessions.remove(&mut table, self.id);
    }
}
