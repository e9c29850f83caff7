//! Records in the wire format and in JSON.

use prost::Message;
use prost_reflect::{DynamicMessage, SerializeOptions};

use super::super::ProtobufSchema;
use super::{parse, pool_of, proto3};
use crate::SchemaPayload;

pub(super) const EVERYTHING: &str = r#"syntax = "proto3"; package t;
    import "google/protobuf/any.proto"; import "google/protobuf/duration.proto";
    import "google/protobuf/field_mask.proto"; import "google/protobuf/struct.proto";
    import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message All {
      double d = 1; float f = 2; int32 i = 3; int64 l = 4; uint32 u = 5; uint64 ul = 6;
      sint32 s = 7; sint64 sl = 8; fixed32 x = 9; fixed64 xl = 10; sfixed32 y = 11;
      sfixed64 yl = 12; bool b = 13; string long_text = 14; bytes raw = 15; Color color = 16;
      repeated sint32 packed = 17; repeated int32 loose = 18 [packed = false];
      map<int64, Part> parts = 19; optional int32 maybe = 20; All next = 21;
      oneof choice { string name = 22; int32 code = 23; }
      google.protobuf.Timestamp at = 24; google.protobuf.Duration span = 25;
      repeated google.protobuf.Any extras = 26; google.protobuf.Struct free = 27;
      google.protobuf.Int64Value wrapped = 28; google.protobuf.FieldMask mask = 29;
      google.protobuf.Value anything = 30;
    }
    message Part { repeated string tags = 1; int32 size = 2; }
    enum Color { NONE = 0; RED = 1; }"#;

pub(super) const FULL_RECORD: &str = r#"{"d":-1.5e300,"f":0.25,"i":-2147483648,
    "l":"-9223372036854775808","u":4294967295,"ul":"18446744073709551615","s":-2147483648,
    "sl":-7,"x":4294967295,"xl":"9","y":-1,"yl":"-1","b":true,"long_text":"é\n{","raw":"-_8",
    "color":"RED","packed":[1,-1,0],"loose":[0,2],"parts":{"-4":{"tags":["","a"]},"0":{}},
    "maybe":0,"next":{"d":"-Infinity","color":7,"i":1e3,"name":null},"code":0,
    "at":"2026-01-31T13:00:00.120+01:00","span":"-0.500s","wrapped":"0","mask":"a.bC,d",
    "extras":[{"@type":"x/t.Part","size":3},{"@type":"x/google.protobuf.Duration","value":"1s"}],
    "free":{"a":[1.5,null,"s",{"b":false}]},"anything":null}"#;

fn payload(bytes: &[u8]) -> SchemaPayload<'_> {
    SchemaPayload { message_indexes: &[0], bytes }
}

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn records_agree_with_the_library() {
    let schema = parse(EVERYTHING);
    let message = pool_of(&schema).get_message_by_name("t.All").unwrap();
    let options = SerializeOptions::new().skip_default_fields(false);
    for text in ["{}", FULL_RECORD] {
        let expected = DynamicMessage::deserialize(message.clone(), json(text)).unwrap();
        let record = schema.encode(text, None).unwrap();
        assert_eq!(DynamicMessage::decode(message.clone(), &record.bytes[..]).unwrap(), expected);
        let shown = expected.serialize_with_options(serde_json::value::Serializer, &options);
        let shown = shown.unwrap();
        for bytes in [record.bytes, expected.encode_to_vec()] {
            schema.validate(payload(&bytes)).unwrap();
            assert_eq!(json(&schema.decode(payload(&bytes)).unwrap()), shown);
        }
    }
}

