//! `ottla`: the server and the operations command line in one binary.
//!
//! The node is in the library of this crate, and [`run`] runs one. The other commands show and
//! check settings, show and check what a cluster stores ([`storage_commands`]), check an object store
//! ([`object_store_check`]), back up and rebuild the
//! control plane ([`controller_commands`]), and print tables.
//!
//! Results go to standard output, logs and errors to standard error. A failed command prints one
//! line and has an exit code ([`exit`]). [`cli`] defines the commands, [`examples`] begins their help.

mod bucket_settings;
mod change_report;
mod cli;
mod cluster_commands;
mod commands;
mod controller_commands;
mod examples;
mod exit;
mod group_commands;
mod kafka_client;
mod learner_command;
mod new_cluster_command;
mod node_address;
mod node_client;
mod node_commands;
mod object_store_check;
mod output;
mod pages;
mod program;
mod record_commands;
mod run;
mod storage_commands;
mod topic_commands;
mod topic_requests;

use std::process::ExitCode;

fn main() -> ExitCode {
    program::THIS.install();
    match commands::run(examples::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}
