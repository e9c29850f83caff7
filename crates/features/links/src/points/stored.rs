//! The last point of a link, among its documents. `docs/formats/links.md` has the layout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use bytes::Bytes;
use ottla_format::command::{DocumentRange, DocumentWrite, OwnedHold};
use ottla_format::hold::RecordHold;
use ottla_format::point::{ClusterPoint, PointOwner, decode_note, encode_note, exact_point_key};
use ottla_format::state::DocumentEntry;
use ottla_model::TopicId;
use ottla_service::MirrorService;

use crate::error::LinkResult;
use crate::extras::{commit_documents, prefix_of};
use crate::limits::POINT_COMMAND_BYTES;

const SUMMARY: &str = "about";
const ALIAS: &str = "alias\0";
const OWNER: &str = "owner\0";
const DELETED: &str = "deleted\0";

/// The key of the link's hold on a mirror follows. The hold is written and removed together with this document.
const HOLD: &str = "holds\0";

/// Stands between the key of an id's outline and the key of one of its documents.
const DOCUMENT: char = '/';

fn point_prefix(link: &str) -> String {
    prefix_of(link) + "point\0"
}

pub(super) async fn read(
    mirrors: &MirrorService,
    range: DocumentRange,
) -> LinkResult<Vec<DocumentEntry>> {
    let (service, caller) = mirrors.unrestricted();
    Ok(service.documents(caller).read(vec![range]).await?.concat())
}

/// Whether the mirrors of a link have exactly the transactions of its stored point.
pub async fn is_point_exact(mirrors: &MirrorService, link: &str) -> LinkResult<bool> {
    Ok(!read(mirrors, DocumentRange::Key(exact_point_key(link))).await?.is_empty())
}

/// Removes the point of a link that does not run.
pub async fn forget_point(mirrors: &MirrorService, link: &str) -> LinkResult<()> {
    let mut documents = read(mirrors, DocumentRange::Key(exact_point_key(link))).await?;
    let prefix = point_prefix(link);
    documents.extend(read(mirrors, DocumentRange::Prefix(prefix.as_str().into())).await?);
    if documents.is_empty() {
        return Ok(());
    }
    let (service, caller) = mirrors.unrestricted();
    let relative = documents.iter().filter_map(|document| document.key.strip_prefix(&prefix));
    let holds: Vec<Arc<str>> =
        relative.filter_map(|key| key.strip_prefix(HOLD)).map(Arc::from).collect();
    let keys = holds.into_iter().chain(documents.into_iter().map(|document| document.key));
    let removals = keys.map(|key| (key, None)).collect();
    commit_documents(&mut service.documents(caller), removals).await
}

/// The point of a link that does not run.
pub struct StoredPoint {
    /// Without its topics and groups.
    pub point: ClusterPoint,
    pub is_exact: bool,
    /// A line for each group or topic that the link selects, and that the point lacks.
    pub problems: Vec<String>,
    /// The transactional ids whose documents were stored only in part.
    pub incomplete: BTreeSet<String>,
}

impl StoredPoint {
    /// `None`: the link has stored no point.
    pub async fn read(mirrors: &MirrorService, link: &str) -> LinkResult<Option<Self>> {
        let prefix = point_prefix(link);
        let documents = read(mirrors, DocumentRange::Prefix(prefix.as_str().into())).await?;
        let is_exact = is_point_exact(mirrors, link).await?;
        let relative = documents.iter().map(|entry| (&entry.key[prefix.len()..], &entry.value));
        Ok(Self::of_documents(relative, is_exact))
    }

