//! The bytes in the bucket that each namespace is charged for.
//!
//! A namespace is charged for the records of its topics, for all files of its tables, and for the records that only its holds
//! keep in topics of other namespaces. The namespace of such a topic is not charged for those records. Each byte has one
//! payer: among several holders of a partition, the one that is furthest behind pays.
//!
//! A hold *keeps* the records that retention would trim without it. In a compacted topic it also keeps the records that key
//! compaction waits for. Nobody knows how many of those would be removed, so all of them count.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use ottla_control_api::topic_configs::{TopicDefaults, TopicSettings};
use ottla_control_api::{
    ChargedHold, ChargesByNamespace, ClusterTopic, RecordHolder, StorageCharges, TableRecord,
};
use ottla_format::state::ExtentEntry;
use ottla_model::{NamespaceName, Offset, PartitionId};

use crate::State;
use crate::ages::ClockObservations;
use crate::holds::TopicHolds;
use crate::namespace_usage::{HeldAmount, sum};
use crate::retention::GraceOver;
use crate::tables::partition::Partition;
use crate::tables::topics::Topic;

/// The records of one partition that only a hold keeps.
pub(crate) struct KeptRange {
    pub partition: PartitionId,
    pub holder: RecordHolder,
    /// The namespace that is charged, unless it is that of the topic.
    pub foreign: Option<NamespaceName>,
    pub offsets: Range<Offset>,
    pub bytes: u64,
}

/// The records that the holds of one topic keep.
#[derive(Default)]
pub(crate) struct KeptRecords {
    pub ranges: Vec<KeptRange>,
    /// Expired records that a holder of another namespace has just released. Nobody is charged until their trim.
    released_bytes: u64,
}

/// The holds of one topic, divided by their payers.
struct PayingHolds {
    own: TopicHolds,
    foreign: TopicHolds,
    settings: TopicSettings,
}

/// The extents whose last records are among these offsets.
pub(crate) fn extents_in(
    partition: &Partition,
    offsets: Range<Offset>,
) -> impl Iterator<Item = &ExtentEntry> {
    let from_start = partition.extents().from_offset(offsets.start);
    from_start.take_while(move |extent| offsets.contains(&extent.last_offset()))
}

fn bytes_in(partition: &Partition, offsets: Range<Offset>) -> u64 {
    extents_in(partition, offsets).map(ExtentEntry::length).sum()
}

impl State {
    /// The use of each namespace's `stored.bytes`. It walks over all partitions, and over the extents that only holds keep.
    pub(crate) fn stored_bytes_by_namespace(&self) -> BTreeMap<NamespaceName, HeldAmount> {
        let amount = |count| HeldAmount { count, bytes: 0 };
        let defaults = self.defaults_of_topics();
        let mut charged: Vec<(NamespaceName, u64)> = Vec::new();
        let mut by_namespace = sum(self.topics_of_clients().map(|topic| {
            let bytes = topic.partitions().map(|(_, partition)| partition.extents().bytes());
            let kept = self.kept_records(topic, &defaults);
            let mut own = bytes.sum::<u64>().saturating_sub(kept.released_bytes);
            for range in kept.ranges {
                let Some(holder) = range.foreign else { continue };
                own = own.saturating_sub(range.bytes);
                charged.push((holder, range.bytes));
            }
            (topic.info().name.as_str(), amount(own))
        }));
        let tables = self.table_records().map(|table| (table.namespace(), table.stored_bytes()));
        for (namespace, bytes) in charged.into_iter().chain(tables).filter(|(_, bytes)| *bytes > 0)
        {
            let total = by_namespace.entry(namespace).or_default();
            total.count = total.count.saturating_add(bytes);
        }
        by_namespace
    }

    /// The tables and holds that each namespace is charged for. It walks over all topics.
    pub fn storage_charges(&self) -> ChargesByNamespace {
        let mut charges: BTreeMap<NamespaceName, StorageCharges> = BTreeMap::new();
        let mut tables: Vec<TableRecord> = self.table_records().collect();
        tables.sort_by_key(TableRecord::stored_bytes);
        for table in tables.into_iter().filter(|table| table.stored_bytes() > 0) {
            let own = charges.entry(table.namespace()).or_default();
            own.table_bytes = own.table_bytes.saturating_add(table.stored_bytes());
            own.largest_table = Some(table.name);
        }
        let defaults = self.defaults_of_topics();
        for topic in self.topics_of_clients() {
            self.charge_holds(topic, &defaults, &mut charges);
        }
        charges.into_iter().map(|(name, charges)| (name.as_str().into(), charges)).collect()
    }

