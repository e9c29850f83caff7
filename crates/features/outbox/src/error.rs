//! The one error of the relay.

use ottla_library::ErrorKind;

pub(crate) type OutboxResult<T> = Result<T, OutboxError>;

/// The reaction that an error asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutboxErrorKind {
    /// An option is invalid.
    Usage,
    /// The database or the cluster does not answer now. A new session may succeed.
    Transient,
    /// The stored position is not the one that the relay knows, as after a restore. The source must be opened again.
    Stale,
    /// A login or a right is refused.
    Denied,
    /// Another relay has opened the source, or it is deleted.
    Fenced,
    /// A person must act.
    Fault,
}

/// A failure: what, where, and what to do. It has a line for each fault, and never the password.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct OutboxError {
    kind: OutboxErrorKind,
    message: String,
    /// The SQLSTATE of an error that PostgreSQL has sent.
    sql_state: Option<String>,
}

impl OutboxError {
    /// Its kind.
    pub fn kind(&self) -> OutboxErrorKind {
        self.kind
    }

    pub(crate) fn new(kind: OutboxErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), sql_state: None }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(OutboxErrorKind::Usage, message)
    }

    pub(crate) fn transient(message: impl Into<String>) -> Self {
        Self::new(OutboxErrorKind::Transient, message)
    }

    pub(crate) fn denied(message: impl Into<String>) -> Self {
        Self::new(OutboxErrorKind::Denied, message)
    }

    pub(crate) fn fault(message: impl Into<String>) -> Self {
        Self::new(OutboxErrorKind::Fault, message)
    }

    /// The server has sent bytes that its protocol does not allow.
    pub(crate) fn malformed(part: &str) -> Self {
        Self::fault(format!(
            "the database has sent an invalid {part}; connect to PostgreSQL itself, without a pooler"
        ))
    }

    /// An error that PostgreSQL has sent.
    pub(crate) fn of_server(sql_state: &str, message: String) -> Self {
        let kind = match sql_state {
            // A violation of the protocol, no free slot, and a dropped database.
            "08P01" | "53400" | "57P04" => OutboxErrorKind::Fault,
            // A slot in use, and a lock timeout.
            "55006" | "55P03" => OutboxErrorKind::Transient,
            "42501" => OutboxErrorKind::Denied,
            _ => match sql_state.get(..2) {
                // Connections, deadlocks, resources and shutdowns.
                Some("08" | "40" | "53" | "57") => OutboxErrorKind::Transient,
                Some("28") => OutboxErrorKind::Denied,
                _ => OutboxErrorKind::Fault,
            },
        };
        Self { kind, message, sql_state: Some(sql_state.to_owned()) }
    }

    pub(crate) fn sql_state(&self) -> &str {
        self.sql_state.as_deref().unwrap_or_default()
    }

    /// Both errors, each on its lines.
    pub(crate) fn followed_by(self, other: &Self) -> Self {
        Self { message: format!("{self}\n{other}"), ..self }
    }

    pub(crate) fn with_advice(self, advice: &str) -> Self {
        Self { message: format!("{}; {advice}", self.message.trim_end_matches('.')), ..self }
    }
}

impl From<ottla_library::Error> for OutboxError {
    fn from(error: ottla_library::Error) -> Self {
        let of_kind = |kind| Self::new(kind, error.to_string());
        match error.kind() {
            ErrorKind::Unavailable => of_kind(OutboxErrorKind::Transient),
            // The library's message has the position as bytes, which say nothing to a person.
            ErrorKind::Conflict => Self::new(
                OutboxErrorKind::Stale,
                "the stored position has changed, by a late commit or a restore of Ottla",
            ),
            ErrorKind::Denied => of_kind(OutboxErrorKind::Denied),
            ErrorKind::Fenced => of_kind(OutboxErrorKind::Fenced),
            _ => of_kind(OutboxErrorKind::Fault),
        }
    }
}
