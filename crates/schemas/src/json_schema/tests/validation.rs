use super::{chain, schema, validate};

/// Each line has a schema, values that fit, and values that do not. Spaces separate the values.
fn check(table: &str) {
    for line in table.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let columns: Vec<&str> = line.split(" | ").collect();
        let parsed = schema(columns[0]);
        for value in columns[1].split(' ') {
            assert_eq!(validate(&parsed, value), Ok(()), "{value} in {}", columns[0]);
        }
        for value in columns[2].split(' ') {
            let error = validate(&parsed, value).expect_err(&format!("{value} in {}", columns[0]));
            assert!(error.to_string().starts_with('#'), "{value} in {}: {error}", columns[0]);
        }
    }
}

#[test]
fn numbers_are_compared_exactly() {
    check(
        "{'maximum':9007199254740992} | 9007199254740992 -1e400 'a' | 9007199254740993 1e400
         {'exclusiveMinimum':-0.1} | -0.09999999999999999999 0 -0 | -0.1 -1e-1 -10
         {D4,'minimum':1,'exclusiveMinimum':true} | 1.01 | 1 1.0
         {'multipleOf':0.01} | 19.99 0 1e99999999999999999999 -0.3 | 0.001 1e-400
         {'multipleOf':12} | 3e2 120 | 1e300 6 1.2
         {'type':'integer'} | 1 1.0 1e2 -0.0 | 1.5 1e-1 '1'
         {D4,'type':'integer'} | 1 | 1.0
         {'enum':[100,{'a':1,'b':[0]}]} | 1e2 100.0 {'b':[-0],'a':1.0} | '100' {'a':1} true",
    );
}

#[test]
fn strings_follow_ecmascript() {
    check(
        r"{'minLength':2,'maxLength':2} | '😀😀' 'ab' 5 | '😀' 'abc'
          {'pattern':'^\\d+\\w$'} | '12a' | '١٢a' '1é' '12a\n'
          {'pattern':'^[+-\\d]\\p{XDigit}{2}$'} | '-aF' '100' | ',aF' '-ag'
          {'pattern':'b{'} | 'ab{c' | 'b'
          {'pattern':'^[\\w-.[&]+\\/\\<$'} | 'a-.[&/<' | ',/<'
          {'pattern':'^[\\s-a+--]\\cJ[^]$'} | '-\n\n' ',\nx' | 'b\nx'
          {'pattern':'^\\p{L}{1,200}\\ud83d\\ude00$'} | 'Äß😀' | '1😀'
          {'pattern':'\\bab\\b'} | '-ab-' | 'cab'
          {'pattern':'^(?=.*[A-Z])(?!.*_)(.)\\1'} | 'aaB' | 'aab' 'aaB_' 'abB'",
    );
}

#[test]
fn a_value_may_fit_by_either_dialect_of_a_pattern() {
    check(
        r"{'pattern':'^\\p{Punct}$'} | '¿' '$' | 'a'
          {'not':{'pattern':'\\s'}} | '\u00a0' | '\t'",
    );
}

#[test]
fn formats_tell_alternatives_apart_and_restrict_nothing_else() {
    check(
        "{'type':'string','oneOf':[{'format':'ipv4'},{'format':'ipv6'},{'format':'hostname'}]} | '10.0.0.1' '::1' 'a.example' | 'a_b' '1.2.3'
         {'oneOf':[{'format':'date'},{'format':'date-time'},{'format':'time'},{'format':'duration'}]} | '2028-02-29' '2027-01-01T10:00:00.5+01:00' '10:00:00Z' 'P1DT2H' | '2027-02-29' 'P' 1
         {'oneOf':[{'format':'email'},{'format':'uri'},{'format':'uuid'},{'format':'json-pointer'}]} | 'a@b.example' 'urn:a' '123e4567-e89b-12d3-a456-426614174000' '/a~0' | 'a' '/~'
         {'oneOf':[{'format':'relative-json-pointer'},{'format':'uri-reference'}]} | '1/<' '../a' | '1/a' '<'
         {'oneOf':[{'format':'date'},{'type':'string'}]} | 'a' | '2027-01-01'
         {'oneOf':[{'type':'integer','format':'int32'},{'type':'integer','format':'int64'}]} | 1 | 'a'
         {'oneOf':[{'type':'null'},{'type':'string','format':'date'}]} | null 'soon' | 1
         {'items':[{'format':'email'},{'oneOf':[{'$ref':'#/items/0'},{'format':'ipv4'}]}]} | ['a','a@b.example'] | ['a','a']
         {D2020,'oneOf':[{'properties':{'a':{'format':'ipv4'},'b':{}}},{'properties':{'a':{'format':'ipv6'}}}],'unevaluatedProperties':false} | {'a':'1.1.1.1','b':1} | {'a':'::1','b':1}
         {'not':{'oneOf':[{'format':'ipv4'},{'format':'ipv6'},{'const':1}]},'type':'string'} | '::1' 'a' | 1
         {'not':{'format':'ipv4'}} | 'a' | '10.0.0.1'
         {'if':{'format':'date'},'then':{'pattern':'^2'},'else':{'const':'never'}} | '2027-01-01' 'never' '2' | '1999-01-01' 'a'",
    );
}

