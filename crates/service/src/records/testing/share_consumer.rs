//! A member of a share group.
//!
//! A poll locks its records. Those that are not acknowledged within the group's lock duration are delivered again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ottla_format::command::{AcknowledgeType, Acknowledgement, AcquiredRange, GroupKind};
use ottla_model::{Offset, PartitionId};
use ottla_wire::fetched_batches::FetchedBatches;
use tokio::time::Instant;

use super::ConsumedRecord;
use super::member::LocalMember;
use super::record::{DECODED_BYTES, DecodedRecords, POLL_BYTES, PartitionBatches};
use super::retry::{RETRY_PAUSE, is_transient};
use crate::service::{
    Caller, ClientChannel, FetchOptions, Service, ServiceError, ServiceErrorKind as Kind,
    ShareFetchOptions, ShareReply, ShareRequest,
};

/// The epochs of the first and the last request of a session.
const OPENS: i32 = 0;
const CLOSES: i32 = -1;

type AcknowledgementsByPartition = BTreeMap<PartitionId, Vec<Acknowledgement>>;

/// A record that a member has acquired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedRecord {
    /// The record.
    pub record: ConsumedRecord,
    /// The number of this delivery, from 1.
    pub delivery_count: u16,
}

/// Acquires and acknowledges records. The group's configs say where it starts, and which records it sees.
pub struct ShareConsumer {
    member: LocalMember,
    channel: ClientChannel,
    /// That of the next request in its session.
    epoch: i32,
    in_session: BTreeSet<PartitionId>,
    /// Acquired offsets without a record. The next request accepts them.
    gaps: AcknowledgementsByPartition,
    /// Acquired records that no poll has returned yet.
    undecoded: VecDeque<AcquiredBatches>,
}

/// The batches of one partition, with the acquired offsets in them.
struct AcquiredBatches {
    source: PartitionBatches,
    ranges: Vec<AcquiredRange>,
}

/// The part of an acquisition that one poll returns.
#[derive(Default)]
struct DecodedPart {
    records: Vec<SharedRecord>,
    /// Its acquired offsets without a record.
    gaps: Vec<(PartitionId, Acknowledgement)>,
    rest: VecDeque<AcquiredBatches>,
}

impl ShareConsumer {
    /// A consumer of topics. It joins the group with its first poll.
    pub fn new(service: &Service, caller: Caller, group: &str, topics: &[&str]) -> Self {
        Self {
            channel: service.open_channel(&caller),
            member: LocalMember::new(service, caller, GroupKind::Share, group, topics),
            epoch: OPENS,
            in_session: BTreeSet::new(),
            gaps: AcknowledgementsByPartition::new(),
            undecoded: VecDeque::new(),
        }
    }

    /// Acquires at most `records_max` records, or none after `wait`. Very large ones are divided among several polls.
    ///
    /// # Errors
    /// Without a right, or for a damaged batch.
    pub async fn poll(
        &mut self,
        records_max: u32,
        wait: Duration,
    ) -> Result<Vec<SharedRecord>, ServiceError> {
        let deadline = Instant::now() + wait;
        loop {
            let records = match self.poll_once(records_max, deadline).await {
                Err(error) if is_transient(error.kind) || is_session_lost(error.kind) => {
                    ottla_env::delay(RETRY_PAUSE).await;
                    Vec::new()
                }
                polled => polled?,
            };
            if !records.is_empty() || Instant::now() >= deadline {
                return Ok(records);
            }
        }
    }

    /// Stores verdicts on acquired records.
    ///
    /// # Errors
    /// When one may not be stored, for example because its lock has ended. That record may be delivered again.
    pub async fn acknowledge(
        &mut self,
        verdicts: &[(&SharedRecord, AcknowledgeType)],
    ) -> Result<(), ServiceError> {
        let by_place = verdicts.iter().map(|(SharedRecord { record, .. }, verdict)| {
            ((record.partition, record.offset), *verdict)
        });
        let mut sent = AcknowledgementsByPartition::new();
        for ((partition, offset), verdict) in BTreeMap::from_iter(by_place) {
            let ranges = sent.entry(partition).or_default();
            match ranges.last_mut().filter(|last| (last.0.end, last.1) == (offset, verdict)) {
                Some((offsets, _)) => offsets.end = offset.plus(1),
                None => ranges.push((offset..offset.plus(1), verdict)),
            }
        }
        if sent.is_empty() {
            return Ok(());
        }
        let reply = self.exchange(self.epoch, sent, None).await?;
        reply
            .partitions
            .into_values()
            .find_map(|result| result.acknowledge_error)
            .map_or(Ok(()), Err)
    }

    /// Releases its records, and leaves the group.
    ///
    /// # Errors
    /// When the coordinator does not answer.
    pub async fn close(mut self) -> Result<(), ServiceError> {
        if self.epoch != OPENS {
            let gaps = std::mem::take(&mut self.gaps);
            // Otherwise the locks expire.
            drop(self.exchange(CLOSES, gaps, None).await);
        }
        self.member.leave().await
    }

