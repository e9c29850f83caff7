//! A producer and two consumers of plain records, for code in the broker's process.
//!
//! They use the operations of [`Service`](crate::Service) as a [`Caller`](crate::Caller), so its names, rights and
//! quotas apply. They work at any broker, beside Kafka's clients in the same groups. None has a task of its own.
//!
//! | Module | Task |
//! | --- | --- |
//! | `producer`, `batches` | idempotent and transactional writes; partitions and batches of new records |
//! | `group_consumer` | a member of a consumer group (KIP-848) |
//! | `share_consumer` | a member of a share group (KIP-932) |
//! | `membership` | a member of a consumer group that reads nothing by itself |
//! | `member` | the heartbeats of all three |
//! | `record`, `retry` | the records; the errors that pass |

mod batches;
mod group_consumer;
mod member;
mod membership;
mod producer;
mod record;
mod retry;
mod share_consumer;

pub use batches::Partitioner;
pub use group_consumer::{GroupConsumer, GroupConsumerOptions, StartPosition};
pub use membership::GroupMembership;
pub use ottla_format::command::{AcknowledgeType, Acknowledgement, AcquiredRange, CommittedOffset};
pub use ottla_wire::batch::Compression;
pub use producer::{RecordProducer, RecordProducerOptions, RecordReceipt};
pub use record::{ConsumedRecord, NewRecord, RecordHeader};
pub use retry::is_transient;
pub use share_consumer::{ShareConsumer, SharedRecord};
