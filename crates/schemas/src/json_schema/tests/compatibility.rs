use super::{chain, parse_with, refusals, schema};
use crate::WorkBudget;

/// Each line has a narrower schema, a wider one, and the refusals when the narrower one reads.
fn check_widenings(table: &str) {
    for line in table.lines().map(str::trim) {
        let columns: Vec<&str> = line.split(" | ").collect();
        let narrower = schema(columns[0]);
        let wider = schema(columns[1]);
        assert_eq!(refusals(&wider, &narrower), [""; 0], "{line}");
        assert_eq!(refusals(&narrower, &wider).join(", "), columns[2], "{line}");
    }
}

/// Each line has the writer, the reader, and the refusals or `none`.
fn check_changes(table: &str) {
    for line in table.lines().map(str::trim) {
        let columns: Vec<&str> = line.split(" | ").collect();
        let found = refusals(&schema(columns[1]), &schema(columns[0])).join(", ");
        assert_eq!(found, columns[2].replace("none", ""), "{line}");
    }
}

#[test]
fn types_bounds_and_values_may_widen() {
    check_widenings(
        "{'type':'integer'} | {'type':'number'} | TYPE_NARROWED #/
         {'type':'string'} | {} | TYPE_CHANGED #/
         false | {'type':'string'} | TYPE_CHANGED #/
         {'type':'string'} | {'type':['null','string']} | TYPE_CHANGED #/
         {'type':['null','string']} | {'type':['string','array','null']} | SUM_TYPE_NARROWED #/
         {'maxLength':1,'minLength':1} | {'maxLength':2} | MAX_LENGTH_DECREASED #/maxLength, MIN_LENGTH_ADDED #/minLength
         {'type':'string','pattern':'a'} | {'type':'string'} | PATTERN_ADDED #/pattern
         {'maximum':9007199254740992} | {'maximum':9007199254740993} | MAXIMUM_DECREASED #/maximum
         {'exclusiveMinimum':1} | {'exclusiveMinimum':0.5} | EXCLUSIVE_MINIMUM_INCREASED #/exclusiveMinimum
         {'multipleOf':0.3} | {'multipleOf':0.1} | MULTIPLE_OF_EXPANDED #/multipleOf
         {'enum':[1]} | {'enum':[2,1.0]} | ENUM_ARRAY_NARROWED #/enum
         {'type':'string','enum':['a']} | {'type':'string','enum':['a','b']} | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/, ENUM_ARRAY_NARROWED #/enum
         {'type':'string','enum':['a']} | {'type':'string'} | TYPE_CHANGED #/
         {'not':{'type':'number'}} | {'not':{'type':'integer'}} | NOT_TYPE_EXTENDED #/not",
    );
    check_changes(
        "{'const':1} | {'const':2} | ENUM_ARRAY_CHANGED #/const
         {'pattern':'a'} | {'pattern':'b'} | PATTERN_CHANGED #/pattern
         {'multipleOf':2} | {'multipleOf':3} | MULTIPLE_OF_CHANGED #/multipleOf
         {'type':'string','title':'a','format':'date'} | {'type':'string','description':'b'} | none",
    );
}

#[test]
fn the_content_model_decides_about_added_and_removed_properties() {
    check_widenings(
        "{'properties':{'a':{'type':'null'}}} | {'type':'object'} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a
         {'additionalProperties':false} | {'properties':{'a':{}},'additionalProperties':false} | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a
         {'additionalProperties':false} | {'type':'object'} | ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties
         {'additionalProperties':{'type':'null'}} | {'type':'object'} | ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties
         {'patternProperties':{'^a':{'type':'integer'}}} | {'patternProperties':{'^a':{'type':'integer'}},'properties':{'ab':{}}} | TYPE_CHANGED #/properties/ab, PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/ab
         {'additionalProperties':{'type':'number'},'properties':{'a':{'type':'integer'}}} | {'additionalProperties':{'type':'number'}} | TYPE_NARROWED #/properties/a, PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a
         {'properties':{'a':{}},'required':['a']} | {'properties':{'a':{}}} | REQUIRED_ATTRIBUTE_ADDED #/required/a
         {'dependencies':{'a':['b','c']}} | {D2019,'dependentRequired':{'a':['b']}} | DEPENDENCY_ARRAY_EXTENDED #/dependencies/a
         {'dependencies':{'a':{}},'maxProperties':1} | {'type':'object'} | MAX_PROPERTIES_ADDED #/maxProperties, DEPENDENCY_SCHEMA_ADDED #/dependencies/a",
    );
    check_changes(
        "{'type':'object'} | {'type':'object','properties':{'a':{'title':'any'}}} | none
         {'additionalProperties':false} | {'properties':{'a':{}},'required':['a']} | REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL #/properties/a
         {'additionalProperties':false} | {'properties':{'a':{'default':1}},'required':['a']} | none
         {'properties':{'a':{}}} | {'properties':{'a':{'default':1}},'required':['a']} | none
         {'properties':{'a':false}} | {'type':'object'} | none",
    );
}

