//! The fields that ShareFetch and ShareAcknowledge have in common.

use std::collections::BTreeMap;

use kafka_protocol::messages::GroupId as KafkaGroupId;
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{AcknowledgeType, Acknowledgement};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};
use ottla_service::share::limits::ACKNOWLEDGED_RANGES_MAX;
use ottla_service::{ClientName, ServiceError, ServiceErrorKind, ShareRequest};
use uuid::Uuid;

use crate::request::text::{optional_text, text};

/// The first version that renews locks, and has a strict record limit.
pub(super) const RENEWALS_FROM: i16 = 2;

pub(super) const fn invalid(message: &'static str) -> ServiceError {
    ServiceError::fixed(ServiceErrorKind::InvalidRequest, message)
}

pub(super) fn partition_id(topic: Uuid, index: i32) -> PartitionId {
    PartitionId { topic: TopicId(topic.as_u128()), index: PartitionIndex(index) }
}

/// Collects the partitions of a request.
pub(super) struct ShareRequestBuilder {
    pub request: ShareRequest,
    may_renew: bool,
    ranges_left: usize,
}

impl ShareRequestBuilder {
    pub fn new(
        group: &Option<KafkaGroupId>,
        member: &Option<StrBytes>,
        epoch: i32,
        may_renew: bool,
    ) -> Result<Self, ServiceError> {
        let request = ShareRequest {
            group: ClientName(text(
                &group.as_ref().ok_or(invalid("The request has no group id."))?.0,
            )),
            member: optional_text(member).unwrap_or_default(),
            epoch,
            partitions: BTreeMap::new(),
            forgotten: Vec::new(),
            fetch: None,
        };
        Ok(Self { request, may_renew, ranges_left: ACKNOWLEDGED_RANGES_MAX })
    }

    /// Adds a partition with the first offset, the last offset and the types of each of its batches.
    pub fn add<'a>(
        &mut self,
        id: PartitionId,
        mut batches: impl Iterator<Item = (i64, i64, &'a [i8])>,
    ) {
        let before = self.request.partitions.remove(&id).unwrap_or(Ok(Vec::new()));
        let all = before.and_then(|mut all| {
            batches.try_for_each(|batch| self.append(&mut all, batch)).map(|()| all)
        });
        self.request.partitions.insert(id, all);
    }

    fn append(
        &mut self,
        all: &mut Vec<Acknowledgement>,
        (first, last, types): (i64, i64, &[i8]),
    ) -> Result<(), ServiceError> {
        let from = all.last().map_or(0, |(offsets, _)| offsets.end.0);
        if first < from || !(first..i64::MAX).contains(&last) {
            return Err(invalid("The offsets of the acknowledgements do not ascend."));
        }
        let each = match types.len() as i64 {
            1 => last - first + 1,
            count if count == last - first + 1 => 1,
            _ => return Err(invalid("An acknowledgement needs one type, or one for each offset.")),
        };
        for (number, start) in types.iter().zip((first..=last).map(Offset)) {
            let verdict = match number {
                // 0: the offset has no record.
                0 | 1 => AcknowledgeType::Accept,
                2 => AcknowledgeType::Release,
                3 => AcknowledgeType::Reject,
                4 if self.may_renew => AcknowledgeType::Renew,
                _ => {
                    return Err(invalid(
                        "The type of an acknowledgement is not allowed in this request.",
                    ));
                }
            };
            match all.last_mut() {
                Some((offsets, same)) if (offsets.end, *same) == (start, verdict) => {
                    offsets.end = start.plus(each)
                }
                _ if self.ranges_left == 0 => {
                    return Err(invalid("The request has too many acknowledgements."));
                }
                _ => {
                    self.ranges_left -= 1;
                    all.push((start..start.plus(each), verdict));
                }
            }
        }
        Ok(())
    }
}
