//! The offsets and sizes of the source's partitions.

use std::collections::BTreeMap;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    BrokerId, DescribeLogDirsRequest, DescribeLogDirsResponse, ListOffsetsRequest,
    OffsetForLeaderEpochRequest,
};
use ottla_client::kafka::topic_name;
pub use ottla_client::topics::{EARLIEST, LATEST};
use ottla_model::Offset;

use super::{SourceCluster, SourceConnection, SourcePartition, check_source_code};
use crate::error::{LinkError, LinkResult};

impl SourceConnection {
    /// The offset of each partition at [`EARLIEST`], at [`LATEST`] or at a time. It is -1 if no record is that new.
    pub async fn offsets(
        &mut self,
        partitions: &[SourcePartition],
        time: i64,
    ) -> LinkResult<Vec<LinkResult<Offset>>> {
        let wanted = |one: &SourcePartition| {
            ListOffsetsPartition::default().with_partition_index(one.index).with_timestamp(time)
        };
        let mut by_topic: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for partition in partitions {
            by_topic.entry(&partition.topic.name).or_default().push(wanted(partition));
        }
        let topics = by_topic.into_iter().map(|(name, partitions)| {
            ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        });
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(topics.collect());
        let response = self.call(5..=7, &request).await?;
        let mut found = BTreeMap::new();
        for topic in &response.topics {
            let partitions = topic.partitions.iter();
            found.extend(partitions.map(|one| ((topic.name.as_str(), one.partition_index), one)));
        }
        let offset_of = |partition: &SourcePartition| {
            let missing = || LinkError::of_source(format!("{partition} has no offset"));
            let found =
                found.get(&(&*partition.topic.name, partition.index)).ok_or_else(missing)?;
            check_source_code(partition, found.error_code)?;
            (found.offset >= 0 || time >= 0).then_some(Offset(found.offset)).ok_or_else(missing)
        };
        Ok(partitions.iter().map(offset_of).collect())
    }

    /// The offset at which a leader epoch ends in the leader's log, for each partition for which the source tells it. It can
    /// be above the high watermark.
    pub async fn epoch_ends(
        &mut self,
        wanted: &[(SourcePartition, i32)],
    ) -> LinkResult<Vec<Option<Offset>>> {
        let mut by_topic: BTreeMap<&str, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
        for (partition, epoch) in wanted {
            let asked = OffsetForLeaderPartition::default()
                .with_partition(partition.index)
                .with_leader_epoch(*epoch);
            by_topic
                .entry(&partition.topic.name)
                .or_default()
                .push(asked.with_current_leader_epoch(-1));
        }
        let topics = by_topic.into_iter().map(|(name, partitions)| {
            OffsetForLeaderTopic::default().with_topic(topic_name(name)).with_partitions(partitions)
        });
        let request = OffsetForLeaderEpochRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_topics(topics.collect());
        let response = self.call(3..=4, &request).await?;
        let mut found = BTreeMap::new();
        for topic in &response.topics {
            let ends =
                topic.partitions.iter().filter(|end| end.error_code == 0 && end.end_offset >= 0);
            found.extend(
                ends.map(|end| ((topic.topic.as_str(), end.partition), Offset(end.end_offset))),
            );
        }
        Ok(wanted
            .iter()
            .map(|(partition, _)| found.get(&(&*partition.topic.name, partition.index)).copied())
            .collect())
    }
}

/// The partitions of one leader, and the time to look up.
struct LedPartitions {
    partitions: Vec<SourcePartition>,
    time: i64,
}

async fn led_offsets(
    mut connection: SourceConnection,
    led: LedPartitions,
) -> LinkResult<(SourceConnection, Vec<LinkResult<Offset>>)> {
    let offsets = connection.offsets(&led.partitions, led.time).await?;
    Ok((connection, offsets))
}

async fn log_directories(
    mut connection: SourceConnection,
    (): (),
) -> LinkResult<(SourceConnection, DescribeLogDirsResponse)> {
    let response =
        connection.call(1..=4, &DescribeLogDirsRequest::default().with_topics(None)).await?;
    Ok((connection, response))
}

impl SourceCluster {
    /// The same as [`SourceConnection::offsets`], from the leader of each partition.
    pub async fn offsets(
        &mut self,
        partitions: &[SourcePartition],
        time: i64,
    ) -> LinkResult<Vec<Offset>> {
        let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (place, partition) in partitions.iter().enumerate() {
            by_leader.entry(partition.leader()).or_default().push(place);
        }
        let work = by_leader.iter().map(|(leader, places)| {
            let partitions = places.iter().map(|place| partitions[*place].clone()).collect();
            (*leader, LedPartitions { partitions, time })
        });
        let work = work.collect();
        let found = self.at_brokers(work, led_offsets).await?;
        let mut offsets = vec![Offset::ZERO; partitions.len()];
        for (places, found) in by_leader.into_values().zip(found) {
            for (place, offset) in places.into_iter().zip(found) {
                offsets[place] = offset?;
            }
        }
        Ok(offsets)
    }

    /// The bytes of one replica of each topic. A link that may not describe the cluster gets none.
    pub async fn topic_bytes(&mut self) -> LinkResult<BTreeMap<String, u64>> {
        let brokers = self.brokers.keys().map(|broker| (*broker, ())).collect();
        let mut largest: BTreeMap<String, BTreeMap<i32, u64>> = BTreeMap::new();
        for response in self.at_brokers(brokers, log_directories).await? {
            for topic in response.results.iter().flat_map(|directory| &directory.topics) {
                let partitions = largest.entry(topic.name.to_string()).or_default();
                for partition in &topic.partitions {
                    let bytes = partitions.entry(partition.partition_index).or_default();
                    *bytes = partition.partition_size.max(0).unsigned_abs().max(*bytes);
                }
            }
        }
        let sum = |sizes: BTreeMap<i32, u64>| sizes.into_values().fold(0, u64::saturating_add);
        Ok(largest.into_iter().map(|(topic, sizes)| (topic, sum(sizes))).collect())
    }
}
