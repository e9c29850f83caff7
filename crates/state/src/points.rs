//! The points that the links of other clusters read.

use std::sync::Arc;

use ottla_format::command::{
    CopiedGroup, DocumentRange, GroupKind, OwnedHold, SecurityEntry, SecurityTable,
};
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerHead, OwnerKeys, PIPELINE_KIND};
use ottla_format::point::{
    ClusterPoint, OwnedJob, OwnerOrigin, OwnerOutline, POINT_BYTES_MAX, POINT_PAGE_BYTES,
    PointOwner, PointQuery, PointTopic, PointVersion, WrittenTopics,
};
use ottla_format::state::DocumentEntry;
use ottla_format::wire_value::WireValue;
use ottla_model::{AppliedIndex, NamespaceName, TopicId};

use crate::State;

/// Whether a stored name is of the namespace `default`, and one that another cluster stores unchanged.
fn is_plain(name: &str) -> bool {
    !NamespaceName::is_reserved(name)
}

fn encoded_bytes(value: &impl WireValue) -> usize {
    let mut bytes = Vec::new();
    value.put(&mut bytes);
    bytes.len()
}

impl State {
    /// A page of the present point. `None`: it exceeds [`POINT_BYTES_MAX`] without its transactional ids.
    pub(crate) fn point(&self, query: &PointQuery) -> Option<ClusterPoint> {
        let version = PointVersion { applied: self.applied, losses: self.accepted_losses() };
        let mut point = ClusterPoint {
            version,
            topics: self.point_topics(),
            groups: self.point_groups(),
            aliases: self.point_aliases(),
            deleted_owners: self.deleted_owners(),
            ..ClusterPoint::default()
        };
        if encoded_bytes(&point) > POINT_BYTES_MAX {
            return None;
        }
        let known = if query.known.losses == version.losses {
            query.known.applied
        } else {
            AppliedIndex(0)
        };
        let heads = OwnerKeys("").heads();
        let mut bytes = 0;
        for head in self.documents.range(&heads, Some(&OwnerKeys(&query.after).head())) {
            if bytes >= POINT_PAGE_BYTES {
                point.next_page = point.owners.last().map(|last| last.id.clone());
                break;
            }
            if let Some(owner) = self.point_owner(head, known) {
                bytes += encoded_bytes(&owner);
                point.owners.push(owner);
            }
        }
        Some(point)
    }

    fn point_topics(&self) -> Vec<PointTopic> {
        let topics = self.topics.iter().filter(|topic| is_plain(topic.info().name.as_str()));
        let topics = topics.map(|topic| PointTopic {
            name: topic.info().name.as_str().to_owned(),
            id: topic.info().id,
            ends: topic.partitions().map(|(_, partition)| partition.next_offset).collect(),
        });
        topics.collect()
    }

    fn point_groups(&self) -> Vec<CopiedGroup> {
        let groups = self.groups.by_number.values().filter(|group| {
            group.entry.kind != GroupKind::Share
                && !group.offsets.is_empty()
                && is_plain(group.entry.id.as_str())
        });
        let groups = groups.map(|group| {
            let offsets = group.offsets.iter().map(|(id, stored)| {
                (*id, (stored.committed.offset, Arc::clone(&stored.committed.metadata)))
            });
            CopiedGroup { group: group.entry.id.clone(), offsets: offsets.collect() }
        });
        groups.collect()
    }

    fn point_aliases(&self) -> Vec<(String, TopicId)> {
        let aliases = self.security.entries_of(SecurityTable::Aliases).filter_map(|entry| {
            let SecurityEntry::Alias(alias) = entry else { return None };
            is_plain(alias.name.as_str()).then(|| (alias.name.as_str().to_owned(), alias.topic))
        });
        aliases.collect()
    }

    fn deleted_owners(&self) -> Vec<(String, OwnerOrigin)> {
        let all = DocumentRange::Prefix(OwnerOrigin::key(""));
        let deleted = self.documents.range(&all, None).filter_map(|note| {
            let id = &note.key[all.start().len()..];
            let is_deleted = self.documents.get(&OwnerKeys(id).head()).is_none();
            Some((id.to_owned(), OwnerOrigin::decode(&note.value).filter(|_| is_deleted)?))
        });
        deleted.collect()
    }

    /// The topics that an id has written, and that still exist.
    fn written_topics(&self, id: &str) -> Option<WrittenTopics> {
        let mut written =
            WrittenTopics::decode(&self.documents.get(&WrittenTopics::key(id))?.value)?;
        written.topics.retain(|topic| self.topics.get(*topic).is_some());
        Some(written)
    }

    /// The id of a head, with the values that have changed after the command `known`.
    fn point_owner(&self, entry: &DocumentEntry, known: AppliedIndex) -> Option<PointOwner> {
        let keys = OwnerKeys::of_head(&entry.key).filter(|keys| is_plain(keys.0))?;
        let head = OwnerHead::decode(&entry.value).ok()?;
        let holds = head.held.iter().filter_map(|topic| {
            let offsets =
                RecordHold::decode(&self.documents.get(&keys.hold(*topic))?.value).offsets;
            Some(OwnedHold { topic: *topic, offsets })
        });
        let origin = self.documents.get(&OwnerOrigin::key(keys.0));
        let outline = OwnerOutline {
            holds: holds.collect(),
            job: (*head.kind == *PIPELINE_KIND).then(|| self.pipeline_job(keys.0)).flatten(),
            origin: origin.and_then(|origin| OwnerOrigin::decode(&origin.value)),
            written: self.written_topics(keys.0),
            kind: head.kind,
        };
        let documents = (entry.revision > known).then(|| {
            let all = keys.documents("");
            let documents = self.documents.range(&all, None).map(|document| {
                let value = (document.revision > known).then(|| document.value.clone());
                (document.key[all.start().len()..].into(), value)
            });
            documents.collect()
        });
        Some(PointOwner { id: keys.0.to_owned(), outline, documents })
    }

    fn pipeline_job(&self, id: &str) -> Option<OwnedJob> {
        let (_, job) = self.jobs.iter().find(|(_, job)| {
            *job.definition.kind == *PIPELINE_KIND && *job.definition.name == *id
        })?;
        Some(OwnedJob { owner: job.definition.owner.clone()?, is_paused: job.is_paused })
    }
}
