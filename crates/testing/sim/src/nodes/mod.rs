//! Whole nodes in one thread from one seed: their real code, started as `ottla server` starts it, on a
//! simulated network, with clients that speak Kafka's protocol. There is one node with all roles, or a
//! cluster of three controllers and three to six brokers in three zones.
//!
//! # Real and simulated parts
//!
//! Real: controllers with openraft, brokers, the sweep, the calls between nodes, every byte on the wire.
//! Simulated: time (`process`), the network (`network`, `pipe`, `names`), disks (`ottla_env::disk`, which lose
//! unsynced writes), the object store (`store`, behind injected faults), the clients (`producer`,
//! `consumer`, `reader`, `deleter`, `trimmer`, `ledger`, `table`, `queue`).
//!
//! The world (`world`) runs each process for a turn of some milliseconds. It kills and freezes nodes, cuts
//! links between machines, moves their clocks, and injects outages of the store. After every turn the
//! checker (`node_checker`) compares the state, the bucket and the responses to clients. Then all faults
//! end, and everything must come to rest.
//!
//! Brokers also break by half, names lead to the wrong machine, and an operator starts processes that must not run
//! (`mistakes`, `strays`). No acknowledged record may be lost by that (`owner_checker`), and every partition must make
//! progress (`progress`). Each rule against such a mistake has a directed scenario and a planted defect ([`scenarios`]).
//!
//! # A process for each run
//!
//! tokio, openraft and std draw random numbers from the system, and h2 reads its clock.
//! `ottla-simulated-system` answers both from the run. That is reproducible only in a new process. Every run
//! is therefore the test `run_of_one_seed` in a new process, which the other tests start (`runs`). A broken
//! promise ends only that process, and the next seed still runs.

mod actors;
mod client;
mod client_zone;
mod connection;
mod consumer;
mod counts;
mod crash_loop;
mod defects;
mod deleter;
mod disaster;
mod failures;
mod fault_events;
mod faults;
mod fetch;
mod heartbeats;
mod inline_route;
mod lagging_views;
mod layout;
mod leaders;
mod ledger;
mod life_events;
mod log_lines;
pub mod long_run;
mod mistakes;
mod names;
mod network;
mod node_checker;
mod operator;
mod owner_checker;
mod pipe;
mod process;
mod producer;
mod progress;
mod queue;
mod races;
mod raft_checker;
mod reader;
pub mod runs;
pub mod scenarios;
mod server;
pub mod soak;
mod staging;
mod store;
mod strays;
mod table;
mod trace;
mod trimmer;
mod waiting_commands;
mod wall_clock;
pub mod wide;
mod world;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex and ignores poisoning: a run ends with its first panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
