//! The exit codes of commands.

use std::process::ExitCode;

use ottla_node::{NodeStartError, OptionsError};
use ottla_operations::objects::InspectError;
use ottla_operations::store_check::StoreCheckError;
use ottla_operations::upgrade::UpgradeError;
use ottla_operations::{AccessError, OperationError, RestoreError};
use ottla_telemetry::logs;

use crate::client::failure::{Failure, FailureKind};
use crate::output::printable;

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

impl From<InspectError> for Failure {
    fn from(error: InspectError) -> Self {
        match error {
            InspectError::NotFound { .. } => Self::new(error).with_kind(FailureKind::NotFound),
            other => anyhow::Error::from(other).into(),
        }
    }
}

/// Converts each of these errors with its chain of causes.
macro_rules! failure_from {
    ($($error:ty),+) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                anyhow::Error::from(error).into()
            }
        }
    )+};
}

failure_from!(
    AccessError,
    NodeStartError,
    OperationError,
    OptionsError,
    RestoreError,
    StoreCheckError,
    UpgradeError
);
