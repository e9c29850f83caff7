//! Torture: a server is killed, frozen and restarted while its object store fails. Clients write,
//! read, commit, create and delete meanwhile. Every record is accounted for after each round.
//!
//! | Module | Is |
//! | --- | --- |
//! | [`plan`] | the events of a round, drawn from its seed |
//! | [`world`] | the server with its faults |
//! | `store` | the S3 server with its faults, for one server and for a cluster |
//! | [`librdkafka`], [`tail`], [`members`], [`recreated`] | clients beside those of [`crate::load`], with their histories |
//! | `round_clients` | all of these in one round |
//! | [`round`] | one round from its topics to its anomalies |
//! | [`round_history`] | the history of a round: its file and its anomalies |
//! | [`report`] | the printed counts |
//! | [`cluster`] | rounds of a cluster, with faults of its nodes and its network (`cluster_faults`, `cluster_network`), and with the number of its merges (`merge_counts`) |
//! | `libraries`, `trimmed`, `compacted`, `ledger`, [`queue`] | more clients of a cluster: Java and franz-go; topics that lose their oldest or their replaced records; transactions; a share group |
//! | [`cluster_kind`], `secured` | the settings of a cluster's nodes; their security |
//! | `timeline`, [`silence`] | the faults of a cluster over time; the silences of its clients, with their explanations |
//! | [`endurance`] | one cluster for hours, with a load on every feature, and the resources of its nodes |
//!
//! A seed repeats a plan, not an interleaving. A failed round therefore keeps its history and its
//! world. A world lasts several rounds, so that later restarts find logs, snapshots and objects of
//! earlier rounds. The records of a round are read again a round later, then deleted.
//!
//! # What is checked
//!
//! * Histories, by [`crate::history`]: every acknowledged record is there once and unchanged, no
//!   reader ever saw anything else, groups lost no offset and no record.
//! * After quiet: progress within bounds; after a stop or a kill and a start: the same bytes.
//! * `ottla fsck` on the stopped server: state in order, no object missing, no orphan left. A cluster is checked while
//!   it runs, after its last round.
//! * Memory, descriptors, time to be ready, and the log: no panic, no unexpected error.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub mod cluster;
mod cluster_faults;
pub mod cluster_kind;
mod cluster_network;
mod compacted;
pub mod endurance;
mod ledger;
mod libraries;
pub mod librdkafka;
pub mod members;
mod merge_counts;
pub mod plan;
pub mod queue;
pub mod recreated;
pub mod report;
pub mod round;
mod round_clients;
pub mod round_history;
mod secured;
pub mod silence;
mod store;
pub mod tail;
mod timeline;
mod trimmed;
pub mod world;

/// A counter that orders the events of a round's clients.
#[derive(Clone, Debug, Default)]
pub struct LogicalClock(Arc<AtomicU64>);

impl LogicalClock {
    /// The next time.
    pub fn tick(&self) -> u64 {
        self.0.fetch_add(1, Ordering::SeqCst)
    }
}
