//! A semaphore whose permits go round robin over clients.
//!
//! Waiters of one client are served in their order of arrival. A client that waits on many
//! connections gets no more than one that waits on a single connection.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_model::ClientKey;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A semaphore that is fair between clients.
#[derive(Debug)]
pub struct FairSemaphore(Arc<Mutex<FairSemaphoreState>>);

#[derive(Debug)]
struct FairSemaphoreState {
    free: usize,
    /// Addresses that wait, each once; the next one first.
    order: VecDeque<ClientKey>,
    /// Bounded by the requests in flight. A connection checks the records of one Produce at a time, and
    /// looks up a few timestamps of one ListOffsets at a time.
    waiting: BTreeMap<ClientKey, VecDeque<oneshot::Sender<FairPermit>>>,
}

/// A permit. Dropping it passes it to the next waiter.
#[derive(Debug)]
pub struct FairPermit(Option<Arc<Mutex<FairSemaphoreState>>>);

impl FairSemaphore {
    /// A semaphore with this many permits.
    pub fn new(permits: usize) -> Self {
        let (order, waiting) = (VecDeque::new(), BTreeMap::new());
        Self(Arc::new(Mutex::new(FairSemaphoreState { free: permits, order, waiting })))
    }

    /// Waits for a permit on behalf of a client. Safe to cancel.
    pub async fn acquire(&self, client: ClientKey) -> FairPermit {
        let queued = {
            let mut state = self.0.lock();
            if state.free > 0 {
                state.free -= 1;
                None
            } else {
                Some(state.enqueue(client))
            }
        };
        match queued {
            None => FairPermit(Some(self.0.clone())),
            // The sender is dropped only together with the queue, which `self` keeps alive.
            Some(permit) => permit.await.unwrap_or(FairPermit(None)),
        }
    }

    /// A permit, if one is free.
    pub fn try_acquire(&self) -> Option<FairPermit> {
        let mut state = self.0.lock();
        state.free = state.free.checked_sub(1)?;
        Some(FairPermit(Some(self.0.clone())))
    }
}

impl FairSemaphoreState {
    fn enqueue(&mut self, client: ClientKey) -> oneshot::Receiver<FairPermit> {
        let (sender, permit) = oneshot::channel();
        let of_client = self.waiting.entry(client).or_default();
        if of_client.is_empty() {
            self.order.push_back(client);
        }
        of_client.push_back(sender);
        permit
    }

    /// The next waiter. Without one, the permit becomes free.
    fn next_waiter(&mut self) -> Option<oneshot::Sender<FairPermit>> {
        let Some(client) = self.order.pop_front() else {
            self.free += 1;
            return None;
        };
        let of_client = self.waiting.get_mut(&client)?;
        let next = of_client.pop_front();
        if of_client.is_empty() {
            self.waiting.remove(&client);
        } else {
            self.order.push_back(client);
        }
        next
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let Some(state) = self.0.take() else { return };
        loop {
            let next = state.lock().next_waiter();
            let Some(next) = next else { return };
            match next.send(FairPermit(Some(state.clone()))) {
                Ok(()) => return,
                // The waiter was cancelled. Its permit is emptied, or its drop would recurse.
                Err(mut unused) => unused.0 = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::Poll;

    use futures_util::poll;

    use super::*;

    fn address(last: u8) -> ClientKey {
        ClientKey::of_address([192, 0, 2, last].into())
    }

    /// Drops the only permit until no waiter is left; returns the waiters in the order of service.
    async fn served<F: Future<Output = FairPermit>>(
        first: FairPermit,
        waiting: &mut [(u8, Pin<&mut F>)],
    ) -> Vec<u8> {
        let mut permit = Some(first);
        let mut served = Vec::new();
        while permit.take().is_some() {
            for (name, waiter) in waiting.iter_mut().filter(|(name, _)| !served.contains(name)) {
                if let Poll::Ready(next) = poll!(waiter.as_mut()) {
                    served.push(*name);
                    permit = Some(next);
                    break;
                }
            }
        }
        served
    }

    #[tokio::test]
    async fn permits_alternate_between_addresses_and_keep_the_order_within_one() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(address(1)).await;
        let [mut a, mut b, mut c, mut d] =
            [1, 1, 1, 2].map(|last| Box::pin(semaphore.acquire(address(last))));
        for waiter in [&mut a, &mut b, &mut c, &mut d] {
            assert!(poll!(waiter.as_mut()).is_pending());
        }
        let mut waiting = [(1, a.as_mut()), (2, b.as_mut()), (3, c.as_mut()), (4, d.as_mut())];
        assert_eq!(served(first, &mut waiting).await, [1, 4, 2, 3]);
        assert_eq!(semaphore.0.lock().free, 1);
        assert!(semaphore.0.lock().waiting.is_empty());
    }

    #[tokio::test]
    async fn a_cancelled_waiter_blocks_no_other() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(address(1)).await;
        let mut last = pin!(semaphore.acquire(address(2)));
        {
            let mut cancelled = pin!(semaphore.acquire(address(1)));
            assert!(poll!(&mut cancelled).is_pending());
            assert!(poll!(&mut last).is_pending());
        }
        drop(first);
        assert!(poll!(&mut last).is_ready());
        assert_eq!(semaphore.0.lock().free, 1);
    }

    #[tokio::test]
    async fn a_permit_granted_to_a_cancelled_waiter_is_released() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(address(1)).await;
        {
            let mut granted = pin!(semaphore.acquire(address(1)));
            assert!(poll!(&mut granted).is_pending());
            drop(first);
        }
        assert_eq!(semaphore.0.lock().free, 1);
    }
}
