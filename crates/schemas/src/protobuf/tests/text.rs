//! The stored text, the normalized text and the descriptor.

use super::super::builtin;
use super::{compiled, parse, pool_of, proto3, reference, try_parse};

const ORDER: &str = r#"syntax = "proto3";
package shop.v1;

import "google/protobuf/timestamp.proto";

option java_multiple_files = true;
option java_package = "com.example";

message Order {
  reserved 8;
  reserved 20 to max;
  reserved "legacy";

  string id = 1 [json_name = "ID"];
  optional int32 priority = 2;
  repeated Line lines = 3 [deprecated = true];
  map<string, Line> by_name = 4;
  google.protobuf.Timestamp placed_at = 5;

  oneof payment {
    string card = 6;
    Empty cash = 7;
  }

  message Line {
    State state = 1;
  }
}
message Empty {}
enum State {
  option allow_alias = true;
  NEW = 0;
  OPEN = 0;
  VOID = -1 [deprecated = true];
}

service Orders {
  rpc Place (stream Order) returns (Order.Line);
  rpc Get (Empty) returns (Order) {
    option idempotency_level = NO_SIDE_EFFECTS;
  };
}
"#;

const LEGACY: &str = r#"syntax = "proto2";
package old;

import "google/protobuf/descriptor.proto";

message Rules {
  option (label) = "naïve \"x\"";

  required int64 min = 1 [default = -5];
  optional float ratio = 2 [
    (marks) = 1,
    (marks) = 2,
    default = 0.1
  ];
  optional bytes salt = 3 [default = "\001a\377"];
  optional double top = 4 [default = inf];
  repeated string tags = 5 [(rules) = {
    min: -3,
    tags: [
      "a",
      "b"
    ]
  }];
  repeated group Part = 6 {
    repeated sint32 sizes = 7 [packed = true];
  }

  extensions 100 to 199;

  extend Rules {
    optional Rules parent = 100;
  }
}

extend google.protobuf.MessageOptions {
  optional string label = 50000;
}
extend google.protobuf.FieldOptions {
  optional Rules rules = 50000;
  repeated int32 marks = 50001;
}
"#;

#[test]
fn text_and_descriptors_give_one_stored_text() {
    for text in [ORDER, LEGACY] {
        let schema = parse(text);
        assert_eq!(schema.text(), text);
        schema.check_strictly().unwrap();
        pool_of(&schema);
        for descriptor in [compiled(text), schema.serialized()] {
            let again = parse(&descriptor);
            assert_eq!(again.text(), text);
            assert_eq!(again.normalized_text(), schema.normalized_text());
            assert_eq!(again.serialized(), schema.serialized());
        }
        assert_eq!(parse(&schema.normalized_text()).text(), schema.normalized_text());
    }
}

#[test]
fn comments_and_spellings_do_not_count() {
    let plain = proto3("package p; message A { map<string, B> by_id = 1; } message B {}");
    // Java's serializer prints a descriptor in this form.
    let spelt_out = "\u{feff}/* a /* b */ syntax = 'proto3'; // it's\n package p; message A {
        repeated .p.A.ByIdEntry by_id = 0x1 [json_name = \"byId\"];
        message ByIdEntry { option map_entry = true; string key = 1; p.B value = 2; } }
        message B {};";
    assert_eq!(parse(spelt_out).text(), parse(&plain).text());
}

#[test]
fn normalization_ignores_the_order_of_fields_but_not_of_messages() {
    let normalized = |body: &str| parse(&proto3(body)).normalized_text();
    let first =
        normalized("message A { int32 a = 1; int32 b = 2; } enum E { Z = 0; N = -1; P = 1; }");
    let second =
        normalized("enum E { Z = 0; P = 1; N = -1; } message A { int32 b = 2; int32 a = 1; }");
    assert_eq!(first, second);
    parse(&first).check_strictly().unwrap();
    assert_ne!(normalized("message A {} message B {}"), normalized("message B {} message A {}"));
}

#[test]
fn nested_messages_keep_their_positions_among_maps() {
    let text = proto3(
        "message A { message B {} map<int32, B> m = 9; message C {} map<int32, C> n = 2;
           message D {} D d = 3; }",
    );
    let schema = parse(&compiled(&text));
    assert!(schema.text().contains("map<int32, B> m = 9;"), "{}", schema.text());
    for schema in [parse(&schema.normalized_text()), schema] {
        let indexes = |name| schema.encode("{}", Some(name)).unwrap().message_indexes;
        assert_eq!([indexes("A.B"), indexes("A.C"), indexes("A.D")], [[0, 0], [0, 2], [0, 4]]);
    }
}

