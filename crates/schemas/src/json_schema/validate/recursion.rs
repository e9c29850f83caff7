//! References. Alternatives of a recursive schema try the same subschema on the same inner value
//! again and again, so the verdicts of costly trials are remembered.

use super::{EvaluatedMembers, JsonRejection, JsonValidator, JsonVerdict};
use crate::json::JsonValue;
use crate::json_schema::limits::{REMEMBERED_TRIAL_STEPS_MIN, REMEMBERED_TRIALS_MAX};
use crate::json_schema::node::JsonNodeId;

/// A trial of an array or an object. Its address is unique while the value is being validated.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct JsonTrial {
    target: JsonNodeId,
    value: *const JsonValue,
    checks_formats: bool,
}

/// The result of a trial.
#[derive(Clone, Copy)]
pub struct JsonTrialOutcome {
    fits: bool,
    has_unknown_format: bool,
}

impl JsonValidator<'_> {
    pub(super) fn check_reference(
        &mut self,
        target: JsonNodeId,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let is_container = matches!(value, JsonValue::Array(_) | JsonValue::Object(_));
        if !self.is_trial || !is_container || evaluated.is_tracking() {
            return self.check(target, value, evaluated);
        }
        let trial = JsonTrial { target, value, checks_formats: self.checks_formats };
        let outcome = match self.trials.get(&trial) {
            Some(outcome) => *outcome,
            None => self.run_trial(trial, value)?,
        };
        self.has_unknown_format |= outcome.has_unknown_format;
        self.require(outcome.fits, String::new)
    }

    fn run_trial(
        &mut self,
        trial: JsonTrial,
        value: &JsonValue,
    ) -> Result<JsonTrialOutcome, JsonRejection> {
        let steps_before = self.budget.steps_left();
        let had_unknown_format = std::mem::take(&mut self.has_unknown_format);
        let fits = match self.check(trial.target, value, &mut EvaluatedMembers::default()) {
            Ok(()) => true,
            Err(JsonRejection::Mismatch(_)) => false,
            Err(undecided) => return Err(undecided),
        };
        let has_unknown_format =
            std::mem::replace(&mut self.has_unknown_format, had_unknown_format);
        let outcome = JsonTrialOutcome { fits, has_unknown_format };
        if steps_before - self.budget.steps_left() >= REMEMBERED_TRIAL_STEPS_MIN
            && self.trials.len() < REMEMBERED_TRIALS_MAX
            && !self.has_dynamic_reference
        {
            self.trials.insert(trial, outcome);
        }
        Ok(outcome)
    }
}
