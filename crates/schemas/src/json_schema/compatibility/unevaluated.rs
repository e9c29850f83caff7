//! `unevaluatedProperties` and `unevaluatedItems`.
//!
//! The keywords beside them are compared on their own, so an object counts as open there. The reader
//! must also still list each property that the writer lists, or allow its values as unevaluated.

use std::collections::{BTreeMap, BTreeSet};

use super::findings::JsonFindings;
use super::{JsonCompared, JsonComparison};
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{JsonNodeId, JsonRule, JsonSchemaGraph, JsonUnevaluated};
use crate::{BudgetExceeded, WorkBudget};

impl JsonComparison<'_> {
    pub(super) fn compare_unevaluated(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        let reader = unevaluated_of(self.reader, reader);
        let writer = unevaluated_of(self.writer, writer);
        let mut findings = self.compare(reader.siblings, writer.siblings)?;
        let properties = self.compare_optional(reader.properties, writer.properties)?;
        findings.append(properties.below("unevaluatedProperties"));
        findings
            .append(self.compare_optional(reader.items, writer.items)?.below("unevaluatedItems"));
        let Some(remaining) = reader.properties else { return Ok(findings) };
        let still_listed = listed_properties(self.reader, reader.siblings, self.budget)?;
        for (name, schema) in listed_properties(self.writer, writer.siblings, self.budget)? {
            if !still_listed.contains_key(name) && !self.compare(remaining, schema)?.is_empty() {
                let description =
                    "the reader lacks this property, and unevaluatedProperties refuses it";
                let finding = JsonFindings::of(
                    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                    description.to_owned(),
                );
                findings.append(finding.below_key("properties", name));
            }
        }
        Ok(findings)
    }
}

fn unevaluated_of(graph: &JsonSchemaGraph, id: JsonNodeId) -> JsonUnevaluated {
    match graph[id].rule {
        JsonRule::Unevaluated(rule) => rule,
        _ => JsonUnevaluated { siblings: id, properties: None, items: None },
    }
}

/// The properties that the schemas for the same value as `start` list.
fn listed_properties<'a>(
    graph: &'a JsonSchemaGraph,
    start: JsonNodeId,
    budget: &mut WorkBudget,
) -> Result<BTreeMap<&'a str, JsonNodeId>, BudgetExceeded> {
    let mut listed = BTreeMap::new();
    let mut visited = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(id) = pending.pop() {
        budget.spend(2)?;
        match &graph[id].rule {
            _ if !visited.insert(id) => {}
            JsonRule::Object(rule) => {
                for (name, schema) in &rule.properties {
                    budget.spend(2 * text_steps(name))?;
                    listed.insert(name.as_str(), *schema);
                }
                pending.extend(rule.dependent_schemas.values());
            }
            JsonRule::Combined(combination) => pending.extend(&combination.members),
            JsonRule::Conditional(rule) => {
                pending.extend([rule.condition, rule.when_true, rule.when_false])
            }
            JsonRule::Reference(target) | JsonRule::DynamicReference { fallback: target, .. } => {
                pending.push(*target)
            }
            JsonRule::Unevaluated(rule) => pending.push(rule.siblings),
            _ => {}
        }
    }
    Ok(listed)
}