    fn of_documents<'a>(
        documents: impl Iterator<Item = (&'a str, &'a Bytes)>,
        is_exact: bool,
    ) -> Option<Self> {
        let mut point = ClusterPoint::default();
        let mut summary = None;
        let mut incomplete = BTreeSet::new();
        for (key, value) in documents {
            if key == SUMMARY {
                summary = decode_note(value);
            } else if let Some(name) = key.strip_prefix(ALIAS) {
                point.aliases.extend(decode_note(value).map(|topic| (name.to_owned(), topic)));
            } else if let Some(id) = key.strip_prefix(DELETED) {
                point
                    .deleted_owners
                    .extend(decode_note(value).map(|origin| (id.to_owned(), origin)));
            } else if let Some((id, rest)) = split_owner_key(key) {
                let owner = point.owners.last_mut().filter(|owner| owner.id == id);
                match (
                    rest.strip_prefix(DOCUMENT),
                    owner,
                    decode_note(value).filter(|_| rest.is_empty()),
                ) {
                    (Some(key), Some(owner), _) => {
                        let document = (key.into(), Some(value.clone()));
                        owner.documents.get_or_insert_default().push(document);
                    }
                    (None, _, Some(outline)) => {
                        point.owners.push(PointOwner { id: id.into(), outline, documents: None });
                    }
                    _ => _ = incomplete.insert(id.to_owned()),
                }
            }
        }
        let problems;
        ((point.has_hidden_owners, point.has_hidden_topics), problems) = summary?;
        Some(Self { point, is_exact, problems, incomplete })
    }
}

/// The id in a key, and the rest of the key.
fn split_owner_key(key: &str) -> Option<(&str, &str)> {
    let (length, rest) = key.strip_prefix(OWNER)?.split_once('\0')?;
    let (id, rest) = rest.split_at_checked(length.parse().ok()?)?;
    Some((id, rest.strip_prefix('\0')?))
}

type ValueDigest = [u8; SHA256_OUTPUT_LEN];

fn digest_of(value: &[u8]) -> ValueDigest {
    digest(&SHA256, value).as_ref().try_into().expect("that is its length")
}

/// The worker's knowledge of the stored point.
pub struct PointDigests {
    prefix: String,
    /// By the key behind the prefix.
    stored: BTreeMap<String, ValueDigest>,
}

impl PointDigests {
    pub async fn read(mirrors: &MirrorService, link: &str) -> LinkResult<Self> {
        let prefix = point_prefix(link);
        let documents = read(mirrors, DocumentRange::Prefix(prefix.as_str().into())).await?;
        let digests = documents.iter();
        let digests =
            digests.map(|entry| (entry.key[prefix.len()..].into(), digest_of(&entry.value)));
        Ok(Self { stored: digests.collect(), prefix })
    }

    /// Moves on to a point, and returns the writes that store it, for one command each. There is at least one list.
    ///
    /// An id has no outline while its writes are spread over several commands.
    pub fn advance(
        &mut self,
        point: &ClusterPoint,
        problems: Vec<String>,
        holds: BTreeMap<Arc<str>, RecordHold>,
    ) -> Vec<Vec<DocumentWrite>> {
        let mut earlier = std::mem::take(&mut self.stored);
        let summary = (
            SUMMARY.to_owned(),
            Some(encode_note(&((point.has_hidden_owners, point.has_hidden_topics), problems))),
        );
        let mut changes = vec![self.changes(&mut earlier, [summary])];
        for (name, topic) in &point.aliases {
            let alias = (format!("{ALIAS}{name}"), Some(encode_note(topic)));
            changes.push(self.changes(&mut earlier, [alias]));
        }
        for (id, origin) in &point.deleted_owners {
            let deleted = (format!("{DELETED}{id}"), Some(encode_note(origin)));
            changes.push(self.changes(&mut earlier, [deleted]));
        }
        for (key, hold) in holds {
            let copy = (format!("{HOLD}{key}"), Some(hold.encode()));
            let mut writes = self.changes(&mut earlier, [copy]);
            writes.extend(
                writes.first().map(|copy| DocumentWrite { key, value: copy.value.clone() }),
            );
            changes.push(writes);
        }
        for owner in &point.owners {
            changes.push(self.owner_changes(&mut earlier, owner));
        }
        let ended = earlier.keys().filter_map(|key| key.strip_prefix(HOLD));
        changes.push(ended.map(|key| DocumentWrite { key: key.into(), value: None }).collect());
        // In the order of the keys, so an outline goes before its documents.
        changes.push(earlier.keys().map(|key| self.write(key, None)).collect());
        in_commands(changes)
    }