#[test]
fn arrays_and_tuples_may_widen() {
    check_widenings(
        "{'items':{'type':'integer'}} | {'items':{'type':'number'}} | TYPE_NARROWED #/items
         {'items':{'type':'null'},'uniqueItems':true} | {'type':'array'} | SCHEMA_ADDED #/items, UNIQUE_ITEMS_ADDED #/uniqueItems
         {'items':[{},{'type':'null'}]} | {'items':[{}]} | ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1
         {'items':[{}],'additionalItems':false} | {D2020,'prefixItems':[{},{}],'items':false} | ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1
         {'items':[{}],'additionalItems':false,'minItems':1} | {'items':[{}]} | ADDITIONAL_ITEMS_REMOVED #/additionalItems, MIN_ITEMS_ADDED #/minItems",
    );
}

#[test]
fn each_member_of_a_combination_needs_a_partner_of_its_own() {
    check_widenings(
        "{'oneOf':[{'type':'null'},{'type':'integer'}]} | {'anyOf':[{'type':'number'},{'type':'null'}]} | COMBINED_TYPE_CHANGED #/
         {'allOf':[{'minimum':1},{'maxLength':1}]} | {'allOf':[{'maxLength':1}]} | PRODUCT_TYPE_EXTENDED #/
         {'anyOf':[{'type':'null'},{'maximum':1}]} | {'anyOf':[{'type':'null'},{'maximum':2}]} | COMBINED_TYPE_SUBSCHEMAS_CHANGED #/, MAXIMUM_DECREASED #/anyOf/1/maximum",
    );
    check_changes(
        "{'anyOf':[{'maximum':1},{'maximum':2},{'maximum':3}]} | {'anyOf':[{'maximum':3},{'maximum':2},{'maximum':1}]} | none
         {'anyOf':[{'type':'null'},{'type':'null'}]} | {'oneOf':[{'type':'null'}]} | none
         {'allOf':[{'type':'null'}]} | {'type':'null'} | none",
    );
}

#[test]
fn further_keywords_may_only_widen() {
    check_widenings(
        "{'required':['a']} | {'type':'object'} | REQUIRED_ATTRIBUTE_ADDED #/required/a
         {'patternProperties':{'a':{'maximum':1}}} | {'patternProperties':{'a':{'maximum':2}}} | MAXIMUM_DECREASED #/patternProperties/a/maximum
         {'propertyNames':{'maxLength':1}} | {'type':'object'} | SCHEMA_ADDED #/propertyNames
         {'contains':{'const':1}} | {'contains':{'enum':[1,2]}} | ENUM_ARRAY_NARROWED #/contains/const
         {'if':{'minimum':1},'then':{'maximum':2}} | {'if':{'minimum':1},'then':{'maximum':3}} | MAXIMUM_DECREASED #/then/maximum
         {D2020,'type':'object','unevaluatedProperties':false} | {'type':'object'} | SCHEMA_ADDED #/unevaluatedProperties
         {D2020,'type':'object','unevaluatedProperties':false} | {D2020,'properties':{'a':{}},'unevaluatedProperties':false} | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a",
    );
}

/// Each line has the writer, the reader and the refusals. `UP` and `UI` are the two keywords.
fn check_unevaluated(table: &str) {
    let table = table.replace("UP", "D2020,'unevaluatedProperties'");
    let table = table.replace("UI", "D2020,'unevaluatedItems'");
    check_changes(&table.replace("TEXT", "{'type':'string'}").replace("NULL", "{'type':'null'}"));
}

