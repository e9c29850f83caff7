//! The verdicts on changes, and the records that accepted changes read.

use prost_reflect::{DynamicMessage, SerializeOptions};

use super::super::ProtobufSchema;
use super::{parse, pool_of, proto3, reference, try_parse};
use crate::{Incompatibility, WorkBudget};

fn findings(reader: &ProtobufSchema, writer: &ProtobufSchema) -> Vec<Incompatibility> {
    reader.incompatibilities(writer, &mut WorkBudget::for_schema()).unwrap()
}

fn rules(reader: &ProtobufSchema, writer: &ProtobufSchema) -> String {
    findings(reader, writer).iter().map(|finding| finding.rule).collect::<Vec<_>>().join(" ")
}

/// A file whose first message has `body`. It is proto2 if it has a required field.
fn with_body(body: &str) -> ProtobufSchema {
    let text =
        format!("message M {{ {body} }} message N {{}} message O {{}} enum E {{ Z = 0; Y = 1; }}");
    parse(&if body.contains("required") { text } else { proto3(&text) })
}

/// The writer's fields, a record, the reader's fields, and the record as the reader sees it.
const ACCEPTED: [[&str; 4]; 14] = [
    ["int32 a = 1;", r#"{"a":1}"#, "int32 a = 1; string b = 2;", r#"{"a":1,"b":""}"#],
    ["int32 a = 1; string b = 2;", r#"{"a":1,"b":"x"}"#, "string b = 2;", r#"{"b":"x"}"#],
    ["int32 a = 1;", r#"{"a":-1}"#, "int64 renamed = 1;", r#"{"renamed":"-1"}"#],
    ["bool a = 1;", r#"{"a":true}"#, "E a = 1;", r#"{"a":"Y"}"#],
    ["sint32 a = 1;", r#"{"a":-3}"#, "sint64 a = 1;", r#"{"a":"-3"}"#],
    ["fixed32 a = 1;", r#"{"a":3}"#, "sfixed32 a = 1;", r#"{"a":3}"#],
    ["string a = 1;", r#"{"a":"hi"}"#, "repeated bytes a = 1;", r#"{"a":["aGk="]}"#],
    ["repeated string a = 1;", r#"{"a":["x","y"]}"#, "optional string a = 1;", r#"{"a":"y"}"#],
    ["N a = 1;", r#"{"a":{}}"#, "repeated N a = 1;", r#"{"a":[{}]}"#],
    ["int32 a = 1;", r#"{"a":1}"#, "oneof o { int32 a = 1; bool b = 2; }", r#"{"a":1}"#],
    [
        "oneof o { int32 a = 1; bool b = 2; }",
        r#"{"a":1}"#,
        "int32 a = 1; optional bool b = 2;",
        r#"{"a":1}"#,
    ],
    ["oneof o { int32 a = 1; bool b = 2; }", r#"{"b":true}"#, "", "{}"],
    ["optional int32 a = 1; map<int32, E> m = 2;", r#"{"m":{"1":"Y"}}"#, "", "{}"],
    [
        "map<int32, E> a = 1;",
        r#"{"a":{"1":"Y"}}"#,
        "map<int64, bool> b = 1;",
        r#"{"b":{"1":true}}"#,
    ],
];

#[test]
fn data_of_an_accepted_change_really_reads() {
    for [written, record, read, expected] in ACCEPTED {
        let writer = with_body(written);
        let reader = with_body(read);
        assert_eq!(rules(&reader, &writer), "", "{written} -> {read}");
        let record = writer.encode(record, None).unwrap();
        reader.validate(record.as_payload()).unwrap();
        assert_eq!(reader.decode(record.as_payload()).unwrap(), expected);

        let message = pool_of(&reader).get_message_by_name("M").unwrap();
        let message = DynamicMessage::decode(message, &record.bytes[..]).unwrap();
        let options = SerializeOptions::new().skip_default_fields(false);
        let shown = message.serialize_with_options(serde_json::value::Serializer, &options);
        assert_eq!(shown.unwrap(), serde_json::from_str::<serde_json::Value>(expected).unwrap());
    }
}

#[test]
fn refused_changes_name_their_rule() {
    let pair = "oneof o { int32 a = 1; bool b = 2; }";
    let cases = [
        ["int32 a = 1;", "string a = 1;", "FIELD_SCALAR_KIND_CHANGED"],
        ["int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"],
        ["float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"],
        ["map<int32, N> a = 1;", "map<string, N> a = 1;", "FIELD_SCALAR_KIND_CHANGED"],
        ["N a = 1;", "bytes a = 1;", "FIELD_KIND_CHANGED"],
        ["map<int32, N> a = 1;", "repeated N a = 1;", "FIELD_KIND_CHANGED"],
        ["N a = 1;", "O a = 1;", "FIELD_NAMED_TYPE_CHANGED"],
        ["repeated int32 a = 1;", "optional int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"],
        ["message Inner {}", "", "MESSAGE_REMOVED"],
        ["", "required int32 a = 1;", "REQUIRED_FIELD_ADDED"],
        ["required int32 a = 1;", "", "REQUIRED_FIELD_REMOVED"],
        [pair, "oneof o { int32 a = 1; }", "ONEOF_FIELD_REMOVED"],
        [pair, "oneof renamed { int32 a = 1; }", "ONEOF_FIELD_REMOVED"],
        ["int32 a = 1; optional bool b = 2;", pair, "MULTIPLE_FIELDS_MOVED_TO_ONEOF"],
        ["int32 a = 1; oneof o { bool b = 2; }", pair, "FIELD_MOVED_TO_EXISTING_ONEOF"],
    ];
    for [written, read, expected] in cases {
        assert_eq!(rules(&with_body(read), &with_body(written)), expected, "{written} -> {read}");
    }
}

#[test]
fn refusal_names_the_field() {
    let found = findings(
        &with_body("message In { oneof o { string qty = 2; } }"),
        &with_body("message In { int32 qty = 2; }"),
    );
    assert_eq!(
        found.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["FIELD_SCALAR_KIND_CHANGED at #/M/In/o/2: the field M.In.qty = 2 is int32 in the \
          writer's schema, but string in the reader's"]
    );
}

#[test]
fn messages_may_be_added_and_moved_but_the_package_stays() {
    let writer = parse(&proto3("package a; message A { A next = 1; } enum E { Z = 0; }"));
    assert_eq!(rules(&parse(&proto3("package a; message B {} message A {}")), &writer), "");
    let moved = parse(&proto3("package b; message A { A next = 1; }"));
    assert_eq!(rules(&moved, &writer), "PACKAGE_CHANGED");
}

#[test]
fn imported_messages_count_where_a_field_holds_them() {
    let with_import = |body: &str| {
        let text = proto3("import \"b.proto\"; message A { B b = 1; }");
        try_parse(&text, &[reference("b.proto", body)]).unwrap()
    };
    let writer = with_import("message B { int32 x = 1; B next = 2; } message Unused {}");
    assert_eq!(rules(&with_import("message B { int64 x = 1; B next = 2; }"), &writer), "");
    assert_eq!(
        rules(&with_import("message B { string x = 1; }"), &writer),
        "FIELD_SCALAR_KIND_CHANGED FIELD_NAMED_TYPE_CHANGED"
    );
}
