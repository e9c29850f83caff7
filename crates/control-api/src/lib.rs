//! The control plane as other parts of a node see it: small traits by use over one transport.
//!
//! | Trait | Used by |
//! | --- | --- |
//! | [`BrokerSessions`] | a broker's registration |
//! | [`ObjectCommits`] | the write path |
//! | [`ExtentQueries`] | the read path |
//! | [`TopicCommands`], [`ProducerIdAllocation`] | Kafka's handlers |
//! | [`GroupStore`] | the group coordinator |
//! | [`OffsetsTopicQueries`] | readers of `__consumer_offsets` |
//! | [`Inspection`] | handlers and reports for operators |
//! | [`MergeControl`], [`MoveControl`], [`SweepControl`], [`JobLeases`] | the compactor's merge, move and sweep |
//! | [`security::SecurityStore`] | authentication, authorization and quotas, on every role |
//!
//! [`ControlPlane`] is the transport below them. It has three messages: *propose* a command, *query*
//! the leader, *watch* the state. Its implementations have all the traits above; a test that fakes one
//! of them implements only that one. [`remote`] is the one over a network, with the messages of [`codec`].
//! [`TypedCalls`] sends the [`commands`] and [`queries`], and returns the type that each one declares.
//!
//! # Contract
//!
//! The control plane may be in this process or behind a network. Callers assume the worse: every
//! call can end with [`CallError::OutcomeUnknown`] although it took effect, and a repeated call can
//! take effect before or after its first try. So every command is idempotent by an identity of its
//! own: broker epoch and sequence for objects, the topic id for topics, the process nonce for
//! registrations, the full new value for groups and offsets. [`retry()`] repeats them.
//!
//! A [`watch`] feeds a [`view`] that is a moment behind. Queries are current: the leader answers them after
//! it made sure that it still leads.
//!
//! # Order
//!
//! [`ControlPlane::propose`] hands the command over *before it returns*; the future is only the reply.
//! The commands of one task are therefore proposed in the order of its calls, without waiting for
//! replies. A broker pipelines its commits in seal order that way.

mod archived;
mod author;
mod bounded_table;
mod cluster_topics;
pub mod codec;
mod deleted_schema;
mod documents;
mod early_reply;
mod error;
mod extents;
mod groups;
mod inline;
mod inspection;
mod job_hosts;
mod jobs;
mod lost_records;
mod merge;
mod mirrors;
pub mod names;
pub mod namespace_limits;
mod objects;
mod offsets_topic;
mod plane;
mod producer_ids;
mod query;
mod query_rows;
pub mod quorum;
pub mod remote;
mod retriable;
pub mod security;
mod session_status;
mod sessions;
mod share;
mod staging;
mod storage;
mod storage_charges;
pub mod stray_names;
mod survey;
mod sweep;
mod tables;
pub mod topic_configs;
mod topics;
mod transactions;
pub mod view;
pub mod watch;

pub use archived::{CONFIRMATION_WAIT_MAX, NotArchived, confirm_archived, confirm_entry_archived};
pub use author::AuthorSource;
pub use bounded_table::{BoundedTable, CrowdedTable};
pub use cluster_topics::ClusterTopic;
pub use deleted_schema::DeletedSchema;
pub use documents::{DocumentPage, DocumentRead};
pub use early_reply::{CommandKey, CommandSeries, EarlyReply, EarlyReplyStream};
pub use error::{CallError, CallErrorKind, OpError};
pub use extents::{
    ExtentPage, ExtentPages, ExtentQueries, FindExtents, LocateExtents, PartitionBounds,
    TimestampQuery,
};
pub use groups::{GroupState, GroupStore, GroupSummary, OFFSET_PAGE, OldOffsets};
pub use inline::{InlineConfigs, InlineExtent, InlinePage, MoveControl, fair_share};
pub use inspection::{Inspection, MemberRole, MemberStatus, ProducerStatus, QuorumStatus};
pub use job_hosts::{JobHostReport, JobHostRoster, JobHosts, ListedJobHost};
pub use jobs::{HeldLease, JobLeases, JobStatus, JobSummary, pause_config};
pub use lost_records::trims_behind;
pub use merge::{
    AssignMerge, INDEX_EXTENTS_MAX, INDEXED_EXTENT_BYTES, IndexedRun, LARGE_OBJECT_BYTES,
    LISTED_EXTENTS_MAX, MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS,
    MergeAssignment, MergeConfigs, MergeControl, MergeCursor, MergeCursors, MergeMode,
    MergeOverview, MergePlan, MergeStep, OUTPUT_EXCESS_BYTES, OutputLimit, PartitionCleanup,
    PlanMerge, PlannedCompaction, PlannedExtent, PlannedTransactions, PlannedWork, PurgeBacklog,
    PurgeProgress, TopicLayout,
};
pub use mirrors::{
    COPIED_OFFSET_EPOCH, LINK_JOB_KIND, LINK_PART_SEPARATOR, LinkHealth, MirrorConfigs,
    MirrorPosition,
};
pub use objects::ObjectCommits;
pub use offsets_topic::{
    OFFSETS_PER_MS, OFFSETS_TOPIC_ID, OFFSETS_TOPIC_PARTITIONS, OFFSETS_TOPIC_READS_MAX,
    OffsetRecord, OffsetRecordContent, OffsetsTopicPage, OffsetsTopicQueries, OffsetsTopicRead,
    first_offset_at, initial_offsets_topic, offsets_partition, time_of_offset,
};
pub use ottla_env::{BackOff, Retriable, retry};
pub use ottla_format::command::typed as commands;
pub use plane::{AppliedCommand, CallFuture, ControlPlane, TypedCalls, command_window};
pub use producer_ids::ProducerIdAllocation;
pub use query::{Query, QueryResult, queries};
pub use session_status::{SESSION_GRACE, SESSION_OVERDUE_MIN, SessionStatus};
pub use sessions::{Absence, AbsentBroker, BrokerInfo, BrokerSessions, Registration, Session};
pub use share::{
    ChangedDeliveries, DueLetters, SHARE_PAGE, ShareConfigs, ShareControl, ShareCursors,
    ShareNumber, ShareProgress,
};
pub use staging::{
    FlushStager, HeldBatch, HeldBatches, HolderStatus, JournalPage, JournalReceipt,
    STAGING_RATE_MIN, STAGING_VOTERS, StagedFlush,
};
pub use storage::{ExtentTotals, KnownObject, TopicStorage};
pub use storage_charges::{
    ChargedHold, ChargesByNamespace, RecordHolder, ShownNames, StorageCharges,
};
pub use survey::{
    ObjectTotals, SURVEY_PAGE, SurveyedGroup, SurveyedObjects, SurveyedOffset, SurveyedTopic,
    Surveys,
};
pub use sweep::{
    BucketHour, CondemnedObject, CondemnedPage, MISSING_OBJECTS_MAX, ObjectStanding,
    REFERENCE_LIFE_MAX, SweepControl, SweepMark,
};
pub use tables::{
    CatalogEntries, CatalogEntry, DeletedTopicLoss, ERROR_TABLE_SUFFIX, RetryProgress,
    TABLE_JOB_KIND, TABLE_NAMESPACE, TableLane, TableRecord, TableRequests, TableStatus, table_lag,
};
pub use topics::{ConfigsRefusal, TopicCommands};
pub use transactions::{
    OpenRange, TRANSACTION_PAGE, TransactionCommand, TransactionConfigs, TransactionControl,
    TransactionDescription, TransactionReply, TransactionSummary,
};
