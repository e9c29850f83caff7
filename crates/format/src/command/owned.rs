//! The command that changes the documents of a transactional id. Its change has the same bytes in the
//! log as between nodes.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::{AppliedIndex, Offset, ProducerIdAndEpoch, TopicId, TransactionalId};

use super::declare::command_struct;
use super::field::CommandField;
use super::texts::{TextCheck, TextTooLong};
use super::{DocumentWrite, TransactionRefusal};
use crate::codec::{ByteReader, DecodeError};
use crate::limits::{
    OWNED_CHANGE_BYTES_MAX, OWNED_HOLDS_MAX, OWNED_KEY_BYTES_MAX, OWNED_KIND_BYTES_MAX,
    OWNED_VALUE_BYTES_MAX, OWNED_WRITES_MAX,
};
use crate::wire_value::{WireValue, wire_enum, wire_struct};

command_struct! {
    ChangeOwned {
        /// The owner.
        id: TransactionalId,
        /// A random number. It identifies a repetition, and becomes a part of the id's version.
        nonce: u64,
        /// The producer whose transaction commits with the change. It gets its next epoch, even without a transaction.
        producer: Option<ProducerIdAndEpoch>,
        /// Whether all documents and holds are removed before the change.
        clears: bool,
        /// A hash of the sender's principal, against whose share the id counts if it grows. 0 has no bound of its own.
        user: u64,
        /// Whether the change extends the id's holds against key compaction: its sender may read their topics.
        renews: bool,
        /// The change. Boxed, so that no other command grows.
        change: Box<OwnedChange>,
    }
}

/// The state of all documents and holds of one id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OwnedVersion {
    /// The command of the last change.
    pub revision: AppliedIndex,
    /// The random number of that change. A restore assigns revisions again, but no nonce.
    pub nonce: u64,
    /// How often the cluster had given up the end of its log when it reported this version.
    pub losses: u32,
}

wire_struct!(OwnedVersion { revision, nonce, losses });

impl OwnedVersion {
    /// That of an id without documents and holds.
    pub const NONE: Self = Self { revision: AppliedIndex(0), nonce: 0, losses: 0 };

    /// Whether the id owns anything.
    pub fn exists(self) -> bool {
        !self.is_same(Self::NONE)
    }

    /// Whether both have the same content, even with a restore between them.
    pub fn is_same(self, other: Self) -> bool {
        self.revision == other.revision && self.nonce == other.nonce
    }
}

/// The records of one topic that an id still needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedHold {
    /// The topic: as its client sees it, or as it is stored in a command.
    pub topic: TopicId,
    /// The first held offset of each partition. All records of further partitions are held.
    pub offsets: Vec<Offset>,
}

wire_struct!(OwnedHold { topic, offsets });

impl OwnedHold {
    /// Also holds the records from these offsets on.
    pub fn widen(&mut self, offsets: &[Offset]) {
        self.offsets.truncate(offsets.len());
        for (own, other) in self.offsets.iter_mut().zip(offsets) {
            *own = (*other).min(*own);
        }
    }
}

/// A change of one id's documents and holds: all of it, or nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedChange {
    /// The use of the id, such as `source`. Lists show it.
    pub kind: Arc<str>,
    /// The change applies only to this version.
    pub expected: OwnedVersion,
    /// Applied in order. The keys are relative to the id.
    pub writes: Vec<DocumentWrite>,
    /// Replaces all holds. `None` keeps them.
    pub holds: Option<Vec<OwnedHold>>,
}

impl OwnedChange {
    /// A change without writes.
    pub fn new(kind: &str, expected: OwnedVersion) -> Self {
        Self { kind: kind.into(), expected, writes: Vec::new(), holds: None }
    }

    /// Also writes a document.
    #[must_use]
    pub fn put(mut self, key: &str, value: impl Into<Bytes>) -> Self {
        self.writes.push(DocumentWrite { key: key.into(), value: Some(value.into()) });
        self
    }

    /// Also removes a document.
    #[must_use]
    pub fn remove(mut self, key: &str) -> Self {
        self.writes.push(DocumentWrite { key: key.into(), value: None });
        self
    }

