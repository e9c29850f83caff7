//! The leases of the task that merges.

use std::sync::atomic::{AtomicU64, Ordering};

use ottla_jobs::{Job, JobError, JobHost, JobKind, JobRun, JobStep, JobTerms};
use ottla_model::JobOutput;
use tokio::sync::watch;

use super::*;

/// Plans one merge again and again, and counts the leases.
struct SameMerge {
    plan: MergePlan,
    leases: AtomicU64,
}

#[async_trait]
impl MergeControl for SameMerge {
    async fn plan_merge(&self, _: PlanMerge) -> Result<MergePlan, CallError> {
        Ok(self.plan.clone())
    }

    async fn merge_overview(&self) -> Result<MergeOverview, CallError> {
        Ok(MergeOverview { next_object: ObjectId(1_000), assistants: vec![], vacancy: None })
    }

    async fn assign_merge(&self, request: AssignMerge) -> Result<MergeAssignment, OpError<Fenced>> {
        Ok(self.plan_merge(request.objects).await?.into())
    }

    async fn open_index(&self, _: ottla_format::command::OpenIndex) -> Result<(), OpError<Fenced>> {
        unreachable!("no plan has an indexed extent")
    }

    async fn finish_merge(&self, _: FinishMerge) -> Result<(), OpError<Fenced>> {
        Ok(())
    }

    async fn commit_merge(
        &self,
        _: JobId,
        _: CommitMerge,
    ) -> Result<MergeOutcome, OpError<Fenced>> {
        Err(OpError::Refused(Fenced))
    }
}

#[async_trait]
impl JobLeases for SameMerge {
    async fn acquire_lease(&self, _: AcquireLease) -> Result<LeaseEpoch, OpError<LeaseRefusal>> {
        Ok(LeaseEpoch(self.leases.fetch_add(1, Ordering::SeqCst)))
    }

    async fn release_lease(&self, _: ReleaseLease) -> Result<(), CallError> {
        Ok(())
    }

    async fn held_lease(&self, _: JobId) -> Result<Option<HeldLease>, CallError> {
        Ok(None)
    }

    async fn is_paused(&self, _: JobId) -> Result<bool, CallError> {
        Ok(false)
    }
}

/// The control plane remembers the last leases only, and the objects of older ones would stay for ever.
#[tokio::test(start_paused = true)]
async fn merges_that_fail_for_hours_take_few_leases() {
    let mut setting = Setting::new();
    setting.write(&[0], 3, 100, ExtentFlags::NONE).await;
    let faults = FaultStore::new(Arc::clone(&setting.store), Random::seeded(1));
    faults.set_outage(true);
    let control = Arc::new(SameMerge { plan: setting.plan.clone(), leases: AtomicU64::new(0) });
    let parts = MergeParts {
        cluster: CLUSTER,
        store: faults,
        control: Arc::clone(&control) as Arc<dyn MergeControl>,
        random: Random::seeded(1),
        memory: MemoryScale::FULL,
        metrics: Metrics::new(),
    };
    let job = merge_job(parts, MergeOptions::default());
    let task = ottla_test_kit::job_host(control.clone(), AUTHOR).start(JobId::MERGE, job);
    ottla_env::delay(Duration::from_secs(4 * 3_600)).await;
    task.stop().await;
    let leases = control.leases.load(Ordering::SeqCst);
    assert!((2..=25).contains(&leases), "{leases}");
}

/// Takes the number of an object before and after a moment in which its broker has stepped aside.
struct NumberingJob {
    is_aside: watch::Sender<bool>,
    numbers: watch::Sender<Vec<Option<JobOutput>>>,
}

#[async_trait]
impl Job for NumberingJob {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let mut known = None;
        let numbers = [false, true, false].map(|is_aside| {
            self.is_aside.send_replace(is_aside);
            MergeLease::of_run(run, &mut known).map(MergeLease::take_output)
        });
        self.numbers.send_replace(numbers.to_vec());
        Ok(JobStep::Idle)
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_outlasts_a_step_aside_repeats_no_number_of_an_object() {
    let control = Arc::new(SameMerge { plan: Setting::new().plan, leases: AtomicU64::new(0) });
    let is_aside = watch::Sender::new(false);
    let host = JobHost {
        is_aside: Some(is_aside.subscribe()),
        ..ottla_test_kit::job_host(control, AUTHOR)
    };
    let (numbers, mut taken) = watch::channel(Vec::new());
    let terms = JobTerms { writes_objects: true, ..JobTerms::new("test", Duration::from_secs(1)) };
    let worker = move |_| NumberingJob { is_aside: is_aside.clone(), numbers: numbers.clone() };
    let _task = host.start(JobId::MERGE, JobKind::new(terms, worker));
    tokio::time::timeout(Duration::from_secs(10), taken.changed()).await.unwrap().unwrap();
    assert_eq!(*taken.borrow(), [Some(JobOutput(0)), None, Some(JobOutput(1))]);
}