#[test]
fn map_before_a_nested_record_type_is_spelt_out() {
    let schema = parse(&proto3("message A { map<int32, bool> m = 1; message Event {} }"));
    assert!(schema.text().contains("option map_entry = true;"), "{}", schema.text());
    assert_eq!(schema.encode("{}", Some("A.Event")).unwrap().message_indexes, [0, 1]);
    let record = schema.encode(r#"{"m":{"1":true}}"#, None).unwrap();
    assert_eq!(schema.decode(record.as_payload()).unwrap(), r#"{"m":{"1":true}}"#);
}

#[test]
fn hidden_and_keyword_names_are_qualified() {
    let text = proto3(
        "message B {} message string {} message A { message B {} .B outer = 1; B inner = 2;
           .string odd = 3; }",
    );
    let schema = parse(&text);
    for line in ["  .B outer = 1;", "  B inner = 2;", "  .string odd = 3;"] {
        assert!(schema.text().contains(line), "{}", schema.text());
    }
}

#[test]
fn options_are_merged_and_unknown_ones_are_kept() {
    let schema = parse(&proto3(
        r#"import "confluent/meta.proto";
           message A { string a = 1 [(other.rule).min = { b: [1, -2] c: 'x' }, (confluent.field_meta).tags = "PII",
             (confluent.field_meta).doc = "d"]; }"#,
    ));
    let compact: String = schema.text().split_whitespace().collect();
    let options =
        r#"[(confluent.field_meta)={doc:"d",tags:["PII"]},(other.rule).min={b:[1,-2],c:"x"}]"#;
    assert!(compact.contains(options), "{compact}");
    let served = parse(&schema.serialized());
    assert!(served.text().contains("\"PII\"") && !served.text().contains("other.rule"));
}

#[test]
fn single_extension_number_can_have_options() {
    let schema = parse("message A { extensions 4, 9 [verification = UNVERIFIED]; }");
    assert!(schema.text().contains("  extensions 9 [verification = UNVERIFIED];\n"));
}

#[test]
fn references_are_found_by_import_path() {
    let references = [
        reference("base/id.proto", "package base; message Id { string value = 1; }"),
        reference("user.proto", "import \"base/id.proto\"; message User { base.Id id = 1; }"),
    ];
    let text = proto3("import \"user.proto\"; message A { User user = 1; }");
    let schema = try_parse(&text, &references).unwrap();
    let json = r#"{"user":{"id":{"value":"7"}}}"#;
    assert_eq!(schema.decode(schema.encode(json, None).unwrap().as_payload()).unwrap(), json);
    assert!(try_parse(&text, &[]).unwrap_err().to_string().contains("'User' is unknown"));
}

#[test]
fn import_does_not_open_a_file() {
    // Tests run in the crate's folder, where this file exists.
    let text = proto3(
        "import \"src/protobuf/builtin.proto.txt\"; message A { google.type.Money price = 1; }",
    );
    let refusal = try_parse(&text, &[]).unwrap_err().to_string();
    assert!(refusal.contains("the type 'google.type.Money' is unknown"), "{refusal}");
}

#[test]
fn import_that_serves_only_options_needs_no_reference() {
    let schema = parse(&proto3(
        "import 'validate/validate.proto'; import public 'google/protobuf/empty.proto';
         message A { string a = 1 [(validate.rules).string.min_len = 1]; }",
    ));
    schema.check_strictly().unwrap();
    assert!(schema.text().contains("validate/validate.proto") && schema.text().contains("min_len"));
    pool_of(&schema);
    let served = parse(&schema.serialized());
    assert!(served.text().contains("import public \"google"), "{}", served.text());
}

#[test]
fn extensions_and_custom_options_can_be_left_out() {
    let text = parse(LEGACY).text_without_extensions().unwrap();
    assert!(!text.contains("exten") && !text.contains('('), "{text}");
    assert!(text.contains("[packed = true]") && text.contains("default = 0.1"), "{text}");
}

#[test]
fn every_built_in_file_can_be_imported() {
    let imports: String = builtin::paths().map(|path| format!("import \"{path}\";")).collect();
    let schema = parse(&proto3(&format!(
        "{imports} message A {{ google.type.Money price = 1; confluent.type.Decimal tax = 2; }}"
    )));
    schema.check_strictly().unwrap();
    let record = schema.encode(r#"{"price":{"nanos":5},"tax":{"scale":2}}"#, None).unwrap();
    assert_eq!(record.bytes, [0x0a, 2, 0x18, 5, 0x12, 2, 0x18, 2]);
}

#[test]
fn invalid_files_are_refused_with_the_place() {
    let cases = [
        ("", "the schema is empty"),
        ("garbage", "neither a .proto file nor"),
        ("// c\nedition = \"2023\";", "editions are not supported"),
        ("YghlZGl0aW9ucw==", "editions are not supported"),
        ("syntax = \"proto3\";\nmessage A { int32 a = ; }", "line 2, column 23"),
        ("message A { optional int32 a = 1; optional bool b = 1; }", "field A.b: the field a"),
        ("message A { optional int32 a = 1; optional bool a = 2; }", "A.a is declared twice"),
        ("message A {} enum A { B = 0; }", "A is declared twice"),
        ("message A { optional B b = 1; }", "field A.b: the type 'B' is unknown"),
        ("message A { optional A a = 1 [default = B]; }", "the default 'B'"),
        ("message A { option map_entry = true; }", "the map entry A"),
        ("service S { rpc M (A) returns (A); }", "method S.M: the type 'A'"),
        ("option (a) = { b: };", "ends too early"),
    ];
    for (text, expected) in cases {
        let refusal = try_parse(text, &[]).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{text}: {refusal}");
    }
}

#[test]
fn rules_of_compilers_hold_only_for_new_schemas() {
    let cases = [
        ("enum E { A = 1; }", "first value must be 0"),
        ("enum E { A = 0; B = 0; }", "allow_alias"),
        ("enum E { A = 0; } enum F { A = 0; }", "A is declared twice"),
        ("enum E { reserved 1; A = 0; B = 1; }", "B is reserved"),
        ("message M { reserved 1 to 9, 3; int32 a = 9; }", "its number is reserved"),
        ("message M { reserved \"a\"; int32 a = 1; }", "its name is reserved"),
        ("message M { int32 a = 19000; }", "19000 to 19999"),
    ];
    for (body, expected) in cases {
        let refusal = parse(&proto3(body)).check_strictly().unwrap_err().to_string();
        assert!(refusal.contains(expected), "{body}: {refusal}");
    }
}
