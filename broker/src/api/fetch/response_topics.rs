//! The topics of a response, as far as the request decides them: their order, and the partitions that get
//! an error instead of records. None of them is a slice of the request's frame.

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use ottla_control_api::view::TopicInfo;
use ottla_model::Offset;
use ottla_storage::read::{FetchPartition, FetchPartitions, FetchedPartition, IsolationLevel};
use ottla_wire::fetch_response::{FetchTopic as TopicResponse, PartitionResponse};

use crate::context::Context;
use crate::errors::{self, NamedBy};
use crate::fetch_sessions::{TopicReference, WantedPartition};
use crate::routing::departures::Departures;
use crate::{limits, topics};

/// The frame's header and the fields of the response itself.
const RESPONSE_FIELDS_BYTES: usize = 32;
/// The fields of a topic in a response without its name: an id, two lengths, tagged fields.
const TOPIC_FIELDS_BYTES: usize = 28;
/// The fields of a partition in a response without its records.
const PARTITION_FIELDS_BYTES: usize = 48;

/// The topics and the refused partitions of a response, in the order of its request.
#[derive(Default)]
pub(super) struct ResponseTopics {
    topics: Vec<NamedTopic>,
    /// Partitions that are not read: position in the request, index, error. In order of position.
    refused: Vec<(usize, i32, Kafka)>,
}

struct NamedTopic {
    name: ResolvedTopic,
    /// The number of its partitions in the request.
    partitions: u32,
}

enum ResolvedTopic {
    Known(Arc<TopicInfo>),
    /// Name or id, as in the request.
    Unknown(Box<(Bytes, u128)>),
}

impl ResponseTopics {
    /// Those of a request, and its partitions to read.
    pub fn new<'a>(
        context: &Context,
        named_by: NamedBy,
        departures: &Departures,
        requested: impl Iterator<Item = (TopicReference<'a>, WantedPartition)>,
    ) -> (Self, FetchPartitions) {
        let (mut response, mut partitions) = (Self::default(), FetchPartitions::default());
        let mut current = None;
        for (position, (named, wanted)) in requested.enumerate() {
            let (_, topic) = match current.take_if(|(last, _)| *last == named) {
                Some(current) => current,
                None => (named, response.add_topic(context, named_by, named)),
            };
            let read = topic.as_ref().map_err(|error| *error);
            match read.and_then(|topic| partition_to_read(topic, departures, wanted)) {
                Ok(read) => partitions.push(read),
                Err(error) => response.refused.push((position, wanted.index, error)),
            }
            if let Some(topic) = response.topics.last_mut() {
                topic.partitions += 1;
            }
            current = Some((named, topic));
        }
        response.topics.shrink_to_fit();
        partitions.shrink_to_fit();
        (response, partitions)
    }

    /// Adds a topic without partitions, and looks it up.
    fn add_topic(
        &mut self,
        context: &Context,
        named_by: NamedBy,
        named: TopicReference<'_>,
    ) -> Result<Arc<TopicInfo>, Kafka> {
        let topic = match named_by {
            NamedBy::Id => topics::by_id(&context.view, named.id),
            NamedBy::Name => topics::by_name(&context.view, named.name),
        };
        let name = match &topic {
            Ok(topic) => ResolvedTopic::Known(Arc::clone(topic)),
            Err(_) => {
                let name = Bytes::copy_from_slice(named.name.as_bytes());
                ResolvedTopic::Unknown(Box::new((name, named.id.as_u128())))
            }
        };
        self.topics.push(NamedTopic { name, partitions: 0 });
        topic
    }

