//! The entries that a link has made here. It changes and removes no others.
//!
//! The ledger has one document for each entry, under the link's name. So a link that replaces another continues its
//! ledger. `docs/formats/links.md` has the layout.
//!
//! # Order
//!
//! A round reads the ledger before the source, and its first commit applies only if the ledger is unchanged. So a
//! round with an older reading of the source does not undo a later one.
//!
//! # Crash
//!
//! An entry is noted before it is written, with its old value and its new one. It is forgotten after its removal. So an
//! interrupted round never leaves a copy that looks like an entry of this cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use ottla_format::codec::ByteReader;
use ottla_format::command::{DocumentRange, DocumentRefusal};
use ottla_format::wire_value::WireValue;
use ottla_service::{DocumentCommitError, DocumentTransaction, MirrorService};

use super::ExtrasTarget;
use crate::error::{LinkError, LinkResult};
use crate::inventory::check_active;
use crate::limits::LEDGER_COMMIT_BYTES;

/// The first byte of a document.
const VERSION: u8 = 1;

/// A document to write, or to remove.
type LedgerWrite = (Arc<str>, Option<Bytes>);

/// The entries of one kind that a link has made.
pub struct CopyLedger<'a, K, V> {
    target: ExtrasTarget<'a>,
    transaction: DocumentTransaction<'a>,
    prefix: String,
    /// The values that the link may have written.
    pub copied: BTreeMap<K, Vec<V>>,
}

/// The changes of one round.
#[derive(Debug, PartialEq)]
pub struct EntryChanges<K, V> {
    /// The source's entries to write.
    pub puts: Vec<(K, V)>,
    /// The copies that the source has removed. The next round forgets them.
    pub removals: Vec<K>,
    /// The source's entries that have another value here, which the link has not written.
    pub conflicts: Vec<K>,
    /// The changes of the ledger. An entry without values is forgotten.
    notes: Vec<(K, Vec<V>)>,
}

impl<K: Ord + Clone, V: PartialEq + Clone> EntryChanges<K, V> {
    pub fn plan(
        source: &BTreeMap<K, V>,
        here: &BTreeMap<K, V>,
        copied: &BTreeMap<K, Vec<V>>,
    ) -> Self {
        let mut changes = Self {
            puts: Vec::new(),
            removals: Vec::new(),
            conflicts: Vec::new(),
            notes: Vec::new(),
        };
        for key in source.keys().chain(copied.keys().filter(|key| !source.contains_key(key))) {
            let noted = copied.get(key).map_or(&[][..], Vec::as_slice);
            let present = here.get(key);
            let copy = present.filter(|value| noted.contains(value));
            let mut values: Vec<V> = copy.into_iter().cloned().collect();
            match source.get(key) {
                wanted if wanted == present => {}
                Some(wanted) if copy == present => {
                    values.push(wanted.clone());
                    changes.puts.push((key.clone(), wanted.clone()));
                }
                Some(_) => changes.conflicts.push(key.clone()),
                None => changes.removals.extend(copy.map(|_| key.clone())),
            }
            // Each change of a copy also writes its note, which fails the commit of an older round.
            if values != noted || (!values.is_empty() && source.get(key) != present) {
                changes.notes.push((key.clone(), values));
            }
        }
        changes
    }
}

impl<'a, K: WireValue + Ord, V: WireValue> CopyLedger<'a, K, V> {
    /// Reads the entries of a kind.
    pub async fn open(target: ExtrasTarget<'a>, kind: &str) -> LinkResult<Self> {
        let (service, caller) = target.mirrors.unrestricted();
        let mut transaction = service.documents(caller);
        let prefix = format!("{}{kind}\0", prefix_of(target.link));
        let documents =
            transaction.read(vec![DocumentRange::Prefix(prefix.as_str().into())]).await?;
        let decoded = documents.iter().flatten().map(|document| {
            let body = document.value.strip_prefix(&[VERSION])?;
            <(K, Vec<V>)>::read(&mut ByteReader::new(body), "copied entry").ok()
        });
        let unreadable = || LinkError::invalid("a later release has written its list of copies");
        let copied = decoded.collect::<Option<_>>().ok_or_else(unreadable)?;
        Ok(Self { target, transaction, prefix, copied })
    }

    /// Stores the notes of a round. The caller makes the changes afterwards.
    pub async fn prepare(mut self, changes: &EntryChanges<K, V>) -> LinkResult<()> {
        if changes.notes.is_empty() {
            return Ok(());
        }
        check_active(self.target.mirrors, self.target.link).await?;
        let writes = changes.notes.iter().map(|(key, values)| self.document(key, values)).collect();
        commit_documents(&mut self.transaction, writes).await
    }

