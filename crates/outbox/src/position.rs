//! The position that Ottla stores for a relay ([format](../../../docs/formats/outbox-position.md)).
//!
//! Its first bytes order the rows. The others say which database they come from.

use std::fmt;
use std::str::FromStr;

use bytes::{Buf, BufMut, TryGetError};
use ottla_library::SourcePosition;

use crate::limits::STORED_XIDS_MAX;

const VERSION: u8 = 1;

/// The part number of a whole record, and of the last part of a dead letter.
const LAST_PART: u16 = u16::MAX;

/// The offset of the part number.
const PART_AT: usize = 16;

/// A place in the WAL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize)]
pub(crate) struct Lsn(pub u64);

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl FromStr for Lsn {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (high, low) = text.split_once('/').ok_or(())?;
        let half = |digits| u32::from_str_radix(digits, 16).map(u64::from).map_err(drop);
        Ok(Self(half(high)? << 32 | half(low)?))
    }
}

/// Covers all transactions that commit before `lsn`, and the first `rows` rows of the one that commits there.
///
/// While `lsn` is 0, `rows` counts the rows that are older than the slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CommitMark {
    pub lsn: Lsn,
    pub rows: u64,
}

impl CommitMark {
    pub fn before(lsn: Lsn) -> Self {
        Self { lsn, rows: 0 }
    }
}

/// The identity of a relayed table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableOrigin {
    /// The system identifier, which `initdb` draws.
    pub system: u64,
    pub timeline: u32,
    /// The OID of the database.
    pub database: u32,
    /// The OID of the table.
    pub table: u32,
    /// The OID of the table's entry in the publication, or that of a publication without such entries.
    pub membership: u32,
    /// The start of the server process, in microseconds since 1970. Its files cannot be replaced without a new one.
    pub started_us: u64,
}

/// The transactions whose rows are older than the slot: those before `bound`, except the open ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlotSnapshot {
    pub bound: u32,
    /// The oldest first.
    pub open: Vec<u32>,
}

/// The progress through the rows that are older than the slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExistingProgress {
    /// The beginning of the slot.
    pub slot_start: Lsn,
    /// The number of all those rows.
    pub total: u64,
    /// A hash of the ids of the relayed ones, in their order.
    pub digest: u64,
    pub snapshot: SlotSnapshot,
}

/// All that a relay knows of its past. With the mark 0, it is about to create its slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RelayPosition {
    pub mark: CommitMark,
    pub origin: TableOrigin,
    /// The commit of the last transaction with a relayed row; 0 before the first.
    pub last_commit: Lsn,
    pub existing: Option<ExistingProgress>,
}

impl RelayPosition {
    pub fn is_before_slot(&self) -> bool {
        self.mark == CommitMark::default()
    }

    /// The place from which the slot must still have the WAL.
    pub fn needed_lsn(&self) -> Lsn {
        self.existing.as_ref().map_or(self.mark.lsn, |existing| existing.slot_start)
    }

    pub fn encode(&self) -> SourcePosition {
        let mut bytes = Vec::with_capacity(64);
        bytes.put_u64(self.mark.lsn.0);
        bytes.put_u64(self.mark.rows);
        bytes.put_u16(LAST_PART);
        bytes.put_u8(VERSION);
        bytes.put_u64(self.origin.system);
        bytes.put_u32(self.origin.timeline);
        bytes.put_u32(self.origin.database);
        bytes.put_u32(self.origin.table);
        bytes.put_u32(self.origin.membership);
        bytes.put_u64(self.origin.started_us);
        bytes.put_u64(self.last_commit.0);
        if let Some(ExistingProgress { slot_start, total, digest, snapshot }) = &self.existing {
            bytes.put_u64(slot_start.0);
            bytes.put_u64(*total);
            bytes.put_u64(*digest);
            // A lower bound takes some old rows for new ones. That is noticed by their number, and deletes too little.
            bytes.put_u32(*snapshot.open.get(STORED_XIDS_MAX).unwrap_or(&snapshot.bound));
            snapshot.open.iter().take(STORED_XIDS_MAX).for_each(|xid| bytes.put_u32(*xid));
        }
        SourcePosition::from_bytes(&bytes).expect("STORED_XIDS_MAX keeps a position short enough")
    }

    /// `None`: no relay of this release has written it.
    pub fn decode(position: &SourcePosition) -> Option<Self> {
        Self::read(position.as_bytes()).ok().flatten()
    }

