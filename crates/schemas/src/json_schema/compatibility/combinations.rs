//! `allOf`, `anyOf` and `oneOf`, also those that lists of types and several rules imply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::findings::JsonFindings;
use super::scalars::type_changed;
use super::{JsonCompared, JsonComparison};
use crate::SchemaError;
use crate::json_schema::node::{
    JsonCombination, JsonCombinator, JsonNodeId, JsonRule, JsonSchemaGraph,
};

/// The members without a partner after which a matching ends. Each has tried all candidates.
const UNMATCHED_MEMBERS_MAX: usize = 4;

/// An assignment of the members of the smaller combination to distinct members of the larger one.
struct JsonMemberMatching {
    smaller: Vec<JsonNodeId>,
    larger: Vec<JsonNodeId>,
    is_reader_smaller: bool,
    /// For each position in `larger`, its partner's position in `smaller`.
    partners: Vec<Option<usize>>,
    /// For each position in `smaller`, the position in `larger` where its search begins.
    first_candidates: Vec<usize>,
}

impl JsonMemberMatching {
    /// `graphs` are those of the reader and the writer.
    fn new(
        reader: Vec<JsonNodeId>,
        writer: Vec<JsonNodeId>,
        graphs: [&JsonSchemaGraph; 2],
    ) -> Self {
        let is_reader_smaller = reader.len() < writer.len();
        let [smaller, larger] = if is_reader_smaller { [reader, writer] } else { [writer, reader] };
        let smaller_graph = graphs[usize::from(!is_reader_smaller)];
        let larger_graph = graphs[usize::from(is_reader_smaller)];
        let positions: BTreeMap<u64, usize> =
            larger.iter().map(|member| larger_graph[*member].fingerprint).zip(0..).collect();
        // A member without a twin has mostly kept its place behind the previous one.
        let mut first_candidates: Vec<usize> = Vec::new();
        for member in &smaller {
            let twin = positions.get(&smaller_graph[*member].fingerprint).copied();
            let following = first_candidates.last().map_or(0, |last| (last + 1) % larger.len());
            first_candidates.push(twin.unwrap_or(following));
        }
        Self {
            partners: vec![None; larger.len()],
            smaller,
            larger,
            is_reader_smaller,
            first_candidates,
        }
    }

    /// The positions in `larger`, the likeliest partner of `member` first.
    fn candidates(&self, member: usize) -> impl Iterator<Item = usize> + use<> {
        let first = self.first_candidates[member];
        (first..self.larger.len()).chain(0..first)
    }

    /// The reader's node and the writer's node at two positions.
    fn nodes(&self, in_smaller: usize, in_larger: usize) -> [JsonNodeId; 2] {
        let nodes = [self.smaller[in_smaller], self.larger[in_larger]];
        if self.is_reader_smaller { nodes } else { [nodes[1], nodes[0]] }
    }
}

fn distinct_members(combination: &JsonCombination) -> Vec<JsonNodeId> {
    let mut seen = BTreeSet::new();
    combination.members.iter().copied().filter(|member| seen.insert(*member)).collect()
}

/// The findings about a member, seen from its combination.
fn below_member(
    findings: JsonFindings,
    combination: &JsonCombination,
    member: JsonNodeId,
) -> JsonFindings {
    let position = combination.members.iter().position(|other| *other == member);
    match position.filter(|_| combination.is_written) {
        Some(position) => findings.below(position).below(combination.combinator.keyword()),
        None => findings,
    }
}

/// Compares the keywords and the numbers of members.
fn compare_shapes(
    reader: &JsonCombination,
    writer: &JsonCombination,
    read: usize,
    written: usize,
) -> JsonFindings {
    let is_wider = reader.combinator == writer.combinator
        || reader.combinator == JsonCombinator::Any
        || (written == 1 && (read == 1 || reader.combinator == JsonCombinator::One))
        || (read == 1 && writer.combinator == JsonCombinator::All);
    if !is_wider {
        let description = format!(
            "the reader combines by {}, and the writer by {}",
            reader.combinator.keyword(),
            writer.combinator.keyword()
        );
        JsonFindings::of("COMBINED_TYPE_CHANGED", description)
    } else if read > written && reader.combinator == JsonCombinator::All {
        JsonFindings::of(
            "PRODUCT_TYPE_EXTENDED",
            format!("the reader has {read} conditions, and the writer has {written}"),
        )
    } else if read < written && writer.combinator != JsonCombinator::All {
        JsonFindings::of(
            "SUM_TYPE_NARROWED",
            format!("the reader has {read} alternatives, and the writer has {written}"),
        )
    } else {
        JsonFindings::default()
    }
}

