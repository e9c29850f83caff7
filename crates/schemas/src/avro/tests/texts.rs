//! Parsing, the stored text, normalisation and the strict checks.

use super::*;
use crate::ReferencedSchema;

#[test]
fn the_stored_text_is_that_of_java() {
    let cases = [
        [" {'type': 'string', 'doc': 'dropped'} // comment", "'string'"],
        [
            "{'x':1e2,'fields':[{'p':1,'aliases':['o','o'],'order':'IGNORE','default':'1.50',\
             'doc':'d','type':'float','name':'f'}],'aliases':['a.S','b.S'],'name':'a.R','type':'record'}",
            "{'type':'record','name':'R','namespace':'a','fields':[{'name':'f','type':'float',\
             'doc':'d','default':1.5,'order':'ignore','aliases':['o'],'p':1}],'x':100.0,'aliases':['S','b.S']}",
        ],
        [
            "{'type':'record','name':'a.R','fields':[{'name':'f','type':['a.R','a.F']},\
             {'name':'g','type':{'type':'fixed','name':'F','size':1}},\
             {'name':'h','type':{'type':'enum','name':'.E','symbols':['A'],'default':'A'}}]}",
            "{'type':'record','name':'R','namespace':'a','fields':[{'name':'f','type':['R',\
             {'type':'fixed','name':'F','size':1}]},{'name':'g','type':'F'},{'name':'h','type':\
             {'type':'enum','name':'E','namespace':'','symbols':['A'],'default':'A'}}]}",
        ],
    ];
    for [source, stored] in cases {
        assert_eq!(parse(source).text(), quoted(stored));
        assert_eq!(parse(stored).text(), quoted(stored));
    }
}

#[test]
fn a_reference_stays_a_name_and_its_inner_types_are_repeated() {
    let inner = "{'type':'enum','name':'E','namespace':'b','symbols':['A']}";
    let outer =
        format!("{{'type':'record','name':'b.B','fields':[{{'name':'e','type':{inner}}}]}}");
    let references = [ReferencedSchema { name: "b.B".to_owned(), text: quoted(&outer) }];
    let parse_with = |text: &str| {
        AvroSchema::parse(&quoted(text), &references, &mut WorkBudget::for_schema()).unwrap()
    };
    let schema = parse_with("['b.B','b.E']");
    assert_eq!(schema.text(), quoted(&format!("['b.B',{inner}]")));
    assert_eq!(parse_with(schema.text()).text(), schema.text());
    let resolved = parse(&schema.resolved_text().unwrap());
    assert_eq!(resolved.text(), parse(&format!("[{outer},'b.E']")).text());
}

#[test]
fn normalisation_sorts_properties_and_aliases_and_respells_defaults() {
    let source = record(
        "{'name':'f','type':'double','default':1,'z':{'b':1,'a':2},'y':0,'aliases':['q','p']},\
         {'name':'g','type':{'type':'bytes','a':1,'scale':2,'precision':4,'logicalType':'decimal'}},\
         {'name':'h','type':{'type':'int','logicalType':'uuid','a':1}}",
    );
    let normal = record(
        "{'name':'f','type':'double','default':1.0,'aliases':['p','q'],'y':0,'z':{'a':2,'b':1}},\
         {'name':'g','type':{'type':'bytes','logicalType':'decimal','precision':4,'scale':2,'a':1}},\
         {'name':'h','type':{'type':'int','a':1,'logicalType':'uuid'}}",
    );
    assert_eq!(parse(&source).normalized_text(), quoted(&normal));
    assert_eq!(parse(&normal).normalized_text(), quoted(&normal));
}

#[test]
fn an_invalid_schema_is_refused_with_the_place_and_the_reason() {
    let field = |rest: &str| record(&format!("{{'name':'f',{rest}}}"));
    let cases = [
        ("{'type':".to_owned(), "line 1, column 9"),
        ("7".to_owned(), "a type is a string"),
        (field("'type':'Missing'"), "\"Missing\" is not defined"),
        (field("'doc':''"), "in record R, field f: the attribute \"type\" is missing"),
        (field("'type':['int','int']"), "has the type int twice"),
        (field("'type':[['int']]"), "a branch of a union"),
        (field("'type':'int','order':'up'"), "ascending, descending or ignore"),
        (field("'type':'int','aliases':[1]"), "made of strings"),
        (field("'type':'float','default':'x'"), "must be a number"),
        (field("'type':{'type':'fixed','name':'F','size':-1}"), "a number of bytes"),
        (field("'type':{'type':'fixed','name':'R','size':1}"), "two different definitions"),
        (field("'type':{'type':'fixed','name':'int','size':1}"), "name of a primitive"),
        (field("'type':{'type':'enum','name':'E','symbols':['A','A']}"), "A occurs twice"),
        (field("'type':{'type':'enum','name':'E','symbols':[],'default':'B'}"), "not a symbol"),
        (record("{'name':'a-b','type':'int'}"), "\"a-b\" is not a valid name"),
        (record("{'name':'f','type':'int'},{'name':'f','type':'int'}"), "f occurs twice"),
    ];
    for (text, reason) in cases {
        let error = try_parse(&text).unwrap_err();
        assert!(error.to_string().contains(reason) && !error.is_limit(), "{text}: {error}");
    }
}

#[test]
fn only_the_strict_check_refuses_bad_defaults_and_namespaces() {
    let strict = |text: &str| parse(text).check_strictly().map_err(|error| error.to_string());
    let with_default = |avro_type: &str, default: &str| {
        strict(&record(&format!("{{'name':'f','type':{avro_type},'default':{default}}}")))
    };
    assert_eq!(with_default("['null','string']", "'x'"), Ok(()));
    assert_eq!(with_default("'double'", "'NaN'"), Ok(()));
    for [avro_type, default] in [["'int'", "'x'"], ["'int'", "2147483648"], ["'R'", "{}"]] {
        assert!(with_default(avro_type, default).unwrap_err().contains("default for the field f"));
    }
    let error = strict("{'type':'fixed','name':'my-app.F','size':1}").unwrap_err();
    assert!(error.contains("invalid namespace"), "{error}");
}

#[test]
fn depth_and_size_are_limited_also_in_the_stored_text() {
    assert!(try_parse(&doubling(80, "'int'")).is_ok());
    assert!(try_parse(&doubling(90, "'int'")).unwrap_err().is_limit());
    // Each record uses the next one before its definition, so the stored text nests them all.
    for length in [100, 5000] {
        let chain: String = (0..length)
            .map(|link| {
                let field = format!("{{'name':'f','type':'C{}'}}", link + 1);
                format!("{{'type':'record','name':'C{link}','fields':[{field}]}},")
            })
            .collect();
        let text = format!("[{chain}{{'type':'fixed','name':'C{length}','size':0}}]");
        assert!(try_parse(&text).unwrap_err().is_limit());
    }
    let long_name = format!("{{'type':'fixed','name':'{}','size':0}}", "n".repeat(5000));
    assert!(try_parse(&long_name).unwrap_err().is_limit());
}

#[test]
fn an_alias_may_be_an_invalid_name() {
    let text = "{'type':'fixed','name':'F','namespace':'a','size':1,'aliases':['old-name','b.1']}";
    assert_eq!(parse(text).text(), quoted(text));
}
