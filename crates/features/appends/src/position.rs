//! The positions of a source.

use std::fmt;
use std::str::FromStr;

use crate::limits::POSITION_BYTES_MAX;

/// The kinds of positions. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum PositionKind {
    Number = 1,
    Pair = 2,
    Bytes = 3,
}

/// The place of a record in its source: a number, a pair of numbers, or 1 to 256 bytes. A source has one of these kinds.
///
/// Bytes are compared as in a dictionary. The texts are `7`, `7:2`, and `0x` with hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourcePosition {
    kind: PositionKind,
    bytes: Box<[u8]>,
}

impl SourcePosition {
    /// A number, such as a line or an offset.
    pub fn number(number: u64) -> Self {
        Self { kind: PositionKind::Number, bytes: number.to_be_bytes().into() }
    }

    /// A pair, such as a commit and a row in it. The first number decides.
    pub fn pair(first: u64, second: u64) -> Self {
        let both = u128::from(first) << 64 | u128::from(second);
        Self { kind: PositionKind::Pair, bytes: both.to_be_bytes().into() }
    }

    /// Any bytes. `None` unless there are 1 to 256.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let fits = (1..=POSITION_BYTES_MAX).contains(&bytes.len());
        fits.then(|| Self { kind: PositionKind::Bytes, bytes: bytes.into() })
    }

    /// The number, if it is one.
    pub fn as_number(&self) -> Option<u64> {
        let bytes = self.as_bytes().try_into().ok()?;
        (self.kind == PositionKind::Number).then(|| u64::from_be_bytes(bytes))
    }

    /// The pair, if it is one.
    pub fn as_pair(&self) -> Option<(u64, u64)> {
        let both = u128::from_be_bytes(self.as_bytes().try_into().ok()?);
        (self.kind == PositionKind::Pair).then_some(((both >> 64) as u64, both as u64))
    }

    /// Its bytes. A number has eight, the highest first, and a pair has two numbers.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn kind(&self) -> PositionKind {
        self.kind
    }

    /// The position with this stored kind and these bytes, if they fit each other.
    pub(crate) fn of_stored(kind: u8, bytes: &[u8]) -> Option<Self> {
        let kind = match (kind, bytes.len()) {
            (1, 8) => PositionKind::Number,
            (2, 16) => PositionKind::Pair,
            (3, 1..=POSITION_BYTES_MAX) => PositionKind::Bytes,
            _ => return None,
        };
        Some(Self { kind, bytes: bytes.into() })
    }

    /// Its kind and its text, for errors.
    pub(crate) fn described(&self) -> String {
        match self.kind {
            PositionKind::Number => format!("the number {self}"),
            PositionKind::Pair => format!("the pair {self}"),
            PositionKind::Bytes => format!("the bytes {self}"),
        }
    }
}

impl From<u64> for SourcePosition {
    fn from(number: u64) -> Self {
        Self::number(number)
    }
}

impl From<(u64, u64)> for SourcePosition {
    fn from((first, second): (u64, u64)) -> Self {
        Self::pair(first, second)
    }
}

impl fmt::Display for SourcePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(number) = self.as_number() {
            return write!(f, "{number}");
        }
        if let Some((first, second)) = self.as_pair() {
            return write!(f, "{first}:{second}");
        }
        f.write_str("0x")?;
        self.bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for SourcePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for SourcePosition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text).ok_or(
            "a position is a number from 0 to 2^64 - 1, a pair such as 7:2, or 0x and up to 256 bytes",
        )
    }
}

fn parse(text: &str) -> Option<SourcePosition> {
    if let Some(digits) = text.strip_prefix("0x") {
        let byte_of = |digits: &[u8]| {
            let high = char::from(digits[0]).to_digit(16)?;
            let low = char::from(*digits.get(1)?).to_digit(16)?;
            Some((high << 4 | low) as u8)
        };
        let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte_of).collect();
        return SourcePosition::from_bytes(&bytes?);
    }
    Some(match text.split_once(':') {
        Some((first, second)) => SourcePosition::pair(first.parse().ok()?, second.parse().ok()?),
        None => SourcePosition::number(text.parse().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_sort_as_their_numbers() {
        let numbers = [0, 255, 256, 1 << 53, u64::MAX].map(SourcePosition::number);
        assert!(numbers.is_sorted());
        let pairs = [(1, u64::MAX), (2, 0), (2, 256), (256, 0)].map(SourcePosition::from);
        assert!(pairs.is_sorted());
        assert_eq!(pairs[0].as_pair(), Some((1, u64::MAX)));
        assert_eq!(pairs[0].as_number(), None);
    }

    #[test]
    fn a_text_gives_its_position_back() {
        let like_number = "0x6162636465666768";
        let like_pair = "0x61626364656667686162636465666768";
        for text in ["0", "18446744073709551615", "7:2", "0x00ff10", like_number, like_pair] {
            assert_eq!(text.parse::<SourcePosition>().unwrap().to_string(), text);
        }
        let too_long = format!("0x{}", "00".repeat(POSITION_BYTES_MAX + 1));
        for text in
            ["", "-1", "1.5", "18446744073709551616", "1:2:3", "0x", "0x1", "0xé", &too_long]
        {
            assert!(text.parse::<SourcePosition>().is_err(), "{text}");
        }
    }
}
