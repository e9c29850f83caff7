//! The incompatibilities below one pair of nodes.

use std::fmt::Display;

use crate::Incompatibility;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::pointer_part;
use crate::limits::INCOMPATIBILITIES_MAX;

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
        let room = INCOMPATIBILITIES_MAX.saturating_sub(self.0.len());
        self.0.extend(other.0.into_iter().take(room));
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
