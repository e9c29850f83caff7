//! The share of each address in the handshakes of a port.
//!
//! * An address starts handshakes at a bounded rate, after a burst. Further ones wait rather than fail, because many
//!   clients may be behind one address.
//! * An address has one computation in the port's queue at a time. A newcomer therefore waits for at most one
//!   computation of each other address.
//! * Computations use at most half of the cores.
//!
//! No turn is held while a peer is awaited.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_model::ClientKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::HandshakeError;
use crate::limits;

#[derive(Debug)]
pub(super) struct HandshakeTurns {
    /// The part of a second that one handshake costs its address.
    interval: Duration,
    cores: Arc<Semaphore>,
    addresses: Mutex<HandshakeAddresses>,
}

#[derive(Debug, Default)]
struct HandshakeAddresses {
    by_key: BTreeMap<ClientKey, AddressHandshakes>,
    /// Their number after idle ones were last forgotten.
    kept: usize,
}

#[derive(Debug)]
struct AddressHandshakes {
    /// The time until which its handshakes have used its rate.
    used_until: Instant,
    queue: Arc<Semaphore>,
}

impl AddressHandshakes {
    fn wait(&self, now: Instant) -> Duration {
        self.used_until.saturating_duration_since(now + limits::HANDSHAKE_BURST)
    }
}

impl HandshakeTurns {
    /// `rate` per second and address; 0: no bound.
    pub fn new(rate: u32) -> Self {
        // A simulation must not depend on its host.
        let cores = std::thread::available_parallelism()
            .ok()
            .filter(|_| !ottla_env::simulation::is_simulated());
        Self {
            interval: Duration::from_secs(1).checked_div(rate).unwrap_or_default(),
            cores: Arc::new(Semaphore::new(cores.map_or(1, |cores| (cores.get() / 2).max(1)))),
            addresses: Mutex::default(),
        }
    }

    /// Whether a further handshake of this address would wait too long.
    pub fn is_exhausted(&self, key: ClientKey) -> bool {
        let wait = self.lock().by_key.get(&key).map(|address| address.wait(Instant::now()));
        wait.is_some_and(|wait| wait > limits::HANDSHAKE_RATE_WAIT_MAX)
    }

    /// Waits until the rate of the address allows another handshake.
    pub async fn admit(&self, key: ClientKey) -> Result<AddressLane, HandshakeError> {
        let (wait, queue) = self.schedule(key).ok_or(HandshakeError::Throttled)?;
        if !wait.is_zero() {
            ottla_env::delay(wait).await;
        }
        Ok(AddressLane { queue, cores: self.cores.clone() })
    }

    fn schedule(&self, key: ClientKey) -> Option<(Duration, Arc<Semaphore>)> {
        let now = Instant::now();
        let mut addresses = self.lock();
        if addresses.by_key.len() >= limits::ADDRESSES_PRUNED_FROM.max(2 * addresses.kept) {
            addresses
                .by_key
                .retain(|_, one| one.used_until > now || Arc::strong_count(&one.queue) > 1);
            addresses.kept = addresses.by_key.len();
        }
        let new = || AddressHandshakes { used_until: now, queue: Arc::new(Semaphore::new(1)) };
        let address = addresses.by_key.entry(key).or_insert_with(new);
        let wait =
            Some(address.wait(now)).filter(|wait| *wait <= limits::HANDSHAKE_RATE_WAIT_MAX)?;
        address.used_until = address.used_until.max(now) + self.interval;
        Some((wait, address.queue.clone()))
    }

    fn lock(&self) -> MutexGuard<'_, HandshakeAddresses> {
        self.addresses.lock()
    }
}

/// The right of an admitted handshake to queue for turns.
#[derive(Debug)]
pub(super) struct AddressLane {
    queue: Arc<Semaphore>,
    cores: Arc<Semaphore>,
}

impl AddressLane {
    /// Waits for a turn, which lasts until the result is dropped.
    pub async fn turn(&self) -> Result<[OwnedSemaphorePermit; 2], HandshakeError> {
        let turn = async {
            let of_address = self.queue.clone().acquire_owned().await.ok()?;
            Some([self.cores.clone().acquire_owned().await.ok()?, of_address])
        };
        timeout(limits::HANDSHAKE_TURN_WAIT_MAX, turn)
            .await
            .ok()
            .flatten()
            .ok_or(HandshakeError::Throttled)
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    fn key(number: u32) -> ClientKey {
        ClientKey::of_address(std::net::Ipv4Addr::from_bits(number).into())
    }

    #[tokio::test(start_paused = true)]
    async fn a_thousand_clients_of_one_address_start_at_once_and_a_flood_delays_only_itself() {
        let turns = HandshakeTurns::new(limits::HANDSHAKE_RATE_DEFAULT);
        let waits: Vec<_> =
            (0..5_000).map_while(|_| turns.schedule(key(1))).map(|(wait, _)| wait).collect();
        assert_eq!(waits.len(), 3_501);
        assert_eq!((waits[1_000], waits[1_250]), (Duration::ZERO, Duration::from_secs(1)));
        assert!(turns.is_exhausted(key(1)) && !turns.is_exhausted(key(2)));
        assert_eq!(turns.schedule(key(2)).unwrap().0, Duration::ZERO);
        ottla_env::delay(Duration::from_secs(1)).await;
        let began = Instant::now();
        turns.admit(key(1)).await.unwrap();
        assert_eq!(began.elapsed().as_secs(), 9);
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_does_not_wait_behind_the_backlog_of_another() {
        let turns = HandshakeTurns { cores: Arc::new(Semaphore::new(1)), ..HandshakeTurns::new(0) };
        let mut work = JoinSet::new();
        for address in [1; 20].into_iter().chain([2]) {
            let lane = turns.admit(key(address)).await.unwrap();
            work.spawn(async move {
                let _turn = lane.turn().await.unwrap();
                ottla_env::delay(Duration::from_millis(5)).await;
                address
            });
        }
        assert_eq!(work.join_all().await[..3], [1, 2, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_addresses_are_forgotten() {
        let turns = HandshakeTurns::new(100);
        for number in 0..10_000 {
            turns.admit(key(number)).await.unwrap();
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        assert!(turns.lock().by_key.len() <= limits::ADDRESSES_PRUNED_FROM);
    }
}
