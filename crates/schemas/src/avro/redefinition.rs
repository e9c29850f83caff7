//! The comparison of two definitions of one name.
//!
//! A stored text repeats the inner types of its references, so a repeated definition must be legal.

use super::normal_form::{normal_default, normal_properties};
use super::types::{AvroField, AvroKind, AvroType, AvroTypeId, AvroTypes};
use crate::json::JsonObject;

/// True if the definitions differ at most in docs, aliases and what normalisation changes.
pub fn is_same_definition(types: &AvroTypes, first: &AvroType, second: &AvroType) -> bool {
    let is_same_kind = match (&first.kind, &second.kind) {
        (AvroKind::Primitive(first), AvroKind::Primitive(second)) => first == second,
        (AvroKind::Array(first), AvroKind::Array(second))
        | (AvroKind::Map(first), AvroKind::Map(second)) => is_same_type(types, *first, *second),
        (AvroKind::Union(first), AvroKind::Union(second)) => {
            all_pairs(first, second, |first, second| is_same_type(types, *first, *second))
        }
        (AvroKind::Record(first), AvroKind::Record(second)) => {
            all_pairs(&first.fields, &second.fields, |first, second| {
                is_same_field(types, first, second)
            })
        }
        (AvroKind::Enum(first), AvroKind::Enum(second)) => first.symbols == second.symbols,
        (AvroKind::Fixed(first), AvroKind::Fixed(second)) => first.size == second.size,
        _ => false,
    };
    is_same_kind && has_same_members(&first.properties, &second.properties)
}

/// Named types are compared by id, so the recursion is no deeper than the text.
fn is_same_type(types: &AvroTypes, first: AvroTypeId, second: AvroTypeId) -> bool {
    first == second
        || types[first].naming().is_none()
            && is_same_definition(types, &types[first], &types[second])
}

fn is_same_field(types: &AvroTypes, first: &AvroField, second: &AvroField) -> bool {
    let default = |field: &AvroField| {
        field.default.as_ref().map(|default| normal_default(types, field.type_id, default))
    };
    first.name == second.name
        && default(first) == default(second)
        && first.order == second.order
        && has_same_members(&first.properties, &second.properties)
        && is_same_type(types, first.type_id, second.type_id)
}

fn has_same_members(first: &JsonObject, second: &JsonObject) -> bool {
    normal_properties(first, None) == normal_properties(second, None)
}

fn all_pairs<T>(first: &[T], second: &[T], is_same: impl Fn(&T, &T) -> bool) -> bool {
    first.len() == second.len()
        && first.iter().zip(second).all(|(first, second)| is_same(first, second))
}
