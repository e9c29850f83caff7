//! `format` in `oneOf`, `not` and `if`, where ignoring it would refuse valid values.

use super::{EvaluatedMembers, JsonRejection, JsonValidator, JsonVerdict};
use crate::json::JsonValue;
use crate::json_schema::format::JsonFormat;
use crate::json_schema::limits::PARSED_BYTES_PER_STEP;
use crate::json_schema::node::{JsonCombination, JsonNodeId};
use crate::json_schema::pattern::PatternDialect;

impl JsonValidator<'_> {
    pub(super) fn check_format(&mut self, format: JsonFormat, value: &JsonValue) -> JsonVerdict {
        self.is_ambiguous |= self.is_trial;
        match (format, value) {
            _ if !self.checks_formats => Ok(()),
            (JsonFormat::Unknown, _) => {
                self.has_unknown_format = true;
                Ok(())
            }
            (JsonFormat::Known(has_format), JsonValue::String(text)) => {
                self.budget.spend(1 + (text.len() / PARSED_BYTES_PER_STEP) as u64)?;
                self.require(has_format(text), || "the text lacks its format".to_owned())
            }
            (JsonFormat::Known(_), _) => Ok(()),
        }
    }

    /// Whether the value fits a subschema that only selects. Java's dialect checks formats there.
    pub(super) fn fits_with_formats(
        &mut self,
        id: JsonNodeId,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> Result<bool, JsonRejection> {
        let is_java = self.dialect == PatternDialect::Java;
        let checked_before = std::mem::replace(&mut self.checks_formats, is_java);
        let fits = self.fits(id, value, evaluated);
        self.checks_formats = checked_before;
        fits
    }

    /// Checks a `oneOf` with its formats. A member with an unknown format may or may not fit.
    pub(super) fn check_one_by_formats(
        &mut self,
        combination: &JsonCombination,
        value: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let mut possible_fits = 0;
        let mut certain_fits = 0;
        let had_unknown_format = self.has_unknown_format;
        for member in &combination.members {
            self.has_unknown_format = false;
            if self.fits_with_formats(*member, value, evaluated)? {
                possible_fits += 1;
                certain_fits += usize::from(!self.has_unknown_format);
            }
        }
        self.has_unknown_format = had_unknown_format || possible_fits > certain_fits;
        self.require(possible_fits > 0, || "the value has no format of oneOf".to_owned())?;
        self.require(certain_fits <= 1, || "the value fits several schemas of oneOf".to_owned())
    }
}
