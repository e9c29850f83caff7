//! Protobuf's wire format, without a schema.

use crate::limits::PAYLOAD_DEPTH_MAX;

/// The reason why bytes are not in the wire format.
pub(super) type WireFault = &'static str;

const TRUNCATED: WireFault = "the data ends within a value";
const END_OF_GROUP: u64 = 4;

/// The way in which a value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WireEncoding {
    Varint = 0,
    Fixed64 = 1,
    Delimited = 2,
    Group = 3,
    Fixed32 = 5,
}

impl WireEncoding {
    pub fn name(self) -> &'static str {
        match self {
            Self::Varint => "a varint",
            Self::Fixed64 => "a 64-bit value",
            Self::Delimited => "a length-delimited value",
            Self::Group => "a group",
            Self::Fixed32 => "a 32-bit value",
        }
    }
}

/// One occurrence of a field.
#[derive(Debug, Clone, Copy)]
pub(super) struct WireEntry<'a> {
    pub number: u32,
    pub encoding: WireEncoding,
    /// The value of a varint or of a number with a fixed size.
    pub bits: u64,
    /// The content of a length-delimited value or of a group.
    pub bytes: &'a [u8],
}

/// Removes the next field from `input`.
pub(super) fn read_entry<'a>(input: &mut &'a [u8]) -> Result<WireEntry<'a>, WireFault> {
    let tag = read_varint(input)?;
    let mut entry = read_flat_value(tag, input)?;
    if entry.encoding == WireEncoding::Group {
        entry.bytes = read_group(entry.number, input)?;
    }
    Ok(entry)
}

/// The fields of `bytes`, up to the first malformed one.
pub(super) fn entries(mut bytes: &[u8]) -> impl Iterator<Item = WireEntry<'_>> {
    std::iter::from_fn(move || read_entry(&mut bytes).ok()).fuse()
}

/// Reads the value after `tag`, but not the content of a group.
fn read_flat_value<'a>(tag: u64, input: &mut &'a [u8]) -> Result<WireEntry<'a>, WireFault> {
    let number = u32::try_from(tag).map_err(|_| "a field number is too large")? >> 3;
    if number == 0 {
        return Err("a field has the number 0");
    }
    let encoding = match tag & 7 {
        0 => WireEncoding::Varint,
        1 => WireEncoding::Fixed64,
        2 => WireEncoding::Delimited,
        3 => WireEncoding::Group,
        END_OF_GROUP => return Err("a group ends that has not begun"),
        5 => WireEncoding::Fixed32,
        _ => return Err("a field has an unknown wire type"),
    };
    let mut entry = WireEntry { number, encoding, bits: 0, bytes: &[] };
    match encoding {
        WireEncoding::Group => {}
        WireEncoding::Delimited => {
            let length = usize::try_from(read_varint(input)?).map_err(|_| TRUNCATED)?;
            entry.bytes = input.split_off(..length).ok_or(TRUNCATED)?;
        }
        _ => entry.bits = read_bits(encoding, input)?,
    }
    Ok(entry)
}

/// Removes a group's content and its end from `input`, and returns the content.
fn read_group<'a>(number: u32, input: &mut &'a [u8]) -> Result<&'a [u8], WireFault> {
    let start = *input;
    let mut open = vec![number];
    loop {
        let content_length = start.len() - input.len();
        let tag = read_varint(input)?;
        if tag & 7 == END_OF_GROUP {
            if open.pop().map(u64::from) != Some(tag >> 3) {
                return Err("a group ends with another number than it began");
            }
            if open.is_empty() {
                return start.get(..content_length).ok_or(TRUNCATED);
            }
            continue;
        }
        let entry = read_flat_value(tag, input)?;
        if entry.encoding == WireEncoding::Group {
            if open.len() >= PAYLOAD_DEPTH_MAX {
                return Err("groups are nested too deeply");
            }
            open.push(entry.number);
        }
    }
}

/// Removes a number without a tag from `input`.
pub(super) fn read_bits(encoding: WireEncoding, input: &mut &[u8]) -> Result<u64, WireFault> {
    let length = match encoding {
        WireEncoding::Fixed32 => 4,
        WireEncoding::Fixed64 => 8,
        _ => return read_varint(input),
    };
    let bytes = input.split_off(..length).ok_or(TRUNCATED)?;
    Ok(bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte)))
}

fn read_varint(input: &mut &[u8]) -> Result<u64, WireFault> {
    let mut value = 0;
    for position in 0..10 {
        let byte = *input.split_off_first().ok_or(TRUNCATED)?;
        value |= u64::from(byte & 0x7f) << (7 * position);
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err("a varint has more than ten bytes")
}

fn write_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends a number without a tag.
pub(super) fn write_bits(out: &mut Vec<u8>, encoding: WireEncoding, bits: u64) {
    match encoding {
        WireEncoding::Fixed32 => out.extend((bits as u32).to_le_bytes()),
        WireEncoding::Fixed64 => out.extend(bits.to_le_bytes()),
        _ => write_varint(out, bits),
    }
}

impl<'a> WireEntry<'a> {
    pub fn of_bits(number: u32, encoding: WireEncoding, bits: u64) -> Self {
        Self { number, encoding, bits, bytes: &[] }
    }

    pub fn of_bytes(number: u32, encoding: WireEncoding, bytes: &'a [u8]) -> Self {
        Self { number, encoding, bits: 0, bytes }
    }

    /// True for zero, false, and empty text.
    pub fn is_default(&self) -> bool {
        self.bits == 0 && self.bytes.is_empty()
    }

    /// Appends the field with its tag.
    pub fn write_to(&self, out: &mut Vec<u8>) {
        let tag = u64::from(self.number) << 3;
        write_varint(out, tag | self.encoding as u64);
        match self.encoding {
            WireEncoding::Delimited => {
                write_varint(out, self.bytes.len() as u64);
                out.extend(self.bytes);
            }
            WireEncoding::Group => {
                out.extend(self.bytes);
                write_varint(out, tag | END_OF_GROUP);
            }
            _ => write_bits(out, self.encoding, self.bits),
        }
    }
}
