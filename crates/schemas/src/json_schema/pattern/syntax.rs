//! The translation of a pattern from ECMAScript's syntax to that of `regex`.

const DIGITS: &str = "0-9";
const WORD_CHARACTERS: &str = "0-9A-Za-z_";

/// The escapes that stand for a class, so that a hyphen beside them is no range.
const CLASS_ESCAPES: [&str; 6] = ["\\d", "\\D", "\\w", "\\W", "\\s", "\\S"];

/// Java's classes that are no Unicode property. Schemas from other registries have them.
const POSIX_CLASSES: [&str; 5] = ["Alnum", "Blank", "Graph", "Print", "XDigit"];

/// The same pattern for `regex`: `\d` and `\w` are ASCII, and some operators there are plain text.
pub fn translate(pattern: &str) -> String {
    let mut translated = String::with_capacity(pattern.len());
    let mut is_in_class = false;
    let mut rest = pattern;
    while let Some(character) = take_character(&mut rest) {
        match character {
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
            '{' if !is_in_class && !begins_with_counts(rest) => translated.push_str("\\{"),
            _ => translated.push(character),
        }
    }
    translated
}

fn take_character(rest: &mut &str) -> Option<char> {
    let mut characters = rest.chars();
    let first = characters.next()?;
    *rest = characters.as_str();
    Some(first)
}

/// Whether the text after a brace makes it a repetition, such as `2,5}`.
fn begins_with_counts(rest: &str) -> bool {
    let after = rest.trim_start_matches(|next: char| next.is_ascii_digit() || next == ',');
    rest.starts_with(|first: char| first.is_ascii_digit()) && after.starts_with('}')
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
    let has_braces =
        matches!(text.as_str(), "\\p" | "\\P" | "\\u" | "\\x") && rest.starts_with('{');
    if is_hyphen_escaped || has_braces {
        translated.extend(take_character(rest));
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
fn take_surrogate_pair(rest: &mut &str) -> Option<char> {
    let high = u16::from_str_radix(rest.get(..4)?, 16).ok()?;
    let low = u16::from_str_radix(rest.get(4..10)?.strip_prefix("\\u")?, 16).ok()?;
    let character = char::decode_utf16([high, low]).next()?.ok()?;
    (character.len_utf16() == 2).then(|| {
        *rest = &rest[10..];
        character
    })
}