#[test]
fn arrays_and_objects_follow_their_draft() {
    check(
        "{'items':[{'type':'null'}],'additionalItems':false} | [] [null] | [1] [null,null]
         {'items':{'type':'null'},'additionalItems':false} | [null,null] | [null,1]
         {D2020,'prefixItems':[{'type':'null'}],'items':{'const':1}} | [null,1] | [1] [null,2]
         {'prefixItems':[false],'minItems':1} | [1] | []
         {'uniqueItems':true} | [1,'1',[1],true] | [1,1.0] [{'a':1,'b':2},{'b':2,'a':1}]
         {D2019,'contains':{'const':1},'maxContains':1} | [1,2] | [] [1,1]
         {'patternProperties':{'^x':{'const':1}},'additionalProperties':false} | {'xa':1} | {'xa':2} {'a':1}
         {'dependencies':{'a':['b'],'c':{'maxProperties':1}}} | {'a':1,'b':1} {'c':1} | {'a':1} {'c':1,'d':1}
         {'propertyNames':{'maxLength':1},'required':['a']} | {'a':1} 1 | {} {'a':1,'bb':1}
         {'if':{'minimum':5},'then':{'const':7},'else':{'const':1}} | 7 1 | 6 2
         {'oneOf':[{'minimum':2},{'maximum':4}],'not':{'const':9}} | 1 5 | 3 9
         {D2019,'anyOf':[{'properties':{'a':{'const':1}}},{'properties':{'b':true}}],'unevaluatedProperties':false} | {'a':1,'b':1} | {'a':2} {'c':1}
         {D2020,'prefixItems':[true],'contains':{'const':1},'unevaluatedItems':false} | [0,1] | [0,1,2]",
    );
}

#[test]
fn references_follow_pointers_ids_and_anchors() {
    check(
        "{'items':{'$ref':'#'},'type':'array'} | [[],[[]]] | [[1]]
         {'$ref':'#/definitions/a~1b%25','maximum':0,'definitions':{'a/b%':{'minimum':1}}} | 1 | 0
         {D2019,'$ref':'#low','maximum':2,'$defs':{'a':{'$anchor':'low','minimum':1}}} | 1 | 0 3
         {D4,'allOf':[{'$ref':'#low'}],'definitions':{'a':{'id':'#low','minimum':1}}} | 1 | 0
         {'$id':'http://a.example/x/r','items':{'$id':'y/','items':{'$ref':'z'}},'definitions':{'z':{'$id':'/x/y/z','const':1}}} | [[1]] | [[2]]
         {D2020,'$dynamicAnchor':'n','$ref':'t','maxItems':1,'$defs':{'t':{'$id':'t','$dynamicAnchor':'n','items':{'$dynamicRef':'#n'}}}} | [[1]] | [[1,2]]
         {D2019,'$recursiveAnchor':true,'$ref':'t','maxItems':1,'$defs':{'t':{'$id':'t','$recursiveAnchor':true,'items':{'$recursiveRef':'#'}}}} | [[1]] | [[1,2]]",
    );
}

#[test]
fn a_mismatch_names_the_value_and_the_reason() {
    let order = schema(
        "{'properties':{'lines':{'items':{'oneOf':[{'type':'null'},{'type':'object','required':['sku'],
          'properties':{'count':{'type':['integer','null'],'minimum':1}}}]}}}}",
    );
    for [line, expected] in [
        ["{}", "#/lines/1: the required property \"sku\" is missing"],
        ["{'sku':1,'count':0}", "#/lines/1/count: expected at least 1, found 0"],
        ["{'sku':1,'count':''}", "#/lines/1/count: expected a number or null, found string"],
        ["1", "#/lines/1: the value fits no schema of oneOf"],
    ] {
        let error = validate(&order, &format!("{{'lines':[null,{line}]}}")).unwrap_err();
        assert_eq!(error.to_string(), expected);
    }
}

