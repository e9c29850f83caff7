//! The task that merges whenever there is something to merge.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_control_api::PlanMerge;
use ottla_env::StoppableTask;
use ottla_model::{BrokerAuthor, JobId, ObjectId};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::{MergeError, MergeLease, MergeOptions, MergeParts, Merger};
use crate::limits::{MERGE_AGE_DEFAULT, MERGE_EXCEPTIONS_MAX, MERGE_LEASE_MIN, MERGE_READS_MAX};

/// Starts the task that merges. It first looks for a merge after one interval. `author` is this process's
/// present registration, which holds the lease.
///
/// Without the task, objects and extents only grow in number. A stop ends it in the middle of a merge, if there
/// is one: an output that is not committed is an orphan.
pub fn start_merging(
    parts: MergeParts,
    author: watch::Receiver<BrokerAuthor>,
    options: MergeOptions,
) -> StoppableTask {
    let worker = Worker::new(Merger::new(parts), options.age);
    StoppableTask::start("the merge", |stopped| run(worker, author, options.interval, stopped))
}

async fn run(
    mut worker: Worker,
    author: watch::Receiver<BrokerAuthor>,
    interval: Duration,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut looks = interval_at(Instant::now() + interval, interval);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            // Also when the sender was dropped.
            _ = &mut stopped => return,
            _ = looks.tick() => {}
        }
        let author = *author.borrow();
        let merged = tokio::select! {
            biased;
            _ = &mut stopped => return,
            merged = worker.merge_all(author) => merged,
        };
        if let Err(error) = merged {
            worker.merger.parts.metrics.merge.failures.inc();
            tracing::warn!(%error, "a merge failed; the remaining objects will be merged later");
            if worker.lease.is_none() {
                // A merge can take longer than the interval. Then this process would take the lease again at once.
                looks.reset_after(2 * interval);
            }
        }
    }
}

/// What a process remembers between merges.
struct Worker {
    merger: Merger,
    lease: Option<MergeLease>,
    /// When this process took its last lease.
    leased_at: Instant,
    /// When it may take its first one. A process that crashes again and again thus takes few leases, of which the
    /// control plane remembers the last ones only.
    first_lease: Instant,
    ages: ObjectAges,
    /// How often each object could not be read. Bytes can be damaged on their way, so one failure says little.
    failed_reads: BTreeMap<ObjectId, u32>,
}

impl Worker {
    fn new(merger: Merger, age: Duration) -> Self {
        let now = Instant::now();
        Self {
            merger,
            lease: None,
            leased_at: now,
            first_lease: now + age + age.min(MERGE_AGE_DEFAULT),
            ages: ObjectAges::new(age),
            failed_reads: BTreeMap::new(),
        }
    }

    /// Merges until nothing is worth it, unless another process holds the lease.
    async fn merge_all(&mut self, author: BrokerAuthor) -> Result<(), MergeError> {
        while self.merge_next(author).await? {}
        Ok(())
    }

    /// Carries out the next merge; `false` when there is none for this process.
    async fn merge_next(&mut self, author: BrokerAuthor) -> Result<bool, MergeError> {
        let parts = &self.merger.parts;
        if parts.control.is_paused(JobId::MERGE).await? {
            if let Some(lease) = self.lease.take() {
                lease.release(&*parts.control).await;
            }
            return Ok(false);
        }
        if Instant::now() < self.first_lease {
            // Hardly an object that this process has seen is old enough. It notes which there are.
            let nothing = PlanMerge { before: ObjectId(0), except: Vec::new() };
            let plan = parts.control.plan_merge(nothing).await?;
            self.ages.add(plan.next_object, Instant::now());
            return Ok(false);
        }
        if self.lease.is_none_or(|lease| lease.author != author) {
            self.lease = MergeLease::acquire(&*parts.control, author, &parts.random).await?;
            self.leased_at = Instant::now();
        }
        let Some(lease) = &mut self.lease else { return Ok(false) };
        let before = self.ages.old_before(Instant::now());
        let failed = self.failed_reads.iter();
        let except = failed.filter(|(_, count)| **count >= MERGE_READS_MAX).map(|(id, _)| *id);
        let except = except.collect();
        let plan = parts.control.plan_merge(PlanMerge { before, except }).await?;
        self.ages.add(plan.next_object, Instant::now());
        if plan.inputs.is_empty() {
            return Ok(false);
        }
        let error = match self.merger.merge(&plan, lease).await {
            Ok(done) => {
                parts.metrics.merge.objects.with(["read"]).add(done.inputs);
                tracing::debug!(level = plan.level, ?done, "merged");
                return Ok(true);
            }
            Err(error) => error,
        };
        if let MergeError::Input { number, .. } = error {
            if self.failed_reads.len() >= MERGE_EXCEPTIONS_MAX {
                self.failed_reads.clear();
            }
            *self.failed_reads.entry(number).or_default() += 1;
        } else if matches!(error, MergeError::LeaseOver) {
            self.lease = None;
        } else if let Some(lease) =
            self.lease.take_if(|_| self.leased_at.elapsed() >= MERGE_LEASE_MIN)
        {
            // Another process may reach the store.
            lease.release(&*parts.control).await;
        }
        Err(error)
    }
}

/// The ages of objects, from the numbers that were next at earlier times.
struct ObjectAges {
    age: Duration,
    next: VecDeque<(Instant, ObjectId)>,
}

impl ObjectAges {
    fn new(age: Duration) -> Self {
        Self { age, next: VecDeque::new() }
    }

    /// Adds the number of the next object.
    fn add(&mut self, next: ObjectId, now: Instant) {
        // A few samples for each age are exact enough.
        let is_due = self.next.back().is_none_or(|(at, _)| now >= *at + self.age / 16);
        if is_due {
            self.next.push_back((now, next));
        }
    }

    /// Objects below this number have reached the age.
    fn old_before(&mut self, now: Instant) -> ObjectId {
        while self.next.get(1).is_some_and(|(at, _)| *at + self.age <= now) {
            self.next.pop_front();
        }
        let old = self.next.front().filter(|(at, _)| *at + self.age <= now);
        old.map_or(ObjectId(0), |(_, next)| *next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn objects_are_old_after_their_age_and_few_samples_are_kept() {
        let start = Instant::now();
        let mut ages = ObjectAges::new(Duration::from_secs(60));
        assert_eq!(ages.old_before(start), ObjectId(0));
        for second in 0..1_000 {
            let now = start + Duration::from_secs(second);
            ages.add(ObjectId(second * 10), now);
            let old = ages.old_before(now).0;
            assert!(old <= second.saturating_sub(60) * 10, "{old} after {second} s");
            assert!(old + 50 >= second.saturating_sub(60) * 10, "{old} after {second} s");
            assert!(ages.next.len() <= 20);
        }
    }
}
