//! The read of a fetch, within the memory for responses.

use std::time::Duration;

use ottla_env::compiled_once;
use ottla_model::ClientKey;
use ottla_storage::budget::Reservation;
use ottla_storage::read::{FetchParams, FetchedPartition, FetchedRecords};
use ottla_wire::batch;
use tokio::time::timeout;

use super::NoResponseMemory;
use super::long_polls::LongPoll;
use crate::context::Context;
use crate::limits;

/// Reads records, and reserves the memory of the response.
///
/// The length of the records is known only when they were read, and a fetch that waits for records
/// must not hold memory for them. So the fetch reserves memory after it has read. Without free
/// memory it drops the records, waits, and reads again: fewer records, so that others get memory,
/// too. When there is none in time, or the fetch may not wait, the response has offsets and no
/// records.
pub(super) struct RecordReader<'a> {
    pub context: &'a Context,
    pub long_poll: &'a LongPoll,
    pub client: ClientKey,
    pub may_wait: bool,
    /// Bytes of the response besides its records. Most responses have few, those that repeat very
    /// many names have megabytes.
    pub overhead_bytes: usize,
}

impl RecordReader<'_> {
    /// The partitions of the response, and its memory. `denied` ends the wait for records.
    pub async fn read(
        &self,
        request: FetchParams,
        denied: impl Future<Output = ()>,
    ) -> Result<(Vec<FetchedPartition>, Option<Reservation>), NoResponseMemory> {
        let (reader, budget) = (&self.context.reader, &self.context.budgets.responses);
        let at_once = FetchParams { max_wait: Duration::ZERO, ..request.clone() };
        let mut fetched = tokio::select! {
            biased;
            fetched = reader.fetch(request) => fetched,
            // The broker stops, the client has left, or a response behind this one needs memory:
            // respond with the records that there are.
            () = self.context.until_stop_ends_fetch() => reader.fetch(at_once.clone()).await,
            () = self.long_poll.interrupted() => reader.fetch(at_once.clone()).await,
            () = denied => reader.fetch(at_once.clone()).await,
        };
        let bytes = records_bytes(&fetched) + self.overhead_bytes;
        if bytes <= limits::SMALL_RESPONSE_BYTES {
            return Ok((fetched, None));
        }
        if let Some(memory) = budget.try_reserve(self.client, bytes) {
            return Ok((fetched, Some(memory)));
        }
        let first_batch = first_batch_bytes(&fetched);
        let max_bytes =
            records_bytes(&fetched).min(limits::PRESSED_RESPONSE_BYTES.max(first_batch));
        drop_records(&mut fetched);
        if !self.may_wait {
            return Ok((fetched, self.reserve_overhead().await?));
        }
        // A batch may be longer than the whole budget. It is sent all the same, alone.
        let total = budget.total();
        let Some(mut memory) = self.reserve(total.min(max_bytes + self.overhead_bytes)).await
        else {
            return Ok((fetched, self.reserve_overhead().await?));
        };
        drop(fetched);
        let mut fetched = reader.fetch(FetchParams { max_bytes, ..at_once }).await;
        let bytes = records_bytes(&fetched) + self.overhead_bytes;
        if bytes > memory.bytes() && memory.bytes() < total {
            // Another batch than before is the first now, and longer than the reservation.
            drop_records(&mut fetched);
        }
        memory.resize(records_bytes(&fetched) + self.overhead_bytes);
        Ok((fetched, Some(memory)))
    }

    /// Waits for memory; `None` when there is none in time, or a response behind this one needs
    /// some. That one would wait for this one, and hold the memory that this one waits for.
    async fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let reserve = self.context.budgets.responses.reserve(self.client, bytes);
        tokio::select! {
            biased;
            granted = timeout(limits::REQUEST_WAIT_MAX, reserve) => granted.ok()?.ok(),
            () = self.long_poll.interrupted() => None,
        }
    }

    /// Reserves the memory of a response without records. A fetch that may not wait holds the
    /// memory of its request, and does not wait for this memory either.
    #[compiled_once]
    pub async fn reserve_overhead(&self) -> Result<Option<Reservation>, NoResponseMemory> {
        let (budget, bytes) = (&self.context.budgets.responses, self.overhead_bytes);
        if bytes <= limits::SMALL_RESPONSE_BYTES {
            return Ok(None);
        }
        let memory = if self.may_wait {
            let reserve = budget.reserve(self.client, bytes);
            timeout(limits::REQUEST_WAIT_MAX, reserve).await.ok().and_then(Result::ok)
        } else {
            budget.try_reserve(self.client, bytes)
        };
        memory.map(Some).ok_or(NoResponseMemory { bytes })
    }
}

fn records_bytes(fetched: &[FetchedPartition]) -> usize {
    fetched.iter().map(|partition| partition.records.length).sum()
}

fn drop_records(fetched: &mut [FetchedPartition]) {
    fetched.iter_mut().for_each(|partition| partition.records = FetchedRecords::default());
}

/// Length of the batch that is sent whatever the limits.
fn first_batch_bytes(fetched: &[FetchedPartition]) -> usize {
    let first = fetched.iter().find_map(|partition| partition.records.pieces.first());
    let header = first.and_then(|header| batch::parse_head(header).ok());
    header.map_or(0, |header| header.length as usize)
}
