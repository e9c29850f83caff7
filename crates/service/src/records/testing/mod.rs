//! A producer and two consumers without a socket, for tests and simulations.
//!
//! They use the operations of [`Service`](crate::Service) as a [`Caller`](crate::Caller), so its names, rights and
//! quotas apply. They work at any broker, beside Kafka's clients in the same groups. None has a task of its own.

mod batches;
mod group_consumer;
mod producer;
mod record;
mod retry;
mod share_consumer;

pub use group_consumer::{GroupConsumer, GroupConsumerOptions, StartPosition};
pub use producer::{RecordProducer, RecordProducerOptions, RecordReceipt};
pub use record::ConsumedRecord;
pub use share_consumer::{ShareConsumer, SharedRecord};

use super::{NewRecord, Partitioner, member};
