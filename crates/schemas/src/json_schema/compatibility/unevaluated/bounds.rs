//! The members that the writer's `unevaluated…` keyword allows in an object or array that looks open.
//!
//! Some evaluator in the writer's scope has accepted each member. The reader is safe if it accepts
//! the schemas of all evaluators that may have, or the schema of one that certainly has.

use super::evaluators::{
    JsonContainer, JsonEvaluator, JsonMember, JsonReach, in_place, schema_of, schemas_listing,
};
use crate::SchemaError;
use crate::json_schema::compatibility::JsonComparison;
use crate::json_schema::node::{
    JsonArrayRule, JsonNodeId, JsonObjectRule, JsonPatternProperty, JsonRule,
};
use crate::json_schema::pattern::PatternDialect;

type JsonAccepts = Result<bool, SchemaError>;

impl<'a> JsonComparison<'a> {
    /// The writer's scope, if it restricts the members of this container.
    fn scope_of(&self, container: JsonContainer) -> Option<JsonNodeId> {
        self.writer_scope.filter(|scope| container.remaining(&self.writer[*scope].rule).is_some())
    }

    /// Whether `schema` accepts all values that the writer's scope allows for a named property or
    /// a position. It is false without a scope.
    pub fn accepts_in_scope(&mut self, schema: JsonNodeId, member: JsonMember<'_>) -> JsonAccepts {
        let container = match member {
            JsonMember::At(_) => JsonContainer::Array,
            _ => JsonContainer::Object,
        };
        let Some(scope) = self.scope_of(container) else { return Ok(false) };
        let writer = self.writer;
        let mut certain = Vec::new();
        for id in in_place(writer, scope, JsonReach::Certain, self.budget)? {
            certain.extend(schemas_listing(&writer[id].rule, member, self.budget)?);
        }
        for written in &certain {
            if self.compare(schema, *written)?.is_empty() {
                return Ok(true);
            }
        }
        if !certain.is_empty() {
            return Ok(false);
        }
        for id in in_place(writer, scope, JsonReach::Possible, self.budget)? {
            let rule = &writer[id].rule;
            let mut schemas = schemas_listing(rule, member, self.budget)?;
            if schemas.is_empty() {
                schemas.extend(container.remaining(rule));
            }
            if let JsonRule::Array(rule) = rule {
                let contains = rule.contains.filter(|contains| contains.evaluates);
                let contains = contains.filter(|_| container == JsonContainer::Array);
                schemas.extend(contains.map(|contains| contains.schema));
            }
            for written in schemas {
                if !self.compare(schema, written)?.is_empty() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Whether the reader's `additionalProperties` accepts what the writer's scope leaves to it.
    pub fn accepts_additional_in_scope(&mut self, reader: &JsonObjectRule) -> JsonAccepts {
        let is_listed = |this: &mut Self, member: JsonMember<'_>| {
            for property in &reader.pattern_properties {
                this.budget.spend(1)?;
                let pattern = &property.pattern;
                match member {
                    JsonMember::Named(name)
                        if pattern.is_match(name, PatternDialect::EcmaScript, this.budget)? =>
                    {
                        return Ok(true);
                    }
                    JsonMember::Matching(other) if other.source == pattern.source => {
                        return Ok(true);
                    }
                    _ => {}
                }
            }
            Ok(matches!(member, JsonMember::Named(name) if reader.properties.contains_key(name)))
        };
        self.accepts_evaluators(JsonContainer::Object, schema_of(reader.additional), is_listed)
    }

    /// Whether the reader's rule for the items after its tuple accepts those of the writer's scope.
    pub fn accepts_further_items_in_scope(&mut self, reader: &JsonArrayRule) -> JsonAccepts {
        let listed = reader.tuple.as_ref().map_or(0, Vec::len);
        let schema = reader.items.unwrap_or(schema_of(reader.additional));
        self.accepts_evaluators(JsonContainer::Array, schema, |_, member| {
            Ok(matches!(member, JsonMember::At(position) if position < listed))
        })
    }

    /// Whether a new entry of `patternProperties` refuses a member that the writer's scope allows.
    pub fn refuses_matching_in_scope(&mut self, added: &JsonPatternProperty) -> JsonAccepts {
        if self.scope_of(JsonContainer::Object).is_none() {
            return Ok(false);
        }
        let is_other = |this: &mut Self, member: JsonMember<'_>| match member {
            JsonMember::Named(name) => {
                Ok(!added.pattern.is_match(name, PatternDialect::EcmaScript, this.budget)?)
            }
            // Two patterns are taken to select different names, as they are without a scope.
            JsonMember::Matching(other) => Ok(other.source != added.pattern.source),
            _ => Ok(false),
        };
        Ok(!self.accepts_evaluators(JsonContainer::Object, added.schema, is_other)?)
    }

    /// Whether `schema` accepts the members of all evaluators in the scope that are not exempt.
    fn accepts_evaluators(
        &mut self,
        container: JsonContainer,
        schema: JsonNodeId,
        is_exempt: impl Fn(&mut Self, JsonMember<'a>) -> JsonAccepts,
    ) -> JsonAccepts {
        let Some(scope) = self.scope_of(container) else { return Ok(false) };
        let writer = self.writer;
        for id in in_place(writer, scope, JsonReach::Possible, self.budget)? {
            for JsonEvaluator { member, schema: written } in
                container.evaluators(&writer[id].rule, self.budget)?
            {
                if !is_exempt(self, member)? && !self.compare(schema, written)?.is_empty() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}
