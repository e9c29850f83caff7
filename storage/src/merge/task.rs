//! The job that merges whenever there is something to merge.

use std::collections::VecDeque;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::{AssignMerge, CallError, MergeMode, PlanMerge, PlannedWork};
use ottla_jobs::{Job, JobError, JobKind, JobRun, JobStep, JobTerms};
use ottla_model::{JobId, ObjectId};
use tokio::time::Instant;

use super::unreadable::UnreadableObjects;
use super::uploads::OutputUploads;
use super::{MergeError, MergeLease, MergeOptions, MergeParts, Merger};
use crate::limits::{JOB_STALL_MAX, MERGE_AGE_DEFAULT, MERGE_LEASE_MIN};

/// The merge. Without it on any node, objects and extents only grow in number.
///
/// It may end in the middle of a merge: an output that is not committed is an orphan.
pub fn merge_job(parts: MergeParts, options: MergeOptions) -> JobKind {
    let terms = JobTerms {
        back_off_max: options.interval.saturating_mul(2),
        stall_max: JOB_STALL_MAX,
        lease_min: MERGE_LEASE_MIN,
        writes_objects: true,
        ..JobTerms::new("merge", options.interval)
    };
    JobKind::new(terms, move |progress| {
        let merger = Merger { progress, ..Merger::new(parts.clone()) };
        MergeJob {
            uploads: OutputUploads::new(&merger),
            merger,
            lease: None,
            first_lease: Instant::now() + options.age + options.age.min(MERGE_AGE_DEFAULT),
            ages: ObjectAges::new(options.age),
            has_undecided: false,
            unreadable: UnreadableObjects::default(),
        }
    })
}

/// What a process remembers between merges.
struct MergeJob {
    merger: Merger,
    lease: Option<MergeLease>,
    uploads: OutputUploads,
    /// When it may take its first lease. A process that crashes again and again thus takes few leases, of which the
    /// control plane remembers the last ones only.
    first_lease: Instant,
    ages: ObjectAges,
    /// A failed merge may have left an upload, which stays in the bucket until its number is decided.
    has_undecided: bool,
    unreadable: UnreadableObjects,
}

#[async_trait]
impl Job for MergeJob {
    async fn acquire(&mut self, run: &mut JobRun) -> Result<bool, JobError> {
        let is_holder = run.lease().is_some_and(|lease| lease.job == JobId::MERGE);
        if self.uploads.unfinished() == 0 && !is_holder {
            self.acquire_any(run).await?;
        }
        Ok(run.lease().is_some())
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        match self.merge_next(run).await {
            Ok(JobStep::More) => {}
            Ok(JobStep::Idle) => {
                return Ok(self.decide_outputs(run).await.map(|()| JobStep::Idle)?);
            }
            Err(error) => self.recover(error).await?,
        }
        Ok(JobStep::More)
    }

    fn stand_by(&mut self) {
        self.skipped_objects();
        self.uploads = OutputUploads::new(&self.merger);
        self.has_undecided = false;
    }

    fn failed(&mut self, _: &JobRun, error: &JobError) {
        self.uploads = OutputUploads::new(&self.merger);
        self.has_undecided = true;
        self.merger.parts.metrics.merge.failures.inc();
        tracing::warn!(%error, "a merge failed; the remaining objects will be merged later");
    }
}

impl MergeJob {
    /// Carries out the leader's next assignment.
    async fn merge_next(&mut self, run: &mut JobRun) -> Result<JobStep, MergeError> {
        let except = self.skipped_objects();
        let parts = &self.merger.parts;
        let unfinished = self.uploads.unfinished();
        let lease = MergeLease::of_run(run, &mut self.lease).ok_or(MergeError::LeaseOver)?;
        let objects = PlanMerge { before: self.ages.old_before(Instant::now()), except };
        let inputs_max = Some(self.merger.inputs_max());
        let request =
            AssignMerge { unfinished, inputs_max, ..lease.request(objects, MergeMode::Background) };
        let assigned = match parts.control.assign_merge(request).await.map_err(MergeError::from) {
            // A command has taken the lease between two merges.
            Err(MergeError::LeaseOver) if unfinished == 0 => {
                run.forget_lease();
                return Ok(JobStep::Idle);
            }
            assigned => assigned?,
        };
        let (level, inputs) = (assigned.plan.level, assigned.plan.inputs.len());
        self.ages.add(assigned.plan.next_object, Instant::now());
        if inputs == 0 {
            // One more request frees the claims of these uploads.
            self.uploads.finish().await?;
            let has_more = assigned.has_more || unfinished > 0;
            return Ok(if has_more { JobStep::More } else { JobStep::Idle });
        }
        self.merger.start(&assigned, lease, &mut self.uploads).await?;
        if assigned.plan.work() == PlannedWork::Merge {
            parts.metrics.merge.objects.with(["read"]).add(inputs as u64);
        }
        tracing::debug!(level, inputs, compacted = assigned.compactions.len(), "merged");
        Ok(JobStep::More)
    }

    /// The unreadable objects that merges leave out now.
    fn skipped_objects(&mut self) -> Vec<ObjectId> {
        let skipped = self.unreadable.skipped(Instant::now());
        self.merger.parts.metrics.merge.skipped_objects.set(skipped.len() as i64);
        skipped
    }

    /// Takes the lease of the merge if it is free, or else that of an assistant if one is needed.
    async fn acquire_any(&mut self, run: &mut JobRun) -> Result<(), CallError> {
        let control = &self.merger.parts.control;
        let overview = control.merge_overview().await?;
        self.ages.add(overview.next_object, Instant::now());
        if Instant::now() < self.first_lease {
            return Ok(());
        }
        run.acquire(JobId::MERGE).await?;
        // The reply to an earlier request may have been lost.
        let own = overview.assistants.iter().find(|(_, held)| Some(held.holder) == run.author());
        let mut vacancy = own.map(|(job, _)| *job).or(overview.vacancy);
        while let Some(job) = vacancy.filter(|_| run.lease().is_none()) {
            if run.acquire(job).await?.lease().is_none() {
                vacancy = control.merge_overview().await?.vacancy.filter(|next| *next > job);
            }
        }
        Ok(())
    }

    /// Frees the extents of a failed merge. Returns the error, unless merges can continue without one object.
    async fn recover(&mut self, error: MergeError) -> Result<(), MergeError> {
        let MergeParts { control, metrics, .. } = &self.merger.parts;
        self.uploads = OutputUploads::new(&self.merger);
        self.has_undecided = true;
        let can_ask = !matches!(error, MergeError::Control(_) | MergeError::LeaseOver);
        if let Some(lease) = self.lease.filter(|_| can_ask) {
            // The next request frees them, too.
            drop(control.assign_merge(lease.request(PlanMerge::NOTHING, MergeMode::Failed)).await);
        }
        if let MergeError::Input { number, is_refused, .. } = error
            && let Some(skip) = self.unreadable.add(number, is_refused, Instant::now())
        {
            metrics.merge.failures.inc();
            tracing::warn!(%error, ?skip, "merges skip an object; restore access to it, or run `ottla fsck --deep`");
            return Ok(());
        }
        Err(error)
    }

    /// Turns the uploads of failed merges into orphans. Another compactor may have done their work.
    async fn decide_outputs(&mut self, run: &JobRun) -> Result<(), MergeError> {
        if let Some(lease) = MergeLease::of_run(run, &mut self.lease).filter(|_| self.has_undecided)
        {
            match self.merger.finish(lease, lease.next, Vec::new()).await {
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
