//! Whether a reader's schema accepts the data of a writer's schema.
//!
//! The verdicts and the names of the rules are those of Confluent's registry. It compares rules of
//! the same kind, so it refuses some harmless changes. It accepts four that can refuse old data:
//!
//! * A property with a `default` becomes required.
//! * `oneOf` gains a member that overlaps another.
//! * `type` is added beside the keywords of that type.
//! * An entry of `patternProperties` is added or removed.
//!
//! This check also compares the keywords that Confluent's skips: `required` without a schema for the
//! property, the schemas of `patternProperties`, `propertyNames`, `contains` and `if`. It follows
//! `unevaluated…` through combinations and references.
//!
//! A pair of nodes counts as compatible while it is being compared, which ends recursion. If it then
//! fails, the verdicts that relied on it are dropped. A pair at the limit of depth counts as
//! compatible in the same way, and is compared later from an empty stack.

mod arrays;
mod combinations;
mod findings;
mod objects;
mod scalars;
mod shared_names;
mod unevaluated;

use std::collections::BTreeMap;

use super::limits::{COMPARISON_DEPTH_MAX, REFERENCE_CHAIN_MAX};
use super::node::{JsonConditional, JsonNodeId, JsonRule, JsonSchemaGraph};
use crate::{CompatibilityPolicy, Incompatibility, SchemaError, WorkBudget};
use findings::JsonFindings;

/// A node of the reader, and the node of the writer whose values it must accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct JsonNodePair {
    reader: JsonNodeId,
    writer: JsonNodeId,
    /// Whether the two schemas have changed roles, as they do below `not`.
    is_swapped: bool,
    writer_scope: Option<JsonNodeId>,
}

enum JsonPairState {
    InProgress { is_assumed: bool },
    Compared(JsonFindings),
}

type JsonCompared = Result<JsonFindings, SchemaError>;

struct JsonComparison<'a> {
    reader: &'a JsonSchemaGraph,
    writer: &'a JsonSchemaGraph,
    is_swapped: bool,
    /// The writer's innermost node with an `unevaluated…` keyword that applies to the same value.
    writer_scope: Option<JsonNodeId>,
    states: BTreeMap<JsonNodePair, JsonPairState>,
    /// The compatible pairs, in the order of their verdicts.
    accepted: Vec<JsonNodePair>,
    /// The pairs that were reached at the limit of depth, and still count as compatible.
    deferred: Vec<JsonNodePair>,
    depth: usize,
    policy: CompatibilityPolicy,
    budget: &'a mut WorkBudget,
}

pub fn incompatibilities(
    reader: &JsonSchemaGraph,
    writer: &JsonSchemaGraph,
    policy: CompatibilityPolicy,
    budget: &mut WorkBudget,
) -> Result<Vec<Incompatibility>, SchemaError> {
    let mut comparison = JsonComparison {
        reader,
        writer,
        is_swapped: false,
        writer_scope: None,
        states: BTreeMap::new(),
        accepted: Vec::new(),
        deferred: Vec::new(),
        depth: 0,
        policy,
        budget,
    };
    loop {
        let findings = comparison.compare(JsonNodeId::ROOT, JsonNodeId::ROOT)?;
        if !findings.is_empty() || comparison.confirm_deferred()? {
            return Ok(findings.into_incompatibilities());
        }
    }
}

/// The node behind a chain of references.
fn resolved(
    graph: &JsonSchemaGraph,
    mut id: JsonNodeId,
    budget: &mut WorkBudget,
) -> Result<JsonNodeId, SchemaError> {
    for _ in 0..REFERENCE_CHAIN_MAX {
        budget.spend(1)?;
        match &graph[id].rule {
            JsonRule::Reference(target) => id = *target,
            // The root's resource is in every scope, and is the outermost.
            JsonRule::DynamicReference { fallback, overrides } => {
                id = *overrides.get(&graph[JsonNodeId::ROOT].resource).unwrap_or(fallback);
            }
            _ => return Ok(id),
        }
    }
    Err(SchemaError::limit(format!(
        "a $ref is circular, or leads through more than {REFERENCE_CHAIN_MAX} others"
    )))
}

