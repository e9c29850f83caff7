//! Writes a record as JSON. Fields are in the order of their numbers, and map keys are sorted.

use std::collections::BTreeMap;

use base64::Engine;

use super::FieldFault;
use super::values::{MessageValues, for_each_value, text_of};
use super::well_known::{WellKnownType, holds_null, type_of_url};
use crate::WorkBudget;
use crate::json::{java_double_text, write_string};
use crate::limits::{CONVERTED_BYTES_MAX, PAYLOAD_DEPTH_MAX};
use crate::protobuf::kind::ProtoKind;
use crate::protobuf::limits::steps_for;
use crate::protobuf::source::BASE64;
use crate::protobuf::types::{ProtoField, ProtoLabel, ProtoMapEntry, ProtoMessage, ProtoTypes};
use crate::protobuf::wire::WireEntry;

type Decoded = Result<(), FieldFault>;

pub(super) struct ProtoDecoder<'a> {
    pub types: &'a ProtoTypes,
    pub budget: WorkBudget,
    pub depth: usize,
    pub out: String,
}

impl ProtoDecoder<'_> {
    /// Writes a message. It has several `parts` if its field occurs several times.
    pub fn message(&mut self, message: &ProtoMessage, parts: &[&[u8]]) -> Decoded {
        if self.depth >= PAYLOAD_DEPTH_MAX {
            return Err(FieldFault::too_deep());
        }
        self.depth += 1;
        let values = MessageValues::read(message, parts, &mut self.budget)?;
        match WellKnownType::of(message) {
            None => {
                self.out.push('{');
                self.members(message, &values)?;
                self.out.push('}');
            }
            Some(WellKnownType::Any) => self.any(&values)?,
            Some(WellKnownType::Value) => match values.present(message).next() {
                Some((field, entries)) => self.field(field, entries)?,
                None => self.out.push_str("null"),
            },
            Some(WellKnownType::Transparent(field)) => {
                self.field(field, values.of(field.number))?
            }
            Some(WellKnownType::Text(text)) => write_string(&mut self.out, &text.decode(&values)?),
        }
        self.depth -= 1;
        Ok(())
    }

    /// Writes a comma, unless an object or a list has just begun.
    fn separate(&mut self) -> Decoded {
        if self.out.len() > CONVERTED_BYTES_MAX {
            return Err(FieldFault::too_large());
        }
        if !self.out.ends_with(['{', '[']) {
            self.out.push(',');
        }
        Ok(())
    }

    fn key(&mut self, name: &str) -> Decoded {
        self.budget.spend(steps_for(name.len()))?;
        self.separate()?;
        write_string(&mut self.out, name);
        self.out.push(':');
        Ok(())
    }

    fn members(&mut self, message: &ProtoMessage, values: &MessageValues<'_>) -> Decoded {
        self.budget.spend(steps_for(message.fields.len()))?;
        for field in message.fields.values() {
            let entries = values.of(field.number);
            if entries.is_empty() && field.label == ProtoLabel::Required {
                return Err(FieldFault::missing(field));
            }
            let shows_default =
                field.has_implicit_presence() || field.is_repeated() && !field.is_extension;
            if shows_default || !entries.is_empty() {
                self.key(&field.json_name)?;
                self.field(field, entries).map_err(|fault| fault.in_field(field))?;
            }
        }
        Ok(())
    }

    /// Writes the value of a field, or its default if there are no `entries`.
    fn field(&mut self, field: &ProtoField, entries: &[WireEntry<'_>]) -> Decoded {
        if let Some(map) = self.types.map_entry_of(field) {
            return self.map(&map, entries);
        }
        if field.is_repeated() {
            return self.list(field, entries);
        }
        if let Some(message) = self.types.message_of(field) {
            let parts: Vec<&[u8]> = entries.iter().map(|entry| entry.bytes).collect();
            return self.message(message, &parts);
        }
        let default = WireEntry::of_bits(field.number, field.kind.encoding(), 0);
        self.scalar(field, entries.last().copied().unwrap_or(default))
    }

    fn list(&mut self, field: &ProtoField, entries: &[WireEntry<'_>]) -> Decoded {
        self.out.push('[');
        let mut position = 0_usize;
        for entry in entries {
            for_each_value(field, *entry, |value| {
                self.separate()?;
                match self.types.message_of(field) {
                    Some(message) => self.message(message, &[value.bytes])?,
                    None => self.scalar(field, value)?,
                }
                position += 1;
                Ok(())
            })
            .map_err(|fault| fault.in_item(position))?;
        }
        self.out.push(']');
        Ok(())
    }

    fn map(&mut self, map: &ProtoMapEntry<'_>, entries: &[WireEntry<'_>]) -> Decoded {
        // The last entry of a key counts.
        let mut by_key = BTreeMap::new();
        for entry in entries {
            let values = MessageValues::read(map.message, &[entry.bytes], &mut self.budget)?;
            let key = values.last(map.key.number);
            let key = match map.key.kind {
                ProtoKind::String => text_of(map.key, key.bytes)?,
                kind => kind.number_text(key.bits).into(),
            };
            by_key.insert(key, entry.bytes);
        }
        self.out.push('{');
        for (key, bytes) in by_key {
            let values = MessageValues::read(map.message, &[bytes], &mut self.budget)?;
            self.key(&key)?;
            self.field(map.value, values.of(map.value.number))
                .map_err(|fault| fault.in_item(&key))?;
        }
        self.out.push('}');
        Ok(())
    }

    /// The value of a type that the schema does not know stays in base64.
    fn any(&mut self, values: &MessageValues<'_>) -> Decoded {
        let url = String::from_utf8_lossy(values.last(1).bytes);
        let bytes = values.last(2).bytes;
        self.out.push('{');
        if !(url.is_empty() && bytes.is_empty()) {
            self.key("@type")?;
            write_string(&mut self.out, &url);
            match type_of_url(self.types, &url) {
                Some(message) if WellKnownType::of(message).is_none() => {
                    let values = MessageValues::read(message, &[bytes], &mut self.budget)?;
                    self.members(message, &values)?;
                }
                Some(message) => {
                    self.key("value")?;
                    self.message(message, &[bytes])?;
                }
                None => {
                    self.key("value")?;
                    write_string(&mut self.out, &BASE64.encode(bytes));
                }
            }
        }
        self.out.push('}');
        Ok(())
    }

    fn scalar(&mut self, field: &ProtoField, value: WireEntry<'_>) -> Decoded {
        let out = &mut self.out;
        match field.kind {
            ProtoKind::String => write_string(out, &text_of(field, value.bytes)?),
            ProtoKind::Bytes => write_string(out, &BASE64.encode(value.bytes)),
            ProtoKind::Double => write_float(out, &java_double_text(f64::from_bits(value.bits))),
            ProtoKind::Float => {
                write_float(out, &java_double_text(f32::from_bits(value.bits as u32)));
            }
            ProtoKind::Enum(_) if holds_null(self.types, field) => out.push_str("null"),
            ProtoKind::Enum(_) => {
                let values = self.types.enum_of(field);
                match values.and_then(|values| values.names.get(&(value.bits as i32))) {
                    Some(name) => write_string(out, name),
                    None => out.push_str(&field.kind.number_text(value.bits)),
                }
            }
            // JavaScript's numbers cannot hold these.
            ProtoKind::Int64
            | ProtoKind::Uint64
            | ProtoKind::Sint64
            | ProtoKind::Fixed64
            | ProtoKind::Sfixed64 => write_string(out, &field.kind.number_text(value.bits)),
            _ => out.push_str(&field.kind.number_text(value.bits)),
        }
        Ok(())
    }
}

fn write_float(out: &mut String, text: &str) {
    match text {
        "NaN" | "Infinity" | "-Infinity" => write_string(out, text),
        _ => out.push_str(text),
    }
}
