use super::{json_of, parse_with, refusals, schema, validate};
use crate::SchemaPayload;

#[test]
fn the_stored_text_keeps_the_order_of_keys_and_the_normalized_text_sorts_them() {
    let parsed = schema(
        "{ 'type': 'object',\n 'properties': {'b': {'maximum': 1e3}, 'a': {'const': 1.50}} }",
    );
    let stored = "{'type':'object','properties':{'b':{'maximum':1E+3},'a':{'const':1.50}}}";
    assert_eq!(parsed.text(), json_of(stored));
    assert_eq!(schema(parsed.text()).text(), parsed.text());
    let sorted = "{'properties':{'a':{'const':1.50},'b':{'maximum':1E+3}},'type':'object'}";
    assert_eq!(parsed.normalized_text(), json_of(sorted));
}

#[test]
fn a_malformed_keyword_is_refused_with_its_path() {
    for [text, start] in [
        ["'string'", "#: expected a schema"],
        ["{'type':'text'}", "#/type: expected null, boolean"],
        ["{'type':[]}", "#/type:"],
        [
            "{'properties':{'a/b':{'minLength':-1}}}",
            "#/properties/a~1b/minLength: expected an integer",
        ],
        ["{'properties':{'a':{'type':'string','required':true}}}", "#/properties/a/required:"],
        ["{'properties':[]}", "#/properties: expected an object"],
        ["{'items':[{},3]}", "#/items/1: expected a schema"],
        ["{D2020,'items':[{}]}", "#/items: expected a schema"],
        ["{'anyOf':[{'multipleOf':0}]}", "#/anyOf/0/multipleOf:"],
        ["{'exclusiveMinimum':true}", "#/exclusiveMinimum:"],
        ["{D4,'exclusiveMinimum':1}", "#/exclusiveMinimum:"],
        ["{'enum':'a'}", "#/enum: expected an array"],
        ["{'dependencies':{'a':[1]}}", "#/dependencies/a:"],
        ["{'$ref':'#/definitions/a','definitions':{'a':{'title':1}}}", "#/definitions/a/title:"],
    ] {
        let error = parse_with(text, &[]).and_then(|parsed| parsed.check_strictly()).unwrap_err();
        assert!(error.to_string().starts_with(start) && !error.is_limit(), "{text}: {error}");
    }
}

#[test]
fn a_flaw_can_be_imported_but_not_registered_and_accepts_no_value() {
    for [text, start] in [
        ["{'not':{'$ref':'file:///schemas/a.json'}}", "#/not/$ref: cannot resolve"],
        ["{'$ref':'http://127.0.0.1:1/a.json'}", "#/$ref: cannot resolve"],
        ["{'$ref':'#/definitions/absent'}", "#/$ref: cannot resolve"],
        ["{'not':{'type':'text'}}", "#/not/type: expected null"],
        ["{'anyOf':[3]}", "#/anyOf/0: expected a schema"],
        ["{'not':{'pattern':'(a'}}", "#/not/pattern: invalid pattern"],
    ] {
        let imported = parse_with(text, &[]).unwrap();
        let error = imported.check_strictly().unwrap_err().to_string();
        assert!(error.starts_with(start), "{text}: {error}");
        assert!(validate(&imported, "'a'").is_err(), "{text}");
        assert_eq!(refusals(&imported, &imported), [""; 0], "{text}");
    }
}

#[test]
fn an_imported_schema_checks_the_values_that_its_flaw_does_not_concern() {
    for [text, valid, invalid] in [
        ["{'minLength':-1,'maxLength':1}", "''", "'ab'"],
        ["{D4,'$id':1,'title':null,'type':'null'}", "null", "1"],
        ["{'multipleOf':-2,'maximum':2}", "2", "4"],
        ["{'minimum':1,'exclusiveMinimum':true}", "2", "1"],
        ["{D4,'exclusiveMinimum':1}", "2", "1"],
        ["{'properties':{'a':{'type':[]},'b':{'required':true}}}", "{'c':1}", "{'a':1}"],
    ] {
        let imported = parse_with(text, &[]).unwrap();
        assert!(imported.check_strictly().is_err(), "{text}");
        assert_eq!(validate(&imported, valid), Ok(()), "{text}");
        assert!(validate(&imported, invalid).is_err(), "{text}");
    }
}

#[test]
fn a_ref_has_the_spellings_of_confluents_parsers() {
    for text in [
        "{'items':{'$ref':'#/'}}",
        "{'$ref':'#/definitions/a+b','definitions':{'a b':{}}}",
        "{'$ref':'http://json-schema.org/draft-07/schema#/definitions/stringArray'}",
        "{D2020,'$ref':'https://json-schema.org/draft/2020-12/meta/core'}",
    ] {
        assert_eq!(validate(&schema(text), "[[]]"), Ok(()), "{text}");
    }
}

#[test]
fn a_ref_finds_a_reference_by_its_name_or_its_id() {
    let references = [
        ["unit.json", "{'enum':['g']}"],
        [
            "../shared/types.json",
            "{'$id':'https://shop.example/types','definitions':{'unit':{'$ref':'unit.json'}}}",
        ],
    ];
    for text in [
        "{'$ref':'unit.json'}",
        "{'$ref':'./unit.json#'}",
        "{'$id':'https://shop.example/a/order.json','allOf':[{'$ref':'unit.json'}]}",
        "{'$ref':'../shared/types.json#/definitions/unit'}",
        "{'$id':'https://shop.example/a/b','allOf':[{'$ref':'../types#/definitions/unit'}]}",
    ] {
        let parsed = parse_with(text, &references).unwrap();
        assert_eq!(parsed.check_strictly(), Ok(()), "{text}");
        assert!(validate(&parsed, "'g'").is_ok() && validate(&parsed, "'kg'").is_err(), "{text}");
    }
}

#[test]
fn an_oversized_pattern_exceeds_a_limit() {
    for pattern in ["((ab){1000}){1000}".to_owned(), "a".repeat(300_000)] {
        let error = parse_with(&format!("{{'pattern':'{pattern}'}}"), &[])
            .unwrap()
            .check_strictly()
            .unwrap_err();
        assert!(error.is_limit() && error.to_string().starts_with("#/pattern: "), "{error}");
    }
}

#[test]
fn many_patterns_with_large_counts_are_cheap() {
    let property = |index| format!(r"'p{index}':{{'pattern':'^{index}[\\p{{L}}-]{{1,4096}}$'}}");
    let properties: Vec<_> = (0..1_000).map(property).collect();
    let parsed = schema(&format!("{{'properties':{{{}}}}}", properties.join(",")));
    assert!(parsed.memory_bytes() < 2 << 20, "{}", parsed.memory_bytes());
}

#[test]
fn encoding_validates_and_decoding_keeps_order_and_digits() {
    let parsed = schema("{'required':['b']}");
    let encoded = parsed.encode(r#"{ "b": 12345678901234567890123, "a": 1.0 }"#, None).unwrap();
    let decoded = parsed.decode(encoded.as_payload()).unwrap();
    assert_eq!(decoded, r#"{"b":12345678901234567890123,"a":1.0}"#);
    assert!(parsed.encode("{}", None).is_err());
    assert!(parsed.decode(SchemaPayload::new(b"\"\xff\"")).is_err());
}
