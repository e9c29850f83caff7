//! The translation of a pattern from ECMAScript's syntax to that of `fancy-regex`.

use super::invalid;
use crate::SchemaError;

const DIGITS: &str = "0-9";
const WORD_CHARACTERS: &str = "0-9A-Za-z_";

/// The escapes that stand for a class, so that a hyphen beside them is no range.
const CLASS_ESCAPES: [&str; 6] = ["\\d", "\\D", "\\w", "\\W", "\\s", "\\S"];

/// Java's classes that are no Unicode property. Schemas from other registries have them.
const POSIX_CLASSES: [&str; 5] = ["Alnum", "Blank", "Graph", "Print", "XDigit"];

/// The quantifiers that follow another one. Each inserts a group, which moves the text after it.
const STACKED_QUANTIFIERS_MAX: usize = 256;

/// The same pattern for the parser: `\d` and `\w` are ASCII, and some operators are plain text.
pub fn translate(pattern: &str) -> Result<String, SchemaError> {
    let mut translated = String::with_capacity(pattern.len());
    let mut operands = QuantifierOperands::default();
    let mut is_in_class = false;
    let mut rest = pattern;
    while let Some(character) = take_character(&mut rest) {
        if !is_in_class {
            operands.observe(character, rest, &mut translated)?;
        }
        match character {
            '\\' if rest.starts_with("N{") && counts_length(&rest[2..]).is_none() => {
                return Err(invalid("ECMAScript has no names of characters"));
            }
            '\\' => translate_escape(&mut rest, is_in_class, &mut translated),
            '[' if !is_in_class && rest.starts_with("^]") => {
                rest = &rest[2..];
                translated.push_str("(?s:.)");
            }
            '[' | '&' | '~' if is_in_class => translated.extend(['\\', character]),
            '-' if is_in_class && translated.ends_with('-') => translated.push_str("\\-"),
            '-' if is_in_class && CLASS_ESCAPES.iter().any(|escape| rest.starts_with(escape)) => {
                translated.push_str("\\-")
            }
            '[' | ']' => {
                is_in_class = character == '[';
                translated.push(character);
            }
            '{' if !is_in_class => {
                let length = counts_length(rest);
                let (counts, after) = rest.split_at(length.unwrap_or(0));
                translated.extend([if length.is_some() { "{" } else { "\\{" }, counts]);
                rest = after;
            }
            _ => translated.push(character),
        }
    }
    Ok(translated)
}

/// Finds counts that follow a quantifier, as in `a+{2}`. The parser would read them as text.
#[derive(Default)]
struct QuantifierOperands {
    /// The offsets of the open groups in the translation.
    group_starts: Vec<usize>,
    /// The offset of the element that a quantifier would repeat.
    operand_start: usize,
    is_after_quantifier: bool,
    stacked_count: usize,
}

impl QuantifierOperands {
    /// Runs before each character outside a class. It makes a group of a repeated repetition.
    fn observe(
        &mut self,
        character: char,
        rest: &str,
        translated: &mut String,
    ) -> Result<(), SchemaError> {
        let is_counts = character == '{' && counts_length(rest).is_some();
        if is_counts && self.is_after_quantifier {
            self.stacked_count += 1;
            if self.stacked_count > STACKED_QUANTIFIERS_MAX {
                return Err(invalid("too many quantifiers follow another one"));
            }
            translated.insert_str(self.operand_start, "(?:");
            translated.push(')');
        }
        self.is_after_quantifier = is_counts || matches!(character, '*' | '+' | '?');
        match character {
            '(' => self.group_starts.push(translated.len()),
            ')' => self.operand_start = self.group_starts.pop().unwrap_or(self.operand_start),
            _ if !self.is_after_quantifier => self.operand_start = translated.len(),
            _ => {}
        }
        Ok(())
    }
}

pub fn take_character(rest: &mut &str) -> Option<char> {
    let mut characters = rest.chars();
    let first = characters.next()?;
    *rest = characters.as_str();
    Some(first)
}

/// The length of the counts after a brace, such as `2,5}`, if it begins a repetition.
pub fn counts_length(rest: &str) -> Option<usize> {
    let after = rest.trim_start_matches(|next: char| next.is_ascii_digit() || next == ',');
    let is_counts =
        rest.starts_with(|first: char| first.is_ascii_digit()) && after.starts_with('}');
    is_counts.then(|| rest.len() - after.len() + 1)
}

/// Translates the escape whose backslash precedes `rest`.
fn translate_escape(rest: &mut &str, is_in_class: bool, translated: &mut String) {
    let Some(letter) = take_character(rest) else { return translated.push('\\') };
    let text = match letter {
        'd' | 'D' | 'w' | 'W' => {
            let negation = if letter.is_ascii_uppercase() { "^" } else { "" };
            let members = if matches!(letter, 'd' | 'D') { DIGITS } else { WORD_CHARACTERS };
            // A hyphen after a class is no range.
            let is_before_hyphen = is_in_class && rest.starts_with('-');
            format!("[{negation}{members}]{}", if is_before_hyphen { "\\" } else { "" })
        }
        's' | 'S' if is_in_class && rest.starts_with('-') => format!("\\{letter}\\"),
        'b' if is_in_class => "\\x08".to_owned(),
        'p' => take_posix_class(rest).unwrap_or("\\p".to_owned()),
        'Z' if !is_in_class => r"(?>(?=\n*\z))".to_owned(),
        '0' => "\\x00".to_owned(),
        'c' if rest.starts_with(|next: char| next.is_ascii_alphabetic()) => {
            format!("\\x{:02x}", take_character(rest).map_or(0, u32::from) % 32)
        }
        'u' => take_surrogate_pair(rest).map_or("\\u".to_owned(), String::from),
        '<' | '>' => letter.to_string(),
        _ if !letter.is_ascii() => letter.to_string(),
        _ => format!("\\{letter}"),
    };
    translated.push_str(&text);
    let is_hyphen_escaped = text.ends_with('\\') && letter != '\\';
    let argument_length = match text.as_str() {
        "\\p" | "\\P" | "\\u" | "\\x" if rest.starts_with('{') => {
            rest.find('}').map_or(rest.len(), |end| end + 1)
        }
        "\\u" => 4,
        "\\x" => 2,
        "\\p" | "\\P" => 1,
        _ => usize::from(is_hyphen_escaped),
    };
    if let Some((argument, after)) = rest.split_at_checked(argument_length) {
        translated.push_str(argument);
        *rest = after;
    }
}

/// The class of `{XDigit}`.
fn take_posix_class(rest: &mut &str) -> Option<String> {
    let inside = rest.strip_prefix('{')?;
    let name = POSIX_CLASSES.into_iter().find(|name| inside.starts_with(name))?;
    *rest = inside[name.len()..].strip_prefix('}')?;
    Some(format!("[[:{}:]]", name.to_ascii_lowercase()))
}

/// The character of `D83D\uDE00`.
pub fn take_surrogate_pair(rest: &mut &str) -> Option<char> {
    let high = u16::from_str_radix(rest.get(..4)?, 16).ok()?;
    let low = u16::from_str_radix(rest.get(4..10)?.strip_prefix("\\u")?, 16).ok()?;
    let character = char::decode_utf16([high, low]).next()?.ok()?;
    (character.len_utf16() == 2).then(|| {
        *rest = &rest[10..];
        character
    })
}
