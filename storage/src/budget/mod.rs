//! Byte budgets: how much memory each client address may hold, and the queue for more.
//!
//! The write path has a budget for batches that are accepted and not acknowledged. The broker has
//! others, for requests and responses. Memory is bounded by granted bytes, not by what clients
//! claim to send (I-BOUND).
//!
//! **Two ways to reserve.** [`Budget::reserve`] waits for all bytes together: for data that is
//! there, or arrives in one piece. A frame that is still being received reserves step by step, as
//! its bytes arrive ([`Budget::begin_frame`], [`FrameReservation::grow`]). A client that claims 90
//! MB and sends 1 KB therefore holds next to nothing.
//!
//! **Order.** Grants go around the waiting client addresses, by bytes (start-time fair queueing,
//! Goyal, Vin and Cheng 1996). A waiter begins where its client's last one ends, counted in bytes
//! waited for. The smallest beginning is served first, so the backlog of some clients does not
//! delay a client that comes later. Within one client, the order is that of arrival.
//!
//! A waiter that does not fit blocks all behind it: small reservations do not starve a large one.
//! There are two exceptions. Unfinished frames are one, see below. The other is a client address
//! that already has its share, a quarter: its waiter blocks only that client. A client that holds
//! nothing gets one grant of any length. Otherwise, a share smaller than a legal frame would refuse
//! that frame for ever.
//!
//! **Namespaces.** The clients of a namespace other than `default` hold three quarters at most, by
//! the same rules. A waiter beyond that share blocks only its namespace.
//!
//! **Unfinished frames never deadlock.** Two frames that hold half of the budget each, and both
//! need more, would wait for each other. Three rules prevent it:
//!
//! 1. Together, unfinished frames hold at most the budget less the longest frame.
//! 2. Only the *oldest* unfinished frame goes beyond that, and before all other waiters. The bytes
//!    it lacks are free, or held by finished frames, which release them without waiting for
//!    anything.
//! 3. A client's oldest frame is not held to the client's share, nor a namespace's to its share.
//!
//! So the oldest frame always completes, or its connection gives it up at a deadline. Then the next
//! one is the oldest. The longest frame leaves a part of the budget to the others for this reason:
//! half of a small budget.
//!
//! **Counted bytes.** In the write path these are a frame's bytes until its batches are durable or
//! answered, and an overhead per batch until it is answered. The overhead may exceed the budget for
//! a moment, because a parsed frame cannot wait any more.
//!
//! **Cancellation.** A dropped waiter leaves the queue at once. A grant that nobody receives is
//! released.

mod frame;
mod reservation;
mod scale;
mod state;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use ottla_env::compiled_once;
use ottla_model::ClientKey;
use ottla_telemetry::metrics::{Gauge, SecondsCounter};
use ottla_wire::limits::FRAME_BYTES_MAX;
use parking_lot::{Mutex, MutexGuard};
use state::{Admission, BudgetLimits, BudgetState, Demand, QueueKey, Waiter, is_behind};
use thiserror::Error;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::limits::{CLIENT_SHARE, LONGEST_FRAME_BUDGET_MIN};

pub use frame::FrameReservation;
pub use reservation::Reservation;
pub use scale::{MemoryScale, ScaledBound};

/// A byte budget. Cheap to clone; clones share it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<BudgetInner>);

/// The metrics of a budget.
#[derive(Clone, Debug)]
pub struct BudgetMetrics {
    /// The bytes in use.
    pub held: Gauge,
    /// The bytes that may be in use.
    pub held_max: Gauge,
    /// Time spent waiting for bytes.
    pub waited: SecondsCounter,
}

/// A reservation that is longer than any grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("cannot reserve {bytes} bytes: the limit for one reservation is {max}")]
pub struct BudgetError {
    /// The bytes wanted.
    pub bytes: usize,
    /// The longest grant.
    pub max: usize,
}

#[derive(Debug)]
struct BudgetInner {
    limits: BudgetLimits,
    state: Mutex<BudgetState>,
    /// Stores a permit when the empty queue gets a waiter.
    first_waiter: Notify,
    metrics: BudgetMetrics,
}

impl Budget {
    /// A budget of `total` bytes, of which a client address gets a quarter at most.
    pub fn new(total: usize, metrics: BudgetMetrics) -> Self {
        Self::with_client_max(total, total / CLIENT_SHARE, metrics)
    }

    /// A budget of `total` bytes, of which a client address gets `client_max` at most.
    pub fn with_client_max(total: usize, client_max: usize, metrics: BudgetMetrics) -> Self {
        metrics.held_max.set_bytes(total);
        let frame_max = if total < LONGEST_FRAME_BUDGET_MIN { total / 2 } else { FRAME_BYTES_MAX };
        Self(Arc::new(BudgetInner {
            limits: BudgetLimits { total, client_max, frame_max },
            state: Mutex::default(),
            first_waiter: Notify::new(),
            metrics,
        }))
    }

    /// Waits until `bytes` are free and it is the turn of `client`. Safe to cancel.
    #[compiled_once]
    pub async fn reserve(
        &self,
        client: ClientKey,
        bytes: usize,
    ) -> Result<Reservation, BudgetError> {
        check_length(bytes, self.0.limits.total)?;
        Ok(self.wait(Demand { client, bytes, frame: None }).await)
    }

    /// Reserves without waiting; `None` when the bytes are not free, or waiters come first
    /// ([`Budget::has_waiters_for`]).
    pub fn try_reserve(&self, client: ClientKey, bytes: usize) -> Option<Reservation> {
        self.try_grant(&mut self.lock(), Demand { client, bytes, frame: None })
    }

