//! The number of a pipeline's tasks that one share consumer acquires at once.
//!
//! By default a consumer acquires 500 records, in whole batches. With slow tasks it would leave the other workers idle,
//! and outlast its locks, so that they repeat its work. It therefore gets as many as it has lately finished in
//! [`TASK_FETCH_TIME`].
//!
//! A worker without a connection has no session. All workers of one user and host share a pace at each broker, which
//! follows the time from a delivery to its verdicts.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_format::owned::PipelineNames;
use ottla_model::{ClientKey, GroupId, NamespaceName};
use tokio::time::Instant;

use super::limits::{TASK_FETCH_GROWTH, TASK_FETCH_TIME, TIMED_DELIVERIES_MAX, WORKER_PACES_MAX};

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
    /// `None` unless the stored id is that of a stage's share group.
    pub fn of_group(group: &str) -> Option<Self> {
        let pipeline = PipelineNames::of_share_group(NamespaceName::split(group).1);
        pipeline.map(|_| Self { records_max: 1, delivered: None })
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
            self.note_finished(records, now.saturating_duration_since(time));
        }
        u32::try_from(self.records_max).unwrap_or(u32::MAX)
    }

    fn note_finished(&mut self, records: u64, spent: Duration) {
        let in_time = (records as f64 * TASK_FETCH_TIME.as_secs_f64() / spent.as_secs_f64()) as u64;
        let proven = self.records_max.max(records.saturating_mul(TASK_FETCH_GROWTH));
        self.records_max = in_time.clamp(1, proven);
    }
}

/// A share group, and the user and host of some of its workers.
pub(crate) type WorkerSite = (GroupId, ClientKey);

/// The paces of the workers without a connection.
#[derive(Default)]
pub(crate) struct WorkerPaces(BTreeMap<WorkerSite, SitePace>);

struct SitePace {
    pace: TaskPace,
    /// The last ones, oldest first.
    deliveries: VecDeque<TimedDelivery>,
}

struct TimedDelivery {
    member: Arc<str>,
    time: Instant,
    finished: u64,
}

impl WorkerPaces {
    /// The most records of a fetch that arrives now.
    pub fn begin_fetch(&mut self, site: &WorkerSite, now: Instant) -> u32 {
        match self.0.get_mut(site) {
            Some(known) => known.pace.begin_fetch(now),
            None => {
                TaskPace::of_group(site.0.as_str()).map_or(u32::MAX, |mut new| new.begin_fetch(now))
            }
        }
    }

    /// Notes a response whose records are locked under a member id.
    pub fn note_delivery(&mut self, site: WorkerSite, member: Arc<str>, time: Instant) {
        let Some(pace) = TaskPace::of_group(site.0.as_str()) else { return };
        if self.0.len() >= WORKER_PACES_MAX && !self.0.contains_key(&site) {
            let last_use = |known: &SitePace| known.deliveries.back().map(|delivery| delivery.time);
            let idlest = self.0.iter().min_by_key(|(_, known)| last_use(known));
            if let Some(idlest) = idlest.map(|(site, _)| site.clone()) {
                self.0.remove(&idlest);
            }
        }
        let known = self.0.entry(site).or_insert(SitePace { pace, deliveries: VecDeque::new() });
        if known.deliveries.len() == TIMED_DELIVERIES_MAX {
            known.deliveries.pop_front();
        }
        known.deliveries.push_back(TimedDelivery { member, time, finished: 0 });
    }

    /// Notes the verdicts on so many records of a delivery. That of another broker is ignored.
    pub fn note_finished(&mut self, site: &WorkerSite, member: &str, records: u64, now: Instant) {
        let Some(known) = self.0.get_mut(site).filter(|_| records > 0) else { return };
        let mut deliveries = known.deliveries.iter_mut();
        if let Some(delivery) = deliveries.find(|delivery| *delivery.member == *member) {
            delivery.finished = delivery.finished.saturating_add(records);
            known
                .pace
                .note_finished(delivery.finished, now.saturating_duration_since(delivery.time));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_workers_of_one_host_do_not_pass_for_a_fast_one() {
        let site = |group: &str| (GroupId::from(group), ClientKey::NONE);
        let stage = site("pipeline.p.s.queue");
        let mut paces = WorkerPaces::default();
        let start = Instant::now();
        assert_eq!(paces.begin_fetch(&site("jobs"), start), u32::MAX);
        for member in ["a", "b", "c"] {
            assert_eq!(paces.begin_fetch(&stage, start), 1);
            paces.note_delivery(stage.clone(), member.into(), start);
        }
        for (member, spent_ms, expected) in
            [("a", 10, 8), ("of another broker", 20, 8), ("b", 2_500, 2), ("c", 60_000, 1)]
        {
            let now = start + Duration::from_millis(spent_ms);
            paces.note_finished(&stage, member, 1, now);
            assert_eq!(paces.begin_fetch(&stage, now), expected);
        }
        for number in 0..=WORKER_PACES_MAX {
            paces.note_delivery(site(&format!("pipeline.p.{number}.queue")), "a".into(), start);
        }
        assert_eq!(paces.0.len(), WORKER_PACES_MAX);
    }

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
