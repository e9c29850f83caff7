//! The exit codes of commands.

use std::process::ExitCode;

use ottla_cli_kit::output::printable;
use ottla_client::failure::{Failure, FailureKind};
use ottla_telemetry::logs;

/// All exit codes with their meanings.
pub const EXIT_CODES: [(u8, &str); 8] = [
    (0, "Success"),
    (FailureKind::Other as u8, "Failure"),
    (FailureKind::Usage as u8, "Invalid usage"),
    (FailureKind::Partial as u8, "Partial success"),
    (FailureKind::NotFound as u8, "Not found"),
    (
        FailureKind::Denied as u8,
        "Authentication or authorization failed, at a node or the object store",
    ),
    (FailureKind::TimedOut as u8, "Timeout"),
    (FailureKind::Unhealthy as u8, "Unhealthy cluster or damaged data"),
];

/// Writes the errors of a failed command to standard error, and returns its exit code.
pub fn report(failure: &Failure) -> ExitCode {
    for line in failure.to_string().lines() {
        logs::write_last_line(&format!("ottla: {}", printable(line)));
    }
    ExitCode::from(failure.kind() as u8)
}
