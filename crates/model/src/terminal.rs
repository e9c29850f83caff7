//! Text for terminals and commands: sizes, and names that users have chosen.

/// A number with its noun: `1 record`, `2 records`.
pub fn counted(number: impl std::fmt::Display, noun: &str) -> String {
    let number = number.to_string();
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// The same JSON with escapes for the active characters that its grammar allows in a string.
pub fn inert_json(json: &str) -> String {
    let mut inert = String::with_capacity(json.len());
    for char in json.chars() {
        match char != '\n' && acts_on_terminal(char) {
            true => inert.push_str(&format!("\\u{:04x}", u32::from(char))),
            false => inert.push(char),
        }
    }
    inert
}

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

/// The beginning of another service's reason for a refusal, fit for a log. Some services repeat the request in it, so
/// the request's `secrets` are masked.
pub fn outside_reason(text: &str, secrets: &[impl AsRef<str>]) -> String {
    const CHARS_MAX: usize = 500;
    let secrets = secrets.iter().map(AsRef::as_ref).filter(|secret| !secret.is_empty());
    let masked = secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "***"));
    printable(&masked.trim().chars().take(CHARS_MAX).collect::<String>())
}

/// Whether a character controls a terminal, breaks a line, or changes the direction of text.
pub fn acts_on_terminal(char: char) -> bool {
    char.is_control()
        || matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A value as one word that sh, dash, bash, zsh and fish all read back unchanged. `None` for one that ends with a line
/// feed or has a NUL: no word has those in all of them.
pub fn shell_word(value: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/:.,@_-".contains(c);
    if !value.is_empty() && value.chars().all(is_plain) {
        return Some(value.to_owned());
    }
    if value.contains(acts_on_terminal) {
        let escape = |byte: u8| match byte.is_ascii_alphanumeric() {
            true => char::from(byte).to_string(),
            false => format!("\\{byte:03o}"),
        };
        let word = format!("\"$(printf '{}')\"", value.bytes().map(escape).collect::<String>());
        return (!value.ends_with('\n') && !value.contains('\0')).then_some(word);
    }
    // Between single quotes, fish reads a backslash as an escape. Outside them, all shells do.
    let escaped = value.split('\\').map(|part| part.replace('\'', r"'\''")).collect::<Vec<_>>();
    Some(format!("'{}'", escaped.join(r"'\\'")))
}

/// A value as one word of a shell, in which nothing runs. Characters that act on a terminal become visible escapes.
pub fn quoted(value: &str) -> String {
    shell_word(&printable(value)).expect("a printable text is a word")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_has_no_backslash_or_quote_between_its_quotes() {
        for (value, word) in
            [("a-b", "a-b"), ("", "''"), ("it's $x", r"'it'\''s $x'"), (r"a\';b", r"'a'\\''\'';b'")]
        {
            assert_eq!(shell_word(value).as_deref(), Some(word));
        }
        assert_eq!(shell_word("a\t';b").unwrap(), r#""$(printf 'a\011\047\073b')""#);
        assert_eq!(shell_word("a\n"), None);
        assert_eq!(quoted("a\tb"), r"'a'\\'tb'");
    }
}
