//! The one memory budget of a node's stored jobs.
//!
//! A worker has a [`JobMemoryAccount`], which is charged to a [`JobTenant`]. It uses memory in two ways:
//!
//! | Use | Call | When the budget is short |
//! | --- | --- | --- |
//! | working memory, for one step or round | [`JobMemoryAccount::reserve`], and the methods of [`JobReservation`] | the worker waits, or does less in this step |
//! | kept memory, between steps | [`JobMemoryAccount::keep`] | [`JobMemoryAccount::kept_allowance`] falls, and the worker drops caches and admits no new work |
//!
//! # Fairness
//!
//! A tenant holds at most three times as much as it leaves free (the dynamic threshold of Choudhury and Hahne, 1998). So
//! a newcomer finds memory at once, and busy tenants end up with equal parts. The tenant that holds least is served first,
//! and the requests of one tenant are served in their order of arrival.
//!
//! # No deadlock
//!
//! One account at a time may *overdraw*: it gets whatever it asks for, outside the budget, until it has released that.
//! The overdraft goes round the tenants that cannot help themselves: those whose request does not fit although they hold
//! nothing, or although all their holders are waiting too. So a worker may wait while it holds memory, and a record of any
//! size passes. The node's peak is the budget plus one worker's step.
//!
//! Kept memory never counts for more than half of the budget against working memory, because it may not be released.
//!
//! # Cancellation
//!
//! A dropped wait leaves the queue at once, and a grant that nobody receives is released. A wait is no stall of the worker.

mod ledger;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use ottla_model::{NamespaceName, Principal};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{Gauge, SecondsCounter};
use parking_lot::Mutex;
use tokio::time::Instant;

use self::ledger::{AccountKey, MemoryLedger};
use crate::JobProgress;
use crate::limits::PORTIONS;

/// The party among which the budget is shared fairly.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobTenant {
    namespace: NamespaceName,
    /// Only in `default`, whose users need not be one team.
    user: Option<Principal>,
}

impl JobTenant {
    /// The tenant of a job's owner: its namespace, or in `default` the user itself.
    pub fn of_user(user: &Principal) -> Self {
        let namespace = NamespaceName::of_principal(user);
        Self { user: namespace.is_default().then(|| user.clone()), namespace }
    }

    /// The tenant of work without an owner.
    pub fn of_namespace(namespace: NamespaceName) -> Self {
        Self { namespace, user: None }
    }
}

/// The budget. Cheap to clone; clones share it.
#[derive(Clone)]
pub struct JobMemory(Arc<SharedBudget>);

struct SharedBudget {
    total: usize,
    ledger: Mutex<MemoryLedger>,
    used: Gauge,
    waited: SecondsCounter,
}

impl JobMemory {
    /// A budget of this many bytes.
    pub fn new(total: usize, metrics: &Metrics) -> Self {
        metrics.memory.bytes_max.with(["jobs"]).set_bytes(total);
        Self(Arc::new(SharedBudget {
            total,
            ledger: Mutex::new(MemoryLedger::new(total)),
            used: metrics.memory.bytes.with(["jobs"]),
            waited: metrics.jobs().memory_wait.clone(),
        }))
    }

    /// A new account. Its waits count as progress of this worker.
    pub fn account(&self, tenant: JobTenant, progress: JobProgress) -> JobMemoryAccount {
        let key = self.0.ledger.lock().open(tenant);
        JobMemoryAccount(Arc::new(OpenAccount { memory: self.clone(), key, progress }))
    }

    fn change<T>(&self, change: impl FnOnce(&mut MemoryLedger) -> T) -> T {
        let mut ledger = self.0.ledger.lock();
        let result = change(&mut ledger);
        self.0.used.set_bytes(ledger.used());
        result
    }
}

impl fmt::Debug for JobMemory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobMemory").field("total", &self.0.total).finish_non_exhaustive()
    }
}

/// The memory of one task. Cheap to clone; clones share it.
///
/// A task must reserve through one account, because the budget finds deadlocks by the accounts that wait.
#[derive(Clone)]
pub struct JobMemoryAccount(Arc<OpenAccount>);

struct OpenAccount {
    memory: JobMemory,
    key: AccountKey,
    progress: JobProgress,
}

impl Drop for OpenAccount {
    fn drop(&mut self) {
        self.memory.change(|ledger| ledger.keep(&self.key, 0));
    }
}

impl JobMemoryAccount {
    /// A new account of the same worker, for the work of another tenant.
    #[must_use]
    pub fn for_tenant(&self, tenant: JobTenant) -> Self {
        self.0.memory.account(tenant, self.0.progress.clone())
    }

