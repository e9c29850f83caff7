//! Work whose cost a client chooses: it runs off the serving threads, and counts against that client.
//!
//! A user runs one piece at a time, whatever its number of connections and addresses. It therefore uses at most one
//! core, and waits only for itself unless many others are at work. The users of one namespace never have all workers. The time of each piece is charged to its
//! `request_percentage`.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::spawn_blocking;
use ottla_model::{ClientKey, Principal};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::fair_semaphore::FairSemaphore;

/// The fewest users that work at once. Beyond the cores, the operating system shares the time between them.
const WORKERS_MIN: usize = 8;

/// The `request_percentage` of a client, if it has one.
#[derive(Clone, Default)]
pub struct RequestTime(Option<Arc<dyn Fn(Duration) + Send + Sync>>);

impl RequestTime {
    /// A quota that this function charges.
    pub fn new(charge: impl Fn(Duration) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(charge)))
    }

    /// Runs work, and charges its duration.
    pub fn charge<T>(&self, work: impl FnOnce() -> T) -> T {
        let Some(charge) = &self.0 else { return work() };
        let began = Instant::now();
        let result = work();
        charge(began.elapsed());
        result
    }
}

impl fmt::Debug for RequestTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestTime").field("is_limited", &self.0.is_some()).finish()
    }
}

/// The turns of one broker.
#[derive(Debug)]
pub(crate) struct WorkTurns {
    workers: FairSemaphore,
    /// The turn of each user that works or waits, with the number of its pieces.
    users: Mutex<BTreeMap<ClientKey, (Arc<Semaphore>, usize)>>,
}

impl Default for WorkTurns {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self { workers: FairSemaphore::new(cores.max(WORKERS_MIN)), users: Mutex::default() }
    }
}

impl WorkTurns {
    fn users(&self) -> MutexGuard<'_, BTreeMap<ClientKey, (Arc<Semaphore>, usize)>> {
        self.users.lock()
    }
}

/// The user that pays for work. The default is the broker itself, with turns of its own.
#[derive(Clone, Debug)]
pub struct WorkAccount {
    turns: Arc<WorkTurns>,
    user: ClientKey,
    time: RequestTime,
}

impl Default for WorkAccount {
    fn default() -> Self {
        Self { turns: Arc::default(), user: ClientKey::NONE, time: RequestTime::default() }
    }
}

impl WorkAccount {
    /// The account of a caller, in the same turns. Anonymous callers have one for each address.
    pub fn of(&self, principal: &Principal, client: ClientKey, time: RequestTime) -> Self {
        let user = match principal.is_anonymous() {
            true => client,
            false => ClientKey::NONE.with_principal(principal),
        };
        Self { turns: Arc::clone(&self.turns), user, time }
    }

    /// Runs work in its turn. Once begun, it runs to its end and keeps the turn, also if nobody waits for it.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let (piece, turn) = CountedPiece::new(self);
        let turn = turn.acquire_owned().await;
        let worker = self.turns.workers.acquire(self.user).await;
        let time = self.time.clone();
        off_the_serving_threads(move || {
            let _held = (worker, turn, piece);
            time.charge(work)
        })
        .await
    }
}

/// Keeps a user's turn in the list until it is dropped.
struct CountedPiece(WorkAccount);

impl CountedPiece {
    fn new(account: &WorkAccount) -> (Self, Arc<Semaphore>) {
        let mut users = account.turns.users();
        let (turn, pieces) =
            users.entry(account.user).or_insert_with(|| (Arc::new(Semaphore::new(1)), 0));
        *pieces += 1;
        (Self(account.clone()), Arc::clone(turn))
    }
}

impl Drop for CountedPiece {
    fn drop(&mut self) {
        let mut users = self.0.turns.users();
        let (_, pieces) = users.get_mut(&self.0.user).expect("a piece keeps its user in the list");
        *pieces -= 1;
        if *pieces == 0 {
            users.remove(&self.0.user);
        }
    }
}

/// Runs work on a thread that may block, and to its end, whether or not somebody waits for it.
/// Never returns once the process ends.
pub async fn off_the_serving_threads<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => std::future::pending().await,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_user_waits_for_its_own_work_from_any_address_and_another_does_not() {
        let own = WorkAccount::default();
        let account = |user: &str, address: &str| {
            let client = ClientKey::of_address(address.parse().unwrap());
            own.of(&Principal::user(user), client, RequestTime::default())
        };
        let (release, released) = mpsc::channel::<()>();
        let first = account("busy", "10.0.0.1");
        // Begun, and then given up by its caller.
        assert!(first.run(move || released.recv()).now_or_never().is_none());
        let again = account("busy", "10.0.0.2");
        let mut second = Box::pin(again.run(|| 2));
        assert!((&mut second).now_or_never().is_none());
        assert_eq!(account("other", "10.0.0.1").run(|| 3).await, 3);
        assert!((&mut second).now_or_never().is_none());
        drop(release);
        assert_eq!(second.await, 2);
        // The first piece leaves the list on its own thread, after it has released the turn.
        let forgotten = async {
            while !own.turns.users().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), forgotten).await.unwrap();
    }
}
