//! The results of the operations on links. Their JSON keys are part of the admin API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::settings::LinkSettings;

/// The end of the problem about records that the source's retention has removed.
pub(crate) const EXPIRED: &str = "before the link has fetched them";

/// The phase of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkPhase {
    /// No node has taken it yet.
    Starting,
    /// A node copies.
    Running,
    /// Its source or its worker fails.
    Failing,
    /// An operator has paused it.
    Paused,
    /// All its topics are writable, and it copies nothing.
    Switched,
}

/// A link as this cluster knows it, without a request to the source.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LinkSummary {
    /// Its name.
    pub name: String,
    /// Its phase.
    pub state: LinkPhase,
    /// Its settings.
    pub settings: LinkSettings,
    /// The id of the source's cluster.
    pub source_cluster: String,
    /// The node that runs it.
    pub node: Option<i32>,
    /// All nodes that copy its records. A busy link uses every broker.
    #[serde(default)]
    pub nodes: Vec<i32>,
    /// The number of its mirrored topics.
    pub mirrored_topics: usize,
    /// The offsets that are not copied.
    pub lag_records: u64,
    /// The age of the oldest of them.
    pub lag_seconds: f64,
    /// Whether that lag is current. Otherwise it is the last one that was measured, or 0.
    #[serde(default = "is_known_unless_stated")]
    pub is_lag_known: bool,
    /// The last answer of the source, in milliseconds since 1970.
    pub last_contact_ms: Option<i64>,
    /// Why it fails.
    pub error: Option<String>,
    /// The things that it should copy and cannot.
    pub problems: Vec<String>,
}

/// A node of release 0.4.0 does not say whether it knows the lag.
fn is_known_unless_stated() -> bool {
    true
}

/// A link with its topics.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LinkStatus {
    /// The link. Its lag is that of this moment if the source has answered.
    #[serde(flatten)]
    pub link: LinkSummary,
    /// Whether the source has answered this request.
    pub is_current: bool,
    /// The offsets that the source has in the link's topics.
    pub source_records: u64,
    /// Its topics, by name.
    pub topics: Vec<LinkedTopic>,
}

/// The phase of a topic in a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LinkedTopicState {
    /// The link has not created it yet.
    Pending,
    /// It is read-only, and follows its source.
    Mirroring,
    /// It is read-only, and does not follow.
    Stopped,
    /// It is writable.
    Switched,
}

/// A topic of a link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LinkedTopic {
    /// Its name here.
    pub name: String,
    /// Its phase.
    pub state: LinkedTopicState,
    /// The number of its partitions.
    pub partitions: i32,
    /// The offsets that are not copied, if they are known.
    pub lag_records: Option<u64>,
    /// Why it has stopped.
    pub reason: Option<String>,
}

/// The work that a link would do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LinkPlan {
    /// The id of the source's cluster.
    pub source_cluster: String,
    /// The topics that the link selects.
    pub topics: Vec<PlannedTopic>,
    /// The number of groups whose offsets would follow.
    pub groups: usize,
    /// The things that no link copies, or that this one is not asked to.
    pub not_copied: Vec<String>,
    /// Likely mistakes, such as a pattern without a topic.
    pub warnings: Vec<String>,
}

/// The treatment of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlannedAction {
    /// The link creates and copies it.
    Create,
    /// The link has it already.
    Continue,
    /// The source took it from this cluster, and a reversal makes it the mirror.
    Reverse,
    /// It is left out, and nothing is wrong.
    Skip,
    /// It cannot be copied.
    Conflict,
}

/// A topic in a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedTopic {
    /// Its name here.
    pub name: String,
    /// Its treatment.
    pub action: PlannedAction,
    /// The reason for a skip or a conflict.
    pub reason: Option<String>,
    /// The number of its partitions.
    pub partitions: i32,
    /// The offsets that the source has.
    pub records: u64,
    /// The size of one replica, if the source tells it.
    pub bytes: Option<u64>,
    /// Its configs that Ottla lacks or refuses.
    pub unsupported_configs: Vec<String>,
    /// In a reversal, the offsets that only this cluster has. They move to another topic.
    pub surplus: Vec<SurplusRange>,
    /// That topic, after the reversal.
    pub saved_in: Option<String>,
}

/// Offsets of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SurplusRange {
    /// The partition.
    pub partition: i32,
    /// The first offset.
    pub start: i64,
    /// The offset behind the last.
    pub end: i64,
}

/// The treatment of what exists when a link is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CreateLinkOptions {
    /// Whether it replaces a link of its name. The mirrors of that link continue.
    pub replace: bool,
    /// Whether the topics that the source took from this cluster become its mirrors.
    pub reverse: bool,
}

/// The result of a creation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedLink {
    /// `false`: an equal link existed.
    pub is_changed: bool,
    /// Its plan.
    pub plan: LinkPlan,
}

/// The result of a failover, or of one attempt of a promotion.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SwitchReport {
    /// The topics that are writable now.
    pub switched: Vec<String>,
    /// The topics that were writable before, for example after an interrupted switch.
    #[serde(default)]
    pub switched_earlier: Vec<String>,
    /// The reason why a promotion has not switched all topics yet. The caller repeats it.
    pub waiting_for: Option<String>,
    /// The offsets that it waits for.
    pub lag_records: u64,
    /// The transactions that the switch has aborted, once for each of their partitions.
    pub aborted_transactions: usize,
    /// The things that this cluster may lack.
    pub may_be_missing: Vec<String>,
}

/// The place at which a verification continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VerifyCursor {
    /// The topic's name here.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The next offset.
    pub offset: i64,
    /// The end of this partition's comparison, once it has begun.
    pub end: Option<i64>,
    /// Records of this compacted partition that only the source has, and whose keys have no later record so far.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<UnmatchedRecord>,
}

/// A record that key compaction may have removed from a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnmatchedRecord {
    /// A hash of its key, of 53 bits.
    pub key: u64,
    /// Its offset.
    pub offset: i64,
}

/// One step of a verification. The caller adds up the steps.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct VerifyStep {
    /// The records that are equal on both sides.
    pub equal_records: u64,
    /// The offsets at which the sides differ.
    pub different_records: u64,
    /// The first differences, and the topics that cannot be compared.
    pub differences: Vec<String>,
    /// The records of compacted topics that only one side has. Each side compacts at its own pace.
    pub compacted_records: u64,
    /// The offsets of the source that are not compared: not copied yet, undecided, or deleted here.
    pub uncompared_records: u64,
    /// The next step; `None` after the last.
    pub next: Option<VerifyCursor>,
}
