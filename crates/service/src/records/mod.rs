//! Records and group members for code in the broker's process.
//!
//! | Module | Task |
//! | --- | --- |
//! | `record`, `partitioner` | new records, and their partitions |
//! | `membership`, `member` | a member of a consumer group that reads nothing by itself; its heartbeats |
//! | `retry` | the errors that pass |
//! | `testing` | a producer and two consumers, with the Cargo feature `testing` |

mod member;
mod membership;
mod partitioner;
mod record;
mod retry;
#[cfg(feature = "testing")]
mod testing;

pub use membership::GroupMembership;
pub use ottla_format::command::{AcknowledgeType, Acknowledgement, AcquiredRange, CommittedOffset};
pub use ottla_wire::batch::Compression;
pub use partitioner::Partitioner;
pub use record::{NewRecord, RecordHeader};
pub use retry::is_transient;
#[cfg(feature = "testing")]
pub use testing::{
    ConsumedRecord, GroupConsumer, GroupConsumerOptions, RecordProducer, RecordProducerOptions,
    RecordReceipt, ShareConsumer, SharedRecord, StartPosition,
};
