//! The batches that fetches offer.
//!
//! The offers of a group's members overlap. They therefore share their reads, and the read path sees one sequential
//! consumer per share partition.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::compiled_once;
use ottla_format::command::{AcquiredRange, RecordOffer};
use ottla_model::{ClientKey, LEADER_EPOCH, Offset, PartitionId};
use ottla_storage::budget::Reservation;
use ottla_storage::read::{FetchParams, FetchPartition, FetchedRecords, IsolationLevel, ReadError};
use ottla_wire::batch::{BatchHeader, parse_head};
use ottla_wire::fetched_batches::mark_aborted;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::limits::{KEPT_TIME, READ_BYTES};
use super::{LocalPartition, ShareDelivery};
use crate::context::Context;

/// A batch with records to deliver.
struct DeliverableBatch {
    offsets: Range<Offset>,
    bytes: usize,
    pieces: Vec<Bytes>,
}

/// The result of one read. Its other offsets are compacted, aborted or markers.
struct BatchRun {
    offsets: Range<Offset>,
    is_committed: bool,
    batches: Vec<DeliverableBatch>,
}

struct KeptRun {
    run: Arc<BatchRun>,
    used: Instant,
    _memory: (Reservation, OwnedSemaphorePermit),
}

/// The recent reads of a share partition.
#[derive(Default)]
pub(super) struct KeptBatches {
    runs: Mutex<Vec<KeptRun>>,
    reading: tokio::sync::Mutex<()>,
}

/// The extent of an offer.
#[derive(Clone, Copy)]
pub(crate) struct BatchQuery {
    pub from: Offset,
    /// The end of the partition, as far as it is known.
    pub end: Offset,
    pub is_committed: bool,
    pub records: i64,
    /// The first batch may exceed it.
    pub bytes_max: usize,
    pub client: ClientKey,
}

/// The batches behind an offer.
pub(crate) struct OfferedBatches {
    pub offsets: Range<Offset>,
    pub bytes: usize,
    is_committed: bool,
    /// Each with the positions of its offered batches.
    runs: Vec<(Arc<BatchRun>, Range<usize>)>,
}

impl OfferedBatches {
    fn batches(&self) -> impl Iterator<Item = &DeliverableBatch> {
        self.runs.iter().flat_map(|(run, part)| &run.batches[part.clone()])
    }

    pub fn offer(&self) -> RecordOffer {
        RecordOffer::new(
            self.offsets.clone(),
            self.batches().map(|batch| batch.offsets.clone()),
            self.is_committed,
        )
    }

    /// All batches.
    pub fn all_pieces(&self) -> Vec<Bytes> {
        self.batches().flat_map(|batch| &batch.pieces).cloned().collect()
    }

    /// The batches that have acquired records.
    pub fn pieces(&self, acquired: &[AcquiredRange]) -> Vec<Bytes> {
        let is_acquired = |batch: &&DeliverableBatch| {
            let next = acquired.partition_point(|(offsets, _)| offsets.end <= batch.offsets.start);
            acquired.get(next).is_some_and(|(offsets, _)| offsets.start < batch.offsets.end)
        };
        self.batches().filter(is_acquired).flat_map(|batch| &batch.pieces).cloned().collect()
    }
}

impl KeptBatches {
    pub fn expire(&self) {
        self.runs.lock().retain(|kept| kept.used.elapsed() < KEPT_TIME);
    }

    fn find(&self, at: Offset, is_committed: bool) -> Option<Arc<BatchRun>> {
        let mut runs = self.runs.lock();
        let kept = runs
            .iter_mut()
            .find(|kept| kept.run.offsets.contains(&at) && kept.run.is_committed == is_committed)?;
        kept.used = Instant::now();
        Some(Arc::clone(&kept.run))
    }
}

impl ShareDelivery {
    /// The batches for an offer. An error after the first read only shortens it.
    #[compiled_once]
    pub async fn batches(
        &self,
        partition: &LocalPartition,
        query: BatchQuery,
    ) -> Result<OfferedBatches, ReadError> {
        let BatchQuery { from, is_committed, mut records, .. } = query;
        let mut offered =
            OfferedBatches { offsets: from..from, bytes: 0, is_committed, runs: Vec::new() };
        while records > 0 && offered.offsets.end < query.end {
            let at = offered.offsets.end;
            let run = match self.run_at(partition, at, query).await {
                Err(error) if at == from => return Err(error),
                Err(_) => break,
                Ok(run) => run,
            };
            let first = run.batches.partition_point(|batch| batch.offsets.end <= at);
            let mut part = first..first;
            for batch in &run.batches[first..] {
                if records <= 0
                    || (offered.bytes > 0 && offered.bytes + batch.bytes > query.bytes_max)
                {
                    break;
                }
                records -= batch.offsets.end.0 - batch.offsets.start.max(at).0;
                (offered.bytes, part.end) = (offered.bytes + batch.bytes, part.end + 1);
            }
            let next = run.batches.get(part.end).map(|next| next.offsets.start);
            offered.offsets.end = next.unwrap_or(run.offsets.end).max(at);
            // A long aborted transaction is passed in steps.
            let is_last =
                next.is_some() || run.batches.is_empty() || offered.bytes >= query.bytes_max;
            offered.runs.push((run, part));
            if is_last {
                break;
            }
        }
        Ok(offered)
    }