    /// A new account of the same tenant, for a task whose memory is released without waiting for this one.
    #[must_use]
    pub fn separate(&self) -> Self {
        self.for_tenant(self.0.key.tenant.clone())
    }

    /// A size that is granted soon although the budget is busy. Work that can be divided waits for no more than this.
    pub fn portion(&self) -> usize {
        self.0.memory.0.total / PORTIONS
    }

    /// The working memory that the account would get now without a wait.
    pub fn room(&self) -> usize {
        self.0.memory.0.ledger.lock().room(&self.0.key.tenant)
    }

    /// A reservation without any bytes yet.
    pub fn empty_reservation(&self) -> JobReservation {
        JobReservation { account: self.clone(), bytes: 0 }
    }

    /// Waits for working memory. Any size is granted in the end. Cancel safe.
    pub async fn reserve(&self, bytes: usize) -> JobReservation {
        let mut reservation = self.empty_reservation();
        reservation.grow(bytes).await;
        reservation
    }

    /// States all bytes that the worker keeps between its steps. They count until the last clone is dropped.
    pub fn keep(&self, bytes: usize) {
        self.0.memory.change(|ledger| ledger.keep(&self.0.key, bytes));
    }

    /// The bytes that the worker may keep in all. It falls as other workers keep more.
    pub fn kept_allowance(&self) -> usize {
        self.0.memory.0.ledger.lock().kept_allowance(&self.0.key)
    }
}

/// Working memory, which is released when this is dropped.
pub struct JobReservation {
    account: JobMemoryAccount,
    bytes: usize,
}

impl JobReservation {
    /// Its size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The account that it is charged to.
    pub fn account(&self) -> &JobMemoryAccount {
        &self.account
    }

    /// Moves its bytes into a new reservation.
    #[must_use]
    pub fn take(&mut self) -> Self {
        Self { account: self.account.clone(), bytes: std::mem::take(&mut self.bytes) }
    }

    /// Takes the bytes of another reservation over.
    ///
    /// # Panics
    /// If that one has another account.
    pub fn merge(&mut self, mut other: Self) {
        assert!(Arc::ptr_eq(&self.account.0, &other.account.0), "bytes stay in their account");
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Adds these bytes if they are free now, and returns whether they were.
    pub fn try_grow(&mut self, more: usize) -> bool {
        self.grow_by(|room| if room >= more { more } else { 0 }) == more
    }

    /// Grows towards a size as far as memory is free now, and returns the new size.
    pub fn grow_up_to(&mut self, total: usize) -> usize {
        let more = total.saturating_sub(self.bytes);
        self.grow_by(|room| room.min(more));
        self.bytes
    }

    /// Waits for further bytes, and keeps the present ones meanwhile. Cancel safe.
    pub async fn grow(&mut self, more: usize) {
        if more == 0 {
            return;
        }
        let account = &*self.account.0;
        let excuse = account.progress.begin_wait();
        let (ticket, mut granted) =
            account.memory.change(|ledger| ledger.ask(&account.key, more, excuse));
        if granted.try_recv().is_err() {
            let mut wait = PendingGrant { account, ticket, bytes: more, began: Instant::now() };
            granted.await.expect("only a grant or this wait removes a request");
            wait.bytes = 0;
        }
        self.bytes += more;
    }

    /// States the size that is really in use. It never waits, so a larger size can exceed the budget and delays others.
    pub fn resize(&mut self, total: usize) {
        let OpenAccount { memory, key, .. } = &*self.account.0;
        let before = std::mem::replace(&mut self.bytes, total);
        if total > before {
            memory.change(|ledger| ledger.charge(key, total - before));
        } else if total < before {
            memory.change(|ledger| ledger.release(key, before - total));
        }
    }

    /// Adds the bytes that `choose` takes of the free ones, and returns them.
    fn grow_by(&mut self, choose: impl FnOnce(usize) -> usize) -> usize {
        let OpenAccount { memory, key, .. } = &*self.account.0;
        let added = memory.change(|ledger| {
            let added = choose(ledger.room(&key.tenant));
            ledger.charge(key, added);
            added
        });
        self.bytes += added;
        added
    }
}

impl Drop for JobReservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl fmt::Debug for JobReservation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobReservation").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

/// A request in the queue. Dropping it withdraws the request, or releases its grant.
struct PendingGrant<'a> {
    account: &'a OpenAccount,
    ticket: u64,
    /// 0 once a reservation has them.
    bytes: usize,
    began: Instant,
}

impl Drop for PendingGrant<'_> {
    fn drop(&mut self) {
        let OpenAccount { memory, key, .. } = self.account;
        memory.0.waited.add(self.began.elapsed());
        if self.bytes > 0 {
            memory.change(|ledger| ledger.withdraw(key, self.ticket, self.bytes));
        }
    }
}
