//! Invariants of the state, as predicates that tests and simulation evaluate after every command.
//!
//! Each predicate walks the whole state. The apply path has cheap checks of its own instead
//! (`assertions.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_format::state::{
    BrokerStatus, ExtentEntry, ExtentLocation, ObjectStatus, StateKey, inline_length_max,
};
use ottla_model::{BrokerAuthor, GroupNumber, ObjectId, Offset};
use thiserror::Error;

use super::State;
use super::change_tracker::digest::StateDigest;
use super::semantics::FULL_OFFSETS_TOPIC_FROM;
use super::tables::groups::Group;
use super::tables::object_index::ObjectIndex;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{invariant} is violated: {what}")]
pub struct Violation {
    /// Its id.
    pub invariant: &'static str,
    /// The violation, with the numbers.
    pub what: String,
}

fn violated(invariant: &'static str, what: String) -> Result<(), Violation> {
    Err(Violation { invariant, what })
}

impl State {
    /// Checks all invariants that show in a single state.
    pub fn check(&self) -> Result<(), Violation> {
        dense(self)?;
        idempotent(self)?;
        outcomes(self)?;
        live(self)?;
        size(self)?;
        group_numbers(self)?;
        group_activity(self)?;
        extents(self)?;
        inline_index(self)?;
        security_index(self)?;
        transactions(self)?;
        deliveries(self)?;
        digest(self)
    }
}

/// I-DENSE: a partition's extents follow each other without a gap up to its next offset, and the
/// first one holds its log start. A partition without extents is empty.
pub fn dense(state: &State) -> Result<(), Violation> {
    for (id, partition) in state.topics.partitions() {
        let first = partition.extents.iter().next();
        let mut expected = first.map_or(partition.log_start, |extent| extent.base_offset);
        if first.is_some_and(|first| !first.holds(partition.log_start)) {
            let start = partition.log_start;
            return violated("I-DENSE", format!("{id}: {first:?} does not hold log start {start}"));
        }
        for extent in partition.extents.iter() {
            if extent.base_offset != expected {
                return violated("I-DENSE", format!("{id}: {extent:?} instead of {expected}"));
            }
            expected = extent.last_offset().plus(1);
        }
        if expected != partition.next_offset {
            let next = partition.next_offset;
            return violated("I-DENSE", format!("{id} ends at {expected}, not at {next}"));
        }
    }
    Ok(())
}

/// The index and the counts of the security tables follow from their entries, and no key has two entries.
fn security_index(state: &State) -> Result<(), Violation> {
    if state.security.is_indexed() {
        return Ok(());
    }
    violated("The security index", "it differs from one that is built from the entries".to_owned())
}

/// I-TXN: the records behind a last stable offset belong to an open transaction, which has a deadline and ends with a
/// marker in their partition. In a mirrored topic, the source has that transaction.
pub fn transactions(state: &State) -> Result<(), Violation> {
    if !state.transactions.is_indexed() {
        return violated("I-TXN", "the indexes differ from those of the entries".to_owned());
    }
    for (id, partition) in state.topics.partitions() {
        for (producer, first) in partition.ranges.open() {
            let can_end = state.transactions.has_partition(producer, id)
                || state.topic_info(id.topic).is_some_and(|topic| topic.settings.is_mirrored);
            if !can_end || first >= partition.next_offset {
                return violated(
                    "I-TXN",
                    format!("{id}: the range of {producer} at {first} hangs"),
                );
            }
        }
    }
    Ok(())
}

/// I-IDEM: the remembered batches of a producer were stored, and follow each other both in sequence
/// and in offsets.
pub fn idempotent(state: &State) -> Result<(), Violation> {
    for (id, partition) in state.topics.partitions() {
        for (producer, entry) in partition.producers.iter() {
            let wrong = |what| violated("I-IDEM", format!("{id}, producer {producer}: {what}"));
            for pair in entry.batches().windows(2) {
                if let [earlier, later] = pair {
                    if !earlier.last_sequence.is_followed_by(later.base_sequence) {
                        return wrong(format!("{later:?} follows {earlier:?}"));
                    }
                    if later.base_offset <= earlier.base_offset {
                        return wrong(format!("{later:?} is stored before {earlier:?}"));
                    }
                }
            }
            let end = entry.batches().last().map_or(Offset(-1), |last| last.base_offset);
            let is_stored = !entry.batches().is_empty() && end < partition.next_offset;
            if !is_stored && entry.behind_skipped().is_none() {
                return wrong(format!("{entry:?} was never stored"));
            }
        }
    }
    Ok(())
}

/// I-FENCE, as far as a single state shows it. An unfenced broker epoch has the outcomes of the
/// sequences from its frontier up to the next undecided one. A fenced one has none. No epoch is
/// from the future.
pub fn outcomes(state: &State) -> Result<(), Violation> {
    for (id, broker) in state.brokers.iter() {
        let entry = &broker.entry;
        let kept = broker.outcomes.keys().copied();
        let expected = (entry.frontier.0..entry.next.0).map(ottla_model::ObjectSeq);
        let is_right = match entry.status {
            BrokerStatus::Fenced | BrokerStatus::FencedDraining => broker.outcomes.is_empty(),
            BrokerStatus::Live | BrokerStatus::Draining | BrokerStatus::Aside => kept.eq(expected),
        };
        if !is_right || entry.epoch >= state.tracker.counters.next_broker_epoch {
            return violated("I-FENCE", format!("broker {id}: {entry:?}"));
        }
    }
    Ok(())
}