#[test]
fn unevaluated_properties_close_an_object_across_its_subschemas() {
    check_unevaluated(
        "{UP:false,'properties':{'a':TEXT}} | {UP:false,'properties':{'a':TEXT,'b':NULL}} | none
         {UP:false,'type':['object','null']} | {UP:false,'type':['object','null'],'properties':{'b':NULL}} | none
         {UP:false} | {UP:false,'properties':{'b':NULL}} | none
         {UP:false,'allOf':[{'properties':{'a':TEXT}}]} | {UP:false,'allOf':[{'properties':{'a':TEXT,'b':NULL}}]} | none
         {UP:false,'allOf':[{'properties':{'a':TEXT}}]} | {UP:false,'allOf':[{'properties':{'a':TEXT}},{'properties':{'b':NULL}}]} | none
         {UP:false,'allOf':[{'properties':{'a':TEXT}}],'properties':{'b':NULL}} | {UP:false,'properties':{'a':TEXT,'b':NULL}} | none
         {UP:false,'oneOf':[{'required':['a'],'properties':{'a':TEXT}},NULL]} | {UP:false,'oneOf':[{'required':['a'],'properties':{'a':TEXT,'b':NULL}},NULL]} | none
         {UP:false,'if':{'required':['a']},'then':{'properties':{'a':TEXT}}} | {UP:false,'if':{'required':['a']},'then':{'properties':{'a':TEXT,'b':NULL}}} | none
         {UP:false,'properties':{'a':TEXT}} | {'additionalProperties':false,'properties':{'a':TEXT,'b':NULL}} | none
         {'additionalProperties':false,'properties':{'a':TEXT}} | {UP:false,'properties':{'a':TEXT,'b':NULL}} | none
         {UP:TEXT,'properties':{'a':TEXT}} | {UP:TEXT,'properties':{'b':TEXT}} | none
         {'type':'object'} | {UP:true,'type':'object'} | none
         {UP:TEXT,'type':'object'} | {UP:TEXT,'properties':{'b':NULL}} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/b
         {UP:TEXT,'type':'object'} | {UP:TEXT,'patternProperties':{'b':NULL}} | PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/patternProperties/b
         {UP:false,'properties':{'a':{'type':'object'}}} | {UP:false,'properties':{'a':{'properties':{'b':NULL}}}} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a/properties/b
         {UP:false,'additionalProperties':true} | {UP:false,'type':'object'} | TYPE_CHANGED #/unevaluatedProperties
         {UP:false,'patternProperties':{'a':TEXT}} | {UP:false,'properties':{}} | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/patternProperties/a
         {UP:false,'anyOf':[{'properties':{'a':TEXT}},{'required':['b'],'properties':{'a':TEXT,'b':TEXT}}]} | {UP:false,'anyOf':[{'properties':{}},{'required':['b'],'properties':{'a':TEXT,'b':TEXT}}]} | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a",
    );
}

#[test]
fn unevaluated_items_close_a_tuple_across_its_subschemas() {
    check_unevaluated(
        "{UI:false,'prefixItems':[TEXT]} | {UI:false,'prefixItems':[TEXT,NULL]} | none
         {UI:false,'allOf':[{'prefixItems':[TEXT]}]} | {UI:false,'allOf':[{'prefixItems':[TEXT,NULL]}]} | none
         {UI:TEXT,'prefixItems':[NULL,TEXT]} | {UI:TEXT,'prefixItems':[NULL]} | none
         {UI:TEXT,'prefixItems':[NULL]} | {D2020,'prefixItems':[NULL],'items':TEXT} | none
         {D2020,'prefixItems':[NULL],'items':TEXT} | {UI:TEXT,'prefixItems':[NULL]} | none
         {UI:TEXT,'prefixItems':[TEXT,NULL]} | {UI:TEXT,'prefixItems':[TEXT]} | ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/1
         {UI:false,'prefixItems':[TEXT,NULL]} | {UI:false,'prefixItems':[TEXT]} | ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1
         {UI:TEXT,'prefixItems':[TEXT]} | {UI:TEXT,'prefixItems':[TEXT,NULL]} | ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1
         {UI:false,'items':TEXT} | {UI:false,'type':'array'} | TYPE_CHANGED #/unevaluatedItems
         {UI:false,'contains':TEXT} | {UI:false,'type':'array'} | ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/contains",
    );
}

