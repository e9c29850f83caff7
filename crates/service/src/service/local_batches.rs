//! Writes and reads of code in the broker's process. Its caller's names, rights and quotas apply, as on the Kafka port.
//!
//! Such a caller cannot move to another broker, so this broker serves all its partitions. Each caller has its own rules for
//! repeating a request.

use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::PartitionBounds;
use ottla_env::compiled_once;
use ottla_storage::budget::{BudgetError, Reservation};
use tokio::time::Instant;

use super::{
    Caller, ClientChannel, FetchOptions, FetchOutcome, FetchedRecords, FollowedRefusals,
    IsolationLevel, NoResponseMemory, PartitionsOf, PendingProduce, ProduceParams, Service,
    ServiceErrorKind, TopicKey, WantedPartition,
};

/// A record batch, and the partition that is to store it.
#[derive(Clone, Debug)]
pub struct AddressedBatch<'a> {
    /// The partition's topic.
    pub topic: TopicKey<'a>,
    /// The partition's index.
    pub partition: i32,
    /// The encoded batch.
    pub bytes: Bytes,
}

/// One write of batches, which waits until they are durable.
#[derive(Clone, Debug)]
pub struct BatchWrite<'a> {
    /// At most one for each partition. The outcomes have their order.
    pub batches: Vec<AddressedBatch<'a>>,
    /// Transactional batches add their partitions to the transaction of this id.
    pub transactional_id: Option<&'a str>,
    /// The time after which an undecided batch is reported as timed out.
    pub timeout: Duration,
}

/// One read of batches.
#[derive(Clone, Debug)]
pub struct BatchRead<'a> {
    /// They share `max_bytes` in this order.
    pub partitions: Vec<(TopicKey<'a>, WantedPartition)>,
    /// The longest wait for the first record of any partition.
    pub max_wait: Duration,
    /// The bytes of all batches. The first batch may exceed them.
    pub max_bytes: usize,
    /// The records that the caller may see.
    pub isolation: IsolationLevel,
}

/// The result of a [`BatchRead`].
#[derive(Debug)]
pub struct BatchReadResult {
    /// One for each partition of the read, in its order.
    pub partitions: Vec<Result<PartitionRead, ServiceErrorKind>>,
    /// The caller should pause for so long, because of a quota or a lack of memory.
    pub pause: Duration,
    /// The memory of a large result. The caller holds it as long as the records.
    pub memory: Option<Reservation>,
}

/// The batches of one partition, which may be none.
#[derive(Debug)]
pub struct PartitionRead {
    /// The partition's offsets. A result with a pause may lack them.
    pub bounds: PartitionBounds,
    /// The batches.
    pub records: FetchedRecords,
}

impl Service {
    /// Waits until a partition has records, and reads them. A channel has one read at a time. Cancel safe.
    ///
    /// # Errors
    /// When there is no memory even for a result without records.
    #[compiled_once]
    pub async fn read_batches(
        &self,
        caller: &Caller,
        channel: &mut ClientChannel,
        read: BatchRead<'_>,
    ) -> Result<BatchReadResult, NoResponseMemory> {
        let count = read.partitions.len();
        let options = FetchOptions {
            max_wait: read.max_wait,
            min_bytes: 1,
            max_bytes: read.max_bytes,
            isolation: read.isolation,
            ignores_refusals: true,
            ..FetchOptions::default()
        };
        let fetch = self.fetch(caller, channel, read.partitions.into_iter(), &options);
        // A stop does not wait for this caller to move.
        channel.producer.remaining = None;
        let result = fetch.records(|_, outcome| match outcome {
            FetchOutcome::Read { bounds, records } => Ok(PartitionRead { bounds, records }),
            FetchOutcome::Refused(kind) | FetchOutcome::Failed(kind) => Err(kind),
            FetchOutcome::Redirected(_) | FetchOutcome::Moved(_) => {
                Err(ServiceErrorKind::WrongBroker)
            }
        });
        let result = result.await?;
        let partitions: Vec<_> =
            result.topics.into_iter().flat_map(|topic| topic.partitions).collect();
        assert_eq!(partitions.len(), count, "each partition has a result");
        Ok(BatchReadResult { partitions, pause: result.pause, memory: result.memory })
    }

    /// Waits for memory, checks batches and appends the valid ones. Returns when they are in the write path's buffer.
    ///
    /// # Errors
    /// When the batches together exceed the memory for writes. None is stored then.
    #[compiled_once]
    pub async fn write_batches(
        &self,
        caller: &Caller,
        channel: &ClientChannel,
        write: BatchWrite<'_>,
    ) -> Result<PendingProduce, BudgetError> {
        let buffer_bytes = write.batches.iter().map(|batch| batch.bytes.len()).sum();
        let memory = self.reserve_produce(caller, buffer_bytes).await?;
        let mut topics = Vec::new();
        for of_topic in write.batches.chunk_by(|first, second| first.topic == second.topic) {
            let partitions = of_topic.iter().map(|batch| (batch.partition, batch.bytes.clone()));
            topics.push(PartitionsOf::new(of_topic[0].topic, partitions));
        }
        let params = ProduceParams {
            topics,
            acks: -1,
            transactional_id: write.transactional_id,
            adds_partitions: write.transactional_id.is_some(),
            follows: FollowedRefusals::Never,
            timeout: write.timeout,
            arrival: Instant::now(),
            allows_zstd: true,
            buffer_bytes,
            memory: Some(memory),
        };
        Ok(self.produce(caller, channel, params).await)
    }
}
