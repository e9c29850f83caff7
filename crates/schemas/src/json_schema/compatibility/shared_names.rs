//! Properties that both sides list somewhere in a combination.
//!
//! The lenient policy lets any two objects with different properties match. A member whose property has changed its type
//! would thus pair with an unrelated member. So the properties of a combination are also compared by their names alone.

use std::collections::{BTreeMap, BTreeSet};

use super::findings::JsonFindings;
use super::{JsonCompared, JsonComparison, resolved};
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{JsonNodeId, JsonRule, JsonSchemaGraph};
use crate::{SchemaError, WorkBudget};

/// The schemas of each property that a node or its members list.
fn listed_properties<'g>(
    graph: &'g JsonSchemaGraph,
    node: JsonNodeId,
    budget: &mut WorkBudget,
) -> Result<BTreeMap<&'g str, Vec<JsonNodeId>>, SchemaError> {
    let mut listed: BTreeMap<&str, Vec<JsonNodeId>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let mut pending = vec![node];
    while let Some(node) = pending.pop() {
        let node = resolved(graph, node, budget)?;
        if !seen.insert(node) {
            continue;
        }
        match &graph[node].rule {
            JsonRule::Object(object) => {
                for (name, schema) in &object.properties {
                    budget.spend(text_steps(name))?;
                    listed.entry(name.as_str()).or_default().push(*schema);
                }
            }
            JsonRule::Combined(combination) => pending.extend(combination.members.iter().copied()),
            JsonRule::Unevaluated(rule) => pending.push(rule.siblings),
            _ => {}
        }
    }
    Ok(listed)
}

impl JsonComparison<'_> {
    /// If the reader lists a name, one of its schemas for that name must accept each of the writer's.
    pub(super) fn compare_shared_names(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        let rules = [&self.reader[reader].rule, &self.writer[writer].rule];
        if !rules.iter().any(|rule| matches!(rule, JsonRule::Combined(_))) {
            return Ok(JsonFindings::default());
        }
        let read = listed_properties(self.reader, reader, self.budget)?;
        for (name, written) in listed_properties(self.writer, writer, self.budget)? {
            let Some(candidates) = read.get(name) else { continue };
            for schema in written {
                let findings = self.compare_with_any(candidates, schema)?;
                if !findings.is_empty() {
                    return Ok(findings.below_key("properties", name));
                }
            }
        }
        Ok(JsonFindings::default())
    }

    /// Empty if a candidate accepts the writer's node. Candidates with the same fingerprint are tried first.
    fn compare_with_any(&mut self, candidates: &[JsonNodeId], writer: JsonNodeId) -> JsonCompared {
        self.budget.spend(1 + candidates.len() as u64 / 16)?;
        let fingerprint = self.writer[writer].fingerprint;
        let (twins, others): (Vec<JsonNodeId>, Vec<JsonNodeId>) =
            candidates.iter().partition(|node| self.reader[**node].fingerprint == fingerprint);
        let mut findings = JsonFindings::default();
        for candidate in twins.into_iter().chain(others) {
            findings = self.compare(candidate, writer)?;
            if findings.is_empty() {
                break;
            }
        }
        Ok(findings)
    }
}
