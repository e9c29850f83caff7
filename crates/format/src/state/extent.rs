//! An extent: contiguous record batches of one partition, and the place of their bytes.

use std::sync::Arc;

use ottla_model::{BytePosition, ExtentFlags, ObjectId, Offset, TimestampMs};

use crate::codec::{ByteReader, DecodeError, Result, put_bytes, put_varint, put_zigzag};
use crate::command::ListedExtent;
use crate::feature_level::{FeatureLevel, LONG_INLINE_FROM};
use crate::staged::StagedBatch;
use crate::stored_value::{StoredValue, put_value};
use crate::wire_value::WireValue;

/// The most bytes of an extent by value in version 1: the Java client's default `batch.size`.
pub const EXTENT_INLINE_BYTES_MAX: usize = 16 << 10;

/// The same in version 2: Kafka's default `max.message.bytes`.
pub const LONG_INLINE_BYTES_MAX: usize = (1 << 20) + 12;

/// The most bytes of an extent by value at a feature level.
pub fn inline_length_max(level: FeatureLevel) -> usize {
    if level >= LONG_INLINE_FROM { LONG_INLINE_BYTES_MAX } else { EXTENT_INLINE_BYTES_MAX }
}

/// The memory of an inline extent besides its bytes. Every bound on inline bytes counts it.
pub const EXTENT_INLINE_OVERHEAD_BYTES: usize = 128;

/// An extent in the state.
///
/// `base offset zigzag · last less base varint · max timestamp zigzag · flags u8, with 0x80 for
/// inline · of an object: object varint, position varint, length varint · inline: bytes`
///
/// The flag [`ExtentFlags::INDEXED`] needs version 3. A staged extent needs version 4. It is like an inline one without any
/// bytes, followed by `author · flush varint · index varint · entry varint · length varint · checksum varint`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtentEntry {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record, less that of its first.
    pub last_offset_delta: u32,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// The place of its bytes.
    pub location: ExtentLocation,
}

/// The place of an extent's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtentLocation {
    /// By reference: a range of an object.
    Object {
        /// The object.
        object: ObjectId,
        /// First byte in the object.
        position: BytePosition,
        /// Length in bytes.
        length: u32,
    },
    /// By value: at least one byte, and at most [`LONG_INLINE_BYTES_MAX`].
    Inline(Arc<[u8]>),
    /// By reference: one batch in the journals of two controllers.
    Staged(Arc<StagedBatch>),
}

/// A controller keeps tens of millions of extents in memory. Therefore offsets and lengths within
/// an extent have only 32 bits, and longer data becomes several extents.
const _: () = assert!(size_of::<ExtentEntry>() <= 48);

/// The fewest bytes of an extent.
pub(super) const EXTENT_BYTES_MIN: usize = 6;

/// Marks an extent by value, among its flags: a separate byte would cost all of the tens of
/// millions of extents.
const INLINE: u8 = 0x80;
const _: () = assert!(ExtentFlags::from_bits(INLINE).is_none(), "no flag may have this bit");

/// The first version with [`ExtentLocation::Staged`].
const STAGED_VERSION: u8 = 4;

