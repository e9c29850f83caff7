//! The exit codes of commands.

use std::fmt;
use std::process::ExitCode;

use ottla_config::ConfigErrors;
use ottla_node::{NodeStartError, OptionsError};
use ottla_object_io::{StoreError, StoreErrorKind};
use ottla_operations::objects::InspectError;
use ottla_operations::store_check::StoreCheckError;
use ottla_operations::upgrade::UpgradeError;
use ottla_operations::{AccessError, OperationError, RestoreError};
use ottla_telemetry::logs;

use crate::output::printable;

/// All exit codes with their meanings.
pub const EXIT_CODES: [(u8, &str); 8] = [
    (0, "Success"),
    (FAILED, "Failure"),
    (WRONG_USAGE, "Invalid usage"),
    (PARTLY_DONE, "Partial success"),
    (NOT_FOUND, "Not found"),
    (DENIED, "Authentication or authorization failed, at a node or the object store"),
    (TIMED_OUT, "Timeout"),
    (UNHEALTHY, "Unhealthy cluster or damaged data"),
];

const FAILED: u8 = 1;
/// The arguments contradict each other.
pub const WRONG_USAGE: u8 = 2;
/// Some of what the command is for was done.
pub const PARTLY_DONE: u8 = 3;
/// A node or the object store refuses the credentials or the request, or a node's certificate is not trusted.
pub const DENIED: u8 = 5;
/// What the command is about does not exist.
pub const NOT_FOUND: u8 = 4;
/// What the command waits for has not happened in time.
pub const TIMED_OUT: u8 = 6;
/// The command has found something wrong with the cluster.
pub const UNHEALTHY: u8 = 10;

/// The errors of a failed command, one per line.
#[derive(Clone, Debug)]
pub struct Failure {
    text: String,
    code: u8,
    is_wrong_port: bool,
}

impl Failure {
    /// The end of a command that has done all but these parts.
    pub fn if_partial(errors: &[String]) -> Result<(), Self> {
        if errors.is_empty() { Ok(()) } else { Err(Self::of_lines(errors).with_code(PARTLY_DONE)) }
    }

    /// A failure with exit code 1.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self { text: reason.to_string(), code: FAILED, is_wrong_port: false }
    }

    /// Several errors with exit code 1. Each stays one line, whatever text a node or a store has put into it.
    pub fn of_lines(lines: &[String]) -> Self {
        Self::new(lines.iter().map(|line| printable(line)).collect::<Vec<_>>().join("\n"))
    }

    /// The failure for arguments that make no sense together.
    pub fn of_usage(reason: &str) -> Self {
        Self::new(printable(reason)).with_code(WRONG_USAGE)
    }

    /// The failure of an address that has another service.
    pub fn of_wrong_port(reason: String) -> Self {
        Self { is_wrong_port: true, ..Self::new(reason) }
    }

    /// Whether an address has another service, so that no retry helps.
    pub fn is_wrong_port(&self) -> bool {
        self.is_wrong_port
    }

    /// Whether an answer did not come in time.
    pub fn is_timeout(&self) -> bool {
        self.code == TIMED_OUT
    }

    /// Whether credentials or a request were refused, so that no retry helps.
    pub fn is_denied(&self) -> bool {
        self.code == DENIED
    }

    /// The same with another exit code.
    pub fn with_code(self, code: u8) -> Self {
        Self { code, ..self }
    }

    /// Whether the subject of the command does not exist.
    pub fn is_not_found(&self) -> bool {
        self.code == NOT_FOUND
    }

    /// The same with what to do about it.
    pub fn with_advice(self, advice: &str) -> Self {
        Self { text: format!("{}; {advice}", self.text), ..self }
    }

    /// Writes the errors to standard error and returns the exit code.
    pub fn report(self) -> ExitCode {
        for line in self.text.lines() {
            logs::write_last_line(&format!("ottla: {}", printable(line)));
        }
        ExitCode::from(self.code)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        let of_store = |cause: &(dyn std::error::Error + 'static)| {
            let error = cause.downcast_ref::<StoreError>();
            error.is_some_and(|error| error.kind() == StoreErrorKind::Denied)
        };
        let code = if error.chain().any(of_store) { DENIED } else { FAILED };
        // The whole chain on one line, although a cause may contain line ends.
        Self::new(format!("{error:#}").replace('\n', " ")).with_code(code)
    }
}

impl From<ConfigErrors> for Failure {
    fn from(errors: ConfigErrors) -> Self {
        let code = if errors.is_usage() { WRONG_USAGE } else { FAILED };
        Self::new(errors).with_code(code)
    }
}

impl From<InspectError> for Failure {
    fn from(error: InspectError) -> Self {
        match error {
            InspectError::NotFound { .. } => Self::new(error).with_code(NOT_FOUND),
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
