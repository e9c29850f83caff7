//! A point of a cluster: the ends of its topics and the positions of its applications, from one state.
//!
//! A link copies an Ottla from point to point. So no transaction arrives in part, and each position matches its records.
//! `docs/formats/links.md` has the documents in which the copying cluster keeps a point.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{AppliedIndex, Offset, TopicId};

use crate::codec::ByteReader;
use crate::command::{CopiedGroup, OwnedHold, WorkOwner};
use crate::wire_value::{WireValue, wire_struct};

/// The ends, offsets and aliases of a point. A cluster with more offers no points.
pub const POINT_BYTES_MAX: usize = 5 << 20;

/// A page of a point ends with the transactional id that reaches this.
pub const POINT_PAGE_BYTES: usize = 2 << 20;

/// The question for a page of a point.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PointQuery {
    /// The caller has the values of this point.
    pub known: PointVersion,
    /// The last transactional id of the page before; empty for the first page.
    pub after: String,
}

wire_struct!(PointQuery { known, after });

/// The state from which a point was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PointVersion {
    /// Its last command.
    pub applied: AppliedIndex,
    /// How often the cluster had given up the end of its log. It then assigns the same indexes again.
    pub losses: u32,
}

wire_struct!(PointVersion { applied, losses });

/// The namespace `default` in one state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterPoint {
    /// That state.
    pub version: PointVersion,
    /// The topics.
    pub topics: Vec<PointTopic>,
    /// The consumer groups that have offsets.
    pub groups: Vec<CopiedGroup>,
    /// The name of each alias, and the id of its topic.
    pub aliases: Vec<(String, TopicId)>,
    /// A page of the transactional ids that own documents, in order.
    pub owners: Vec<PointOwner>,
    /// The ids that a switch has brought to the cluster, and that are deleted.
    pub deleted_owners: Vec<(String, OwnerOrigin)>,
    /// The [`PointQuery::after`] of the next page.
    pub next_page: Option<String>,
    /// Whether the caller may not describe some of those ids.
    pub has_hidden_owners: bool,
    /// The same for topics. Those whose names begin with `__` do not count.
    pub has_hidden_topics: bool,
}

wire_struct!(ClusterPoint {
    version,
    topics,
    groups,
    aliases,
    owners,
    deleted_owners,
    next_page,
    has_hidden_owners,
    has_hidden_topics
});

/// A topic in a point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PointTopic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// The high watermark of each partition.
    pub ends: Vec<Offset>,
}

wire_struct!(PointTopic { name, id, ends });

/// A source, an endpoint of steps or a pipeline in a point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PointOwner {
    /// Its transactional id.
    pub id: String,
    /// All but its documents.
    pub outline: OwnerOutline,
    /// Each key, with its value unless the caller knows that. `None`: the caller knows all of them.
    pub documents: Option<Vec<(Arc<str>, Option<Bytes>)>>,
}

wire_struct!(PointOwner { id, outline, documents });

/// All that a transactional id has beside its documents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerOutline {
    /// The kind of its documents.
    pub kind: Arc<str>,
    /// Its holds.
    pub holds: Vec<OwnedHold>,
    /// The job of a pipeline.
    pub job: Option<OwnedJob>,
    /// `None` unless a switch has brought it to its cluster.
    pub origin: Option<OwnerOrigin>,
    /// `None` until it commits records at feature level 16.
    pub written: Option<WrittenTopics>,
}

wire_struct!(OwnerOutline { kind, holds, job, origin, written });

/// The job that writes under a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedJob {
    /// The user with whose rights it runs.
    pub owner: WorkOwner,
    /// Whether it is paused.
    pub is_paused: bool,
}

wire_struct!(OwnedJob { owner, is_paused });

/// The note of a switch that has written the documents of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerOrigin {
    /// The cluster from which they came, as Metadata names it.
    pub cluster: String,
    /// The number of switches through which they have passed.
    pub generation: u64,
}

wire_struct!(OwnerOrigin { cluster, generation });

impl OwnerOrigin {
    /// The key of the note about an id.
    pub fn key(id: &str) -> Arc<str> {
        ["switched\0", id].concat().into()
    }

    /// The value of its document.
    pub fn encode(&self) -> Bytes {
        encode_note(self)
    }

    /// Reads that value. `None` for one of a later release.
    pub fn decode(value: &[u8]) -> Option<Self> {
        decode_note(value)
    }
}

/// The note of the topics whose records a transactional id has committed together with its documents. A switch compares
/// them with the mirrors, because a position without its records would skip them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrittenTopics {
    /// Up to [`Self::TOPICS_MAX`] of them.
    pub topics: BTreeSet<TopicId>,
    /// Whether it has written further ones.
    pub has_more: bool,
}

wire_struct!(WrittenTopics { topics, has_more });

impl WrittenTopics {
    /// The topics of one note.
    pub const TOPICS_MAX: usize = 64;

    /// The key of the note about an id.
    pub fn key(id: &str) -> Arc<str> {
        ["written\0", id].concat().into()
    }

    /// The value of its document.
    pub fn encode(&self) -> Bytes {
        encode_note(self)
    }

    /// Reads that value. `None` for one of a later release.
    pub fn decode(value: &[u8]) -> Option<Self> {
        decode_note(value)
    }
}

/// The first byte of a note.
const NOTE_VERSION: u8 = 1;

/// The value of a document about a point: a version, and then the value.
pub fn encode_note(value: &impl WireValue) -> Bytes {
    let mut bytes = vec![NOTE_VERSION];
    value.put(&mut bytes);
    bytes.into()
}

/// Reads such a value. `None` for one of a later release.
pub fn decode_note<T: WireValue>(value: &[u8]) -> Option<T> {
    T::read(&mut ByteReader::new(value.strip_prefix(&[NOTE_VERSION])?), "note about a point").ok()
}

/// The key of the document that a link has while its mirrors have exactly the transactions of its stored point.
pub fn exact_point_key(link: &str) -> Arc<str> {
    format!("link\0{link}\0exact\0").into()
}
