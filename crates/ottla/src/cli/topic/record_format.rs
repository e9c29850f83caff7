//! The forms in which `ottla topic consume` prints a record.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{IsTerminal, stdout};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use ottla_cli_kit::output::{OutputFormat, json_line, print_error, printable};
use ottla_client::failure::Failure;
use ottla_model::TimestampMs;
use ottla_node::utc;
use ottla_wire::fetched::FetchedRecord;
use serde::Serialize;
use serde_json::value::RawValue;

use super::decode::{DecodedKeyValue, DecodedText};

/// The parts of a record that are printed before its value, in the order of Kafka's console consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct RecordFields {
    /// Print each record's timestamp, in UTC.
    #[arg(long)]
    print_timestamp: bool,
    /// Print each record's partition.
    #[arg(long)]
    print_partition: bool,
    /// Print each record's offset.
    #[arg(long)]
    print_offset: bool,
    /// Print each record's headers, as `name=value,…`.
    #[arg(long, alias = "headers")]
    print_headers: bool,
    /// Print each record's key.
    #[arg(long, aliases = ["print-keys", "keys", "key"])]
    print_key: bool,
    /// Print keys, with TEXT between the printed fields [default: a tab]
    #[arg(short, long, value_name = "TEXT", short_alias = 'K')]
    key_separator: Option<String>,
    /// One of these flags as Kafka's console consumer spells it, such as `print.key=true`; repeatable.
    #[arg(long, value_name = "NAME=VALUE", value_parser = property, alias = "formatter-property")]
    property: Vec<(String, String)>,
}

/// Parses a value of `--property`.
pub fn property(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

/// The value of a boolean property.
pub fn is_true(name: &str, value: &str) -> Result<bool, Failure> {
    let invalid = |_| Failure::of_usage(&format!("property {name}: expected true or false"));
    value.trim().to_ascii_lowercase().parse().map_err(invalid)
}

/// The form of printed records.
#[derive(Debug)]
pub enum RecordFormat {
    Json,
    /// Fields and value. A terminal gets escapes for the bytes that it would act on.
    Line {
        fields: RecordFields,
        is_terminal: bool,
    },
}

impl RecordFormat {
    /// The form that the flags ask for, on this standard output.
    pub fn new(output: OutputFormat, flags: &RecordFields) -> Result<Self, Failure> {
        let mut fields = flags.clone();
        fields.print_key |= fields.key_separator.is_some();
        for (name, value) in &flags.property {
            match name.as_str() {
                "print.timestamp" => fields.print_timestamp = is_true(name, value)?,
                "print.partition" => fields.print_partition = is_true(name, value)?,
                "print.offset" => fields.print_offset = is_true(name, value)?,
                "print.headers" => fields.print_headers = is_true(name, value)?,
                "print.key" => fields.print_key = is_true(name, value)?,
                "print.value" if is_true(name, value)? => {}
                "key.separator" => fields.key_separator = Some(value.clone()),
                _ => {
                    return Err(Failure::of_usage(&format!(
                        "unknown property {name}; expected key.separator, or print. and one of \
                         key, headers, offset, partition and timestamp"
                    )));
                }
            }
        }
        if output == OutputFormat::Table {
            return Ok(Self::Line { fields, is_terminal: stdout().is_terminal() });
        }
        if fields != RecordFields::default() {
            print_error("note: JSON output has every field of a record, whatever the flags");
        }
        Ok(Self::Json)
    }

    /// Appends a record and a line feed.
    pub fn write(
        &self,
        out: &mut Vec<u8>,
        partition: i32,
        record: &FetchedRecord<'_>,
        decoded: &DecodedKeyValue,
    ) -> Result<(), Failure> {
        match self {
            Self::Json => {
                out.extend(json_line(&JsonRecord::new(partition, record, decoded))?.into_bytes());
            }
            Self::Line { fields, is_terminal } => {
                fields.write(out, partition, record, decoded, *is_terminal)
            }
        }
        out.push(b'\n');
        Ok(())
    }
}

impl RecordFields {
    fn write(
        &self,
        out: &mut Vec<u8>,
        partition: i32,
        record: &FetchedRecord<'_>,
        decoded: &DecodedKeyValue,
        escapes: bool,
    ) {
        let separator = self.key_separator.as_deref().unwrap_or("\t").as_bytes();
        let put = |out: &mut Vec<u8>, bytes: &[u8]| match escapes {
            true => out.extend(escaped(bytes).into_bytes()),
            false => out.extend_from_slice(bytes),
        };
        let numbers = [
            self.print_timestamp.then(|| match record.timestamp {
                ..0 => "-".to_owned(),
                time => utc(TimestampMs(time)),
            }),
            self.print_partition.then(|| partition.to_string()),
            self.print_offset.then(|| record.offset.to_string()),
        ];
        for number in numbers.iter().flatten() {
            out.extend(number.as_bytes().iter().chain(separator));
        }
        if self.print_headers {
            for (at, (name, value)) in record.headers.iter().enumerate() {
                out.extend((at > 0).then_some(b','));
                put(out, name);
                out.extend(value.map(|_| b'='));
                put(out, value.unwrap_or_default());
            }
            out.extend_from_slice(separator);
        }
        if self.print_key {
            put(out, json_of(&decoded.key).map(str::as_bytes).or(record.key).unwrap_or_default());
            out.extend_from_slice(separator);
        }
        put(out, json_of(&decoded.value).map(str::as_bytes).or(record.value).unwrap_or_default());
    }
}

fn json_of(decoded: &DecodedText) -> Option<&str> {
    decoded.as_ref()?.as_deref().ok()
}

fn reason_of(decoded: &DecodedText) -> Option<&str> {
    decoded.as_ref()?.as_ref().err().map(String::as_str)
}

/// Bytes as text for a terminal: `\xff` for those that are not UTF-8.
fn escaped(bytes: &[u8]) -> String {
    let chunks = bytes.utf8_chunks();
    chunks
        .map(|chunk| printable(chunk.valid()) + &chunk.invalid().escape_ascii().to_string())
        .collect()
}

/// A record for programs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonRecord<'a> {
    partition: i32,
    offset: i64,
    /// In milliseconds since 1970.
    timestamp: i64,
    #[serde(flatten)]
    content: JsonKeyValue<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_error: Option<&'a str>,
    /// The last value of each name.
    headers: BTreeMap<Cow<'a, str>, Option<Cow<'a, str>>>,
    /// All headers, in their order.
    header_list: Vec<JsonKeyValue<'a>>,
}

