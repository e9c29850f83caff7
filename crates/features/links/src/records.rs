//! The comparison of records on both sides.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;
use ottla_env::spawn_blocking;
use ottla_model::{Offset, PartitionId};
use ottla_service::{IsolationLevel, MirrorService, ServiceErrorKind};
use ottla_wire::batch::{self, BATCH_HEADER_BYTES};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{PlainBatch, end_of, marker_commits};
use ottla_wire::fetched_batches::{FetchedBatch, mark_aborted};

use crate::error::{LinkError, LinkResult};
use crate::limits::{VERIFY_BYTES, VERIFY_PLAIN_BYTES};
use crate::source::{SourceCluster, SourceFetch, SourcePart, SourcePartition, whole_batches};

/// All that a consumer sees at one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetContent {
    Record { timestamp: i64, hash: u64, key_hash: u64, is_tombstone: bool, is_aborted: bool },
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
        let mut scratch = Scratch::default();
        let mut plain_bytes = 0;
        for batch in mark_aborted(whole_batches(batches), aborted) {
            let FetchedBatch { header, bytes, is_aborted } = batch?;
            if let Some(commits) = marker_commits(&header, &bytes[BATCH_HEADER_BYTES..]) {
                decoded
                    .by_offset
                    .insert(Offset(header.base_offset), OffsetContent::Marker { commits });
            }
            let plain = PlainBatch::new(&bytes, &mut scratch).map_err(|error| error.to_string())?;
            for record in plain.records() {
                let record = record.ok_or("a record is malformed")?;
                let mut hasher = DefaultHasher::new();
                record.key.hash(&mut hasher);
                let key_hash = hasher.finish();
                (record.value, &record.headers).hash(&mut hasher);
                let content = OffsetContent::Record {
                    timestamp: record.timestamp,
                    hash: hasher.finish(),
                    key_hash,
                    is_tombstone: record.value.is_none(),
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

    /// The decided records of a mirror from an offset on. The inner error says why they cannot be decoded.
    pub async fn of_mirror(
        mirrors: &MirrorService,
        id: PartitionId,
        from: Offset,
    ) -> LinkResult<Result<Self, String>> {
        let own =
            mirrors.read(id, from, VERIFY_BYTES, IsolationLevel::ReadCommitted).await?.records;
        let decode =
            move || Self::of(&Bytes::from(own.pieces.concat()), own.aborted_transactions());
        spawn_blocking(decode).await.map_err(LinkError::invalid)
    }

    /// The same of its source.
    pub async fn of_source(
        source: &mut SourceCluster,
        partition: &SourcePartition,
        from: Offset,
    ) -> LinkResult<Result<Self, String>> {
        let wanted = SourceFetch { partition: partition.clone(), offset: from };
        Self::of_part(source.read(wanted, VERIFY_BYTES).await?).await
    }

    /// The same of a response.
    pub async fn of_part(theirs: SourcePart) -> LinkResult<Result<Self, String>> {
        let decode = move || Self::of(&theirs.records, theirs.aborted);
        spawn_blocking(decode).await.map_err(LinkError::invalid)
    }

    /// Whether both have something at one offset, and it differs. Key compaction explains an absence.
    pub fn contradicts(&self, other: &Self) -> bool {
        self.by_offset
            .iter()
            .any(|(offset, own)| other.by_offset.get(offset).is_some_and(|theirs| own != theirs))
    }
}

/// Compares a batch of the source with the stored records at its last offset. Returns its header if they agree.
pub async fn agrees(
    mirrors: &MirrorService,
    id: PartitionId,
    theirs: Bytes,
) -> LinkResult<(PartitionId, Option<batch::BatchHeader>)> {
    let header = batch::parse(&theirs).map_err(LinkError::of_source)?;
    let last = Offset(header.base_offset).plus(header.last_offset_delta.into());
    let own = match mirrors.read(id, last, 1, IsolationLevel::ReadUncommitted).await {
        Ok(own) => Bytes::from(own.records.pieces.concat()),
        // Retention has removed them here, or the topic is gone.
        Err(error)
            if matches!(
                error.kind,
                ServiceErrorKind::OffsetOutOfRange | ServiceErrorKind::UnknownTopicId
            ) =>
        {
            Bytes::new()
        }
        Err(error) => return Err(error.into()),
    };
    let is_same = batch::parse(&own).is_ok_and(|own| own.crc == header.crc);
    let decoded = |batches| ComparedRecords::of(batches, Vec::new()).ok();
    let is_contradicted =
        || decoded(&own).zip(decoded(&theirs)).is_none_or(|(own, theirs)| own.contradicts(&theirs));
    Ok((id, (is_same || !is_contradicted()).then_some(header)))
}