impl JsonComparison<'_> {
    /// Compares two nodes on their own, such as those of a property.
    fn compare(&mut self, reader: JsonNodeId, writer: JsonNodeId) -> JsonCompared {
        let scope = self.writer_scope.take();
        let findings = self.compare_in_place(reader, writer);
        self.writer_scope = scope;
        findings
    }

    /// Compares two nodes that apply to the same value as the enclosing pair.
    fn compare_in_place(&mut self, reader: JsonNodeId, writer: JsonNodeId) -> JsonCompared {
        let pair = self.pair_of(reader, writer)?;
        if let Some(findings) = self.begin(pair)? {
            return Ok(findings);
        }
        let accepted_before = self.accepted.len();
        self.depth += 1;
        let mut findings = self.compare_nodes(pair.reader, pair.writer)?.under(self.policy);
        if findings.is_empty() && self.policy == CompatibilityPolicy::Lenient {
            findings = self.compare_shared_names(pair.reader, pair.writer)?;
        }
        self.depth -= 1;
        self.finish(pair, &findings, accepted_before)?;
        Ok(findings)
    }

    fn pair_of(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> Result<JsonNodePair, SchemaError> {
        Ok(JsonNodePair {
            reader: resolved(self.reader, reader, self.budget)?,
            writer: resolved(self.writer, writer, self.budget)?,
            is_swapped: self.is_swapped,
            writer_scope: self.writer_scope,
        })
    }

    /// Returns the findings of a known pair, or marks the pair as in progress.
    fn begin(&mut self, pair: JsonNodePair) -> Result<Option<JsonFindings>, SchemaError> {
        match self.states.get_mut(&pair) {
            Some(JsonPairState::InProgress { is_assumed }) => {
                *is_assumed = true;
                Ok(Some(JsonFindings::default()))
            }
            Some(JsonPairState::Compared(findings)) => {
                self.budget.spend(findings.steps())?;
                Ok(Some(findings.clone()))
            }
            None => {
                // The state stays in memory, so it costs more than a visit.
                self.budget.spend(16)?;
                self.states.insert(pair, JsonPairState::InProgress { is_assumed: false });
                if self.depth < COMPARISON_DEPTH_MAX {
                    return Ok(None);
                }
                self.deferred.push(pair);
                Ok(Some(JsonFindings::default()))
            }
        }
    }

    /// Compares the deferred pairs. If one fails, only the failures so far remain known.
    fn confirm_deferred(&mut self) -> Result<bool, SchemaError> {
        while let Some(pair) = self.deferred.pop() {
            self.states.remove(&pair);
            if pair.is_swapped {
                self.swap_roles();
            }
            self.writer_scope = pair.writer_scope;
            let is_compatible = self.compare_in_place(pair.reader, pair.writer)?.is_empty();
            self.writer_scope = None;
            if pair.is_swapped {
                self.swap_roles();
            }
            if !is_compatible {
                for assumed in self.accepted.drain(..).chain(self.deferred.drain(..)) {
                    self.states.remove(&assumed);
                }
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn finish(
        &mut self,
        pair: JsonNodePair,
        findings: &JsonFindings,
        accepted_before: usize,
    ) -> Result<(), SchemaError> {
        self.budget.spend(findings.steps())?;
        let earlier = self.states.insert(pair, JsonPairState::Compared(findings.clone()));
        if findings.is_empty() {
            self.accepted.push(pair);
        } else if matches!(earlier, Some(JsonPairState::InProgress { is_assumed: true })) {
            for dependent in self.accepted.drain(accepted_before..) {
                self.states.remove(&dependent);
            }
        }
        Ok(())
    }

    /// Whether the writer's node accepts every value of the reader's node.
    fn is_covered_by_writer(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> Result<bool, SchemaError> {
        self.swap_roles();
        let findings = self.compare(writer, reader);
        self.swap_roles();
        Ok(findings?.is_empty())
    }

    fn swap_roles(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.is_swapped = !self.is_swapped;
    }

    /// Compares the subschemas of a keyword that either side may lack.
    fn compare_optional(
        &mut self,
        reader: Option<JsonNodeId>,
        writer: Option<JsonNodeId>,
    ) -> JsonCompared {
        match (reader, writer) {
            (None, _) => Ok(JsonFindings::default()),
            (Some(reader), Some(writer)) => self.compare(reader, writer),
            (Some(_), None) => Ok(JsonFindings::of(
                "SCHEMA_ADDED",
                "the reader has a schema here, and the writer has none".to_owned(),
            )),
        }
    }

    fn compare_nodes(&mut self, reader: JsonNodeId, writer: JsonNodeId) -> JsonCompared {
        let reader_graph = self.reader;
        let writer_graph = self.writer;
        match (&reader_graph[reader].rule, &writer_graph[writer].rule) {
            (JsonRule::Anything, _) | (_, JsonRule::Nothing) => Ok(JsonFindings::default()),
            (JsonRule::Array(reader), JsonRule::Array(writer)) => {
                self.compare_arrays(reader, writer)
            }
            (JsonRule::Object(reader), JsonRule::Object(writer)) => {
                self.compare_objects(reader, writer)
            }
            (JsonRule::Not(reader), JsonRule::Not(writer)) => {
                self.compare_negations(*reader, *writer)
            }
            (JsonRule::Conditional(reader), JsonRule::Conditional(writer)) => {
                self.compare_conditionals(reader, writer)
            }
            (JsonRule::Unevaluated(_), _) | (_, JsonRule::Unevaluated(_)) => {
                self.compare_unevaluated(reader, writer)
            }
            (JsonRule::Combined(reader), JsonRule::Combined(writer)) => {
                self.compare_combinations(reader, writer)
            }
            (JsonRule::Combined(_), _) | (_, JsonRule::Combined(_)) => {
                self.compare_with_members(reader, writer)
            }
            _ => self.compare_leaves(reader, writer),
        }
    }

    fn compare_negations(&mut self, reader: JsonNodeId, writer: JsonNodeId) -> JsonCompared {
        if self.is_covered_by_writer(reader, writer)? {
            return Ok(JsonFindings::default());
        }
        let description = "the reader excludes values that the writer allows".to_owned();
        Ok(JsonFindings::of("NOT_TYPE_EXTENDED", description).below("not"))
    }

    fn compare_conditionals(
        &mut self,
        reader: &JsonConditional,
        writer: &JsonConditional,
    ) -> JsonCompared {
        let is_same_condition = self.compare(reader.condition, writer.condition)?.is_empty()
            && self.is_covered_by_writer(reader.condition, writer.condition)?;
        if !is_same_condition {
            let description = "the reader and the writer have different conditions".to_owned();
            return Ok(JsonFindings::of("TYPE_CHANGED", description).below("if"));
        }
        let mut findings = self.compare_in_place(reader.when_true, writer.when_true)?.below("then");
        findings.append(self.compare_in_place(reader.when_false, writer.when_false)?.below("else"));
        Ok(findings)
    }
}
