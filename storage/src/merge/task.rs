//! The task that merges whenever there is something to merge.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_control_api::{AssignMerge, CallError, MergeMode, PlanMerge};
use ottla_env::StoppableTask;
use ottla_model::{BrokerAuthor, JobId, ObjectId};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::unreadable::UnreadableObjects;
use super::uploads::OutputUploads;
use super::{MergeError, MergeLease, MergeOptions, MergeParts, Merger};
use crate::limits::{MERGE_AGE_DEFAULT, MERGE_LEASE_MIN};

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
    /// A failed merge may have left an upload, which stays in the bucket until its number is decided.
    has_undecided: bool,
    unreadable: UnreadableObjects,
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
            has_undecided: false,
            unreadable: UnreadableObjects::default(),
        }
    }

    /// Merges until the leader has no work for this process.
    async fn merge_all(&mut self, author: BrokerAuthor) -> Result<(), MergeError> {
        let mut uploads = OutputUploads::new(&self.merger.parts);
        loop {
            match self.merge_next(author, &mut uploads).await {
                Ok(true) => {}
                Ok(false) => return self.decide_outputs().await,
                Err(error) => {
                    uploads = OutputUploads::new(&self.merger.parts);
                    self.recover(error).await?;
                }
            }
        }
    }

    /// Carries out the leader's next assignment; `false` when there is none for this process.
    async fn merge_next(
        &mut self,
        author: BrokerAuthor,
        uploads: &mut OutputUploads,
    ) -> Result<bool, MergeError> {
        let parts = self.merger.parts.clone();
        let except = self.unreadable.skipped(Instant::now());
        parts.metrics.merge.skipped_objects.set(except.len() as i64);
        if parts.control.is_paused(JobId::MERGE).await? {
            if let Some(lease) = self.lease.take() {
                lease.release(&*parts.control).await;
            }
            return Ok(false);
        }
        let unfinished = uploads.unfinished();
        if unfinished == 0 {
            self.acquire(author).await?;
        }
        let Some(lease) = &mut self.lease else { return Ok(false) };
        let objects = PlanMerge { before: self.ages.old_before(Instant::now()), except };
        let request = AssignMerge { unfinished, ..lease.request(objects, MergeMode::Background) };
        let assigned = match parts.control.assign_merge(request).await.map_err(MergeError::from) {
            // A command has taken the lease between two merges.
            Err(MergeError::LeaseOver) if unfinished == 0 => {
                self.lease = None;
                return Ok(false);
            }
            assigned => assigned?,
        };
        let (level, inputs) = (assigned.plan.level, assigned.plan.inputs.len());
        self.ages.add(assigned.plan.next_object, Instant::now());
        if inputs == 0 {
            // One more request frees the claims of these uploads.
            uploads.finish().await?;
            return Ok(assigned.has_more || unfinished > 0);
        }
        self.merger.start(&assigned, lease, uploads).await?;
        parts.metrics.merge.objects.with(["read"]).add(inputs as u64);
        tracing::debug!(level, inputs, compacted = assigned.compactions.len(), "merged");
        Ok(true)
    }

    /// Takes the lease of the merge if it is free, or else that of an assistant if one is needed.
    async fn acquire(&mut self, author: BrokerAuthor) -> Result<(), CallError> {
        let MergeParts { control, random, .. } = &self.merger.parts;
        self.lease.take_if(|lease| lease.author != author);
        if self.lease.is_some_and(|lease| lease.job == JobId::MERGE) {
            return Ok(());
        }
        let overview = control.merge_overview().await?;
        self.ages.add(overview.next_object, Instant::now());
        if Instant::now() < self.first_lease {
            return Ok(());
        }
        // The reply to an earlier request may have been lost.
        let own =
            overview.assistants.iter().find(|(_, held)| held.holder == author).map(|(job, _)| *job);
        let mut vacancy = own.or(overview.vacancy).filter(|_| self.lease.is_none());
        let mut acquired = MergeLease::acquire(&**control, author, random).await?;
        while let Some(job) = vacancy.filter(|_| acquired.is_none()) {
            acquired = MergeLease::acquire_of(job, &**control, author, random).await?;
            if acquired.is_none() {
                vacancy = control.merge_overview().await?.vacancy.filter(|next| *next > job);
            }
        }
        if acquired.is_some() {
            self.leased_at = Instant::now();
            if let Some(of_assistant) = std::mem::replace(&mut self.lease, acquired) {
                of_assistant.release(&**control).await;
            }
        }
        Ok(())
    }

    /// Frees the extents of a failed merge. Returns the error, unless merges can continue without one object.
    async fn recover(&mut self, error: MergeError) -> Result<(), MergeError> {
        let MergeParts { control, metrics, .. } = &self.merger.parts;
        self.has_undecided = true;
        self.lease.take_if(|_| error == MergeError::LeaseOver);
        if let Some(lease) = self.lease.filter(|_| !matches!(error, MergeError::Control(_))) {
            // The next request frees them, too.
            drop(control.assign_merge(lease.request(PlanMerge::NOTHING, MergeMode::Failed)).await);
        }
        if let MergeError::Input { number, is_refused, .. } = error {
            if let Some(skip) = self.unreadable.add(number, is_refused, Instant::now()) {
                metrics.merge.failures.inc();
                tracing::warn!(%error, ?skip, "merges skip an object; restore access to it, or run `ottla fsck --deep`");
                return Ok(());
            }
        } else if let Some(lease) =
            self.lease.take_if(|_| self.leased_at.elapsed() >= MERGE_LEASE_MIN)
        {
            // Another process may reach the store.
            lease.release(&**control).await;
        }
        Err(error)
    }

    /// Turns the uploads of failed merges into orphans. Another compactor may have done their work.
    async fn decide_outputs(&mut self) -> Result<(), MergeError> {
        if let Some(lease) = self.lease.filter(|_| self.has_undecided) {
            match self.merger.finish(&lease, lease.next, Vec::new()).await {
                // Without assistants, the repeated merge has decided them.
                Err(MergeError::Control(
                    CallError::FeatureLevel { .. } | CallError::Internal(_),
                )) => {}
                finished => finished?,
            }
        }
        self.has_undecided = false;
        Ok(())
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
