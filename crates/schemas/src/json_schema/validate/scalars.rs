//! The keywords of strings and numbers.

use super::{JsonRejection, JsonValidator, JsonVerdict};
use crate::json::{JsonNumber, excerpt};
use crate::json_schema::decimal::ExactDecimal;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{JsonCountRange, JsonNumberKind, JsonNumberRule, JsonStringRule};
use crate::json_schema::pattern::JsonPattern;

impl JsonValidator<'_> {
    /// Checks the number of `things`, such as characters.
    pub(super) fn check_count(
        &self,
        range: JsonCountRange,
        count: usize,
        things: &str,
    ) -> JsonVerdict {
        let count = count as u64;
        if let Some(min) = range.min.filter(|min| count < *min) {
            return self.mismatch(|| format!("expected at least {min} {things}, found {count}"));
        }
        if let Some(max) = range.max.filter(|max| count > *max) {
            return self.mismatch(|| format!("expected at most {max} {things}, found {count}"));
        }
        Ok(())
    }

    pub(super) fn matches(
        &mut self,
        pattern: &JsonPattern,
        text: &str,
    ) -> Result<bool, JsonRejection> {
        if let Some(reason) = pattern.flaw() {
            let source = excerpt(&pattern.source);
            return Err(JsonRejection::undecided(format!(
                "the schema's pattern {source} is unusable: {reason}"
            )));
        }
        self.is_ambiguous |= pattern.depends_on_dialect();
        Ok(pattern.is_match(text, self.dialect, self.budget)?)
    }

    pub(super) fn check_string(&mut self, rule: &JsonStringRule, text: &str) -> JsonVerdict {
        if rule.length.min.or(rule.length.max).is_some() {
            self.budget.spend(text_steps(text))?;
            self.check_count(rule.length, text.chars().count(), "characters")?;
        }
        let Some(pattern) = &rule.pattern else { return Ok(()) };
        let is_match = self.matches(pattern, text)?;
        self.require(is_match, || {
            format!("{:?} does not match the pattern {}", excerpt(text), excerpt(&pattern.source))
        })
    }

    pub(super) fn check_number(
        &mut self,
        rule: &JsonNumberRule,
        number: &JsonNumber,
    ) -> JsonVerdict {
        // A division takes one round for each digit.
        let division_steps =
            if rule.multiple_of.is_some() { number.text().len() as u64 } else { 0 };
        self.budget.spend(text_steps(number.text()) + division_steps)?;
        let expected = |what: &str| format!("expected {what}, found {}", excerpt(number.text()));
        let has_kind = match rule.kind {
            JsonNumberKind::Any => true,
            JsonNumberKind::IntegerLiteral => number.is_integer_literal(),
            JsonNumberKind::Integer => {
                number.is_integer_literal() || ExactDecimal::new(number).is_integer()
            }
        };
        self.require(has_kind, || expected("an integer"))?;
        let check = |limit: &Option<ExactDecimal>,
                     words: &str,
                     holds: fn(&ExactDecimal, &ExactDecimal) -> bool| {
            let Some(limit) = limit else { return Ok(()) };
            self.require(holds(&ExactDecimal::new(number), limit), || {
                expected(&format!("{words} {}", excerpt(&limit.to_string())))
            })
        };
        check(&rule.minimum, "at least", ExactDecimal::ge)?;
        check(&rule.maximum, "at most", ExactDecimal::le)?;
        check(&rule.exclusive_minimum, "more than", ExactDecimal::gt)?;
        check(&rule.exclusive_maximum, "less than", ExactDecimal::lt)?;
        check(&rule.multiple_of, "a multiple of", ExactDecimal::is_multiple_of)
    }
}
