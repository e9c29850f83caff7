//! Share sessions: the partitions that a member fetches from this broker, and the order of its requests.
//!
//! A session ends with the connection that has opened it. Its records are released after its last request, so a client may
//! acknowledge and disconnect at once. Sessions are charged to their client's part of the budget `fetch_plans`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};

use ottla_env::compiled_once;
use ottla_format::command::ShareOperation;
use ottla_model::{ClientKey, GroupId, NamespaceName, PartitionId, TopicId};
use ottla_storage::budget::Reservation;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::limits::{REDIRECT_PERIOD, REDIRECT_TIME, SESSION_PART_BYTES};
use super::pace::TaskPace;
use super::session_shares::SessionCharge;
use super::{LocalPartition, ShareDelivery};
use crate::service_error::ServiceErrorKind as Kind;

/// The epoch of the request that closes a session.
pub const FINAL_EPOCH: i32 = -1;

/// A group, and the id of a member.
pub(crate) type ShareMember = (GroupId, Arc<str>);

/// See the module.
pub(crate) struct ShareSession {
    pub member: ShareMember,
    pub connection: u64,
    /// Only a worker of a pipeline has one.
    pub pace: Option<Mutex<TaskPace>>,
    delivery: Arc<ShareDelivery>,
    is_closed: watch::Sender<bool>,
    state: Mutex<ShareSessionState>,
}

struct ShareSessionState {
    /// That of the next request.
    epoch: i32,
    fetches: usize,
    partitions: BTreeMap<PartitionId, Arc<LocalPartition>>,
    /// The ids of the aliases under which the member has last named partitions.
    aliases: BTreeMap<PartitionId, TopicId>,
    /// Those that the last fetch has served, ascending.
    served: Vec<PartitionId>,
    /// The partition that must be offered before its member acquires any record.
    reserved: Option<PartitionId>,
    redirected: Option<Instant>,
    /// Whether its records stay locked after its end.
    keeps_locks: bool,
    memory: Reservation,
    /// The same bytes, in the share of its namespace.
    of_namespace: SessionCharge,
}

impl ShareSessionState {
    fn bytes(&self) -> usize {
        (1 + self.partitions.len()) * SESSION_PART_BYTES
    }
}

/// The sessions that a connection has opened.
#[derive(Default)]
pub(crate) struct OwnedSessions(BTreeMap<ShareMember, Arc<ShareSession>>);

impl ShareDelivery {
    /// Opens a session, which replaces the member's former one. Acquired records stay acquired.
    pub fn open_session(
        self: &Arc<Self>,
        owner: &mut OwnedSessions,
        member: ShareMember,
        (client, connection): (ClientKey, u64),
    ) -> Result<Arc<ShareSession>, Kind> {
        let memory = self
            .context
            .budgets
            .fetch_plans
            .try_reserve(client, SESSION_PART_BYTES)
            .ok_or(Kind::ShareSessionLimit)?;
        let of_namespace = self
            .session_shares
            .try_charge(NamespaceName::of_stored(member.0.as_str()), SESSION_PART_BYTES)
            .ok_or(Kind::ShareSessionLimit)?;
        let state = ShareSessionState {
            epoch: 1,
            fetches: 0,
            partitions: BTreeMap::new(),
            aliases: BTreeMap::new(),
            served: Vec::new(),
            reserved: None,
            redirected: None,
            keeps_locks: false,
            memory,
            of_namespace,
        };
        let session = if let Some(former) = owner.0.get(&member) {
            let mut present = former.state.lock();
            *present = ShareSessionState { redirected: present.redirected, ..state };
            former.is_closed.send_replace(false);
            Arc::clone(former)
        } else {
            self.context.metrics.share().sessions.inc();
            let (delivery, state) = (Arc::clone(self), Mutex::new(state));
            Arc::new(ShareSession {
                member: member.clone(),
                connection,
                pace: TaskPace::of_group(member.0.as_str()).map(Mutex::new),
                delivery,
                is_closed: watch::Sender::new(false),
                state,
            })
        };
        owner.0.insert(member.clone(), Arc::clone(&session));
        let former = self
            .sessions
            .lock()
            .insert(member, Arc::downgrade(&session))
            .and_then(|former| former.upgrade());
        former.filter(|former| former.connection != connection).inspect(|former| former.close());
        Ok(session)
    }

    /// The session of a later request, whose epoch is used up. The final epoch closes it.
    pub fn continue_session(
        &self,
        owner: &mut OwnedSessions,
        member: &ShareMember,
        epoch: i32,
    ) -> Result<Arc<ShareSession>, Kind> {
        let session = self.sessions.lock().get(member).and_then(Weak::upgrade);
        let session =
            session.filter(|session| !session.is_closed()).ok_or(Kind::ShareSessionNotFound)?;
        if epoch == FINAL_EPOCH {
            session.close();
            owner.0.remove(member);
            return Ok(session);
        }
        let mut state = session.state.lock();
        if epoch != state.epoch {
            return Err(Kind::InvalidShareSessionEpoch);
        }
        state.epoch = epoch.checked_add(1).unwrap_or(1);
        drop(state);
        Ok(session)
    }
}