impl ExtentEntry {
    /// Offset of its last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset.plus(i64::from(self.last_offset_delta))
    }

    /// Whether this offset lies in it.
    pub fn holds(&self, offset: Offset) -> bool {
        self.base_offset <= offset && offset <= self.last_offset()
    }

    /// Length in bytes.
    pub fn length(&self) -> u64 {
        match &self.location {
            ExtentLocation::Object { length, .. } => u64::from(*length),
            ExtentLocation::Inline(bytes) => bytes.len() as u64,
            ExtentLocation::Staged(batch) => u64::from(batch.length),
        }
    }

    /// Whether it holds its bytes by value.
    pub fn is_inline(&self) -> bool {
        matches!(self.location, ExtentLocation::Inline(_))
    }

    /// Its batch, if that is staged.
    pub fn staged(&self) -> Option<&Arc<StagedBatch>> {
        match &self.location {
            ExtentLocation::Staged(batch) => Some(batch),
            ExtentLocation::Object { .. } | ExtentLocation::Inline(_) => None,
        }
    }

    /// The object with its bytes; `None` when it is inline or staged.
    pub fn object(&self) -> Option<ObjectId> {
        match self.location {
            ExtentLocation::Object { object, .. } => Some(object),
            ExtentLocation::Inline(_) | ExtentLocation::Staged(_) => None,
        }
    }

    /// Whether it stands for the extents that an index object lists.
    pub fn is_indexed(&self) -> bool {
        self.flags.contains(ExtentFlags::INDEXED)
    }

    /// The number of bytes that it holds by value.
    pub fn inline_bytes(&self) -> u64 {
        match &self.location {
            ExtentLocation::Object { .. } | ExtentLocation::Staged(_) => 0,
            ExtentLocation::Inline(bytes) => bytes.len() as u64,
        }
    }

    /// Appends the entry's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl From<&ListedExtent> for ExtentEntry {
    fn from(listed: &ListedExtent) -> Self {
        let ListedExtent {
            base_offset,
            last_offset_delta,
            max_timestamp,
            flags,
            object,
            position,
            length,
        } = *listed;
        let location = ExtentLocation::Object { object, position, length };
        Self { base_offset, last_offset_delta, max_timestamp, flags, location }
    }
}

impl StoredValue for ExtentEntry {
    fn version(&self) -> u8 {
        if self.staged().is_some() {
            return STAGED_VERSION;
        }
        if self.is_indexed() {
            return 3;
        }
        1 + u8::from(self.inline_bytes() > EXTENT_INLINE_BYTES_MAX as u64)
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_zigzag(out, self.base_offset.0);
        put_varint(out, u64::from(self.last_offset_delta));
        put_zigzag(out, self.max_timestamp.0);
        match &self.location {
            ExtentLocation::Object { object, position, length } => {
                out.push(self.flags.bits());
                put_varint(out, object.0);
                put_varint(out, position.0);
                put_varint(out, u64::from(*length));
            }
            ExtentLocation::Inline(bytes) => {
                out.push(self.flags.bits() | INLINE);
                put_bytes(out, bytes);
            }
            ExtentLocation::Staged(batch) => {
                out.push(self.flags.bits() | INLINE);
                put_bytes(out, &[]);
                batch.put(out);
            }
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let base_offset = Offset(r.zigzag("extent base offset")?);
        let last_offset_delta = r.narrow("extent last offset")?;
        if base_offset.0.checked_add(i64::from(last_offset_delta)).is_none() {
            return Err(invalid("extent last offset", last_offset_delta));
        }
        let max_timestamp = TimestampMs(r.zigzag("extent max timestamp")?);
        let bits = r.u8("extent flags")?;
        let may_be_indexed = version >= 3 && bits & INLINE == 0;
        let known = ExtentFlags::from_bits(bits & !INLINE)
            .filter(|flags| may_be_indexed || !flags.contains(ExtentFlags::INDEXED));
        let flags = known.ok_or_else(|| invalid("extent flags", bits))?;
        let location = if bits & INLINE == 0 { read_range(r)? } else { read_inline(version, r)? };
        Ok(Self { base_offset, last_offset_delta, max_timestamp, flags, location })
    }
}

fn read_range(r: &mut ByteReader<'_>) -> Result<ExtentLocation> {
    Ok(ExtentLocation::Object {
        object: ObjectId(r.varint("extent object")?),
        position: BytePosition(r.varint("extent position")?),
        length: r.narrow("extent length")?,
    })
}

fn read_inline(version: u8, r: &mut ByteReader<'_>) -> Result<ExtentLocation> {
    let length_max = if version == 1 { EXTENT_INLINE_BYTES_MAX } else { LONG_INLINE_BYTES_MAX };
    let bytes = r.bytes("extent bytes")?;
    if bytes.is_empty() && version >= STAGED_VERSION {
        return WireValue::read(r, "staged batch").map(ExtentLocation::Staged);
    }
    if bytes.is_empty() || bytes.len() > length_max {
        return Err(invalid("number of an extent's inline bytes", bytes.len() as u64));
    }
    Ok(ExtentLocation::Inline(Arc::from(bytes)))
}

fn invalid(what: &'static str, value: impl Into<i128>) -> DecodeError {
    DecodeError::Invalid { what, value: value.into() }
}
