//! The incompatibilities below one pair of nodes.

use std::fmt::Display;

use crate::json_schema::limits::text_steps;
use crate::json_schema::node::pointer_part;
use crate::limits::INCOMPATIBILITIES_MAX;
use crate::{CompatibilityPolicy, Incompatibility};

/// The rules about properties that one side does not list. The lenient policy drops their findings.
const RULES_OF_UNLISTED_PROPERTIES: [&str; 6] = [
    "ADDITIONAL_PROPERTIES_NARROWED",
    "ADDITIONAL_PROPERTIES_REMOVED",
    "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
];

fn is_of_unlisted_property(finding: &Incompatibility) -> bool {
    RULES_OF_UNLISTED_PROPERTIES.contains(&finding.rule)
}

/// At most [`INCOMPATIBILITIES_MAX`] findings. Their paths are relative to the pair.
#[derive(Debug, Clone, Default)]
pub struct JsonFindings(Vec<Incompatibility>);

impl JsonFindings {
    pub fn of(rule: &'static str, description: String) -> Self {
        Self(vec![Incompatibility { path: String::new(), rule, description }])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The steps for keeping a copy.
    pub fn steps(&self) -> u64 {
        let copied = |finding: &Incompatibility| {
            text_steps(&finding.path) + text_steps(&finding.description)
        };
        4 * self.0.iter().map(copied).sum::<u64>()
    }

    pub fn append(&mut self, other: Self) {
        for finding in other.0 {
            if self.0.len() < INCOMPATIBILITIES_MAX {
                self.0.push(finding);
            } else if let Some(last) = self.0.last_mut()
                && is_of_unlisted_property(last)
            {
                // A full list keeps one finding that no policy drops, if there is any.
                *last = finding;
            }
        }
    }

    /// The findings that count under a policy.
    pub fn under(mut self, policy: CompatibilityPolicy) -> Self {
        if policy == CompatibilityPolicy::Lenient {
            self.0.retain(|finding| !is_of_unlisted_property(finding));
        }
        self
    }

    /// Adds a finding about a keyword.
    pub fn add(&mut self, keyword: impl Display, rule: &'static str, description: String) {
        self.append(Self::of(rule, description).below(keyword));
    }

    /// The same findings, seen from the schema that has them at `keyword`.
    pub fn below(mut self, keyword: impl Display) -> Self {
        for finding in &mut self.0 {
            finding.path = format!("/{keyword}{}", finding.path);
        }
        self
    }

    /// The same for an entry of a keyword such as `properties`.
    pub fn below_key(self, keyword: &str, key: &str) -> Self {
        if self.is_empty() { self } else { self.below(pointer_part(key)).below(keyword) }
    }

    pub fn into_incompatibilities(mut self) -> Vec<Incompatibility> {
        for finding in &mut self.0 {
            finding.path.insert_str(0, if finding.path.is_empty() { "#/" } else { "#" });
        }
        self.0
    }
}
