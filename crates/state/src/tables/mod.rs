//! The tables of the state.
//!
//! | Table | Holds |
//! | --- | --- |
//! | [`Topics`](topics::Topics) | topics; each [`Partition`](partition::Partition) with its extents and producers |
//! | [`Objects`](objects::Objects) | committed objects with their reference counts |
//! | [`Brokers`](brokers::Brokers) | broker ids with their newest broker epoch and its kept outcomes |
//! | [`Groups`](groups::Groups) | committed offsets and metadata of consumer groups |
//! | [`Leases`](leases::Leases) | the last lease of each background job |
//! | [`ConfiguredEntities`](entity_configs::ConfiguredEntities) | the configs of brokers and clients |
//! | [`ProducerIdTimes`](producer_ids::ProducerIdTimes) | the times at which producer ids were assigned |
//! | [`SweepTimes`](sweep_times::SweepTimes) | since when condemned objects wait, and the hour in which the bucket shrinks |
//!
//! A table keeps its own entries and indexes consistent and records their changes in the
//! `ChangeTracker`. It knows no other table and no command.

pub mod brokers;
pub mod entity_configs;
pub mod extents;
pub mod groups;
pub mod leases;
pub mod objects;
pub mod partition;
mod producer_expiry;
pub mod producer_ids;
pub mod producers;
pub(super) mod released_extents;
mod shared_chunk;
pub mod sweep_times;
pub mod topics;