/// I-LIVE: every object that an extent refers to exists. Its references and live bytes are the sums
/// over its extents and pins. It is live exactly while it has a reference, and in the index of condemned
/// objects afterwards. An index object pins at least the bytes of its extents.
pub fn live(state: &State) -> Result<(), Violation> {
    let mut used: BTreeMap<ObjectId, (u32, u64)> = BTreeMap::new();
    for (_, partition) in state.topics.partitions() {
        for extent in partition.extents.iter() {
            let Some(object) = extent.object() else { continue };
            let (references, bytes) = used.entry(object).or_default();
            *references += 1;
            *bytes += extent.length();
            if extent.is_indexed() != state.objects.index_objects().get(object).is_some() {
                return violated("I-LIVE", format!("{extent:?} is in another kind of object"));
            }
        }
    }
    for pinned in state.objects.index_objects().iter().flat_map(|(_, entry)| &entry.pinned) {
        let (references, bytes) = used.entry(pinned.object).or_default();
        *references += 1;
        *bytes += u64::from(pinned.bytes);
    }
    for (id, object) in state.objects.iter() {
        let (references, bytes) = used.remove(&id).unwrap_or_default();
        let pins = state.objects.index_objects().get(id);
        let live_bytes = pins.map_or(object.live_bytes, |pins| pins.indexed_bytes);
        let is_right = (references, bytes) == (object.references, live_bytes)
            && pins.is_some() == (object.is_index() && references > 0)
            && pins.is_none_or(|pins| pins.pinned_bytes() >= bytes)
            && (references > 0) == (object.status == ObjectStatus::Live)
            && id < state.tracker.counters.next_object;
        if !is_right {
            let counted = format!("{references} extents with {bytes} bytes");
            return violated("I-LIVE", format!("object {id}: {counted}, {object:?}"));
        }
    }
    let condemned = state.objects.iter().filter_map(|(id, object)| match object.status {
        ObjectStatus::Live => None,
        ObjectStatus::Condemned { at } => Some((at, id)),
    });
    let condemned: BTreeSet<_> = condemned.collect();
    if !condemned.iter().eq(state.objects.condemned().iter()) {
        return violated("I-LIVE", format!("the index of condemned objects is not {condemned:?}"));
    }
    let mut candidates = ObjectIndex::default();
    state.objects.iter().for_each(|(id, object)| candidates.update(id, None, object));
    if candidates != *state.objects.index() {
        return violated("I-LIVE", format!("the index of the objects is not {candidates:?}"));
    }
    match used.first_key_value() {
        Some((id, _)) => violated("I-LIVE", format!("object {id} is referenced and unknown")),
        None => Ok(()),
    }
}

/// The counts that changes keep equal those from scratch.
pub fn size(state: &State) -> Result<(), Violation> {
    let (counted, found) = (state.size(), state.recount());
    if counted != found {
        return violated("the size", format!("{counted:?} was counted, {found:?} is there"));
    }
    Ok(())
}

/// I-SHARE: every share partition has its share group, and has delivered only offsets that exist.
pub fn deliveries(state: &State) -> Result<(), Violation> {
    for ((number, id), entry) in state.deliveries.iter() {
        let group = state
            .groups
            .by_number
            .get(&number)
            .and_then(|group| state.share_group(&group.entry.id));
        if group.is_none()
            || state.topics.partition(id).is_none_or(|stored| stored.next_offset < entry.end)
        {
            return violated("I-SHARE", format!("group {number} has {entry:?} in {id}"));
        }
    }
    Ok(())
}

/// Every group has a unique number below the counter, is found by its id, and has members, an
/// offset or a fence.
pub fn group_numbers(state: &State) -> Result<(), Violation> {
    let groups = &state.groups;
    let ids: BTreeMap<_, _> = groups.by_number.iter().map(|(n, g)| (&g.entry.id, n)).collect();
    if ids.len() != groups.by_number.len() || !ids.into_iter().eq(groups.numbers.iter()) {
        return violated("the numbers of groups", format!("are {:?}", groups.numbers));
    }
    for (number, group) in &groups.by_number {
        if *number >= state.tracker.counters.next_group {
            return violated("the numbers of groups", format!("{number} was never given"));
        }
        if !group.is_needed() {
            return violated("the groups", format!("{number} has nothing to be kept for"));
        }
    }
    let of_group = |(number, group): (&GroupNumber, &Arc<Group>)| {
        let topics: BTreeSet<_> = group.offsets.keys().map(|partition| partition.topic).collect();
        topics.into_iter().map(|topic| (topic, *number)).collect::<Vec<_>>()
    };
    let wanted: BTreeSet<_> = groups.by_number.iter().flat_map(of_group).collect();
    if !wanted.iter().eq(groups.by_topic.iter()) {
        return violated("the index of groups by topic", format!("should be {wanted:?}"));
    }
    Ok(())
}