    fn owner_changes(
        &mut self,
        earlier: &mut BTreeMap<String, ValueDigest>,
        owner: &PointOwner,
    ) -> Vec<DocumentWrite> {
        let outline_key = format!("{OWNER}{}\0{}\0", owner.id.len(), owner.id);
        let first = format!("{outline_key}{DOCUMENT}");
        let stored_keys = |earlier: &BTreeMap<String, ValueDigest>| -> Vec<String> {
            let keys = earlier.range(first.clone()..).map(|(key, _)| key);
            keys.take_while(|key| key.starts_with(&first)).cloned().collect()
        };
        let values: Vec<(String, Option<Bytes>)> = match &owner.documents {
            Some(documents) => documents
                .iter()
                .map(|(key, value)| (format!("{first}{key}"), value.clone()))
                .collect(),
            None => stored_keys(earlier).into_iter().map(|key| (key, None)).collect(),
        };
        let mut writes = self.changes(earlier, values);
        for key in stored_keys(earlier) {
            earlier.remove(&key);
            writes.push(self.write(&key, None));
        }
        let outline = encode_note(&owner.outline);
        if bytes_of(&writes) + outline.len() + self.prefix.len() + first.len() > POINT_COMMAND_BYTES
        {
            earlier.remove(&outline_key);
            writes.insert(0, self.write(&outline_key, None));
        }
        writes.extend(self.changes(earlier, [(outline_key, Some(outline))]));
        writes
    }

    /// Takes over some keys, and returns the writes of the values that differ. A key without a value is unchanged.
    fn changes(
        &mut self,
        earlier: &mut BTreeMap<String, ValueDigest>,
        values: impl IntoIterator<Item = (String, Option<Bytes>)>,
    ) -> Vec<DocumentWrite> {
        let mut writes = Vec::new();
        for (key, value) in values {
            let before = earlier.remove(&key);
            let Some(after) = value.as_deref().map(digest_of).or(before) else { continue };
            if before != Some(after) {
                writes.push(self.write(&key, value));
            }
            self.stored.insert(key, after);
        }
        writes
    }

    fn write(&self, key: &str, value: Option<Bytes>) -> DocumentWrite {
        DocumentWrite { key: Arc::from([&self.prefix, key].concat()), value }
    }
}

/// The holds of a link, by their keys: the records of each mirror that some owner of a point needs.
pub fn holds_of(
    link: &str,
    point: &ClusterPoint,
    mirrors: &BTreeMap<TopicId, TopicId>,
) -> BTreeMap<Arc<str>, RecordHold> {
    let mut widest: BTreeMap<TopicId, OwnedHold> = BTreeMap::new();
    for hold in point.owners.iter().flat_map(|owner| &owner.outline.holds) {
        widest.entry(hold.topic).or_insert_with(|| hold.clone()).widen(&hold.offsets);
    }
    let holder = [RecordHold::OF_LINK, link].concat();
    let holds = widest.into_values().filter_map(|OwnedHold { topic, offsets }| {
        Some((RecordHold::key(*mirrors.get(&topic)?, &holder), RecordHold { offsets, until: None }))
    });
    holds.collect()
}

fn bytes_of(writes: &[DocumentWrite]) -> usize {
    writes.iter().map(|write| write.key.len() + write.value.as_ref().map_or(0, Bytes::len)).sum()
}

