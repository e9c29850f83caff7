//! The positions of a source.

use std::fmt;
use std::str::FromStr;

use crate::limits::POSITION_BYTES_MAX;

/// The place of a record in its source: 1 to 256 bytes, which are compared as in a dictionary.
///
/// A number is its eight bytes, the highest first, and a pair is two numbers. Their texts are `7` and `7:2`. The text of
/// other bytes is `0x` and their hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SourcePosition(Box<[u8]>);

impl SourcePosition {
    /// A number, such as a line or an offset.
    pub fn number(number: u64) -> Self {
        Self(number.to_be_bytes().into())
    }

    /// A pair, such as a commit and a row in it. The first number decides.
    pub fn pair(first: u64, second: u64) -> Self {
        let both = u128::from(first) << 64 | u128::from(second);
        Self(both.to_be_bytes().into())
    }

    /// Any bytes. `None` unless there are 1 to 256.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        (1..=POSITION_BYTES_MAX).contains(&bytes.len()).then(|| Self(bytes.into()))
    }

    /// The number, if it has eight bytes.
    pub fn as_number(&self) -> Option<u64> {
        self.as_bytes().try_into().ok().map(u64::from_be_bytes)
    }

    /// The pair, if it has sixteen bytes.
    pub fn as_pair(&self) -> Option<(u64, u64)> {
        let both = u128::from_be_bytes(self.as_bytes().try_into().ok()?);
        Some(((both >> 64) as u64, both as u64))
    }

    /// Its bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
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
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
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
        for text in ["0", "18446744073709551615", "7:2", "0x00ff10"] {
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
