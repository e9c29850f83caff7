//! The documents of an id among all documents. `docs/formats/owned-documents.md` has their bytes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{TimestampMs, TopicId};

use super::OwnedVersion;
use crate::codec::{ByteReader, DecodeError};
use crate::command::DocumentRange;
use crate::hold::RecordHold;
use crate::state::DocumentEntry;
use crate::wire_value::{WireValue, unknown, wire_struct};

/// The keys of one transactional id, which is a stored name.
#[derive(Clone, Copy, Debug)]
pub struct OwnerKeys<'a>(pub &'a str);

impl<'a> OwnerKeys<'a> {
    const HEADS: &'static str = "owner\0";
    const HOLDER: &'static str = "transactional id ";

    /// The key of its [`OwnerHead`].
    pub fn head(self) -> Arc<str> {
        [Self::HEADS, self.0].concat().into()
    }

    /// The heads of all ids that begin with this one.
    pub fn heads(self) -> DocumentRange {
        DocumentRange::Prefix(self.head())
    }

    /// The id whose head has this key.
    pub fn of_head(key: &'a str) -> Option<Self> {
        key.strip_prefix(Self::HEADS).map(Self)
    }

    /// The key of one of its documents. An id may have any character, so its length comes first.
    pub fn document(self, key: &str) -> Arc<str> {
        format!("owned\0{}\0{}\0{key}", self.0.len(), self.0).into()
    }

    /// Its documents whose keys begin with `prefix`.
    pub fn documents(self, prefix: &str) -> DocumentRange {
        DocumentRange::Prefix(self.document(prefix))
    }

    /// The key of its hold on a topic.
    pub fn hold(self, topic: TopicId) -> Arc<str> {
        RecordHold::key(topic, &[Self::HOLDER, self.0].concat())
    }

    /// The id that is the holder in the key of a hold.
    pub fn of_holder(holder: &'a str) -> Option<Self> {
        holder.strip_prefix(Self::HOLDER).map(Self)
    }
}

/// The document that an id has as long as it owns anything. Only the state machine writes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerHead {
    /// That of the last change.
    pub nonce: u64,
    /// That of the last change.
    pub kind: Arc<str>,
    /// The wall-clock time of the last change whose sender could read the held topics.
    pub changed: TimestampMs,
    /// The number of the id's documents.
    pub documents: usize,
    /// The memory of its documents and holds.
    pub bytes: usize,
    /// The topics on which it has a hold.
    pub held: BTreeSet<TopicId>,
    /// The user whose share has it: that of the last change that made it grow.
    pub user: u64,
}

wire_struct!(OwnerHead { nonce, kind, changed, documents, bytes, held, user });

impl OwnerHead {
    const VERSION: u8 = 1;

    /// The value of its document.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![Self::VERSION];
        self.put(&mut bytes);
        bytes.into()
    }

    /// Reads that value.
    ///
    /// # Errors
    /// When the bytes are no head.
    pub fn decode(value: &[u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "head of owned documents";
        let mut r = ByteReader::new(value);
        let head = match r.u8(WHAT)? {
            Self::VERSION => Self::read(&mut r, WHAT)?,
            version => return Err(unknown(WHAT, version)),
        };
        r.finish(WHAT)?;
        Ok(head)
    }

    /// The version of its id. `entry` is its document.
    pub fn version(&self, entry: &DocumentEntry, losses: u32) -> OwnedVersion {
        OwnedVersion { revision: entry.revision, nonce: self.nonce, losses }
    }
}
