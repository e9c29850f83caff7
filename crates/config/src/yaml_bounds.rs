//! Bounds on the work of reading YAML.
//!
//! The parser holds a whole document before it looks at its depth, takes time in the square of that depth, and copies a
//! value for each of its aliases. So a file of a few kilobytes can take all memory, unless it is measured first.

use std::cell::Cell;
use std::fmt;

use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess as _,
    Visitor,
};

use crate::limits::{
    YAML_DEPTH_MAX, YAML_VALUE_BYTES, YAML_VALUES_FREE, YAML_VALUES_MAX, YAML_VALUES_PER_BYTE,
};

/// Checks that a text can be parsed in bounded time and memory. Other errors are left to the parser.
///
/// # Errors
/// The bound that it exceeds.
pub fn check_yaml_bounds(text: &str) -> Result<(), String> {
    if indicators(text) > YAML_VALUES_MAX {
        return Err(format!("the file has more than {YAML_VALUES_MAX} values; split it"));
    }
    if let Some(line) = too_deep_at(text) {
        return Err(format!(
            "more than {YAML_DEPTH_MAX} brackets are open at line {line}; close them"
        ));
    }
    if let Some(at) = text.lines().position(opens_too_many_blocks) {
        return Err(format!("line {} nests more than {YAML_DEPTH_MAX} values; flatten it", at + 1));
    }
    let most = YAML_VALUES_MAX.min(YAML_VALUES_FREE + text.len() * YAML_VALUES_PER_BYTE);
    let words = text.split(|char: char| !char.is_ascii_alphanumeric() && !"._+-\\".contains(char));
    let word_bytes_max = words.map(str::len).max().unwrap_or(0);
    let budget = ValueBudget { left: Cell::new(Some(most)), word_bytes_max };
    let mut documents = serde_yaml_ng::Deserializer::from_str(text);
    match documents.try_for_each(|document| budget.deserialize(document)) {
        Err(_) if budget.left.get().is_none() => Err(format!(
            "the file expands to more than {most} values; use fewer aliases (*name), or split it"
        )),
        _ => Ok(()),
    }
}

/// The characters that may begin a value or a document.
fn indicators(text: &str) -> usize {
    let is_indicator = |pair: &&[u8]| match pair[0] {
        b'-' => !pair[1].is_ascii_graphic(),
        byte => b",:?[{".contains(&byte),
    };
    text.as_bytes().windows(2).filter(is_indicator).count()
}

/// Whether a line is like `- - - x`. Every other nest of blocks needs ever longer indents.
fn opens_too_many_blocks(line: &str) -> bool {
    let mut depth = 0;
    line.split_whitespace().any(|word| {
        depth = if matches!(word, "-" | "?" | ":") { depth + 1 } else { 0 };
        depth > YAML_DEPTH_MAX
    })
}

/// The states of the parser's scanner between brackets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FlowState {
    BetweenTokens,
    Plain,
    SingleQuoted,
    DoubleQuoted,
    Escape,
    Comment,
    Anchor,
    Tag,
    VerbatimTag,
}

/// One way to read a text up to some character.
#[derive(Clone, Copy)]
struct FlowReading {
    state: FlowState,
    depth: usize,
}

impl FlowReading {
    /// The reading after `next`, which stands between the two other characters.
    fn after(self, [before, next, following]: [char; 3]) -> Self {
        use FlowState as State;
        let is_break =
            |char: char| matches!(char, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}');
        let is_blank = |char: char| matches!(char, ' ' | '\t') || is_break(char);
        let between = |depth: usize| Self { state: State::BetweenTokens, depth };
        let state = match (self.state, next) {
            (State::SingleQuoted, '\'') | (State::DoubleQuoted, '"') => State::BetweenTokens,
            (State::DoubleQuoted, '\\') => State::Escape,
            (State::Escape, _) => State::DoubleQuoted,
            (State::Comment, _) if is_break(next) => State::BetweenTokens,
            (State::VerbatimTag, '>') => State::BetweenTokens,
            (
                State::SingleQuoted | State::DoubleQuoted | State::Comment | State::VerbatimTag,
                _,
            ) => self.state,
            (_, '[' | '{') => return between(self.depth + 1),
            (_, ']' | '}') => return between(self.depth - 1),
            (_, ',') => State::BetweenTokens,
            (State::Plain, ':') if is_blank(following) => State::BetweenTokens,
            (State::Plain, '#') if is_blank(before) => State::Comment,
            (State::Plain, _) => State::Plain,
            (_, _) if is_blank(next) => State::BetweenTokens,
            (State::Tag, '<') => State::VerbatimTag,
            (State::Tag, _) => State::Tag,
            (_, '?' | ':') => State::BetweenTokens,
            (State::Anchor, _) | (_, '&' | '*') => State::Anchor,
            (_, '\u{feff}') if is_break(before) => State::BetweenTokens,
            (_, '\'') => State::SingleQuoted,
            (_, '"') => State::DoubleQuoted,
            (_, '#') => State::Comment,
            (_, '!') => State::Tag,
            _ => State::Plain,
        };
        Self { state, ..self }
    }
}

