//! The replicated state machine: pure, deterministic, in memory.
//!
//! # Contract
//!
//! [`State::apply`] is a function of the state and the command, and of nothing else (I-PURE): no
//! clock, no randomness, no I/O, no undefined iteration order. Two states that applied the same
//! commands are equal, and so are their digests. Commands come decoded from the log. An apply never
//! fails; a refusal is a reply.
//!
//! Time is [`Counters::time`](ottla_format::state::Counters::time), the largest time of all
//! commands so far. It never goes backward, whatever a leader stamps. The wall clock's distance
//! from it is a number of the state, too (see [`commands::cluster`]).
//!
//! # Layers
//!
//! Imports point downward only.
//!
//! | Layer | Holds |
//! | --- | --- |
//! | [`commands`] | [`State::apply`], and what each command does |
//! | [`queries`] | [`State::answer`], the result of each query |
//! | [`charges`], [`namespace_usage`] | the memory and the entries of each namespace, for the leader's limits |
//! | [`retention`], `holds`, [`arrivals`], `cuts`, [`grace`], [`ages`], `absent_brokers`, `inline`, `leader_epoch`, [`merge_plan`], `offsets_topic`, `sweep`, `storage`, `transactions`, [`records`], [`changed_records`], [`load`], [`size`], [`invariants`] | what others read of a state |
//! | [`tables`] | [`State`] and its tables: topics with their partitions, extents and producers; objects; brokers; groups; tombstones; leases; configs; security; transactional ids |
//! | [`change_tracker`] | counters, digest, keys of changed records, entry counts, the places of inline extents |
//! | [`semantics`] | the numbers and names that decide what `apply` does |
//!
//! # Copies
//!
//! A snapshot is written from a copy, while `apply` continues. `State::clone` is cheap: tables are
//! persistent ordered maps, partitions are behind `Arc`, and extents lie in shared chunks of 256.
//! While a copy is alive, the first apply that touches a partition copies its header, at most one
//! chunk of extents and one leaf of its producers, nothing else.
//!
//! # Digest
//!
//! The digest is the sum (mod 2^128) of a hash of every entry: partition header, extent, producer,
//! object, broker, outcome, topic, group, offset, and every other record. Each change adjusts it. A change that
//! is not recorded, and a copy that lost or doubled an entry, differ from
//! [`State::recompute_digest`].
//!
//! # Cost
//!
//! A command costs what it changes, with two exceptions. Deleting a topic visits each of its
//! extents once, to count the released bytes of each object. Expiring producers, which a tick does
//! too, scans all producers of the partitions in which one may be due. The numbers of producers and
//! of groups that expire with one command are bounded.

mod absent_brokers;
pub mod ages;
pub mod arrivals;
mod assertions;
pub mod change_tracker;
pub mod changed_records;
pub mod charges;
pub mod commands;
mod cuts;
mod documents;
mod extent_pages;
mod fullness;
pub mod grace;
pub mod hold_floors;
mod holds;
mod inline;
pub mod invariants;
mod jobs;
mod leader_epoch;
pub mod limits;
pub mod load;
pub mod merge_plan;
pub mod namespace_usage;
mod offsets_topic;
mod points;
pub mod queries;
pub mod records;
pub mod retention;
pub mod semantics;
mod share;
pub mod size;
mod staged;
mod storage;
mod stored_bytes;
mod survey;
mod sweep;
pub mod tables;
#[cfg(test)]
mod tests;
mod transactions;
mod view_changes;

use ottla_format::feature_level::FeatureLevel;
use ottla_model::{AppliedIndex, ClusterId, TimestampMs};

use change_tracker::DirtyKeys;
pub use change_tracker::StagedExtent;
pub use commands::staged::LaterCommand;
pub use tables::State;
use tables::leases::Leases;
use tables::objects::Objects;
use tables::security::SecurityPieces;
use tables::sweep_times::SweepTimes;

impl State {
    /// The same state as that of another cluster, which continues from it on its own.
    pub fn in_cluster(self, cluster: ClusterId) -> Self {
        Self { cluster, ..self }
    }

    /// The cluster whose state it is.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> AppliedIndex {
        self.applied
    }

    /// The digest, adjusted by each change since the state was created or loaded.
    pub fn digest(&self) -> u128 {
        self.tracker.digest.sum()
    }

    /// The committed objects, live and condemned.
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// The times of the sweep.
    pub fn sweep_times(&self) -> &SweepTimes {
        &self.sweep_times
    }

    /// The last lease of each background job.
    pub fn leases(&self) -> &Leases {
        &self.leases
    }

    /// The SCRAM credentials, ACLs, quotas and delegation tokens, in pieces for a watch.
    pub fn security_pieces(&self) -> SecurityPieces {
        self.security.pieces(self.applied)
    }

    /// The highest feature level of anything that the log and the state may hold.
    pub fn feature_level(&self) -> FeatureLevel {
        self.tracker.counters.feature_level
    }

    /// Replicated time.
    pub fn time(&self) -> TimestampMs {
        self.tracker.counters.time
    }

    /// The milliseconds from replicated time to wall-clock time.
    pub fn wall_offset_ms(&self) -> i64 {
        self.tracker.counters.wall_offset_ms
    }

    /// The timestamp that a record with log-append time would get now.
    pub fn append_time(&self) -> TimestampMs {
        self.tracker.counters.append_time()
    }

    /// Declares that the checkpoint holds exactly this state: only later changes are written to it.
    pub fn loaded_from_checkpoint(&mut self) {
        self.tracker.dirty.mark_nothing();
    }

    /// Declares that the content of the checkpoint is unknown or worthless: all of it is rewritten.
    pub fn lost_checkpoint(&mut self) {
        self.tracker.dirty.mark_everything();
    }

    /// Returns a copy for the checkpoint, with the keys that changed since the last cut. Later
    /// changes belong to the next one.
    pub fn cut_checkpoint(&mut self) -> (State, DirtyKeys) {
        let dirty = self.tracker.dirty.next_period();
        (self.clone(), dirty)
    }
}