/// A group without members is in the index of idle groups, under its idle time. Any other is in the
/// index of active groups.
pub fn group_activity(state: &State) -> Result<(), Violation> {
    let groups = || state.groups.by_number.iter();
    let idle = groups().filter(|(_, group)| !group.entry.has_members());
    let wanted: BTreeSet<_> = idle.map(|(number, g)| (g.entry.idle_since, *number)).collect();
    let indexed = state.groups.idle.iter().map(|(since, number)| (Some(*since), *number));
    if !wanted.iter().copied().eq(indexed) {
        return violated("the index of idle groups", format!("should be {wanted:?}"));
    }
    let active = groups().filter(|(_, group)| group.entry.has_members());
    let wanted: BTreeSet<_> = active.map(|(_, group)| &group.entry.id).collect();
    if !wanted.iter().copied().eq(state.groups.active.iter()) {
        return violated("the index of groups with members", format!("should be {wanted:?}"));
    }
    Ok(())
}

/// The extents of every partition are well-formed, and so are the sums of their hashes. None
/// exceeds the limit of bytes by value.
fn extents(state: &State) -> Result<(), Violation> {
    let mut digest = StateDigest::default();
    for (id, partition) in state.topics.partitions() {
        let checked = partition.extents.check(|extent| {
            digest.add(&StateKey::Extents(id, extent.base_offset), |out| extent.put(out))
        });
        if let Err(what) = checked {
            return violated("extents", format!("{id}: {what}"));
        }
        let fits = |extent: &&ExtentEntry| match &extent.location {
            ExtentLocation::Object { .. } | ExtentLocation::Staged(_) => true,
            ExtentLocation::Inline(bytes) => {
                (1..=inline_length_max(state.feature_level())).contains(&bytes.len())
            }
        };
        if let Some(extent) = partition.extents.iter().find(|extent| !fits(extent)) {
            let bytes = extent.inline_bytes();
            return violated("I-BOUND", format!("{id}: an extent of {bytes} inline bytes"));
        }
    }
    Ok(())
}

/// The indexes of inline and of staged extents have exactly their places.
pub fn inline_index(state: &State) -> Result<(), Violation> {
    let places = state.topics.partitions().flat_map(|(id, partition)| {
        let inline = partition.extents.iter().filter(|extent| extent.is_inline());
        inline.map(move |extent| (id, extent.base_offset))
    });
    if !places.eq(state.tracker.inline.after(None)) {
        return violated("the index of inline extents", "it has other places".to_owned());
    }
    let staged = state.topics.partitions().flat_map(|(id, partition)| {
        let staged = partition.extents.iter().filter(|extent| extent.staged().is_some());
        staged.map(move |extent| (id, extent.base_offset))
    });
    let indexed = state.staged_extents().map(|extent| (extent.partition, extent.base_offset));
    if !staged.eq(indexed.collect::<BTreeSet<_>>()) {
        return violated("the index of staged extents", "it has other places".to_owned());
    }
    Ok(())
}

/// The digest that every change adjusts equals the digest of all entries.
pub fn digest(state: &State) -> Result<(), Violation> {
    let (adjusted, computed) = (state.digest(), state.recompute_digest());
    if adjusted != computed {
        return violated("digest", format!("adjusted {adjusted:032x}, computed {computed:032x}"));
    }
    Ok(())
}

/// I-FENCE over one command: with a fenced author it changes only the time and the applied index.
pub fn fenced(before: &State, author: BrokerAuthor, after: &State) -> Result<(), Violation> {
    if !before.is_fenced(author) {
        return Ok(());
    }
    let mut expected = before.clone();
    let counters = expected.tracker.counters;
    expected.tracker.counters.time = after.tracker.counters.time;
    expected.tracker.record_counters(counters);
    if expected.digest() != after.digest() {
        return violated("I-FENCE", format!("{author:?} is fenced and changed the state"));
    }
    Ok(())
}

/// I-FWD over one command: no offset of a remaining partition moves back, and neither does the leader epoch.
pub fn forward(before: &State, after: &State) -> Result<(), Violation> {
    let (old, new) = (before.leader_epoch(), after.leader_epoch());
    if new < old {
        return violated("I-FWD", format!("{old:?} became {new:?}"));
    }
    if before.feature_level() >= FULL_OFFSETS_TOPIC_FROM {
        let (old, new) = (before.offsets_topic_ends().ends, after.offsets_topic_ends().ends);
        if old.iter().zip(&new).any(|(old, new)| new < old) {
            return violated("I-FWD", format!("the offsets topic's ends {old:?} became {new:?}"));
        }
    }
    for (id, partition) in before.topics.partitions() {
        let (old, new) = (partition.bounds(), after.bounds(id));
        let backward = new.is_some_and(|new| {
            new.log_start < old.log_start
                || new.high_watermark < old.high_watermark
                || new.last_stable < old.last_stable
        });
        if backward {
            return violated("I-FWD", format!("{id}: {old:?} became {new:?}"));
        }
    }
    Ok(())
}
