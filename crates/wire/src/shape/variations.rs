//! Bodies that differ from a valid one in a single field, for tests that compare servers.

use bytes::BufMut;
use ottla_model::varint;

use super::{BodyCheck, BodyWalk, FieldType, Shape};
use crate::request::RequestError;

/// A body in which one field has another value.
#[derive(Clone, Debug)]
pub struct Variation {
    /// The new value, in words that follow the name of the field.
    pub change: &'static str,
    /// The whole body.
    pub body: Vec<u8>,
}

impl Shape {
    /// The variations of each field of a valid body. A number is −1 and the largest one. A text, bytes
    /// and a list are null and empty; a text is odd, too, and a list has its first element twice. Of
    /// a list only the first element is varied. Tagged fields stay as they are.
    pub fn variations(
        &self,
        body: &[u8],
        version: i16,
        flexible: bool,
    ) -> Result<Vec<Vec<Variation>>, RequestError> {
        let walk = BodyCheck::new(body, version, flexible);
        let mut varied = VariedBody { body, walk, found: Vec::new() };
        varied.structure(self)?;
        Ok(varied.found)
    }
}

/// A value on the wire, with its words.
type Value = (&'static str, Vec<u8>);

/// A walk over a valid body that notes the variations of each field.
struct VariedBody<'a> {
    body: &'a [u8],
    walk: BodyCheck<'a>,
    found: Vec<Vec<Variation>>,
}

impl VariedBody<'_> {
    /// The position of the walk.
    fn position(&self) -> usize {
        self.body.len() - self.walk.rest.len()
    }

    fn structure(&mut self, shape: &Shape) -> Result<(), RequestError> {
        for field in shape.fields {
            if self.walk.has(field) {
                self.value(field.field_type)?;
            }
        }
        if self.walk.is_flexible() { self.walk.tags(shape.tags) } else { Ok(()) }
    }

    fn value(&mut self, field_type: FieldType) -> Result<(), RequestError> {
        let start = self.position();
        let values = match field_type {
            FieldType::Inner(shape) => return self.structure(shape),
            FieldType::OptionalInner(_) => return self.walk.value(field_type),
            FieldType::List(shape) => self.list(FieldType::Inner(shape))?,
            FieldType::TextList => self.list(FieldType::Text)?,
            FieldType::FixedList(bytes) => self.list(FieldType::Fixed(bytes))?,
            FieldType::Fixed(bytes) => {
                self.walk.skip(bytes)?;
                numbers(bytes)
            }
            FieldType::Text => {
                self.walk.text()?;
                let odd = [self.text_length(1), b"?".to_vec()].concat();
                vec![
                    ("is null", self.text_length(-1)),
                    ("is empty", self.text_length(0)),
                    ("is odd", odd),
                ]
            }
            FieldType::Bytes => {
                self.walk.value(field_type)?;
                let one = [self.length(1), vec![0]].concat();
                vec![
                    ("is null", self.length(-1)),
                    ("is empty", self.length(0)),
                    ("is one byte", one),
                ]
            }
        };
        let before = &self.body[..start];
        let behind = self.walk.rest;
        let variation = |(change, value): Value| Variation {
            change,
            body: [before, value.as_slice(), behind].concat(),
        };
        self.found.push(values.into_iter().map(variation).collect());
        Ok(())
    }

    /// Passes over a list and returns its other values.
    fn list(&mut self, element: FieldType) -> Result<Vec<Value>, RequestError> {
        let count = self.walk.count()?;
        let mut values =
            vec![("is a null list", self.length(-1)), ("is an empty list", self.length(0))];
        if count == 0 {
            return Ok(values);
        }
        let first = self.position();
        self.value(element)?;
        let second = self.position();
        (1..count).try_for_each(|_| self.walk.value(element))?;
        let elements = &self.body[first..self.position()];
        let longer = self.length(count as i32 + 1);
        let twice = [longer.as_slice(), &self.body[first..second], elements].concat();
        values.push(("twice", twice));
        Ok(values)
    }

    /// The length of bytes or of a list; −1 for null.
    fn length(&self, length: i32) -> Vec<u8> {
        let mut out = Vec::new();
        if self.walk.is_flexible() {
            varint::put(&mut out, (length + 1) as u64);
        } else {
            out.put_i32(length);
        }
        out
    }

    /// The length of a text; −1 for null.
    fn text_length(&self, length: i16) -> Vec<u8> {
        if self.walk.is_flexible() {
            self.length(length.into())
        } else {
            length.to_be_bytes().to_vec()
        }
    }
}

/// Other values of a number of so many bytes, or of an id.
fn numbers(bytes: usize) -> Vec<Value> {
    const ID: usize = 16;
    if bytes == ID {
        return vec![("is zero", vec![0; ID]), ("is unknown", vec![0xff; ID])];
    }
    let mut largest = vec![0xff; bytes];
    largest[0] = 0x7f;
    vec![("is -1", vec![0xff; bytes]), ("is the largest", largest)]
}
