//! The messages of `google.protobuf` that have a JSON form of their own.

use prost_reflect::prost_types::{Duration, Timestamp};

use super::FieldFault;
use super::values::MessageValues;
use crate::json::excerpt;
use crate::protobuf::names::camel_case;
use crate::protobuf::types::{ProtoField, ProtoMessage, ProtoTypes};
use crate::protobuf::wire::{WireEncoding, WireEntry};

/// The years 1 to 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;
/// 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;
const NANOS_MAX: u32 = 999_999_999;

#[derive(Clone, Copy)]
pub(super) enum WellKnownType<'a> {
    /// An object with the type's URL in `@type`.
    Any,
    /// The JSON of the field that is set.
    Value,
    /// The JSON of its only field: a wrapper, `Struct` or `ListValue`.
    Transparent(&'a ProtoField),
    Text(WellKnownText),
}

/// A message whose JSON is a string.
#[derive(Clone, Copy)]
pub(super) enum WellKnownText {
    Timestamp,
    Duration,
    FieldMask,
}

impl<'a> WellKnownType<'a> {
    pub fn of(message: &'a ProtoMessage) -> Option<Self> {
        Some(match message.full_name.strip_prefix("google.protobuf.")? {
            "Any" => Self::Any,
            "Value" => Self::Value,
            "Timestamp" => Self::Text(WellKnownText::Timestamp),
            "Duration" => Self::Text(WellKnownText::Duration),
            "FieldMask" => Self::Text(WellKnownText::FieldMask),
            "Struct" | "ListValue" | "BoolValue" | "StringValue" | "BytesValue" | "FloatValue"
            | "DoubleValue" | "Int32Value" | "Int64Value" | "UInt32Value" | "UInt64Value" => {
                Self::Transparent(message.fields.get(&1)?)
            }
            _ => return None,
        })
    }
}

/// True if JSON's null is a value of `field`, not its absence.
pub(super) fn holds_null(types: &ProtoTypes, field: &ProtoField) -> bool {
    matches!(types.type_name(field), "google.protobuf.Value" | "google.protobuf.NullValue")
}

/// The type in an `Any`, if the schema or one of its imports declares it.
pub(super) fn type_of_url<'a>(types: &'a ProtoTypes, url: &str) -> Option<&'a ProtoMessage> {
    types.message_named(url.rsplit('/').next()?)
}

impl WellKnownText {
    pub fn decode(self, values: &MessageValues<'_>) -> Result<String, FieldFault> {
        let seconds = values.last(1).bits as i64;
        let nanos = values.last(2).bits as i32;
        match self {
            Self::FieldMask => {
                let paths = values.of(1).iter();
                let paths = paths.map(|path| camel_case(&String::from_utf8_lossy(path.bytes)));
                Ok(paths.collect::<Vec<_>>().join(","))
            }
            _ if !self.is_in_range(seconds, nanos) => Err(FieldFault::new(format!(
                "{seconds} seconds and {nanos} nanoseconds are out of range"
            ))),
            Self::Timestamp => Ok(Timestamp { seconds, nanos }.to_string()),
            Self::Duration => Ok(Duration { seconds, nanos }.to_string()),
        }
    }

    pub fn encode(self, text: &str) -> Result<Vec<u8>, FieldFault> {
        let time = match self {
            Self::FieldMask => return Ok(encode_paths(text)),
            Self::Timestamp => text.parse::<Timestamp>().ok(),
            Self::Duration => (text.parse::<Duration>().ok())
                .map(|Duration { seconds, nanos }| Timestamp { seconds, nanos }),
        };
        let Some(time) = time.filter(|time| self.is_in_range(time.seconds, time.nanos)) else {
            let problem = format!("expected {}, but found '{}'", self.example(), excerpt(text));
            return Err(FieldFault::new(problem));
        };
        let mut bytes = Vec::new();
        for (number, value) in [(1, time.seconds), (2, time.nanos.into())] {
            if value != 0 {
                WireEntry::of_bits(number, WireEncoding::Varint, value as u64).write_to(&mut bytes);
            }
        }
        Ok(bytes)
    }

    pub fn example(self) -> &'static str {
        match self {
            Self::Timestamp => "a time such as \"2026-01-31T12:00:00Z\"",
            Self::Duration => "a duration such as \"1.5s\"",
            Self::FieldMask => "paths such as \"user.displayName,photo\"",
        }
    }

    fn is_in_range(self, seconds: i64, nanos: i32) -> bool {
        nanos.unsigned_abs() <= NANOS_MAX
            && match self {
                Self::Timestamp => TIMESTAMP_SECONDS.contains(&seconds) && nanos >= 0,
                _ => seconds.unsigned_abs() <= DURATION_SECONDS_MAX,
            }
    }
}

fn encode_paths(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for path in text.split(',').filter(|path| !path.is_empty()) {
        let mut snake_case = String::new();
        for character in path.chars() {
            if character.is_ascii_uppercase() {
                snake_case.push('_');
            }
            snake_case.push(character.to_ascii_lowercase());
        }
        WireEntry::of_bytes(1, WireEncoding::Delimited, snake_case.as_bytes()).write_to(&mut bytes);
    }
    bytes
}
