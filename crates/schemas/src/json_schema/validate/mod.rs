//! The validation of a value. Every visit of a node costs a step, so alternatives that multiply
//! through references end with the budget.
//!
//! A value is first checked by the specification. If it does not fit, and Confluent's serializers
//! may judge it differently, it is checked again in their way. One fit suffices.

mod containers;
mod formats;
mod logic;
mod recursion;
mod scalars;

use std::collections::BTreeMap;

use super::identity::identity_of;
use super::limits::VALIDATION_DEPTH_MAX;
use super::node::{JsonNodeId, JsonResourceId, JsonRule, JsonSchemaGraph, pointer_part};
use super::pattern::PatternDialect;
use crate::json::{self, JsonValue};
use crate::{BudgetExceeded, PayloadError, WorkBudget};
use recursion::{JsonTrial, JsonTrialOutcome};

/// The allowed values that a message lists.
const LISTED_VALUES_MAX: usize = 8;

/// The reason why a validation ends early.
enum JsonRejection {
    /// The value does not fit. A trial needs no explanation.
    Mismatch(Option<Box<JsonMismatch>>),
    /// No verdict is possible, so no alternative or negation can make the value fit.
    Undecided(Box<PayloadError>),
}

struct JsonMismatch {
    /// The keys and indexes that lead to the value, the innermost first.
    reversed_path: Vec<String>,
    reason: String,
}

type JsonVerdict = Result<(), JsonRejection>;

impl From<BudgetExceeded> for JsonRejection {
    fn from(exceeded: BudgetExceeded) -> Self {
        Self::Undecided(Box::new(exceeded.into()))
    }
}

impl JsonRejection {
    fn undecided(reason: String) -> Self {
        Self::Undecided(Box::new(PayloadError::new(reason)))
    }

    /// The same rejection, seen from the container of the value.
    fn below(mut self, key: impl std::fmt::Display) -> Self {
        if let Self::Mismatch(Some(mismatch)) = &mut self {
            mismatch.reversed_path.push(pointer_part(&key.to_string()));
        }
        self
    }
}

/// The positions of the members of one value that a schema has evaluated.
#[derive(Clone, Default)]
struct EvaluatedMembers {
    /// One bit for each member. It is empty if no `unevaluated` keyword asks.
    words: Vec<u64>,
}

impl EvaluatedMembers {
    fn tracking(members: usize) -> Self {
        Self { words: vec![0; members.div_ceil(64)] }
    }

    fn is_tracking(&self) -> bool {
        !self.words.is_empty()
    }

    fn insert(&mut self, position: usize) {
        if let Some(word) = self.words.get_mut(position / 64) {
            *word |= 1 << (position % 64);
        }
    }

    fn contains(&self, position: usize) -> bool {
        self.words.get(position / 64).is_some_and(|word| word >> (position % 64) & 1 == 1)
    }
}

struct JsonValidator<'a> {
    graph: &'a JsonSchemaGraph,
    budget: &'a mut WorkBudget,
    /// The resource of each node that is being checked, the outermost first.
    scope: Vec<JsonResourceId>,
    /// Whether a mismatch only selects among alternatives.
    is_trial: bool,
    dialect: PatternDialect,
    /// Whether the check has met a keyword that the dialects may judge differently.
    is_ambiguous: bool,
    checks_formats: bool,
    /// Whether a fit has relied on a format that cannot be checked.
    has_unknown_format: bool,
    trials: BTreeMap<JsonTrial, JsonTrialOutcome>,
    /// Whether a verdict may have depended on `scope`. It is then not remembered.
    has_dynamic_reference: bool,
}

pub fn validate(
    graph: &JsonSchemaGraph,
    value: &JsonValue,
    budget: &WorkBudget,
) -> Result<(), PayloadError> {
    let mut verdict = Ok(());
    for dialect in [PatternDialect::EcmaScript, PatternDialect::Java] {
        let mut validator = JsonValidator {
            graph,
            budget: &mut budget.clone(),
            scope: Vec::new(),
            is_trial: false,
            dialect,
            is_ambiguous: false,
            checks_formats: false,
            has_unknown_format: false,
            trials: BTreeMap::new(),
            has_dynamic_reference: false,
        };
        verdict = validator.check_alone(JsonNodeId::ROOT, value);
        if !validator.is_ambiguous || !matches!(verdict, Err(JsonRejection::Mismatch(_))) {
            break;
        }
    }
    match verdict {
        Ok(()) => Ok(()),
        Err(JsonRejection::Undecided(error)) => Err(*error),
        Err(JsonRejection::Mismatch(mismatch)) => {
            let mismatch = mismatch.expect("only a trial omits the explanation");
            let path: String =
                mismatch.reversed_path.iter().rev().flat_map(|part| ["/", part]).collect();
            Err(PayloadError::new(format!("#{path}: {}", mismatch.reason)))
        }
    }
}

