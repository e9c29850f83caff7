//! String literals of `.proto` files.

/// The literal of `bytes`. Printable UTF-8 stays as it is.
pub(super) fn quote(bytes: &[u8]) -> String {
    let mut literal = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match u8::try_from(character) {
                Ok(byte) if byte.is_ascii() => push_escaped(&mut literal, byte),
                _ => literal.push(character),
            }
        }
        chunk.invalid().iter().for_each(|byte| push_escaped(&mut literal, *byte));
    }
    literal.push('"');
    literal
}

/// `bytes` in ASCII, as a descriptor holds the default of a `bytes` field.
pub(super) fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    bytes.iter().for_each(|byte| push_escaped(&mut text, *byte));
    text
}

fn push_escaped(text: &mut String, byte: u8) {
    match byte {
        b'\n' => text.push_str("\\n"),
        b'\r' => text.push_str("\\r"),
        b'\t' => text.push_str("\\t"),
        b'"' | b'\'' | b'\\' => text.extend(['\\', char::from(byte)]),
        b' '..=b'~' => text.push(char::from(byte)),
        _ => text.push_str(&format!("\\{byte:03o}")),
    }
}

/// The bytes of a literal without its quotes. `None` if an escape is malformed.
pub(super) fn unescape(text: &str) -> Option<Vec<u8>> {
    let mut rest = text.as_bytes();
    let mut bytes = Vec::with_capacity(rest.len());
    while let Some(&byte) = rest.split_off_first() {
        if byte != b'\\' {
            bytes.push(byte);
            continue;
        }
        if rest.first()?.is_ascii_digit() {
            bytes.push(read_digits(&mut rest, 8, 3)?);
            continue;
        }
        bytes.push(match *rest.split_off_first()? {
            b'x' | b'X' => read_digits(&mut rest, 16, 2)?,
            b'a' => 7,
            b'b' => 8,
            b't' => b'\t',
            b'n' => b'\n',
            b'v' => 11,
            b'f' => 12,
            b'r' => b'\r',
            literal @ (b'"' | b'\'' | b'\\' | b'?') => literal,
            _ => return None,
        });
    }
    Some(bytes)
}

fn read_digits(rest: &mut &[u8], radix: u32, digits_max: usize) -> Option<u8> {
    let is_digit = |byte: &&u8| char::from(**byte).is_digit(radix);
    let count = rest.iter().take(digits_max).take_while(is_digit).count();
    let digits = std::str::from_utf8(rest.split_off(..count)?).ok()?;
    u8::from_str_radix(digits, radix).ok()
}
