//! The keywords that evaluate the members of one value, across the subschemas that apply to it.

use std::collections::BTreeSet;

use crate::json_schema::compatibility::resolved;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{
    JsonCombination, JsonCombinator, JsonContentModel, JsonNodeId, JsonRule, JsonSchemaGraph,
    JsonUnevaluated,
};
use crate::json_schema::pattern::{JsonPattern, PatternDialect};
use crate::{BudgetExceeded, SchemaError, WorkBudget};

/// The type of a value that has members.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JsonContainer {
    Object,
    Array,
}

/// The members of a value that a keyword applies to.
#[derive(Clone, Copy)]
pub enum JsonMember<'a> {
    Named(&'a str),
    Matching(&'a JsonPattern),
    At(usize),
    /// The items that fit the schema of `contains`.
    Contained,
    /// The members that the other keywords of its schema leave.
    Remaining,
}

/// A keyword that evaluates members, and the schema that these then fit.
#[derive(Clone, Copy)]
pub struct JsonEvaluator<'a> {
    pub member: JsonMember<'a>,
    pub schema: JsonNodeId,
}

/// The subschemas that a walk follows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JsonReach {
    /// Those that hold for every object or array that fits.
    Certain,
    /// Also the alternatives and the conditional ones.
    Possible,
}

impl JsonContainer {
    pub fn unevaluated(self, rule: &JsonUnevaluated) -> Option<JsonNodeId> {
        if self == Self::Object { rule.properties } else { rule.items }
    }

    /// Whether the rule refuses every value of this type.
    pub fn is_excluded_by(self, rule: &JsonRule) -> bool {
        match rule {
            JsonRule::Nothing | JsonRule::Null | JsonRule::Boolean => true,
            JsonRule::String(rule) => rule.is_typed,
            JsonRule::Number(rule) => rule.is_typed,
            JsonRule::Array(rule) => rule.is_typed && self != Self::Array,
            JsonRule::Object(rule) => rule.is_typed && self != Self::Object,
            _ => false,
        }
    }

    /// The evaluators of one rule, without those of its subschemas.
    pub fn evaluators<'a>(
        self,
        rule: &'a JsonRule,
        budget: &mut WorkBudget,
    ) -> Result<Vec<JsonEvaluator<'a>>, BudgetExceeded> {
        let mut found = Vec::new();
        let mut add = |member, schema| found.push(JsonEvaluator { member, schema });
        match rule {
            JsonRule::Object(rule) if self == Self::Object => {
                rule.properties.iter().for_each(|(name, id)| add(JsonMember::Named(name), *id));
                for property in &rule.pattern_properties {
                    add(JsonMember::Matching(&property.pattern), property.schema);
                }
            }
            JsonRule::Array(rule) if self == Self::Array => {
                for (position, schema) in rule.tuple.iter().flatten().enumerate() {
                    add(JsonMember::At(position), *schema);
                }
                if let Some(contains) = rule.contains.filter(|contains| contains.evaluates) {
                    add(JsonMember::Contained, contains.schema);
                }
            }
            _ => {}
        }
        self.remaining(rule).into_iter().for_each(|schema| add(JsonMember::Remaining, schema));
        budget.spend(1 + found.len() as u64)?;
        Ok(found)
    }

    /// The schema of the members that a rule does not list, if the rule evaluates them.
    pub fn remaining(self, rule: &JsonRule) -> Option<JsonNodeId> {
        match rule {
            JsonRule::Object(rule) if self == Self::Object => {
                rule.has_additional.then(|| schema_of(rule.additional))
            }
            JsonRule::Array(rule) if self == Self::Array => {
                let has_further = rule.tuple.is_some() && rule.has_additional;
                rule.items.or(has_further.then(|| schema_of(rule.additional)))
            }
            JsonRule::Unevaluated(rule) => self.unevaluated(rule),
            _ => None,
        }
    }
}

/// The schemas by which a rule lists all of these members, by name, pattern or position.
pub fn schemas_listing(
    rule: &JsonRule,
    member: JsonMember<'_>,
    budget: &mut WorkBudget,
) -> Result<Vec<JsonNodeId>, BudgetExceeded> {
    budget.spend(1)?;
    let mut schemas = Vec::new();
    match (rule, member) {
        (JsonRule::Object(rule), JsonMember::Named(name)) => {
            budget.spend(text_steps(name))?;
            schemas.extend(rule.properties.get(name));
            for property in &rule.pattern_properties {
                if property.pattern.is_match(name, PatternDialect::EcmaScript, budget)? {
                    schemas.push(property.schema);
                }
            }
        }
        (JsonRule::Object(rule), JsonMember::Matching(pattern)) => {
            budget.spend(rule.pattern_properties.len() as u64 * text_steps(&pattern.source))?;
            let properties = rule.pattern_properties.iter();
            let equal = properties.filter(|property| property.pattern.source == pattern.source);
            schemas.extend(equal.map(|property| property.schema));
        }
        (JsonRule::Array(rule), JsonMember::At(position)) => {
            schemas.extend(rule.tuple.as_ref().and_then(|tuple| tuple.get(position)));
        }
        _ => {}
    }
    Ok(schemas)
}

pub fn schema_of(model: JsonContentModel) -> JsonNodeId {
    match model {
        JsonContentModel::Open => JsonNodeId::ANYTHING,
        JsonContentModel::Closed => JsonNodeId::NOTHING,
        JsonContentModel::PartiallyOpen(schema) => schema,
    }
}

/// Whether all members that can apply to a value hold. A list of types has one for each type.
pub fn is_unconditional(combination: &JsonCombination) -> bool {
    combination.combinator == JsonCombinator::All || !combination.is_written
}

/// `start` and the subschemas that apply to the same value, behind their references.
pub fn in_place(
    graph: &JsonSchemaGraph,
    start: JsonNodeId,
    reach: JsonReach,
    budget: &mut WorkBudget,
) -> Result<Vec<JsonNodeId>, SchemaError> {
    let is_possible = reach == JsonReach::Possible;
    walk(graph, start, budget, |rule| match rule {
        JsonRule::Unevaluated(rule) => vec![rule.siblings],
        JsonRule::Combined(rule) if is_possible || is_unconditional(rule) => rule.members.clone(),
        JsonRule::Conditional(rule) if is_possible => {
            vec![rule.condition, rule.when_true, rule.when_false]
        }
        JsonRule::Object(rule) if is_possible => rule.dependent_schemas.values().copied().collect(),
        _ => Vec::new(),
    })
}

/// The conditions of which `start` is the conjunction.
pub fn conjuncts(
    graph: &JsonSchemaGraph,
    start: JsonNodeId,
    budget: &mut WorkBudget,
) -> Result<Vec<JsonNodeId>, SchemaError> {
    let members = |rule: &JsonRule| match rule {
        JsonRule::Combined(rule) if rule.combinator == JsonCombinator::All => rule.members.clone(),
        _ => Vec::new(),
    };
    let mut nodes = walk(graph, start, budget, members)?;
    nodes.retain(|id| members(&graph[*id].rule).is_empty());
    Ok(nodes)
}

fn walk(
    graph: &JsonSchemaGraph,
    start: JsonNodeId,
    budget: &mut WorkBudget,
    children: impl Fn(&JsonRule) -> Vec<JsonNodeId>,
) -> Result<Vec<JsonNodeId>, SchemaError> {
    let mut visited = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(id) = pending.pop() {
        let id = resolved(graph, id, budget)?;
        if visited.insert(id) {
            pending.extend(children(&graph[id].rule));
        }
    }
    Ok(visited.into_iter().collect())
}
