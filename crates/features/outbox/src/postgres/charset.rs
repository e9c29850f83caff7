//! The conversion between a database's encoding and UTF-8.
//!
//! PostgreSQL stores characters that it cannot convert, such as the byte 0x81 in WIN1252, and then fails at each attempt to
//! send their row. So the relay asks the server once for its whole mapping, and converts on its own side.
//!
//! Each byte of a character without an equivalent becomes a *stand-in* from a private use plane, which no mapping of
//! PostgreSQL produces. A text with stand-ins is valid UTF-8 and converts back, so even such a primary key can be deleted.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::connection::{DatabaseConnection, text_of};
use super::messages::ColumnValues;
use crate::error::{OutboxError, OutboxResult};
use crate::mapping::of_hex;

/// The stand-in of the byte 0.
const STAND_IN_BASE: u32 = 0x10_F000;

/// Tries each character that the encoding may have. The result has words of `its bytes:its UTF-8`.
const MAPPING: &str = r"
DO $$ DECLARE
  encoding name := getdatabaseencoding(); code bytea; converted bytea; pairs text[] := '{}';
BEGIN
  FOR code IN
    WITH high AS (SELECT to_hex(generate_series(161, 254)) AS byte),
      pair AS (SELECT a.byte || b.byte AS bytes FROM high a, high b WHERE encoding LIKE 'EUC%')
    SELECT decode(hex, 'hex') FROM (
      SELECT to_hex(generate_series(128, 255)) WHERE encoding NOT LIKE 'EUC%'
      UNION ALL SELECT bytes FROM pair
      UNION ALL SELECT '8e' || byte FROM high WHERE encoding LIKE 'EUC_J%'
      UNION ALL SELECT '8f' || bytes FROM pair WHERE encoding LIKE 'EUC_J%'
      UNION ALL SELECT '8e' || to_hex(plane) || bytes FROM pair, generate_series(161, 167) plane WHERE encoding = 'EUC_TW'
    ) codes (hex)
  LOOP
    BEGIN
      converted := convert(code, encoding, 'UTF8');
    EXCEPTION WHEN untranslatable_character OR character_not_in_repertoire THEN
      CONTINUE;
    END;
    pairs := array_append(pairs, concat(code, ':', converted));
  END LOOP;
  PERFORM set_config('ottla.mapping', array_to_string(pairs, ' '), true);
END $$;
SELECT current_setting('ottla.mapping')";

/// The characters of an encoding beyond ASCII.
#[derive(Debug)]
pub(crate) struct DatabaseCharset {
    /// As PostgreSQL calls it.
    pub name: String,
    decoded: BTreeMap<Bytes, String>,
    encoded: BTreeMap<String, Bytes>,
}

impl DatabaseCharset {
    /// Reads the mapping of the connection's database, whose encoding is `name`.
    pub(super) async fn read(
        connection: &mut DatabaseConnection,
        name: &str,
    ) -> OutboxResult<Self> {
        let mapping: String = text_of(&connection.query(MAPPING).await?, 0)?;
        Self::parse(name, &mapping).ok_or_else(|| OutboxError::malformed("mapping of characters"))
    }

    fn parse(name: &str, mapping: &str) -> Option<Self> {
        let mut decoded = BTreeMap::new();
        let mut encoded = BTreeMap::new();
        for pair in mapping.split_whitespace() {
            let (code, text) = pair.split_once(':')?;
            let code = of_hex(code.as_bytes())?;
            let text = String::from_utf8(of_hex(text.as_bytes())?.into()).ok()?;
            encoded.entry(text.clone()).or_insert_with(|| code.clone());
            decoded.insert(code, text);
        }
        Some(Self { name: name.to_owned(), decoded, encoded })
    }

    /// The bytes of the character that begins with a byte beyond ASCII.
    fn width(&self, first: u8) -> usize {
        match first {
            _ if !self.name.starts_with("EUC") => 1,
            0x8e if self.name == "EUC_TW" => 4,
            0x8f if self.name != "EUC_CN" => 3,
            _ => 2,
        }
    }

    /// A text of the database as UTF-8, with stand-ins.
    pub fn decode(&self, mut bytes: &[u8]) -> String {
        let mut text = String::with_capacity(bytes.len());
        while let Some(&first) = bytes.first() {
            let width = if first.is_ascii() { 1 } else { self.width(first).min(bytes.len()) };
            let (code, rest) = bytes.split_at(width);
            if first.is_ascii() {
                text.push(first.into());
            } else if let Some(known) = self.decoded.get(code) {
                text.push_str(known);
            } else {
                let stand_in = |byte: &u8| char::from_u32(STAND_IN_BASE + u32::from(*byte));
                text.extend(code.iter().filter_map(stand_in));
            }
            bytes = rest;
        }
        text
    }

    /// Converts the values of a row.
    pub fn decode_values(&self, values: &mut ColumnValues) {
        for value in values.iter_mut().flatten().filter(|value| !value.is_ascii()) {
            *value = self.decode(value).into();
        }
    }

    /// A text in the database's encoding. `None` if that lacks one of its characters.
    pub fn encode(&self, mut text: &str) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(text.len());
        while let Some(letter) = text.chars().next() {
            let mut length = letter.len_utf8();
            if let Some(byte) = byte_of(letter).or(u8::try_from(letter).ok().filter(u8::is_ascii)) {
                bytes.push(byte);
            } else {
                // Some characters of EUC_JIS_2004 are two of Unicode.
                let both = length + text[length..].chars().next().map_or(0, char::len_utf8);
                if self.encoded.contains_key(&text[..both]) {
                    length = both;
                }
                bytes.extend_from_slice(self.encoded.get(&text[..length])?);
            }
            text = &text[length..];
        }
        Some(bytes)
    }

    /// The original bytes of a converted value, if it has a character without an equivalent.
    pub fn unconvertible(&self, value: &[u8]) -> Option<Bytes> {
        // Each stand-in begins with this byte in UTF-8.
        let text = str::from_utf8(value.contains(&0xf4).then_some(value)?).ok()?;
        text.chars().find_map(byte_of)?;
        self.encode(text).map(Bytes::from)
    }
}

/// The byte for which a stand-in stands.
fn byte_of(letter: char) -> Option<u8> {
    u32::from(letter).checked_sub(STAND_IN_BASE)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_convert_and_come_back() {
        let charset = DatabaseCharset::parse("EUC_JP", r"\xa4a2:\xe38182").unwrap();
        assert_eq!(charset.decode(b"a\xa4\xa2"), "aあ");
        assert_eq!(charset.unconvertible("aあ".as_bytes()), None);
        assert_eq!(charset.encode("é"), None);
        for bytes in [&b"\xa9\xa4\xa2\xa1"[..], b"\x8f\xa4\xa2x", b"\xa4\xa2\xa4"] {
            let text = charset.decode(bytes);
            assert_eq!(charset.unconvertible(text.as_bytes()).as_deref(), Some(bytes));
        }
    }
}
