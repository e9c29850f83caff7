//! The limits of work, which all formats share.

use crate::{Schema, SchemaFormat, SchemaPayload, WorkBudget};

fn parse(format: SchemaFormat, text: &str) -> Schema {
    Schema::parse(format, text, &[], &mut WorkBudget::for_schema()).unwrap()
}

#[test]
fn many_sparse_avro_records_are_encoded_with_their_defaults() {
    let field = |index| format!(r#"{{"name":"f{index}","type":["null","int"],"default":null}}"#);
    let fields = (0..200).map(field).collect::<Vec<_>>().join(",");
    let record = format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
    let schema = parse(SchemaFormat::Avro, &format!(r#"{{"type":"array","items":{record}}}"#));
    let value = format!("[{}]", ["{}"; 400].join(","));
    assert!(schema.encode(&value, None).unwrap().bytes.len() > 200 * 400);
}

#[test]
fn many_sparse_protobuf_messages_are_decoded_with_their_defaults() {
    let fields: String = (1..=400).map(|number| format!("int32 f{number} = {number};")).collect();
    let text =
        format!(r#"syntax = "proto3"; message L {{ repeated R r = 1; }} message R {{ {fields} }}"#);
    let bytes = [0x0a, 0].repeat(400);
    let decoded = parse(SchemaFormat::Protobuf, &text).decode(SchemaPayload::new(&bytes)).unwrap();
    assert_eq!(decoded.matches(r#""f400":0"#).count(), 400);
}
