//! The spelling of properties and defaults under `normalize=true`, as in Confluent's registry.

use super::attributes::as_int;
use super::types::{AvroKind, AvroPrimitive, AvroType, AvroTypeId, AvroTypes};
use crate::json::{self, JsonObject, JsonValue, java_double_text};

/// Sorts properties by key. The attributes of a valid logical type of `owner` come first.
pub fn normal_properties(properties: &JsonObject, owner: Option<&AvroType>) -> JsonObject {
    let mut sorted = properties.clone();
    sorted.sort_keys();
    sorted.values_mut().for_each(JsonValue::sort_keys);
    let leading = owner.map(logical_type_keys).unwrap_or_default();
    (leading.iter().copied().chain(sorted.keys()))
        .filter_map(|key| Some((key.to_owned(), sorted.get(key)?.clone())))
        .collect()
}

/// The keys that declare the type's logical type. They are empty if it is unknown or invalid.
fn logical_type_keys(avro_type: &AvroType) -> &'static [&'static str] {
    let primitive = avro_type.primitive();
    let size = if let AvroKind::Fixed(fixed) = &avro_type.kind { Some(fixed.size) } else { None };
    let name = avro_type.properties.get("logicalType").and_then(JsonValue::as_str);
    let is_valid = match name.unwrap_or_default() {
        "decimal" => return decimal_keys(avro_type),
        "big-decimal" => primitive == Some(AvroPrimitive::Bytes),
        "uuid" => primitive == Some(AvroPrimitive::String) || size == Some(16),
        "duration" => size == Some(12),
        "date" | "time-millis" => primitive == Some(AvroPrimitive::Int),
        "time-micros" => primitive == Some(AvroPrimitive::Long),
        other => {
            let unit = other.strip_prefix("local-").unwrap_or(other).strip_prefix("timestamp-");
            matches!(unit, Some("millis" | "micros" | "nanos"))
                && primitive == Some(AvroPrimitive::Long)
        }
    };
    if is_valid { &["logicalType"] } else { &[] }
}

fn decimal_keys(avro_type: &AvroType) -> &'static [&'static str] {
    let precision_max = match &avro_type.kind {
        AvroKind::Primitive(AvroPrimitive::Bytes) => i32::MAX,
        AvroKind::Fixed(fixed) => ((8.0 * fixed.size as f64 - 1.0) * 2_f64.log10()) as i32,
        _ => 0,
    };
    let precision = avro_type.properties.get("precision").and_then(as_int).unwrap_or(0);
    match avro_type.properties.get("scale").map_or(Some(0), as_int) {
        _ if !(1..=precision_max).contains(&precision) => &[],
        Some(0) => &["logicalType", "precision"],
        Some(scale) if (1..=precision).contains(&scale) => &["logicalType", "precision", "scale"],
        _ => &[],
    }
}

/// Sorts the keys of a default, and spells its floats and doubles with a fraction.
pub fn normal_default(types: &AvroTypes, id: AvroTypeId, default: &JsonValue) -> JsonValue {
    let mut normal = default.clone();
    respell_numbers(types, id, &mut normal);
    normal.sort_keys();
    normal
}

fn respell_numbers(types: &AvroTypes, id: AvroTypeId, value: &mut JsonValue) {
    let spelling = match (&types[id].kind, &mut *value) {
        (AvroKind::Primitive(AvroPrimitive::Float), JsonValue::Number(number)) => {
            java_double_text(number.as_f64() as f32)
        }
        (AvroKind::Primitive(AvroPrimitive::Double), JsonValue::Number(number)) => {
            java_double_text(number.as_f64())
        }
        (AvroKind::Union(branches), _) => {
            return branches.iter().take(1).for_each(|first| respell_numbers(types, *first, value));
        }
        (AvroKind::Array(inner), JsonValue::Array(items)) => {
            return items.iter_mut().for_each(|item| respell_numbers(types, *inner, item));
        }
        (AvroKind::Map(inner), JsonValue::Object(entries)) => {
            return entries.values_mut().for_each(|entry| respell_numbers(types, *inner, entry));
        }
        (AvroKind::Record(record), JsonValue::Object(members)) => {
            let fields: Vec<_> = members.keys().map(|key| record.field(key)).collect();
            for (field, member) in fields.into_iter().zip(members.values_mut()) {
                if let Some(field) = field {
                    respell_numbers(types, field.type_id, member);
                }
            }
            return;
        }
        _ => return,
    };
    // An infinite value has no JSON number, and stays as it is.
    if let Ok(number) = json::parse(&spelling) {
        *value = number;
    }
}
