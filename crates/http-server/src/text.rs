//! Turns a body of text into plain UTF-8. Windows saves files with a byte order mark, and PowerShell in UTF-16.

use bytes::Bytes;

use crate::error::{HttpError, HttpResult};

/// The encoding that a byte order mark names. A text without one is UTF-8.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TextEncoding {
    Utf8,
    Utf16Little,
    Utf16Big,
}

const MARKS: [(&[u8], TextEncoding); 3] = [
    (b"\xef\xbb\xbf", TextEncoding::Utf8),
    (b"\xff\xfe", TextEncoding::Utf16Little),
    (b"\xfe\xff", TextEncoding::Utf16Big),
];

/// The position in a text.
#[derive(Default)]
pub(crate) struct TextDecoder {
    /// `None` while the text may still begin with a mark.
    encoding: Option<TextEncoding>,
    /// The beginning of a mark or of a character: at most three bytes.
    held: Vec<u8>,
}

impl TextDecoder {
    /// Whether the result may be longer than the input.
    pub fn may_grow(&self) -> bool {
        self.encoding.is_some_and(|encoding| encoding != TextEncoding::Utf8)
    }

    /// The UTF-8 of the next chunk, which may be empty.
    pub fn decode(&mut self, mut chunk: Bytes) -> HttpResult<Bytes> {
        if !self.held.is_empty() {
            chunk = [std::mem::take(&mut self.held).as_slice(), &chunk[..]].concat().into();
        }
        if self.encoding.is_none() {
            if MARKS.iter().any(|(mark, _)| mark.len() > chunk.len() && mark.starts_with(&chunk)) {
                self.held = chunk.to_vec();
                return Ok(Bytes::new());
            }
            let marked = MARKS.into_iter().find(|(mark, _)| chunk.starts_with(mark));
            let (mark, encoding) = marked.unwrap_or((b"", TextEncoding::Utf8));
            chunk = chunk.slice(mark.len()..);
            self.encoding = Some(encoding);
        }
        match self.encoding {
            Some(TextEncoding::Utf16Little) => self.decode_utf16(&chunk, u16::from_le_bytes),
            Some(TextEncoding::Utf16Big) => self.decode_utf16(&chunk, u16::from_be_bytes),
            Some(TextEncoding::Utf8) | None => Ok(chunk),
        }
    }

    fn decode_utf16(&mut self, chunk: &[u8], unit_of: fn([u8; 2]) -> u16) -> HttpResult<Bytes> {
        let mut units: Vec<u16> = chunk.as_chunks::<2>().0.iter().copied().map(unit_of).collect();
        // The first half of a surrogate pair waits for the second.
        units.pop_if(|last| (0xd800..0xdc00).contains(&*last));
        self.held = chunk[2 * units.len()..].to_vec();
        let text = String::from_utf16(&units);
        text.map(Bytes::from).map_err(|_| HttpError::of_code(400, "the body is no valid UTF-16"))
    }

    /// Checks that the text may end here.
    pub fn finish(&self) -> HttpResult<()> {
        match self.held.is_empty() {
            true => Ok(()),
            false => Err(HttpError::of_code(400, "the body ends within a character")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(body: &[u8], chunk_bytes: usize) -> HttpResult<Vec<u8>> {
        let mut decoder = TextDecoder::default();
        let mut text = Vec::new();
        for chunk in body.chunks(chunk_bytes) {
            text.extend(decoder.decode(Bytes::copy_from_slice(chunk))?);
        }
        decoder.finish().map(|()| text)
    }

    #[test]
    fn only_the_first_mark_is_removed_wherever_the_chunks_end() {
        let text = "\"é\u{feff}😀\"";
        let marked = format!("\u{feff}{text}");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for body in [text.as_bytes(), marked.as_bytes(), &little, &big] {
            for chunk_bytes in 1..=body.len() {
                assert_eq!(decode(body, chunk_bytes).unwrap(), text.as_bytes());
            }
        }
        for broken in [&b"\xef\xbb"[..], b"\xff\xfea", b"\xff\xfe\x00\xdc"] {
            assert_eq!(decode(broken, 1).unwrap_err().code, 400);
        }
    }
}
