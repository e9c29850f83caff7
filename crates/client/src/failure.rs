//! The error of a request, or of work that consists of requests.

use std::error::Error;
use std::fmt;

use ottla_config::ConfigErrors;
use ottla_model::printable;
use ottla_object_io::{StoreError, StoreErrorKind};

/// The kind of a failure. Its number is the exit code of a command, and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// None of the others.
    Other = 1,
    /// The arguments contradict each other.
    Usage = 2,
    /// Some of the work was done.
    Partial = 3,
    /// Its subject does not exist.
    NotFound = 4,
    /// A node or the object store refuses the credentials or the request, or a node's certificate is not trusted.
    Denied = 5,
    /// An answer or an event has not come in time.
    TimedOut = 6,
    /// Something is wrong with the cluster.
    Unhealthy = 10,
}

/// Errors for people, one per line.
#[derive(Clone, Debug)]
pub struct Failure {
    text: String,
    kind: FailureKind,
    is_wrong_port: bool,
}

impl Failure {
    /// The end of a command that has done all but these parts.
    pub fn if_partial(errors: &[String]) -> Result<(), Self> {
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Self::of_lines(errors).with_kind(FailureKind::Partial))
        }
    }

    /// A failure  of the kind `Other`.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self { text: reason.to_string(), kind: FailureKind::Other, is_wrong_port: false }
    }

    /// Several errors  of the kind `Other`. Each stays one line, whatever text a node or a store has put into it.
    pub fn of_lines(lines: &[String]) -> Self {
        Self::new(lines.iter().map(|line| printable(line)).collect::<Vec<_>>().join("\n"))
    }

    /// An error with all its causes, on one line.
    pub fn of_error(error: &(dyn Error + 'static)) -> Self {
        let chain = || std::iter::successors(Some(error), |error| (*error).source());
        let mut of_stores = chain().filter_map(|cause| cause.downcast_ref::<StoreError>());
        let is_denied = of_stores.any(|error| error.kind() == StoreErrorKind::Denied);
        let texts: Vec<String> = chain().map(ToString::to_string).collect();
        let failure = Self::new(texts.join(": ").replace('\n', " "));
        if is_denied { failure.with_kind(FailureKind::Denied) } else { failure }
    }

    /// The failure for arguments that make no sense together.
    pub fn of_usage(reason: &str) -> Self {
        Self::new(printable(reason)).with_kind(FailureKind::Usage)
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
        self.kind == FailureKind::TimedOut
    }

    /// Whether credentials or a request were refused, so that no retry helps.
    pub fn is_denied(&self) -> bool {
        self.kind == FailureKind::Denied
    }

    /// Its kind.
    pub fn kind(&self) -> FailureKind {
        self.kind
    }

    /// The same with another kind.
    pub fn with_kind(self, kind: FailureKind) -> Self {
        Self { kind, ..self }
    }

    /// Whether the subject of the command does not exist.
    pub fn is_not_found(&self) -> bool {
        self.kind == FailureKind::NotFound
    }

    /// The same with what to do about it.
    pub fn with_advice(self, advice: &str) -> Self {
        Self { text: format!("{}; {advice}", self.text.trim_end_matches('.')), ..self }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::of_error(&*error)
    }
}

impl From<ConfigErrors> for Failure {
    fn from(errors: ConfigErrors) -> Self {
        let kind = if errors.is_usage() { FailureKind::Usage } else { FailureKind::Other };
        Self::new(errors).with_kind(kind)
    }
}