impl ShareSession {
    /// Adds and forgets partitions. Returns all, with the reserved one first, or else another one each time.
    pub fn partitions(
        &self,
        added: &[PartitionId],
        forgotten: &[PartitionId],
    ) -> Result<Vec<Arc<LocalPartition>>, Kind> {
        let state = &mut *self.state.lock();
        let new = added.iter().filter(|id| !state.partitions.contains_key(id)).count();
        let more = new * SESSION_PART_BYTES;
        if new > 0 && !(state.of_namespace.try_grow(more) && state.memory.try_grow(more)) {
            state.of_namespace.shrink_to(state.bytes());
            return Err(Kind::ShareSessionLimit);
        }
        for id in added {
            state
                .partitions
                .entry(*id)
                .or_insert_with(|| self.delivery.partition(&self.member.0, *id));
        }
        forgotten.iter().for_each(|id| drop(state.partitions.remove(id)));
        let bytes = state.bytes();
        state.memory.resize(bytes);
        state.of_namespace.shrink_to(bytes);
        let mut all: Vec<_> = state.partitions.values().cloned().collect();
        let reserved =
            state.reserved.take().and_then(|id| all.iter().position(|local| local.id == id));
        all.rotate_left(reserved.unwrap_or(state.fetches % state.partitions.len().max(1)));
        state.fetches += 1;
        Ok(all)
    }

    /// Notes that the member has named a partition of this topic, maybe under an alias. Returns the stored partition.
    pub fn note_name(&self, named: PartitionId, topic: TopicId) -> PartitionId {
        let stored = PartitionId { topic, ..named };
        let aliases = &mut self.state.lock().aliases;
        match named == stored {
            true => aliases.remove(&stored),
            false => aliases.insert(stored, named.topic),
        };
        stored
    }

    /// A stored partition as the member names it.
    pub fn named(&self, stored: PartitionId) -> PartitionId {
        let alias = self.state.lock().aliases.get(&stored).copied();
        PartitionId { topic: alias.unwrap_or(stored.topic), ..stored }
    }

    /// The stored partitions that the member has last named in these ways.
    pub fn stored_partitions(&self, named: &BTreeSet<PartitionId>) -> Vec<PartitionId> {
        let aliases = &self.state.lock().aliases;
        let is_named = |stored: &&PartitionId| {
            named.contains(&PartitionId { topic: aliases[*stored], ..**stored })
        };
        let without_alias = named.iter().filter(|id| !aliases.contains_key(id));
        without_alias.chain(aliases.keys().filter(is_named)).copied().collect()
    }

    /// Whether the member has named any partition under an alias.
    pub fn has_aliases(&self) -> bool {
        !self.state.lock().aliases.is_empty()
    }

    /// Has the next fetch begin with a partition in which the member has a reservation.
    pub fn note_reservation(&self, partition: PartitionId) {
        self.state.lock().reserved = Some(partition);
    }

    /// Notes the partitions that a fetch serves. Returns those that the previous one has not served.
    pub fn arrivals(&self, served: &[Arc<LocalPartition>]) -> Vec<PartitionId> {
        let mut ids: Vec<_> = served.iter().map(|one| one.id).collect();
        ids.sort_unstable();
        let before = std::mem::replace(&mut self.state.lock().served, ids.clone());
        ids.retain(|id| before.binary_search(id).is_err());
        ids
    }

    /// Whether its consumer should be redirected to its own zone now. `is_far`: that is another one, and has a broker.
    pub fn is_redirected(&self, is_far: bool) -> bool {
        let mut state = self.state.lock();
        state.redirected.take_if(|since| !is_far || since.elapsed() >= REDIRECT_PERIOD);
        is_far && state.redirected.get_or_insert_with(Instant::now).elapsed() < REDIRECT_TIME
    }

    /// Leaves its records locked after its end.
    pub fn keep_locks(&self) {
        self.state.lock().keeps_locks = true;
    }

    /// Whether it must acquire no more records.
    pub fn is_closed(&self) -> bool {
        *self.is_closed.borrow()
    }

    #[compiled_once]
    pub async fn until_closed(&self) {
        let _ = self.is_closed.subscribe().wait_for(|is_closed| *is_closed).await;
    }

    fn close(&self) {
        self.is_closed.send_replace(true);
    }
}

impl Drop for ShareSession {
    fn drop(&mut self) {
        let mut sessions = self.delivery.sessions.lock();
        if sessions.get(&self.member).is_some_and(|known| known.strong_count() == 0) {
            sessions.remove(&self.member);
        }
        let (group, member) = self.member.clone();
        if !self.state.get_mut().keeps_locks {
            let close = ShareOperation::Close { member, connection: Some(self.connection) };
            self.delivery.queue.post(group, close);
        }
        self.delivery.context.metrics.share().sessions.dec();
    }
}

impl Drop for OwnedSessions {
    fn drop(&mut self) {
        self.0.values().for_each(|session| session.close());
    }
}

impl fmt::Debug for OwnedSessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.keys().fmt(f)
    }
}
