//! The loop that measures the lag. It asks the source for its offsets, so the lag is known also while no fetch succeeds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::delay;
use ottla_model::{Offset, PartitionId, TimestampMs};
use tokio::time::{Instant, timeout};

use super::{CopyPlan, LinkRun, pause_after};
use crate::error::{LinkError, LinkResult};
use crate::limits::{FOLLOW_INTERVAL, HEALTH_INTERVAL, MEASURE_TIME_MAX};
use crate::source::{EARLIEST, LATEST, SourceCluster};

/// The distance between the mirrors of a plan and their source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LagMeasure {
    /// The sum of the ends of the mirrors.
    pub position: u64,
    /// The same of the source.
    pub end: u64,
    /// The offsets that the source has, and the mirrors lack.
    pub records: u64,
    /// The time for which the oldest of them has been known.
    pub waited: Duration,
    /// Whether an empty mirror has yet to continue at the log start of its source.
    pub has_unstarted_mirror: bool,
    /// Whether a partition that had a lag at the last measurement has left the plan.
    pub has_dropped_backlog: bool,
}

/// One partition on both sides.
#[derive(Clone, Copy)]
struct PartitionDistance {
    id: PartitionId,
    start: Offset,
    end: Offset,
    copied: Offset,
}

/// An end of the source that a mirror has not reached.
#[derive(Clone, Copy)]
struct AwaitedOffset {
    end: Offset,
    since: Instant,
}

#[derive(Default)]
struct LagMeter {
    awaited: BTreeMap<PartitionId, AwaitedOffset>,
}

pub async fn measure<Never>(shared: &LinkRun) -> Never {
    let mut source = SourceCluster::new(&shared.link);
    let mut plans = shared.plan.subscribe();
    let mut meter = LagMeter::default();
    let mut failing_since = None;
    drop(plans.wait_for(|plan| !plan.brokers.is_empty()).await);
    loop {
        let began = Instant::now();
        let plan = Arc::clone(&plans.borrow());
        let mut measuring = Box::pin(distances(shared, &mut source, &plan));
        let measured = match timeout(MEASURE_TIME_MAX, &mut measuring).await {
            Ok(measured) => measured,
            Err(_) => {
                shared
                    .board
                    .forget_lag("cannot measure the lag: the source does not answer".to_owned());
                measuring.await
            }
        };
        match measured {
            Ok((distances, now)) => {
                failing_since = None;
                let overtaken =
                    distances.iter().filter(|partition| partition.copied < partition.start);
                let overtaken = overtaken.map(|partition| partition.id).collect();
                shared.change_slices(|slices| slices.with_overtaken(overtaken));
                shared.board.set_lag(meter.add(&distances, began), &plan, now);
            }
            // A leader of the source moves within seconds.
            Err(error) if failing_since.get_or_insert(began).elapsed() >= HEALTH_INTERVAL => {
                shared.board.forget_lag(format!("cannot measure the lag: {error}"));
            }
            Err(error) => tracing::debug!(%error, "a link cannot measure its lag"),
        }
        delay(pause_after(began, FOLLOW_INTERVAL)).await;
    }
}

/// The partitions of a plan, and the wall-clock time.
async fn distances(
    shared: &LinkRun,
    source: &mut SourceCluster,
    plan: &CopyPlan,
) -> LinkResult<(Vec<PartitionDistance>, TimestampMs)> {
    source.know(&plan.brokers);
    if let Some(topic) = source.first_denied(&plan.missing).await? {
        return Err(LinkError::of_source(format!("it denies DESCRIBE on topic {topic}")));
    }
    // The right has returned since the plan was made. A measurement would take the topic for a deleted one.
    if let Some(topic) = source.first_shown(&plan.missing).await? {
        return Err(LinkError::of_source(format!("it shows topic {topic} again")));
    }
    let (ids, partitions): (Vec<_>, Vec<_>) =
        plan.topics.iter().flat_map(|topic| topic.partitions()).unzip();
    let starts = source.offsets(&partitions, EARLIEST).await?;
    let ends = source.offsets(&partitions, LATEST).await?;
    let local: Vec<_> = plan.topics.iter().map(|topic| Arc::clone(&topic.local)).collect();
    let mirrors = shared.mirrors()?;
    let positions = mirrors.positions(&local).await?;
    let found = ids.into_iter().zip(starts).zip(ends).filter_map(|((id, start), end)| {
        let copied = positions.get(&id)?.bounds.high_watermark;
        Some(PartitionDistance { id, start, end, copied })
    });
    Ok((found.collect(), mirrors.unrestricted().0.now()))
}

impl LagMeter {
    fn add(&mut self, distances: &[PartitionDistance], now: Instant) -> LagMeasure {
        let count = |offset: i64| offset.max(0).unsigned_abs();
        let mut earlier = std::mem::take(&mut self.awaited);
        let mut measure = LagMeasure::default();
        for &PartitionDistance { id, start, end, copied } in distances {
            let records = count(end.0.saturating_sub(start.max(copied).0));
            measure.position = measure.position.saturating_add(count(copied.0));
            measure.end = measure.end.saturating_add(count(end.max(copied).0));
            measure.records = measure.records.saturating_add(records);
            measure.has_unstarted_mirror |= copied == Offset::ZERO && start > Offset::ZERO;
            let pending = earlier.remove(&id).filter(|awaited| copied < awaited.end);
            if records > 0 {
                let awaited = pending.unwrap_or(AwaitedOffset { end, since: now });
                measure.waited = measure.waited.max(now - awaited.since);
                self.awaited.insert(id, awaited);
            }
        }
        measure.has_dropped_backlog = !earlier.is_empty();
        measure
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{PartitionIndex, TopicId};

    use super::*;

    fn distance(index: i32, copied: i64, end: i64) -> PartitionDistance {
        let id = PartitionId { topic: TopicId(1), index: PartitionIndex(index) };
        PartitionDistance { id, start: Offset::ZERO, end: Offset(end), copied: Offset(copied) }
    }

    #[test]
    fn a_partition_that_stands_ages_beside_one_that_is_always_a_little_behind() {
        let began = Instant::now();
        let mut meter = LagMeter::default();
        let mut measure = |second: i64, copied_of_second: i64| {
            let both =
                [distance(0, 100 * second, 100 * second + 5), distance(1, copied_of_second, 3)];
            meter.add(&both, began + Duration::from_secs(second as u64))
        };
        measure(0, 0);
        let later = measure(60, 0);
        assert_eq!((later.records, later.waited), (8, Duration::from_secs(60)));
        assert_eq!(measure(62, 3).waited, Duration::ZERO);
    }
}