/// The line at which too many brackets may be open. Only a parser knows whether a bracket is the first of a nest or a
/// part of a text, so each one begins a reading. Of those in one state, the deepest is kept.
fn too_deep_at(text: &str) -> Option<usize> {
    let mut readings: Vec<FlowReading> = Vec::new();
    let mut before = '\n';
    let following = text.chars().skip(1).chain(['\n']);
    for ((at, next), following) in text.char_indices().zip(following) {
        for reading in &mut readings {
            *reading = reading.after([before, next, following]);
        }
        if matches!(next, '[' | '{') {
            readings.push(FlowReading { state: FlowState::BetweenTokens, depth: 1 });
        }
        readings.retain(|reading| reading.depth > 0);
        readings.sort_by_key(|reading| (reading.state as u8, usize::MAX - reading.depth));
        readings.dedup_by_key(|reading| reading.state);
        if readings.iter().any(|reading| reading.depth > YAML_DEPTH_MAX) {
            return Some(text[..at].matches('\n').count() + 1);
        }
        before = next;
    }
    None
}

/// Counts the values of a document as its aliases repeat them, and keeps none.
struct ValueBudget {
    /// `None` once it is exceeded.
    left: Cell<Option<usize>>,
    /// The parser does not tell the spelling of a number, so each counts as the longest word.
    word_bytes_max: usize,
}

impl ValueBudget {
    fn spend<E: de::Error>(&self, bytes: usize) -> Result<(), E> {
        let values = 1 + bytes / YAML_VALUE_BYTES;
        self.left.set(self.left.get().and_then(|left| left.checked_sub(values)));
        self.left.get().map(drop).ok_or_else(|| E::custom("too many values"))
    }
}

impl<'de> DeserializeSeed<'de> for &ValueBudget {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

macro_rules! visit_words {
    ($($visit:ident($($kind:ty)?)),*) => {
        $(fn $visit<E: de::Error>(self $(, _: $kind)?) -> Result<(), E> {
            self.spend(self.word_bytes_max)
        })*
    };
}

impl<'de> Visitor<'de> for &ValueBudget {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    visit_words!(visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128));
    visit_words!(visit_f64(f64), visit_bool(bool), visit_unit(), visit_none());

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        self.spend(text.len())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(self)?.is_some() {}
        self.spend(0)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while map.next_entry_seed(self, self)?.is_some() {}
        self.spend(0)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        tagged.variant_seed(self)?.1.newtype_variant_seed(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_brackets_in_texts_and_comments_do_not_hide_a_nest() {
        for level in [
            "[",
            "{a: ",
            "[\"]\",",
            "[']',",
            "[\"\\\"]\",",
            "[ #]\n",
            "[a #]\n,",
            "[it's,",
            "[a\"b,",
            "[!<]> ",
            "[!it's ",
            "[&a ']',",
            "[#\u{85}",
            "{\"a\":\"}\",b: ",
            "[a#b,",
        ] {
            for start in ["a: ", "a: it's [\nb: ", "a: |\n  [\"\nb: "] {
                let error = check_yaml_bounds(&format!("{start}{}", level.repeat(200)));
                assert!(error.unwrap_err().contains("brackets are open"), "{start} {level}");
            }
        }
    }

    #[test]
    fn a_nest_of_blocks_is_refused_before_it_is_parsed() {
        for level in ["- ", "? ", "- ? "] {
            let error = check_yaml_bounds(&format!("a:\n{}x", level.repeat(200)));
            assert!(error.unwrap_err().starts_with("line 2 nests"), "{level}");
        }
    }

    #[test]
    fn aliases_cannot_multiply_a_small_file() {
        let aliases = "*a,".repeat(10_000);
        for anchored in [
            format!("[{}]", "x,".repeat(10_000)),
            "x".repeat(20_000),
            format!("0.{}", "0".repeat(20_000)),
            format!("!{} x", "t".repeat(20_000)),
        ] {
            let error = check_yaml_bounds(&format!("a: &a {anchored}\nb: [{aliases}]"));
            assert!(error.unwrap_err().contains("fewer aliases"), "{anchored:.20}");
        }
    }

    #[test]
    fn long_files_with_merges_and_brackets_are_within_the_bounds() {
        let merged = "- {<<: *a, name: \"t[0]\"} # see [1\n".repeat(2_000);
        let yaml = format!("- &a {{partitions: 3, configs: {{a: 1, b: 2, c: 3}}}}\n{merged}");
        let json = format!("[{}1]", r#"{"name":"a]","configs":{"b":"{c}"}},"#.repeat(2_000));
        for text in [yaml, json, "a: [".to_owned(), String::new()] {
            assert_eq!(check_yaml_bounds(&text), Ok(()), "{text:.40}");
        }
    }
}
