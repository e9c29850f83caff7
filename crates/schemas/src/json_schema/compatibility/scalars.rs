//! Types, bounds, patterns and lists of values.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt::Display;

use super::findings::JsonFindings;
use super::{JsonCompared, JsonComparison};
use crate::json::excerpt;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{
    JsonNodeId, JsonNumberKind, JsonNumberRule, JsonRule, JsonStringRule,
};

/// A keyword that bounds a value or a count, and the rules that refuse its changes.
pub struct JsonBound {
    keyword: &'static str,
    /// The order of the reader's bound to the writer's that refuses more values.
    tighter: Ordering,
    added: &'static str,
    tightened: &'static str,
}

impl JsonBound {
    pub const fn lower(
        keyword: &'static str,
        added: &'static str,
        increased: &'static str,
    ) -> Self {
        Self { keyword, tighter: Ordering::Greater, added, tightened: increased }
    }

    pub const fn upper(
        keyword: &'static str,
        added: &'static str,
        decreased: &'static str,
    ) -> Self {
        Self { keyword, tighter: Ordering::Less, added, tightened: decreased }
    }

    pub fn compare<T: Ord + Display>(
        &self,
        reader: &Option<T>,
        writer: &Option<T>,
    ) -> JsonFindings {
        let Some(bound) = reader else { return JsonFindings::default() };
        let rule = match writer {
            None => self.added,
            Some(written) if bound.cmp(written) == self.tighter => self.tightened,
            Some(_) => return JsonFindings::default(),
        };
        changed_keyword(self.keyword, rule, bound, writer.as_ref())
    }
}

const MIN_LENGTH: JsonBound =
    JsonBound::lower("minLength", "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED");
const MAX_LENGTH: JsonBound =
    JsonBound::upper("maxLength", "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED");
const MINIMUM: JsonBound = JsonBound::lower("minimum", "MINIMUM_ADDED", "MINIMUM_INCREASED");
const MAXIMUM: JsonBound = JsonBound::upper("maximum", "MAXIMUM_ADDED", "MAXIMUM_DECREASED");
const EXCLUSIVE_MINIMUM: JsonBound =
    JsonBound::lower("exclusiveMinimum", "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED");
const EXCLUSIVE_MAXIMUM: JsonBound =
    JsonBound::upper("exclusiveMaximum", "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED");

fn changed_keyword<T: Display>(
    keyword: &str,
    rule: &'static str,
    reader: &T,
    writer: Option<&T>,
) -> JsonFindings {
    let written = writer.map_or("none".to_owned(), |value| excerpt(&value.to_string()));
    let description = format!(
        "the reader has {keyword} {}, and the writer has {written}",
        excerpt(&reader.to_string())
    );
    JsonFindings::of(rule, description).below(keyword)
}

impl JsonComparison<'_> {
    /// Compares two rules that are of different kinds, or lead to no other node.
    pub(super) fn compare_leaves(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        let reader_node = &self.reader[reader];
        let writer_node = &self.writer[writer];
        Ok(match (&reader_node.rule, &writer_node.rule) {
            (JsonRule::Null, JsonRule::Null) | (JsonRule::Boolean, JsonRule::Boolean) => {
                JsonFindings::default()
            }
            (JsonRule::Number(reader), JsonRule::Number(writer)) => compare_numbers(reader, writer),
            (JsonRule::String(reader), JsonRule::String(writer)) => {
                self.budget.spend(
                    reader.pattern.as_ref().map_or(0, |pattern| text_steps(&pattern.source)),
                )?;
                compare_strings(reader, writer)
            }
            (
                JsonRule::Values { keyword, identities },
                JsonRule::Values { identities: written, .. },
            ) => {
                self.budget
                    .spend(identities.iter().chain(written).map(|text| text_steps(text)).sum())?;
                compare_values(identities, written).below(keyword)
            }
            (JsonRule::Flawed { origin, .. }, JsonRule::Flawed { origin: written, .. })
                if origin == written =>
            {
                self.budget.spend(text_steps(origin))?;
                JsonFindings::default()
            }
            _ if reader_node.is_connect_bytes && writer_node.is_connect_bytes => {
                JsonFindings::default()
            }
            (reader, writer) => type_changed(reader, writer),
        })
    }
}

pub fn type_changed(reader: &JsonRule, writer: &JsonRule) -> JsonFindings {
    let description =
        format!("the reader has {}, and the writer has {}", reader.kind(), writer.kind());
    JsonFindings::of("TYPE_CHANGED", description)
}

fn compare_strings(reader: &JsonStringRule, writer: &JsonStringRule) -> JsonFindings {
    let mut findings = MAX_LENGTH.compare(&reader.length.max, &writer.length.max);
    findings.append(MIN_LENGTH.compare(&reader.length.min, &writer.length.min));
    let written = writer.pattern.as_ref().map(|pattern| &pattern.source);
    if let Some(pattern) =
        reader.pattern.as_ref().filter(|pattern| Some(&pattern.source) != written)
    {
        let rule = if written.is_some() { "PATTERN_CHANGED" } else { "PATTERN_ADDED" };
        findings.append(changed_keyword("pattern", rule, &pattern.source, written));
    }
    findings
}

fn compare_numbers(reader: &JsonNumberRule, writer: &JsonNumberRule) -> JsonFindings {
    let mut findings = MAXIMUM.compare(&reader.maximum, &writer.maximum);
    findings.append(MINIMUM.compare(&reader.minimum, &writer.minimum));
    findings
        .append(EXCLUSIVE_MAXIMUM.compare(&reader.exclusive_maximum, &writer.exclusive_maximum));
    findings
        .append(EXCLUSIVE_MINIMUM.compare(&reader.exclusive_minimum, &writer.exclusive_minimum));
    if let Some(divisor) = &reader.multiple_of {
        let written = writer.multiple_of.as_ref();
        let rule = match written {
            None => Some("MULTIPLE_OF_ADDED"),
            Some(written) if written.is_multiple_of(divisor) => None,
            Some(written) if divisor.is_multiple_of(written) => Some("MULTIPLE_OF_EXPANDED"),
            Some(_) => Some("MULTIPLE_OF_CHANGED"),
        };
        if let Some(rule) = rule {
            findings.append(changed_keyword("multipleOf", rule, divisor, written));
        }
    }
    if reader.kind != JsonNumberKind::Any && writer.kind == JsonNumberKind::Any {
        let description = "the reader has an integer, and the writer has any number".to_owned();
        findings.append(JsonFindings::of("TYPE_NARROWED", description));
    }
    findings
}

fn compare_values(reader: &BTreeSet<String>, writer: &BTreeSet<String>) -> JsonFindings {
    let Some(missing) = writer.difference(reader).next() else { return JsonFindings::default() };
    let rule = if reader.is_subset(writer) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
    JsonFindings::of(rule, format!("the reader lacks the writer's value {}", excerpt(missing)))
}
