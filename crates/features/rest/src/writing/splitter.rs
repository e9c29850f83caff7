//! Finds the objects in a stream of concatenated JSON, by their brackets and strings alone.
//!
//! A fault costs one object. Text between objects is one fault, up to the next `{`. A line break ends an object whose
//! string is open, because no string has one. A line that begins with `{` ends an open object that can have no value there.

use bytes::{Buf as _, Bytes};

/// One object of a stream, or the reason why it is none.
pub type SplitObject = Result<Bytes, SplitFault>;

/// A part of a stream that is no object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SplitFault {
    NoObject,
    TooLong,
    Unfinished,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SplitState {
    BetweenObjects,
    InStrayText,
    InObject,
    InString,
    AfterBackslash,
}

/// The position in a stream.
pub struct ObjectSplitter {
    bytes_max: usize,
    state: SplitState,
    /// The open braces.
    depth: usize,
    /// The present object, as far as earlier chunks had it. Empty once it is too long.
    begun: Vec<u8>,
    is_too_long: bool,
    /// The last byte outside of strings.
    previous: u8,
    /// Whether a value can follow the last such byte that is no white space.
    allows_value: bool,
}

impl ObjectSplitter {
    /// The start of a stream whose objects have at most `bytes_max`.
    pub fn new(bytes_max: usize) -> Self {
        let state = SplitState::BetweenObjects;
        Self {
            bytes_max,
            state,
            depth: 0,
            begun: Vec::new(),
            is_too_long: false,
            previous: 0,
            allows_value: false,
        }
    }

    /// The memory of the object that is not complete yet.
    pub fn held_bytes(&self) -> usize {
        self.begun.len()
    }

    /// Removes bytes from a chunk up to the end of the next object. `None`: the chunk is used up.
    pub fn next_object(&mut self, chunk: &mut Bytes) -> Option<SplitObject> {
        while matches!(self.state, SplitState::BetweenObjects | SplitState::InStrayText) {
            match *chunk.first()? {
                b'{' => self.state = SplitState::InObject,
                byte if byte.is_ascii_whitespace() || self.state == SplitState::InStrayText => {
                    chunk.advance(1);
                }
                _ => {
                    self.state = SplitState::InStrayText;
                    return Some(Err(SplitFault::NoObject));
                }
            }
        }
        let length = self.scan(chunk);
        let piece = chunk.split_to(length.unwrap_or(chunk.len()));
        self.is_too_long |= self.begun.len() + piece.len() > self.bytes_max;
        if self.is_too_long {
            self.begun = Vec::new();
            return length.map(|_| {
                self.is_too_long = false;
                Err(SplitFault::TooLong)
            });
        }
        if length.is_some() && self.begun.is_empty() {
            return Some(Ok(piece));
        }
        self.begun.extend_from_slice(&piece);
        length.map(|_| Ok(std::mem::take(&mut self.begun).into()))
    }

    /// The fault of a stream that ends here, if it has one.
    pub fn finish(&self) -> Option<SplitFault> {
        let is_complete =
            matches!(self.state, SplitState::BetweenObjects | SplitState::InStrayText);
        (!is_complete).then_some(SplitFault::Unfinished)
    }

    /// The number of bytes up to the end of the present object, if it ends among them.
    fn scan(&mut self, bytes: &[u8]) -> Option<usize> {
        for (place, byte) in bytes.iter().enumerate() {
            match (self.state, byte) {
                (SplitState::InString, b'"') => self.state = SplitState::InObject,
                (SplitState::InString, b'\\') => self.state = SplitState::AfterBackslash,
                (SplitState::InString | SplitState::AfterBackslash, b'\n') => self.depth = 0,
                (SplitState::InString, _) => continue,
                (SplitState::AfterBackslash, _) => self.state = SplitState::InString,
                (_, b'"') => self.state = SplitState::InString,
                (_, b'{') if self.depth > 0 && self.previous == b'\n' && !self.allows_value => {
                    self.depth = 0;
                    self.state = SplitState::BetweenObjects;
                    return Some(place);
                }
                (_, b'{') => self.depth += 1,
                (_, b'}') => self.depth -= 1,
                _ => {}
            }
            self.previous = *byte;
            if !byte.is_ascii_whitespace() {
                self.allows_value = matches!(byte, b':' | b',' | b'[');
            }
            if self.depth == 0 {
                self.state = SplitState::BetweenObjects;
                return Some(place + 1);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_costs_one_object_wherever_the_chunks_end() {
        let stream = "{\"a\":\"}\\\"\"} oops, 1 {\"b\":{}}\n{\"open\n{\"c\":\n{}\n{\"long\":\"0123456789\"}{}{\"end\":";
        let expected = [
            Ok(Bytes::from("{\"a\":\"}\\\"\"}")),
            Err(SplitFault::NoObject),
            Ok(Bytes::from("{\"b\":{}}")),
            Ok(Bytes::from("{\"open\n")),
            Ok(Bytes::from("{\"c\":\n{}\n")),
            Err(SplitFault::TooLong),
            Ok(Bytes::from("{}")),
        ];
        for length in 1..=stream.len() {
            let mut splitter = ObjectSplitter::new(16);
            let mut found = Vec::new();
            for chunk in stream.as_bytes().chunks(length) {
                let mut chunk = Bytes::copy_from_slice(chunk);
                found.extend(std::iter::from_fn(|| splitter.next_object(&mut chunk)));
                assert!(chunk.is_empty() && splitter.held_bytes() <= 16);
            }
            assert_eq!(found, expected, "{length}");
            assert_eq!(splitter.finish(), Some(SplitFault::Unfinished));
        }
    }
}
