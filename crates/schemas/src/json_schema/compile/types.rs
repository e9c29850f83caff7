//! The rules of `type`, and of the keywords that apply to one type.

use std::collections::BTreeMap;

use super::JsonSchemaCompiler;
use super::keywords::{JsonKeywords, decimal_of, malformed, names_of};
use super::resources::JsonSchemaDraft;
use crate::SchemaError;
use crate::json::JsonValue;
use crate::json_schema::decimal::ExactDecimal;
use crate::json_schema::limits::DIVISOR_DIGITS_MAX;
use crate::json_schema::node::{
    JsonArrayRule, JsonCombinator, JsonContains, JsonContentModel, JsonNodeId, JsonNumberKind,
    JsonNumberRule, JsonObjectRule, JsonPatternProperty, JsonRule, JsonStringRule, JsonTimeFormat,
    pointer_part,
};

const TYPES: [&str; 7] = ["null", "boolean", "string", "integer", "number", "array", "object"];

const EXPECTED_TYPE: &str =
    "null, boolean, string, integer, number, array or object, or a list of these";

const EXPECTED_NAMES: &str = "an array of property names";

/// The types that have keywords of their own.
const TYPES_WITH_KEYWORDS: [&str; 4] = ["string", "number", "array", "object"];

fn keywords_of(type_name: &str) -> &'static [&'static str] {
    match type_name {
        "string" => &["minLength", "maxLength", "pattern"],
        "number" => &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"],
        "array" => &[
            "items",
            "prefixItems",
            "additionalItems",
            "minItems",
            "maxItems",
            "uniqueItems",
            "contains",
        ],
        _ => &[
            "properties",
            "patternProperties",
            "additionalProperties",
            "required",
            "minProperties",
            "maxProperties",
            "propertyNames",
            "dependencies",
            "dependentRequired",
            "dependentSchemas",
        ],
    }
}

/// The distinct names in the value of `type`.
fn type_names(value: &JsonValue) -> Option<Vec<&str>> {
    let mut names = Vec::new();
    for item in value.as_array().unwrap_or(std::slice::from_ref(value)) {
        let name = item.as_str().filter(|name| TYPES.contains(name))?;
        if !names.contains(&name) {
            names.push(name);
        }
    }
    (!names.is_empty()).then_some(names)
}

impl<'a> JsonSchemaCompiler<'a> {
    pub(super) fn type_rules(
        &mut self,
        keywords: &JsonKeywords<'a>,
    ) -> Result<Vec<JsonRule>, SchemaError> {
        let names = keywords.read("type", EXPECTED_TYPE, type_names)?.unwrap_or_default();
        let mut untyped = Vec::new();
        for name in TYPES_WITH_KEYWORDS {
            if !names.contains(&name) && keywords.has_any(keywords_of(name)) {
                untyped.push(self.type_rule(keywords, name, false)?);
            }
        }
        if names.is_empty() {
            return Ok(untyped);
        }
        // The keywords of the other types were checked for their form, and restrict no value.
        let typed = names.into_iter().map(|name| self.type_rule(keywords, name, true));
        let typed = typed.collect::<Result<_, _>>()?;
        Ok(vec![self.combine(JsonCombinator::Any, typed, keywords.resource)])
    }

    fn type_rule(
        &mut self,
        keywords: &JsonKeywords<'a>,
        name: &str,
        is_typed: bool,
    ) -> Result<JsonRule, SchemaError> {
        Ok(match name {
            "null" => JsonRule::Null,
            "boolean" => JsonRule::Boolean,
            "string" => JsonRule::String(Box::new(self.string_rule(keywords, is_typed)?)),
            "array" => JsonRule::Array(Box::new(self.array_rule(keywords, is_typed)?)),
            "object" => JsonRule::Object(Box::new(self.object_rule(keywords, is_typed)?)),
            _ => JsonRule::Number(Box::new(number_rule(keywords, name, is_typed)?)),
        })
    }

    fn string_rule(
        &mut self,
        keywords: &JsonKeywords<'a>,
        is_typed: bool,
    ) -> Result<JsonStringRule, SchemaError> {
        let source = keywords.text("pattern")?;
        let pattern = source.map(|source| self.pattern(source, &keywords.path_of("pattern")));
        let length = keywords.counts("minLength", "maxLength");
        let format = match keywords.tolerate(keywords.text("format")) {
            Some("date") => Some(JsonTimeFormat::Date),
            Some("date-time") => Some(JsonTimeFormat::DateTime),
            _ => None,
        };
        Ok(JsonStringRule { is_typed, length, format, pattern })
    }

    fn content_model(
        &mut self,
        keywords: &JsonKeywords<'a>,
        keyword: &str,
    ) -> Result<JsonContentModel, SchemaError> {
        Ok(match keywords.get(keyword) {
            None | Some(JsonValue::Bool(true)) => JsonContentModel::Open,
            Some(JsonValue::Bool(false)) => JsonContentModel::Closed,
            Some(schema) => JsonContentModel::PartiallyOpen(self.child(keywords, keyword, schema)?),
        })
    }