    fn read(mut bytes: &[u8]) -> Result<Option<Self>, TryGetError> {
        let mark = CommitMark { lsn: Lsn(bytes.try_get_u64()?), rows: bytes.try_get_u64()? };
        if bytes.try_get_u16()? != LAST_PART || bytes.try_get_u8()? != VERSION {
            return Ok(None);
        }
        let origin = TableOrigin {
            system: bytes.try_get_u64()?,
            timeline: bytes.try_get_u32()?,
            database: bytes.try_get_u32()?,
            table: bytes.try_get_u32()?,
            membership: bytes.try_get_u32()?,
            started_us: bytes.try_get_u64()?,
        };
        let last_commit = Lsn(bytes.try_get_u64()?);
        let mut position = Self { mark, origin, last_commit, existing: None };
        if mark.lsn == Lsn(0) && mark.rows > 0 {
            let mut existing = ExistingProgress {
                slot_start: Lsn(bytes.try_get_u64()?),
                total: bytes.try_get_u64()?,
                digest: bytes.try_get_u64()?,
                snapshot: SlotSnapshot { bound: bytes.try_get_u32()?, open: Vec::new() },
            };
            while bytes.has_remaining() {
                existing.snapshot.open.push(bytes.try_get_u32()?);
            }
            position.existing = Some(existing);
        }
        Ok(bytes.is_empty().then_some(position))
    }
}

/// The position of a part of a dead letter other than its last. It lies just before that of the whole.
pub(crate) fn position_of_part(whole: &SourcePosition, part: u16) -> SourcePosition {
    assert!(part < LAST_PART, "a value of PostgreSQL has fewer parts");
    let bytes = [&whole.as_bytes()[..PART_AT], &part.to_be_bytes()].concat();
    SourcePosition::from_bytes(&bytes).expect("it is shorter than the whole")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn streaming() -> RelayPosition {
        RelayPosition {
            mark: CommitMark { lsn: Lsn(0x1_0000_00A0), rows: 2 },
            origin: TableOrigin {
                system: 3,
                timeline: 4,
                database: 5,
                table: 6,
                membership: 7,
                started_us: 8,
            },
            last_commit: Lsn(9),
            existing: None,
        }
    }

    fn copying(open: Vec<u32>) -> RelayPosition {
        let snapshot = SlotSnapshot { bound: 999, open };
        let existing = ExistingProgress { slot_start: Lsn(10), total: 11, digest: 12, snapshot };
        let mark = CommitMark { lsn: Lsn(0), rows: 1 };
        RelayPosition { mark, existing: Some(existing), ..streaming() }
    }

    #[test]
    fn version_1_keeps_its_bytes() {
        let origin = "ffff01000000000000000300000004000000050000000600000007\
                      00000000000000080000000000000009";
        let existing = "000000000000000a000000000000000b000000000000000c000003e70000000d";
        for (position, golden) in [
            (streaming(), format!("00000001000000a00000000000000002{origin}")),
            (copying(vec![13]), format!("00000000000000000000000000000001{origin}{existing}")),
        ] {
            let encoded = position.encode();
            let hex: String = encoded.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, golden);
            assert_eq!(RelayPosition::decode(&encoded), Some(position));
        }
    }

    #[test]
    fn the_position_of_another_writer_is_refused() {
        let whole = streaming().encode();
        for length in 1..whole.as_bytes().len() {
            let cut = SourcePosition::from_bytes(&whole.as_bytes()[..length]).unwrap();
            assert_eq!(RelayPosition::decode(&cut), None);
        }
    }

    #[test]
    fn too_many_open_transactions_lower_the_bound() {
        let stored = RelayPosition::decode(&copying((100..300).collect()).encode()).unwrap();
        let snapshot = stored.existing.unwrap().snapshot;
        assert_eq!(snapshot, SlotSnapshot { bound: 140, open: (100..140).collect() });
    }

    #[test]
    fn parts_lie_between_a_row_and_its_predecessor() {
        let mut previous = streaming();
        previous.mark.rows -= 1;
        let whole = streaming().encode();
        let parts = [0, 1, 4_096].map(|part| position_of_part(&whole, part));
        let all = [&[previous.encode()][..], &parts, &[whole]].concat();
        assert!(all.is_sorted_by(|earlier, later| earlier < later));
    }

    #[test]
    fn an_lsn_is_written_as_postgresql_writes_it() {
        assert_eq!(Lsn(0x1_0000_00A0).to_string(), "1/A0");
        assert_eq!("1/A0".parse(), Ok(Lsn(0x1_0000_00A0)));
    }
}
