//! Whether the reader's `unevaluated…` keyword accepts the members of the writer's values.
//!
//! The check walks the writer's subschemas. Beside each, it knows subschemas of the reader that then
//! hold. A member of the writer must be evaluated by one of these, or fit the reader's keyword.

use std::collections::BTreeSet;

use super::evaluators::{
    JsonContainer, JsonEvaluator, JsonMember, JsonReach, in_place, is_unconditional,
    schemas_listing,
};
use crate::SchemaError;
use crate::json_schema::compatibility::findings::JsonFindings;
use crate::json_schema::compatibility::objects::{JsonMemberRules, PROPERTY_RULES};
use crate::json_schema::compatibility::{JsonCompared, JsonComparison, arrays, resolved};
use crate::json_schema::limits::{COVERAGE_DEPTH_MAX, SCANNED_NODES_PER_STEP, text_steps};
use crate::json_schema::node::{JsonCombinator, JsonConditional, JsonNodeId, JsonRule};

/// One keyword of the reader, during the walk through the writer's subschemas.
struct JsonCoverage<'c, 'a> {
    comparison: &'c mut JsonComparison<'a>,
    container: JsonContainer,
    /// The schema of the reader's keyword.
    remaining: JsonNodeId,
    /// The reader's subschemas that hold for the values under consideration.
    holding: Vec<JsonNodeId>,
    /// The properties that the reader evaluates in every object.
    listed: BTreeSet<&'a str>,
    /// The writer's subschemas that the walk is inside.
    path: Vec<JsonNodeId>,
}

impl JsonComparison<'_> {
    /// `remaining` is the schema of the reader's keyword, and `siblings` are the keywords beside it.
    pub(super) fn compare_coverage(
        &mut self,
        container: JsonContainer,
        remaining: JsonNodeId,
        siblings: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        if self.compare(remaining, JsonNodeId::ANYTHING)?.is_empty() {
            return Ok(JsonFindings::default());
        }
        let holding = in_place(self.reader, siblings, JsonReach::Certain, self.budget)?;
        let mut listed = BTreeSet::new();
        let reader = self.reader;
        for id in &holding {
            for evaluator in container.evaluators(&reader[*id].rule, self.budget)? {
                if let JsonMember::Named(name) = evaluator.member {
                    self.budget.spend(text_steps(name))?;
                    listed.insert(name);
                }
            }
        }
        JsonCoverage { comparison: self, container, remaining, holding, listed, path: Vec::new() }
            .check(writer, false)
    }
}

impl JsonCoverage<'_, '_> {
    /// Checks the members that `writer` evaluates. Unless `is_bounded`, which says that another
    /// subschema of the writer answers for them, it also checks all other members.
    fn check(&mut self, writer: JsonNodeId, is_bounded: bool) -> JsonCompared {
        let graph = self.comparison.writer;
        let writer = resolved(graph, writer, self.comparison.budget)?;
        self.comparison
            .budget
            .spend(1 + (self.holding.len() + self.path.len()) as u64 / SCANNED_NODES_PER_STEP)?;
        let reader = self.comparison.reader;
        let evaluates_all = |id: &JsonNodeId| self.container.remaining(&reader[*id].rule).is_some();
        if self.container.is_excluded_by(&graph[writer].rule)
            || self.holding.iter().any(evaluates_all)
            || self.path.contains(&writer)
        {
            return Ok(JsonFindings::default());
        }
        if self.path.len() >= COVERAGE_DEPTH_MAX {
            return Err(SchemaError::limit(format!(
                "more than {COVERAGE_DEPTH_MAX} nested subschemas apply to a value with unevaluated members"
            )));
        }
        self.path.push(writer);
        // The walk shares the stack with the comparisons that it starts.
        self.comparison.depth += 2;
        let findings = self.check_rule(writer, is_bounded);
        self.comparison.depth -= 2;
        self.path.pop();
        findings
    }