/// The key and value of a record or of a header. Text has `�` for bytes that are not UTF-8, and Base64 beside it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonKeyValue<'a> {
    key: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    value: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
}

impl<'a> JsonRecord<'a> {
    fn new(partition: i32, record: &FetchedRecord<'a>, decoded: &'a DecodedKeyValue) -> Self {
        let raw = |decoded| serde_json::from_str(json_of(decoded)?).ok();
        let (headers, text) = (record.headers.iter().copied(), String::from_utf8_lossy);
        Self {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            content: JsonKeyValue::new(record.key, record.value),
            key_decoded: raw(&decoded.key),
            key_error: reason_of(&decoded.key),
            value_decoded: raw(&decoded.value),
            value_error: reason_of(&decoded.value),
            headers: headers.clone().map(|(name, value)| (text(name), value.map(text))).collect(),
            header_list: headers
                .map(|(name, value)| JsonKeyValue::new(Some(name), value))
                .collect(),
        }
    }
}

impl<'a> JsonKeyValue<'a> {
    fn new(key: Option<&'a [u8]>, value: Option<&'a [u8]>) -> Self {
        let base64 = |bytes: &[u8]| str::from_utf8(bytes).is_err().then(|| STANDARD.encode(bytes));
        Self {
            key: key.map(String::from_utf8_lossy),
            key_base64: key.and_then(base64),
            value: value.map(String::from_utf8_lossy),
            value_base64: value.and_then(base64),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn printed(format: &RecordFormat) -> Vec<u8> {
        let record = FetchedRecord {
            offset: 7,
            timestamp: 1_000,
            key: None,
            value: Some(b"\x1b[2J\n\xff"),
            headers: vec![(b"h", Some(b"\xfe")), (b"h", None), (b"\r", Some(b""))],
        };
        let mut out = Vec::new();
        format.write(&mut out, 2, &record, &DecodedKeyValue::default()).unwrap();
        out
    }

    #[test]
    fn json_keeps_binary_bytes_repeated_headers_and_nulls() {
        let expected = json!({
            "partition": 2, "offset": 7, "timestamp": 1000,
            "key": null, "value": "\u{1b}[2J\n\u{fffd}", "valueBase64": "G1sySgr/",
            "headers": {"h": null, "\r": ""},
            "headerList": [
                {"key": "h", "value": "\u{fffd}", "valueBase64": "/g=="},
                {"key": "h", "value": null},
                {"key": "\r", "value": ""},
            ],
        });
        let read: Value = serde_json::from_slice(&printed(&RecordFormat::Json)).unwrap();
        assert_eq!(read, expected);
    }

    #[test]
    fn a_terminal_gets_escapes_and_a_pipe_the_bytes() {
        let property = ["timestamp", "partition", "offset", "headers", "key"]
            .map(|field| (format!("print.{field}"), "True".to_owned()));
        let flags = RecordFields { property: property.into(), ..RecordFields::default() };
        let Ok(RecordFormat::Line { fields, .. }) = RecordFormat::new(OutputFormat::Table, &flags)
        else {
            panic!("no line");
        };
        let line =
            |is_terminal| printed(&RecordFormat::Line { fields: fields.clone(), is_terminal });
        assert_eq!(line(false), b"1970-01-01T00:00:01.000Z\t2\t7\th=\xfe,h,\r=\t\t\x1b[2J\n\xff\n");
        assert_eq!(
            line(true),
            b"1970-01-01T00:00:01.000Z\t2\t7\th=\\xfe,h,\\r=\t\t\\u{1b}[2J\\n\\xff\n"
        );
    }
}