    fn charge_holds(
        &self,
        topic: &Topic,
        defaults: &TopicDefaults,
        charges: &mut BTreeMap<NamespaceName, StorageCharges>,
    ) {
        let mut by_holder: BTreeMap<_, u64> = BTreeMap::new();
        for range in self.kept_records(topic, defaults).ranges {
            *by_holder.entry((range.holder, range.foreign)).or_default() += range.bytes;
        }
        let name = &topic.info().name;
        for ((holder, foreign), bytes) in by_holder {
            let home = NamespaceName::of_stored(name.as_str());
            let mut alias = None;
            if let Some(payer) = &foreign {
                charges.entry(home.clone()).or_default().held_by_others_bytes += bytes;
                charges.entry(payer.clone()).or_default().held_elsewhere_bytes += bytes;
                let mut aliases = self.security.aliases_of(topic.info().id).into_iter();
                alias = aliases.find(|alias| NamespaceName::of_stored(alias.as_str()) == *payer);
            }
            let holds = &mut charges.entry(foreign.unwrap_or(home)).or_default().holds;
            holds.push(ChargedHold { holder, topic: name.clone(), alias, bytes });
            holds.sort_by_key(|hold| Reverse(hold.bytes));
            holds.truncate(StorageCharges::HOLDS_MAX);
        }
    }

    pub(crate) fn defaults_of_topics(&self) -> TopicDefaults {
        self.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default()
    }

    fn topics_of_clients(&self) -> impl Iterator<Item = &Topic> {
        self.topics.iter().filter(|topic| !ClusterTopic::has_id(topic.info().id))
    }

    /// All tables, with the dropped ones and those of deleted topics.
    fn table_records(&self) -> impl Iterator<Item = TableRecord> {
        let all = TableRecord::all();
        let records =
            self.documents.range(&all, None).filter_map(|entry| TableRecord::decode(&entry.value));
        records.collect::<Vec<_>>().into_iter()
    }

    /// The records of a topic that only its holds keep, when the clocks are right.
    pub(crate) fn kept_records(&self, topic: &Topic, defaults: &TopicDefaults) -> KeptRecords {
        let mut kept = KeptRecords::default();
        let holds = self.holds_of(topic, &ClockObservations::default());
        if holds.is_empty() {
            return kept;
        }
        let (own, foreign) = holds.split_foreign();
        let holds = PayingHolds { own, foreign, settings: defaults.settings(topic.info()) };
        for (id, partition) in topic.partitions() {
            let unexpired = self.add_kept_from_retention((id, partition), &holds, &mut kept);
            if holds.settings.keys_required {
                self.add_kept_from_compaction((id, partition), &holds, unexpired, &mut kept);
            }
        }
        kept.ranges.retain(|range| range.bytes > 0);
        kept
    }

    /// Returns the log start that the partition would have without any hold.
    fn add_kept_from_retention(
        &self,
        (id, partition): (PartitionId, &Partition),
        holds: &PayingHolds,
        kept: &mut KeptRecords,
    ) -> Offset {
        let Some(retention) = holds.settings.retention else { return partition.log_start };
        let clocks = ClockObservations::default();
        let retained_with = |holders: &TopicHolds| {
            let limits = (retention, GraceOver::ALL);
            self.retained_from((id, partition), limits, holders, &clocks, usize::MAX).0
        };
        let without_holds = retained_with(&TopicHolds::default());
        let with_own = if holds.own.is_empty() { without_holds } else { retained_with(&holds.own) };
        if let Some((start, holder)) = holds.foreign.earliest_reader(self, id) {
            let start = start.max(partition.log_start).min(with_own);
            kept.released_bytes += bytes_in(partition, partition.log_start..start);
            kept.add((id, partition), holder, start..with_own, true);
        }
        if let Some((_, holder)) = holds.own.earliest_reader(self, id) {
            kept.add((id, partition), holder, with_own..without_holds, false);
        }
        without_holds
    }

    fn add_kept_from_compaction(
        &self,
        (id, partition): (PartitionId, &Partition),
        holds: &PayingHolds,
        unexpired: Offset,
        kept: &mut KeptRecords,
    ) {
        let dirty_from = self.compactions.get(id).clean_until.max(unexpired);
        let own = holds.own.earliest_document(id);
        let foreign = holds.foreign.earliest_document(id);
        let starts = own.iter().chain(&foreign).map(|(start, _)| *start);
        let Some(first_held) = starts.min().map(|start| start.max(dirty_from)) else { return };
        let lag_ms = holds.settings.compaction.lag_min_ms;
        let oldest = self.oldest_kept(Some(lag_ms), &ClockObservations::default()).create_time;
        let mut waiting = partition.extents().from_offset(first_held);
        let young = waiting.find(|extent| lag_ms > 0 && extent.max_timestamp >= oldest);
        let end = young.map_or(partition.next_offset, |extent| extent.base_offset);
        let own_start = own.as_ref().map_or(end, |(start, _)| (*start).max(dirty_from).min(end));
        if let Some((start, holder)) = foreign {
            kept.add((id, partition), holder, start.max(dirty_from)..own_start, true);
        }
        if let Some((_, holder)) = own {
            kept.add((id, partition), holder, own_start..end, false);
        }
    }
}

impl KeptRecords {
    fn add(
        &mut self,
        (id, partition): (PartitionId, &Partition),
        holder: RecordHolder,
        offsets: Range<Offset>,
        is_foreign: bool,
    ) {
        if !offsets.is_empty() {
            let foreign = holder.namespace().filter(|_| is_foreign);
            let bytes = bytes_in(partition, offsets.clone());
            self.ranges.push(KeptRange { partition: id, holder, foreign, offsets, bytes });
        }
    }
}
