//! The comparison of records on both sides.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;
use ottla_model::Offset;
use ottla_wire::batch::BATCH_HEADER_BYTES;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{AbortedProducers, PlainBatch, end_of, marker_commits};

use crate::limits::VERIFY_PLAIN_BYTES;
use crate::source::whole_batches;

/// All that a consumer sees at one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetContent {
    Record { timestamp: i64, hash: u64, is_aborted: bool },
    Marker { commits: bool },
}

/// The records and markers of some batches.
#[derive(Debug, Default)]
pub struct ComparedRecords {
    pub by_offset: BTreeMap<Offset, OffsetContent>,
    /// The offset behind the last batch; `None` without one.
    pub end: Option<Offset>,
}

impl ComparedRecords {
    /// Decodes the first batches, at least one. `aborted` has the aborted transactions of their response.
    pub fn of(batches: &Bytes, aborted: Vec<(i64, i64)>) -> Result<Self, String> {
        let mut decoded = Self::default();
        let mut aborted = AbortedProducers::new(aborted);
        let mut scratch = Scratch::default();
        let mut plain_bytes = 0;
        for batch in whole_batches(batches) {
            let (header, bytes) = batch?;
            let is_aborted = aborted.is_aborted(&header);
            if let Some(commits) = marker_commits(&header, &bytes[BATCH_HEADER_BYTES..]) {
                decoded
                    .by_offset
                    .insert(Offset(header.base_offset), OffsetContent::Marker { commits });
            }
            let plain = PlainBatch::new(&bytes, &mut scratch).map_err(|error| error.to_string())?;
            for record in plain.records() {
                let record = record.ok_or("a record is malformed")?;
                let mut hasher = DefaultHasher::new();
                (record.key, record.value, &record.headers).hash(&mut hasher);
                let content = OffsetContent::Record {
                    timestamp: record.timestamp,
                    hash: hasher.finish(),
                    is_aborted,
                };
                decoded.by_offset.insert(Offset(record.offset), content);
            }
            decoded.end = Some(Offset(end_of(&header)));
            plain_bytes += plain.plain_bytes();
            if plain_bytes >= VERIFY_PLAIN_BYTES {
                break;
            }
        }
        Ok(decoded)
    }

    /// Whether both have something at one offset, and it differs. Key compaction explains an absence.
    pub fn contradicts(&self, other: &Self) -> bool {
        self.by_offset
            .iter()
            .any(|(offset, own)| other.by_offset.get(offset).is_some_and(|theirs| own != theirs))
    }
}
