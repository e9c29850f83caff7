//! The operations on an instance. Brokers send them to each other as JSON, so fields are only added.

use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::formats::EmbeddedFormat;
use crate::json_text::{BoundedList, put_json};
use crate::limits::{PARTITIONS_MAX, TOPICS_MAX};
use crate::time::SentTimestamp;

/// The name of an instance in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstanceKey {
    /// The user that has created it. No other one can name it.
    pub principal: String,
    pub group: String,
    pub name: String,
}

/// An operation. Each may be repeated after an unknown outcome.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum InstanceCommand {
    Subscribe(SubscriptionV2),
    GetSubscription,
    Unsubscribe,
    Assign(PartitionListV2),
    GetAssignment,
    Seek(PositionsV2),
    SeekToBeginning(PartitionListV2),
    SeekToEnd(PartitionListV2),
    /// `None`: its positions.
    Commit(Option<OffsetListV2>),
    GetCommitted(PartitionListV2),
    Poll(PollTerms),
    Delete,
}

/// The terms of a poll.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PollTerms {
    pub timeout_ms: Option<i64>,
    /// The bytes of keys and values.
    pub bytes_max: Option<usize>,
    /// The format that the client accepts; `None`: any.
    pub format: Option<EmbeddedFormat>,
    pub has_headers: bool,
    pub has_timestamps: bool,
}

/// The result of an operation.
#[derive(Debug, Default)]
pub struct InstanceReply {
    /// The body of the response; empty for none.
    pub text: Bytes,
    /// The number under which the instance awaits the [`DeliveryReport`] on these records.
    pub delivery: Option<u64>,
}

impl InstanceReply {
    pub fn json(value: &impl Serialize) -> Self {
        let mut text = Vec::new();
        put_json(value, &mut text);
        Self { text: text.into(), delivery: None }
    }
}

/// The fate of a poll's response.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DeliveryReport {
    pub delivery: u64,
    /// Whether the client's connection has taken all of it.
    pub is_delivered: bool,
}

/// Topics, or a pattern.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionV2 {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<BoundedList<String, TOPICS_MAX>>,
    /// A regular expression in the syntax of RE2, which matches whole names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_pattern: Option<String>,
}

/// The topics of a subscription. For a pattern, those in which the instance has partitions.
#[derive(Serialize, JsonSchema)]
pub struct SubscribedTopicsV2 {
    pub topics: Vec<String>,
}

/// A partition.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NamedPartitionV2 {
    pub topic: String,
    #[serde(deserialize_with = "crate::scalars::integer")]
    pub partition: i32,
}

/// Partitions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PartitionListV2 {
    pub partitions: BoundedList<NamedPartitionV2, PARTITIONS_MAX>,
}

/// The partitions of an instance.
#[derive(Serialize, JsonSchema)]
pub struct AssignmentV2 {
    pub partitions: Vec<NamedPartitionV2>,
}

/// An offset in a partition.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NamedOffsetV2 {
    pub topic: String,
    #[serde(deserialize_with = "crate::scalars::integer")]
    pub partition: i32,
    #[serde(deserialize_with = "crate::scalars::integer")]
    pub offset: i64,
    #[serde(default, deserialize_with = "crate::scalars::optional_text")]
    pub metadata: Option<String>,
}

/// Offsets. In a commit, each is that of the last processed record, and the next one is stored.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct OffsetListV2 {
    pub offsets: BoundedList<NamedOffsetV2, PARTITIONS_MAX>,
}

/// A time in a partition.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct NamedTimeV2 {
    pub topic: String,
    #[serde(deserialize_with = "crate::scalars::integer")]
    pub partition: i32,
    pub timestamp: SentTimestamp,
}

/// The next records to read: by their offsets, or the first ones that are no older than a time.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PositionsV2 {
    #[serde(default)]
    pub offsets: BoundedList<NamedOffsetV2, PARTITIONS_MAX>,
    #[serde(default)]
    pub timestamps: BoundedList<NamedTimeV2, PARTITIONS_MAX>,
}
