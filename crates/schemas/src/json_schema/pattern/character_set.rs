//! The characters of a class, from the Unicode tables of `regex-syntax`.

use std::collections::BTreeMap;
use std::sync::Arc;

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassUnicodeRange, HirKind};

use super::invalid;
use crate::json_schema::limits::{CLASS_FOLDING_STEPS, CLASS_STEPS, CLASS_TABLE_STEPS, text_steps};
use crate::{SchemaError, WorkBudget};

/// The escapes that stand for a table of Unicode.
const TABLE_ESCAPES: [&str; 8] = [r"\p", r"\P", r"\s", r"\S", r"\w", r"\W", r"\d", r"\D"];

/// A set of characters.
#[derive(Debug, PartialEq, Eq)]
pub struct CharacterSet {
    /// One bit for each ASCII character.
    ascii: u128,
    /// In order, and without overlap.
    ranges: Box<[ClassUnicodeRange]>,
}

impl CharacterSet {
    fn new(ranges: &[ClassUnicodeRange]) -> Self {
        let codes =
            |range: &ClassUnicodeRange| u32::from(range.start())..=u32::from(range.end()).min(127);
        let ascii = ranges.iter().flat_map(codes).fold(0, |bits, code| bits | 1 << code);
        Self { ascii, ranges: ranges.into() }
    }

    #[inline]
    pub fn contains(&self, character: char) -> bool {
        if character.is_ascii() {
            return self.ascii >> u32::from(character) & 1 == 1;
        }
        let position = self.ranges.partition_point(|range| range.end() < character);
        self.ranges.get(position).is_some_and(|range| range.start() <= character)
    }
}

/// The sets of one schema, by their class and by whether it ignores case. Each is built once.
#[derive(Default)]
pub struct CharacterSets(BTreeMap<(String, bool), Arc<CharacterSet>>);

impl CharacterSets {
    /// The set of a class or of one character, in the syntax of `regex-syntax`.
    pub fn get(
        &mut self,
        class: String,
        ignores_case: bool,
        budget: &mut WorkBudget,
    ) -> Result<Arc<CharacterSet>, SchemaError> {
        budget.spend(2 * text_steps(&class))?;
        let key = (class, ignores_case);
        if let Some(set) = self.0.get(&key) {
            return Ok(Arc::clone(set));
        }
        let class = &key.0;
        budget.spend(steps_of_class(class, ignores_case))?;
        let parsed = ParserBuilder::new().case_insensitive(ignores_case).build().parse(class);
        let parsed = parsed.map_err(|error| {
            // The error quotes the class, and has the reason in its last line.
            let message = error.to_string();
            invalid(message.lines().last().unwrap_or_default().trim_start_matches("error: "))
        })?;
        let set = match parsed.kind() {
            HirKind::Class(Class::Unicode(set)) => CharacterSet::new(set.ranges()),
            HirKind::Class(empty) if empty.is_empty() => CharacterSet::new(&[]),
            HirKind::Literal(literal) => {
                let character = String::from_utf8_lossy(&literal.0).chars().next();
                CharacterSet::new(
                    character.map(|only| ClassUnicodeRange::new(only, only)).as_slice(),
                )
            }
            _ => return Err(invalid(format_args!("{class} is no character class"))),
        };
        Ok(Arc::clone(self.0.entry(key).or_insert(Arc::new(set))))
    }

    pub fn memory_bytes(&self) -> usize {
        self.0.values().map(|set| size_of::<CharacterSet>() + size_of_val(&*set.ranges)).sum()
    }
}

/// The work of `regex-syntax` for a class. It cannot be interrupted, so it is charged first.
fn steps_of_class(class: &str, ignores_case: bool) -> u64 {
    let bytes = class.len() as u64;
    let tables =
        TABLE_ESCAPES.iter().map(|escape| class.matches(escape).count() as u64).sum::<u64>();
    // Each member is merged with the ranges before it, of which a table has hundreds.
    let merging = bytes * (bytes + 1024 * tables.min(4)) / 512;
    let has_wide_range = tables > 0
        || class.rfind("[^").is_some_and(|position| position > 0)
        || (!class.is_ascii() && class.contains('-'));
    let foldings = match ignores_case && has_wide_range {
        true => tables + (class.matches('[').count() + 2 * class.matches("&&").count()) as u64,
        false => 0,
    };
    CLASS_STEPS + bytes + merging + tables * CLASS_TABLE_STEPS + foldings * CLASS_FOLDING_STEPS
}
