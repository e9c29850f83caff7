//! Several outputs in flight. The clock is paused, so a duration counts the uploads that ran in sequence.

use ottla_control_api::MERGED_OBJECT_EXTENTS;
use ottla_jobs::{Job, JobError, JobKind, JobRun, JobStep, JobTerms};
use ottla_object_io::faults::{ReadFault, WriteFault, WriteLink};
use tokio::time::Instant;

use super::*;
use crate::limits::{MERGE_READS_AHEAD_MAX, MERGE_UPLOAD_ATTEMPTS, MERGE_UPLOADS_MAX};

const UPLOAD: Duration = Duration::from_secs(100);

/// A merge with this many small outputs, each from its own input.
async fn with_outputs(outputs: usize) -> Setting {
    let mut setting = Setting::new();
    let partitions: Vec<i32> = (0..(outputs * MERGED_OBJECT_EXTENTS) as i32).collect();
    for some in partitions.chunks(MERGED_OBJECT_EXTENTS) {
        setting.write(some, 1, 1, ExtentFlags::NONE).await;
    }
    setting
}

async fn uploads_in_sequence(mut setting: Setting, memory: MemoryScale) -> u64 {
    setting.add_faults().set_write_link(WriteLink {
        delay: UPLOAD,
        discards: true,
        ..WriteLink::default()
    });
    let merger = Merger::new(MergeParts { memory, ..setting.merger().parts });
    let began = Instant::now();
    merger.merge(&setting.step(), &mut setting.lease().await).await.unwrap();
    began.elapsed().as_secs() / UPLOAD.as_secs()
}

fn committed(setting: &Setting) -> Vec<u32> {
    setting.commits().iter().map(|commit| commit.output.0).collect()
}

#[tokio::test(start_paused = true)]
async fn small_outputs_overlap_up_to_a_number() {
    for (outputs, expected) in [(MERGE_UPLOADS_MAX, 1), (MERGE_UPLOADS_MAX + 1, 2)] {
        let setting = with_outputs(outputs).await;
        assert_eq!(uploads_in_sequence(setting, MemoryScale::SMALLEST).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn large_outputs_overlap_within_the_memory() {
    for (memory, expected) in [(MemoryScale::FULL, 1), (MemoryScale::SMALLEST, 2)] {
        let mut setting = Setting::new();
        for _ in 0..10 {
            setting.write(&[0], 8, 1 << 20, ExtentFlags::NONE).await;
        }
        assert_eq!(uploads_in_sequence(setting, memory).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn many_small_inputs_are_read_at_the_same_time() {
    let mut setting = Setting::new();
    for _ in 0..2 * MERGE_READS_AHEAD_MAX {
        setting.write(&[0, 1], 1, 10_000, ExtentFlags::NONE).await;
    }
    let faults = setting.add_faults();
    setting.plan.inputs.iter().for_each(|_| faults.script_read(ReadFault::Slow(UPLOAD)));
    let began = Instant::now();
    setting.merge().await.unwrap();
    assert_eq!(began.elapsed().as_secs() / UPLOAD.as_secs(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_fast_upload_is_committed_after_its_slow_predecessor() {
    let mut setting = with_outputs(3).await;
    setting.add_faults().script_write(WriteFault::Slow(UPLOAD));
    setting.merge().await.unwrap();
    assert_eq!(committed(&setting), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn outputs_before_a_failed_read_or_upload_are_committed() {
    let setting = with_outputs(3).await;
    setting.damage(2, |_| false).await;
    assert!(matches!(setting.merge().await, Err(MergeError::Input { .. })));
    assert_eq!(committed(&setting), [0, 1]);

    let mut setting = with_outputs(2).await;
    let faults = setting.add_faults();
    faults.script_write(WriteFault::Slow(UPLOAD));
    (0..MERGE_UPLOAD_ATTEMPTS).for_each(|_| faults.script_write(WriteFault::Refused));
    assert!(matches!(setting.merge().await, Err(MergeError::Output(_))));
    assert_eq!(committed(&setting), [0]);
}

#[tokio::test(start_paused = true)]
async fn retries_do_not_compete_for_the_link() {
    let mut setting = with_outputs(3).await;
    let faults = setting.add_faults();
    faults.set_write_link(WriteLink { delay: UPLOAD, ..WriteLink::default() });
    (0..3).for_each(|_| faults.script_write(WriteFault::FailedBefore));
    let began = Instant::now();
    setting.merge().await.unwrap();
    assert_eq!(began.elapsed().as_secs() / UPLOAD.as_secs(), 1 + 3);
}

/// Runs one merge in each step.
struct MergingJob {
    merger: Merger,
    assigned: MergeAssignment,
    lease: MergeLease,
}

#[async_trait]
impl Job for MergingJob {
    async fn step(&mut self, _: &mut JobRun) -> Result<JobStep, JobError> {
        self.merger.merge(&self.assigned, &mut self.lease).await.unwrap();
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn each_attempt_of_an_upload_is_progress_of_its_job() {
    let mut setting = with_outputs(1).await;
    let faults = setting.add_faults();
    faults.set_write_link(WriteLink { delay: UPLOAD, ..WriteLink::default() });
    (1..MERGE_UPLOAD_ATTEMPTS).for_each(|_| faults.script_write(WriteFault::FailedBefore));
    let parts = setting.merger().parts;
    let assigned = setting.step();
    let lease = setting.lease().await;
    let worker = move |progress| MergingJob {
        merger: Merger { progress, ..Merger::new(parts.clone()) },
        assigned: assigned.clone(),
        lease,
    };
    let terms = JobTerms { stall_max: UPLOAD * 3 / 2, ..JobTerms::new("test", UPLOAD / 100) };
    let host = ottla_test_kit::job_host(setting.control.clone(), AUTHOR);
    let _task = host.start(JobId::MERGE, JobKind::new(terms, worker));
    ottla_env::delay(UPLOAD * (MERGE_UPLOAD_ATTEMPTS + 1)).await;
    let attempts: Vec<u32> = setting.commits().iter().map(|commit| commit.attempt.0).collect();
    assert_eq!(attempts, [MERGE_UPLOAD_ATTEMPTS - 1]);
}
