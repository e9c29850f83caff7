//! A document.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::AppliedIndex;

use super::transaction::stored_structs;
use crate::codec::{ByteReader, Result};
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// A value under a key, in the format of the crate that owns the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentEntry {
    /// Unique among all documents.
    pub key: Arc<str>,
    /// The command that wrote it last.
    pub revision: AppliedIndex,
    /// The content.
    pub value: Bytes,
}

impl DocumentEntry {
    /// The bytes of its key and its value.
    pub fn text_bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

stored_structs! {
    DocumentEntry { key, revision, value }
}
