//! Properties, content models, `required` and dependencies.

use std::collections::BTreeMap;

use super::findings::JsonFindings;
use super::scalars::JsonBound;
use super::unevaluated::JsonMember;
use super::{JsonCompared, JsonComparison};
use crate::SchemaError;
use crate::json::excerpt;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{JsonContentModel, JsonNodeId, JsonObjectRule, JsonRule};
use crate::json_schema::pattern::PatternDialect;

const MIN_PROPERTIES: JsonBound =
    JsonBound::lower("minProperties", "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED");
const MAX_PROPERTIES: JsonBound =
    JsonBound::upper("maxProperties", "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED");

/// The names of the rules about the members of objects, or those of tuples.
pub struct JsonMemberRules {
    pub member: &'static str,
    pub keyword: &'static str,
    pub closed: &'static str,
    pub narrowed: &'static str,
    pub added_to_open: &'static str,
    pub added_uncovered: &'static str,
    pub removed_from_closed: &'static str,
    pub removed_uncovered: &'static str,
}

pub const PROPERTY_RULES: JsonMemberRules = JsonMemberRules {
    member: "property",
    keyword: "additionalProperties",
    closed: "ADDITIONAL_PROPERTIES_REMOVED",
    narrowed: "ADDITIONAL_PROPERTIES_NARROWED",
    added_to_open: "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    added_uncovered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_uncovered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

impl JsonComparison<'_> {
    pub(super) fn compare_objects(
        &mut self,
        reader: &JsonObjectRule,
        writer: &JsonObjectRule,
    ) -> JsonCompared {
        let mut findings = self.compare_required(reader, writer)?;
        for (name, schema) in &reader.properties {
            self.budget.spend(text_steps(name))?;
            let below = match writer.properties.get(name) {
                Some(written) => self.compare(*schema, *written),
                None => self.compare_added_property(*schema, name, writer),
            };
            findings.append(below?.below_key("properties", name));
        }
        findings.append(self.compare_unlisted_properties(reader, writer)?);
        findings.append(self.compare_dependencies(reader, writer)?);
        Ok(findings)
    }

    fn compare_added_property(
        &mut self,
        schema: JsonNodeId,
        name: &str,
        writer: &JsonObjectRule,
    ) -> JsonCompared {
        if self.accepts_in_scope(schema, JsonMember::Named(name))? {
            return Ok(JsonFindings::default());
        }
        let model = self.content_model_of(writer, name)?;
        self.compare_added_member(&PROPERTY_RULES, schema, model)
    }

    /// Compares the rules for the properties that the reader does not list.
    fn compare_unlisted_properties(
        &mut self,
        reader: &JsonObjectRule,
        writer: &JsonObjectRule,
    ) -> JsonCompared {
        let mut findings = JsonFindings::default();
        for (name, written) in &writer.properties {
            self.budget.spend(text_steps(name))?;
            if !reader.properties.contains_key(name) {
                let model = self.content_model_of(reader, name)?;
                let below = self.compare_removed_member(&PROPERTY_RULES, model, *written)?;
                findings.append(below.below_key("properties", name));
            }
        }
        let mut written_patterns = BTreeMap::new();
        for property in &writer.pattern_properties {
            self.budget.spend(text_steps(&property.pattern.source))?;
            written_patterns.insert(&property.pattern.source, property.schema);
        }
        for property in &reader.pattern_properties {
            let source = &property.pattern.source;
            self.budget.spend(text_steps(source))?;
            if let Some(written) = written_patterns.get(source) {
                findings.append(
                    self.compare(property.schema, *written)?.below_key("patternProperties", source),
                );
            } else if self.refuses_matching_in_scope(property)? {
                let description =
                    "the writer allows values for these properties that the reader refuses";
                let added =
                    JsonFindings::of(PROPERTY_RULES.added_uncovered, description.to_owned());
                findings.append(added.below_key("patternProperties", source));
            }
        }
        let narrowed =
            self.compare_content_models(&PROPERTY_RULES, reader.additional, writer.additional)?;
        if !narrowed.is_empty() && !self.accepts_additional_in_scope(reader)? {
            findings.append(narrowed);
        }
        findings.append(self.compare_property_names(reader.names, writer.names)?);
        findings.append(MAX_PROPERTIES.compare(&reader.count.max, &writer.count.max));
        findings.append(MIN_PROPERTIES.compare(&reader.count.min, &writer.count.min));
        Ok(findings)
    }

    fn compare_property_names(
        &mut self,
        reader: Option<JsonNodeId>,
        writer: Option<JsonNodeId>,
    ) -> JsonCompared {
        // Generators describe a map by names that are any string, which restricts nothing.
        let restricts = |names: &JsonNodeId| match &self.reader[*names].rule {
            JsonRule::String(rule) => {
                rule.pattern.is_some() || rule.length.min.or(rule.length.max).is_some()
            }
            rule => !matches!(rule, JsonRule::Anything),
        };
        Ok(self.compare_optional(reader.filter(restricts), writer)?.below("propertyNames"))
    }

    /// The rule for a property that `object` does not list.
    fn content_model_of(
        &mut self,
        object: &JsonObjectRule,
        name: &str,
    ) -> Result<JsonContentModel, SchemaError> {
        for property in &object.pattern_properties {
            if property.pattern.is_match(name, PatternDialect::EcmaScript, self.budget)? {
                return Ok(JsonContentModel::PartiallyOpen(property.schema));
            }
        }
        Ok(object.additional)
    }

    /// Compares a member that only the reader lists with the writer's content model.
    pub(super) fn compare_added_member(
        &mut self,
        rules: &JsonMemberRules,
        schema: JsonNodeId,
        model: JsonContentModel,
    ) -> JsonCompared {
        let JsonMemberRules { member, keyword, .. } = rules;
        match model {
            JsonContentModel::Closed => Ok(JsonFindings::default()),
            JsonContentModel::Open if self.compare(schema, JsonNodeId::ANYTHING)?.is_empty() => {
                Ok(JsonFindings::default())
            }
            JsonContentModel::Open => Ok(JsonFindings::of(
                rules.added_to_open,
                format!(
                    "the reader restricts this {member}, and the writer allows any value for it, because its {keyword} is not false"
                ),
            )),
            JsonContentModel::PartiallyOpen(written) => {
                let mut findings = self.compare(schema, written)?;
                if !findings.is_empty() {
                    let description = format!(
                        "the writer does not list this {member}, and allows values for it that the reader refuses"
                    );
                    findings.append(JsonFindings::of(rules.added_uncovered, description));
                }
                Ok(findings)
            }
        }
    }

    /// Compares a member that only the writer lists with the reader's content model.
    pub(super) fn compare_removed_member(
        &mut self,
        rules: &JsonMemberRules,
        model: JsonContentModel,
        written: JsonNodeId,
    ) -> JsonCompared {
        let JsonMemberRules { member, keyword, .. } = rules;
        match model {
            JsonContentModel::Open => Ok(JsonFindings::default()),
            JsonContentModel::Closed if self.compare(JsonNodeId::NOTHING, written)?.is_empty() => {
                Ok(JsonFindings::default())
            }
            JsonContentModel::Closed => Ok(JsonFindings::of(
                rules.removed_from_closed,
                format!("the reader lacks this {member} of the writer, and its {keyword} is false"),
            )),
            JsonContentModel::PartiallyOpen(schema) => {
                let mut findings = self.compare(schema, written)?;
                if !findings.is_empty() {
                    let description = format!(
                        "the reader does not list this {member}, and refuses values that the writer allows for it"
                    );
                    findings.append(JsonFindings::of(rules.removed_uncovered, description));
                }
                Ok(findings)
            }
        }
    }

    pub(super) fn compare_content_models(
        &mut self,
        rules: &JsonMemberRules,
        reader: JsonContentModel,
        writer: JsonContentModel,
    ) -> JsonCompared {
        let member = rules.member;
        let findings = match (reader, writer) {
            (JsonContentModel::Open, _) | (_, JsonContentModel::Closed) => JsonFindings::default(),
            (JsonContentModel::Closed, _) => JsonFindings::of(
                rules.closed,
                format!("the reader refuses an unlisted {member}, and the writer allows it"),
            ),
            (_, JsonContentModel::Open) => JsonFindings::of(
                rules.narrowed,
                format!("the reader restricts an unlisted {member}, and the writer does not"),
            ),
            (JsonContentModel::PartiallyOpen(reader), JsonContentModel::PartiallyOpen(writer)) => {
                self.compare(reader, writer)?
            }
        };
        Ok(findings.below(rules.keyword))
    }

    fn compare_required(
        &mut self,
        reader: &JsonObjectRule,
        writer: &JsonObjectRule,
    ) -> JsonCompared {
        let mut findings = JsonFindings::default();
        for name in &reader.required {
            self.budget.spend(2 * text_steps(name))?;
            let schema = reader.properties.get(name);
            if writer.required.contains(name)
                || schema.is_some_and(|schema| self.reader[*schema].has_default)
            {
                continue;
            }
            let is_new = schema.is_some() && !writer.properties.contains_key(name);
            let is_open =
                writer.additional == JsonContentModel::Open && writer.pattern_properties.is_empty();
            let description = format!(
                "the reader requires the property {:?} and has no default for it, and the writer may omit it",
                excerpt(name)
            );
            if is_new && !is_open {
                let rule = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL";
                findings.append(JsonFindings::of(rule, description).below_key("properties", name));
            } else {
                findings.append(
                    JsonFindings::of("REQUIRED_ATTRIBUTE_ADDED", description)
                        .below_key("required", name),
                );
            }
        }
        Ok(findings)
    }

    fn compare_dependencies(
        &mut self,
        reader: &JsonObjectRule,
        writer: &JsonObjectRule,
    ) -> JsonCompared {
        let mut findings = JsonFindings::default();
        for (trigger, names) in &reader.dependent_required {
            let written = writer.dependent_required.get(trigger);
            let compared = names.iter().chain(written.into_iter().flatten()).chain([trigger]);
            self.budget.spend(compared.map(|name| text_steps(name)).sum())?;
            let is_new = |name: &&String| written.is_none_or(|written| !written.contains(*name));
            let Some(name) = names.iter().find(is_new) else { continue };
            let rule = match written {
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(written) if written.is_subset(names) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            let description = format!(
                "the reader requires {:?} with this property, and the writer does not",
                excerpt(name)
            );
            findings.append(JsonFindings::of(rule, description).below_key("dependencies", trigger));
        }
        for (trigger, schema) in &reader.dependent_schemas {
            self.budget.spend(text_steps(trigger))?;
            let below = match writer.dependent_schemas.get(trigger) {
                Some(written) => self.compare_in_place(*schema, *written)?,
                None => JsonFindings::of(
                    "DEPENDENCY_SCHEMA_ADDED",
                    "the reader has a further schema for objects with this property".to_owned(),
                ),
            };
            findings.append(below.below_key("dependencies", trigger));
        }
        Ok(findings)
    }
}