#[test]
fn later_values_replace_or_merge_and_unknown_fields_are_skipped() {
    let schema = parse(EVERYTHING);
    let first = r#"{"i":1,"name":"a","next":{"i":5},"packed":[1],"parts":{"1":{"size":1}}}"#;
    let second = r#"{"i":2,"code":3,"next":{"u":6},"packed":[2],"parts":{"1":{"size":2}}}"#;
    let mut bytes = [first, second].map(|text| schema.encode(text, None).unwrap().bytes).concat();
    // An unknown group with the number 100, which holds a varint.
    bytes.extend([0xa3, 0x06, 0x08, 0x01, 0xa4, 0x06]);
    schema.validate(payload(&bytes)).unwrap();
    let record = json(&schema.decode(payload(&bytes)).unwrap());
    assert_eq!([&record["i"], &record["code"]], [2, 3]);
    assert_eq!([&record["next"]["i"], &record["next"]["u"]], [5, 6]);
    assert_eq!(record["packed"], json("[1,2]"));
    assert_eq!(record["parts"], json(r#"{"1":{"tags":[],"size":2}}"#));
    assert_eq!(record.get("name"), None);
}

fn proto2() -> ProtobufSchema {
    parse(
        "package p; message A { required int32 id = 1; optional string s = 2 [default = \"x\"];
           repeated group Item = 3 { required bool on = 4; } extensions 10 to 20; }
         extend A { optional int32 extra = 10; }",
    )
}

#[test]
fn proto2_has_groups_extensions_and_required_fields() {
    let schema = proto2();
    let text = r#"{"id":0,"item":[{"on":true}],"[p.extra]":5}"#;
    let record = schema.encode(text, None).unwrap();
    assert_eq!(record.bytes, [0x08, 0, 0x1b, 0x20, 1, 0x1c, 0x50, 5]);
    assert_eq!(schema.decode(record.as_payload()).unwrap(), text);
    let refusal = schema.validate(payload(&[0x08, 0, 0x1b, 0x1c])).unwrap_err();
    assert_eq!(refusal.to_string(), "A.item.on: the field is required, but missing");
    assert!(schema.encode("{}", None).unwrap_err().to_string().starts_with("A.id: "));
}

#[test]
fn any_of_an_unknown_type_stays_in_base64() {
    let schema = parse(&proto3(
        "import 'google/protobuf/any.proto'; message A { google.protobuf.Any a = 1; }",
    ));
    let text = r#"{"a":{"@type":"x/other.B","value":"CAE="}}"#;
    assert_eq!(schema.decode(schema.encode(text, None).unwrap().as_payload()).unwrap(), text);
}

#[test]
fn message_is_chosen_by_name_or_indexes() {
    let schema = parse(&proto3("package p; message A {} message B { message C { bool c = 1; } }"));
    for name in ["B.C", "p.B.C", ".p.B.C"] {
        let record = schema.encode(r#"{"c":true}"#, Some(name)).unwrap();
        assert_eq!(record.message_indexes, [1, 0]);
        assert_eq!(schema.record_name(&record.message_indexes), Some("p.B.C"));
        assert_eq!(schema.decode(record.as_payload()).unwrap(), r#"{"c":true}"#);
    }
    let refusal = schema.encode("{}", Some("C")).unwrap_err().to_string();
    assert_eq!(refusal, "the schema has no message 'C'; it has: A, B");
    let refusal = schema.validate(SchemaPayload { message_indexes: &[0, 0], bytes: &[] });
    assert!(refusal.unwrap_err().to_string().contains("indexes [0, 0]"));
}

#[test]
fn bad_bytes_are_refused_with_the_field() {
    let schema = parse(EVERYTHING);
    let cases: [(&[u8], &str); 6] = [
        (&[0x1a, 0], "All.i: expected a varint, but found a length-delimited value"),
        (&[0xaa, 1, 3, 0x72, 1, 0xff], "All.next.long_text: the string is not valid UTF-8"),
        (&[0x8a, 1, 1, 0x80], "the data ends within a value"),
        (&[0x72, 5, b'a'], "All: the data ends within a value"),
        (&[0, 0], "All: a field has the number 0"),
        (&[0xa3, 6, 0xac, 6], "another number"),
    ];
    for (bytes, expected) in cases {
        let refusals = [schema.validate(payload(bytes)), schema.decode(payload(bytes)).map(drop)];
        for refusal in refusals.map(|result| result.unwrap_err().to_string()) {
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}

#[test]
fn bad_json_is_refused_with_the_field() {
    let schema = parse(EVERYTHING);
    let cases = [
        ("[]", "All: expected an object, but found []"),
        (r#"{"nope":1}"#, "t.All has no field 'nope'"),
        (r#"{"next":{"i":2147483648}}"#, "All.next.i: expected a value of int32"),
        (r#"{"u":-1}"#, "All.u: "),
        (r#"{"i":1.5}"#, "All.i: "),
        (r#"{"f":1e39}"#, "All.f: "),
        (r#"{"color":"BLUE"}"#, "a value of t.Color"),
        (r#"{"parts":{"2":{"tags":["a",1]}}}"#, "All.parts[2].tags[1]: "),
        (r#"{"name":"a","code":1}"#, "same oneof"),
        (r#"{"longText":"a","long_text":"b"}"#, "given twice"),
        (r#"{"at":"yesterday"}"#, "All.at: expected a time such as"),
        (r#"{"raw":"!"}"#, "base64"),
    ];
    for (text, expected) in cases {
        let refusal = schema.encode(text, None).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{text}: {refusal}");
    }
}
