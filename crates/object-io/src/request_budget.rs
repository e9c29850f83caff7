//! The budgets of requests. Each kind of request has its own, so that deletes of the sweep that fail
//! together cost no fetch its retry, and a catch-up consumer none of the slots of the others.
//!
//! A budget has two parts: the retries and hedges ([`RetryBudget`]), and the requests in flight. The
//! second one shrinks while the store refuses requests ([`CongestionWindow`]). Further requests wait
//! in order, and their callers bound the wait. Writes are not in here: the write path has the same
//! budgets for uploads, and can change their number and size as well.

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::limits::{
    DELETES_AT_ONCE_MAX, LISTS_AT_ONCE_MAX, OTHER_READS_AT_ONCE_MAX, TAIL_READS_AT_ONCE_MAX,
};
use crate::retry_budget::RetryBudget;
use crate::{CongestionWindow, ReadCause, StoreError, StoreErrorKind};

/// The budgets of all kinds.
pub(crate) struct RequestBudgets {
    tail_reads: RequestBudget,
    other_reads: RequestBudget,
    pub(crate) lists: RequestBudget,
    pub(crate) deletes: RequestBudget,
}

impl RequestBudgets {
    pub(crate) fn new() -> Self {
        Self {
            tail_reads: RequestBudget::new("tail_read", TAIL_READS_AT_ONCE_MAX),
            other_reads: RequestBudget::new("other_read", OTHER_READS_AT_ONCE_MAX),
            lists: RequestBudget::new("list", LISTS_AT_ONCE_MAX),
            deletes: RequestBudget::new("delete", DELETES_AT_ONCE_MAX),
        }
    }

    /// The budget of reads with this cause.
    pub(crate) fn reads(&self, cause: ReadCause) -> &RequestBudget {
        if cause == ReadCause::Tail { &self.tail_reads } else { &self.other_reads }
    }
}

/// The budget of one kind.
pub(crate) struct RequestBudget {
    /// The kind as metrics show it.
    pub(crate) kind: &'static str,
    pub(crate) retries: RetryBudget,
    slots: Semaphore,
    window: Mutex<SlotWindow>,
}

struct SlotWindow {
    size: CongestionWindow,
    /// The slots that exist, free or in use. They follow the size as requests end.
    slots: usize,
}

impl RequestBudget {
    fn new(kind: &'static str, at_once_max: usize) -> Self {
        let window = SlotWindow { size: CongestionWindow::new(at_once_max), slots: at_once_max };
        let (slots, window) = (Semaphore::new(at_once_max), Mutex::new(window));
        Self { kind, retries: RetryBudget::new(), slots, window }
    }

    /// Waits for the slot of a request. Dropping it ends a cancelled request.
    pub(crate) async fn slot(&self) -> SemaphorePermit<'_> {
        self.slots.acquire().await.expect("the semaphore is never closed")
    }

    /// Reserves a hedge, if the budget has one and no request waits for a slot.
    pub(crate) fn try_hedge(&self) -> bool {
        self.slots.available_permits() > 0 && self.retries.withdraw()
    }

    /// Returns the slot of a request that ended, and learns from its result. Returns how many
    /// requests may run at the same time from now on.
    pub(crate) fn end<T>(&self, slot: SemaphorePermit<'_>, done: &Result<T, StoreError>) -> usize {
        let mut window = self.window.lock();
        match done {
            Ok(_) => window.size.succeeded(),
            Err(error) if error.kind() == StoreErrorKind::Retry => {
                window.size.refused(Instant::now());
            }
            Err(_) => {}
        }
        let size = window.size.size();
        if window.slots > size {
            // A returned slot would go to the next waiting request.
            slot.forget();
            window.slots -= 1;
            window.slots -= self.slots.forget_permits(window.slots - size);
        } else {
            self.slots.add_permits(size - window.slots);
            window.slots = size;
        }
        size
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use ottla_env::delay;
    use tokio::task::JoinSet;

    use super::*;

    fn refused() -> Result<(), StoreError> {
        Err(StoreError::Unavailable { key: "k".to_owned(), reason: "503".to_owned() })
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_leave_fewer_slots_although_requests_wait_for_them() {
        let budget = Arc::new(RequestBudget::new("list", 16));
        let (running, most_later) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let mut requests = JoinSet::new();
        for number in 0..400 {
            let budget = Arc::clone(&budget);
            let (running, most_later) = (Arc::clone(&running), Arc::clone(&most_later));
            requests.spawn(async move {
                let slot = budget.slot().await;
                let now = running.fetch_add(1, Ordering::SeqCst) + 1;
                if number >= 200 {
                    most_later.fetch_max(now, Ordering::SeqCst);
                }
                delay(Duration::from_millis(50)).await;
                running.fetch_sub(1, Ordering::SeqCst);
                budget.end(slot, &refused());
            });
        }
        requests.join_all().await;
        assert_eq!(most_later.load(Ordering::SeqCst), 2);
        for _ in 0..200 {
            let slot = budget.slot().await;
            budget.end(slot, &Ok(()));
        }
        assert_eq!(budget.slots.available_permits(), 16);
    }

    #[tokio::test]
    async fn a_cancelled_request_returns_its_slot() {
        let budget = RequestBudget::new("list", 1);
        drop(budget.slot().await);
        assert!(budget.try_hedge());
        let _slot = budget.slot().await;
        assert!(!budget.try_hedge(), "there is a free slot");
    }
}
