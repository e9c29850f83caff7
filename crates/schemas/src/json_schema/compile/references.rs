//! The rules of `$ref`, `$recursiveRef` and `$dynamicRef`.

use std::collections::BTreeMap;

use super::JsonSchemaCompiler;
use super::keywords::JsonKeywords;
use super::resources::{JsonSchemaDraft, RECURSIVE_ANCHOR};
use crate::SchemaError;
use crate::json;
use crate::json_schema::node::JsonRule;

impl<'a> JsonSchemaCompiler<'a> {
    pub(super) fn reference_rules(
        &mut self,
        keywords: &JsonKeywords<'a>,
    ) -> Result<Vec<JsonRule>, SchemaError> {
        let mut rules = Vec::new();
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"] {
            if let Some(reference) = keywords.text(keyword)? {
                rules.push(self.reference_rule(keywords, keyword, reference)?);
            }
        }
        Ok(rules)
    }

    fn reference_rule(
        &mut self,
        keywords: &JsonKeywords<'a>,
        keyword: &str,
        reference: &str,
    ) -> Result<JsonRule, SchemaError> {
        let Some(target) = self.index.find(reference, keywords.resource, self.budget)? else {
            return Ok(self.rule_without_target(&keywords.path_of(keyword), reference));
        };
        let path = json::excerpt(reference);
        let fallback = self.enqueue(target, path.clone())?;
        let anchor = match keyword {
            "$recursiveRef" => Some(RECURSIVE_ANCHOR),
            "$dynamicRef" => reference.split_once('#').map(|(_, fragment)| fragment),
            _ => None,
        };
        let candidates = anchor.map_or(&[][..], |name| self.index.dynamic_anchors(name)).to_vec();
        self.budget.spend(candidates.len() as u64)?;
        // The reference is dynamic only if its own target has the anchor.
        if !candidates.iter().any(|candidate| std::ptr::eq(candidate.value, target.value)) {
            return Ok(JsonRule::Reference(fallback));
        }
        let mut overrides = BTreeMap::new();
        for candidate in candidates {
            let node = self.enqueue(candidate, path.clone())?;
            overrides.entry(candidate.resource).or_insert(node);
        }
        self.graph.memory_bytes += overrides.len() * 4 * size_of::<usize>();
        Ok(JsonRule::DynamicReference { fallback, overrides })
    }

    fn rule_without_target(&mut self, path: &str, reference: &str) -> JsonRule {
        // A value that is itself a schema is not checked against its meta-schema.
        if is_in_meta_schema(reference) {
            return JsonRule::Anything;
        }
        let advice = match reference.starts_with('#') {
            true => "the schema has no such subschema or anchor",
            false => "register that schema, and pass it as a reference of this name",
        };
        let message = format!("{path}: cannot resolve {:?}: {advice}", json::excerpt(reference));
        self.graph.first_flaw.get_or_insert_with(|| SchemaError::invalid(&message));
        self.graph.memory_bytes += message.len();
        JsonRule::Flawed { origin: reference.into(), message: message.into() }
    }
}

/// Whether a `$ref` leads into the meta-schema of a draft, or into that of one of its vocabularies.
fn is_in_meta_schema(reference: &str) -> bool {
    let address = reference.split('#').next().unwrap_or_default();
    let of_draft = address.split_once("/meta/").map(|(draft, _)| format!("{draft}/schema"));
    JsonSchemaDraft::of_address(of_draft.as_deref().unwrap_or(address)).is_some()
}
