mod compatibility;
mod payloads;
mod texts;

use super::AvroSchema;
use crate::{SchemaError, WorkBudget};

/// Tests write JSON with single quotes.
fn quoted(text: &str) -> String {
    text.replace('\'', "\"")
}

fn try_parse(text: &str) -> Result<AvroSchema, SchemaError> {
    AvroSchema::parse(&quoted(text), &[], &mut WorkBudget::for_schema())
}

fn parse(text: &str) -> AvroSchema {
    try_parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The record `R` with these fields.
fn record(fields: &str) -> String {
    format!("{{'type':'record','name':'R','fields':[{fields}]}}")
}

/// A record that uses the next one twice, `levels` times: 2^levels paths lead to `leaf`.
fn doubling(levels: usize, leaf: &str) -> String {
    let innermost =
        format!("{{'type':'record','name':'L0','fields':[{{'name':'a','type':{leaf}}}]}}");
    (1..=levels).fold(innermost, |inner, level| {
        let fields =
            format!("{{'name':'a','type':{inner}}},{{'name':'b','type':'L{}'}}", level - 1);
        format!("{{'type':'record','name':'L{level}','fields':[{fields}]}}")
    })
}
