//! The finding of a compatibility check.

use std::fmt;

/// One reason why a reader's schema cannot read the data of a writer's schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incompatibility {
    /// The place in the schema.
    pub path: String,
    /// The rule as Confluent's registry names it, such as `TYPE_MISMATCH`.
    pub rule: &'static str,
    /// A sentence that names the field and the change.
    pub description: String,
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} at {}: {}", self.rule, self.path, self.description)
    }
}

/// The treatment of the properties that a JSON Schema does not list. Other formats have one policy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum CompatibilityPolicy {
    /// Data may have every property that its schema allows.
    #[default]
    Strict,
    /// Writers send only the properties that they list, and readers ignore all others.
    Lenient,
}
