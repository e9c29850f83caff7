//! The accounts of a budget: bytes by client, unfinished frames, and the queue of waiters. Plain
//! data under the budget's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use ottla_model::ClientKey;
use tokio::sync::oneshot;

use super::Reservation;
use crate::limits::namespace_share;

/// The bounds of a budget, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct BudgetLimits {
    pub total: usize,
    /// The share of one client address.
    pub client_max: usize,
    /// The longest frame.
    pub frame_max: usize,
}

#[derive(Debug, Default)]
pub(super) struct BudgetState {
    pub used: usize,
    /// The part of `used` that belongs to unfinished frames.
    unfinished: usize,
    /// Clients that hold bytes, send a frame, or wait.
    pub clients: BTreeMap<ClientKey, ClientUsage>,
    /// The bytes and frames of each namespace other than `default` that has some.
    pub namespaces: BTreeMap<ClientKey, ClientUsage>,
    /// Unfinished frames, oldest first.
    frames: BTreeSet<u64>,
    /// In the order in which waiters are served.
    pub queue: BTreeMap<QueueKey, Waiter>,
    /// The beginning of the last waiter that was served in order. New waiters begin here or later.
    pub served: u64,
    /// The last number of a frame or a waiter.
    last_number: u64,
}

#[derive(Debug, Default)]
pub(super) struct ClientUsage {
    pub held: usize,
    frames: BTreeSet<u64>,
    /// How many of its waiters are in the queue.
    waiters: usize,
    /// The end of its last waiter, where its next one begins.
    end: u64,
}

/// A waiter's place in the queue: its beginning, in bytes waited for, then its number.
pub(super) type QueueKey = (u64, u64);

#[derive(Debug)]
pub(super) struct Waiter {
    pub demand: Demand,
    pub grant: oneshot::Sender<Reservation>,
}

/// Bytes that a client needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    pub client: ClientKey,
    pub bytes: usize,
    /// The unfinished frame that the bytes are for.
    pub frame: Option<u64>,
}

/// Whether a demand can be granted now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Granted,
    /// Not now; waiters behind it may be served before.
    Deferred,
    /// Not now, and everybody behind it waits too.
    Blocking,
}

/// Whether a demand stays behind an earlier one of its client or namespace, of which `deferred` has the keys.
pub(super) fn is_behind(deferred: &BTreeSet<ClientKey>, demand: Demand) -> bool {
    deferred.contains(&demand.client)
        || (demand.frame.is_none() && deferred.contains(&demand.client.tenant()))
}

impl BudgetState {
    pub(super) fn admission(&self, limits: &BudgetLimits, demand: Demand) -> Admission {
        let Demand { bytes, frame, .. } = demand;
        if !self.is_oldest(frame) {
            if self.exceeds_client(limits, demand) || self.exceeds_namespace(limits, demand) {
                return Admission::Deferred;
            }
            let unfinished_max = limits.total - limits.frame_max;
            if frame.is_some() && self.unfinished + bytes > unfinished_max {
                return Admission::Deferred;
            }
        }
        if self.used + bytes <= limits.total { Admission::Granted } else { Admission::Blocking }
    }

    fn exceeds_client(&self, limits: &BudgetLimits, demand: Demand) -> bool {
        let usage = self.clients.get(&demand.client);
        usage.is_some_and(|usage| usage.exceeds(limits.client_max, demand))
    }

    fn exceeds_namespace(&self, limits: &BudgetLimits, demand: Demand) -> bool {
        let usage = demand.client.of_namespace().and_then(|key| self.namespaces.get(&key));
        let share = namespace_share(limits.total).max(limits.client_max);
        usage.is_some_and(|usage| usage.exceeds(share, demand))
    }

    /// The namespace of a demand that waits for the share of that namespace, and for nothing of its own client.
    pub(super) fn awaited_namespace(
        &self,
        limits: &BudgetLimits,
        demand: Demand,
    ) -> Option<ClientKey> {
        let awaits = self.exceeds_namespace(limits, demand) && !self.exceeds_client(limits, demand);
        demand.client.of_namespace().filter(|_| awaits)
    }

    /// Changes the usage of a client's namespace, if that has a share.
    fn change_namespace(&mut self, client: ClientKey, change: impl FnOnce(&mut ClientUsage)) {
        let Some(key) = client.of_namespace() else { return };
        let usage = self.namespaces.entry(key).or_default();
        change(usage);
        if usage.is_idle() {
            self.namespaces.remove(&key);
        }
    }

    /// Counts granted bytes.
    pub(super) fn add(&mut self, demand: Demand) {
        let Demand { client, bytes, frame } = demand;
        self.used += bytes;
        self.unfinished += if frame.is_some() { bytes } else { 0 };
        // A grant of nothing leaves no entry: nobody would remove it.
        if bytes > 0 {
            self.clients.entry(client).or_default().held += bytes;
            self.change_namespace(client, |usage| usage.held += bytes);
        }
    }

