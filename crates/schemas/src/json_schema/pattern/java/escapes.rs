//! Java's escapes: characters, predefined classes, boundaries and back references.

use super::classes::NO_CHARACTER;
use super::properties::members_of_property;
use super::{JavaTranslator, Translated};
use crate::SchemaError;
use crate::json_schema::pattern::ecmascript::{take_character, take_surrogate_pair};
use crate::json_schema::pattern::invalid;

const ASCII_WORD: &str = "0-9A-Za-z_";
const HORIZONTAL_SPACE: &str = r" \t\u00a0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000";
const VERTICAL_SPACE: &str = r"\n-\r\u0085\u2028\u2029";

/// `\Z`: the end of the text, or the place before its final line break.
const END_OF_LAST_LINE: &str = r"(?:\z|(?=(?:\r\n|(?<!\r)\n|[\r\u0085\u2028\u2029])\z))";

/// `\X`: an extended grapheme cluster, by the expression in Unicode's UAX #29.
const GRAPHEME_CLUSTER: &str = concat!(
    r"(?>\r\n|[\p{gcb=Control}\r\n]|\p{gcb=Prepend}*(?:",
    r"\p{gcb=L}*(?:\p{gcb=V}+|\p{gcb=LV}\p{gcb=V}*|\p{gcb=LVT})\p{gcb=T}*|\p{gcb=L}+|\p{gcb=T}+",
    r"|\p{gcb=RI}{2}|\p{ExtPict}(?:\p{gcb=Extend}*\u200d\p{ExtPict})*|[^\p{gcb=Control}\r\n]",
    r")[\p{gcb=Extend}\u200d\p{gcb=SpacingMark}]*)",
);

/// An element that matches one character, inside a class or outside.
pub enum JavaAtom {
    /// It may be a surrogate.
    CodePoint(u32),
    /// A translated class, with its brackets.
    Class(String),
}

impl JavaTranslator<'_> {
    /// Translates the escape whose backslash has been read.
    pub(super) fn escape_outside_class(&mut self) -> Translated {
        let whole = self.rest;
        let text = match take_character(&mut self.rest) {
            Some('G') => r"\A".to_owned(),
            Some(letter @ ('A' | 'z' | 'R')) => format!(r"\{letter}"),
            Some('Z') => {
                self.has_exclusive_syntax = true;
                END_OF_LAST_LINE.to_owned()
            }
            Some('X') => GRAPHEME_CLUSTER.to_owned(),
            Some('N') => return Err(invalid(r"\N{…} is not supported; write the character")),
            Some('b') if self.rest.starts_with("{g}") => {
                return Err(invalid(r"\b{g} is not supported"));
            }
            Some(letter @ ('b' | 'B')) if self.flags.has_unicode_classes => format!(r"\{letter}"),
            Some(letter @ ('b' | 'B')) => {
                let after_word = if letter == 'b' { '!' } else { '=' };
                let after_other = if letter == 'b' { '=' } else { '!' };
                let word = format!("[{ASCII_WORD}]");
                format!("(?:(?<={word})(?{after_word}{word})|(?<!{word})(?{after_other}{word}))")
            }
            Some('k') if self.skip("<") => format!(r"\k<{}>", self.take_until('>')?),
            Some(first @ '1'..='9') => format!(r"\k<{}>", self.take_group_number(first)),
            _ => {
                self.rest = whole;
                match self.escaped_atom()? {
                    JavaAtom::Class(class) => class,
                    JavaAtom::CodePoint(code) => char::from_u32(code)
                        .map_or(NO_CHARACTER.to_owned(), |character| {
                            regex_syntax::escape(&character.to_string())
                        }),
                }
            }
        };
        self.translated.push_str(&text);
        Ok(())
    }

    /// A further digit belongs to a back reference only while such a group exists.
    fn take_group_number(&mut self, first: char) -> usize {
        let mut number = first as usize - '0' as usize;
        while let Some(digit) = self.rest.chars().next().and_then(|next| next.to_digit(10))
            && number * 10 + digit as usize <= self.capture_count
        {
            number = number * 10 + digit as usize;
            self.rest = &self.rest[1..];
        }
        number
    }

    /// Reads an escape that may also be in a class. Its backslash has been read.
    pub(super) fn escaped_atom(&mut self) -> Result<JavaAtom, SchemaError> {
        let letter = take_character(&mut self.rest).ok_or_else(|| invalid(r"it ends with \"))?;
        let is_unicode = self.flags.has_unicode_classes;
        let members = match letter {
            'd' | 'D' | 'w' | 'W' | 's' | 'S' if is_unicode => {
                format!(r"\{}", letter.to_ascii_lowercase())
            }
            'd' | 'D' => "0-9".to_owned(),
            'w' | 'W' => ASCII_WORD.to_owned(),
            's' | 'S' => r" \t-\r".to_owned(),
            'v' | 'V' => VERTICAL_SPACE.to_owned(),
            'h' | 'H' => {
                self.has_exclusive_syntax = true;
                HORIZONTAL_SPACE.to_owned()
            }
            'p' | 'P' if self.skip("{") => members_of_property(self.take_until('}')?, is_unicode)?,
            'p' | 'P' => members_of_property(&String::from_iter(self.next_token()), is_unicode)?,
            _ => {
                let unknown = || invalid(format_args!(r"\{letter} is unknown or incomplete"));
                return self.take_code_point(letter).map(JavaAtom::CodePoint).ok_or_else(unknown);
            }
        };
        let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
        Ok(JavaAtom::Class(format!("[{negation}{members}]")))
    }

    fn take_code_point(&mut self, letter: char) -> Option<u32> {
        match letter {
            't' => Some(0x09),
            'n' => Some(0x0a),
            'r' => Some(0x0d),
            'f' => Some(0x0c),
            'a' => Some(0x07),
            'e' => Some(0x1b),
            'c' => take_character(&mut self.rest).map(|control| u32::from(control) ^ 0x40),
            '0' => {
                let length_max = if self.rest.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
                let digits = self.rest.chars().take(length_max).take_while(|next| next.is_digit(8));
                self.take_number(digits.count(), 8)
            }
            'x' if self.skip("{") => {
                let code = self.take_number(self.rest.find('}')?, 16)?;
                (self.skip("}") && code <= u32::from(char::MAX)).then_some(code)
            }
            'x' => self.take_number(2, 16),
            'u' => take_surrogate_pair(&mut self.rest)
                .map(u32::from)
                .or_else(|| self.take_number(4, 16)),
            _ => (!letter.is_ascii_alphanumeric()).then_some(letter.into()),
        }
    }

    fn take_number(&mut self, length: usize, radix: u32) -> Option<u32> {
        let (digits, after) = self.rest.split_at_checked(length)?;
        self.rest = after;
        u32::from_str_radix(digits, radix).ok()
    }
}
