//! The position that Ottla stores for a relay ([format](../../../../docs/formats/outbox-position.md)).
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

/// The bytes of the step that may follow a position.
const STEP_BYTES: usize = 6;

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
    /// Covers all rows that are older than the slot.
    pub const EXISTING: Self = Self { lsn: Lsn(0), rows: u64::MAX };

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
    /// A hash of the versions of the catalog rows that publish the table.
    pub publication: u64,
    /// The last transaction that has rewritten the table or a partition as `SET LOGGED` does; 0 for none.
    pub rewritten: u32,
}

/// A committed transaction. A restored database may commit another at the same LSN and with the same id, but later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommitIdentity {
    /// The beginning of its commit record.
    pub lsn: Lsn,
    /// Microseconds since the year 2000.
    pub time_us: u64,
    pub xid: u32,
}

impl CommitIdentity {
    /// Reads the fields in the order of `pgoutput`'s message Begin.
    pub fn read(bytes: &mut &[u8]) -> Result<Self, TryGetError> {
        let lsn = Lsn(bytes.try_get_u64()?);
        Ok(Self { lsn, time_us: bytes.try_get_u64()?, xid: bytes.try_get_u32()? })
    }
}

/// The transactions whose rows are older than the slot: those before `bound`, except the open ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlotSnapshot {
    pub bound: u32,
    /// The oldest first.
    pub open: Vec<u32>,
}

impl SlotSnapshot {
    /// The bound of a stored position. If that is lower, some old rows count as updated ones.
    pub fn stored_bound(&self) -> u32 {
        *self.open.get(STORED_XIDS_MAX).unwrap_or(&self.bound)
    }
}

/// A place among rows that are sorted by a rank: an integer id, or a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RankCursor {
    /// The rank of the last passed row.
    pub rank: i64,
    /// The passed rows of that rank; 0 before the first row.
    pub ties: u64,
    /// A hash of their ids, in their order.
    pub digest: u64,
}

/// The progress through the rows that are older than the slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExistingProgress {
    /// The beginning of the slot.
    pub slot_start: Lsn,
    /// The number of all those rows.
    pub total: u64,
    /// The relayed ones: of those that have their first rank, and of those that an update has given another.
    pub cursors: [RankCursor; 2],
    pub snapshot: SlotSnapshot,
}

