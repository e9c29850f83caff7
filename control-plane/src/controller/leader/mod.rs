//! The work of a leader. All of it belongs to one term, and ends with that.
//!
//! | File | Is |
//! | --- | --- |
//! | `leadership`, `leader_term` | the terms in which this node leads, and the tasks of one |
//! | `start_commands` | the commands that a leader writes first |
//! | `housekeeper` | everything that becomes due as time passes |
//! | `sessions`, `gone_brokers` | the sessions of brokers, and their early end |
//! | `applied_times`, `state_pressure`, `inline_budget`, `spare_id_clients` | values that only the leader's memory has |
//! | `namespace_bounds`, `memory_shares`, `namespace_reports` | the limits of namespaces |
//! | `time_witnesses` | the step of time after a stop or a suspend |
//! | `archiver`, `client_changes`, `confirmations` | the writes to the archive, and the waits for them |

pub(super) mod applied_times;
pub(super) mod archiver;
pub(super) mod client_changes;
pub(super) mod confirmations;
pub(super) mod gone_brokers;
pub(super) mod housekeeper;
pub(super) mod inline_budget;
pub(super) mod leader_term;
pub(super) mod leadership;
mod memory_shares;
pub(super) mod namespace_bounds;
pub(super) mod namespace_reports;
pub(super) mod sessions;
pub(super) mod spare_id_clients;
pub(super) mod start_commands;
pub(super) mod state_pressure;
mod storage_charges;
pub(super) mod time_witnesses;
mod unstager;