#[test]
fn a_closed_object_with_many_conditions_may_grow() {
    let closed = |added: &str| {
        let member = |code| {
            format!(
                "{{'if':{{'properties':{{'kind':{{'const':{code}}}}}}},'then':{{'properties':{{'p{code}':{{}}{added}}}}}}}"
            )
        };
        let members: Vec<_> = (0..300).map(member).collect();
        schema(&format!("{{D2020,'unevaluatedProperties':false,'allOf':[{}]}}", members.join(",")))
    };
    assert_eq!(refusals(&closed(",'note':{'type':'string'}"), &closed("")), [""; 0]);
}

#[test]
fn references_are_compared_by_their_content() {
    let order = |price: &str| {
        parse_with("{'properties':{'price':{'$ref':'price.json'}}}", &[["price.json", price]])
            .unwrap()
    };
    let found = refusals(&order("{'type':'integer'}"), &order("{'type':'number'}"));
    assert_eq!(found, ["TYPE_NARROWED #/properties/price"]);
    check_widenings(
        "{'items':{'$ref':'#'},'maxItems':1} | {'items':{'$ref':'#'},'maxItems':2} | MAX_ITEMS_DECREASED #/maxItems",
    );
}

#[test]
fn a_verdict_that_assumed_a_failed_pair_is_dropped() {
    // The first alternative of `a` fails after `list` was accepted on the assumption that it holds.
    let with_bound = |alternatives: &str, bound: u32| {
        schema(&format!(
            "{{'properties':{{'a':{{'anyOf':[{{'$ref':'#/$defs/node'}}{alternatives}]}},'b':{{'$ref':'#/$defs/list'}}}},
              '$defs':{{'list':{{'items':{{'$ref':'#/$defs/node'}}}},'node':{{'items':{{'$ref':'#/$defs/list'}},'maxItems':{bound}}}}}}}"
        ))
    };
    let found = refusals(&with_bound(",{}", 1), &with_bound("", 2));
    assert_eq!(found, ["MAX_ITEMS_DECREASED #/properties/b/items/maxItems"]);
}

#[test]
fn shared_definitions_are_compared_once_and_deep_ones_within_the_stack() {
    let doubling = |last| schema(&chain(60, |next| format!("{{'items':[{next},{next}]}}"), last));
    assert_eq!(refusals(&doubling("{'maximum':2}"), &doubling("{'maximum':1}")), [""; 0]);
    assert_eq!(refusals(&doubling("{'maximum':1}"), &doubling("{'maximum':2}")).len(), 100);
    for link in
        ["{'anyOf':[NEXT]}", "{'additionalProperties':NEXT}", "{'items':[NEXT]}", "{'not':NEXT}"]
    {
        let deep = |last| schema(&chain(1_000, |next| link.replace("NEXT", next), last));
        assert_eq!(refusals(&deep("{'maximum':2}"), &deep("{'maximum':1}")), [""; 0], "{link}");
        assert_ne!(refusals(&deep("{'maximum':1}"), &deep("{'maximum':2}")), [""; 0], "{link}");
    }
    let deep = schema(&chain(1_000, str::to_owned, "false"));
    assert!(deep.incompatibilities(&deep, &mut WorkBudget::for_schema()).unwrap_err().is_limit());
}

#[test]
fn a_long_list_of_alternatives_may_change_its_order() {
    let list = |codes: Vec<u32>, title: &str| {
        let member = |code| format!("{{'const':{code},'title':'{title}'}}");
        let members: Vec<_> = codes.iter().map(member).collect();
        schema(&format!("{{'oneOf':[{}]}}", members.join(",")))
    };
    let old = list((0..1_500).collect(), "old");
    assert_eq!(refusals(&list((0..1_600).rev().collect(), "new"), &old), [""; 0]);
    assert_ne!(refusals(&list((2_000..3_600).collect(), "new"), &old), [""; 0]);
}
