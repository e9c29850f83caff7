//! Fetches: the long poll, and the stages of one pass.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_env::compiled_once;
use tokio::time::{Instant, timeout, timeout_at};

use super::batch_positions::BatchStart;
use super::loaded::LoadedObjects;
use super::partition_read::{PartitionRead, pins_too_much};
use super::patch::patch;
use super::plan::ResponseLimit;
use super::{
    FetchParams, FetchPartition, FetchedPartition, FetchedRecords, PassMemory, ReadError, Reader,
};
use crate::budget::Reservation;
use crate::cache::ReadClass;
use crate::limits::{FETCH_BYTES_MAX, PASS_PARTITION_BYTES, PASS_WAIT_MAX, SMALL_PASS_PARTITIONS};

/// Time in which a fetch begins to read partitions that its plan left out, one after the other until one has
/// records. A vanished object is noticed in milliseconds. A store that does not respond is not asked again for
/// each partition: Kafka's clients wait for 30 s.
const UNPLANNED_READS_TIME: Duration = Duration::from_secs(2);

impl Reader {
    /// Fetches records: one result for each partition, in the order of the request. Waits up to
    /// `max_wait` for `min_bytes`, unless a partition has an error.
    #[compiled_once]
    pub async fn fetch(&self, mut fetch: FetchParams) -> Vec<FetchedPartition> {
        fetch.max_bytes = fetch.max_bytes.min(FETCH_BYTES_MAX);
        let deadline = Instant::now() + fetch.max_wait;
        let stages = &self.metrics.fetch.stage_seconds;
        // Before the first pass, so that no change is missed.
        let subscription = self.view.subscribe(Arc::clone(&fetch.partitions));
        loop {
            if let Some(fetched) = self.pass(&fetch, deadline).await {
                self.count(&fetched);
                return fetched;
            }
            let started = Instant::now();
            // At the deadline, one more pass gets the current offsets.
            let _ = timeout_at(deadline, subscription.changed()).await;
            stages.with(["wait"]).time(started.elapsed());
        }
    }

    /// One pass over all partitions. `None` when the fetch should wait for more; nothing is kept then.
    async fn pass(&self, fetch: &FetchParams, deadline: Instant) -> Option<Vec<FetchedPartition>> {
        let _memory = match reserve_pass_memory(fetch).await {
            Ok(memory) => memory,
            Err(NoPassMemory) => return Some(self.offsets_only(fetch)),
        };
        let stages = &self.metrics.fetch.stage_seconds;
        let started = Instant::now();
        let is_last = started >= deadline;
        let reads = self.locate(fetch).await;
        stages.with(["plan"]).time(started.elapsed());
        if !is_last && !is_worth_reading(fetch, &reads) {
            return None;
        }
        let started = Instant::now();
        let (fetched, is_truncated) = self.read(fetch, reads).await;
        stages.with(["read"]).time(started.elapsed());
        (is_last || is_truncated || is_enough(fetch, &fetched)).then_some(fetched)
    }

    /// Results without records, with the offsets of the view. Only the leader knows those of a partition whose
    /// use has just begun: its client gets an error, and asks again.
    fn offsets_only(&self, fetch: &FetchParams) -> Vec<FetchedPartition> {
        let not_yet =
            || CallError::Unavailable("the partition's offsets are not loaded yet".to_owned());
        let offsets = |FetchPartition { partition, .. }: FetchPartition| {
            let followed = self.view.followed_bounds(partition);
            let error = match followed {
                Some(_) => None,
                None if self.view.bounds(partition).is_some() => Some(not_yet().into()),
                None => Some(ReadError::UnknownPartition),
            };
            let bounds = followed.unwrap_or_default();
            FetchedPartition { bounds, records: FetchedRecords::default(), error }
        };
        fetch.partitions.iter().map(offsets).collect()
    }

    fn count(&self, fetched: &[FetchedPartition]) {
        let bytes: usize = fetched.iter().map(|partition| partition.records.length).sum();
        self.metrics.fetch.response_bytes.observe(bytes as f64);
        for error in fetched.iter().filter_map(|partition| partition.error.as_ref()) {
            self.metrics.fetch.partition_errors.with([error.label()]).inc();
        }
    }