#[test]
fn exponential_work_ends_with_the_budget() {
    let doubling = chain(60, |next| format!("{{'anyOf':[{next},{{'allOf':[{next}]}}]}}"), "false");
    let letters = format!("'{}'", "a".repeat(5_000));
    for [text, value] in [
        [&doubling, "1"],
        [r"{'not':{'pattern':'^(a|aa)+\\1(?=b)'}}", &letters],
        ["{'pattern':'a(.|bc){0,9000}b'}", &letters],
    ] {
        let error = validate(&schema(text), value).unwrap_err().to_string();
        assert!(error.contains("too much work"), "{error}");
    }
}

#[test]
fn large_values_of_plain_schemas_stay_within_the_budget() {
    let numbers: Vec<String> = (0..50_000).map(|number| number.to_string()).collect();
    assert_eq!(
        validate(&schema("{'uniqueItems':true}"), &format!("[{}]", numbers.join(","))),
        Ok(())
    );
    let letters = format!("'{}'", "a".repeat(5_000));
    for pattern in ["^[a-z]{0,5000}$", r"^(?!\\s*$).+", "^([a-z]{4})*$", "^((?!ab).)*$"] {
        assert_eq!(
            validate(&schema(&format!("{{'pattern':'{pattern}'}}")), &letters),
            Ok(()),
            "{pattern}"
        );
    }
}

#[test]
fn long_lists_of_alternatives_stay_within_the_budget() {
    let members: Vec<_> = (0..500).map(|code| format!("{{'const':{code},'title':'a'}}")).collect();
    let codes = schema(&format!("{{'items':{{'oneOf':[{}]}}}}", members.join(",")));
    assert_eq!(validate(&codes, &format!("[{}]", ["7"; 100].join(","))), Ok(()));
}

#[test]
fn alternatives_of_a_recursive_schema_do_not_multiply() {
    let member =
        |code| format!("{{'properties':{{'left':{{'$ref':'#'}},'op':{{'const':{code}}}}}}}");
    let members: Vec<_> = (0..10).map(member).collect();
    let tree = schema(&format!("{{'oneOf':[{}]}}", members.join(",")));
    let with_leaf = |op| format!("{}{{'op':{op}}}{}", "{'left':".repeat(30), ",'op':9}".repeat(30));
    assert_eq!(validate(&tree, &with_leaf(1)), Ok(()));
    assert!(validate(&tree, &with_leaf(10)).unwrap_err().to_string().contains("fits no schema"));
}

#[test]
fn endless_recursion_ends_within_the_stack() {
    for text in [
        "{'$ref':'#'}",
        "{'anyOf':[{'$ref':'#'}]}",
        "{'dependencies':{'a':{'$ref':'#'}}}",
        "{'oneOf':[{'format':'a'},{'format':'b'}],'not':{'$ref':'#/r'},'r':{'oneOf':[{'$ref':'#/r'}]}}",
        "{'oneOf':[{'format':'date'},{'format':'time'},{'$ref':'#'}]}",
        "{D2020,'if':{'not':{'$ref':'#'}},'unevaluatedProperties':false}",
    ] {
        let error = validate(&schema(text), "{'a':1}").unwrap_err().to_string();
        assert!(error.contains("circular"), "{text}: {error}");
    }
    let deep = format!("{}1{}", "{'a':".repeat(250), "}".repeat(250));
    assert_eq!(validate(&schema("{'additionalProperties':{'$ref':'#'}}"), &deep), Ok(()));
}

#[test]
fn the_deepest_pattern_fits_the_stack_below_the_deepest_value() {
    let pattern = format!(r"({}a?\\g<1>?{})", "(?=".repeat(12), ")".repeat(12));
    let nested = schema(&format!(
        "{{'oneOf':[{{'items':{{'$ref':'#'}},'type':'array'}},{{'type':'string','pattern':'{pattern}'}}]}}"
    ));
    assert_eq!(validate(&nested, &format!("{}'a'{}", "[".repeat(195), "]".repeat(195))), Ok(()));
}
