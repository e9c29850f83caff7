//! JSON as text. No tree is built, so keys keep their order and numbers their digits.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurposeConfig};
use base64::{DecodeSliceError, Engine};
use bytes::{Bytes, BytesMut};
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

/// As in Java's decoder, the padding is optional.
const LENIENT_PADDING: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);

#[cfg(target_arch = "x86_64")]
fn lenient_base64() -> &'static impl Engine {
    use std::sync::LazyLock;

    use base64::engine::Simd;

    static ENGINE: LazyLock<Simd> = LazyLock::new(|| Simd::standard(LENIENT_PADDING));
    &*ENGINE
}

#[cfg(not(target_arch = "x86_64"))]
fn lenient_base64() -> &'static impl Engine {
    use base64::engine::GeneralPurpose;

    &const { GeneralPurpose::new(&base64::alphabet::STANDARD, LENIENT_PADDING) }
}

/// Appends a value as JSON.
pub fn put_json(value: &(impl Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("its keys are strings, and a vector takes any bytes");
}

/// Appends bytes as a string in base64.
pub fn put_base64(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    STANDARD.encode_slice(bytes, &mut out[start..]).expect("the room is that of padded base64");
    out.push(b'"');
}

/// Appends valid JSON without white space, and without needless escapes. Equal keys then have equal bytes.
pub fn put_compact(json: &str, out: &mut Vec<u8>) {
    let mut rest = json;
    while let Some(quote) = rest.find('"') {
        let (between, from_string) = rest.split_at(quote);
        out.extend(between.bytes().filter(|byte| !byte.is_ascii_whitespace()));
        let (string, after) = from_string.split_at(string_length(from_string));
        let has_needless_escapes =
            string.contains('\\') && (string.contains("\\u") || string.contains("\\/"));
        // Half of a surrogate pair is no text, and stays as it is.
        match has_needless_escapes.then(|| text_of(string)).flatten() {
            Some(text) => put_json(&text, out),
            None => out.extend_from_slice(string.as_bytes()),
        }
        rest = after;
    }
    out.extend(rest.bytes().filter(|byte| !byte.is_ascii_whitespace()));
}

/// The length of the JSON string at the start, with its quotes.
fn string_length(json: &str) -> usize {
    let mut from = 1;
    while let Some(distance) = json[from..].find('"') {
        let quote = from + distance;
        let backslashes = json[from..quote].bytes().rev().take_while(|byte| *byte == b'\\').count();
        from = quote + 1;
        if backslashes % 2 == 0 {
            return from;
        }
    }
    json.len()
}

/// Valid JSON in its compact form.
pub fn compact(json: &str) -> Bytes {
    let mut out = Vec::with_capacity(json.len());
    put_compact(json, &mut out);
    out.into()
}

/// The text of bytes that are one JSON value.
pub fn checked_json(bytes: &[u8]) -> Result<&str, serde_json::Error> {
    serde_json::from_slice::<&RawValue>(bytes).map(RawValue::get)
}

/// The text of a JSON value that is a string.
pub fn text_of(json: &str) -> Option<Cow<'_, str>> {
    let inner = json.strip_prefix('"')?.strip_suffix('"')?;
    match inner.contains('\\') {
        true => serde_json::from_str::<String>(json).ok().map(Cow::Owned),
        false => Some(Cow::Borrowed(inner)),
    }
}

/// Decodes a JSON string in base64. The values of one request share the memory of `arena`.
pub fn decode_base64(json: &str, arena: &mut BytesMut) -> Result<Bytes, String> {
    let text = text_of(json).ok_or("expected a string in base64")?;
    arena.resize(base64::decoded_len_estimate(text.len()), 0);
    let decoded = lenient_base64().decode_slice(text.as_bytes(), arena);
    arena.truncate(*decoded.as_ref().unwrap_or(&0));
    decoded.map_err(|error| match error {
        DecodeSliceError::DecodeError(cause) => format!("expected base64: {cause}"),
        DecodeSliceError::OutputSliceTooSmall => "expected base64".to_owned(),
    })?;
    Ok(arena.split().freeze())
}

/// A list whose parse fails after `MAX` items, before they fill the memory.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct BoundedList<T, const MAX: usize>(pub Vec<T>);

impl<T, const MAX: usize> Default for BoundedList<T, MAX> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for BoundedList<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(BoundedListVisitor(PhantomData))
    }
}

struct BoundedListVisitor<T, const MAX: usize>(PhantomData<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for BoundedListVisitor<T, MAX> {
    type Value = BoundedList<T, MAX>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            if list.len() == MAX {
                return Err(A::Error::custom(format!("a list has more than {MAX} items")));
            }
            list.push(item);
        }
        Ok(BoundedList(list))
    }
}

impl<T: JsonSchema, const MAX: usize> JsonSchema for BoundedList<T, MAX> {
    fn schema_name() -> Cow<'static, str> {
        Vec::<T>::schema_name()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> schemars::Schema {
        let mut schema = Vec::<T>::json_schema(generator);
        schema.insert("maxItems".to_owned(), MAX.into());
        schema
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compact_json_keeps_order_digits_and_the_text_of_strings() {
        let cases = [
            (
                "{ \"z\" : 1 ,\n\"a\": [12345678901234567890123, 1.10] }",
                r#"{"z":1,"a":[12345678901234567890123,1.10]}"#,
            ),
            (r#"[ "a \" b" , "c\\" , " " ]"#, r#"["a \" b","c\\"," "]"#),
            (r#""\u00e9 \/ \n""#, r#""é / \n""#),
            (r#""\ud800""#, r#""\ud800""#),
        ];
        for (sent, stored) in cases {
            assert_eq!(compact(sent), stored.as_bytes());
        }
    }

    #[test]
    fn base64_may_lack_its_padding_and_have_escapes() {
        let arena = &mut BytesMut::new();
        assert_eq!(decode_base64(r#""YQ""#, arena).unwrap(), b"a"[..]);
        assert!(decode_base64(r#""YWJj!""#, arena).is_err());
        assert_eq!(decode_base64(r#""\/w==""#, arena).unwrap(), [0xff][..]);
        assert!(decode_base64("12", arena).is_err());
    }
}
