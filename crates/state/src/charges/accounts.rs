//! The payer of every table. A new table does not compile until it has a row here.

use std::collections::BTreeMap;

use ottla_control_api::{ClusterTopic, TableRecord};
use ottla_format::command::SecurityEntry;
use ottla_format::state::{ExtentEntry, JobEntry};
use ottla_model::{NamespaceName, TopicId, TopicName};

use super::weights;
use crate::State;
use crate::semantics::TRANSACTION_ENTRY_BYTES;
use crate::size::{
    ABORTED_RANGE_BYTES, DELIVERY_RANGE_BYTES, PRODUCER_BYTES, SECURITY_ENTRY_BYTES,
    SHARE_PARTITION_BYTES, TOMBSTONE_BYTES,
};
use crate::tables;
use crate::tables::account::Account::{Cluster, Namespaces};
use crate::tables::account::{Account, Charged, MemoryLedger, MemoryUse};
use crate::tables::document_kinds::DocumentKind;
use crate::tables::documents::memory_of;

macro_rules! accounts {
    ($($table:ty => $account:expr,)*) => {
        $(
            impl Charged for $table {
                const ACCOUNT: Account = $account;
            }

            const _: () = assert!(<$table>::ACCOUNT.is_explained());
        )*
    };
}

accounts! {
    tables::topics::Topics => Namespaces(topics),
    tables::groups::Groups => Namespaces(groups),
    tables::deliveries::Deliveries => Namespaces(share_partitions),
    tables::tombstones::Tombstones => Namespaces(tombstones),
    tables::transactions::Transactions => Namespaces(transactions),
    tables::security::SecurityTables => Namespaces(security),
    tables::jobs::JobEntries => Namespaces(jobs),
    tables::leases::Leases => Namespaces(leases),
    tables::documents::DocumentTable => Namespaces(documents),
    tables::compactions::Compactions => Namespaces(compactions),
    tables::arrivals::ArrivalTable => Namespaces(arrivals),
    tables::objects::Objects => Cluster {
        reason: "an object has the records of many namespaces, which pay for their extents in it",
    },
    tables::entity_configs::ConfiguredEntities => Cluster {
        reason: "the configs of brokers and of client metrics need a right on the cluster, and have 256 KiB in all",
    },
    tables::brokers::Brokers => Cluster { reason: "one bounded entry for each node" },
    tables::departures::DepartedBrokers => Cluster { reason: "one entry for each absent node" },
    tables::expiry_delays::ExpiryDelays => Cluster { reason: "one entry for each node" },
    tables::producer_ids::ProducerIdTimes => Cluster { reason: "one time for each hour of a day" },
    tables::sweep_times::SweepTimes => Cluster { reason: "one record of a bounded size" },
    tables::leader_moves::LeaderMoves => Cluster { reason: "one number" },
    tables::settled_objects::SettledObjects => Cluster { reason: "one mark" },
    tables::offsets_topic::OffsetsTopicSettings => Cluster {
        reason: "the configs and the assignment of one internal topic",
    },
}

/// The stored name of a topic; `None` for a topic of the cluster itself, and for a deleted one.
fn topic_name(state: &State, topic: TopicId) -> Option<&str> {
    let known = state.topics.get(topic).filter(|_| !ClusterTopic::has_id(topic))?;
    Some(known.info().name.as_str())
}

fn topics(state: &State, ledger: &mut MemoryLedger) {
    for topic in state.topics.iter() {
        let name = topic_name(state, topic.info().id);
        let mut producers = 0;
        let mut records = 0;
        for (_, partition) in topic.partitions() {
            producers += partition.producers.count() as u64 * PRODUCER_BYTES;
            records += (partition.extents.len() * size_of::<ExtentEntry>()) as u64;
            records += partition.ranges.aborted_count() as u64 * ABORTED_RANGE_BYTES;
        }
        ledger.charge(name, MemoryUse::Topics, weights::topic(topic.info()));
        ledger.charge(name, MemoryUse::Producers, producers);
        ledger.charge(name, MemoryUse::Records, records);
    }
    for (id, offset) in state.tracker.inline.after(None) {
        let partition = state.topics.partition(id);
        let extent = partition.and_then(|partition| partition.extents.from_offset(offset).next());
        let bytes = extent.map_or(0, ExtentEntry::inline_bytes);
        ledger.charge(topic_name(state, id.topic), MemoryUse::Records, bytes);
    }
}

