//! The records of a batch in memory, for a rewrite that removes some of them.

use std::borrow::Cow;
use std::io::Read as _;

use ottla_model::varint::put_signed;

use super::{ByteSource as _, record_length, varint, varlong};
use crate::batch::{BatchHeader, Compression};
use crate::decompress::{self, OutputLimits, Scratch};

/// The uncompressed records of a batch. Their offsets ascend within those of the batch.
#[derive(Debug)]
pub struct PlainRecords<'a>(Cow<'a, [u8]>);

/// A record with its bytes.
#[derive(Clone, Copy, Debug)]
pub struct WholeRecord<'a> {
    /// The offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// The timestamp relative to the batch's base timestamp.
    pub timestamp_delta: i64,
    /// The key. An empty one is a key.
    pub key: Option<&'a [u8]>,
    /// The value is null. An empty one is a value.
    pub is_tombstone: bool,
    /// The bytes before and after the offset delta, without the length.
    around_offset: [&'a [u8]; 2],
}

impl<'a> PlainRecords<'a> {
    /// `None` when the records are malformed, or decompress to more than `bytes_max`.
    pub fn read(
        header: &BatchHeader,
        body: &'a [u8],
        bytes_max: usize,
        scratch: &mut Scratch,
    ) -> Option<Self> {
        let plain = match header.compression().ok()? {
            Compression::None => Cow::Borrowed(body),
            codec => {
                let (limits, mut plain) =
                    (OutputLimits { bytes_max, ..OutputLimits::full(body.len()) }, Vec::new());
                decompress::plain(codec, body, limits, scratch)
                    .ok()?
                    .read_to_end(&mut plain)
                    .ok()?;
                Cow::Owned(plain)
            }
        };
        let (mut rest, mut last, mut count) = (&plain[..], -1, 0_i64);
        while !rest.is_empty() {
            last = Some(split_record(&mut rest)?.offset_delta).filter(|delta| *delta > last)?;
            count += 1;
        }
        (last <= header.last_offset_delta && count == i64::from(header.record_count))
            .then_some(Self(plain))
    }

    /// The records, in order.
    pub fn iter(&self) -> impl Iterator<Item = WholeRecord<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || split_record(&mut rest))
    }
}

impl WholeRecord<'_> {
    /// Appends the record with another offset delta. All other fields keep their bytes.
    pub fn put(&self, offset_delta: u32, out: &mut Vec<u8>) {
        let [before, after] = self.around_offset;
        let delta_bytes = (u64::from(offset_delta) << 1 | 1).ilog2() / 7 + 1;
        put_signed(out, (before.len() + after.len()) as i64 + i64::from(delta_bytes));
        out.extend_from_slice(before);
        put_signed(out, offset_delta.into());
        out.extend_from_slice(after);
    }
}

fn split_record<'a>(rest: &mut &'a [u8]) -> Option<WholeRecord<'a>> {
    let length = record_length(rest).ok()?;
    let whole = rest.split_off(..length)?;
    let mut fields = whole;
    let _attributes = fields.byte().ok()?;
    let timestamp_delta = varlong(&mut fields).ok()?;
    let before = whole.get(..whole.len() - fields.len())?;
    let offset_delta = varint(&mut fields).ok()?;
    let around_offset = [before, fields];
    let key = match varint(&mut fields).ok()? {
        -1 => None,
        length => Some(fields.split_off(..usize::try_from(length).ok()?)?),
    };
    let is_tombstone = varint(&mut fields).ok()? == -1;
    Some(WholeRecord { offset_delta, timestamp_delta, key, is_tombstone, around_offset })
}
