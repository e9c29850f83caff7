//! The syntax of Java's properties files.
//!
//! Source: `java.util.Properties.load`.

/// One entry of a file.
pub struct PropertyLine {
    /// The line on which it begins, from 1.
    pub number: usize,
    /// Without its escapes.
    pub key: String,
    /// The value with its escapes. librdkafka's tools know none.
    pub raw: String,
}

const BLANKS: [char; 3] = [' ', '\t', '\u{c}'];

/// The entries of a file, in their order.
pub fn entries(text: &str) -> Vec<PropertyLine> {
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(BLANKS)).zip(1..);
    let mut entries = Vec::new();
    while let Some((line, number)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = line.to_owned();
        while whole.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            whole.pop();
            whole.push_str(lines.next().map_or("", |(line, _)| line));
        }
        let (key, raw) = split(&whole);
        let key = unescaped(key).unwrap_or_default();
        entries.push(PropertyLine { number, key, raw: raw.to_owned() });
    }
    entries
}

fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|letter| {
        let is_end = !is_escaped && (matches!(letter, '=' | ':') || BLANKS.contains(&letter));
        is_escaped = !is_escaped && letter == '\\';
        is_end
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}

/// The meaning of a key or a value. `None`: it has an invalid `\u` escape.
pub fn unescaped(raw: &str) -> Option<String> {
    let (mut units, mut letters) = (Vec::new(), raw.chars());
    while let Some(letter) = letters.next() {
        let letter = match (letter, (letter == '\\').then(|| letters.next()).flatten()) {
            (_, Some('u')) => {
                let mut digits = (0..4).map(|_| letters.next()?.to_digit(16));
                units.push(digits.try_fold(0, |unit, digit| Some(unit * 16 + digit? as u16))?);
                continue;
            }
            (_, Some('t')) => '\t',
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\u{c}',
            (_, Some(other)) | (other, None) => other,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// A value as a file has it. It stays one line, keeps the white space at its ends, and has no placeholder.
pub fn escaped(value: &str) -> String {
    let mut text = String::new();
    for letter in value.chars() {
        match letter {
            '\\' => text.push_str(r"\\"),
            '\n' => text.push_str(r"\n"),
            _ if letter.is_control() || letter.is_whitespace() || letter == '$' => {
                text.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
            _ => text.push(letter),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<String> {
        let shown = |one: PropertyLine| {
            format!("{} {}|{}", one.number, one.key, unescaped(&one.raw).unwrap())
        };
        entries(text).into_iter().map(shown).collect()
    }

    #[test]
    fn a_key_ends_at_a_sign_or_a_blank() {
        let text = "a=1\r\n  b : 2\rc 3=4\n\n# d=5\n ! e\nf\ng\\=h==i # j";
        assert_eq!(read(text), ["1 a|1", "2 b|2", "3 c|3=4", "7 f|", "8 g=h|=i # j"]);
    }

    #[test]
    fn an_odd_backslash_continues_a_value_but_no_comment() {
        let text = "a=1 \\\r\n   #2\\\\\n# no \\\nb=3\\";
        assert_eq!(read(text), ["1 a|1 #2\\", "4 b|3"]);
    }

    #[test]
    fn escapes_are_javas_and_every_value_survives_them() {
        assert_eq!(unescaped(r"\t\u00e9\ud83d\ude00\q").unwrap(), "\té😀q");
        assert_eq!([r"C:\users", r"\u12", r"\ud83d"].map(unescaped), [None, None, None]);
        for value in [" a b ", "=a", "a\nb=c\r", "\\", "é😀\u{2028}\0"] {
            assert_eq!(read(&format!("k={}", escaped(value))), [format!("1 k|{value}")]);
        }
    }
}
