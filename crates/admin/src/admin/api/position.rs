//! Positions in the partitions of a topic, for reads and for resets.

use ottla_control_api::{PartitionBounds, TimestampQuery};
use ottla_model::TimestampMs;
use ottla_model::position::Position;
use ottla_service::{Caller, IsolationLevel, OffsetTarget, PartitionsOf, Service};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ApiError, ApiResult};
use crate::limits::OPERATION_TIME_MAX;

/// `last`, `offset` and `time` need the parameter `at`.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum SeekKind {
    #[default]
    Start,
    End,
    Last,
    Offset,
    Time,
}

impl SeekKind {
    /// The position with its parameter.
    pub fn position(self, at: Option<u64>) -> ApiResult<Position> {
        match (self, at.map(|at| i64::try_from(at).unwrap_or(i64::MAX))) {
            (Self::Start, None) => Ok(Position::Start),
            (Self::End, None) => Ok(Position::End),
            (Self::Last, Some(count)) => Ok(Position::BeforeEnd(count)),
            (Self::Offset, Some(offset)) => Ok(Position::Offset(offset)),
            (Self::Time, Some(ms)) => Ok(Position::Time(TimestampMs(ms))),
            _ => Err(ApiError::invalid(
                "`at` and `untilAt` go with the positions last, offset and time, and with no other",
            )),
        }
    }
}

/// The first record of each partition that is as late as a position, if that is a time.
pub(super) async fn offsets_by_time(
    (service, caller): (&Service, &Caller),
    (topic, partitions): (&str, &[(i32, PartitionBounds)]),
    position: Position,
) -> ApiResult<Vec<Option<i64>>> {
    let Position::Time(time) = position else { return Ok(vec![None; partitions.len()]) };
    let target = Some(OffsetTarget::Timestamp(TimestampQuery::AtOrAfter(time)));
    let wanted =
        vec![PartitionsOf::new(topic, partitions.iter().map(|(index, _)| (*index, target)))];
    let found =
        service.list_offsets(caller, wanted, IsolationLevel::ReadUncommitted, OPERATION_TIME_MAX);
    found.await.into_iter().flatten().map(|found| Ok(found?.map(|(offset, _)| offset.0))).collect()
}

/// The offset at which a read of committed records begins in each of these partitions.
pub(super) async fn seek(
    broker: (&Service, &Caller),
    (topic, partitions): (&str, &[(i32, PartitionBounds)]),
    position: Position,
) -> ApiResult<Vec<i64>> {
    let by_time = offsets_by_time(broker, (topic, partitions), position).await?;
    let offsets = partitions.iter().zip(by_time).map(|((_, bounds), by_time)| {
        // The last records are the last ones that it can read.
        let is_from_end = matches!(position, Position::BeforeEnd(_));
        let end = if is_from_end { bounds.last_stable } else { bounds.high_watermark };
        position.within(&(bounds.log_start.0..end.0), by_time).min(end.0).max(bounds.log_start.0)
    });
    Ok(offsets.collect())
}
