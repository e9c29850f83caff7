//! The times of the sweep, which outlive the leader and the process that sweeps.

use ottla_model::TimestampMs;

use crate::codec::{ByteReader, Result, put_flag, put_varint, put_zigzag};
use crate::stored_value::{StoredValue, put_value};

/// Since when condemned objects wait for their deletion, and how large the bucket was when the hour
/// began.
///
/// `list of (before zigzag · at zigzag) · has an hour u8: 0 or 1 · [began zigzag · bytes varint]`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SweepEntry {
    /// Ascending in both times.
    pub confirmed: Vec<Confirmation>,
    /// The last hour in which objects were deleted.
    pub hour: Option<SweepHour>,
}

/// Objects that were condemned before a time wait since another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// The objects were condemned before this replicated time.
    pub before: TimestampMs,
    /// Their delay counts from this replicated time.
    pub at: TimestampMs,
}

/// The bytes of all objects before the first delete of an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SweepHour {
    /// The replicated time of that delete.
    pub began: TimestampMs,
    /// The bytes.
    pub bytes: u64,
}

/// The fewest bytes of a confirmation, for [`ByteReader::count`].
const CONFIRMATION_BYTES_MIN: usize = 2;

impl SweepEntry {
    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for SweepEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.confirmed.len() as u64);
        for Confirmation { before, at } in &self.confirmed {
            put_zigzag(out, before.0);
            put_zigzag(out, at.0);
        }
        put_flag(out, self.hour.is_some());
        if let Some(SweepHour { began, bytes }) = self.hour {
            put_zigzag(out, began.0);
            put_varint(out, bytes);
        }
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let count = r.count(CONFIRMATION_BYTES_MIN, "confirmations")?;
        let mut confirmed = Vec::new();
        for _ in 0..count {
            let before = TimestampMs(r.zigzag("confirmed time")?);
            confirmed.push(Confirmation { before, at: TimestampMs(r.zigzag("begin of a delay")?) });
        }
        let hour = match r.flag("hour of the sweep")? {
            false => None,
            true => {
                let began = TimestampMs(r.zigzag("begin of an hour")?);
                Some(SweepHour { began, bytes: r.varint("bytes of all objects")? })
            }
        };
        Ok(Self { confirmed, hour })
    }
}
