//! Java's character classes, with their nested classes and intersections.

use super::escapes::JavaAtom;
use super::{JavaTranslator, Translated};
use crate::SchemaError;
use crate::json_schema::limits::PATTERN_DEPTH_MAX;
use crate::json_schema::pattern::invalid;

/// The class without a character.
pub const NO_CHARACTER: &str = r"\P{any}";

impl JavaTranslator<'_> {
    /// Translates the class whose bracket has been read. It is inside `depth` others.
    pub(super) fn class(&mut self, depth: usize) -> Translated {
        if depth >= PATTERN_DEPTH_MAX {
            return Err(invalid("its classes are nested too deeply"));
        }
        self.translated.push('[');
        if self.skip("^") {
            self.translated.push('^');
        }
        let mut has_member = false;
        loop {
            self.check_length()?;
            match self.next_token().ok_or_else(|| invalid("a class has no end"))? {
                ']' if has_member => break,
                '[' => self.class(depth + 1)?,
                '&' if self.skip("&") => {
                    self.has_exclusive_syntax |= self.rest.starts_with('[');
                    // Java ignores an intersection that lacks an operand.
                    if has_member && !self.rest.starts_with(']') {
                        self.translated.push_str("&&");
                    }
                    continue;
                }
                first => self.class_member(first)?,
            }
            has_member = true;
        }
        self.translated.push(']');
        Ok(())
    }

    fn class_member(&mut self, first: char) -> Translated {
        let start = match self.class_atom(first)? {
            JavaAtom::CodePoint(start) => start,
            JavaAtom::Class(class) => {
                self.translated.push_str(&class);
                return Ok(());
            }
        };
        self.skip_comments();
        let is_range =
            !self.rest.starts_with("-]") && !self.rest.starts_with("-[") && self.skip("-");
        let mut end = start;
        if is_range {
            let last = self.next_token().map(|last| self.class_atom(last)).transpose()?;
            end = match last {
                Some(JavaAtom::CodePoint(end)) if end >= start => end,
                _ => return Err(invalid("a class has an invalid range")),
            };
        }
        self.range(start, end);
        Ok(())
    }

    fn class_atom(&mut self, first: char) -> Result<JavaAtom, SchemaError> {
        if first == '\\' { self.escaped_atom() } else { Ok(JavaAtom::CodePoint(first.into())) }
    }

    /// Writes a range of code points without its surrogates, which no valid text has.
    fn range(&mut self, start: u32, end: u32) {
        let start = char::from_u32(start).unwrap_or('\u{e000}');
        let end = char::from_u32(end).unwrap_or('\u{d7ff}');
        if start > end {
            return self.translated.push_str(NO_CHARACTER);
        }
        self.literal(start);
        if start < end {
            self.translated.push('-');
            self.literal(end);
        }
    }
}
