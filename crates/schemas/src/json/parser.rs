//! The parser of JSON text (RFC 8259).

use super::{JsonNumber, JsonObject, JsonValue};
use crate::limits::{JSON_DEPTH_MAX, JSON_NUMBER_CHARS_MAX, JSON_VALUES_MAX};

/// A text is not JSON, or it exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid JSON at line {line}, column {column}: {reason}")]
pub struct JsonSyntaxError {
    /// The line, from 1.
    pub line: usize,
    /// The character in the line, from 1.
    pub column: usize,
    reason: String,
    is_limit: bool,
}

impl JsonSyntaxError {
    /// True if the depth, the number of values or the length of a number is the cause.
    pub fn is_limit(&self) -> bool {
        self.is_limit
    }
}

/// Parses one JSON value. The time and the memory are proportional to the text.
pub fn parse(text: &str) -> Result<JsonValue, JsonSyntaxError> {
    JsonParser { text, position: 0, values: 0, allows_comments: false }.document()
}

/// Like [`parse`], but skips `//` and `/* */` comments, as Java's Avro does.
pub fn parse_with_comments(text: &str) -> Result<JsonValue, JsonSyntaxError> {
    JsonParser { text, position: 0, values: 0, allows_comments: true }.document()
}

struct JsonParser<'a> {
    text: &'a str,
    /// The offset of the next byte. It is always at the start of a character.
    position: usize,
    /// The values that have begun.
    values: usize,
    allows_comments: bool,
}

impl<'a> JsonParser<'a> {
    fn document(mut self) -> Result<JsonValue, JsonSyntaxError> {
        let value = self.value(0)?;
        self.skip_space()?;
        if self.peek().is_some() {
            return Err(self.expected("the end of the text"));
        }
        Ok(value)
    }

    fn value(&mut self, depth: usize) -> Result<JsonValue, JsonSyntaxError> {
        self.skip_space()?;
        self.values += 1;
        match self.peek() {
            _ if self.values > JSON_VALUES_MAX => {
                Err(self.limit(format!("the text has over {JSON_VALUES_MAX} values")))
            }
            Some(b'{' | b'[') if depth >= JSON_DEPTH_MAX => {
                Err(self.limit(format!("the nesting is deeper than {JSON_DEPTH_MAX} levels")))
            }
            Some(b'{') => self.object(depth + 1),
            Some(b'[') => self.array(depth + 1),
            Some(b'"') => self.string().map(JsonValue::String),
            Some(b'-' | b'0'..=b'9') => self.number().map(JsonValue::Number),
            _ if self.skip("null") => Ok(JsonValue::Null),
            _ if self.skip("true") => Ok(JsonValue::Bool(true)),
            _ if self.skip("false") => Ok(JsonValue::Bool(false)),
            _ => Err(self.expected("a value")),
        }
    }

    fn object(&mut self, depth: usize) -> Result<JsonValue, JsonSyntaxError> {
        self.position += 1;
        let mut object = JsonObject::new();
        while !self.skip_token("}")? {
            if !object.is_empty() && !self.skip(",") {
                return Err(self.expected("',' or '}'"));
            }
            self.skip_space()?;
            if self.peek() != Some(b'"') {
                return Err(self.expected("a key in double quotes"));
            }
            let key = self.string()?;
            if !self.skip_token(":")? {
                return Err(self.expected("':'"));
            }
            object.insert(key, self.value(depth)?);
        }
        Ok(JsonValue::Object(object))
    }

    fn array(&mut self, depth: usize) -> Result<JsonValue, JsonSyntaxError> {
        self.position += 1;
        let mut items = Vec::new();
        while !self.skip_token("]")? {
            if !items.is_empty() && !self.skip(",") {
                return Err(self.expected("',' or ']'"));
            }
            items.push(self.value(depth)?);
        }
        Ok(JsonValue::Array(items))
    }

