//! Users' text in terminals and in commands.

/// A text of another process, with escapes for the characters that a terminal would act on.
pub fn printable(text: &str) -> String {
    let mut printed = String::with_capacity(text.len());
    for char in text.chars() {
        match acts_on_terminal(char) {
            true => printed.extend(char.escape_default()),
            false => printed.push(char),
        }
    }
    printed
}

/// Whether a character controls a terminal, breaks a line, or changes the direction of text.
pub fn acts_on_terminal(char: char) -> bool {
    char.is_control()
        || matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A value as one word of a shell.
pub fn quoted(value: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/:.,@_-".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        return value.to_owned();
    }
    if value.chars().any(acts_on_terminal) {
        // Between plain quotes, the escapes of `printable` would be another text.
        return format!("$'{}'", value.as_bytes().escape_ascii());
    }
    format!("'{}'", value.replace('\'', r"'\''"))
}
