//! JSON Schema, in the drafts 4, 6, 7, 2019-09 and 2020-12. Draft 7 is the default.
//!
//! A schema is compiled to a graph of nodes with one rule each (`node`). The validator and the
//! compatibility check both walk this graph, and count their steps. `format` restricts no value.
//!
//! A `$ref` leads into the schema itself or into its references. An unknown target, a malformed
//! keyword or a pattern that does not compile is a flaw: another registry may hold such a schema, so
//! it can be imported. A new registration is refused, and so is every value that reaches the flaw.
//! Only a malformed annotation, count or divisor is ignored instead.

mod compatibility;
mod compile;
mod decimal;
mod format;
mod identity;
mod limits;
mod node;
mod pattern;
mod rows;
#[cfg(test)]
mod tests;
mod validate;

use crate::json::{self, JsonNumber, JsonValue};
use crate::{
    CompatibilityPolicy, EncodedPayload, Incompatibility, PayloadError, ReferencedSchema,
    SchemaError, SchemaPayload, WorkBudget,
};
use limits::{PARSED_BYTES_PER_STEP, VALIDATION_STEPS_PER_NODE};
use node::JsonSchemaGraph;
pub use rows::JsonRowPlan;

/// A parsed JSON Schema with its references resolved.
#[derive(Debug)]
pub struct JsonSchema {
    text: String,
    title: Option<String>,
    graph: JsonSchemaGraph,
}

impl JsonSchema {
    /// Parses `text`. A `$ref` names one of the `references` by its name or by its `$id`.
    ///
    /// # Errors
    /// For malformed JSON, a root that is no schema, or an exceeded limit.
    pub fn parse(
        text: &str,
        references: &[ReferencedSchema],
        budget: &mut WorkBudget,
    ) -> Result<Self, SchemaError> {
        let mut root = parse_document(text, budget)?;
        root.map_numbers(JsonNumber::to_java_big_decimal);
        let mut documents = Vec::new();
        for reference in references {
            let value = parse_document(&reference.text, budget).map_err(|error| {
                error.within(format_args!("reference {}", json::excerpt(&reference.name)))
            })?;
            documents.push(compile::ReferencedDocument { name: &reference.name, value });
        }
        let graph = compile::compile(&root, &documents, budget)?;
        let title = root.get("title").and_then(JsonValue::as_str).map(str::to_owned);
        Ok(Self { text: root.to_string(), title, graph })
    }

    /// The JSON without white space, with the keys in their given order.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The root's `title`, which serializers take as the name of a record's type.
    pub fn title(&self) -> Option<&str> {
        self.title.as_deref()
    }

    /// The text with the keys of every object sorted.
    pub fn normalized_text(&self) -> String {
        let Ok(mut root) = json::parse(&self.text) else { return self.text.clone() };
        root.sort_keys();
        root.to_string()
    }

    /// Refuses a schema with a flaw.
    ///
    /// # Errors
    /// The first flaw, with its path.
    pub fn check_strictly(&self) -> Result<(), SchemaError> {
        self.graph.first_flaw.clone().map_or(Ok(()), Err)
    }

    /// An estimate of the schema's memory.
    pub fn memory_bytes(&self) -> usize {
        self.text.len() + self.graph.memory_bytes
    }

    /// The reasons why this schema cannot read the data of `writer`.
    ///
    /// # Errors
    /// When the comparison exceeds a limit.
    pub fn incompatibilities(
        &self,
        writer: &Self,
        budget: &mut WorkBudget,
    ) -> Result<Vec<Incompatibility>, SchemaError> {
        let policy = CompatibilityPolicy::Strict;
        compatibility::incompatibilities(&self.graph, &writer.graph, policy, budget)
    }

    /// The same under [`CompatibilityPolicy::Lenient`].
    ///
    /// # Errors
    /// When the comparison exceeds a limit.
    pub fn lenient_incompatibilities(
        &self,
        writer: &Self,
        budget: &mut WorkBudget,
    ) -> Result<Vec<Incompatibility>, SchemaError> {
        // Its comparison by names can refuse a change that the strict policy proves safe.
        if self.incompatibilities(writer, budget)?.is_empty() {
            return Ok(Vec::new());
        }
        let policy = CompatibilityPolicy::Lenient;
        compatibility::incompatibilities(&self.graph, &writer.graph, policy, budget)
    }

    /// Checks that the payload is JSON that fits this schema.
    ///
    /// # Errors
    /// The path of the first value that does not fit, and the reason.
    pub fn validate(&self, payload: SchemaPayload<'_>) -> Result<(), PayloadError> {
        self.valid_value(payload_text(payload)?).map(drop)
    }

    /// The payload as compact JSON. It need not fit the schema, so any stored record can be read.
    ///
    /// # Errors
    /// For a payload that is not JSON.
    pub fn decode(&self, payload: SchemaPayload<'_>) -> Result<String, PayloadError> {
        Ok(json::parse(payload_text(payload)?)?.to_string())
    }

    /// Validates `json`, and returns it without white space.
    ///
    /// # Errors
    /// The errors of [`Self::validate`].
    pub fn encode(
        &self,
        json: &str,
        _message: Option<&str>,
    ) -> Result<EncodedPayload, PayloadError> {
        let bytes = self.valid_value(json)?.to_string().into_bytes();
        Ok(EncodedPayload { message_indexes: Vec::new(), bytes })
    }

    fn valid_value(&self, text: &str) -> Result<JsonValue, PayloadError> {
        let value = json::parse(text)?;
        let steps_per_byte = VALIDATION_STEPS_PER_NODE * self.graph.nodes.len() as u64;
        let budget = WorkBudget::for_payload_with(text.len(), steps_per_byte);
        validate::validate(&self.graph, &value, &budget)?;
        Ok(value)
    }
}

fn parse_document(text: &str, budget: &mut WorkBudget) -> Result<JsonValue, SchemaError> {
    budget.spend((text.len() / PARSED_BYTES_PER_STEP) as u64)?;
    Ok(json::parse(text)?)
}

fn payload_text(payload: SchemaPayload<'_>) -> Result<&str, PayloadError> {
    std::str::from_utf8(payload.bytes).map_err(|error| {
        PayloadError::new(format!("the JSON is not UTF-8 at byte {}", error.valid_up_to()))
    })
}