    /// Also replaces all holds.
    #[must_use]
    pub fn holding(self, holds: Vec<OwnedHold>) -> Self {
        Self { holds: Some(holds), ..self }
    }

    /// The first measure above its limit.
    pub fn excess(&self) -> Option<OwnedExcess> {
        let holds = self.holds.as_deref().unwrap_or_default();
        let keys = self.writes.iter().map(|write| write.key.len());
        let values = self.writes.iter().flat_map(|write| &write.value).map(Bytes::len);
        let offsets = holds.iter().map(|hold| hold.offsets.len() * size_of::<Offset>());
        let bytes = keys.clone().chain(values.clone()).chain(offsets).sum();
        let measure = |what, amount, max| OwnedExcess { what, amount, max };
        let measures = [
            measure("bytes in its kind", self.kind.len(), OWNED_KIND_BYTES_MAX),
            measure("writes", self.writes.len(), OWNED_WRITES_MAX),
            measure("held topics", holds.len(), OWNED_HOLDS_MAX),
            measure("bytes in one key", keys.max().unwrap_or(0), OWNED_KEY_BYTES_MAX),
            measure("bytes in one value", values.max().unwrap_or(0), OWNED_VALUE_BYTES_MAX),
            measure("bytes", bytes, OWNED_CHANGE_BYTES_MAX),
        ];
        measures.into_iter().find(|measure| measure.amount > measure.max)
    }
}

/// Clients send these bytes, and an item of a list is far larger in memory. So the lists are bounded as they are read.
impl WireValue for OwnedChange {
    fn put(&self, out: &mut Vec<u8>) {
        self.kind.put(out);
        self.expected.put(out);
        self.writes.put(out);
        self.holds.put(out);
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: WireValue::read(r, "kind")?,
            expected: WireValue::read(r, "expected version")?,
            writes: read_list(r, "writes", OWNED_WRITES_MAX)?,
            holds: r.flag("holds")?.then(|| read_list(r, "holds", OWNED_HOLDS_MAX)).transpose()?,
        })
    }
}

fn read_list<T: WireValue>(
    r: &mut ByteReader<'_>,
    what: &'static str,
    count_max: usize,
) -> Result<Vec<T>, DecodeError> {
    let count = r.count(1, what)?;
    if count > count_max {
        return Err(DecodeError::Invalid { what, value: count as i128 });
    }
    (0..count).map(|_| T::read(r, what)).collect()
}

/// A measure of a change that is above its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a change of documents has {amount} {what}; at most {max} are allowed")]
pub struct OwnedExcess {
    /// The measure, by name.
    pub what: &'static str,
    /// Its value.
    pub amount: usize,
    /// Its limit.
    pub max: usize,
}

impl CommandField for Box<OwnedChange> {
    fn encode(&self, out: &mut Vec<u8>) {
        WireValue::put(&**self, out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self, DecodeError> {
        OwnedChange::read(r, "change of owned documents").map(Self::new)
    }

    fn check_texts(&self) -> TextCheck {
        let Some(OwnedExcess { amount, max, .. }) = self.excess() else { return Ok(()) };
        Err(TextTooLong { what: "a part of the change of documents", bytes: amount, max })
    }
}

/// The state of an id after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnedReceipt {
    /// Its version.
    pub version: OwnedVersion,
    /// The producer of its next transaction, if the change has committed one.
    pub producer: Option<ProducerIdAndEpoch>,
}

wire_struct!(OwnedReceipt { version, producer });

/// Why neither documents nor the transaction have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnedRefusal {
    /// The id does not have the expected version.
    Conflict,
    /// The producer cannot commit.
    Transaction(TransactionRefusal),
    /// The id's documents would exceed their bound.
    OwnerFull,
    /// The namespace would hold more than it leaves free, or all documents would exceed their bound.
    TableFull,
    /// A topic would have too many holds.
    HoldsFull,
    /// The namespace does not exist, or is being deleted.
    ClosedNamespace,
    /// The user would hold more than it leaves to the rest of its namespace.
    UserFull,
}

wire_enum!(OwnedRefusal, "refusal of owned documents", {
    1 Conflict,
    2 Transaction(refusal),
    3 OwnerFull,
    4 TableFull,
    5 HoldsFull,
    6 ClosedNamespace,
    7 UserFull,
});