/// Packs changes into commands. Only a change that exceeds a command is divided.
pub(super) fn in_commands(changes: Vec<Vec<DocumentWrite>>) -> Vec<Vec<DocumentWrite>> {
    let mut commands = vec![Vec::new()];
    let mut bytes = 0;
    for change in changes {
        let mut needed = bytes_of(&change);
        for write in change {
            let own = bytes_of(std::slice::from_ref(&write));
            if bytes > 0 && bytes + needed.max(own) > POINT_COMMAND_BYTES {
                commands.push(Vec::new());
                bytes = 0;
            }
            needed = 0;
            bytes += own;
            commands.last_mut().expect("there is always one").push(write);
        }
    }
    commands
}

#[cfg(test)]
mod tests {
    use ottla_format::point::OwnerOutline;

    use super::*;

    type Document<'a> = (&'a str, Option<&'a [u8]>);

    fn owner(id: &str, documents: Option<&[Document<'_>]>) -> PointOwner {
        let outline = OwnerOutline {
            kind: "source".into(),
            holds: vec![],
            job: None,
            origin: None,
            written: None,
        };
        let own =
            |(key, value): &Document<'_>| (Arc::from(*key), value.map(Bytes::copy_from_slice));
        PointOwner {
            id: id.into(),
            outline,
            documents: documents.map(|all| all.iter().map(own).collect()),
        }
    }

    fn point(owners: Vec<PointOwner>) -> ClusterPoint {
        ClusterPoint { owners, aliases: vec![("a".into(), TopicId(7))], ..ClusterPoint::default() }
    }

    fn advance(digests: &mut PointDigests, point: &ClusterPoint) -> Vec<Vec<DocumentWrite>> {
        digests.advance(point, Vec::new(), BTreeMap::new())
    }

    fn store(table: &mut BTreeMap<Arc<str>, Bytes>, writes: &[DocumentWrite]) -> StoredPoint {
        for DocumentWrite { key, value } in writes {
            match value {
                Some(value) => table.insert(key.clone(), value.clone()),
                None => table.remove(key),
            };
        }
        StoredPoint::of_documents(table.iter().map(|(key, value)| (&**key, value)), true).unwrap()
    }

    #[test]
    fn only_changes_are_written_and_the_whole_point_is_read_back() {
        let mut digests = PointDigests { prefix: String::new(), stored: BTreeMap::new() };
        let mut table = BTreeMap::new();
        let same = owner("a", Some(&[("k", Some(b"1"))]));
        let first = point(vec![
            same.clone(),
            owner("b", Some(&[("gone", Some(b"2")), ("kept", Some(b"3"))])),
            owner("b\0/", Some(&[("k", Some(b"4"))])),
        ]);
        assert_eq!(store(&mut table, &advance(&mut digests, &first).concat()).point, first);
        assert_eq!(advance(&mut digests, &first), [[]]);

        let changed = owner("b", Some(&[("kept", None), ("new", Some(b"5"))]));
        let writes = advance(&mut digests, &point(vec![owner("a", None), changed])).concat();
        assert_eq!(writes.len(), 4, "{writes:?}");
        let whole = owner("b", Some(&[("kept", Some(b"3")), ("new", Some(b"5"))]));
        assert_eq!(store(&mut table, &writes).point, point(vec![same, whole]));
    }

    #[test]
    fn an_id_whose_documents_take_several_commands_is_incomplete_until_the_last() {
        let mut digests = PointDigests { prefix: String::new(), stored: BTreeMap::new() };
        let mut table = BTreeMap::new();
        store(
            &mut table,
            &advance(&mut digests, &point(vec![owner("a", Some(&[("0", Some(b"1"))]))]))[0],
        );
        let large = vec![7; POINT_COMMAND_BYTES * 2 / 3];
        let next = point(vec![owner("a", Some(&[("1", Some(&large)), ("2", Some(&large))]))]);
        let [first, last] = &advance(&mut digests, &next)[..] else { panic!("two commands") };
        let between = store(&mut table, first);
        assert_eq!((between.point.owners, between.incomplete), (vec![], ["a".to_owned()].into()));
        assert_eq!(store(&mut table, last).point, next);
    }
}
