//! The fields of every request, and the check that each count in a body is true.
//!
//! `kafka-protocol` reserves memory by the counts in a request: five bytes can ask it for 309 GB.
//! And a decoded list is far larger than its bytes: a topic name of two bytes becomes a structure
//! of a hundred. So a body is checked before it is decoded, in one walk that keeps nothing. The
//! walk follows every count to its last element. [`REQUEST_ELEMENTS_MAX`] bounds the elements of
//! all lists together, and [`TEXT_BYTES_MAX`] the length of a string. A body that passes has no
//! false length; the decoder still judges everything else (nulls where none may be).
//!
//! The decoder accepts UTF-8 only, and clients send other text: a group id in Latin-1 is as old as
//! Kafka. The check reports such a string, and [`Shape::with_valid_text`] replaces the malformed
//! part of it, as Kafka does.
//!
//! The [table of APIs](crate::apis::APIS) has the shape of every request in every version, in the
//! order of Kafka's message definitions. Tests compare it with `kafka-protocol`: both must read a
//! body to the same byte.

#[cfg(any(test, feature = "testing"))]
mod example;
mod text;
#[cfg(any(test, feature = "testing"))]
mod variations;

#[cfg(any(test, feature = "testing"))]
pub use variations::Variation;

use bytes::Buf;

use crate::limits::{REQUEST_ELEMENTS_MAX, TEXT_BYTES_MAX};
use crate::request::{RequestError, take_unsigned_varint};

/// A structure: fields one after the other and, in flexible versions, tagged fields behind them.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    fields: &'static [Field],
    /// Tagged fields that are defined. Others are skipped by the size that stands before them.
    tags: &'static [(u32, Field)],
}

/// A field and the versions that have it.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    field_type: FieldType,
    from: i16,
    to: i16,
}

/// The encoding of a field on the wire.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FieldType {
    /// A number, a truth value, an id: so many bytes.
    Fixed(usize),
    /// A string, null or not.
    Text,
    /// Bytes, null or not.
    Bytes,
    /// A list of structures, null or not.
    List(&'static Shape),
    /// A list of values of so many bytes.
    FixedList(usize),
    /// A list of strings.
    TextList,
    /// A structure inside another.
    Inner(&'static Shape),
    /// The same behind a byte: 1, or something else for null.
    OptionalInner(&'static Shape),
}

impl Field {
    pub(crate) fn is_in(&self, version: i16) -> bool {
        (self.from..=self.to).contains(&version)
    }

    pub(crate) const fn since(self, from: i16) -> Self {
        Self { from, ..self }
    }

    pub(crate) const fn until(self, to: i16) -> Self {
        Self { to, ..self }
    }
}

impl FieldType {
    /// A field of all versions.
    pub(crate) const fn always(self) -> Field {
        Field { field_type: self, from: 0, to: i16::MAX }
    }

    pub(crate) const fn since(self, from: i16) -> Field {
        self.always().since(from)
    }

    pub(crate) const fn until(self, to: i16) -> Field {
        self.always().until(to)
    }

    pub(crate) const fn within(self, from: i16, to: i16) -> Field {
        Field { field_type: self, from, to }
    }
}

impl Shape {
    pub(crate) const fn of(fields: &'static [Field]) -> Self {
        Self { fields, tags: &[] }
    }

    pub(crate) const fn with_tags(self, tags: &'static [(u32, Field)]) -> Self {
        Self { tags, ..self }
    }

    /// Checks a whole body. Bytes behind the last field are not read.
    pub fn check(
        &self,
        body: &[u8],
        version: i16,
        flexible: bool,
    ) -> Result<CheckedBody, RequestError> {
        let mut walk = BodyCheck::new(body, version, flexible);
        walk.structure(self)?;
        Ok(walk.checked)
    }
}

/// The properties of a body that passed the check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckedBody {
    /// Elements of all lists and tagged fields together.
    pub elements: usize,
    /// Whether a string is not UTF-8: see [`Shape::with_valid_text`].
    pub has_malformed_text: bool,
}

/// A walk over a body, field by field in the order of its shape. [`BodyCheck`] judges the bytes,
/// [`text::TextRepair`] copies them.
trait BodyWalk {
    /// Whether this body has the field; its version decides.
    fn has(&self, field: &Field) -> bool;
    fn is_flexible(&self) -> bool;
    /// Passes over bytes without a structure.
    fn skip(&mut self, bytes: usize) -> Result<(), RequestError>;
    fn text(&mut self) -> Result<(), RequestError>;
    /// The length of bytes; 0 for null.
    fn length(&mut self) -> Result<usize, RequestError>;
    /// The number of elements of a list; 0 for null.
    fn count(&mut self) -> Result<usize, RequestError>;
    fn tags(&mut self, defined: &[(u32, Field)]) -> Result<(), RequestError>;
    /// Passes over one byte and returns it.
    fn byte(&mut self) -> Result<u8, RequestError>;

    fn structure(&mut self, shape: &Shape) -> Result<(), RequestError> {
        for field in shape.fields {
            if self.has(field) {
                self.value(field.field_type)?;
            }
        }
        if self.is_flexible() { self.tags(shape.tags) } else { Ok(()) }
    }

    fn value(&mut self, field_type: FieldType) -> Result<(), RequestError> {
        match field_type {
            FieldType::Fixed(bytes) => self.skip(bytes),
            FieldType::Text => self.text(),
            FieldType::Bytes => {
                let bytes = self.length()?;
                self.skip(bytes)
            }
            FieldType::List(shape) => (0..self.count()?).try_for_each(|_| self.structure(shape)),
            FieldType::TextList => (0..self.count()?).try_for_each(|_| self.text()),
            FieldType::FixedList(bytes) => {
                let count = self.count()?;
                self.skip(count.saturating_mul(bytes))
            }
            FieldType::Inner(shape) => self.structure(shape),
            FieldType::OptionalInner(shape) => match self.byte()? {
                1 => self.structure(shape),
                _ => Ok(()),
            },
        }
    }
}

struct BodyCheck<'a> {
    rest: &'a [u8],
    version: i16,
    flexible: bool,
    checked: CheckedBody,
}

