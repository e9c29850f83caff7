//! `unevaluatedProperties` and `unevaluatedItems`.
//!
//! Such a keyword restricts the members that no other subschema of the same value evaluates, also
//! through `allOf`, `$ref` and conditions. It matters to a comparison in two ways:
//!
//! * The writer's keyword bounds the members of an object or array that looks open (`bounds`). The
//!   comparison carries it as its `writer_scope` until it descends to an inner value.
//! * The reader's keyword must accept each member that the reader may not evaluate (`coverage`).

mod bounds;
mod coverage;
mod evaluators;

pub(super) use evaluators::JsonMember;

use super::findings::JsonFindings;
use super::{JsonCompared, JsonComparison};
use crate::SchemaError;
use crate::json_schema::node::{
    JsonArrayRule, JsonContentModel, JsonCountRange, JsonNodeId, JsonObjectRule, JsonRule,
    JsonSchemaGraph, JsonUnevaluated,
};
use evaluators::{JsonContainer, conjuncts};

impl JsonComparison<'_> {
    pub(super) fn compare_unevaluated(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        let read = unevaluated_of(self.reader, reader);
        let written = unevaluated_of(self.writer, writer);
        let outer_scope = self.writer_scope;
        if written.siblings != writer {
            self.writer_scope = Some(writer);
        }
        let mut findings = self.compare_in_place(read.siblings, written.siblings)?;
        if !findings.is_empty() && self.accepts_by_parts(read.siblings, written.siblings)? {
            findings = JsonFindings::default();
        }
        for container in [JsonContainer::Object, JsonContainer::Array] {
            let Some(remaining) = container.unevaluated(&read) else { continue };
            let mut uncovered =
                self.compare_coverage(container, remaining, read.siblings, writer)?;
            // The enclosing schema of the writer describes the same value, and may be stricter.
            if let Some(scope) = outer_scope.filter(|_| !uncovered.is_empty())
                && self.compare_coverage(container, remaining, read.siblings, scope)?.is_empty()
            {
                uncovered = JsonFindings::default();
            }
            findings.append(uncovered);
        }
        self.writer_scope = outer_scope;
        Ok(findings)
    }

    /// Whether each condition of the reader follows from one of the writer, or from its scope.
    /// A closed object may thus gain properties in a new member of `allOf`.
    fn accepts_by_parts(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> Result<bool, SchemaError> {
        if self.writer_scope.is_none() {
            return Ok(false);
        }
        let written = conjuncts(self.writer, writer, self.budget)?;
        for read in conjuncts(self.reader, reader, self.budget)? {
            if !self.accepts_part(read, &written)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn accepts_part(
        &mut self,
        read: JsonNodeId,
        written: &[JsonNodeId],
    ) -> Result<bool, SchemaError> {
        let reader = self.reader;
        let writer = self.writer;
        let mut is_object = false;
        let mut is_array = false;
        for part in written {
            if self.compare_in_place(read, *part)?.is_empty() {
                return Ok(true);
            }
            is_object |= matches!(&writer[*part].rule, JsonRule::Object(rule) if rule.is_typed);
            is_array |= matches!(&writer[*part].rule, JsonRule::Array(rule) if rule.is_typed);
        }
        Ok(match &reader[read].rule {
            JsonRule::Object(rule) if is_object || !rule.is_typed => {
                self.compare_objects(rule, &any_object())?.is_empty()
            }
            JsonRule::Array(rule) if is_array || !rule.is_typed => {
                self.compare_arrays(rule, &any_array())?.is_empty()
            }
            _ => false,
        })
    }
}

fn unevaluated_of(graph: &JsonSchemaGraph, id: JsonNodeId) -> JsonUnevaluated {
    match graph[id].rule {
        JsonRule::Unevaluated(rule) => rule,
        _ => JsonUnevaluated { siblings: id, properties: None, items: None },
    }
}

fn any_object() -> JsonObjectRule {
    JsonObjectRule {
        is_typed: false,
        count: JsonCountRange::default(),
        properties: Default::default(),
        pattern_properties: Vec::new(),
        additional: JsonContentModel::Open,
        has_additional: false,
        required: Default::default(),
        names: None,
        dependent_required: Default::default(),
        dependent_schemas: Default::default(),
    }
}

fn any_array() -> JsonArrayRule {
    JsonArrayRule {
        is_typed: false,
        count: JsonCountRange::default(),
        is_unique: false,
        items: None,
        tuple: None,
        additional: JsonContentModel::Open,
        has_additional: false,
        contains: None,
    }
}
