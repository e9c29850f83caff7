//! The check of a command's texts against [`crate::limits`].
//!
//! A command with a text above its limit is refused as a whole. The proposer checks first, so that
//! the command never reaches the log. The state machine checks again, because it must not rely on
//! that. Topic names are not checked here: [`ottla_model::TopicName`] enforces their limit.

use thiserror::Error;

use crate::codec::{ByteReader, DecodeError};
use crate::wire_value::WireValue;

/// A text above its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{what} has {bytes} bytes; at most {max} are allowed")]
pub struct TextTooLong {
    /// The text, by name.
    pub what: &'static str,
    /// Its length in bytes.
    pub bytes: usize,
    /// Its limit in bytes.
    pub max: usize,
}

/// The first text above its limit, if there is one.
pub(super) type TextCheck = Result<(), TextTooLong>;

pub(super) fn check_text(what: &'static str, bytes: usize, max: usize) -> TextCheck {
    if bytes <= max { Ok(()) } else { Err(TextTooLong { what, bytes, max }) }
}

/// Without the name of the text.
impl WireValue for TextTooLong {
    fn put(&self, out: &mut Vec<u8>) {
        (self.bytes, self.max).put(out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let (bytes, max) = WireValue::read(r, what)?;
        Ok(Self { what: "a text of the command", bytes, max })
    }
}
