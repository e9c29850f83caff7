//! Identifiers, offsets and small value types used by two or more crates.
//!
//! Numbers that could be confused have types of their own. An offset is not a byte position, and
//! the epochs of brokers, groups, producers and leaders cannot be exchanged. (The fifth, the Raft
//! term, never leaves the control plane.) Nothing here does I/O or allocates more than a name. Encodings
//! are in `ottla-format` (durable) and `ottla-wire` (Kafka).

pub mod admin_port;
mod archive;
mod broker;
mod client_key;
mod client_zones;
mod crc32c_join;
pub mod cut;
mod endpoint;
mod extent;
mod feature_level;
mod group_migration;
mod job;
mod member_address;
mod name;
mod namespace;
mod object;
mod offset;
mod partition;
mod partition_term;
pub mod position;
mod producer;
mod rendezvous;
mod security;
mod storage_class;
mod terminal;
mod text;
mod time;
mod transaction;
pub mod varint;

pub use archive::ArchiveLine;
pub use broker::{Az, BrokerAuthor, BrokerEpoch, BrokerId, ClusterId, ProcessNonce};
pub use client_key::ClientKey;
pub use client_zones::{AddressBlock, ClientZones, NotClientZones};
pub use crc32c_join::crc32c_join;
pub use endpoint::{
    BrokerProfile, Endpoint, HostPort, NotHostPort, SOFTWARE_VERSION, is_listener_name, is_loopback,
};
pub use extent::ExtentFlags;
pub use feature_level::FeatureLevel;
pub use group_migration::GroupMigration;
pub use job::{JobId, JobOutput, LeaseEpoch, LeaseNonce};
pub use member_address::MemberAddress;
pub use name::{ClientName, GroupEpoch, GroupId, GroupNumber, NameError, TopicName};
pub use namespace::{InvalidNamespaceName, NamespaceName};
pub use object::{Attempt, ObjectId, ObjectName, ObjectOrigin, ObjectSeq};
pub use offset::{AppliedIndex, BytePosition, LEADER_EPOCH, LeaderEpoch, Offset};
pub use partition::{PartitionId, PartitionIndex, TopicId};
pub use partition_term::{PartitionTerm, PartitionTransform};
pub use producer::{BatchProducer, ProducerEpoch, ProducerId, Sequence};
pub use rendezvous::RendezvousKey;
pub use security::{
    AclBinding, AclOperation, AclPermission, AclResource, ClientAuth, CredentialSerials,
    PatternType, Principal, ResourceType, SaslMechanism, ScramMechanism, SecurityProtocol,
};
pub use storage_class::StorageClass;
pub use terminal::{
    acts_on_terminal, counted, human_bytes, inert_json, outside_reason, printable, quoted,
    shell_word,
};
pub use text::{NotText, decode_text};
pub use time::{TimestampMs, TimestampType};
pub use transaction::{AbortedRange, ProducerIdAndEpoch, TransactionState, TransactionalId};
