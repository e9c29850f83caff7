//! The documents and holds that a transactional id owns.
//!
//! A transaction can change them as it commits, so a writer's position and its records never disagree. They never
//! expire. All of one id have one version, and each change names the version that it expects.
//!
//! | Module | Has |
//! | --- | --- |
//! | this one | the results of changes and reads; the change itself is beside its command |
//! | `stored` | their keys among all documents, and the head of an id |
//! | `pipeline_names` | the names under which a pipeline owns documents, topics and groups |
//! | `report` | the status that a relay or an endpoint of steps stores among them |
//! | `topic_ids` | the replacement of topic ids in them, in a switch of mirrors |
//! | `calls` | the messages of the private Kafka API |

mod calls;
mod pipeline_names;
mod report;
mod stored;
#[cfg(test)]
mod tests;
mod topic_ids;

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{ProducerIdAndEpoch, TimestampMs};

pub use self::calls::{OwnedAnswer, OwnedCall};
pub use self::pipeline_names::{PIPELINE_KIND, PipelineNames};
pub use self::report::{ProgressUnit, WorkerReport};
pub use self::stored::{OwnerHead, OwnerKeys};
pub use self::topic_ids::{NewTopicIds, with_topic_ids};
pub use crate::command::{DocumentWrite, OwnedChange, OwnedHold, OwnedReceipt, OwnedVersion};
pub use crate::state::DocumentEntry;
use crate::wire_value::wire_struct;

/// The kind of the documents of an input of durable steps.
pub const STEP_INPUT_KIND: &str = "step input";

/// The kind of the documents of an output of durable steps.
pub const STEP_OUTPUT_KIND: &str = "step output";

/// The key of the document with the unexpired steps of an endpoint (`docs/formats/steps.md`).
pub const STEP_HEAD_KEY: &str = "head";

/// The result of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnedOutcome {
    /// The id has this version now.
    Applied(OwnedVersion),
    /// The id does not have the expected version. A transaction stays open.
    Conflict,
}

/// A transaction that has committed with a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnedCommit {
    /// The new version of the id.
    pub version: OwnedVersion,
    /// The producer of the next transaction.
    pub producer: ProducerIdAndEpoch,
}

impl OwnedCommit {
    /// `None` for the receipt of a change without a producer.
    pub fn of(receipt: OwnedReceipt) -> Option<Self> {
        Some(Self { version: receipt.version, producer: receipt.producer? })
    }
}

/// Documents of one id, at one version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedDocuments {
    /// That version.
    pub version: OwnedVersion,
    /// The kind of the last change; empty if the id owns nothing.
    pub kind: Arc<str>,
    /// In the order of their keys, which are relative to the id.
    pub documents: Vec<DocumentEntry>,
    /// Whether this is a page, and further documents follow.
    pub is_cut: bool,
}

impl OwnedDocuments {
    /// The error of a read whose pages never have one version.
    pub const KEEPS_CHANGING: &str =
        "its documents change faster than they can be read: stop their writer";

    /// The value of a document.
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        let found = self.documents.binary_search_by(|entry| (*entry.key).cmp(key));
        found.ok().map(|index| &self.documents[index].value)
    }

    /// The key behind which the next page begins; `None` if all documents are here.
    pub fn next_page(&self) -> Option<Arc<str>> {
        self.documents.last().filter(|_| self.is_cut).map(|last| Arc::clone(&last.key))
    }

    /// Adds that page. Returns false if the id has changed since the first one.
    pub fn extend(&mut self, page: Self) -> bool {
        self.documents.extend(page.documents);
        self.is_cut = page.is_cut;
        self.version.is_same(page.version)
    }
}

wire_struct!(OwnedDocuments { version, kind, documents, is_cut });

/// One page of the ids that own documents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnerQuery {
    /// The last id of the page before; empty for the first page.
    pub after: String,
    /// Only ids of this kind; empty for all.
    pub kind: String,
    /// The key of the document that each summary includes; empty for none.
    pub key: String,
}

wire_struct!(OwnerQuery { after, kind, key });

/// An id that owns documents, in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerSummary {
    /// The transactional id, as its client names it.
    pub id: String,
    /// The kind of its last change.
    pub kind: Arc<str>,
    /// The wall-clock time of that change.
    pub changed: TimestampMs,
    /// The number of its documents.
    pub documents: usize,
    /// Their weight with that of its holds.
    pub bytes: usize,
    /// The topics that it holds and the caller may describe.
    pub held_topics: Vec<String>,
    /// The value of [`OwnerQuery::key`]. An id with more than 4 KiB has none here.
    pub value: Option<Bytes>,
}

wire_struct!(OwnerSummary { id, kind, changed, documents, bytes, held_topics, value });
