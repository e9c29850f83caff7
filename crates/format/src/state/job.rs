//! A stored job.

use std::sync::Arc;

use super::transaction::stored_structs;
use crate::codec::{ByteReader, Result};
use crate::command::{JobCheckpoint, JobDefinition};
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// A job with its definition and its progress. Its lease is a record of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobEntry {
    /// The order.
    pub definition: Arc<JobDefinition>,
    /// No process gets its lease.
    pub is_paused: bool,
    /// The position from which it continues.
    pub checkpoint: JobCheckpoint,
    /// The reason of its last failure, unless it has worked since.
    pub failure: Option<Arc<str>>,
}

impl JobEntry {
    /// The bytes of its texts.
    pub fn text_bytes(&self) -> usize {
        let failure = self.failure.as_deref().map_or(0, str::len);
        self.definition.text_bytes() + self.checkpoint.bytes.len() + failure
    }
}

stored_structs! {
    JobEntry { definition, is_paused, checkpoint, failure }
}
