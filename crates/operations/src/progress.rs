//! The progress of long work, for a caller that shows it.
//!
//! Work is a sequence of steps. It reports them to the [`WorkProgress`] that observes its task, as code reports to a
//! tracing span, so no signature carries an observer. Without one, a report does nothing. The caller reads the latest
//! step at its own pace.

use std::sync::Arc;

use ottla_object_io::ReadCause;
use ottla_telemetry::Metrics;
use parking_lot::{Mutex, MutexGuard};

tokio::task_local! {
    static OBSERVER: WorkProgress;
}

/// The things that a step counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepUnit {
    /// Bytes of objects.
    Bytes,
    /// Whole objects.
    Objects,
    /// Folders of the bucket.
    Folders,
    /// Subjects of a schema registry.
    Subjects,
    /// Versions of subjects.
    Schemas,
    /// Records of topics.
    Records,
}

/// The advance of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepCount {
    /// The unit of both numbers.
    pub unit: StepUnit,
    /// The finished part; at most `total`.
    pub done: u64,
    /// The whole. It grows when the step finds more work.
    pub total: u64,
}

/// A part of the work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkStep {
    /// Its activity, such as `verifying records`.
    pub name: String,
    /// Its advance. `None`: it has nothing to count.
    pub count: Option<StepCount>,
}

/// The observer of one piece of work; cheap to clone.
#[derive(Clone, Default)]
pub struct WorkProgress(Arc<Mutex<ObservedStep>>);

#[derive(Default)]
struct ObservedStep {
    step: Option<WorkStep>,
    reading: Option<PlanReading>,
}

/// A merge or a verification in flight. The store's counter shows how far it is.
struct PlanReading {
    metrics: Arc<Metrics>,
    /// The counter at its start.
    before: u64,
    /// The bytes of its extents.
    bytes: u64,
}

impl WorkProgress {
    /// Runs work, and receives its reports.
    pub async fn observe<T>(&self, work: impl Future<Output = T>) -> T {
        OBSERVER.scope(self.clone(), work).await
    }

    /// The present step. `None`: the work has reported none.
    pub fn step(&self) -> Option<WorkStep> {
        let observed = self.lock();
        let mut step = observed.step.clone()?;
        if let Some(count) = &mut step.count {
            let read = observed.reading.as_ref().map_or(0, |reading| {
                bytes_read(&reading.metrics).saturating_sub(reading.before).min(reading.bytes)
            });
            count.done = count.done.saturating_add(read);
            count.total = count.total.max(count.done);
        }
        Some(step)
    }

    fn lock(&self) -> MutexGuard<'_, ObservedStep> {
        self.0.lock()
    }
}

fn report(change: impl FnOnce(&mut ObservedStep)) {
    // Work without an observer is the library's.
    let _ = OBSERVER.try_with(|observer| change(&mut observer.lock()));
}

fn bytes_read(metrics: &Metrics) -> u64 {
    metrics.object_store.bytes.with(["in", ReadCause::Merge.label()]).get()
}

/// Begins a step that has nothing to count.
pub fn begin(name: impl Into<String>) {
    report(|observed| observed.step = Some(WorkStep { name: name.into(), count: None }));
}

/// Begins a step of `total` units.
pub fn begin_counted(name: &str, unit: StepUnit, total: u64) {
    let count = Some(StepCount { unit, done: 0, total });
    report(|observed| observed.step = Some(WorkStep { name: name.to_owned(), count }));
}

/// Counts finished units of the present step.
pub fn advance(units: u64) {
    report(|observed| {
        if let Some(WorkStep { count: Some(count), .. }) = &mut observed.step {
            count.done = count.done.saturating_add(units);
        }
    });
}

/// Runs a merge or a verification of `bytes`, whose reads advance the present step.
pub(crate) async fn reading<T>(
    metrics: &Arc<Metrics>,
    bytes: u64,
    work: impl Future<Output = T>,
) -> T {
    report(|observed| {
        let (metrics, before) = (Arc::clone(metrics), bytes_read(metrics));
        observed.reading = Some(PlanReading { metrics, before, bytes });
        if let Some(WorkStep { count: Some(count), .. }) = &mut observed.step {
            count.total = count.total.max(count.done.saturating_add(bytes));
        }
    });
    let result = work.await;
    report(|observed| observed.reading = None);
    advance(bytes);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reads_advance_a_step_up_to_their_plan_and_more_work_raises_its_total() {
        let (progress, metrics) = (WorkProgress::default(), Metrics::new());
        let read = |bytes| metrics.object_store.bytes.with(["in", "merge"]).add(bytes);
        let count = || progress.step().unwrap().count.map(|count| (count.done, count.total));
        begin("unobserved");
        assert_eq!(progress.step(), None);
        let work = async {
            read(1_000);
            begin_counted("merging", StepUnit::Bytes, 100);
            let merge = async {
                read(10);
                assert_eq!(count(), Some((10, 100)));
                read(500);
                assert_eq!(count(), Some((60, 100)));
            };
            reading(&metrics, 60, merge).await;
            reading(&metrics, 70, async { assert_eq!(count(), Some((60, 130))) }).await;
            assert_eq!(count(), Some((130, 130)));
            begin("finishing");
        };
        progress.observe(work).await;
        assert_eq!(progress.step(), Some(WorkStep { name: "finishing".to_owned(), count: None }));
    }
}