    async fn run_at(
        &self,
        partition: &LocalPartition,
        at: Offset,
        query: BatchQuery,
    ) -> Result<Arc<BatchRun>, ReadError> {
        let (kept, is_committed) = (&partition.batches, query.is_committed);
        if let Some(run) = kept.find(at, is_committed) {
            return Ok(run);
        }
        let _reading = kept.reading.lock().await;
        if let Some(run) = kept.find(at, is_committed) {
            return Ok(run);
        }
        let isolation = if is_committed {
            IsolationLevel::ReadCommitted
        } else {
            IsolationLevel::ReadUncommitted
        };
        let records = read_from(
            &self.context,
            (partition.id, at),
            query.bytes_max.min(READ_BYTES),
            isolation,
        )
        .await?;
        let (length, offsets) = (records.length, at..records.next_offset.unwrap_or(at));
        let run = Arc::new(BatchRun { offsets, is_committed, batches: deliverable(records)? });
        let bytes =
            length + run.batches.len() * (size_of::<DeliverableBatch>() + 2 * size_of::<Bytes>());
        let mut runs = kept.runs.lock();
        runs.retain(|kept| kept.run.offsets.end > query.from);
        let room = u32::try_from(bytes)
            .ok()
            .and_then(|bytes| self.kept_bytes.clone().try_acquire_many_owned(bytes).ok());
        let memory = self
            .context
            .budgets
            .responses
            .try_reserve(query.client, bytes)
            .zip(room)
            .filter(|_| length > 0);
        runs.extend(memory.map(|_memory| KeptRun {
            run: Arc::clone(&run),
            used: Instant::now(),
            _memory,
        }));
        Ok(run)
    }
}

/// Reads at least one batch from an offset on, if there is one.
pub(crate) async fn read_from(
    context: &Context,
    (partition, offset): (PartitionId, Offset),
    max_bytes: usize,
    isolation: IsolationLevel,
) -> Result<FetchedRecords, ReadError> {
    let fetch = FetchParams {
        max_wait: Duration::ZERO,
        min_bytes: 0,
        max_bytes,
        isolation,
        record_epoch: LEADER_EPOCH,
        partitions: Arc::new(
            [FetchPartition { partition, offset, max_bytes }].into_iter().collect(),
        ),
        served_come_last: false,
        memory: None,
    };
    let fetched =
        Box::pin(context.reader.fetch(fetch)).await.pop().expect("a partition has a result");
    fetched.error.map_or(Ok(fetched.records), Err)
}

/// Divides the pieces of a read by batch, and omits markers, aborted batches and empty ones.
fn deliverable(records: FetchedRecords) -> Result<Vec<DeliverableBatch>, ReadError> {
    let aborted = records.aborted_transactions();
    let mut rest: VecDeque<Bytes> =
        records.pieces.into_iter().filter(|piece| !piece.is_empty()).collect();
    let mut batches = Vec::new();
    for batch in mark_aborted(std::iter::from_fn(|| take_batch(&mut rest).transpose()), aborted) {
        let batch = batch?;
        if batch.is_visible() && batch.header.record_count > 0 {
            batches.push(DeliverableBatch {
                offsets: Offset(batch.header.base_offset)..Offset(batch.end()),
                bytes: batch.header.length as usize,
                pieces: batch.bytes,
            });
        }
    }
    Ok(batches)
}

/// Removes the pieces of the first batch, without a copy. The read path puts each header into one piece.
fn take_batch(rest: &mut VecDeque<Bytes>) -> Result<Option<(BatchHeader, Vec<Bytes>)>, ReadError> {
    let Some(head) = rest.front() else { return Ok(None) };
    let header = parse_head(head).map_err(|error| ReadError::Corrupt(error.to_string()))?;
    let mut left = header.length as usize;
    let mut pieces = Vec::with_capacity(2);
    while let Some(piece) = rest.front_mut().filter(|_| left > 0) {
        let part = piece.split_to(left.min(piece.len()));
        left -= part.len();
        pieces.push(part);
        if piece.is_empty() {
            rest.pop_front();
        }
    }
    Ok(Some((header, pieces)))
}