    async fn poll_once(
        &mut self,
        records_max: u32,
        deadline: Instant,
    ) -> Result<Vec<SharedRecord>, ServiceError> {
        self.member.keep_up().await?;
        if self.undecoded.is_empty() {
            self.acquire(records_max, deadline).await?;
        }
        if self.undecoded.is_empty() {
            return Ok(Vec::new());
        }
        let acquired = std::mem::take(&mut self.undecoded);
        let LocalMember { service, caller, .. } = &self.member;
        let part = service.work_for(caller, move || decode(acquired)).await?;
        for (partition, gap) in part.gaps {
            self.gaps.entry(partition).or_default().push(gap);
        }
        self.undecoded = part.rest;
        Ok(part.records)
    }

    async fn acquire(&mut self, records_max: u32, deadline: Instant) -> Result<(), ServiceError> {
        let max_wait =
            deadline.min(self.member.next_heartbeat).saturating_duration_since(Instant::now());
        if self.member.assigned.is_empty() || records_max == 0 {
            ottla_env::delay(max_wait).await;
            return Ok(());
        }
        let mut named = std::mem::take(&mut self.gaps);
        for partition in self.member.assigned.keys() {
            named.entry(*partition).or_default();
        }
        let limits = FetchOptions {
            max_wait,
            min_bytes: 1,
            max_bytes: POLL_BYTES,
            ..FetchOptions::default()
        };
        let fetch = ShareFetchOptions { limits, records_max, is_strict: true };
        let reply = self.exchange(self.epoch, named, Some(fetch)).await?;

        let mut failure = None;
        for (partition, result) in reply.partitions {
            failure = failure.or(result.error.filter(|error| error.kind != Kind::UnknownTopicId));
            if let Some(topic) = self.member.assigned.get(&partition).cloned()
                && !result.acquired.is_empty()
            {
                let batches =
                    FetchedBatches { bytes: result.records.concat().into(), aborted: Vec::new() };
                let source = PartitionBatches { topic, partition, batches };
                self.undecoded.push_back(AcquiredBatches { source, ranges: result.acquired });
            }
        }
        failure.filter(|_| self.undecoded.is_empty()).map_or(Ok(()), Err)
    }

    async fn exchange(
        &mut self,
        epoch: i32,
        named: AcknowledgementsByPartition,
        fetch: Option<ShareFetchOptions>,
    ) -> Result<ShareReply, ServiceError> {
        let LocalMember { service, caller, group, identity, assigned, .. } = &mut self.member;
        if fetch.is_some() {
            self.in_session.extend(named.keys());
        }
        let revoked = self.in_session.iter().filter(|partition| !assigned.contains_key(partition));
        let forgotten: Vec<PartitionId> = revoked.copied().filter(|_| fetch.is_some()).collect();
        self.in_session.retain(|partition| !forgotten.contains(partition));
        let request = ShareRequest {
            group: group.clone(),
            member: identity.member_id.clone(),
            epoch,
            partitions: named.into_iter().map(|(partition, sent)| (partition, Ok(sent))).collect(),
            forgotten,
            fetch,
        };
        // After a failure or a cancellation, the next request opens another session.
        self.epoch = OPENS;
        let pending = service.begin_share_request(caller, &mut self.channel, request).await;
        let pending = pending.inspect_err(|_| self.gaps.clear())?;
        self.epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(pending.complete().await)
    }
}

fn is_session_lost(kind: Kind) -> bool {
    matches!(kind, Kind::ShareSessionNotFound | Kind::InvalidShareSessionEpoch)
}

/// Decodes batches until their records have [`DECODED_BYTES`].
fn decode(acquired: VecDeque<AcquiredBatches>) -> Result<DecodedPart, ServiceError> {
    let mut part = DecodedPart { rest: acquired, ..DecodedPart::default() };
    let mut decoded = DecodedRecords::default();
    while decoded.bytes < DECODED_BYTES
        && let Some(AcquiredBatches { mut source, ranges }) = part.rest.pop_front()
    {
        let is_acquired =
            |offset: Offset| ranges.iter().any(|(offsets, _)| offsets.contains(&offset));
        let mut read_bytes = 0;
        let mut read_until = Offset(i64::MAX);
        for batch in source.walk() {
            let batch = batch?;
            decoded.add(&source, batch.bytes, is_acquired)?;
            read_bytes += batch.bytes.len();
            if decoded.bytes >= DECODED_BYTES {
                read_until = Offset(batch.end());
                break;
            }
        }
        let mut found = std::mem::take(&mut decoded.records).into_iter().peekable();
        let mut later = Vec::new();
        for (offsets, delivery_count) in ranges {
            let end = read_until.max(offsets.start).min(offsets.end);
            later.extend((end < offsets.end).then_some((end..offsets.end, delivery_count)));
            let mut next = offsets.start;
            let mut missing = Vec::new();
            while let Some(record) = found.next_if(|record| record.offset < end) {
                missing.push(next..record.offset);
                next = record.offset.plus(1);
                part.records.push(SharedRecord { record, delivery_count });
            }
            missing.push(next..end);
            let gaps = missing.into_iter().filter(|gap| !gap.is_empty());
            part.gaps.extend(gaps.map(|gap| (source.partition, (gap, AcknowledgeType::Accept))));
        }
        if !later.is_empty() {
            source.batches.bytes = source.batches.bytes.slice(read_bytes..);
            part.rest.push_front(AcquiredBatches { source, ranges: later });
        }
    }
    Ok(part)
}
