//! The documents, by key.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use ottla_format::command::DocumentRange;
use ottla_format::owned::{OwnerHead, OwnerKeys};
use ottla_format::state::{DocumentEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::{AppliedIndex, NamespaceName};

use super::document_kinds::SchemaBytes;
use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{DOCUMENT_OVERHEAD_BYTES, OWNED_BYTES_STEP};

/// The place of a write in the log. That of a document's first write is the key of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DocumentNumber {
    pub command: AppliedIndex,
    pub position: u64,
}

impl DocumentNumber {
    fn state_key(self) -> StateKey {
        StateKey::Document(self.command.0, self.position)
    }
}

/// All documents. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DocumentTable {
    numbers: OrdMap<Arc<str>, DocumentNumber>,
    entries: OrdMap<DocumentNumber, DocumentEntry>,
    memory_bytes: usize,
    /// The weight of the transactional ids that own documents, by the prefix of their namespace, and in all.
    owned_by_namespace: OrdMap<String, usize>,
    owned_bytes: usize,
    /// The same by the user of their heads.
    owned_by_user: OrdMap<u64, usize>,
    schema_bytes: SchemaBytes,
}

/// The share of a document in the bound of the table.
pub(crate) fn memory_of(key: &str, value: &[u8]) -> usize {
    key.len() + value.len() + DOCUMENT_OVERHEAD_BYTES
}

/// The share of an id whose documents and holds have `bytes` in the bound of all ids. It includes the head.
pub(crate) fn owner_weight(owner: OwnerKeys<'_>, bytes: usize) -> usize {
    /// The head without its id. The held topics in it are small beside their holds.
    const HEAD_BYTES: usize = DOCUMENT_OVERHEAD_BYTES + 100;
    match bytes {
        0 => 0,
        _ => (bytes + HEAD_BYTES + owner.0.len()).next_multiple_of(OWNED_BYTES_STEP),
    }
}

/// The weight of an id, and the shares that have it.
struct WeighedOwner<'a> {
    /// That of its namespace.
    prefix: &'a str,
    user: u64,
    weight: usize,
}

/// `None` unless the document is the head of an id.
fn weighed_head(entry: &DocumentEntry) -> Option<WeighedOwner<'_>> {
    let owner = OwnerKeys::of_head(&entry.key)?;
    let OwnerHead { bytes, user, .. } = OwnerHead::decode(&entry.value).ok()?;
    let weight = owner_weight(owner, bytes);
    Some(WeighedOwner { prefix: NamespaceName::prefix_in(owner.0), user, weight })
}

fn subtract<K: Ord + Clone>(shares: &mut OrdMap<K, usize>, key: K, weight: usize) {
    let left = shares.remove(&key).unwrap_or(0) - weight;
    if left > 0 {
        shares.insert(key, left);
    }
}

impl DocumentTable {
    /// A document.
    pub fn get(&self, key: &str) -> Option<&DocumentEntry> {
        self.entries.get(self.numbers.get(key)?)
    }

    /// All documents, the oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &DocumentEntry> {
        self.entries.values()
    }

    /// The memory of the registry's documents.
    pub(crate) fn schema_bytes(&self) -> &SchemaBytes {
        &self.schema_bytes
    }

    /// The documents of a range behind the key `after`, in the order of their keys.
    pub fn range<'a>(
        &'a self,
        range: &'a DocumentRange,
        after: Option<&Arc<str>>,
    ) -> impl Iterator<Item = &'a DocumentEntry> + use<'a> {
        let start = match after {
            Some(after) if after >= range.start() => Bound::Excluded(Arc::clone(after)),
            _ => Bound::Included(Arc::clone(range.start())),
        };
        let numbers = self.numbers.range((start, Bound::Unbounded));
        numbers.take_while(|(key, _)| range.contains(key)).map(|(_, number)| &self.entries[number])
    }

    /// The used part of [`DOCUMENTS_BYTES_MAX`](crate::semantics::DOCUMENTS_BYTES_MAX).
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// The used part of [`OWNED_BYTES_MAX`](crate::semantics::OWNED_BYTES_MAX).
    pub fn owned_bytes(&self) -> usize {
        self.owned_bytes
    }

    /// The largest part of it that one namespace has.
    pub(crate) fn most_owned_bytes(&self) -> usize {
        self.owned_by_namespace.values().copied().max().unwrap_or(0)
    }

    /// The part of it in the namespace of an id.
    pub(crate) fn owned_bytes_beside(&self, owner: OwnerKeys<'_>) -> usize {
        self.owned_by_namespace.get(NamespaceName::prefix_in(owner.0)).copied().unwrap_or(0)
    }

    /// The part of it that one user has.
    pub(crate) fn owned_bytes_of(&self, user: u64) -> usize {
        self.owned_by_user.get(&user).copied().unwrap_or(0)
    }

    /// Replaces a document. `None` removes it.
    pub(crate) fn set(
        &mut self,
        key: &Arc<str>,
        value: Option<&Bytes>,
        write: DocumentNumber,
        tracker: &mut ChangeTracker,
    ) {
        let known = self.numbers.remove(key);
        if let Some(number) = known {
            let before = self.entries.remove(&number).expect("every number has its document");
            tracker.removed(number.state_key(), &before);
            tracker.counts.text_bytes -= before.text_bytes() as u64;
            self.memory_bytes -= memory_of(&before.key, &before.value);
            self.schema_bytes.count(&before.key, &before.value, -1);
            if let Some(WeighedOwner { prefix, user, weight }) = weighed_head(&before) {
                self.owned_bytes -= weight;
                subtract(&mut self.owned_by_namespace, prefix.to_owned(), weight);
                subtract(&mut self.owned_by_user, user, weight);
            }
        }
        let Some(value) = value else { return };
        let number = known.unwrap_or(write);
        let entry =
            DocumentEntry { key: Arc::clone(key), revision: write.command, value: value.clone() };
        tracker.added(number.state_key(), &entry);
        tracker.counts.text_bytes += entry.text_bytes() as u64;
        self.insert(number, entry).expect("the key and the number are free");
    }

    fn insert(
        &mut self,
        number: DocumentNumber,
        entry: DocumentEntry,
    ) -> Result<(), Contradiction> {
        self.memory_bytes += memory_of(&entry.key, &entry.value);
        self.schema_bytes.count(&entry.key, &entry.value, 1);
        if let Some(WeighedOwner { prefix, user, weight }) = weighed_head(&entry) {
            self.owned_bytes += weight;
            *self.owned_by_namespace.entry(prefix.to_owned()).or_default() += weight;
            *self.owned_by_user.entry(user).or_default() += weight;
        }
        let has_namesake = self.numbers.insert(Arc::clone(&entry.key), number).is_some();
        if has_namesake || self.entries.insert(number, entry).is_some() {
            return Err("two documents have one key or one number");
        }
        Ok(())
    }
}

impl Table for DocumentTable {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Document];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Document(created, position, entry) = record else {
            return Err(FOREIGN_RECORD);
        };
        self.insert(DocumentNumber { command: AppliedIndex(created), position }, entry)
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.entries.iter().map(|(number, entry)| record(&number.state_key(), entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Document(created, position) = *key {
            let number = DocumentNumber { command: AppliedIndex(created), position };
            write(put_or_remove(key, self.entries.get(&number)));
        }
    }

    fn text_bytes(&self) -> u64 {
        self.entries.values().map(|entry| entry.text_bytes() as u64).sum()
    }
}
