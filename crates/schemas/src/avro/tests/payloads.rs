//! The binary and JSON encodings.

use super::*;
use crate::SchemaPayload;
use crate::limits::PAYLOAD_DEPTH_MAX;

fn encode(schema: &AvroSchema, json: &str) -> Result<Vec<u8>, String> {
    let encoded = schema.encode(&quoted(json), None);
    encoded.map(|payload| payload.bytes).map_err(|error| error.to_string())
}

/// Decodes `bytes`, and checks that validation has the same verdict.
fn decode(schema: &AvroSchema, bytes: &[u8]) -> Result<String, String> {
    let decoded = schema.decode(SchemaPayload::new(bytes));
    assert_eq!(schema.validate(SchemaPayload::new(bytes)), decoded.clone().map(drop));
    decoded.map_err(|error| error.to_string())
}

#[test]
fn values_have_the_specifications_encodings() {
    let cases: [(&str, &str, &[u8]); 13] = [
        ("'null'", "null", b""),
        ("'boolean'", "true", b"\x01"),
        ("'int'", "-65", b"\x81\x01"),
        ("'long'", "-9223372036854775808", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
        ("'float'", "1.1", b"\xcd\xcc\x8c\x3f"),
        ("'double'", "'-Infinity'", b"\0\0\0\0\0\0\xf0\xff"),
        ("'string'", "'é'", b"\x04\xc3\xa9"),
        ("'bytes'", "'é\\u0000'", b"\xe9\0"),
        ("['null','bytes']", "{'bytes':'é'}", b"\x02\x02\xe9"),
        ("[{'type':'enum','name':'a.E','symbols':['A','B']}]", "{'a.E':'B'}", b"\0\x02"),
        ("{'type':'fixed','name':'F','size':2}", "'ab'", b"ab"),
        ("{'type':'array','items':'long'}", "[3,27]", b"\x04\x06\x36\0"),
        ("{'type':'map','values':['null']}", "{'a':null,'b':null}", b"\x04\x02a\0\x02b\0\0"),
    ];
    for (text, json, bytes) in cases {
        let schema = parse(text);
        assert_eq!(encode(&schema, json).unwrap(), bytes, "{text}");
        assert_eq!(decode(&schema, bytes).unwrap(), quoted(json), "{text}");
    }
    let blocks_with_sizes = b"\x01\x02\x06\x02\x36\0";
    assert_eq!(decode(&parse(cases[11].0), blocks_with_sizes).unwrap(), "[3,27]");
}

#[test]
fn encoding_fills_in_defaults_and_finds_the_only_fitting_branch() {
    let schema = parse(&record(
        "{'name':'a','type':['null','int','string']},\
         {'name':'b','type':['null','long','double'],'default':5},\
         {'name':'c','type':['string',{'type':'map','values':'int'},'R'],'default':''}",
    ));
    let cases = [
        ["{'a':'x'}", "{'a':{'string':'x'},'b':{'long':5},'c':{'string':''}}"],
        [
            "{'c':{'string':1},'b':0.5,'a':2.0}",
            "{'a':{'int':2},'b':{'double':0.5},'c':{'map':{'string':1}}}",
        ],
    ];
    for [json, full] in cases {
        assert_eq!(decode(&schema, &encode(&schema, json).unwrap()).unwrap(), quoted(full));
    }
    let refusals = [
        ["{}", "at a: the field is missing"],
        ["{'a':null,'z':1}", "at z: the record R has no such field"],
        ["{'a':true}", "at a: expected one of [null, int, string], found true"],
        ["{'a':3000000000}", "at a: expected int, found 3000000000"],
        ["{'a':null,'b':1}", "at b: the value fits several branches of the union (long, double)"],
        ["{'a':null,'c':{'R':{'a':{'int':'x'}}}}", "at c.a: expected int, found \"x\""],
    ];
    for [json, reason] in refusals {
        let error = encode(&schema, json).unwrap_err();
        assert!(error.starts_with(reason), "{json}: {error}");
    }
}

#[test]
fn a_damaged_payload_is_refused_with_the_path_of_the_value() {
    let schema = parse(&record(
        "{'name':'flag','type':'boolean'},{'name':'items','type':{'type':'array','items':['int','string']}}",
    ));
    let cases: [(&[u8], &str); 8] = [
        (b"\x02\0", "at flag: 2 is not a boolean"),
        (b"\0\0\0", "1 bytes follow the end of the value"),
        (b"\0\x04\0\0\x04", "at items[1]: no branch of the union has the index 2"),
        (b"\0\x02\x02\x02\xff\0", "at items[0]: a string is not UTF-8"),
        (b"\0\x02\x02\x01\0", "at items[0]: a length is -1"),
        (b"\0\x02\0\x80\x80\x80\x80\x10\0", "at items[0]: 2147483648 is too large for an int"),
        (b"\0\x01\x06\0\0\0", "at items: a block of 2 bytes claims 3"),
        (b"\0\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02\0", "at items: a number has over 64 bits"),
    ];
    for (bytes, reason) in cases {
        assert_eq!(decode(&schema, bytes).unwrap_err(), reason);
    }
    let whole = encode(&schema, "{'flag':true,'items':[1,'abc']}").unwrap();
    for length in 0..whole.len() {
        assert!(decode(&schema, &whole[..length]).unwrap_err().contains("ends before"));
    }
}

#[test]
fn values_without_bytes_cannot_cause_unbounded_work() {
    let nulls = parse("{'type':'array','items':'null'}");
    assert_eq!(decode(&nulls, b"\x04\0").unwrap(), "[null,null]");
    let huge = b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\0";
    assert!(decode(&nulls, huge).unwrap_err().contains("too many values"));
    assert!(decode(&parse(&doubling(60, "'null'")), b"").unwrap_err().contains("too many values"));
}

#[test]
fn recursion_ends_at_the_depth_limit() {
    let list = parse(&record("{'name':'next','type':['null','R']}"));
    let links = |count: usize| [vec![2; count - 1], vec![0]].concat();
    assert!(decode(&list, &links(PAYLOAD_DEPTH_MAX)).is_ok());
    assert!(decode(&list, &links(1 << 20)).unwrap_err().contains("nested deeper"));
    let endless = parse(&record("{'name':'own','type':'R','default':{}}"));
    assert!(decode(&endless, b"").unwrap_err().contains("nested deeper"));
    assert!(encode(&endless, "{}").unwrap_err().contains("nested deeper"));
}

#[test]
fn the_search_for_a_branch_is_bounded() {
    let twin = |name: &str, other: &str| {
        format!(
            "{{'type':'record','name':'{name}','fields':[{{'name':'f','type':['A',{other}]}}]}}"
        )
    };
    let schema = parse(&twin("A", &twin("B", "'B'")));
    let json = "{'f':".repeat(60) + "0" + &"}".repeat(60);
    assert!(encode(&schema, &json).unwrap_err().contains("too many values"));
}