    fn string(&mut self) -> Result<String, JsonSyntaxError> {
        self.position += 1;
        let mut text = String::new();
        loop {
            text.push_str(self.take_while(|byte| byte >= b' ' && byte != b'"' && byte != b'\\'));
            if self.skip("\"") {
                return Ok(text);
            }
            if !self.skip("\\") {
                return Err(self.expected("the string's closing quote"));
            }
            text.push(self.escape()?);
        }
    }

    fn escape(&mut self) -> Result<char, JsonSyntaxError> {
        let character = match self.peek() {
            Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode_escape(),
            _ => return Err(self.expected("an escape such as \\n or \\u00e9")),
        };
        self.position += 1;
        Ok(character)
    }

    fn unicode_escape(&mut self) -> Result<char, JsonSyntaxError> {
        self.position += 1;
        let first = self.code_unit()?;
        let is_pair = (0xD800..0xDC00).contains(&first) && self.skip("\\u");
        let second = if is_pair { Some(self.code_unit()?) } else { None };
        char::decode_utf16(std::iter::once(first).chain(second))
            .next()
            .and_then(Result::ok)
            .ok_or_else(|| self.error("the escape is half of a surrogate pair".to_owned()))
    }

    fn code_unit(&mut self) -> Result<u16, JsonSyntaxError> {
        let unit = (self.rest().get(..4))
            .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
            .and_then(|digits| u16::from_str_radix(digits, 16).ok())
            .ok_or_else(|| self.expected("four hexadecimal digits"))?;
        self.position += 4;
        Ok(unit)
    }

    fn number(&mut self) -> Result<JsonNumber, JsonSyntaxError> {
        let start = self.position;
        self.skip("-");
        if !self.skip("0") {
            self.digits()?;
        }
        if self.skip(".") {
            self.digits()?;
        }
        if self.skip("e") || self.skip("E") {
            _ = self.skip("+") || self.skip("-");
            self.digits()?;
        }
        let text = self.text.get(start..self.position).unwrap_or_default();
        if text.len() > JSON_NUMBER_CHARS_MAX {
            return Err(self.limit(format!("a number has over {JSON_NUMBER_CHARS_MAX} characters")));
        }
        Ok(JsonNumber(text.into()))
    }

    fn digits(&mut self) -> Result<(), JsonSyntaxError> {
        let digits = self.take_while(|byte| byte.is_ascii_digit());
        if digits.is_empty() { Err(self.expected("a digit")) } else { Ok(()) }
    }

    fn skip_space(&mut self) -> Result<(), JsonSyntaxError> {
        loop {
            self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
            if self.allows_comments && self.skip("//") {
                self.take_while(|byte| byte != b'\n' && byte != b'\r');
            } else if self.allows_comments && self.skip("/*") {
                let length = self.rest().find("*/");
                self.position +=
                    length.ok_or_else(|| self.error("the comment has no end".to_owned()))? + 2;
            } else {
                return Ok(());
            }
        }
    }

    fn skip_token(&mut self, token: &str) -> Result<bool, JsonSyntaxError> {
        self.skip_space()?;
        Ok(self.skip(token))
    }

    fn skip(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        self.position += if is_next { token.len() } else { 0 };
        is_next
    }

    /// Consumes a run of bytes. `accepts` treats all bytes outside ASCII alike.
    fn take_while(&mut self, accepts: impl Fn(u8) -> bool) -> &'a str {
        let rest = self.rest();
        let length = rest.bytes().position(|byte| !accepts(byte)).unwrap_or(rest.len());
        self.position += length;
        rest.get(..length).unwrap_or_default()
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.position..).unwrap_or_default()
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    fn expected(&self, what: &str) -> JsonSyntaxError {
        self.error(match self.rest().chars().next() {
            Some(found) => format!("expected {what}, found {found:?}"),
            None => format!("expected {what}, but the text ends"),
        })
    }

    fn limit(&self, reason: String) -> JsonSyntaxError {
        JsonSyntaxError { is_limit: true, ..self.error(reason) }
    }

    fn error(&self, reason: String) -> JsonSyntaxError {
        let before = self.text.get(..self.position).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
        JsonSyntaxError { line, column, reason, is_limit: false }
    }
}
