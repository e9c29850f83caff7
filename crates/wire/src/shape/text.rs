//! The repair of bodies with strings that are not UTF-8.

use bytes::{Buf, BufMut};
use ottla_model::varint;

use super::{BodyWalk, Field, Shape};
use crate::limits::TEXT_BYTES_MAX;
use crate::request::{RequestError, take_unsigned_varint};

impl Shape {
    /// A body that passed [`Shape::check`], with U+FFFD for every part of its strings that is not
    /// UTF-8, as Kafka reads them. It has at most three times as many bytes. A string that grows
    /// beyond [`TEXT_BYTES_MAX`] is refused, as is a body whose counts exceed its bytes.
    pub fn with_valid_text(
        &self,
        body: &[u8],
        version: i16,
        flexible: bool,
    ) -> Result<Vec<u8>, RequestError> {
        let out = Vec::with_capacity(body.len());
        let mut repair = TextRepair { rest: body, out, version, flexible };
        repair.structure(self)?;
        repair.skip(repair.rest.len())?;
        Ok(repair.out)
    }
}

/// Copies a body field by field. Lengths and counts are written as they are read: with the fewest
/// bytes, which need not be those that the sender wrote.
pub(super) struct TextRepair<'a> {
    rest: &'a [u8],
    out: Vec<u8>,
    version: i16,
    flexible: bool,
}

impl BodyWalk for TextRepair<'_> {
    fn has(&self, field: &Field) -> bool {
        field.is_in(self.version)
    }

    fn is_flexible(&self) -> bool {
        self.flexible
    }

    fn tags(&mut self, defined: &[(u32, Field)]) -> Result<(), RequestError> {
        let count = take_unsigned_varint(&mut self.rest)?;
        varint::put(&mut self.out, count.into());
        for _ in 0..count {
            let tag = take_unsigned_varint(&mut self.rest)?;
            let size = take_unsigned_varint(&mut self.rest)? as usize;
            let (content, behind) =
                self.rest.split_at_checked(size).ok_or(RequestError::Truncated)?;
            // The size stands before the content, and the content may grow: so the content comes
            // first.
            let before = std::mem::take(&mut self.out);
            self.rest = content;
            match defined.iter().find(|(number, _)| *number == tag) {
                Some((_, field)) => self.value(field.field_type)?,
                None => self.skip(size)?,
            }
            let content = std::mem::replace(&mut self.out, before);
            varint::put(&mut self.out, tag.into());
            varint::put(&mut self.out, content.len() as u64);
            self.out.extend(content);
            self.rest = behind;
        }
        Ok(())
    }

    fn byte(&mut self) -> Result<u8, RequestError> {
        let byte = *self.rest.first().ok_or(RequestError::Truncated)?;
        self.skip(1)?;
        Ok(byte)
    }

    fn text(&mut self) -> Result<(), RequestError> {
        // Null and empty have different lengths and no bytes.
        let length = if self.flexible {
            i64::from(take_unsigned_varint(&mut self.rest)?) - 1
        } else {
            i64::from(self.rest.try_get_i16().map_err(|_| RequestError::Truncated)?)
        };
        let bytes = usize::try_from(length).unwrap_or(0);
        let (text, rest) = self.rest.split_at_checked(bytes).ok_or(RequestError::Truncated)?;
        self.rest = rest;
        let text = String::from_utf8_lossy(text);
        if text.len() > TEXT_BYTES_MAX {
            return Err(RequestError::TextLength { bytes: text.len() });
        }
        let length = if length < 0 { length } else { text.len() as i64 };
        if self.flexible {
            varint::put(&mut self.out, (length + 1) as u64);
        } else {
            self.out.put_i16(length as i16);
        }
        self.out.extend(text.as_bytes());
        Ok(())
    }

    fn count(&mut self) -> Result<usize, RequestError> {
        let count = self.length()?;
        let bytes = self.rest.len();
        if count > bytes {
            return Err(RequestError::Count { count: count as u64, bytes });
        }
        Ok(count)
    }

    fn length(&mut self) -> Result<usize, RequestError> {
        if self.flexible {
            let length = take_unsigned_varint(&mut self.rest)?;
            varint::put(&mut self.out, length.into());
            Ok(length.saturating_sub(1) as usize)
        } else {
            let length = self.rest.try_get_i32().map_err(|_| RequestError::Truncated)?;
            self.out.put_i32(length);
            Ok(usize::try_from(length).unwrap_or(0))
        }
    }

    fn skip(&mut self, bytes: usize) -> Result<(), RequestError> {
        let (copied, rest) = self.rest.split_at_checked(bytes).ok_or(RequestError::Truncated)?;
        self.out.extend(copied);
        self.rest = rest;
        Ok(())
    }
}
