//! The rate of login attempts by address, and their turns at the threads that hash.
//!
//! The attempts of an address wait in one queue, and only its first competes for a thread. An address with a
//! thousand attempts therefore delays another by one hash. An attempt is charged as a failure before it runs, so a
//! client saves nothing by leaving early.
//!
//! Attempts that need no hash have a queue of their own: a flood of PLAIN from behind a proxy does not delay SCRAM.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_model::ClientKey;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};

use crate::{LoginError, limits};

const BUSY: LoginError = LoginError::Unavailable("too many login attempts");

/// The time up to which an address has used its rate. Its lock is the address's queue.
type AttemptAccount = tokio::sync::Mutex<Instant>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AttemptKind {
    Quick,
    Hashed,
}

#[derive(Default)]
struct AttemptAccounts {
    by_client: BTreeMap<(ClientKey, AttemptKind), Arc<AttemptAccount>>,
    /// The time of the last removal of unused entries.
    pruned: Option<Instant>,
}

/// The attempts of all addresses.
pub(crate) struct Attempts {
    accounts: Mutex<AttemptAccounts>,
    threads: Arc<Semaphore>,
}

impl Attempts {
    pub fn new() -> Self {
        let threads = Arc::new(Semaphore::new(limits::HASHES_AT_ONCE));
        Self { accounts: Mutex::default(), threads }
    }

    /// Runs a check of some microseconds in the client's turn.
    pub async fn quick<T>(
        &self,
        client: IpAddr,
        check: impl FnOnce() -> Result<T, LoginError>,
    ) -> Result<T, LoginError> {
        let turn = timeout(limits::TURN_WAIT_MAX, self.turn(client, AttemptKind::Quick));
        let mut turn = turn.await.map_err(|_| BUSY)??;
        check().inspect(|_| refund(&mut turn, limits::FAILURE_COST))
    }

    /// Runs a check of some milliseconds in the client's turn, off the serving threads.
    pub async fn hashed<T: Send + 'static>(
        &self,
        client: IpAddr,
        check: impl FnOnce() -> Result<T, LoginError> + Send + 'static,
    ) -> Result<T, LoginError> {
        let wait = async {
            let turn = self.turn(client, AttemptKind::Hashed).await?;
            let thread = self.threads.clone().acquire_owned().await.map_err(|_| BUSY)?;
            Ok::<_, LoginError>((turn, thread))
        };
        let (mut turn, thread) = timeout(limits::TURN_WAIT_MAX, wait).await.map_err(|_| BUSY)??;
        // The work holds both until it ends, also when the client is gone.
        let work = move || {
            let _thread = thread;
            check().inspect(|_| refund(&mut turn, limits::FAILURE_COST - limits::SUCCESS_COST))
        };
        let stopped = LoginError::Unavailable("the node is shutting down");
        ottla_env::spawn_blocking(work).await.unwrap_or(Err(stopped))
    }

    /// Waits for the earlier attempts of the address and for its rate, and charges a failure.
    async fn turn(
        &self,
        client: IpAddr,
        kind: AttemptKind,
    ) -> Result<OwnedMutexGuard<Instant>, LoginError> {
        let mut used_until = self.account(client, kind)?.lock_owned().await;
        let debt = used_until.saturating_duration_since(Instant::now());
        if debt > limits::ATTEMPTS_BURST {
            sleep_until(*used_until - limits::ATTEMPTS_BURST).await;
        }
        *used_until = Instant::now().max(*used_until) + limits::FAILURE_COST;
        Ok(used_until)
    }

    fn account(
        &self,
        client: IpAddr,
        kind: AttemptKind,
    ) -> Result<Arc<AttemptAccount>, LoginError> {
        let mut accounts = self.accounts.lock();
        let (key, now) = ((ClientKey::of_peer(client), kind), Instant::now());
        if accounts.pruned.is_none_or(|pruned| now >= pruned + limits::ATTEMPTS_BURST) {
            accounts.pruned = Some(now);
            accounts.by_client.retain(|_, account| {
                Arc::strong_count(account) > 1 || account.try_lock().is_ok_and(|until| *until > now)
            });
        }
        let is_full = accounts.by_client.len() >= limits::ADDRESSES_MAX;
        if is_full && !accounts.by_client.contains_key(&key) {
            return Err(BUSY);
        }
        let account = accounts.by_client.entry(key);
        Ok(account.or_insert_with(|| Arc::new(AttemptAccount::new(now))).clone())
    }
}

fn refund(used_until: &mut Instant, time: Duration) {
    *used_until -= time;
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    fn wrong() -> Result<(), LoginError> {
        Err(LoginError::refused("wrong"))
    }

    #[tokio::test(start_paused = true)]
    async fn failures_are_paced_after_a_burst_and_only_for_their_address() {
        let (attempts, begin) = (Attempts::new(), Instant::now());
        for _ in 0..1_000 {
            attempts.quick(address(1), || Ok(())).await.unwrap();
        }
        assert_eq!(begin.elapsed(), Duration::ZERO);
        for _ in 0..501 {
            assert_eq!(attempts.quick(address(1), wrong).await, wrong());
        }
        assert_eq!(begin.elapsed(), Duration::from_secs(3));
        assert_eq!(attempts.quick(address(2), wrong).await, wrong());
        assert_eq!(begin.elapsed(), Duration::from_secs(3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_one_address_does_not_delay_another_and_its_waits_end() {
        let (attempts, begin) = (Arc::new(Attempts::new()), Instant::now());
        let mut flood = JoinSet::new();
        for _ in 0..1_500 {
            let attempts = attempts.clone();
            flood.spawn(async move { attempts.hashed(address(1), wrong).await });
        }
        sleep_until(begin + Duration::from_secs(1)).await;
        attempts.hashed(address(2), || Ok(())).await.unwrap();
        attempts.quick(address(1), || Ok(())).await.unwrap();
        assert!(begin.elapsed() < Duration::from_millis(1_020));
        let checked = flood.join_all().await.into_iter().filter(|end| *end != Err(BUSY)).count();
        assert!((990..=1_010).contains(&checked), "{checked}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_is_forgotten_once_it_owes_nothing() {
        let attempts = Attempts::new();
        for last in 0..100 {
            assert_eq!(attempts.quick(address(last), wrong).await, wrong());
        }
        tokio::time::advance(limits::ATTEMPTS_BURST).await;
        assert_eq!(attempts.quick(address(1), wrong).await, wrong());
        assert_eq!(attempts.accounts.lock().by_client.len(), 1);
    }
}