    /// Counts bytes that the client holds already, beyond the budget if need be.
    pub fn charge(&self, client: ClientKey, bytes: usize) -> Reservation {
        self.grant(&mut self.lock(), Demand { client, bytes, frame: None })
    }

    /// Begins to receive a frame of `length` bytes. It holds none of them yet.
    pub fn begin_frame(
        &self,
        client: ClientKey,
        length: usize,
    ) -> Result<FrameReservation, BudgetError> {
        check_length(length, self.0.limits.frame_max)?;
        let frame = self.lock().add_frame(client);
        Ok(FrameReservation::new(self.clone(), client, frame))
    }

    /// Whether somebody waits for bytes.
    pub fn has_waiters(&self) -> bool {
        !self.lock().queue.is_empty()
    }

    /// Whether this client waits for bytes, or another one that is within its share.
    pub fn has_waiters_for(&self, client: ClientKey) -> bool {
        self.lock().has_waiters_for(&self.0.limits, client)
    }

    /// Returns when the empty queue got a waiter, since the last return or before. It wakes the
    /// task that can release bytes; that task then asks [`Budget::has_waiters`]. Safe to cancel.
    pub async fn first_waiter(&self) {
        self.0.first_waiter.notified().await;
    }

    /// Bytes in use. Charged bytes may exceed the budget for a moment.
    pub fn used(&self) -> usize {
        self.lock().used
    }

    /// The whole budget in bytes.
    pub fn total(&self) -> usize {
        self.0.limits.total
    }

    fn lock(&self) -> MutexGuard<'_, BudgetState> {
        self.0.state.lock()
    }

    async fn wait(&self, demand: Demand) -> Reservation {
        let (grant, granted) = oneshot::channel();
        let key = {
            let mut state = self.lock();
            if let Some(reservation) = self.try_grant(&mut state, demand) {
                return reservation;
            }
            if state.queue.is_empty() {
                self.0.first_waiter.notify_one();
            }
            state.enqueue(Waiter { demand, grant })
        };
        let since = Instant::now();
        let queued = QueuedWaiter { budget: self, key };
        self.grant_waiting();
        let reservation = granted.await.expect("the queue drops a waiter only with its guard");
        drop(queued);
        self.0.metrics.waited.add(since.elapsed());
        reservation
    }

    fn try_grant(&self, state: &mut BudgetState, demand: Demand) -> Option<Reservation> {
        let limits = &self.0.limits;
        let is_first =
            state.is_oldest(demand.frame) || !state.has_waiters_for(limits, demand.client);
        let is_granted = is_first && state.admission(limits, demand) == Admission::Granted;
        is_granted.then(|| self.grant(state, demand))
    }

    fn grant(&self, state: &mut BudgetState, demand: Demand) -> Reservation {
        state.add(demand);
        self.0.metrics.held.set_bytes(state.used);
        let Demand { client, bytes, frame } = demand;
        Reservation { budget: self.clone(), client, bytes, is_unfinished: frame.is_some() }
    }

    /// Grants as much as possible. Grants are sent outside of the lock: one that nobody receives is
    /// dropped on the spot, and releases its bytes through the lock.
    fn grant_waiting(&self) {
        let mut grants = Vec::new();
        {
            let mut state = self.lock();
            // The oldest frame comes first, wherever it stands. While it waits, all others do.
            let mut is_blocked = match state.waiter_of_oldest_frame() {
                Some(key) => !self.grant_waiter(&mut state, key, &mut grants),
                None => false,
            };
            let mut deferred_clients = BTreeSet::new();
            let mut behind = Bound::Unbounded;
            while !is_blocked && let Some((key, demand)) = state.next_waiter(behind) {
                behind = Bound::Excluded(key);
                let admission = match is_behind(&deferred_clients, demand) {
                    true => Admission::Deferred,
                    false => state.admission(&self.0.limits, demand),
                };
                match admission {
                    Admission::Granted => {
                        self.grant_waiter(&mut state, key, &mut grants);
                        state.served = state.served.max(key.0);
                    }
                    Admission::Blocking => is_blocked = true,
                    // A client's whole reservations keep their order. Its frames have their own.
                    Admission::Deferred if demand.frame.is_none() => {
                        if deferred_clients.insert(demand.client) {
                            deferred_clients
                                .extend(state.awaited_namespace(&self.0.limits, demand));
                        }
                    }
                    Admission::Deferred => {}
                }
            }
        }
        for (grant, reservation) in grants {
            // An error means that the waiter has gone: the reservation is released right here.
            let _ = grant.send(reservation);
        }
    }

    /// Grants the demand of one waiter, if possible; whether it was.
    fn grant_waiter(
        &self,
        state: &mut BudgetState,
        key: QueueKey,
        grants: &mut Vec<(oneshot::Sender<Reservation>, Reservation)>,
    ) -> bool {
        let Some(waiter) = state.queue.get(&key) else { return false };
        if state.admission(&self.0.limits, waiter.demand) != Admission::Granted {
            return false;
        }
        if let Some(waiter) = state.dequeue(key) {
            grants.push((waiter.grant, self.grant(state, waiter.demand)));
        }
        true
    }
}

fn check_length(bytes: usize, max: usize) -> Result<(), BudgetError> {
    if bytes <= max { Ok(()) } else { Err(BudgetError { bytes, max }) }
}

/// A waiter in the queue; leaves it when dropped.
struct QueuedWaiter<'a> {
    budget: &'a Budget,
    key: QueueKey,
}

impl Drop for QueuedWaiter<'_> {
    fn drop(&mut self) {
        // Dropped outside of the lock: that wakes its task.
        let cancelled = self.budget.lock().cancel(self.key);
        if cancelled.is_some() {
            self.budget.grant_waiting();
        }
    }
}
