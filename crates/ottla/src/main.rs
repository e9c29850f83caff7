//! `ottla`: the server and the operations command line in one binary.
//!
//! [`cli`] parses the commands and prints their results, and [`run`] runs a node. The work of commands is in
//! `ottla-operations`, their requests are in `ottla-client`, and their shared flags and output are in `ottla-cli-kit`.
//!
//! Results go to standard output, logs and errors to standard error. A failed command prints one
//! line and has an exit code ([`exit`]).

mod cli;
mod exit;
mod program;
mod run;

use std::process::ExitCode;

fn main() -> ExitCode {
    program::THIS.install();
    match cli::run(cli::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => exit::report(&failure),
    }
}
