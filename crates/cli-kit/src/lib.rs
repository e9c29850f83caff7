//! The parts that all commands of `ottla` share, also those of features.
//!
//! | Module | Job |
//! | --- | --- |
//! | [`feature`] | the commands that a feature adds |
//! | [`args`], [`examples`] | shared flags; the examples in the help |
//! | [`target`], [`profiles`], [`connection`] | the cluster that a command names, and its credentials |
//! | [`runtime`], [`deadline`], [`signals`] | the runtime of a command, and the ways in which it ends early |
//! | [`output`], [`change_report`], [`progress`], [`prompts`] | tables, JSON and the terminal |
//!
//! A process runs one command, so its target and its deadline are process-wide.

pub mod args;
pub mod change_report;
pub mod connection;
pub mod deadline;
pub mod examples;
pub mod feature;
pub mod output;
pub mod profiles;
pub mod progress;
pub mod prompts;
pub mod runtime;
pub mod signals;
pub mod target;