impl<'a> BodyCheck<'a> {
    fn new(body: &'a [u8], version: i16, flexible: bool) -> Self {
        Self { rest: body, version, flexible, checked: CheckedBody::default() }
    }

    /// Adds the `count` elements of a list. Each has at least one byte, so a count above the number
    /// of bytes is false. That is another error than too many elements.
    fn count_elements(&mut self, count: u64) -> Result<usize, RequestError> {
        let bytes = self.rest.len();
        if count > bytes as u64 {
            return Err(RequestError::Count { count, bytes });
        }
        self.checked.elements += count as usize;
        if self.checked.elements > REQUEST_ELEMENTS_MAX {
            return Err(RequestError::TooManyElements);
        }
        Ok(count as usize)
    }

    fn take(&mut self, bytes: usize) -> Result<&'a [u8], RequestError> {
        let (taken, rest) = self.rest.split_at_checked(bytes).ok_or(RequestError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }
}

impl BodyWalk for BodyCheck<'_> {
    fn has(&self, field: &Field) -> bool {
        field.is_in(self.version)
    }

    fn is_flexible(&self) -> bool {
        self.flexible
    }

    fn skip(&mut self, bytes: usize) -> Result<(), RequestError> {
        self.take(bytes).map(|_| ())
    }

    fn byte(&mut self) -> Result<u8, RequestError> {
        self.take(1).map(|byte| byte[0])
    }

    fn tags(&mut self, defined: &[(u32, Field)]) -> Result<(), RequestError> {
        let count = u64::from(take_unsigned_varint(&mut self.rest)?);
        for _ in 0..self.count_elements(count)? {
            let tag = take_unsigned_varint(&mut self.rest)?;
            let size = take_unsigned_varint(&mut self.rest)? as usize;
            let (content, behind) =
                self.rest.split_at_checked(size).ok_or(RequestError::Truncated)?;
            if let Some((_, field)) = defined.iter().find(|(number, _)| *number == tag) {
                // A decoder reads the field and ignores its size. Both must agree, or the decoder
                // would continue at another byte than this walk.
                self.rest = content;
                self.value(field.field_type)?;
                if !self.rest.is_empty() {
                    return Err(RequestError::TagSize { tag, bytes: size });
                }
            }
            self.rest = behind;
        }
        Ok(())
    }

    fn text(&mut self) -> Result<(), RequestError> {
        let bytes = if self.flexible {
            self.length()?
        } else {
            let length = self.rest.try_get_i16().map_err(|_| RequestError::Truncated)?;
            usize::try_from(length).unwrap_or(0)
        };
        if bytes > TEXT_BYTES_MAX {
            return Err(RequestError::TextLength { bytes });
        }
        let text = self.take(bytes)?;
        if !self.checked.has_malformed_text {
            self.checked.has_malformed_text = std::str::from_utf8(text).is_err();
        }
        Ok(())
    }

    fn length(&mut self) -> Result<usize, RequestError> {
        if self.flexible {
            Ok(take_unsigned_varint(&mut self.rest)?.saturating_sub(1) as usize)
        } else {
            let length = self.rest.try_get_i32().map_err(|_| RequestError::Truncated)?;
            Ok(usize::try_from(length).unwrap_or(0))
        }
    }

    fn count(&mut self) -> Result<usize, RequestError> {
        let count = self.length()? as u64;
        self.count_elements(count)
    }
}

#[cfg(test)]
mod tests;
