//! Deterministic simulations: real code in simulated surroundings, and one trace for each seed.
//!
//! | Module | Simulates |
//! | --- | --- |
//! | [`nodes`] | whole nodes and their clients: one node, or a cluster in three zones |
//! | [`protocol`] | the commit protocol alone, as steps under a seeded scheduler |
//!
//! `tests/simulations` runs them, and has the smaller simulations of group coordinators and of the watch.

pub mod nodes;
pub mod protocol;
