//! The keywords that apply further schemas to the same value.

use super::{EvaluatedMembers, JsonValidator, JsonVerdict, admits_type};
use crate::json::JsonValue;
use crate::json_schema::node::{
    JsonCombination, JsonCombinator, JsonConditional, JsonNodeId, JsonRule, JsonUnevaluated,
};
use crate::json_schema::pattern::PatternDialect;

impl JsonValidator<'_> {
    pub(super) fn check_combination(
        &mut self,
        combination: &JsonCombination,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let is_exclusive = combination.combinator == JsonCombinator::One;
        if is_exclusive && self.checks_formats {
            return self.check_one_by_formats(combination, value, evaluated);
        }
        let may_check_formats = is_exclusive && self.dialect == PatternDialect::Java;
        let evaluated_before = may_check_formats.then(|| evaluated.clone());
        let mut has_fit = false;
        for member in &combination.members {
            if combination.combinator == JsonCombinator::All {
                self.check(*member, value, evaluated)?;
            } else if self.fits(*member, value, evaluated)? {
                match combination.combinator {
                    JsonCombinator::One if has_fit => {
                        if let Some(evaluated_before) = evaluated_before {
                            *evaluated = evaluated_before;
                            return self.check_one_by_formats(combination, value, evaluated);
                        }
                        return self
                            .mismatch(|| "the value fits several schemas of oneOf".to_owned());
                    }
                    JsonCombinator::Any if !evaluated.is_tracking() => return Ok(()),
                    _ => has_fit = true,
                }
            }
        }
        if has_fit || combination.combinator == JsonCombinator::All {
            return Ok(());
        }
        self.explain_alternatives(combination, value)
    }

    /// Rejects a value that fits no member. If just one has its type, that member gives the reason.
    fn explain_alternatives(
        &mut self,
        combination: &JsonCombination,
        value: &JsonValue,
    ) -> JsonVerdict {
        if self.is_trial {
            return self.mismatch(String::new);
        }
        let graph = self.graph;
        let rule_of = |member: JsonNodeId| match &graph[member].rule {
            JsonRule::Reference(target) => &graph[*target].rule,
            rule => rule,
        };
        let members = combination.members.iter().copied();
        let of_type: Vec<_> =
            members.clone().filter(|member| admits_type(rule_of(*member), value)).collect();
        if let [only] = of_type[..] {
            self.check_alone(only, value)?;
        }
        self.mismatch(|| {
            if combination.is_written {
                return format!("the value fits no schema of {}", combination.combinator.keyword());
            }
            let kinds: Vec<&str> = members.map(|member| rule_of(member).kind()).collect();
            format!("expected {}, found {}", kinds.join(" or "), value.type_name())
        })
    }

    pub(super) fn check_negation(&mut self, negated: JsonNodeId, value: &JsonValue) -> JsonVerdict {
        let fits = self.fits_with_formats(negated, value, &mut EvaluatedMembers::default())?;
        self.require(!fits, || "the value fits the schema of `not`".to_owned())
    }

    pub(super) fn check_conditional(
        &mut self,
        rule: &JsonConditional,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let holds = self.fits_with_formats(rule.condition, value, evaluated)?;
        self.check(if holds { rule.when_true } else { rule.when_false }, value, evaluated)
    }

    pub(super) fn check_unevaluated(
        &mut self,
        rule: &JsonUnevaluated,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let (schema, count) = match (value, rule.properties, rule.items) {
            (JsonValue::Object(object), Some(schema), _) => (schema, object.len()),
            (JsonValue::Array(items), _, Some(schema)) => (schema, items.len()),
            _ => return self.check(rule.siblings, value, evaluated),
        };
        self.budget.spend(count as u64)?;
        // The members that an enclosing schema has evaluated do not count.
        let mut own = EvaluatedMembers::tracking(count);
        self.check(rule.siblings, value, &mut own)?;
        self.check_remaining(schema, value, &own)?;
        (0..count).for_each(|position| evaluated.insert(position));
        Ok(())
    }

    fn check_remaining(
        &mut self,
        schema: JsonNodeId,
        container: &JsonValue,
        evaluated: &EvaluatedMembers,
    ) -> JsonVerdict {
        for (position, item) in container.as_array().unwrap_or_default().iter().enumerate() {
            if !evaluated.contains(position) {
                self.check_alone(schema, item).map_err(|rejection| rejection.below(position))?;
            }
        }
        let Some(object) = container.as_object() else { return Ok(()) };
        for (position, (name, member)) in object.iter().enumerate() {
            if !evaluated.contains(position) {
                self.check_alone(schema, member).map_err(|rejection| rejection.below(name))?;
            }
        }
        Ok(())
    }
}
