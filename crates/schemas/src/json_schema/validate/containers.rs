//! The keywords of arrays and objects.

use std::collections::BTreeMap;

use super::{EvaluatedMembers, JsonRejection, JsonValidator, JsonVerdict};
use crate::json::{JsonObject, JsonValue, excerpt};
use crate::json_schema::identity::identity_of;
use crate::json_schema::limits::text_steps;
use crate::json_schema::node::{
    JsonArrayRule, JsonContains, JsonContentModel, JsonNodeId, JsonObjectRule,
};

impl JsonValidator<'_> {
    pub(super) fn check_array(
        &mut self,
        rule: &JsonArrayRule,
        items: &[JsonValue],
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        self.check_count(rule.count, items.len(), "items")?;
        for (position, item) in items.iter().enumerate() {
            let Some(schema) = schema_of_item(rule, position) else { break };
            self.check_alone(schema, item).map_err(|rejection| rejection.below(position))?;
            evaluated.insert(position);
        }
        if let Some(contains) = &rule.contains {
            self.check_contains(contains, items, evaluated)?;
        }
        if rule.is_unique { self.check_unique(items) } else { Ok(()) }
    }

    fn check_contains(
        &mut self,
        contains: &JsonContains,
        items: &[JsonValue],
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        let mut count = 0;
        for (position, item) in items.iter().enumerate() {
            if self.fits(contains.schema, item, &mut EvaluatedMembers::default())? {
                count += 1;
                if contains.evaluates {
                    evaluated.insert(position);
                }
            }
        }
        self.check_count(contains.count, count, "items that fit `contains`")
    }

    fn check_unique(&mut self, items: &[JsonValue]) -> JsonVerdict {
        let mut positions = BTreeMap::new();
        for (position, item) in items.iter().enumerate() {
            self.budget.spend(4)?;
            if let Some(first) = positions.insert(identity_of(item, self.budget)?, position) {
                return self.mismatch(|| format!("the items {first} and {position} are equal"));
            }
        }
        Ok(())
    }

    pub(super) fn check_members(
        &mut self,
        rule: &JsonObjectRule,
        object: &JsonObject,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        self.check_presence(rule, object)?;
        for (position, (name, value)) in object.iter().enumerate() {
            if self.check_member(rule, name, value).map_err(|rejection| rejection.below(name))? {
                evaluated.insert(position);
            }
        }
        Ok(())
    }

    /// Checks the keywords that ask which properties exist.
    fn check_presence(&mut self, rule: &JsonObjectRule, object: &JsonObject) -> JsonVerdict {
        self.check_count(rule.count, object.len(), "properties")?;
        for name in &rule.required {
            self.budget.spend(text_steps(name))?;
            self.require(object.contains_key(name), || {
                format!("the required property {:?} is missing", excerpt(name))
            })?;
        }
        for (trigger, names) in &rule.dependent_required {
            self.budget.spend(text_steps(trigger))?;
            if !object.contains_key(trigger) {
                continue;
            }
            for name in names {
                self.budget.spend(text_steps(name))?;
                self.require(object.contains_key(name), || {
                    format!(
                        "the property {:?} needs {:?}, which is missing",
                        excerpt(trigger),
                        excerpt(name)
                    )
                })?;
            }
        }
        Ok(())
    }

    /// Returns whether a keyword has evaluated the member.
    fn check_member(
        &mut self,
        rule: &JsonObjectRule,
        name: &str,
        value: &JsonValue,
    ) -> Result<bool, JsonRejection> {
        self.budget.spend(text_steps(name))?;
        if let Some(names) = rule.names {
            self.check_alone(names, &JsonValue::from(name))?;
        }
        let mut is_listed = false;
        if let Some(schema) = rule.properties.get(name) {
            is_listed = true;
            self.check_alone(*schema, value)?;
        }
        for property in &rule.pattern_properties {
            if self.matches(&property.pattern, name)? {
                is_listed = true;
                self.check_alone(property.schema, value)?;
            }
        }
        match rule.additional {
            _ if is_listed => {}
            JsonContentModel::Open => return Ok(rule.has_additional),
            JsonContentModel::Closed => {
                self.mismatch(|| "the schema has no such property".to_owned())?
            }
            JsonContentModel::PartiallyOpen(schema) => self.check_alone(schema, value)?,
        }
        Ok(true)
    }

    pub(super) fn check_dependent_schemas(
        &mut self,
        rule: &JsonObjectRule,
        object: &JsonValue,
        evaluated: &mut EvaluatedMembers,
    ) -> JsonVerdict {
        for (trigger, schema) in &rule.dependent_schemas {
            self.budget.spend(text_steps(trigger))?;
            if object.get(trigger).is_some() {
                self.check(*schema, object, evaluated)?;
            }
        }
        Ok(())
    }
}

/// `None`: no keyword applies to this item or a later one.
fn schema_of_item(rule: &JsonArrayRule, position: usize) -> Option<JsonNodeId> {
    let Some(tuple) = &rule.tuple else { return rule.items };
    tuple.get(position).copied().or(match rule.additional {
        JsonContentModel::Open => rule.has_additional.then_some(JsonNodeId::ANYTHING),
        JsonContentModel::Closed => Some(JsonNodeId::NOTHING),
        JsonContentModel::PartiallyOpen(schema) => Some(schema),
    })
}
