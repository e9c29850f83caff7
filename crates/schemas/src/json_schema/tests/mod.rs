mod compatibility;
mod generated;
mod parsing;
mod validation;

use super::JsonSchema;
use crate::{PayloadError, ReferencedSchema, SchemaError, SchemaPayload, WorkBudget};

const DRAFT_4: &str = "'$schema':'http://json-schema.org/draft-04/schema#'";
const DRAFT_2019: &str = "'$schema':'https://json-schema.org/draft/2019-09/schema'";
const DRAFT_2020: &str = "'$schema':'https://json-schema.org/draft/2020-12/schema'";

/// The tests write JSON with single quotes, and name a draft by `D4`, `D2019` or `D2020`.
fn json_of(text: &str) -> String {
    let text = text.replace("D4", DRAFT_4).replace("D2019", DRAFT_2019);
    text.replace("D2020", DRAFT_2020).replace('\'', "\"")
}

fn parse_with(text: &str, references: &[[&str; 2]]) -> Result<JsonSchema, SchemaError> {
    let referenced = |[name, text]: &[&str; 2]| ReferencedSchema {
        name: (*name).to_owned(),
        text: json_of(text),
    };
    let references: Vec<_> = references.iter().map(referenced).collect();
    JsonSchema::parse(&json_of(text), &references, &mut WorkBudget::for_schema())
}

fn schema(text: &str) -> JsonSchema {
    let schema = parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"));
    schema.check_strictly().unwrap_or_else(|error| panic!("{text}: {error}"));
    schema
}

fn validate(schema: &JsonSchema, value: &str) -> Result<(), PayloadError> {
    schema.validate(SchemaPayload::new(json_of(value).as_bytes()))
}

/// The rule and the path of each reason why `reader` cannot read the data of `writer`.
fn refusals(reader: &JsonSchema, writer: &JsonSchema) -> Vec<String> {
    let found = reader.incompatibilities(writer, &mut WorkBudget::for_schema()).unwrap();
    found.iter().map(|finding| format!("{} {}", finding.rule, finding.path)).collect()
}

/// A schema of `count` definitions. `link` makes each from the `$ref` to the next.
fn chain(count: usize, link: impl Fn(&str) -> String, last: &str) -> String {
    let linked =
        |index| format!("'d{index}':{},", link(&format!("{{'$ref':'#/$defs/d{}'}}", index + 1)));
    let definitions: String = (0..count).map(linked).collect();
    format!("{{'$ref':'#/$defs/d0','$defs':{{{definitions}'d{count}':{last}}}}}")
}
