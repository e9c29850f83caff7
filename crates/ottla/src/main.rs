//! `ottla`: the server and the operations command line in one binary.
//!
//! [`cli`] defines the commands and prints their results. [`run`] runs a node, and [`client`] talks
//! to a running one, with the [`credentials`] of the command.
//! The work on stored data is in `ottla-operations`.
//!
//! Results go to standard output, logs and errors to standard error. A failed command prints one
//! line and has an exit code ([`exit`]).

mod cli;
mod client;
mod connection;
mod credentials;
mod deadline;
mod exit;
mod output;
mod profiles;
mod program;
mod progress;
mod prompts;
mod run;
mod runtime;

use std::process::ExitCode;

fn main() -> ExitCode {
    program::THIS.install();
    match cli::run(cli::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => exit::report(&failure),
    }
}
