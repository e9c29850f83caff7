//! The command that changes documents. Its bytes in the log are those between nodes.
//!
//! A document is a value under a key. The state machine does not read the value: its format and its rules belong to a
//! crate above the service layer. That crate reads documents, decides, and commits on the condition that they are unchanged.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::AppliedIndex;

use super::field::CommandField;
use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::{DOCUMENT_BYTES_MAX, DOCUMENT_KEY_BYTES_MAX};
use crate::wire_value::{WireValue, wire_enum, wire_struct};

/// A set of keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DocumentRange {
    /// One key.
    Key(Arc<str>),
    /// The keys that begin with a text.
    Prefix(Arc<str>),
}

wire_enum!(DocumentRange, "range of documents", {
    1 Key(key),
    2 Prefix(prefix),
});

impl DocumentRange {
    /// No key of the range sorts before this one.
    pub fn start(&self) -> &Arc<str> {
        match self {
            Self::Key(start) | Self::Prefix(start) => start,
        }
    }

    /// Whether the range has a key.
    pub fn contains(&self, key: &str) -> bool {
        match self {
            Self::Key(only) => key == &**only,
            Self::Prefix(prefix) => key.starts_with(&**prefix),
        }
    }
}

/// Holds while a range is as a reader saw it. A write leaves a newer revision, and a removal a lower count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentCondition {
    /// The keys.
    pub range: DocumentRange,
    /// The applied index at which the read began.
    pub read_at: AppliedIndex,
    /// The number of documents that it found.
    pub count: usize,
}

wire_struct!(DocumentCondition { range, read_at, count });

/// The new value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentWrite {
    /// The key.
    pub key: Arc<str>,
    /// `None` removes the document.
    pub value: Option<Bytes>,
}

wire_struct!(DocumentWrite { key, value });

/// See [`CommandBody::ChangeDocuments`](super::CommandBody::ChangeDocuments).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentChange {
    /// All must hold.
    pub conditions: Vec<DocumentCondition>,
    /// Applied in order, all or none.
    pub writes: Vec<DocumentWrite>,
}

wire_struct!(DocumentChange { conditions, writes });

impl CommandField for DocumentChange {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "change of documents")
    }

    fn check_texts(&self) -> TextCheck {
        self.writes.iter().try_for_each(|write| {
            let value_bytes = write.value.as_ref().map_or(0, Bytes::len);
            check_text("the key of the document", write.key.len(), DOCUMENT_KEY_BYTES_MAX)?;
            check_text("the document", value_bytes, DOCUMENT_BYTES_MAX)
        })
    }
}

/// Why no document was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentRefusal {
    /// A condition does not hold. The caller reads again.
    Conflict,
    /// The documents would exceed their bound.
    Full,
}

wire_enum!(DocumentRefusal, "refusal of documents", {
    1 Conflict,
    2 Full,
});
