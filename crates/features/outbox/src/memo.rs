//! The facts that a relay remembers beside its position ([format](../../../../docs/formats/outbox-position.md#the-memo)).
//!
//! They follow the report in the source's note, so a release that does not know them can still continue the position.
//! A relay that finds no memo begins one.

use serde::{Deserialize, Serialize};

use crate::limits::STORED_PARTITIONS_MAX;
use crate::options::RelayOptions;

/// Ends a note that has a memo. The last byte is the version.
const MAGIC: &[u8] = b"ottla-relay\x01";

/// The relay's own flags, and the table as its last inspection has found it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RelayMemo {
    pub slot: String,
    /// The hash of `--topic`.
    pub topic: u64,
    /// All transactions before this one had ended at that inspection.
    pub horizon: u32,
    /// The newest first.
    pub partitions: Vec<KnownPartition>,
}

/// A partition's OID, the transaction that has attached it, and the low half of its count of inserts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownPartition(pub u32, pub u32, pub u32);

impl RelayMemo {
    pub fn new(options: &RelayOptions, horizon: u32, partitions: Vec<KnownPartition>) -> Self {
        Self { slot: options.slot(), topic: options.topic.digest(), horizon, partitions }
    }

    /// The bytes that follow the report.
    pub fn encode(&self) -> Vec<u8> {
        let partitions = self.partitions.iter().take(STORED_PARTITIONS_MAX).copied().collect();
        let stored = Self { slot: self.slot.clone(), partitions, ..*self };
        let json = serde_json::to_vec(&stored).expect("texts and numbers are JSON");
        [&json[..], &(json.len() as u16).to_be_bytes(), MAGIC].concat()
    }

    /// The memo at the end of a note, if it has one.
    pub fn decode(note: &[u8]) -> Option<Self> {
        let (before, length) = note.strip_suffix(MAGIC)?.split_last_chunk::<2>()?;
        let start = before.len().checked_sub(u16::from_be_bytes(*length).into())?;
        serde_json::from_slice(&before[start..]).ok()
    }
}

#[cfg(test)]
mod tests {
    use ottla_library::owned::WorkerReport;

    use super::*;

    #[test]
    fn version_1_keeps_its_bytes_and_leaves_the_report_readable() {
        let golden = b"{\"slot\":\"s\",\"topic\":1,\"horizon\":2,\"partitions\":[[3,4,5]]}\0\x39ottla-relay\x01";
        let partitions = vec![KnownPartition(3, 4, 5)];
        let memo = RelayMemo { slot: "s".to_owned(), topic: 1, horizon: 2, partitions };
        assert_eq!(memo.encode(), golden);
        let note = [&WorkerReport::default().encode()[..], golden].concat();
        assert_eq!(RelayMemo::decode(&note), Some(memo));
        assert_eq!(WorkerReport::decode(&note), Some(WorkerReport::default()));
        assert!((0..note.len()).all(|length| RelayMemo::decode(&note[..length]).is_none()));
    }

    #[test]
    fn the_longest_memo_fits_into_a_note_beside_the_longest_report() {
        let partitions = vec![KnownPartition(u32::MAX, u32::MAX, u32::MAX); 1_000];
        let memo =
            RelayMemo { slot: "s".repeat(63), topic: u64::MAX, horizon: u32::MAX, partitions };
        assert!(memo.encode().len() + 2 * WorkerReport::FAILURE_BYTES_MAX < 8 << 10);
    }
}
