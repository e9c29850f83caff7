//! Example bodies, made from the shapes, for the tests of everything that reads requests.

use bytes::BufMut;
use ottla_model::varint;

use super::{FieldType, Shape};

impl Shape {
    /// A body of small lists and short texts. `next` chooses their lengths: it returns a number
    /// below its argument.
    pub fn example(
        &self,
        version: i16,
        flexible: bool,
        next: &mut dyn FnMut(usize) -> usize,
    ) -> Vec<u8> {
        let mut writer = ExampleWriter { out: Vec::new(), version, flexible, text: None, next };
        writer.structure(self);
        writer.out
    }

    /// The same with `text` in every string.
    pub fn example_with(
        &self,
        version: i16,
        flexible: bool,
        text: &[u8],
        next: &mut dyn FnMut(usize) -> usize,
    ) -> Vec<u8> {
        let mut writer =
            ExampleWriter { out: Vec::new(), version, flexible, text: Some(text), next };
        writer.structure(self);
        writer.out
    }
}

struct ExampleWriter<'a> {
    out: Vec<u8>,
    version: i16,
    flexible: bool,
    text: Option<&'a [u8]>,
    next: &'a mut dyn FnMut(usize) -> usize,
}

impl ExampleWriter<'_> {
    fn structure(&mut self, shape: &Shape) {
        for field in shape.fields {
            if (field.from..=field.to).contains(&self.version) {
                self.value(field.field_type);
            }
        }
        if !self.flexible {
            return;
        }
        let defined: Vec<_> =
            shape.tags.iter().filter(|(_, field)| field.from <= self.version).collect();
        let unknown = (self.next)(2);
        self.out.put_u8((defined.len() + unknown) as u8);
        for (tag, field) in defined {
            let before = std::mem::take(&mut self.out);
            self.value(field.field_type);
            let content = std::mem::replace(&mut self.out, before);
            self.out.push(*tag as u8);
            varint::put(&mut self.out, content.len() as u64);
            self.out.extend(content);
        }
        for _ in 0..unknown {
            self.out.extend([99, 3, 1, 2, 3]);
        }
    }

    fn value(&mut self, field_type: FieldType) {
        match field_type {
            FieldType::Fixed(bytes) => self.out.extend(vec![1; bytes]),
            FieldType::Text => self.text(),
            FieldType::Bytes => {
                let bytes = (self.next)(20);
                self.length(bytes);
                self.out.extend(vec![0xfe; bytes]);
            }
            FieldType::List(shape) => {
                let count = self.count();
                (0..count).for_each(|_| self.structure(shape));
            }
            FieldType::TextList => {
                let count = self.count();
                (0..count).for_each(|_| self.text());
            }
            FieldType::FixedList(bytes) => {
                let count = self.count();
                self.out.extend(vec![2; count * bytes]);
            }
            FieldType::Inner(shape) => self.structure(shape),
            FieldType::OptionalInner(shape) => {
                let is_there = (self.next)(2) == 1;
                self.out.push(if is_there { 1 } else { 0xff });
                if is_there {
                    self.structure(shape);
                }
            }
        }
    }

    fn count(&mut self) -> usize {
        let count = (self.next)(4);
        self.length(count);
        count
    }

    fn text(&mut self) {
        let text = match self.text {
            Some(text) => text.to_vec(),
            None => vec![b'x'; (self.next)(5)],
        };
        if self.flexible {
            self.length(text.len());
        } else {
            self.out.put_i16(text.len() as i16);
        }
        self.out.extend(text);
    }

    fn length(&mut self, length: usize) {
        if self.flexible {
            varint::put(&mut self.out, (length + 1) as u64);
        } else {
            self.out.put_i32(length as i32);
        }
    }
}
