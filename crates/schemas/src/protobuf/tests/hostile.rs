//! Input that is too large, too deep or damaged. Tests run on a stack of 2 MiB.

use base64::Engine;

use super::super::limits::{MESSAGE_DEPTH_MAX, OPTION_DEPTH_MAX, STRING_BYTES_MAX};
use super::super::source::BASE64;
use super::super::wire::{WireEncoding, WireEntry};
use super::records::{EVERYTHING, FULL_RECORD};
use super::{parse, proto3, try_parse};
use crate::SchemaPayload;

fn delimited(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    WireEntry::of_bytes(number, WireEncoding::Delimited, bytes).write_to(&mut out);
    out
}

fn nested_messages(depth: usize) -> String {
    proto3(&("message A {".repeat(depth) + "map<int32, A> m = 1;" + &"}".repeat(depth)))
}

fn nested_option(depth: usize) -> String {
    format!(
        "import 'google/protobuf/descriptor.proto'; message A {{ repeated A a = 1; }}
         extend google.protobuf.FileOptions {{ optional A a = 5000; }} option (a) = {{ {}{} }};",
        "a {".repeat(depth - 1),
        "}".repeat(depth - 1)
    )
}

#[test]
fn schemas_at_the_limits_are_accepted() {
    let texts = [
        nested_messages(MESSAGE_DEPTH_MAX),
        nested_option(OPTION_DEPTH_MAX),
        format!("option go_package = \"{}\";", "é".repeat(STRING_BYTES_MAX / 2 - 1)),
        format!("option go_package = \"{}\";", "x".repeat(STRING_BYTES_MAX - 2)),
        format!("message A {{}}{}", " \t\r\n".repeat(50_000) + &"\t ".repeat(100_000)),
        format!("/* {} */ message A {{}} // {}", "/* ".repeat(100_000), "x".repeat(100_000)),
    ];
    for text in texts {
        let schema = parse(&text);
        assert_eq!(parse(&schema.serialized()).text(), schema.text());
    }
}

#[test]
fn schemas_beyond_a_limit_are_refused() {
    let deep_descriptor = (0..1000).fold(Vec::new(), |inner, _| delimited(3, &inner));
    let texts = [
        nested_messages(MESSAGE_DEPTH_MAX + 1),
        nested_option(OPTION_DEPTH_MAX + 1),
        nested_option(5000),
        format!("option a{} = 1;", ".(b)".repeat(5000)),
        format!("package a{};", " . a".repeat(5000)),
        format!("message {0} {{ message {0} {{}} }}", "A".repeat(1000)),
        format!("option a = \"{}\";", "x".repeat(STRING_BYTES_MAX)),
        ";".repeat(300_000),
        format!(
            "message A {{ extensions {}1 to 2 [{}a = 1]; }}",
            "1,".repeat(999),
            "a=1,".repeat(999)
        ),
        BASE64.encode(delimited(4, &deep_descriptor)),
        BASE64.encode(delimited(4, &[0x12, 0].repeat(200_000))),
    ];
    for text in texts {
        let refusal = try_parse(&text, &[]).unwrap_err();
        assert!(refusal.is_limit(), "{}: {refusal}", &text[..40]);
    }
}

#[test]
fn deep_records_are_refused() {
    let schema = parse(EVERYTHING);
    let messages = (0..1000).fold(Vec::new(), |inner, _| delimited(21, &inner));
    let groups = [0xa3, 6].repeat(100_000);
    for bytes in [&messages, &groups] {
        let refusal = schema.validate(SchemaPayload::new(bytes)).unwrap_err().to_string();
        assert!(refusal.contains("nested"), "{refusal}");
    }
    let wrap = |inner: Vec<u8>, _| [delimited(1, b"x/google.protobuf.Any"), delimited(2, &inner)];
    let any = delimited(26, &(0..1000).fold(Vec::new(), |inner, at| wrap(inner, at).concat()));
    for bytes in [&messages, &groups, &any] {
        let refusal = schema.decode(SchemaPayload::new(bytes)).unwrap_err().to_string();
        assert!(refusal.contains("nested"), "{refusal}");
    }
    let json = "{\"next\":".repeat(250) + "{}" + &"}".repeat(250);
    assert!(schema.encode(&json, None).unwrap_err().to_string().contains("nested"));
}

#[test]
fn defaults_do_not_multiply_a_record_without_bound() {
    let fields: String = (2..1000).map(|number| format!("int32 f{number} = {number};")).collect();
    let schema = parse(&proto3(&format!("message A {{ repeated A more = 1; {fields} }}")));
    let refusal = schema.decode(SchemaPayload::new(&[0x0a, 0].repeat(1000))).unwrap_err();
    assert!(refusal.to_string().contains("limit of work"), "{refusal}");
}

/// `bytes` with each single byte changed in two ways.
fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let changes = (0..bytes.len()).flat_map(|at| [0x01, 0x88].map(|mask| (at, mask)));
    changes.map(|(at, mask)| {
        let mut damaged = bytes.to_vec();
        damaged[at] ^= mask;
        damaged
    })
}

#[test]
fn damaged_descriptor_is_refused_or_has_a_stable_text() {
    let schema = parse(
        "package p; message A { optional bytes a = 1 [default = 'x', deprecated = true];
           map<int32, E> m = 2; oneof o { group G = 3 {} } reserved 5; } enum E { Z = 0; }",
    );
    let mut accepted = 0;
    for bytes in damaged(&BASE64.decode(schema.serialized()).unwrap()) {
        if let Ok(schema) = try_parse(&BASE64.encode(bytes), &[]) {
            assert_eq!(parse(schema.text()).serialized(), schema.serialized());
            accepted += 1;
        }
    }
    assert!(accepted > 0);
}

#[test]
fn damaged_record_is_refused_or_decodes_to_json() {
    let schema = parse(EVERYTHING);
    let mut accepted = 0;
    for bytes in damaged(&schema.encode(FULL_RECORD, None).unwrap().bytes) {
        let verdict = schema.validate(SchemaPayload::new(&bytes));
        if let Ok(json) = schema.decode(SchemaPayload::new(&bytes)) {
            serde_json::from_str::<serde_json::Value>(&json).unwrap();
            accepted += usize::from(verdict.is_ok());
        }
    }
    assert!(accepted > 0);
}
