//! The tables of the state, listed once at the end of this file.
//!
//! A table keeps its own entries and indexes consistent and records their changes in the
//! `ChangeTracker`. It knows no other table and no command. Loads, snapshots, the checkpoint and the
//! digest reach it through the trait `Table`.

pub(crate) mod account;
pub mod arrivals;
pub mod brokers;
pub mod compactions;
mod copied_extents;
pub mod deliveries;
pub mod departures;
pub(crate) mod document_kinds;
pub mod documents;
pub mod entity_configs;
pub mod expiry_delays;
pub mod extents;
pub mod groups;
pub mod index_objects;
pub(crate) mod indexed_extents;
pub mod jobs;
pub mod leader_moves;
pub mod leases;
mod moved_extents;
pub mod object_index;
pub mod objects;
pub mod offsets_topic;
pub mod partition;
mod producer_expiry;
pub mod producer_ids;
pub mod producers;
pub(super) mod released_extents;
pub mod security;
pub mod settled_objects;
mod shared_chunk;
pub mod sweep_times;
pub(crate) mod table;
pub mod tombstones;
pub mod topics;
pub mod transaction_ranges;
pub mod transactions;

use ottla_format::state::{StateKey, StateRecord};
use ottla_model::{AppliedIndex, ClusterId};

use crate::change_tracker::ChangeTracker;
use crate::change_tracker::digest::StateDigest;
use account::{Account, Charged as _, MemoryLedger};
use table::{Contradiction, RecordBytes, RecordChange, Table, merge_by_kind};

/// Defines [`State`], and the calls of each method of `Table` on all of its tables.
macro_rules! tables {
    ($($(#[$doc:meta])* $field:ident: $table:ty,)*) => {
        /// The whole replicated state at one applied index. See the crate's essay.
        #[derive(Clone, Debug)]
        pub struct State {
            pub(crate) cluster: ClusterId,
            pub(crate) applied: AppliedIndex,
            pub(crate) tracker: ChangeTracker,
            $($(#[$doc])* pub(crate) $field: $table,)*
        }

        impl State {
            /// The state of a cluster in which nothing has happened.
            pub fn new(cluster: ClusterId) -> Self {
                let (applied, tracker) = (AppliedIndex(0), ChangeTracker::new());
                Self { cluster, applied, tracker, $($field: <$table>::default(),)* }
            }

            pub(crate) fn load_into_table(&mut self, record: StateRecord) -> Result<(), Contradiction> {
                let kind = record.key().kind();
                $(if <$table>::KINDS.contains(&kind) {
                    return self.$field.load(record, &mut self.tracker);
                })*
                Err("a record without a table")
            }

            pub(crate) fn finish_load_of_tables(&mut self) -> Result<(), (Contradiction, StateKey)> {
                $(self.$field.finish_load()?;)*
                Ok(())
            }

            pub(crate) fn records_of_tables(&self) -> impl Iterator<Item = RecordBytes> {
                let records = std::iter::empty();
                $(let records = merge_by_kind(records, self.$field.records());)*
                records
            }

            pub(crate) fn changed_in_table(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
                $(if <$table>::KINDS.contains(&key.kind()) {
                    return self.$field.changed(key, write);
                })*
                unreachable!("{key:?} is dirty, and no table has its kind");
            }

            pub(crate) fn digest_of_tables(&self, digest: &mut StateDigest) {
                $(self.$field.digest(digest);)*
            }

            pub(crate) fn digest_of_loaded_tables(&self, digest: &mut StateDigest) {
                $(self.$field.digest_after_load(digest);)*
            }

            pub(crate) fn charge_tables(&self, ledger: &mut MemoryLedger) {
                $(if let Account::Namespaces(charge) = <$table>::ACCOUNT {
                    charge(self, ledger);
                })*
            }

            pub(crate) fn text_bytes_of_tables(&self) -> u64 {
                [$(self.$field.text_bytes()),*].iter().sum()
            }
        }

        #[test]
        fn every_kind_of_record_but_the_counters_has_one_table() {
            let mut kinds = [$(<$table>::KINDS),*].concat();
            kinds.sort();
            assert_eq!(kinds, ottla_format::state::StateKeyKind::ALL[1..]);
        }
    };
}

tables! {
    /// Topics; each partition with its extents and producers.
    topics: topics::Topics,
    /// Committed objects with their reference counts.
    objects: objects::Objects,
    /// Broker ids with their newest broker epoch and its kept outcomes.
    brokers: brokers::Brokers,
    /// Committed offsets and metadata of consumer groups.
    groups: groups::Groups,
    /// The last lease of each background job.
    leases: leases::Leases,
    /// The times at which producer ids were assigned.
    producer_ids: producer_ids::ProducerIdTimes,
    /// The configs of brokers and clients.
    entity_configs: entity_configs::ConfiguredEntities,
    /// Since when condemned objects wait, and the hour in which the bucket shrinks.
    sweep_times: sweep_times::SweepTimes,
    /// Why brokers are absent, and the processes of forgotten ids.
    departures: departures::DepartedBrokers,
    /// The last step of time, and the offsets retention of brokers.
    expiry_delays: expiry_delays::ExpiryDelays,
    /// How often leaders could move.
    leader_moves: leader_moves::LeaderMoves,
    /// The objects that are old enough for retention.
    settled_objects: settled_objects::SettledObjects,
    /// The configs and the assignment of the offsets topic.
    offsets_topic: offsets_topic::OffsetsTopicSettings,
    /// Deleted groups and offsets.
    tombstones: tombstones::Tombstones,
    /// SCRAM credentials, ACLs, quotas and delegation tokens.
    security: security::SecurityTables,
    /// Transactional ids with their open transactions.
    transactions: transactions::Transactions,
    /// The progress of key compaction.
    compactions: compactions::Compactions,
    /// The deliveries of share groups.
    deliveries: deliveries::Deliveries,
    /// The definitions and the progress of stored jobs.
    jobs: jobs::JobEntries,
    /// The values of crates above the service layer.
    documents: documents::DocumentTable,
    /// The times by which held records had arrived.
    arrivals: arrivals::ArrivalTable,
}
