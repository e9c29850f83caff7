//! Fetches from the source. They have no session, and so no state that an error could spoil.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest};
use ottla_client::kafka::topic_name;
use ottla_model::{Offset, ProducerId};
use ottla_wire::batch::{self, BatchHeader};
use ottla_wire::batch_error::BatchError;
use ottla_wire::fetched::end_of;
use tokio::time::Instant;

use super::{
    EARLIEST, SourceCluster, SourceConnection, SourcePartition, check_source_code, legacy,
};
use crate::error::{LinkError, LinkResult};
use crate::limits::{CONVERTED_BYTES, PARTITION_BYTES, THROTTLE_MAX};

/// The first version that names topics by their ids.
const WITH_IDS: i16 = 13;

/// The terms of a whole fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchTerms {
    pub bytes_max: usize,
    pub wait: Duration,
    pub is_committed_only: bool,
}

/// A partition to fetch.
#[derive(Clone, Debug)]
pub struct SourceFetch {
    pub partition: SourcePartition,
    pub offset: Offset,
}

/// The response for one partition.
#[derive(Clone, Debug, Default)]
pub struct SourcePart {
    pub error_code: i16,
    pub log_start: Offset,
    pub last_stable: Offset,
    pub high_watermark: Offset,
    /// Batches, of which the last may be cut.
    pub records: Bytes,
    /// The producer and the first offset of each aborted transaction.
    pub aborted: Vec<(i64, i64)>,
    /// Whether the leader's log has the copied records, although its high watermark is below their end.
    pub is_held_back: bool,
}

/// The whole batches of a response, up to the first error. Messages of the old formats become batches, as far as
/// [`CONVERTED_BYTES`] allows: the next fetch has the rest.
pub fn whole_batches(
    records: &Bytes,
) -> impl Iterator<Item = Result<(BatchHeader, Bytes), String>> {
    let mut rest = records.clone();
    let mut converted_bytes = 0;
    std::iter::from_fn(move || {
        // Only a success puts the further bytes back.
        let mut bytes = std::mem::take(&mut rest);
        if legacy::is_legacy(&bytes) {
            if converted_bytes >= CONVERTED_BYTES {
                return None;
            }
            let converted = match legacy::convert(&bytes)? {
                Ok(converted) => converted,
                Err(reason) => return Some(Err(reason)),
            };
            converted_bytes += converted.plain_bytes;
            rest = bytes.split_off(converted.length);
            let header = batch::parse(&converted.batch).expect("the conversion has built it");
            return Some(Ok((header, converted.batch)));
        }
        match batch::parse(&bytes) {
            Ok(header) => {
                rest = bytes.split_off(header.length as usize);
                Some(Ok((header, bytes)))
            }
            Err(BatchError::Empty | BatchError::Truncated { .. }) => None,
            Err(error) => Some(Err(error.to_string())),
        }
    })
}

impl SourcePart {
    pub fn batches(&self) -> impl Iterator<Item = Result<(BatchHeader, Bytes), String>> {
        whole_batches(&self.records)
    }
}

impl SourceConnection {
    /// Returns a part for each partition, or none if a quota has refused the fetch. Those of one topic follow each other.
    pub async fn fetch(
        &mut self,
        wanted: &[SourceFetch],
        terms: FetchTerms,
    ) -> LinkResult<Vec<SourcePart>> {
        let has_ids = wanted.iter().all(|one| !one.partition.topic.id.is_nil());
        let version = self.version::<FetchRequest>(11..=WITH_IDS - i16::from(!has_ids))?;
        let response = self.call(version..=version, &request(wanted, terms, version)).await?;
        check_source_code("cannot fetch", response.error_code)?;
        if response.throttle_time_ms > 0 {
            let pause = Duration::from_millis(response.throttle_time_ms.unsigned_abs().into());
            self.throttled_until = Some(Instant::now() + pause.min(THROTTLE_MAX));
            if response.responses.is_empty() {
                return Ok(Vec::new());
            }
        }
        let mut found = BTreeMap::new();
        for topic in &response.responses {
            let key = (topic.topic_id, topic.topic.as_str());
            found.extend(topic.partitions.iter().map(|one| ((key, one.partition_index), one)));
        }
        let part_of = |SourceFetch { partition, .. }: &SourceFetch| {
            let topic = &partition.topic;
            let key = if version >= WITH_IDS {
                (topic.id, "")
            } else {
                (Default::default(), &*topic.name)
            };
            let missing = || LinkError::of_source(format!("a response lacks {partition}"));
            let data = found.get(&(key, partition.index)).ok_or_else(missing)?;
            let aborted = data.aborted_transactions.iter().flatten();
            Ok(SourcePart {
                error_code: data.error_code,
                log_start: Offset(data.log_start_offset.max(0)),
                last_stable: Offset(data.last_stable_offset),
                high_watermark: Offset(data.high_watermark),
                records: data.records.clone().unwrap_or_default(),
                aborted: aborted.map(|one| (one.producer_id.0, one.first_offset)).collect(),
                is_held_back: false,
            })
        };
        let mut parts: Vec<SourcePart> = wanted.iter().map(part_of).collect::<LinkResult<_>>()?;
        if version < WITH_IDS {
            self.refuse_recreated(wanted, &mut parts).await?;
        }
        Ok(parts)
    }