/// A group pays for its offsets, also in a topic of another namespace. A deleted group pays until its fence expires.
fn groups(state: &State, ledger: &mut MemoryLedger) {
    for group in state.groups.by_number.values() {
        let offsets = group.offsets.values().map(|offset| weights::offset(&offset.committed));
        let bytes = weights::bare_group(&group.entry.id)
            + group.entry.metadata.as_deref().map_or(0, weights::group_metadata)
            + offsets.sum::<u64>();
        ledger.charge(Some(group.entry.id.as_str()), MemoryUse::Groups, bytes);
    }
}

fn share_partitions(state: &State, ledger: &mut MemoryLedger) {
    for ((group, _), entry) in state.deliveries.iter() {
        let id = state.groups.by_number[&group].entry.id.as_str();
        let bytes = SHARE_PARTITION_BYTES + entry.ranges.len() as u64 * DELIVERY_RANGE_BYTES;
        ledger.charge(Some(id), MemoryUse::Groups, bytes);
    }
}

/// They are outside the share, so that a deletion makes room at once.
fn tombstones(state: &State, ledger: &mut MemoryLedger) {
    for entry in state.tombstones.iter() {
        let bytes = TOMBSTONE_BYTES + tables::tombstones::text_bytes(entry);
        ledger.charge(Some(entry.group.as_str()), MemoryUse::Records, bytes);
    }
}

fn transactions(state: &State, ledger: &mut MemoryLedger) {
    for known in state.transactions.after(None) {
        let id = known.entry.id.as_str();
        let content = state.transactions.bytes_of(known.producer);
        let bytes = TRANSACTION_ENTRY_BYTES + id.len() as u64 + content;
        ledger.charge(Some(id), MemoryUse::Transactions, bytes);
    }
}

fn security(state: &State, ledger: &mut MemoryLedger) {
    for entry in state.security.iter() {
        let is_of_cluster = matches!(entry, SecurityEntry::Namespace(_));
        let payer = (!is_of_cluster).then(|| entry.namespace_prefix());
        ledger.charge(payer, MemoryUse::Security, SECURITY_ENTRY_BYTES + entry.text_bytes() as u64);
    }
}

/// The stored name of a job; `None` for a job of the cluster itself.
fn job_name(entry: &JobEntry) -> Option<&str> {
    entry.definition.owner.as_ref().map(|_| &*entry.definition.name)
}

fn jobs(state: &State, ledger: &mut MemoryLedger) {
    for (_, entry) in state.jobs.iter() {
        let bytes = weights::JOB_BYTES + entry.text_bytes() as u64;
        ledger.charge(job_name(entry), MemoryUse::Jobs, bytes);
    }
}

fn leases(state: &State, ledger: &mut MemoryLedger) {
    for (job, _) in state.leases.iter() {
        ledger.charge(state.jobs.get(job).and_then(job_name), MemoryUse::Jobs, weights::JOB_BYTES);
    }
}

/// A hold is charged to its holder. The hold of a table outlives its topic, as the table does.
fn documents(state: &State, ledger: &mut MemoryLedger) {
    let all_tables = TableRecord::all();
    let records = state.documents.range(&all_tables, None);
    let records = records.filter_map(|entry| TableRecord::decode(&entry.value));
    let tables: BTreeMap<TopicId, TopicName> =
        records.map(|record| (record.topic, record.name)).collect();
    for entry in state.documents.iter() {
        let kind = DocumentKind::of(&entry.key);
        let named;
        let payer = match kind {
            DocumentKind::Schema(name)
            | DocumentKind::Owned(name)
            | DocumentKind::OfJob(name)
            | DocumentKind::Other(name) => Some(name),
            DocumentKind::TableHold(topic) => {
                topic_name(state, topic).or_else(|| tables.get(&topic).map(TopicName::as_str))
            }
            DocumentKind::HoldFloor(name) => {
                named = NamespaceName::new(name).ok();
                named.as_ref().map(NamespaceName::prefix)
            }
            DocumentKind::Operator => Some(""),
            DocumentKind::Cluster => None,
        };
        let is_schema = matches!(kind, DocumentKind::Schema(_));
        let purpose = if is_schema { MemoryUse::Schemas } else { MemoryUse::Documents };
        ledger.charge(payer, purpose, memory_of(&entry.key, &entry.value) as u64);
    }
}

fn compactions(state: &State, ledger: &mut MemoryLedger) {
    for id in state.compactions.partitions() {
        ledger.charge(
            topic_name(state, id.topic),
            MemoryUse::Records,
            weights::PARTITION_NOTE_BYTES,
        );
    }
}

fn arrivals(state: &State, ledger: &mut MemoryLedger) {
    for id in state.arrivals.partitions() {
        ledger.charge(
            topic_name(state, id.topic),
            MemoryUse::Records,
            weights::PARTITION_NOTE_BYTES,
        );
    }
}
