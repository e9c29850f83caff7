//! The checks of namespaces and defaults, which only new schemas must pass.
//!
//! Avro before 1.12 did not enforce them, so registries hold schemas that fail them.

use super::attributes::{NON_FINITE_NAMES, as_int};
use super::name::check_identifier;
use super::types::{AvroField, AvroKind, AvroPrimitive, AvroType, AvroTypeId, AvroTypes};
use crate::json::{JsonValue, excerpt};
use crate::limits::JSON_DEPTH_MAX;
use crate::{BudgetExceeded, SchemaError, WorkBudget};

/// Checks the types from position `first` on. The earlier ones belong to references.
pub fn check_strictly(types: &AvroTypes, first: usize) -> Result<(), SchemaError> {
    let mut check = AvroDefaultCheck { types, budget: WorkBudget::for_schema() };
    for avro_type in types.iter().skip(first) {
        check
            .definition(avro_type)
            .map_err(|error| error.within(format_args!("in {}", avro_type.description())))?;
    }
    Ok(())
}

struct AvroDefaultCheck<'a> {
    types: &'a AvroTypes,
    budget: WorkBudget,
}

impl AvroDefaultCheck<'_> {
    fn definition(&mut self, avro_type: &AvroType) -> Result<(), SchemaError> {
        let namespace = avro_type.naming().map_or("", |naming| naming.name.namespace());
        if !namespace.is_empty() {
            let checked = namespace.split('.').try_for_each(check_identifier);
            checked.map_err(|error| error.within("invalid namespace"))?;
        }
        let AvroKind::Record(record) = &avro_type.kind else { return Ok(()) };
        for field in &record.fields {
            let Some(default) = &field.default else { continue };
            if !self.has_valid_default(field, 0)? {
                return Err(SchemaError::invalid(format!(
                    "invalid default for the field {}: {} does not fit its type, {}",
                    field.name,
                    excerpt(&default.to_string()),
                    self.types[field.type_id].description()
                )));
            }
        }
        Ok(())
    }

    fn has_valid_default(
        &mut self,
        field: &AvroField,
        depth: usize,
    ) -> Result<bool, BudgetExceeded> {
        let Some(default) = &field.default else { return Ok(false) };
        let primitive = self.types[field.type_id].primitive();
        let is_non_finite = matches!(primitive, Some(AvroPrimitive::Float | AvroPrimitive::Double))
            && default.as_str().is_some_and(|text| NON_FINITE_NAMES.contains(&text));
        Ok(is_non_finite || self.fits(field.type_id, default, depth)?)
    }

    /// Java's rule: any branch of a union may match, and any string is a symbol or a fixed.
    fn fits(
        &mut self,
        id: AvroTypeId,
        value: &JsonValue,
        depth: usize,
    ) -> Result<bool, BudgetExceeded> {
        self.budget.spend(1)?;
        // Only a default that contains itself is this deep.
        if depth > 2 * JSON_DEPTH_MAX {
            return Ok(false);
        }
        let depth = depth + 1;
        match (&self.types[id].kind, value) {
            (AvroKind::Primitive(primitive), _) => Ok(fits_primitive(*primitive, value)),
            (AvroKind::Enum(_) | AvroKind::Fixed(_), JsonValue::String(_)) => Ok(true),
            (AvroKind::Array(inner), JsonValue::Array(items)) => {
                all(items, |item| self.fits(*inner, item, depth))
            }
            (AvroKind::Map(inner), JsonValue::Object(entries)) => {
                all(entries.values(), |entry| self.fits(*inner, entry, depth))
            }
            (AvroKind::Union(branches), _) => {
                Ok(!all(branches, |branch| Ok(!self.fits(*branch, value, depth)?))?)
            }
            (AvroKind::Record(record), JsonValue::Object(members)) => {
                all(&record.fields, |field| match members.get(&field.name) {
                    Some(member) => self.fits(field.type_id, member, depth),
                    None => self.has_valid_default(field, depth),
                })
            }
            _ => Ok(false),
        }
    }
}

fn fits_primitive(primitive: AvroPrimitive, value: &JsonValue) -> bool {
    match primitive {
        AvroPrimitive::Null => value.is_null(),
        AvroPrimitive::Boolean => value.as_bool().is_some(),
        AvroPrimitive::Int => as_int(value).is_some(),
        AvroPrimitive::Long => value.as_number().is_some_and(|number| number.as_i64().is_some()),
        AvroPrimitive::Float | AvroPrimitive::Double => value.as_number().is_some(),
        AvroPrimitive::Bytes | AvroPrimitive::String => value.as_str().is_some(),
    }
}

fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut holds: impl FnMut(T) -> Result<bool, BudgetExceeded>,
) -> Result<bool, BudgetExceeded> {
    for item in items {
        if !holds(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}
