//! Verdicts and their reasons. The suite `registry::avro_oracle` has Java read accepted changes.

use super::*;

fn findings(reader: &str, writer: &str) -> Vec<String> {
    let found = parse(reader).incompatibilities(&parse(writer), &mut WorkBudget::for_schema());
    found.unwrap().iter().map(ToString::to_string).collect()
}

#[test]
fn the_specifications_resolutions_are_accepted() {
    let list = |value: &str| {
        record(&format!("{{'name':'v','type':'{value}'}},{{'name':'next','type':['null','R']}}"))
    };
    let pairs = [
        ["'double'", "['int','long','float']"],
        ["['null','bytes']", "'string'"],
        ["{'type':'long','logicalType':'unknown'}", "{'type':'int','logicalType':'date'}"],
        ["{'type':'fixed','name':'a.F','size':1}", "{'type':'fixed','name':'b.F','size':1}"],
        [
            "{'type':'enum','name':'N','aliases':['E'],'symbols':['A'],'default':'A'}",
            "{'type':'enum','name':'E','symbols':['A','B']}",
        ],
        [
            &record(
                "{'name':'n','aliases':['o'],'type':'int'},{'name':'d','type':'int','default':1}",
            ),
            &record("{'name':'gone','type':'string'},{'name':'o','type':'int'}"),
        ],
        [&list("long"), &list("int")],
    ];
    for [reader, writer] in pairs {
        assert_eq!(findings(reader, writer), [""; 0], "{reader} reads {writer}");
    }
}

#[test]
fn a_refusal_names_the_rule_and_the_field() {
    let cases = [
        ["'int'", "'long'", "TYPE_MISMATCH at /fields/0/type: the field 'f' is written as long"],
        ["'int'", "['int','null']", "TYPE_MISMATCH at /fields/0/type/1: the field 'f'"],
        ["['int']", "['int','null']", "MISSING_UNION_BRANCH at /fields/0/type/1: the field 'f'"],
        [
            "{'type':'enum','name':'E','symbols':['A']}",
            "{'type':'enum','name':'E','symbols':['A','B']}",
            "MISSING_ENUM_SYMBOLS at /fields/0/type/symbols: the field 'f' can be [B]",
        ],
        [
            "{'type':'fixed','name':'F','size':1}",
            "{'type':'fixed','name':'F','size':2}",
            "FIXED_SIZE_MISMATCH at /fields/0/type/size: the field 'f'",
        ],
        [
            "{'type':'fixed','name':'F','size':1}",
            "{'type':'fixed','name':'G','size':1}",
            "NAME_MISMATCH at /fields/0/type/name: the field 'f'",
        ],
        [
            "['null',{'type':'record','name':'I','fields':[{'name':'g','type':['null','int']}]}]",
            "['null',{'type':'record','name':'I','fields':[]}]",
            "READER_FIELD_MISSING_DEFAULT_VALUE at /fields/0/type/1/fields/0: the field 'f.g'",
        ],
        [
            "{'type':'record','name':'I','fields':[{'name':'a','aliases':['b'],'type':'int'}]}",
            "{'type':'record','name':'I','fields':[{'name':'a','type':'int'},{'name':'b','type':'int'}]}",
            "AMBIGUOUS_FIELD_ALIAS at /fields/0/type/fields/0: the field 'f.a'",
        ],
    ];
    for [reader, writer, reason] in cases {
        let in_field = |avro_type| record(&format!("{{'name':'f','type':{avro_type}}}"));
        let found = findings(&in_field(reader), &in_field(writer));
        assert!(found.last().is_some_and(|last| last.starts_with(reason)), "{found:?}");
    }
}

#[test]
fn a_failure_inside_a_cycle_reaches_every_type_of_the_cycle() {
    // The reader's a.N cannot read N, and b.N can. The field `inner` still needs a.N, through I.
    let inner = "{'type':'record','name':'I','fields':[{'name':'back','type':['null','N']}]}";
    let node = |name: &str, value: &str| {
        let fields = format!("{{'name':'i','type':{inner}}},{{'name':'v','type':'{value}'}}");
        format!("{{'type':'record','name':'{name}','fields':[{fields}]}}")
    };
    let branches = format!("[{},{{'type':'record','name':'b.N','fields':[]}}]", node("a.N", "int"));
    let outer = |node: &str, inner: &str| {
        record(&format!("{{'name':'node','type':{node}}},{{'name':'inner','type':'{inner}'}}"))
    };
    let found = findings(&outer(&branches, "a.I"), &outer(&node("N", "string"), "I"));
    assert!(found.last().unwrap().contains("'inner.back.v'"), "{found:?}");
}

#[test]
fn shared_types_are_compared_once_and_the_budget_ends_a_check() {
    let reader = parse(&doubling(80, "'int'"));
    let writer = parse(&doubling(80, "'long'"));
    let found = reader.incompatibilities(&writer, &mut WorkBudget::new(20_000)).unwrap();
    assert_eq!(found.len(), 1);
    assert!(found[0].path.starts_with("..."), "{}", found[0]);
    assert!(reader.incompatibilities(&writer, &mut WorkBudget::new(100)).unwrap_err().is_limit());
}
