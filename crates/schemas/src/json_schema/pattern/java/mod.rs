//! The translation of a pattern from the syntax of `java.util.regex` to that of `fancy-regex`.
//!
//! Two meanings stay those of ECMAScript: `$` does not match before a final line break, and `.`
//! excludes only a line feed.

mod classes;
mod escapes;
mod properties;

use super::ecmascript::{counts_length, take_character};
use super::{invalid, too_long};
use crate::json_schema::limits::{PATTERN_BYTES_MAX, PATTERN_DEPTH_MAX};
use crate::{SchemaError, WorkBudget};

/// The size of a translation. An escape such as `\X` becomes a hundred times as long.
const TRANSLATED_BYTES_MAX: usize = 4 * PATTERN_BYTES_MAX;

const LOOK_AROUNDS: [&str; 4] = ["?=", "?!", "?<=", "?<!"];

/// A pattern as Java reads it.
pub struct JavaTranslation {
    pub text: Result<String, SchemaError>,
    /// Whether it has syntax that only Java gives a sensible meaning, such as `\h` or `&&[`.
    pub has_exclusive_syntax: bool,
}

/// The inline flags that the translation applies itself.
#[derive(Clone, Copy, Default)]
struct JavaFlags {
    /// `x`: white space and comments are skipped.
    has_comments: bool,
    /// `U`: the predefined and POSIX classes cover all of Unicode.
    has_unicode_classes: bool,
}

struct OpenGroup {
    outer_flags: JavaFlags,
    /// Whether the translation has opened two groups for it.
    is_wrapped: bool,
}

struct JavaTranslator<'a> {
    rest: &'a str,
    translated: String,
    flags: JavaFlags,
    open_groups: Vec<OpenGroup>,
    capture_count: usize,
    has_exclusive_syntax: bool,
}

type Translated = Result<(), SchemaError>;

pub fn translate(pattern: &str, budget: &mut WorkBudget) -> JavaTranslation {
    let unquoted = without_quotations(pattern);
    let mut translator = JavaTranslator {
        rest: &unquoted,
        translated: String::new(),
        flags: JavaFlags::default(),
        open_groups: Vec::new(),
        capture_count: 0,
        has_exclusive_syntax: false,
    };
    let outcome = translator.pattern(budget);
    JavaTranslation {
        text: outcome.map(|()| translator.translated),
        has_exclusive_syntax: translator.has_exclusive_syntax,
    }
}

/// Replaces the characters between `\Q` and `\E` by escapes. Java does that first, also in a class.
fn without_quotations(mut rest: &str) -> String {
    let mut unquoted = String::with_capacity(rest.len());
    while let Some(character) = take_character(&mut rest) {
        if character == '\\'
            && let Some(inside) = rest.strip_prefix('Q')
        {
            let (quoted, after) = inside.split_once(r"\E").unwrap_or((inside, ""));
            unquoted.extend(quoted.chars().map(|quoted| format!(r"\x{{{:x}}}", u32::from(quoted))));
            rest = after;
            continue;
        }
        unquoted.push(character);
        if character == '\\' {
            unquoted.extend(take_character(&mut rest));
        }
    }
    unquoted
}

impl<'a> JavaTranslator<'a> {
    fn pattern(&mut self, budget: &mut WorkBudget) -> Translated {
        budget.spend(self.rest.len() as u64)?;
        while let Some(character) = self.next_token() {
            let length_before = self.translated.len();
            match character {
                '\\' => self.escape_outside_class()?,
                '[' => self.class(0)?,
                '(' => self.open_group()?,
                ')' => self.close_group(),
                '*' | '+' | '?' => self.quantifier(character, 0),
                '{' if let Some(length) = counts_length(self.rest) => self.quantifier('{', length),
                '^' | '$' | '.' | '|' => self.translated.push(character),
                _ => self.literal(character),
            }
            budget.spend((self.translated.len() - length_before) as u64 / 16)?;
            self.check_length()?;
        }
        Ok(())
    }

    fn check_length(&self) -> Translated {
        if self.translated.len() > TRANSLATED_BYTES_MAX { Err(too_long()) } else { Ok(()) }
    }

