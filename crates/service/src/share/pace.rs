//! The number of a pipeline's tasks that one share consumer acquires at once.
//!
//! By default a consumer acquires 500 records, in whole batches. With slow tasks it would leave the other workers idle,
//! and outlast its locks, so that they repeat its work. It therefore gets as many as it has lately finished in
//! [`TASK_FETCH_TIME`].

use ottla_model::NamespaceName;
use tokio::time::Instant;

use super::limits::{TASK_FETCH_GROWTH, TASK_FETCH_TIME};

/// The pace of one share session.
pub(crate) struct TaskPace {
    records_max: u64,
    /// The last delivery, until the next fetch.
    delivered: Option<DeliveredTasks>,
}

struct DeliveredTasks {
    records: u64,
    time: Instant,
}

impl TaskPace {
    /// `None` unless the stored id is that of a stage's share group, as `ottla_pipelines` names it.
    pub fn of_group(group: &str) -> Option<Self> {
        let name = NamespaceName::split(group).1;
        let stage = name.strip_prefix("pipeline.")?.strip_suffix(".queue")?;
        (stage.split('.').count() == 2).then_some(Self { records_max: 1, delivered: None })
    }

    /// Notes the records of a response.
    pub fn note_delivery(&mut self, records: u64, time: Instant) {
        if records > 0 {
            self.delivered = Some(DeliveredTasks { records, time });
        }
    }

    /// The most records of a fetch that arrives now.
    pub fn begin_fetch(&mut self, now: Instant) -> u32 {
        if let Some(DeliveredTasks { records, time }) = self.delivered.take() {
            let spent = now.saturating_duration_since(time).as_secs_f64();
            let in_time = (records as f64 * TASK_FETCH_TIME.as_secs_f64() / spent) as u64;
            let proven = self.records_max.max(records.saturating_mul(TASK_FETCH_GROWTH));
            self.records_max = in_time.clamp(1, proven);
        }
        u32::try_from(self.records_max).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_worker_gets_as_many_tasks_as_it_finishes_in_some_seconds() {
        assert!(TaskPace::of_group("pipeline.p.queue").is_none());
        let mut pace = TaskPace::of_group("~ottla~red~pipeline.p.s.queue").unwrap();
        let mut now = Instant::now();
        assert_eq!(pace.begin_fetch(now), 1);
        for (records, spent_ms, expected) in
            [(1, 0, 8), (8, 10, 64), (0, 60_000, 64), (2, 1, 64), (64, 64_000, 5), (5, 60_000, 1)]
        {
            pace.note_delivery(records, now);
            now += Duration::from_millis(spent_ms);
            assert_eq!(pace.begin_fetch(now), expected);
        }
    }
}