    /// Whether a partition is refused.
    pub fn has_errors(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Bytes in memory, the partitions to read included.
    pub fn bytes(&self, partitions: &FetchPartitions) -> usize {
        let unknown = self.topics.iter().map(|topic| match &topic.name {
            ResolvedTopic::Known(_) => 0,
            ResolvedTopic::Unknown(name) => size_of::<(Bytes, u128)>() + name.0.len(),
        });
        partitions.waiting_bytes()
            + self.topics.capacity() * size_of::<NamedTopic>()
            + unknown.sum::<usize>()
            + self.refused.capacity() * size_of::<(usize, i32, Kafka)>()
    }

    /// An upper bound on the bytes of the response without its records: encoded, and as a structure
    /// when that is large.
    pub fn overhead_bytes(&self) -> usize {
        let (mut encoded, mut structure) = (RESPONSE_FIELDS_BYTES, 0);
        for topic in &self.topics {
            let partitions = topic.partitions as usize;
            let name = match &topic.name {
                ResolvedTopic::Known(topic) => topic.name.as_str().len(),
                ResolvedTopic::Unknown(name) => name.0.len(),
            };
            encoded += TOPIC_FIELDS_BYTES + name + partitions * PARTITION_FIELDS_BYTES;
            // Only unknown names are long, and they are moved into it.
            structure += size_of::<TopicResponse>() + partitions * size_of::<PartitionResponse>();
        }
        encoded + limits::counted_structure(structure)
    }

    /// The topics of the response. `fetched` has one result for each partition of `requested`.
    pub fn response(
        self,
        requested: &FetchPartitions,
        fetched: Vec<FetchedPartition>,
        named_by: NamedBy,
        isolation: IsolationLevel,
    ) -> Vec<TopicResponse> {
        let mut refused = self.refused.into_iter().peekable();
        let mut fetched = requested.iter().map(|read| read.partition.index.0).zip(fetched);
        let mut position = 0;
        let topics = self.topics.into_iter().map(|topic| {
            let partitions = (0..topic.partitions).filter_map(|_| {
                let refusal = refused.next_if(|(at, ..)| *at == position);
                position += 1;
                match refusal {
                    Some((_, index, error)) => Some(refused_partition(index, error)),
                    None => {
                        let (index, fetched) = fetched.next()?;
                        Some(partition_response(index, fetched, named_by, isolation))
                    }
                }
            });
            let partitions = partitions.collect();
            let (name, id) = match topic.name {
                ResolvedTopic::Known(topic) => {
                    (Bytes::copy_from_slice(topic.name.as_str().as_bytes()), topic.id.0)
                }
                ResolvedTopic::Unknown(name) => *name,
            };
            TopicResponse { name, id, partitions }
        });
        topics.collect()
    }
}

fn partition_to_read(
    topic: &TopicInfo,
    departures: &Departures,
    wanted: WantedPartition,
) -> Result<FetchPartition, Kafka> {
    let partition = topics::partition(topic, wanted.index)?;
    if departures.include(topic, wanted.index) {
        return Err(Kafka::NotLeaderOrFollower);
    }
    errors::leader_epoch(wanted.leader_epoch)?;
    Ok(FetchPartition {
        partition,
        offset: Offset(wanted.offset),
        max_bytes: usize::try_from(wanted.max_bytes).unwrap_or(0),
    })
}

fn refused_partition(index: i32, error: Kafka) -> PartitionResponse {
    PartitionResponse {
        index,
        error_code: error.code(),
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        lists_aborted: true,
        preferred_read_replica: -1,
        records: Vec::new(),
    }
}

fn partition_response(
    index: i32,
    fetched: FetchedPartition,
    named_by: NamedBy,
    isolation: IsolationLevel,
) -> PartitionResponse {
    if let Some(error) = &fetched.error {
        let refused = refused_partition(index, errors::read(error, named_by));
        return PartitionResponse { lists_aborted: false, ..refused };
    }
    PartitionResponse {
        index,
        error_code: 0,
        high_watermark: fetched.bounds.high_watermark.0,
        last_stable_offset: fetched.bounds.last_stable.0,
        log_start_offset: fetched.bounds.log_start.0,
        lists_aborted: isolation == IsolationLevel::ReadCommitted,
        preferred_read_replica: -1,
        records: fetched.records.pieces,
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::fetch_response::{self, FetchResponse};

    use super::*;

    #[test]
    fn a_response_is_no_longer_than_its_reservation() {
        let example = |topics: usize, partitions: u32| {
            let name = |n: usize| ResolvedTopic::Unknown(Box::new((vec![7; n % 300].into(), 7)));
            let topics = (0..topics).map(|n| NamedTopic { name: name(n), partitions });
            let refused = |at| (at, 7, Kafka::UnknownTopicOrPartition);
            let topics: Vec<_> = topics.collect();
            let refused = (0..topics.len() * partitions as usize).map(refused).collect();
            ResponseTopics { topics, refused }
        };
        for (topics, partitions) in [(0, 0), (1, 1), (1, 1_000), (1_000, 1), (300, 30)] {
            let reserved = example(topics, partitions).overhead_bytes();
            let none = FetchPartitions::default();
            let topics = example(topics, partitions).response(
                &none,
                Vec::new(),
                NamedBy::Name,
                IsolationLevel::ReadUncommitted,
            );
            let response = FetchResponse { topics, ..FetchResponse::default() };
            for version in fetch_response::VERSION_MIN..=fetch_response::VERSION_MAX {
                let encoded: usize = response.encode(version).iter().map(Bytes::len).sum();
                assert!(encoded + 9 <= reserved, "{encoded} of {reserved} in version {version}");
            }
        }
    }
}
