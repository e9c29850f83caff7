use super::*;
use crate::limits::{JSON_DEPTH_MAX, JSON_VALUES_MAX};

fn number(text: &str) -> JsonNumber {
    parse(text).unwrap().as_number().unwrap().clone()
}

#[test]
fn printing_keeps_the_order_of_keys_and_the_text_of_numbers() {
    let text = r#" { "b" : [1.50, -0, 1e3, null], "a": "\u00e9\/\u001f\n\ud83d\ude00", "c": {} } "#;
    let printed = r#"{"b":[1.50,-0,1e3,null],"a":"é/\u001F\n😀","c":{}}"#;
    assert_eq!(parse(text).unwrap().to_string(), printed);
}

#[test]
fn a_repeated_key_has_its_first_position_and_its_last_value() {
    for count in [2, 40] {
        let members: String = (0..count).map(|key| format!(r#""k{key}":0,"#)).collect();
        let mut value = parse(&format!(r#"{{"z":1,{members}"z":2}}"#)).unwrap();
        assert!(value.to_string().starts_with(r#"{"z":2,"k0":0"#));
        value.sort_keys();
        assert!(value.to_string().ends_with(r#""z":2}"#));
        assert_eq!(value.get("z").unwrap().to_string(), "2");
    }
}

#[test]
fn invalid_text_is_refused_with_its_line_and_column() {
    let error = parse("{\n  \"é\": tru }").unwrap_err();
    assert_eq!(error.to_string(), "invalid JSON at line 2, column 8: expected a value, found 't'");
    let texts = ["", "[1,]", "[,1]", "{\"a\":1,}", "01", "1.", "-", "\"\n\"", "\"\\ud800\"", "1 2"];
    for text in texts.into_iter().chain(["\"\\u+123\"", "\"\\é\"", "{a:1}", "/**/1"]) {
        assert!(parse(text).is_err(), "{text}");
    }
    assert_eq!(parse_with_comments("/* a */ [1, // b\n 2]").unwrap().to_string(), "[1,2]");
}

#[test]
fn the_depth_and_the_number_of_values_are_bounded() {
    assert!(parse(&format!("[{}[]]", "[],".repeat(JSON_VALUES_MAX))).unwrap_err().is_limit());
    let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    assert!(parse(&nested(JSON_DEPTH_MAX)).is_ok());
    assert!(parse(&nested(JSON_DEPTH_MAX + 1)).unwrap_err().is_limit());
}

#[test]
fn numbers_print_as_in_java() {
    let cases = [
        ["-0", "0", "0"],
        ["1.50", "1.5", "1.50"],
        ["1e3", "1000.0", "1E+3"],
        ["-0.0", "-0.0", "0.0"],
        ["0.001", "0.001", "0.001"],
        ["0.00012", "1.2E-4", "0.00012"],
        ["1e-7", "1.0E-7", "1E-7"],
        ["12345678.9", "1.23456789E7", "12345678.9"],
        ["1.5e1", "15.0", "15"],
        ["5e-324", "4.9E-324", "5E-324"],
    ];
    for [text, double, decimal] in cases {
        assert_eq!(number(text).to_java_double().text(), double);
        assert_eq!(number(text).to_java_big_decimal().text(), decimal);
    }
}