    /// A fetch by name can return the records of a later topic with that name.
    async fn refuse_recreated(
        &mut self,
        wanted: &[SourceFetch],
        parts: &mut [SourcePart],
    ) -> LinkResult<()> {
        let has_records = |part: &SourcePart| !part.records.is_empty();
        let served = wanted.iter().zip(&*parts).filter(|(_, part)| has_records(part));
        let mut names: Vec<&str> = served.map(|(one, _)| &*one.partition.topic.name).collect();
        names.sort_unstable();
        names.dedup();
        if names.is_empty() {
            return Ok(());
        }
        let present = self.metadata(Some(&names)).await?.topics;
        for (one, part) in wanted.iter().zip(parts).filter(|(_, part)| has_records(part)) {
            let topic = &one.partition.topic;
            if present.get(&topic.name).is_none_or(|now| now.id != topic.id) {
                *part = SourcePart {
                    error_code: ResponseError::UnknownTopicId.code(),
                    ..Default::default()
                };
            }
        }
        Ok(())
    }
}

impl SourceCluster {
    /// Reads the decided records of one partition, without a wait.
    pub async fn read(&mut self, wanted: SourceFetch, bytes_max: usize) -> LinkResult<SourcePart> {
        let terms = FetchTerms { bytes_max, wait: Duration::ZERO, is_committed_only: true };
        self.read_one(wanted, terms).await
    }

    /// Reads the first batch from an offset on, whether it is decided or not.
    pub async fn read_uncommitted(&mut self, wanted: SourceFetch) -> LinkResult<SourcePart> {
        self.read_one(
            wanted,
            FetchTerms { bytes_max: 1, wait: Duration::ZERO, is_committed_only: false },
        )
        .await
    }

    async fn read_one(&mut self, wanted: SourceFetch, terms: FetchTerms) -> LinkResult<SourcePart> {
        let part = self.read_all(std::slice::from_ref(&wanted), terms).await?.remove(0);
        check_source_code(wanted.partition, part.error_code).map(|()| part)
    }

    /// Reads partitions that have the same leader. It waits for the link's quota.
    pub async fn read_all(
        &mut self,
        wanted: &[SourceFetch],
        terms: FetchTerms,
    ) -> LinkResult<Vec<SourcePart>> {
        let mut connection = self.take(Some(wanted[0].partition.leader())).await?;
        loop {
            let parts = connection.fetch(wanted, terms).await?;
            if !parts.is_empty() {
                self.give_back(connection);
                return Ok(parts);
            }
        }
    }

    /// The producers whose last batch between two offsets has records of a transaction.
    pub async fn open_producers(
        &mut self,
        partition: &SourcePartition,
        offsets: Range<Offset>,
    ) -> LinkResult<BTreeSet<ProducerId>> {
        let starts = self.offsets(std::slice::from_ref(partition), EARLIEST).await?;
        let mut offset = starts.into_iter().fold(offsets.start, Offset::max);
        let mut producers = BTreeSet::new();
        while offset < offsets.end {
            let wanted = SourceFetch { partition: partition.clone(), offset };
            let part = self.read(wanted, PARTITION_BYTES).await?;
            let before = offset;
            for batch in part.batches() {
                let (header, _) = batch.map_err(LinkError::of_source)?;
                offset = offset.max(Offset(end_of(&header)));
                let producer = ProducerId(header.producer_id);
                if header.base_offset >= offsets.end.0 {
                    break;
                } else if header.is_control() {
                    producers.remove(&producer);
                } else if header.is_transactional() && header.record_count != 0 {
                    producers.insert(producer);
                }
            }
            if offset == before {
                return Err(LinkError::of_source(format!("{partition} has no batch at {offset}")));
            }
        }
        Ok(producers)
    }
}

fn request(wanted: &[SourceFetch], terms: FetchTerms, version: i16) -> FetchRequest {
    let partition = |one: &SourceFetch| {
        FetchPartition::default()
            .with_partition(one.partition.index)
            .with_fetch_offset(one.offset.0)
            .with_partition_max_bytes(terms.bytes_max.min(PARTITION_BYTES) as i32)
    };
    let topics =
        wanted.chunk_by(|a, b| a.partition.topic.name == b.partition.topic.name).map(|same| {
            let topic = FetchTopic::default().with_partitions(same.iter().map(partition).collect());
            match version >= WITH_IDS {
                true => topic.with_topic_id(same[0].partition.topic.id),
                false => topic.with_topic(topic_name(&same[0].partition.topic.name)),
            }
        });
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(terms.wait.as_millis() as i32)
        .with_min_bytes(1)
        .with_max_bytes(terms.bytes_max as i32)
        .with_isolation_level(terms.is_committed_only.into())
        .with_session_epoch(-1)
        .with_topics(topics.collect())
}