impl JsonValidator<'_> {
    /// Checks a value whose evaluated members nobody asks for.
    fn check_alone(&mut self, id: JsonNodeId, value: &JsonValue) -> JsonVerdict {
        self.check(id, value, &mut EvaluatedMembers::default())
    }

    fn check(
        &mut self,
        id: JsonNodeId,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        self.budget.spend(1)?;
        if self.scope.len() >= VALIDATION_DEPTH_MAX {
            return Err(too_deep());
        }
        let node = &self.graph[id];
        if let Some(format) = node.format {
            self.check_format(format, value)?;
        }
        self.scope.push(node.resource);
        let verdict = self.check_rule(&node.rule, value, evaluated);
        self.scope.pop();
        verdict
    }

    fn check_rule(
        &mut self,
        rule: &JsonRule,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        match (rule, value) {
            (JsonRule::Array(rule), JsonValue::Array(items)) => {
                self.check_array(rule, items, evaluated)
            }
            (JsonRule::Object(rule), JsonValue::Object(object)) => {
                self.check_members(rule, object, evaluated)?;
                self.check_dependent_schemas(rule, value, evaluated)
            }
            (JsonRule::Combined(combination), _) => {
                self.check_combination(combination, value, evaluated)
            }
            (JsonRule::Not(negated), _) => self.check_negation(*negated, value),
            (JsonRule::Conditional(rule), _) => self.check_conditional(rule, value, evaluated),
            (JsonRule::Unevaluated(rule), _) => self.check_unevaluated(rule, value, evaluated),
            (JsonRule::Reference(target), _) => self.check_reference(*target, value, evaluated),
            (JsonRule::DynamicReference { fallback, overrides }, _) => {
                self.has_dynamic_reference = true;
                self.budget.spend(self.scope.len() as u64)?;
                let outermost = self.scope.iter().find_map(|resource| overrides.get(resource));
                self.check(*outermost.unwrap_or(fallback), value, evaluated)
            }
            _ => self.check_leaf(rule, value),
        }
    }

    /// Checks a rule that leads to no other node.
    fn check_leaf(&mut self, rule: &JsonRule, value: &JsonValue) -> JsonVerdict {
        match (rule, value) {
            (JsonRule::String(rule), JsonValue::String(text)) => self.check_string(rule, text),
            (JsonRule::Number(rule), JsonValue::Number(number)) => self.check_number(rule, number),
            (JsonRule::Nothing, _) => {
                self.mismatch(|| "the schema allows no value here".to_owned())
            }
            (JsonRule::Flawed { message, .. }, _) => {
                Err(JsonRejection::undecided(format!("the schema is invalid at {message}")))
            }
            (JsonRule::Values { identities, .. }, _) => {
                let identity = identity_of(value, self.budget)?;
                self.require(identities.contains(&identity), || {
                    let listed = identities.iter().take(LISTED_VALUES_MAX);
                    let listed: Vec<String> =
                        listed.map(|allowed| json::excerpt(allowed)).collect();
                    let more = if identities.len() > listed.len() { ", ..." } else { "" };
                    format!(
                        "{} is not among the allowed values: {}{more}",
                        json::excerpt(&identity),
                        listed.join(", ")
                    )
                })
            }
            _ => self.require(admits_type(rule, value), || {
                format!("expected {}, found {}", rule.kind(), value.type_name())
            }),
        }
    }

    fn mismatch(&self, explain: impl FnOnce() -> String) -> JsonVerdict {
        let explained = || Box::new(JsonMismatch { reversed_path: Vec::new(), reason: explain() });
        Err(JsonRejection::Mismatch((!self.is_trial).then(explained)))
    }

    fn require(&self, holds: bool, explain: impl FnOnce() -> String) -> JsonVerdict {
        if holds { Ok(()) } else { self.mismatch(explain) }
    }

    /// Whether the value fits. Only a schema that fits adds to `evaluated`.
    fn fits(
        &mut self,
        id: JsonNodeId,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> Result<bool, JsonRejection> {
        self.budget.spend(evaluated.words.len() as u64)?;
        let mut tentative = evaluated.clone();
        let was_trial = std::mem::replace(&mut self.is_trial, true);
        let verdict = self.check(id, value, &mut tentative);
        self.is_trial = was_trial;
        match verdict {
            Ok(()) => *evaluated = tentative,
            Err(JsonRejection::Mismatch(_)) => return Ok(false),
            Err(undecided) => return Err(undecided),
        }
        Ok(true)
    }
}

/// False if the rule refuses every value of this type.
fn admits_type(rule: &JsonRule, value: &JsonValue) -> bool {
    match rule {
        JsonRule::Null => value.is_null(),
        JsonRule::Boolean => value.as_bool().is_some(),
        JsonRule::String(rule) => !rule.is_typed || value.as_str().is_some(),
        JsonRule::Number(rule) => !rule.is_typed || value.as_number().is_some(),
        JsonRule::Array(rule) => !rule.is_typed || value.as_array().is_some(),
        JsonRule::Object(rule) => !rule.is_typed || value.as_object().is_some(),
        _ => true,
    }
}

fn too_deep() -> JsonRejection {
    JsonRejection::undecided(format!(
        "the value leads through more than {VALIDATION_DEPTH_MAX} nested subschemas; it is too deep, or a $ref is circular"
    ))
}
