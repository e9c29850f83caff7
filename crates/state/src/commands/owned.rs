//! Changes of the documents and holds that a transactional id owns, alone or with the commit of its transaction.
//!
//! Every check precedes the first change, so a refusal leaves the documents as they are and the transaction open.
//!
//! # Repetitions and late copies
//!
//! The head of an id has the nonce of its last change. A copy of that change succeeds without an effect. A copy of an
//! earlier one finds another version. Each commit also gives its producer the next epoch, so no copy reaches the next
//! transaction. The producer is checked first: a conflict therefore proves that no copy has committed.
//!
//! # After a loss
//!
//! The documents are as old as the records, and all producers are fenced. A version of the lost time matches no later
//! one, because its nonce differs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{ChangeOwned, OwnedReceipt, OwnedRefusal};
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnedVersion, OwnerHead, OwnerKeys};
use ottla_format::point::WrittenTopics;
use ottla_model::{NamespaceName, ProducerId, TopicId};

use crate::State;
use crate::semantics::{
    DOCUMENTS_BYTES_MAX, NAMESPACE_ENTRIES_REMOVED_MAX, OWNED_BYTES_MAX, OWNED_BYTES_PER_ID_MAX,
    OWNED_HOLDS_PER_TOPIC_MAX, SAFE_SWITCHES_FROM,
};
use crate::tables::documents::{DocumentNumber, memory_of, owner_weight};
use crate::view_changes::ViewChanges;

/// The last value of each changed document, by its stored key. `None` removes it.
type StoredWrites = BTreeMap<Arc<str>, Option<Bytes>>;

impl State {
    pub(super) fn change_owned(
        &mut self,
        command: &ChangeOwned,
        changes: &mut ViewChanges,
    ) -> Result<OwnedReceipt, OwnedRefusal> {
        let ChangeOwned { ref id, nonce, producer, ref change, .. } = *command;
        let keys = OwnerKeys(id.as_str());
        let (version, head) = self.owner(keys);
        let is_expected = version.is_same(change.expected);
        if !is_expected && head.is_some() && version.nonce == nonce {
            let next = producer.map(|producer| self.producer_after(id, producer)).transpose();
            return Ok(OwnedReceipt {
                version,
                producer: next.map_err(OwnedRefusal::Transaction)?,
            });
        }
        let committing = producer.map(|producer| self.committable(id, producer)).transpose();
        let committing = committing.map_err(OwnedRefusal::Transaction)?;
        if !is_expected {
            return Err(OwnedRefusal::Conflict);
        }
        if !self.is_open(id.as_str()) {
            return Err(OwnedRefusal::ClosedNamespace);
        }
        let mut writes = self.owned_writes(command, head)?;
        let note = WrittenTopics::key(id.as_str());
        if writes.get(&keys.head()) == Some(&None) {
            writes.extend(self.documents.get(&note).map(|entry| (Arc::clone(&entry.key), None)));
        } else if let Some(known) = &committing {
            writes
                .extend(self.written_after(known.producer, keys).map(|value| (note, Some(value))));
        }
        let producer = committing.map(|known| self.commit_with_next_epoch(&known, changes));
        self.store_documents(&writes, 0);
        Ok(OwnedReceipt { version: self.owner(keys).0, producer })
    }

    /// The note of an id's topics, if the open transaction of its producer changes it. Only the namespace `default` has
    /// links, and a full table refuses no commit because of a note.
    fn written_after(&self, producer: ProducerId, keys: OwnerKeys<'_>) -> Option<Bytes> {
        if self.feature_level() < SAFE_SWITCHES_FROM || NamespaceName::is_reserved(keys.0) {
            return None;
        }
        let key = WrittenTopics::key(keys.0);
        let stored = self.documents.get(&key).and_then(|entry| WrittenTopics::decode(&entry.value));
        let before = stored.unwrap_or_default();
        let topics = self.transactions.partitions_of(producer).map(|partition| partition.topic);
        let new: BTreeSet<TopicId> =
            topics.filter(|topic| !before.topics.contains(topic)).collect();
        if new.is_empty() || before.has_more {
            return None;
        }
        let kept = before.topics.into_iter().filter(|topic| self.topics.get(*topic).is_some());
        let mut all = kept.chain(new);
        let topics = all.by_ref().take(WrittenTopics::TOPICS_MAX).collect();
        let value = WrittenTopics { topics, has_more: all.next().is_some() }.encode();
        (self.documents.memory_bytes() + memory_of(&key, &value) <= DOCUMENTS_BYTES_MAX)
            .then_some(value)
    }

    /// Removes the documents and holds of some ids of a namespace. Returns whether there were any.
    pub(super) fn remove_some_owners(&mut self, prefix: &str) -> bool {
        let heads = OwnerKeys(prefix).heads();
        let mut removed = 0;
        while removed < NAMESPACE_ENTRIES_REMOVED_MAX {
            let first = self.documents.range(&heads, None).next();
            let Some(key) = first.map(|entry| Arc::clone(&entry.key)) else { break };
            let keys = OwnerKeys::of_head(&key).expect("the range has only heads");
            let held = self.owner(keys).1.map(|head| head.held).unwrap_or_default();
            let mut writes = self.removal_of_documents(keys);
            writes.extend(held.into_iter().map(|topic| (keys.hold(topic), None)));
            writes.insert(keys.head(), None);
            self.store_documents(&writes, removed as u64);
            removed += writes.len();
        }
        removed > 0
    }