    fn skip_comments(&mut self) {
        while self.flags.has_comments {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r']);
            let Some(comment) = self.rest.strip_prefix('#') else { return };
            self.rest = comment.split_once(['\n', '\r']).map_or("", |(_, after)| after);
        }
    }

    fn next_token(&mut self) -> Option<char> {
        self.skip_comments();
        take_character(&mut self.rest)
    }

    /// Consumes `text` if it is next.
    fn skip(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|after| self.rest = after).is_some()
    }

    fn literal(&mut self, character: char) {
        regex_syntax::escape_into(character.encode_utf8(&mut [0; 4]), &mut self.translated);
    }

    /// Copies a quantifier, of which `length` more bytes follow `first`.
    fn quantifier(&mut self, first: char, length: usize) {
        let (counts, after) = self.rest.split_at(length);
        self.translated.push(first);
        self.translated.push_str(counts);
        self.rest = after;
        let preference = self.take_preference();
        self.translated.push_str(preference);
        // Java applies further counts to an empty expression.
        while let Some(length) = self.rest.strip_prefix('{').and_then(counts_length) {
            self.rest = &self.rest[1 + length..];
            self.take_preference();
        }
    }

    /// The mark of a lazy or possessive quantifier.
    fn take_preference(&mut self) -> &'static str {
        self.skip_comments();
        ["?", "+"].into_iter().find(|mark| self.skip(mark)).unwrap_or_default()
    }

    fn open_group(&mut self) -> Translated {
        if self.open_groups.len() >= PATTERN_DEPTH_MAX {
            return Err(invalid("its groups are nested too deeply"));
        }
        self.skip_comments();
        let mut group = OpenGroup { outer_flags: self.flags, is_wrapped: false };
        if let Some(kind) = LOOK_AROUNDS.into_iter().find(|kind| self.skip(kind)) {
            // The parser repeats a look-around only inside an atomic group.
            group.is_wrapped = true;
            self.translated.extend(["(?>(", kind]);
        } else if self.skip("?>") {
            self.translated.push_str("(?>");
        } else if self.skip("?<") {
            let name = self.take_until('>')?;
            self.translated.extend(["(?<", name, ">"]);
            self.capture_count += 1;
        } else if self.skip("?") {
            if !self.inline_flags()? {
                return Ok(());
            }
        } else {
            self.translated.push('(');
            self.capture_count += 1;
        }
        self.open_groups.push(group);
        Ok(())
    }

    fn close_group(&mut self) {
        self.translated.push(')');
        let Some(group) = self.open_groups.pop() else { return };
        self.flags = group.outer_flags;
        if group.is_wrapped {
            self.translated.push(')');
        }
    }

    /// Translates the flags after `(?`, and returns whether they open a group.
    fn inline_flags(&mut self) -> Result<bool, SchemaError> {
        let mut enabled = String::new();
        let mut disabled = String::new();
        let mut is_enabled = true;
        let opens_group = loop {
            let letters = if is_enabled { &mut enabled } else { &mut disabled };
            match self.next_token() {
                Some(':') => break true,
                Some(')') => break false,
                Some('-') if is_enabled => is_enabled = false,
                Some(letter @ ('i' | 's')) => letters.push(letter),
                // A line also ends at a carriage return.
                Some('m') => letters.push_str("mR"),
                Some('x') => self.flags.has_comments = is_enabled,
                Some('U') => self.flags.has_unicode_classes = is_enabled,
                // Case is always folded by Unicode's rules, and `.` always has Unix lines.
                Some('u' | 'd' | 'c') => {}
                _ => return Err(invalid("it has an unknown inline flag")),
            }
        };
        let separator = if disabled.is_empty() { "" } else { "-" };
        if opens_group || !enabled.is_empty() || !disabled.is_empty() {
            let end = if opens_group { ":" } else { ")" };
            self.translated.extend(["(?", &enabled, separator, &disabled, end]);
        }
        Ok(opens_group)
    }

    /// Consumes a name and the character that ends it.
    fn take_until(&mut self, end: char) -> Result<&'a str, SchemaError> {
        let missing = || invalid(format_args!("a {end} is missing"));
        let (name, after) = self.rest.split_once(end).ok_or_else(missing)?;
        self.rest = after;
        Ok(name)
    }
}
