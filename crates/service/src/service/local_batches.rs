//! Writes of code in the broker's process. Its caller's names, rights and quotas apply, as on the Kafka port.
//!
//! Such a caller cannot move to another broker, so this broker serves all its partitions. Each caller has its own rules for
//! repeating a request.

use std::time::Duration;

use bytes::Bytes;
use ottla_env::compiled_once;
use ottla_storage::budget::BudgetError;
use tokio::time::Instant;

use super::{
    Caller, ClientChannel, FollowedRefusals, PartitionsOf, PendingProduce, ProduceParams, Service,
    TopicKey,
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

impl Service {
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
