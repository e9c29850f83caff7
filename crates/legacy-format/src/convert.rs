//! The old state as a state of today.
//!
//! | Part | Becomes |
//! | --- | --- |
//! | counters, partitions, extents, objects, producers, offsets | the same |
//! | a broker | fenced, so that its uncommitted uploads are orphans |
//! | a topic | one whose records never expire: 0.1.0 had no retention |
//! | a group | the same, as far as today's limits for texts allow |

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::topic_configs::{HOLD_GROUPS, HOLD_MAX, TopicSettings};
use ottla_control_plane::state::State;
use ottla_control_plane::state::load::{StateIdentity, StateLoader};
use ottla_control_plane::state::records::RecordDigest;
use ottla_format::command::{GroupKind, GroupMetadata};
use ottla_format::limits::{GROUP_ID_BYTES_MAX, GROUP_TEXT_BYTES_MAX};
use ottla_format::state::{
    BrokerEntry, BrokerStatus, CHUNK_LENGTH, Counters, GroupEntry, PartitionEntry, ReplacedProcess,
    StateRecord, StoredOffset, object_chunk_and_slot,
};
use ottla_model::{
    AppliedIndex, BrokerEpoch, ClusterId, FeatureLevel, GroupId, GroupNumber, ObjectId, ObjectSeq,
    ProducerId,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::MigrationError;
use crate::state::{V1Broker, V1Group, V1State};

/// The group that holds the records of a topic with a retention of its own. Nobody consumes as it.
pub const HOLDING_GROUP: &str = "ottla-format-1";

const RETENTION_MS: &str = "retention.ms";
const COMPACTION_LAG_MIN: &str = "min.compaction.lag.ms";
const COMPACTION_LAG_MAX: &str = "max.compaction.lag.ms";

/// Converts a state, and checks the invariants of the result.
pub fn convert(
    mut old: V1State,
    cluster: ClusterId,
    feature_level: FeatureLevel,
) -> Result<State, MigrationError> {
    for topic in old.topics.values_mut() {
        if !keep_replaced_records(&mut topic.configs) {
            tracing::warn!(
                topic = %topic.name,
                "key compaction starts by the topic's own lags; `ottla merge pause` suspends it"
            );
        }
        if keep_records(&mut topic.configs) {
            tracing::warn!(
                topic = %topic.name,
                "the topic's retention had no effect in 0.1.0, and its records stay; to apply the \
                 retention, delete the topic config {HOLD_GROUPS}"
            );
        }
    }
    let groups = std::mem::take(&mut old.groups).into_iter();
    old.groups = groups.map(|(id, group)| within_limits(id, group)).collect();

    let mut digest = RecordDigest::default();
    records(&old, feature_level).for_each(|record| digest.add(&record));
    let applied = AppliedIndex(old.applied);
    let mut loader = StateLoader::new(StateIdentity { cluster, applied, digest: digest.sum() });
    let loaded = records(&old, feature_level).try_for_each(|record| loader.load(record));
    drop(old);
    let state = loaded.and_then(|()| loader.finish());
    let state = state.map_err(|error| MigrationError::Unverified(error.to_string()))?;
    state.check().map_err(|violation| MigrationError::Unverified(violation.to_string()))?;
    Ok(state)
}

/// Changes configs so that no record expires. A limit that a client has set keeps its value, and a
/// hold suspends it; returns whether there is one.
fn keep_records(configs: &mut BTreeMap<String, String>) -> bool {
    if TopicSettings::new(configs).retention.is_none() {
        return false;
    }
    configs.entry(RETENTION_MS.to_owned()).or_insert_with(|| "-1".to_owned());
    let has_own_limit = TopicSettings::new(configs).retention.is_some();
    if has_own_limit {
        configs.insert(HOLD_GROUPS.to_owned(), HOLDING_GROUP.to_owned());
        configs.insert(HOLD_MAX.to_owned(), i64::MAX.to_string());
    }
    has_own_limit
}

/// Suspends key compaction, unless a client has set one of its lags. Returns whether all records stay.
fn keep_replaced_records(configs: &mut BTreeMap<String, String>) -> bool {
    if !TopicSettings::new(configs).keys_required {
        return true;
    }
    if configs.contains_key(COMPACTION_LAG_MIN) || configs.contains_key(COMPACTION_LAG_MAX) {
        return false;
    }
    configs.insert(COMPACTION_LAG_MIN.to_owned(), i64::MAX.to_string());
    true
}

/// A group that today's commands can change. Its offsets always stay.
fn within_limits(mut id: GroupId, mut group: V1Group) -> (GroupId, V1Group) {
    let is_renamed = id.as_str().len() > GROUP_ID_BYTES_MAX;
    if is_renamed {
        let suffix = format!("-{:016x}", xxh3_64(id.as_str().as_bytes()));
        let end = id.as_str().floor_char_boundary(GROUP_ID_BYTES_MAX - suffix.len());
        id = GroupId::from(format!("{}{suffix}", id.as_str().split_at(end).0).as_str());
        tracing::warn!(
            group = %id,
            "renamed a group whose id exceeds {GROUP_ID_BYTES_MAX} bytes; set this id as the \
             group.id of its consumers"
        );
    }
    if is_renamed || group.metadata.as_deref().is_some_and(has_long_text) {
        // Its members join again.
        group.metadata = None;
    }
    (id, group)
}

fn has_long_text(metadata: &GroupMetadata) -> bool {
    let of_members = metadata.members.iter().flat_map(|member| {
        let protocols = member.protocols.iter().map(|(name, _)| name);
        let own = [&member.member_id, &member.client_id, &member.client_host];
        own.into_iter().chain(&member.instance_id).chain(protocols)
    });
    let mut texts = of_members.chain([&metadata.protocol_type]).chain(&metadata.protocol);
    texts.any(|text| text.len() > GROUP_TEXT_BYTES_MAX)
}

/// All records, each after its owner.
fn records(old: &V1State, feature_level: FeatureLevel) -> impl Iterator<Item = StateRecord> {
    let counters = StateRecord::Counters(Counters {
        staged_until: Counters::START.staged_until,
        time: old.counters.time,
        next_broker_epoch: BrokerEpoch(old.counters.next_broker_epoch),
        next_object: ObjectId(old.counters.next_object),
        next_producer_id: ProducerId(old.counters.next_producer_id),
        next_group: GroupNumber(old.groups.len() as u64),
        feature_level,
        ..Counters::START
    });
    let topics = old.topics.iter().map(|(id, topic)| StateRecord::Topic(*id, topic.clone()));
    let deleted = Some(&old.deleted_topics).filter(|deleted| !deleted.is_empty());
    let brokers = old.brokers.iter().map(|(id, broker)| StateRecord::Broker(*id, fenced(broker)));
    std::iter::once(counters)
        .chain(topics)
        .chain(deleted.cloned().map(StateRecord::DeletedTopics))
        .chain(partition_records(old))
        .chain(object_records(old))
        .chain(brokers)
        .chain(group_records(old))
}

fn partition_records(old: &V1State) -> impl Iterator<Item = StateRecord> {
    old.partitions.iter().flat_map(|(id, partition)| {
        let entry = PartitionEntry {
            log_start: partition.log_start,
            next_offset: partition.next_offset,
            extents: partition.extents.len() as u64,
        };
        let extents = partition.extents.chunks(CHUNK_LENGTH).filter_map(|chunk| {
            Some(StateRecord::Extents(*id, chunk.first()?.base_offset, chunk.to_vec()))
        });
        let producers = partition.producers.iter();
        let producers =
            producers.map(|(producer, entry)| StateRecord::Producer(*id, *producer, *entry));
        std::iter::once(StateRecord::Partition(*id, entry)).chain(extents).chain(producers)
    })
}

fn object_records(old: &V1State) -> impl Iterator<Item = StateRecord> {
    let objects = old.objects.iter().map(|(id, object)| (object_chunk_and_slot(*id), *object));
    let mut objects = objects.peekable();
    std::iter::from_fn(move || {
        let ((number, _), _) = *objects.peek()?;
        let chunk = std::iter::from_fn(|| objects.next_if(|((chunk, _), _)| *chunk == number));
        Some(StateRecord::Objects(number, chunk.map(|((_, slot), one)| (slot, one)).collect()))
    })
}

fn fenced(broker: &V1Broker) -> BrokerEntry {
    let unknown = BrokerEpoch(0);
    let replaced = broker.replaced.iter();
    BrokerEntry {
        epoch: broker.epoch,
        nonce: broker.nonce,
        profile: Arc::default(),
        status: BrokerStatus::Fenced,
        next: ObjectSeq(broker.next),
        frontier: ObjectSeq(broker.frontier),
        replaced: replaced.map(|nonce| ReplacedProcess { nonce: *nonce, epoch: unknown }).collect(),
        forgotten: unknown,
    }
}

/// An offset has no time of commit. It therefore expires only with its whole group, as in 0.1.0.
fn group_records(old: &V1State) -> impl Iterator<Item = StateRecord> {
    let numbered = (0..).map(GroupNumber).zip(&old.groups);
    numbered.filter(|(_, (_, group))| group.exists()).flat_map(|(number, (id, group))| {
        let idle_since = group.idle_since.unwrap_or(old.counters.time);
        let entry = GroupEntry {
            id: id.clone(),
            kind: GroupKind::Classic,
            idle_since: (!group.has_members()).then_some(idle_since),
            metadata: group.metadata.clone(),
            written_at: None,
        };
        let offsets = group.offsets.iter().map(move |(partition, committed)| {
            let offset = StoredOffset { committed: committed.clone(), committed_at: None };
            StateRecord::GroupOffset(number, *partition, offset)
        });
        std::iter::once(StateRecord::Group(number, entry)).chain(offsets)
    })
}
