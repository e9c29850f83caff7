//! `ottla debug`: material for the search for a fault.

mod bundle;
mod log_level;

use clap::Subcommand;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;

/// The examples in the help of `ottla debug`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla debug", &["ottla debug log-level"]),
    ("ottla debug bundle", &["ottla debug bundle", "ottla debug bundle --file incident.tar.gz"]),
    (
        "ottla debug log-level",
        &[
            "ottla debug log-level",
            "ottla debug log-level ottla_broker=debug --node 1 --for 5m",
            "ottla debug log-level --reset",
        ],
    ),
];

/// The commands for debugging.
#[derive(Debug, Subcommand)]
pub enum DebugCommand {
    /// Write the findings, and the settings, metrics and latest logs of all nodes, into one archive.
    ///
    /// The archive has no secret and no record. It has the names of topics, groups, users and
    /// hosts. Exit 3 if a part is missing.
    Bundle(bundle::BundleArgs),
    /// Show the log levels of all nodes, or change them for some time.
    ///
    /// A restart ends the change too. A cluster without security accepts it only on a node's own machine.
    LogLevel(log_level::LogLevelArgs),
}

/// Runs a command for debugging.
pub fn run_debug(command: &DebugCommand) -> Result<(), Failure> {
    match command {
        DebugCommand::Bundle(args) => block_on(bundle::write_bundle(args)),
        DebugCommand::LogLevel(args) => block_on(log_level::run_log_level(args)),
    }
}
