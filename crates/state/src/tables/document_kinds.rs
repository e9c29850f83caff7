//! The kind and the namespace of a document, which follow from its key, and the sums of the registry's documents.
//!
//! No rule of `apply` reads them. The leader does, before it proposes a change.

use imbl::OrdMap;
use ottla_control_api::namespace_limits::SchemaCharge;
use ottla_format::cut::CutKeys;
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_format::registry_document::REGISTRY_KEY_PREFIX;
use ottla_model::{NamespaceName, TopicId};

use super::documents::memory_of;

/// The kind of a document. Unless a variant says otherwise, its text begins with a stored name of its namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DocumentKind<'a> {
    /// A document of the registry.
    Schema(&'a str),
    /// The head, a document or a hold of a transactional id, or the note of its topics.
    Owned(&'a str),
    /// The record of a table, or the status or the losses of a job. Jobs write them, and bound their number and size.
    OfJob(&'a str),
    /// The hold of a topic's table.
    TableHold(TopicId),
    /// The leader's limit on the holds of a namespace in one topic. It has the plain name of that namespace.
    HoldFloor(&'a str),
    /// A cut with its holds, or the notes and holds of a link. Only operators cause them, and they belong to `default`.
    Operator,
    /// A mark or a count that the cluster keeps for itself.
    Cluster,
    /// Any other document. It belongs to the namespace whose prefix its key has.
    Other(&'a str),
}

impl<'a> DocumentKind<'a> {
    pub(crate) fn of(key: &'a str) -> Self {
        if key[NamespaceName::prefix_in(key).len()..].starts_with(REGISTRY_KEY_PREFIX) {
            return Self::Schema(key);
        }
        let (first, rest) = key.split_once('\0').unwrap_or((key, ""));
        let behind_second = || rest.split_once('\0').map_or("", |(_, name)| name);
        match first {
            "owner" | "written" => Self::Owned(rest),
            "owned" => Self::Owned(behind_second()),
            "table" | "job" => Self::OfJob(behind_second()),
            "hold" => Self::of_hold(key),
            "hold-floor" => Self::HoldFloor(behind_second()),
            "cut" | "link" | "switched" => Self::Operator,
            "sr" | "sr-bytes" | "deleted namespace" => Self::Cluster,
            _ => Self::Other(key),
        }
    }

    fn of_hold(key: &'a str) -> Self {
        let Some((topic, holder)) = RecordHold::parse_key(key) else { return Self::Other(key) };
        match OwnerKeys::of_holder(holder) {
            Some(owner) => Self::Owned(owner.0),
            None if CutKeys::of_holder(holder).is_some() => Self::Operator,
            None if holder.starts_with(RecordHold::OF_LINK) => Self::Operator,
            None => Self::TableHold(topic),
        }
    }
}

/// The memory of the registry's documents. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct SchemaBytes {
    /// Of all namespaces.
    pub all: usize,
    /// Of `default`.
    pub of_default: usize,
    /// Of the users of `default` who are no administrators.
    pub by_user: OrdMap<u64, usize>,
}

impl SchemaBytes {
    /// Counts a document that is stored (`sign` 1) or removed (−1).
    pub(crate) fn count(&mut self, key: &str, value: &[u8], sign: isize) {
        if !matches!(DocumentKind::of(key), DocumentKind::Schema(_)) {
            return;
        }
        let changed = |sum: usize, bytes: usize| sum.strict_add_signed(sign * bytes.cast_signed());
        let bytes = memory_of(key, value);
        self.all = changed(self.all, bytes);
        if !NamespaceName::prefix_in(key).is_empty() {
            return;
        }
        self.of_default = changed(self.of_default, bytes);
        if let Some(SchemaCharge { user, other_bytes }) = SchemaCharge::find(value) {
            let held = changed(self.by_user.remove(&user).unwrap_or(0), bytes + other_bytes);
            if held > 0 {
                self.by_user.insert(user, held);
            }
        }
    }
}