    fn array_rule(
        &mut self,
        keywords: &JsonKeywords<'a>,
        is_typed: bool,
    ) -> Result<JsonArrayRule, SchemaError> {
        let has_prefix = keywords.get("prefixItems").is_some();
        let has_item_list = keywords.draft < JsonSchemaDraft::Draft2020
            && keywords.get("items").is_some_and(|items| items.as_array().is_some());
        let has_tuple = has_prefix || has_item_list;
        let items = if has_tuple { None } else { self.subschema(keywords, "items")? };
        let tuple_keyword = if has_prefix { "prefixItems" } else { "items" };
        let tuple = has_tuple.then(|| self.tuple(keywords, tuple_keyword)).transpose()?;
        let additional_keyword = if has_prefix { "items" } else { "additionalItems" };
        let mut count = keywords.counts("minContains", "maxContains");
        count.min.get_or_insert(1);
        let evaluates = keywords.draft >= JsonSchemaDraft::Draft2020;
        let contains = self.subschema(keywords, "contains")?;
        Ok(JsonArrayRule {
            is_typed,
            count: keywords.counts("minItems", "maxItems"),
            is_unique: keywords.read("uniqueItems", "a boolean", JsonValue::as_bool)? == Some(true),
            items,
            tuple,
            additional: self.content_model(keywords, additional_keyword)?,
            has_additional: keywords.has_any(&[additional_keyword]),
            contains: contains.map(|schema| JsonContains { schema, count, evaluates }),
        })
    }

    fn tuple(
        &mut self,
        keywords: &JsonKeywords<'a>,
        keyword: &str,
    ) -> Result<Vec<JsonNodeId>, SchemaError> {
        let items = keywords.array(keyword)?.unwrap_or_default().iter().enumerate();
        items
            .map(|(position, item)| self.child(keywords, &format!("{keyword}/{position}"), item))
            .collect()
    }

    fn object_rule(
        &mut self,
        keywords: &JsonKeywords<'a>,
        is_typed: bool,
    ) -> Result<JsonObjectRule, SchemaError> {
        let mut rule = JsonObjectRule {
            is_typed,
            count: keywords.counts("minProperties", "maxProperties"),
            properties: BTreeMap::new(),
            pattern_properties: Vec::new(),
            additional: self.content_model(keywords, "additionalProperties")?,
            has_additional: keywords.has_any(&["additionalProperties"]),
            required: keywords.read("required", EXPECTED_NAMES, names_of)?.unwrap_or_default(),
            names: self.subschema(keywords, "propertyNames")?,
            dependent_required: BTreeMap::new(),
            dependent_schemas: BTreeMap::new(),
        };
        for (name, value) in keywords.members("properties")? {
            let node =
                self.child(keywords, &format!("properties/{}", pointer_part(name)), value)?;
            rule.properties.insert(name.to_owned(), node);
        }
        for (source, value) in keywords.members("patternProperties")? {
            let suffix = format!("patternProperties/{}", pointer_part(source));
            let pattern = self.pattern(source, &keywords.path_of(&suffix));
            let schema = self.child(keywords, &suffix, value)?;
            rule.pattern_properties.push(JsonPatternProperty { pattern, schema });
        }
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, value) in keywords.members(keyword)? {
                let suffix = format!("{keyword}/{}", pointer_part(name));
                let is_list = keyword == "dependencies" && value.as_array().is_some();
                if is_list || keyword == "dependentRequired" {
                    let names = names_of(value).ok_or_else(|| {
                        malformed(&keywords.path_of(&suffix), EXPECTED_NAMES, value)
                    })?;
                    rule.dependent_required.entry(name.to_owned()).or_default().extend(names);
                } else {
                    let node = self.child(keywords, &suffix, value)?;
                    rule.dependent_schemas.insert(name.to_owned(), node);
                }
            }
        }
        Ok(rule)
    }
}

fn number_rule(
    keywords: &JsonKeywords<'_>,
    type_name: &str,
    is_typed: bool,
) -> Result<JsonNumberRule, SchemaError> {
    let kind = match type_name {
        "integer" if keywords.draft == JsonSchemaDraft::Draft4 => JsonNumberKind::IntegerLiteral,
        "integer" => JsonNumberKind::Integer,
        _ => JsonNumberKind::Any,
    };
    let expected = format!("a number above 0 with at most {DIVISOR_DIGITS_MAX} significant digits");
    let multiple_of = keywords.read("multipleOf", &expected, |value| {
        let divisor = decimal_of(value).filter(ExactDecimal::is_positive)?;
        (divisor.digit_count() <= DIVISOR_DIGITS_MAX).then_some(divisor)
    });
    let mut minimum = keywords.number("minimum")?;
    let mut maximum = keywords.number("maximum")?;
    let exclusive_minimum = exclusive_bound(keywords, "exclusiveMinimum", &mut minimum);
    let exclusive_maximum = exclusive_bound(keywords, "exclusiveMaximum", &mut maximum);
    Ok(JsonNumberRule {
        is_typed,
        kind,
        minimum,
        maximum,
        exclusive_minimum,
        exclusive_maximum,
        multiple_of: keywords.tolerate(multiple_of),
    })
}

/// In draft 4, the keyword is a boolean that turns the `inclusive` bound into an exclusive one.
/// The form of the other drafts is a flaw, but it keeps its meaning.
fn exclusive_bound(
    keywords: &JsonKeywords<'_>,
    keyword: &str,
    inclusive: &mut Option<ExactDecimal>,
) -> Option<ExactDecimal> {
    if keywords.draft > JsonSchemaDraft::Draft4 {
        let expected = "a number (a boolean needs the $schema of draft 4)";
        keywords.tolerate(keywords.read(keyword, expected, decimal_of));
    } else {
        keywords.tolerate(keywords.read(keyword, "a boolean in draft 4", JsonValue::as_bool));
    }
    match keywords.get(keyword)? {
        JsonValue::Bool(true) => inclusive.take(),
        other => decimal_of(other),
    }
}
