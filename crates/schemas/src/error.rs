//! The errors of schemas and of payloads.

use crate::BudgetExceeded;
use crate::json::JsonSyntaxError;

/// A schema is invalid, or it exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SchemaError {
    message: String,
    is_limit: bool,
    is_tolerated: bool,
}

impl SchemaError {
    /// The schema breaks a rule of its format.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_limit: false, is_tolerated: false }
    }

    /// The schema exceeds a limit of size, depth or work.
    pub fn limit(message: impl Into<String>) -> Self {
        Self { message: message.into(), is_limit: true, is_tolerated: false }
    }

    /// True if a limit of size, depth or work is the cause.
    pub fn is_limit(&self) -> bool {
        self.is_limit
    }

    /// True if another registry may hold the schema: it has no such limit, or has not always checked the rule.
    pub fn is_tolerated_elsewhere(&self) -> bool {
        self.is_limit || self.is_tolerated
    }

    /// Marks a rule that other registries have not always checked.
    pub(crate) fn tolerated_elsewhere(self) -> Self {
        Self { is_tolerated: true, ..self }
    }

    /// Puts `place` and a colon before the message.
    pub fn within(self, place: impl std::fmt::Display) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }
}

impl From<BudgetExceeded> for SchemaError {
    fn from(_: BudgetExceeded) -> Self {
        Self::limit("the schema takes too much work to process; simplify it or split it")
    }
}

impl From<JsonSyntaxError> for SchemaError {
    fn from(error: JsonSyntaxError) -> Self {
        Self { message: error.to_string(), is_limit: error.is_limit(), is_tolerated: false }
    }
}

/// A payload does not fit its schema. The message has the path of the field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PayloadError {
    message: String,
}

impl PayloadError {
    /// An error with this message.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into() }
    }
}

impl From<BudgetExceeded> for PayloadError {
    fn from(_: BudgetExceeded) -> Self {
        Self::new("the payload takes too much work for its size")
    }
}

impl From<JsonSyntaxError> for PayloadError {
    fn from(error: JsonSyntaxError) -> Self {
        Self::new(error.to_string())
    }
}
