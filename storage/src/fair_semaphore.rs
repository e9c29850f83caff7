//! A semaphore whose permits go round robin over clients.
//!
//! Waiters of one client are served in their order of arrival. A client that waits on many
//! connections gets no more than one that waits on a single connection.
//!
//! A namespace other than `default` takes its turn as one client, and passes it round its own
//! clients. It holds three quarters of the permits at most, so more users gain it nothing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_model::ClientKey;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::limits::namespace_share;

/// A semaphore that is fair between namespaces and between clients.
#[derive(Debug)]
pub struct FairSemaphore(Arc<Mutex<FairSemaphoreState>>);

#[derive(Debug, Default)]
struct FairSemaphoreState {
    free: usize,
    namespace_max: usize,
    /// The permits of the namespaces that hold some.
    held: BTreeMap<ClientKey, usize>,
    /// The [tenants](ClientKey::tenant) that wait, each once; the next one first.
    order: VecDeque<ClientKey>,
    /// The same for the clients of each tenant.
    clients: BTreeMap<ClientKey, VecDeque<ClientKey>>,
    /// Bounded by the requests in flight. A connection checks the records of one Produce at a time, and
    /// looks up a few timestamps of one ListOffsets at a time.
    waiting: BTreeMap<ClientKey, VecDeque<oneshot::Sender<FairPermit>>>,
}

/// A permit. Dropping it passes it to the next waiter.
#[derive(Debug)]
pub struct FairPermit {
    state: Option<Arc<Mutex<FairSemaphoreState>>>,
    client: ClientKey,
}

impl FairSemaphore {
    /// A semaphore with this many permits.
    pub fn new(permits: usize) -> Self {
        let state = FairSemaphoreState {
            free: permits,
            namespace_max: namespace_share(permits),
            ..FairSemaphoreState::default()
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Waits for a permit on behalf of a client. Safe to cancel.
    pub async fn acquire(&self, client: ClientKey) -> FairPermit {
        let queued = {
            let mut state = self.0.lock();
            (!state.try_take(client)).then(|| state.enqueue(client))
        };
        match queued {
            None => FairPermit { state: Some(self.0.clone()), client },
            // The sender is dropped only together with the queue, which `self` keeps alive.
            Some(permit) => permit.await.unwrap_or(FairPermit { state: None, client }),
        }
    }

    /// A permit for no client, if one is free.
    pub fn try_acquire(&self) -> Option<FairPermit> {
        let client = ClientKey::NONE;
        let is_taken = self.0.lock().try_take(client);
        is_taken.then(|| FairPermit { state: Some(self.0.clone()), client })
    }
}

impl FairSemaphoreState {
    fn has_room(&self, client: ClientKey) -> bool {
        let held = client.of_namespace().and_then(|namespace| self.held.get(&namespace));
        self.free > 0 && held.is_none_or(|held| *held < self.namespace_max)
    }

    fn try_take(&mut self, client: ClientKey) -> bool {
        let has_room = self.has_room(client);
        if has_room {
            self.free -= 1;
            if let Some(namespace) = client.of_namespace() {
                *self.held.entry(namespace).or_default() += 1;
            }
        }
        has_room
    }

    fn release(&mut self, client: ClientKey) {
        self.free += 1;
        if let Some(namespace) = client.of_namespace()
            && let Some(held @ 2..) = self.held.remove(&namespace)
        {
            self.held.insert(namespace, held - 1);
        }
    }

    fn enqueue(&mut self, client: ClientKey) -> oneshot::Receiver<FairPermit> {
        let (sender, permit) = oneshot::channel();
        let of_client = self.waiting.entry(client).or_default();
        if of_client.is_empty() {
            let of_tenant = self.clients.entry(client.tenant()).or_default();
            if of_tenant.is_empty() {
                self.order.push_back(client.tenant());
            }
            of_tenant.push_back(client);
        }
        of_client.push_back(sender);
        permit
    }

    /// Takes a permit for the next waiter whose namespace has room.
    fn next_waiter(&mut self) -> Option<(ClientKey, oneshot::Sender<FairPermit>)> {
        let position = self.order.iter().position(|tenant| self.has_room(*tenant))?;
        let tenant = self.order.remove(position)?;
        let of_tenant = self.clients.get_mut(&tenant)?;
        let client = of_tenant.pop_front()?;
        let of_client = self.waiting.get_mut(&client)?;
        let next = of_client.pop_front()?;
        if of_client.is_empty() {
            self.waiting.remove(&client);
        } else {
            of_tenant.push_back(client);
        }
        if of_tenant.is_empty() {
            self.clients.remove(&tenant);
        } else {
            self.order.push_back(tenant);
        }
        let is_taken = self.try_take(client);
        assert!(is_taken, "a client has the room of its tenant");
        Some((client, next))
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        let Some(state) = self.state.take() else { return };
        let mut holder = self.client;
        loop {
            let next = {
                let mut state = state.lock();
                state.release(holder);
                state.next_waiter()
            };
            let Some((client, next)) = next else { return };
            match next.send(FairPermit { state: Some(state.clone()), client }) {
                Ok(()) => return,
                // The waiter was cancelled. Its permit is emptied, or its drop would recurse.
                Err(mut unused) => unused.state = None,
            }
            holder = client;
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

    fn user_of(namespace: &str, name: &str) -> ClientKey {
        let namespace = ottla_model::NamespaceName::new(namespace).unwrap();
        address(1).with_principal(&ottla_model::Principal::user(name).within(&namespace))
    }

    #[tokio::test]
    async fn a_namespace_has_one_turn_for_all_its_users() {
        let semaphore = FairSemaphore::new(1);
        let first = semaphore.acquire(user_of("red", "a")).await;
        let [mut a, mut b, mut c, mut d] =
            [("red", "a"), ("red", "b"), ("red", "c"), ("blue", "a")]
                .map(|(namespace, name)| Box::pin(semaphore.acquire(user_of(namespace, name))));
        for waiter in [&mut a, &mut b, &mut c, &mut d] {
            assert!(poll!(waiter.as_mut()).is_pending());
        }
        let mut waiting = [(1, a.as_mut()), (2, b.as_mut()), (3, c.as_mut()), (4, d.as_mut())];
        assert_eq!(served(first, &mut waiting).await, [1, 4, 2, 3]);
        assert!(semaphore.0.lock().held.is_empty());
    }

    #[tokio::test]
    async fn a_namespace_leaves_a_quarter_of_the_permits_to_others() {
        let semaphore = FairSemaphore::new(4);
        let mut held = Vec::new();
        for name in ["a", "b", "c"] {
            held.push(semaphore.acquire(user_of("red", name)).await);
        }
        let mut fourth = pin!(semaphore.acquire(user_of("red", "d")));
        assert!(poll!(&mut fourth).is_pending());
        assert!(poll!(pin!(semaphore.acquire(user_of("blue", "a")))).is_ready());
        assert!(poll!(&mut fourth).is_pending());
        held.pop();
        assert!(poll!(&mut fourth).is_ready());
    }
}
