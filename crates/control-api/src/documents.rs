//! Reads of documents.

use std::sync::Arc;

use ottla_format::command::DocumentRange;
use ottla_format::state::DocumentEntry;
use ottla_format::wire_value::wire_struct;
use ottla_model::AppliedIndex;

/// The documents of a range, in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentRead {
    /// The keys.
    pub range: DocumentRange,
    /// The last key of the page before.
    pub after: Option<Arc<str>>,
}

wire_struct!(DocumentRead { range, after });

/// The result of reads, from one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentPage {
    /// The applied index of that state.
    pub applied: AppliedIndex,
    /// How often the cluster has given up the end of its log, as in a restore.
    pub losses: u32,
    /// The documents of the first reads, in order. A page is bounded, and has at least one document or all reads.
    pub found: Vec<Vec<DocumentEntry>>,
    /// Whether the last of these reads has further documents.
    pub is_cut: bool,
}

wire_struct!(DocumentPage { applied, losses, found, is_cut });