impl JsonComparison<'_> {
    /// Compares a combination with a rule that is none. One compatible member suffices.
    pub(super) fn compare_with_members(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> JsonCompared {
        let reader_rule = &self.reader[reader].rule;
        let writer_rule = &self.writer[writer].rule;
        let mut findings = type_changed(reader_rule, writer_rule);
        let is_reader_combined = matches!(reader_rule, JsonRule::Combined(_));
        let JsonRule::Combined(combination) =
            (if is_reader_combined { reader_rule } else { writer_rule })
        else {
            return Ok(findings);
        };
        let is_conjunction = combination.combinator == JsonCombinator::All;
        if is_conjunction == is_reader_combined && combination.members.len() != 1 {
            return Ok(findings);
        }
        let mut closest = None;
        for member in &combination.members {
            let [read, written] =
                if is_reader_combined { [*member, writer] } else { [reader, *member] };
            let below = self.compare_in_place(read, written)?;
            if below.is_empty() {
                return Ok(below);
            }
            if closest.is_none() && self.have_same_kind(read, written)? {
                closest = Some(below_member(below, combination, *member));
            }
        }
        findings.append(closest.unwrap_or_default());
        Ok(findings)
    }

    pub(super) fn compare_combinations(
        &mut self,
        reader: &JsonCombination,
        writer: &JsonCombination,
    ) -> JsonCompared {
        self.budget.spend(2 * (reader.members.len() + writer.members.len()) as u64)?;
        let read = distinct_members(reader);
        let written = distinct_members(writer);
        let findings = compare_shapes(reader, writer, read.len(), written.len());
        if !findings.is_empty() {
            return Ok(findings);
        }
        let mut matching = JsonMemberMatching::new(read, written, [self.reader, self.writer]);
        let mut unmatched = Vec::new();
        for member in 0..matching.smaller.len() {
            if unmatched.len() < UNMATCHED_MEMBERS_MAX
                && !self.find_partner(&mut matching, member)?
            {
                unmatched.push(member);
            }
        }
        match unmatched.first() {
            None => Ok(findings),
            Some(member) => self.explain_unmatched(&matching, *member, writer),
        }
    }

    /// Extends the matching to `start`, by a breadth-first search for an augmenting path.
    fn find_partner(
        &mut self,
        matching: &mut JsonMemberMatching,
        start: usize,
    ) -> Result<bool, SchemaError> {
        // For each reached position in `larger`, the position whose partner has reached it.
        let mut reached: BTreeMap<usize, Option<usize>> = BTreeMap::new();
        let mut pending = VecDeque::from([None]);
        while let Some(origin) = pending.pop_front() {
            let member =
                origin.and_then(|position: usize| matching.partners[position]).unwrap_or(start);
            for candidate in matching.candidates(member) {
                self.budget.spend(1)?;
                let [read, written] = matching.nodes(member, candidate);
                if reached.contains_key(&candidate)
                    || !self.compare_in_place(read, written)?.is_empty()
                {
                    continue;
                }
                reached.insert(candidate, origin);
                if matching.partners[candidate].is_some() {
                    pending.push_back(Some(candidate));
                    continue;
                }
                let mut vacant = candidate;
                while let Some(previous) = reached.get(&vacant).copied().flatten() {
                    matching.partners[vacant] = matching.partners[previous];
                    vacant = previous;
                }
                matching.partners[vacant] = Some(start);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Names the changed field, by a free member of the same kind as the one without a partner.
    fn explain_unmatched(
        &mut self,
        matching: &JsonMemberMatching,
        member: usize,
        writer: &JsonCombination,
    ) -> JsonCompared {
        let description =
            "a subschema has no compatible counterpart in the other schema".to_owned();
        let mut findings = JsonFindings::of("COMBINED_TYPE_SUBSCHEMAS_CHANGED", description);
        for candidate in matching.candidates(member) {
            let [read, written] = matching.nodes(member, candidate);
            if matching.partners[candidate].is_none() && self.have_same_kind(read, written)? {
                findings.append(below_member(
                    self.compare_in_place(read, written)?,
                    writer,
                    written,
                ));
                break;
            }
        }
        Ok(findings)
    }

    fn have_same_kind(
        &mut self,
        reader: JsonNodeId,
        writer: JsonNodeId,
    ) -> Result<bool, SchemaError> {
        let pair = self.pair_of(reader, writer)?;
        Ok(self.reader[pair.reader].rule.kind() == self.writer[pair.writer].rule.kind())
    }
}
