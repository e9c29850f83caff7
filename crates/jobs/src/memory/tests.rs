//! The budget under tenants that compete, in paused time.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_env::{Random, delay};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;

const TOTAL: usize = 1_600;
const SECOND: Duration = Duration::from_secs(1);

fn budget() -> JobMemory {
    JobMemory::new(TOTAL, &Metrics::new())
}

fn account(memory: &JobMemory, namespace: &str) -> JobMemoryAccount {
    let tenant = JobTenant::of_namespace(NamespaceName::new(namespace).unwrap());
    memory.account(tenant, JobProgress::default())
}

/// Starts workers that hold a portion for a second, again and again. Returns the count of their steps.
fn keep_busy(
    workers: &mut JoinSet<()>,
    first: &JobMemoryAccount,
    count: usize,
) -> Arc<AtomicUsize> {
    let steps = Arc::<AtomicUsize>::default();
    for _ in 0..count {
        let account = first.separate();
        let steps = Arc::clone(&steps);
        workers.spawn(async move {
            loop {
                let _held = account.reserve(account.portion()).await;
                delay(SECOND).await;
                steps.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    steps
}

#[tokio::test(start_paused = true)]
async fn sixty_workers_of_one_namespace_do_not_delay_the_worker_of_another() {
    let memory = budget();
    let mut workers = JoinSet::new();
    keep_busy(&mut workers, &account(&memory, "red"), 60);
    delay(SECOND * 5 / 2).await;
    assert_eq!(memory.0.used.get(), 1_200);
    let began = Instant::now();
    let _held = account(&memory, "blue").reserve(TOTAL / PORTIONS).await;
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn busy_namespaces_get_equal_parts_whatever_their_numbers_of_workers() {
    for namespaces in [2, 40] {
        let memory = budget();
        let mut workers = JoinSet::new();
        let start = |index: usize| {
            let count = if index == 0 { 200 } else { 10 };
            keep_busy(&mut workers, &account(&memory, &format!("team{index}")), count)
        };
        let steps: Vec<_> = (0..namespaces).map(start).collect();
        delay(100 * SECOND).await;
        let steps: Vec<usize> = steps.iter().map(|steps| steps.load(Ordering::Relaxed)).collect();
        let least = *steps.iter().min().unwrap();
        assert!(least > 0 && steps[0] <= least * 3 / 2, "{steps:?}");
    }
}

#[test]
fn the_users_of_default_are_tenants_of_their_own() {
    let red = NamespaceName::new("red").unwrap();
    let [ada, bob] = ["ada", "bob"].map(Principal::user);
    assert_ne!(JobTenant::of_user(&ada), JobTenant::of_user(&bob));
    assert_eq!(JobTenant::of_user(&ada.within(&red)), JobTenant::of_user(&bob.within(&red)));
}

#[tokio::test(start_paused = true)]
async fn records_beyond_the_budget_pass_one_at_a_time_and_delay_no_ordinary_work() {
    let memory = budget();
    let first = account(&memory, "red").reserve(10 * TOTAL).await;
    let second = account(&memory, "green");
    assert!(timeout(SECOND, second.reserve(2 * TOTAL)).await.is_err());
    let mut second = Box::pin(second.reserve(2 * TOTAL));
    assert!(timeout(SECOND, &mut second).await.is_err());
    assert!(account(&memory, "blue").empty_reservation().try_grow(TOTAL / 2));
    drop(first);
    assert_eq!(second.await.bytes(), 2 * TOTAL);
}

#[tokio::test(start_paused = true)]
async fn workers_that_wait_while_they_hold_memory_all_finish_within_the_bound() {
    const GROWTH_MAX: usize = TOTAL;
    for seed in 0..50 {
        let memory = budget();
        let mut workers = JoinSet::new();
        for index in 0..30 {
            let account = account(&memory, &format!("team{}", index % 4));
            let random = Random::seeded(seed * 100 + index);
            workers.spawn(async move {
                let mut held = account.empty_reservation();
                for _ in 0..3 {
                    let more = random.u64() as usize % (GROWTH_MAX >> (random.u64() % 6));
                    // Some give up, at any moment.
                    let patience = if index % 5 == 0 { 3 * SECOND } else { Duration::MAX };
                    drop(timeout(patience, held.grow(more)).await);
                    assert!(account.0.memory.0.used.get() as usize <= TOTAL + 3 * GROWTH_MAX);
                    delay(SECOND).await;
                }
            });
        }
        timeout(1_000 * SECOND, workers.join_all()).await.expect("no deadlock");
        assert!(memory.0.ledger.lock().is_unused(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_grant_that_nobody_receives_is_released() {
    let memory = budget();
    let held = account(&memory, "red").reserve(1_200).await;
    let waiting = account(&memory, "red");
    let mut wait = Box::pin(waiting.reserve(100));
    assert!(timeout(SECOND, &mut wait).await.is_err());
    assert_eq!(waiting.room(), 0, "nobody passes a request of the same namespace");
    drop(held);
    drop(wait);
    assert!(memory.0.ledger.lock().is_unused());
}

#[test]
fn kept_memory_leaves_room_for_other_namespaces_and_for_steps() {
    let memory = budget();
    let red: Vec<_> = (0..60).map(|_| account(&memory, "red")).collect();
    red.iter().for_each(|worker| worker.keep(worker.kept_allowance()));
    assert!(memory.0.used.get() <= 600);
    let blue = account(&memory, "blue");
    assert!(blue.kept_allowance() >= 120);
    // A recovery has to load its instances, however many they are.
    red[0].keep(10 * TOTAL);
    assert_eq!((red[1].kept_allowance(), blue.room()), (0, 600));
    drop(red);
    assert!(memory.0.ledger.lock().is_unused());
}
