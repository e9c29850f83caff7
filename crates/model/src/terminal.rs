//! Text for terminals and commands: sizes, and names that users have chosen.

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

/// A size for people: `1.5 GiB`.
pub fn human_bytes(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut size = bytes as f64;
    let mut unit = "B";
    for larger in UNITS {
        if size < 1024.0 {
            break;
        }
        (size, unit) = (size / 1024.0, larger);
    }
    if unit == "B" { format!("{bytes} B") } else { format!("{size:.1} {unit}") }
}
