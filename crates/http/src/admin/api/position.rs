//! Positions in the partitions of a topic, for reads and for resets.

use ottla_control_api::{PartitionBounds, TimestampQuery};
use ottla_model::TimestampMs;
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

/// The offset of a position in each of these partitions, within their bounds.
pub(super) async fn seek(
    (service, caller): (&Service, &Caller),
    (topic, partitions): (&str, &[(i32, PartitionBounds)]),
    (kind, at): (SeekKind, Option<u64>),
) -> ApiResult<Vec<i64>> {
    let at = match (kind, at) {
        (SeekKind::Start | SeekKind::End, None) => 0,
        (SeekKind::Last | SeekKind::Offset | SeekKind::Time, Some(at)) => {
            i64::try_from(at).unwrap_or(i64::MAX)
        }
        _ => {
            return Err(ApiError::invalid(
                "`at` goes with the positions last, offset and time, and with no other",
            ));
        }
    };
    let mut by_time = Vec::new();
    if kind == SeekKind::Time {
        let target = Some(OffsetTarget::Timestamp(TimestampQuery::AtOrAfter(TimestampMs(at))));
        let wanted =
            vec![PartitionsOf::new(topic, partitions.iter().map(|(index, _)| (*index, target)))];
        by_time = service
            .list_offsets(caller, wanted, IsolationLevel::ReadUncommitted, OPERATION_TIME_MAX)
            .await
            .concat();
    }
    let offsets = partitions.iter().enumerate().map(|(place, (_, bounds))| {
        let (start, end) = (bounds.log_start.0, bounds.high_watermark.0);
        let offset = match kind {
            SeekKind::Start => start,
            SeekKind::End => end,
            SeekKind::Last => bounds.last_stable.0.saturating_sub(at),
            SeekKind::Offset => at,
            SeekKind::Time => by_time[place]?.map_or(end, |(offset, _)| offset.0),
        };
        Ok(offset.min(end).max(start))
    });
    offsets.collect()
}