/// All that a relay knows of its past. With the mark 0, it is about to create its slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RelayPosition {
    pub mark: CommitMark,
    pub origin: TableOrigin,
    /// The last transaction with a relayed row; zeros before the first.
    pub last_commit: CommitIdentity,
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
        let mut bytes = Vec::with_capacity(71);
        bytes.put_u64(self.mark.lsn.0);
        bytes.put_u64(self.mark.rows);
        bytes.put_u16(LAST_PART);
        bytes.put_u8(VERSION);
        bytes.put_u64(self.origin.system);
        bytes.put_u32(self.origin.timeline);
        bytes.put_u32(self.origin.database);
        bytes.put_u32(self.origin.table);
        bytes.put_u64(self.origin.publication);
        bytes.put_u32(self.origin.rewritten);
        bytes.put_u64(self.last_commit.lsn.0);
        bytes.put_u64(self.last_commit.time_us);
        bytes.put_u32(self.last_commit.xid);
        if let Some(ExistingProgress { slot_start, total, cursors, snapshot }) = &self.existing {
            bytes.put_u64(slot_start.0);
            bytes.put_u64(*total);
            for cursor in cursors {
                bytes.put_i64(cursor.rank);
                bytes.put_u64(cursor.ties);
                bytes.put_u64(cursor.digest);
            }
            bytes.put_u32(snapshot.stored_bound());
            snapshot.open.iter().take(STORED_XIDS_MAX).for_each(|xid| bytes.put_u32(*xid));
        }
        SourcePosition::from_bytes(&bytes).expect("STORED_XIDS_MAX keeps a position short enough")
    }

    /// `None`: no relay of this release has written it.
    pub fn decode(position: &SourcePosition) -> Option<Self> {
        Self::read(split_step(position).0).ok().flatten()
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
            publication: bytes.try_get_u64()?,
            rewritten: bytes.try_get_u32()?,
        };
        let last_commit = CommitIdentity::read(&mut bytes)?;
        let mut position = Self { mark, origin, last_commit, existing: None };
        if mark.lsn == Lsn(0) && mark.rows > 0 {
            let mut existing = ExistingProgress {
                slot_start: Lsn(bytes.try_get_u64()?),
                total: bytes.try_get_u64()?,
                cursors: [read_cursor(&mut bytes)?, read_cursor(&mut bytes)?],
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

fn read_cursor(bytes: &mut &[u8]) -> Result<RankCursor, TryGetError> {
    let rank = bytes.try_get_i64()?;
    Ok(RankCursor { rank, ties: bytes.try_get_u64()?, digest: bytes.try_get_u64()? })
}

/// A position without its step, and that step; 0 for none. Without one, its length is 3 modulo 4.
fn split_step(position: &SourcePosition) -> (&[u8], u64) {
    let bytes = position.as_bytes();
    match bytes.len().checked_sub(STEP_BYTES).filter(|length| length % 4 == 3) {
        Some(length) => (&bytes[..length], (&bytes[length..]).get_uint(STEP_BYTES)),
        None => (bytes, 0),
    }
}

/// The next position that has the same meaning. It lets an append store a part of a dead letter, and complete no row.
pub(crate) fn step_behind(stored: &SourcePosition) -> SourcePosition {
    let (plain, step) = split_step(stored);
    let mut bytes = plain.to_vec();
    bytes.put_uint(step + 1, STEP_BYTES);
    SourcePosition::from_bytes(&bytes).expect("STORED_XIDS_MAX leaves room for a step")
}

/// Whether a position is that of a row, or of the last part of its dead letter.
pub(crate) fn ends_row(position: &SourcePosition) -> bool {
    position.as_bytes()[PART_AT..].starts_with(&LAST_PART.to_be_bytes())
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
                publication: 7,
                rewritten: 2,
            },
            last_commit: CommitIdentity { lsn: Lsn(8), time_us: 9, xid: 1 },
            existing: None,
        }
    }

    fn copying(open: Vec<u32>) -> RelayPosition {
        let snapshot = SlotSnapshot { bound: 999, open };
        let cursors = [RankCursor { rank: -1, ties: 2, digest: 12 }, RankCursor::default()];
        let existing = ExistingProgress { slot_start: Lsn(10), total: 11, cursors, snapshot };
        let mark = CommitMark { lsn: Lsn(0), rows: 1 };
        RelayPosition { mark, existing: Some(existing), ..streaming() }
    }

    #[test]
    fn version_1_keeps_its_bytes() {
        let origin = "ffff010000000000000003000000040000000500000006000000000000000700000002\
                      0000000000000008000000000000000900000001";
        let existing = "000000000000000a000000000000000b\
                        ffffffffffffffff0000000000000002000000000000000c\
                        000000000000000000000000000000000000000000000000000003e70000000d";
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
        assert_eq!(snapshot, SlotSnapshot { bound: 127, open: (100..127).collect() });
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
    fn a_step_raises_a_position_and_keeps_its_meaning() {
        for mut position in [streaming(), copying(vec![]), copying((100..127).collect())] {
            let plain = position.encode();
            let first = step_behind(&plain);
            let second = step_behind(&first);
            assert_eq!(RelayPosition::decode(&second).as_ref(), Some(&position));
            position.mark.rows += 1;
            let all = [plain, first, second, position.encode()];
            assert!(all.is_sorted_by(|earlier, later| earlier < later));
        }
    }

    #[test]
    fn an_lsn_is_written_as_postgresql_writes_it() {
        assert_eq!(Lsn(0x1_0000_00A0).to_string(), "1/A0");
        assert_eq!("1/A0".parse(), Ok(Lsn(0x1_0000_00A0)));
    }
}
