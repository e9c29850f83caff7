//! A JSON object whose texts come from clients.

use std::fmt::{self, Display, Write as _};

use crate::limits::AUDIT_TEXT_CHARS_MAX;

/// An object under construction. Texts are truncated, and every character that is not printable is escaped: a text
/// can neither end the line nor control a terminal.
#[derive(Debug, Default)]
pub(super) struct AuditObject(String);

impl AuditObject {
    pub(super) fn text(&mut self, key: &str, value: impl Display) -> &mut Self {
        self.key(key);
        self.quote(value);
        self
    }

    /// Adds a value that is JSON already.
    pub(super) fn json(&mut self, key: &str, value: impl Display) -> &mut Self {
        self.key(key);
        self.0.push_str(&value.to_string());
        self
    }

    fn key(&mut self, key: &str) {
        if !self.0.is_empty() {
            self.0.push(',');
        }
        self.quote(key);
        self.0.push(':');
    }

    fn quote(&mut self, text: impl Display) {
        self.0.push('"');
        let mut escaper = AuditEscaper { json: &mut self.0, room: AUDIT_TEXT_CHARS_MAX };
        if write!(escaper, "{text}").is_err() {
            self.0.push('…');
        }
        self.0.push('"');
    }
}

impl Display for AuditObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.0)
    }
}

struct AuditEscaper<'a> {
    json: &'a mut String,
    /// The number of further characters.
    room: usize,
}

impl fmt::Write for AuditEscaper<'_> {
    /// Fails at the largest length, which stops the formatter.
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars() {
            self.room = self.room.checked_sub(1).ok_or(fmt::Error)?;
            match char {
                '"' | '\\' => self.json.extend(['\\', char]),
                _ if char == '\'' || char.escape_debug().len() == 1 => self.json.push(char),
                _ => {
                    for unit in char.encode_utf16(&mut [0; 2]) {
                        write!(self.json, "\\u{unit:04x}")?;
                    }
                }
            }
        }
        Ok(())
    }
}