    fn document(&self, key: &K, values: &Vec<V>) -> LedgerWrite {
        let mut bytes = vec![VERSION];
        key.put(&mut bytes);
        // An entry can be longer than a key.
        let hash = URL_SAFE_NO_PAD.encode(digest(&SHA256, &bytes[1..]));
        values.put(&mut bytes);
        (format!("{}{hash}\0", self.prefix).into(), (!values.is_empty()).then(|| bytes.into()))
    }
}

/// The attempts to remove a ledger. The last round of its link can fail two of them.
const FORGET_ATTEMPTS_MAX: usize = 3;

/// Removes the ledger of a deleted link. Its copies stay, as entries of this cluster.
pub async fn forget_copies(mirrors: &MirrorService, link: &str) -> LinkResult<()> {
    let (service, caller) = mirrors.unrestricted();
    let range = DocumentRange::Prefix(prefix_of(link).into());
    let mut attempts = 1;
    loop {
        let mut transaction = service.documents(caller);
        let documents = transaction.read(vec![range.clone()]).await?;
        let removals: Vec<LedgerWrite> =
            documents.into_iter().flatten().map(|document| (document.key, None)).collect();
        // A later link of the name continues the ledger. One that writes it after this check makes the commit fail.
        if removals.is_empty() || !mirrors.links(Some(link)).await?.is_empty() {
            return Ok(());
        }
        match commit_documents(&mut transaction, removals).await {
            Err(_) if attempts < FORGET_ATTEMPTS_MAX => attempts += 1,
            outcome => return outcome,
        }
    }
}

/// The beginning of the keys of all documents of a link.
pub fn prefix_of(link: &str) -> String {
    format!("link\0{link}\0")
}

/// Writes documents in several commits. Only the first one checks the reads of the transaction.
pub async fn commit_documents(
    transaction: &mut DocumentTransaction<'_>,
    writes: Vec<LedgerWrite>,
) -> LinkResult<()> {
    let mut bytes = 0;
    for (key, value) in writes {
        if bytes >= LEDGER_COMMIT_BYTES {
            transaction.commit().await.map_err(commit_error)?;
            bytes = 0;
        }
        bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        transaction.write(key, value);
    }
    transaction.commit().await.map(drop).map_err(commit_error)
}

fn commit_error(error: DocumentCommitError) -> LinkError {
    match error {
        DocumentCommitError::Refused(DocumentRefusal::Conflict) => {
            LinkError::invalid("another broker has copied them at the same time")
        }
        DocumentCommitError::Refused(DocumentRefusal::Full) => {
            LinkError::invalid("the table of documents is full: delete unused subjects permanently")
        }
        DocumentCommitError::Failed(error) => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The action on one entry, and its values in the ledger afterwards.
    fn plan(source: Option<u8>, here: Option<u8>, noted: &[u8]) -> (&'static str, Vec<u8>) {
        let table = |value: Option<u8>| value.map(|value| ((), value)).into_iter().collect();
        let copied = (!noted.is_empty()).then(|| ((), noted.to_vec())).into_iter().collect();
        let mut changes = EntryChanges::plan(&table(source), &table(here), &copied);
        let action = match (&changes.puts[..], &changes.removals[..], &changes.conflicts[..]) {
            ([], [], []) => "none",
            ([((), value)], [], []) if Some(*value) == source => "put",
            ([], [()], []) => "remove",
            ([], [], [()]) => "conflict",
            _ => panic!("{changes:?}"),
        };
        assert!(!changes.notes.is_empty() || ["none", "conflict"].contains(&action));
        (action, changes.notes.pop().map_or(noted.to_vec(), |((), values)| values))
    }

    #[test]
    fn a_copy_follows_its_source_through_an_interruption_at_any_step() {
        assert_eq!(plan(Some(1), None, &[]), ("put", vec![1]));
        assert_eq!(plan(Some(1), None, &[1]), ("put", vec![1]));
        assert_eq!(plan(Some(1), Some(1), &[1]), ("none", vec![1]));
        assert_eq!(plan(Some(2), Some(1), &[1]), ("put", vec![1, 2]));
        assert_eq!(plan(Some(3), Some(1), &[1, 2]), ("put", vec![1, 3]));
        assert_eq!(plan(Some(2), Some(2), &[1, 2]), ("none", vec![2]));
        assert_eq!(plan(None, Some(2), &[2]), ("remove", vec![2]));
        assert_eq!(plan(None, None, &[2]), ("none", vec![]));
    }

    #[test]
    fn an_entry_that_was_made_or_changed_here_is_never_touched() {
        assert_eq!(plan(None, Some(1), &[]), ("none", vec![]));
        assert_eq!(plan(Some(1), Some(1), &[]), ("none", vec![]));
        assert_eq!(plan(Some(2), Some(1), &[]), ("conflict", vec![]));
        assert_eq!(plan(Some(1), Some(9), &[1]), ("conflict", vec![]));
        assert_eq!(plan(None, Some(9), &[1]), ("none", vec![]));
    }
}
