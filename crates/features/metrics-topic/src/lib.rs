//! The writer of `__ottla_metrics`: one JSON record for each series of each node, at an interval.
//!
//! The broker with the lowest id asks all nodes for their series, so controllers need no way to write. Samples are not
//! exact: a change of that broker can skip or repeat one round, and a failed round is not made up for.
//!
//! | Module | Task |
//! | --- | --- |
//! | `writer` | the rounds |
//! | `feature` | the setting, and the task of each broker |
//!
//! `__ottla_events` needs no writer. The state machine appends each event with its change (`ottla_state::commands`).

mod feature;
mod limits;
mod writer;

pub use feature::feature;
