//! The offsets and sizes of the source's partitions.

use std::collections::BTreeMap;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, DescribeLogDirsRequest, ListOffsetsRequest};
use ottla_client::kafka::topic_name;
pub use ottla_client::topics::{EARLIEST, LATEST};
use ottla_model::Offset;

use super::{SourceCluster, SourceConnection, SourcePartition, check_source_code};
use crate::error::{LinkError, LinkResult};

impl SourceConnection {
    /// The offset of each partition at [`EARLIEST`] or [`LATEST`]. Those of one topic follow each other.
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
            (found.offset >= 0).then_some(Offset(found.offset)).ok_or_else(missing)
        };
        Ok(partitions.iter().map(offset_of).collect())
    }
}

impl SourceCluster {
    /// The offset of each partition at [`EARLIEST`] or [`LATEST`], from its leader.
    pub async fn offsets(
        &mut self,
        partitions: &[SourcePartition],
        time: i64,
    ) -> LinkResult<Vec<Offset>> {
        let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (place, partition) in partitions.iter().enumerate() {
            by_leader.entry(partition.leader()).or_default().push(place);
        }
        let mut offsets = vec![Offset::ZERO; partitions.len()];
        for (leader, places) in by_leader {
            let led: Vec<_> = places.iter().map(|place| partitions[*place].clone()).collect();
            let mut connection = self.take(Some(leader)).await?;
            let found = connection.offsets(&led, time).await?;
            self.give_back(connection);
            for (place, offset) in places.into_iter().zip(found) {
                offsets[place] = offset?;
            }
        }
        Ok(offsets)
    }

    /// The bytes of one replica of each topic. A link that may not describe the cluster gets none.
    pub async fn topic_bytes(&mut self) -> LinkResult<BTreeMap<String, u64>> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let mut largest: BTreeMap<String, BTreeMap<i32, u64>> = BTreeMap::new();
        for broker in self.brokers.clone().into_keys() {
            let directories = self.call(Some(broker), 1..=4, &request).await?.results;
            for topic in directories.iter().flat_map(|directory| &directory.topics) {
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