    fn check_rule(&mut self, writer: JsonNodeId, is_bounded: bool) -> JsonCompared {
        let graph = self.comparison.writer;
        let rule = &graph[writer].rule;
        let mut findings = JsonFindings::default();
        match rule {
            JsonRule::Combined(combination) if !is_unconditional(combination) => {
                for member in &combination.members {
                    findings.append(self.check_alternative(*member, is_bounded)?);
                }
                return Ok(findings);
            }
            JsonRule::Combined(combination) => {
                let mut has_bound = is_bounded;
                for member in &combination.members {
                    has_bound |= combination.combinator == JsonCombinator::All
                        && self.evaluates_all(*member)?;
                }
                for member in &combination.members {
                    findings.append(self.check(*member, has_bound)?);
                }
                if !combination.members.is_empty() {
                    return Ok(findings);
                }
            }
            JsonRule::Unevaluated(inner) => {
                let has_bound = is_bounded || self.container.unevaluated(inner).is_some();
                findings = self.check(inner.siblings, has_bound)?;
                findings.append(self.check_own(writer, true)?);
                return Ok(findings);
            }
            JsonRule::Conditional(conditional) => findings = self.check_conditional(conditional)?,
            JsonRule::Object(object) if self.container == JsonContainer::Object => {
                for (trigger, schema) in &object.dependent_schemas {
                    findings.append(self.check_dependent(trigger, *schema)?);
                }
            }
            _ => {}
        }
        findings.append(self.check_own(writer, is_bounded)?);
        Ok(findings)
    }

    /// Whether a subschema of the writer certainly evaluates every member.
    fn evaluates_all(&mut self, writer: JsonNodeId) -> Result<bool, SchemaError> {
        let graph = self.comparison.writer;
        let certain = in_place(graph, writer, JsonReach::Certain, self.comparison.budget)?;
        Ok(certain.iter().any(|id| self.container.remaining(&graph[*id].rule).is_some()))
    }

    /// Checks the evaluators of one rule. An alternative of the reader may hold whenever it does.
    fn check_own(&mut self, writer: JsonNodeId, is_bounded: bool) -> JsonCompared {
        let attempt = |this: &mut Self| this.check_evaluators(writer, is_bounded);
        self.with_counterparts(writer, attempt)
    }

    fn check_alternative(&mut self, writer: JsonNodeId, is_bounded: bool) -> JsonCompared {
        self.with_counterparts(writer, |this| this.check(writer, is_bounded))
    }

    /// Runs a check, with the knowledge of the reader's alternatives that accept all of `writer`.
    fn with_counterparts(
        &mut self,
        writer: JsonNodeId,
        attempt: impl Fn(&mut Self) -> JsonCompared,
    ) -> JsonCompared {
        let reader = self.comparison.reader;
        let fingerprint = self.comparison.writer[writer].fingerprint;
        let mut candidates = Vec::new();
        for id in &self.holding {
            if let JsonRule::Combined(combination) = &reader[*id].rule
                && !is_unconditional(combination)
            {
                self.comparison
                    .budget
                    .spend(1 + combination.members.len() as u64 / SCANNED_NODES_PER_STEP)?;
                candidates.extend(&combination.members);
            }
        }
        let (twins, others): (Vec<JsonNodeId>, Vec<JsonNodeId>) =
            candidates.into_iter().partition(|id| reader[*id].fingerprint == fingerprint);
        let known = self.holding.len();
        self.assume_accepting(&twins, writer)?;
        let mut findings = attempt(self)?;
        if !findings.is_empty() && self.assume_accepting(&others, writer)? {
            findings = attempt(self)?;
        }
        self.holding.truncate(known);
        Ok(findings)
    }

    /// Adds the candidates that accept all of `writer` to `holding`. Returns whether there is one.
    fn assume_accepting(
        &mut self,
        candidates: &[JsonNodeId],
        writer: JsonNodeId,
    ) -> Result<bool, SchemaError> {
        let known = self.holding.len();
        for candidate in candidates {
            if self.comparison.compare_in_place(*candidate, writer)?.is_empty() {
                self.assume(*candidate)?;
            }
        }
        Ok(self.holding.len() > known)
    }

    fn assume(&mut self, reader: JsonNodeId) -> Result<(), SchemaError> {
        let JsonComparison { reader: graph, budget, .. } = self.comparison;
        for id in in_place(graph, reader, JsonReach::Certain, budget)? {
            budget.spend(self.holding.len() as u64 / SCANNED_NODES_PER_STEP)?;
            if !self.holding.contains(&id) {
                self.holding.push(id);
            }
        }
        Ok(())
    }

    /// Checks subschemas of the writer that hold exactly when these of the reader do.
    fn check_assuming(&mut self, read: &[JsonNodeId], written: &[JsonNodeId]) -> JsonCompared {
        let known = self.holding.len();
        read.iter().try_for_each(|id| self.assume(*id))?;
        let mut findings = JsonFindings::default();
        for id in written {
            findings.append(self.check(*id, true)?);
        }
        self.holding.truncate(known);
        Ok(findings)
    }

    /// Tries the reader's conditions of the same text first, and then all.
    fn check_conditional(&mut self, written: &JsonConditional) -> JsonCompared {
        let fingerprint = self.comparison.writer[written.condition].fingerprint;
        let findings = self.check_branches(written, Some(fingerprint))?;
        if findings.is_empty() { Ok(findings) } else { self.check_branches(written, None) }
    }