    /// Counts released bytes, `of_frames` of which belonged to an unfinished frame.
    ///
    /// # Panics
    /// When more is released than was granted: the bound on memory would be wrong from then on
    /// (I-BOUND).
    pub(super) fn release(&mut self, client: ClientKey, bytes: usize, of_frames: usize) {
        let usage = self.clients.get_mut(&client).expect("I-BOUND: a holder is known");
        for (sum, less) in
            [(&mut self.used, bytes), (&mut usage.held, bytes), (&mut self.unfinished, of_frames)]
        {
            *sum = sum.checked_sub(less).expect("I-BOUND: no more is released than was granted");
        }
        self.change_namespace(client, |usage| usage.held -= bytes);
        self.forget_if_idle(client);
    }

    /// Numbers a new unfinished frame.
    pub(super) fn add_frame(&mut self, client: ClientKey) -> u64 {
        let frame = self.next_number();
        self.frames.insert(frame);
        self.clients.entry(client).or_default().frames.insert(frame);
        self.change_namespace(client, |usage| usage.frames.extend([frame]));
        frame
    }

    pub(super) fn remove_frame(&mut self, client: ClientKey, frame: u64) {
        self.frames.remove(&frame);
        self.change_namespace(client, |usage| _ = usage.frames.remove(&frame));
        if let Some(usage) = self.clients.get_mut(&client) {
            usage.frames.remove(&frame);
        }
        self.forget_if_idle(client);
    }

    /// The bytes of a frame that is complete now count as any others.
    pub(super) fn finish_frame(&mut self, bytes: usize) {
        self.unfinished -= bytes;
    }

    pub(super) fn is_oldest(&self, frame: Option<u64>) -> bool {
        frame.is_some() && self.frames.first() == frame.as_ref()
    }

    /// Puts a waiter behind those of its client, and before those of clients that waited for more.
    pub(super) fn enqueue(&mut self, waiter: Waiter) -> QueueKey {
        let number = self.next_number();
        let usage = self.clients.entry(waiter.demand.client).or_default();
        let begin = usage.end.max(self.served);
        usage.end = begin + waiter.demand.bytes as u64;
        usage.waiters += 1;
        self.queue.insert((begin, number), waiter);
        (begin, number)
    }

    pub(super) fn dequeue(&mut self, key: QueueKey) -> Option<Waiter> {
        let waiter = self.queue.remove(&key)?;
        if let Some(usage) = self.clients.get_mut(&waiter.demand.client) {
            usage.waiters -= 1;
        }
        Some(waiter)
    }

    /// Removes a waiter that got nothing; `None` when it was served before.
    pub(super) fn cancel(&mut self, key: QueueKey) -> Option<Waiter> {
        let waiter = self.dequeue(key)?;
        let Demand { client, bytes, .. } = waiter.demand;
        // Its client's next waiter begins so much earlier.
        if let Some(usage) = self.clients.get_mut(&client) {
            usage.end = usage.end.saturating_sub(bytes as u64);
        }
        self.forget_if_idle(client);
        Some(waiter)
    }

    pub(super) fn next_waiter(&self, behind: Bound<QueueKey>) -> Option<(QueueKey, Demand)> {
        let mut next = self.queue.range((behind, Bound::Unbounded));
        next.next().map(|(key, waiter)| (*key, waiter.demand))
    }

    /// Whether a client has to wait behind the queue: it has waiters itself, or another client that is within its
    /// share has. A waiter beyond the share of its client holds up that client alone, with all its later waiters.
    /// One beyond the share of its namespace holds up that namespace.
    pub(super) fn has_waiters_for(&self, limits: &BudgetLimits, client: ClientKey) -> bool {
        let mut deferred_clients = BTreeSet::new();
        self.queue.values().any(|Waiter { demand, .. }| {
            if demand.client == client || self.is_oldest(demand.frame) {
                return true;
            }
            if is_behind(&deferred_clients, *demand) {
                return false;
            }
            let awaited = self.awaited_namespace(limits, *demand);
            if awaited == Some(client.tenant()) {
                return true;
            }
            let is_deferred = self.admission(limits, *demand) == Admission::Deferred;
            if is_deferred && demand.frame.is_none() {
                deferred_clients.insert(demand.client);
                deferred_clients.extend(awaited);
            }
            !is_deferred
        })
    }

    pub(super) fn waiter_of_oldest_frame(&self) -> Option<QueueKey> {
        let mut waiters = self.queue.iter();
        waiters.find(|(_, waiter)| self.is_oldest(waiter.demand.frame)).map(|(key, _)| *key)
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn forget_if_idle(&mut self, client: ClientKey) {
        if self.clients.get(&client).is_some_and(ClientUsage::is_idle) {
            self.clients.remove(&client);
        }
    }
}

impl ClientUsage {
    /// Whether a demand goes beyond this share. The first grant and the oldest frame never do.
    fn exceeds(&self, share: usize, demand: Demand) -> bool {
        let is_oldest = demand.frame.is_some() && self.frames.first() == demand.frame.as_ref();
        self.held > 0 && self.held + demand.bytes > share && !is_oldest
    }

    fn is_idle(&self) -> bool {
        self.held == 0 && self.waiters == 0 && self.frames.is_empty()
    }
}
