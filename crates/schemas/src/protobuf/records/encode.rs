//! Serializes JSON as a record. A field has its declared name or its JSON name.

use std::collections::BTreeMap;

use base64::Engine;

use super::FieldFault;
use super::well_known::{WellKnownType, holds_null, type_of_url};
use crate::WorkBudget;
use crate::json::{JsonObject, JsonValue, excerpt};
use crate::limits::{CONVERTED_BYTES_MAX, PAYLOAD_DEPTH_MAX};
use crate::protobuf::kind::ProtoKind;
use crate::protobuf::limits::steps_for;
use crate::protobuf::source::BASE64;
use crate::protobuf::types::{ProtoField, ProtoMapEntry, ProtoMessage, ProtoTypes};
use crate::protobuf::wire::{self, WireEncoding, WireEntry};

type Serialized = Result<Vec<u8>, FieldFault>;
type FieldWritten = Result<(), FieldFault>;

pub(super) struct ProtoEncoder<'a> {
    pub types: &'a ProtoTypes,
    pub budget: WorkBudget,
    pub depth: usize,
}

/// A field with its value.
struct GivenField<'a> {
    field: &'a ProtoField,
    value: &'a JsonValue,
}

impl ProtoEncoder<'_> {
    pub fn message(&mut self, message: &ProtoMessage, value: &JsonValue) -> Serialized {
        if self.depth >= PAYLOAD_DEPTH_MAX {
            return Err(FieldFault::too_deep());
        }
        self.depth += 1;
        let mut bytes = Vec::new();
        match WellKnownType::of(message) {
            None => bytes = self.members(message, object_of(value)?.iter())?,
            Some(WellKnownType::Any) => bytes = self.any(object_of(value)?)?,
            Some(WellKnownType::Value) => {
                let field = message.fields.get(&value_field_number(value));
                self.field(field.ok_or_else(|| expected("a value", value))?, value, &mut bytes)?;
            }
            Some(WellKnownType::Transparent(field)) => self.field(field, value, &mut bytes)?,
            Some(WellKnownType::Text(text)) => {
                bytes =
                    text.encode(value.as_str().ok_or_else(|| expected(text.example(), value))?)?;
            }
        }
        self.depth -= 1;
        // Each level copies its bytes into the one around it.
        self.budget.spend(steps_for(bytes.len()))?;
        if bytes.len() > CONVERTED_BYTES_MAX { Err(FieldFault::too_large()) } else { Ok(bytes) }
    }

    fn members<'v>(
        &mut self,
        message: &ProtoMessage,
        members: impl Iterator<Item = (&'v str, &'v JsonValue)>,
    ) -> Serialized {
        let mut given = BTreeMap::new();
        let mut chosen_fields = BTreeMap::new();
        for (name, value) in members {
            let field = message.field_named(name).ok_or_else(|| {
                FieldFault::new(format!("{} has no field '{}'", message.full_name, excerpt(name)))
            })?;
            if value.is_null() && (field.is_repeated() || !holds_null(self.types, field)) {
                continue;
            }
            if given.insert(field.number, GivenField { field, value }).is_some() {
                return Err(FieldFault::new("the field is given twice").in_field(field));
            }
            if let Some(other) = field.oneof.and_then(|oneof| chosen_fields.insert(oneof, field)) {
                let problem = format!("{} is in the same oneof; give only one", other.name);
                return Err(FieldFault::new(problem).in_field(field));
            }
        }
        let missing = message.required.iter().find(|number| !given.contains_key(number));
        if let Some(field) = missing.and_then(|number| message.fields.get(number)) {
            return Err(FieldFault::missing(field));
        }
        let mut bytes = Vec::new();
        for GivenField { field, value } in given.into_values() {
            self.field(field, value, &mut bytes).map_err(|fault| fault.in_field(field))?;
        }
        Ok(bytes)
    }

    fn field(&mut self, field: &ProtoField, value: &JsonValue, out: &mut Vec<u8>) -> FieldWritten {
        if let Some(map) = self.types.map_entry_of(field) {
            for (key, value) in object_of(value)?.iter() {
                let entry = self.map_entry(&map, key, value).map_err(|fault| fault.in_item(key))?;
                WireEntry::of_bytes(field.number, field.kind.encoding(), &entry).write_to(out);
            }
            return Ok(());
        }
        if !field.is_repeated() {
            return self.value(field, value, |entry| {
                if !(field.has_implicit_presence() && entry.is_default()) {
                    entry.write_to(out);
                }
            });
        }
        let items = value.as_array().ok_or_else(|| expected("an array", value))?;
        let mut packed = Vec::new();
        for (position, item) in items.iter().enumerate() {
            self.value(field, item, |entry| match field.is_packed {
                true => wire::write_bits(&mut packed, entry.encoding, entry.bits),
                false => entry.write_to(out),
            })
            .map_err(|fault| fault.in_item(position))?;
        }
        if !packed.is_empty() {
            WireEntry::of_bytes(field.number, WireEncoding::Delimited, &packed).write_to(out);
        }
        Ok(())
    }

    fn map_entry(&mut self, map: &ProtoMapEntry<'_>, key: &str, value: &JsonValue) -> Serialized {
        let mut bytes = Vec::new();
        self.value(map.key, &JsonValue::String(key.into()), |entry| entry.write_to(&mut bytes))?;
        self.value(map.value, value, |entry| entry.write_to(&mut bytes))?;
        Ok(bytes)
    }

    /// Passes one value of `field` to `write`.
    fn value(
        &mut self,
        field: &ProtoField,
        value: &JsonValue,
        write: impl FnOnce(WireEntry<'_>),
    ) -> FieldWritten {
        let encoding = field.kind.encoding();
        let mismatch = || expected(&format!("a value of {}", self.types.type_name(field)), value);
        if field.kind.is_packable() {
            let bits = self.bits(field, value).ok_or_else(mismatch)?;
            write(WireEntry::of_bits(field.number, encoding, bits));
            return Ok(());
        }
        let bytes = match self.types.message_of(field) {
            Some(message) => self.message(message, value)?,
            None if field.kind == ProtoKind::Bytes => bytes_of(value)?,
            None => value.as_str().ok_or_else(mismatch)?.into(),
        };
        write(WireEntry::of_bytes(field.number, encoding, &bytes));
        Ok(())
    }

    fn bits(&self, field: &ProtoField, value: &JsonValue) -> Option<u64> {
        let text = match value {
            JsonValue::Null => return holds_null(self.types, field).then_some(0),
            JsonValue::Bool(value) => {
                return (field.kind == ProtoKind::Bool).then_some(u64::from(*value));
            }
            JsonValue::Number(number) => number.text(),
            _ => value.as_str()?,
        };
        if let Some(number) = self.types.enum_of(field).and_then(|values| values.numbers.get(text))
        {
            return Some(i64::from(*number) as u64);
        }
        let bits = field.kind.parse_number(text)?;
        let is_infinite = match field.kind {
            ProtoKind::Double => f64::from_bits(bits).is_infinite(),
            ProtoKind::Float => f32::from_bits(bits as u32).is_infinite(),
            _ => false,
        };
        (!is_infinite || text.ends_with("Infinity")).then_some(bits)
    }

    /// The value of a type that the schema does not know is given in base64.
    fn any(&mut self, object: &JsonObject) -> Serialized {
        if object.is_empty() {
            return Ok(Vec::new());
        }
        let url = object.get("@type").and_then(JsonValue::as_str);
        let url = url.ok_or("an Any needs the URL of its type in '@type'")?;
        let content = match (type_of_url(self.types, url), object.get("value")) {
            (Some(message), _) if WellKnownType::of(message).is_none() => {
                self.members(message, object.iter().filter(|(name, _)| *name != "@type"))?
            }
            (Some(message), Some(value)) if object.len() == 2 => self.message(message, value)?,
            (Some(_), _) => return Err("an Any of this type has only '@type' and 'value'".into()),
            (None, Some(value)) if object.len() == 2 => bytes_of(value)?,
            (None, _) => {
                let problem = format!("the schema and its imports lack the type {}", excerpt(url));
                return Err(FieldFault::new(problem));
            }
        };
        let mut bytes = Vec::new();
        for (number, value) in [(1, url.as_bytes()), (2, &content)] {
            if !value.is_empty() {
                WireEntry::of_bytes(number, WireEncoding::Delimited, value).write_to(&mut bytes);
            }
        }
        Ok(bytes)
    }
}

/// The field of `google.protobuf.Value` that holds `value`.
fn value_field_number(value: &JsonValue) -> u32 {
    match value {
        JsonValue::Null => 1,
        JsonValue::Number(_) => 2,
        JsonValue::String(_) => 3,
        JsonValue::Bool(_) => 4,
        JsonValue::Object(_) => 5,
        JsonValue::Array(_) => 6,
    }
}

fn object_of(value: &JsonValue) -> Result<&JsonObject, FieldFault> {
    value.as_object().ok_or_else(|| expected("an object", value))
}

/// Reads base64 in the standard alphabet or in that for URLs.
fn bytes_of(value: &JsonValue) -> Serialized {
    let standard = value.as_str().map(|text| text.replace('-', "+").replace('_', "/"));
    let bytes = standard.and_then(|text| BASE64.decode(text).ok());
    bytes.ok_or_else(|| expected("bytes in base64", value))
}

fn expected(wanted: &str, found: &JsonValue) -> FieldFault {
    FieldFault::new(format!("expected {wanted}, but found {}", excerpt(&found.to_string())))
}