    fn check_branches(
        &mut self,
        written: &JsonConditional,
        fingerprint: Option<u64>,
    ) -> JsonCompared {
        let reader = self.comparison.reader;
        let mut when_true = Vec::new();
        let mut when_false = Vec::new();
        for id in &self.holding {
            let JsonRule::Conditional(read) = &reader[*id].rule else { continue };
            if fingerprint.is_some_and(|wanted| reader[read.condition].fingerprint != wanted) {
                continue;
            }
            if self.comparison.compare(read.condition, written.condition)?.is_empty() {
                when_true.extend([read.condition, read.when_true]);
            }
            if self.comparison.is_covered_by_writer(read.condition, written.condition)? {
                when_false.push(read.when_false);
            }
        }
        let mut findings =
            self.check_assuming(&when_true, &[written.condition, written.when_true])?;
        findings.append(self.check_assuming(&when_false, &[written.when_false])?);
        Ok(findings)
    }

    fn check_dependent(&mut self, trigger: &str, written: JsonNodeId) -> JsonCompared {
        let reader = self.comparison.reader;
        let of_trigger = |id: &JsonNodeId| match &reader[*id].rule {
            JsonRule::Object(rule) => rule.dependent_schemas.get(trigger).copied(),
            _ => None,
        };
        let read: Vec<_> = self.holding.iter().filter_map(of_trigger).collect();
        self.check_assuming(&read, &[written])
    }

    fn check_evaluators(&mut self, writer: JsonNodeId, is_bounded: bool) -> JsonCompared {
        let rule = &self.comparison.writer[writer].rule;
        let mut findings = JsonFindings::default();
        for evaluator in self.container.evaluators(rule, self.comparison.budget)? {
            if !self.is_evaluated(evaluator)? {
                let refusals = self.comparison.compare(self.remaining, evaluator.schema)?;
                findings.append(self.explain(evaluator.member, refusals));
            }
        }
        let any_other =
            JsonEvaluator { member: JsonMember::Remaining, schema: JsonNodeId::ANYTHING };
        if !is_bounded
            && self.container.remaining(rule).is_none()
            && !self.is_evaluated(any_other)?
        {
            let description = "the reader has a schema here, and the writer has none".to_owned();
            findings.add(self.keyword(), "SCHEMA_ADDED", description);
        }
        Ok(findings)
    }

    /// Whether the reader evaluates all members of a writer's evaluator.
    fn is_evaluated(&mut self, written: JsonEvaluator<'_>) -> Result<bool, SchemaError> {
        if let JsonMember::Named(name) = written.member {
            self.comparison.budget.spend(text_steps(name))?;
            if self.listed.contains(name) {
                return Ok(true);
            }
        }
        let reader = self.comparison.reader;
        // The subschemas that were assumed last are the likeliest.
        for id in self.holding.iter().rev() {
            let rule = &reader[*id].rule;
            if self.container.remaining(rule).is_some()
                || !schemas_listing(rule, written.member, self.comparison.budget)?.is_empty()
            {
                return Ok(true);
            }
            if let JsonRule::Array(rule) = rule
                && self.container == JsonContainer::Array
                && let Some(contains) = rule.contains.filter(|contains| contains.evaluates)
                && self.comparison.compare(contains.schema, written.schema)?.is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn keyword(&self) -> &'static str {
        match self.container {
            JsonContainer::Object => "unevaluatedProperties",
            JsonContainer::Array => "unevaluatedItems",
        }
    }

    /// The findings about members for which the reader's keyword has these refusals.
    fn explain(&self, member: JsonMember<'_>, refusals: JsonFindings) -> JsonFindings {
        if refusals.is_empty() {
            return refusals;
        }
        let rules: &JsonMemberRules = match self.container {
            JsonContainer::Object => &PROPERTY_RULES,
            JsonContainer::Array => &arrays::ITEM_RULES,
        };
        let keyword = self.keyword();
        let is_closed = matches!(self.comparison.reader[self.remaining].rule, JsonRule::Nothing);
        let removed = JsonFindings::of(
            if is_closed { rules.removed_from_closed } else { rules.removed_uncovered },
            format!("the reader may lack this {}, and its {keyword} refuses it", rules.member),
        );
        match member {
            JsonMember::Named(name) => removed.below_key("properties", name),
            JsonMember::Matching(pattern) => {
                removed.below_key("patternProperties", &pattern.source)
            }
            JsonMember::At(position) => removed.below(format_args!("items/{position}")),
            JsonMember::Contained => removed.below("contains"),
            JsonMember::Remaining => refusals.below(keyword),
        }
    }
}
