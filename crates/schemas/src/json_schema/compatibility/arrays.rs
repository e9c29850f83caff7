//! Arrays and tuples.

use super::findings::JsonFindings;
use super::objects::JsonMemberRules;
use super::scalars::JsonBound;
use super::unevaluated::JsonMember;
use super::{JsonCompared, JsonComparison};
use crate::json_schema::node::{JsonArrayRule, JsonContentModel};

const MIN_ITEMS: JsonBound = JsonBound::lower("minItems", "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED");
const MAX_ITEMS: JsonBound = JsonBound::upper("maxItems", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED");
const MIN_CONTAINS: JsonBound =
    JsonBound::lower("minContains", "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED");
const MAX_CONTAINS: JsonBound =
    JsonBound::upper("maxContains", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED");

pub const ITEM_RULES: JsonMemberRules = JsonMemberRules {
    member: "item",
    keyword: "additionalItems",
    closed: "ADDITIONAL_ITEMS_REMOVED",
    narrowed: "ADDITIONAL_ITEMS_NARROWED",
    added_to_open: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
    added_uncovered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_uncovered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

impl JsonComparison<'_> {
    pub(super) fn compare_arrays(
        &mut self,
        reader: &JsonArrayRule,
        writer: &JsonArrayRule,
    ) -> JsonCompared {
        let mut findings = self.compare_optional(reader.items, writer.items)?.below("items");
        if !findings.is_empty() && self.accepts_further_items_in_scope(reader)? {
            findings = JsonFindings::default();
        }
        findings.append(self.compare_tuples(reader, writer)?);
        findings.append(self.compare_contains(reader, writer)?);
        findings.append(MAX_ITEMS.compare(&reader.count.max, &writer.count.max));
        findings.append(MIN_ITEMS.compare(&reader.count.min, &writer.count.min));
        if reader.is_unique && !writer.is_unique {
            let description =
                "the reader refuses equal items, and the writer allows them".to_owned();
            findings.add("uniqueItems", "UNIQUE_ITEMS_ADDED", description);
        }
        Ok(findings)
    }

    fn compare_tuples(&mut self, reader: &JsonArrayRule, writer: &JsonArrayRule) -> JsonCompared {
        let read = reader.tuple.as_deref().unwrap_or_default();
        let written = writer.tuple.as_deref().unwrap_or_default();
        // Without a tuple, `additionalItems` has not restricted the writer's data.
        let is_unrestricted = writer.tuple.is_none() && reader.tuple.is_some();
        let written_model =
            if is_unrestricted { JsonContentModel::Open } else { writer.additional };
        let mut findings = JsonFindings::default();
        for position in 0..read.len().max(written.len()) {
            self.budget.spend(1)?;
            let below = match (read.get(position), written.get(position)) {
                (Some(schema), Some(written)) => self.compare(*schema, *written)?,
                (Some(schema), None)
                    if self.accepts_in_scope(*schema, JsonMember::At(position))? =>
                {
                    continue;
                }
                (Some(schema), None) => {
                    self.compare_added_member(&ITEM_RULES, *schema, written_model)?
                }
                (None, Some(written)) => {
                    self.compare_removed_member(&ITEM_RULES, reader.additional, *written)?
                }
                (None, None) => break,
            };
            findings.append(below.below(format_args!("items/{position}")));
        }
        let narrowed =
            self.compare_content_models(&ITEM_RULES, reader.additional, written_model)?;
        if !narrowed.is_empty() && !self.accepts_further_items_in_scope(reader)? {
            findings.append(narrowed);
        }
        Ok(findings)
    }

    fn compare_contains(&mut self, reader: &JsonArrayRule, writer: &JsonArrayRule) -> JsonCompared {
        let read_schema = reader.contains.map(|contains| contains.schema);
        let written_schema = writer.contains.map(|contains| contains.schema);
        let mut findings = self.compare_optional(read_schema, written_schema)?.below("contains");
        let Some((read, written)) = reader.contains.zip(writer.contains) else {
            return Ok(findings);
        };
        findings.append(MIN_CONTAINS.compare(&read.count.min, &written.count.min));
        findings.append(MAX_CONTAINS.compare(&read.count.max, &written.count.max));
        if read.count.max.is_some() && !self.is_covered_by_writer(read.schema, written.schema)? {
            let description =
                "the reader counts more items toward maxContains than the writer".to_owned();
            findings.add("contains", "TYPE_CHANGED", description);
        }
        Ok(findings)
    }
}