    /// Reads located partitions. The flag says that a limit truncated the result, so that a wait would
    /// not add to it.
    async fn read(
        &self,
        fetch: &FetchParams,
        mut reads: Vec<PartitionRead>,
    ) -> (Vec<FetchedPartition>, bool) {
        let mut limit = ResponseLimit::new(fetch.max_bytes);
        reads.iter_mut().for_each(|read| read.plan(&mut limit));
        let _permits = self.acquire_blocks(&mut reads).await;
        let (started, mut has_failed) = (Instant::now(), false);
        let mut loaded = self.load_planned(&reads).await;
        let waited = started.elapsed();
        let mut limit = ResponseLimit::new(fetch.max_bytes);
        for read in &mut reads {
            // Unreadable partitions may have used up the plan of those behind them.
            let may_exceed_plan = has_failed && started.elapsed() < UNPLANNED_READS_TIME;
            let may_extend = limit.min_one_batch() && (read.is_planned() || may_exceed_plan);
            if may_extend && read.is_deferred {
                self.locate_deferred(fetch, read).await;
            }
            self.assemble(read, &mut loaded, may_extend).await;
            read.select(&mut limit);
            if read.error.is_some() {
                // A repair may have replaced the extents.
                self.view.forget_pages(read.requested.partition);
                has_failed = true;
            }
        }
        self.read_ahead(&reads, fetch.served_come_last, waited);
        let is_truncated = reads.iter().any(|read| read.is_truncated);
        let copy = pins_too_much(&reads, &loaded, self.memory);
        let fetched = reads.into_iter().map(|read| self.finish(fetch, read, copy, &loaded));
        (fetched.collect(), is_truncated)
    }

    /// The result of a partition: its selected batches with patched headers.
    fn finish(
        &self,
        fetch: &FetchParams,
        read: PartitionRead,
        copy: bool,
        loaded: &LoadedObjects,
    ) -> FetchedPartition {
        let bounds = read.bounds;
        if read.class == ReadClass::CatchUp {
            self.objects.add_served(read.selected_ranges(), loaded);
        }
        let batches = read.selected().flat_map(|(_, batches)| batches);
        let mut records = match patch(batches, fetch.record_epoch, copy) {
            Ok(records) => records,
            Err(error) => {
                return FetchedPartition {
                    bounds,
                    records: FetchedRecords::default(),
                    error: Some(error),
                };
            }
        };
        if let Some(aborted) = &read.aborted {
            records.aborted = aborted.among(read.selected().flat_map(|(_, batches)| batches));
        }
        if let Some((last_extent, [.., last])) = read.selected().last() {
            let (partition, next) = (read.requested.partition, last.last_offset().plus(1));
            records.next_offset = Some(next);
            let batch = BatchStart { position: last.end_position(), offset: next };
            self.batch_positions.insert(partition, &last_extent.extent, next, batch);
        }
        let error = if read.has_batches() { None } else { read.error };
        FetchedPartition { bounds, records, error }
    }
}

/// There is no memory for a pass, and the fetch may not wait for it, or not any longer.
struct NoPassMemory;

/// Reserves the memory of a pass over many partitions. A pass over few takes little and reserves none.
async fn reserve_pass_memory(fetch: &FetchParams) -> Result<Option<Reservation>, NoPassMemory> {
    let partitions = fetch.partitions.len();
    let memory = fetch.memory.as_ref().filter(|_| partitions > SMALL_PASS_PARTITIONS);
    let Some(PassMemory { budget, client, may_wait }) = memory else { return Ok(None) };
    // A pass that is larger than a small budget runs alone.
    let bytes = (partitions * PASS_PARTITION_BYTES).min(budget.total());
    if !may_wait {
        return budget.try_reserve(*client, bytes).map(Some).ok_or(NoPassMemory);
    }
    match timeout(PASS_WAIT_MAX, budget.reserve(*client, bytes)).await {
        Ok(Ok(reservation)) => Ok(Some(reservation)),
        // Unreachable, because the bytes are within the budget.
        Ok(Err(_)) => Ok(Some(budget.charge(*client, bytes))),
        Err(_) => Err(NoPassMemory),
    }
}

/// Whether reading can end the fetch: with an error, or with enough bytes by the extents' lengths.
fn is_worth_reading(fetch: &FetchParams, reads: &[PartitionRead]) -> bool {
    let extents = reads.iter().flat_map(|read| &read.extents);
    let available: u64 = extents.map(|read| read.extent.length()).sum();
    available >= fetch.min_bytes as u64
        || reads.iter().any(|read| read.error.is_some() || read.is_truncated)
}

fn is_enough(fetch: &FetchParams, fetched: &[FetchedPartition]) -> bool {
    let bytes: usize = fetched.iter().map(|partition| partition.records.length).sum();
    bytes >= fetch.min_bytes || fetched.iter().any(|partition| partition.error.is_some())
}