    fn owner(&self, keys: OwnerKeys<'_>) -> (OwnedVersion, Option<OwnerHead>) {
        let losses = self.accepted_losses();
        let entry = self.documents.get(&keys.head());
        match entry.and_then(|entry| Some((entry, OwnerHead::decode(&entry.value).ok()?))) {
            Some((entry, head)) => (head.version(entry, losses), Some(head)),
            None => (OwnedVersion { losses, ..OwnedVersion::NONE }, None),
        }
    }

    fn removal_of_documents(&self, keys: OwnerKeys<'_>) -> StoredWrites {
        let all = keys.documents("");
        self.documents.range(&all, None).map(|entry| (Arc::clone(&entry.key), None)).collect()
    }

    /// All writes of a change, with those of its holds and of the head.
    fn owned_writes(
        &self,
        command: &ChangeOwned,
        before: Option<OwnerHead>,
    ) -> Result<StoredWrites, OwnedRefusal> {
        let ChangeOwned { ref id, nonce, clears, user, renews, ref change, .. } = *command;
        let keys = OwnerKeys(id.as_str());
        let mut head = OwnerHead {
            nonce,
            kind: Arc::clone(&change.kind),
            changed: before
                .as_ref()
                .filter(|_| !renews)
                .map_or(self.append_time(), |head| head.changed),
            user: before.as_ref().map_or(user, |head| head.user),
            documents: before.as_ref().map_or(0, |head| head.documents),
            bytes: before.as_ref().map_or(0, |head| head.bytes),
            held: before.map(|head| head.held).unwrap_or_default(),
        };
        let mut writes = if clears { self.removal_of_documents(keys) } else { StoredWrites::new() };
        let named = change.writes.iter();
        writes.extend(named.map(|write| (keys.document(&write.key), write.value.clone())));
        for (key, value) in &writes {
            head.documents += usize::from(value.is_some());
            head.documents -= usize::from(self.documents.get(key).is_some());
        }
        if clears || change.holds.is_some() {
            let holds = change.holds.as_deref().unwrap_or_default();
            let held: BTreeSet<TopicId> = holds.iter().map(|hold| hold.topic).collect();
            if held.difference(&head.held).any(|topic| self.has_most_holds(*topic)) {
                return Err(OwnedRefusal::HoldsFull);
            }
            writes.extend(head.held.iter().map(|topic| (keys.hold(*topic), None)));
            for hold in holds {
                let value = RecordHold { offsets: hold.offsets.clone(), until: None }.encode();
                writes.insert(keys.hold(hold.topic), Some(value));
            }
            head.held = held;
        }
        let bytes_before = head.bytes;
        for (key, value) in &writes {
            head.bytes += value.as_ref().map_or(0, |value| memory_of(key, value));
            head.bytes -= self.documents.get(key).map_or(0, |entry| memory_of(key, &entry.value));
        }
        self.charge_growth(keys, bytes_before, &mut head, user)?;
        writes.insert(keys.head(), (head.bytes > 0).then(|| head.encode()));
        Ok(writes)
    }

    fn has_most_holds(&self, topic: TopicId) -> bool {
        let all = RecordHold::all_of(topic);
        self.documents.range(&all, None).nth(OWNED_HOLDS_PER_TOPIC_MAX - 1).is_some()
    }

    /// Checks that an id can grow from `before` bytes to those of its head. If it grows, all of it becomes the user's.
    fn charge_growth(
        &self,
        keys: OwnerKeys<'_>,
        before: usize,
        head: &mut OwnerHead,
        user: u64,
    ) -> Result<(), OwnedRefusal> {
        if head.bytes > OWNED_BYTES_PER_ID_MAX {
            return Err(OwnedRefusal::OwnerFull);
        }
        let weight = owner_weight(keys, head.bytes);
        let added = weight.saturating_sub(owner_weight(keys, before));
        if added == 0 {
            return Ok(());
        }
        let of_namespace = self.documents.owned_bytes_beside(keys) + added;
        let free = OWNED_BYTES_MAX.saturating_sub(self.documents.owned_bytes() + added);
        if of_namespace > free || self.documents.memory_bytes() + added > DOCUMENTS_BYTES_MAX {
            return Err(OwnedRefusal::TableFull);
        }
        // Each further byte of the namespace is also one free byte less.
        let left_to_namespace = (free - of_namespace) / 2;
        let charged = if head.user == user { added } else { weight };
        if user != 0 && self.documents.owned_bytes_of(user) + charged > left_to_namespace {
            return Err(OwnedRefusal::UserFull);
        }
        head.user = user;
        Ok(())
    }

    /// `first` is the number of this command's earlier writes.
    fn store_documents(&mut self, writes: &StoredWrites, first: u64) {
        for (position, (key, value)) in (first..).zip(writes) {
            let number = DocumentNumber { command: self.applied, position };
            self.documents.set(key, value.as_ref(), number, &mut self.tracker);
        }
    }
}
