//! The comparison of the records in some partitions.
//!
//! Each side of a compacted topic removes records at its own pace. But a mirror may lack a record only if it has a later one
//! with that key. The comparison remembers a sample of the keys that it has yet to find.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::view::TopicInfo;
use ottla_model::{Offset, PartitionId};
use ottla_service::MirrorService;

use crate::admin::distance;
use crate::error::{LinkError, LinkResult};
use crate::limits::{
    DIFFERENCES_MAX, VERIFY_BYTES, VERIFY_FETCH_PARTITIONS, VERIFY_KEYS_MAX, VERIFY_PLAIN_BYTES,
};
use crate::records::{ComparedRecords, OffsetContent};
use crate::reports::{UnmatchedRecord, VerifyCursor, VerifyStep};
use crate::source::{FetchTerms, SourceCluster, SourceFetch, SourcePart, SourcePartition};

/// The offsets of a partition that are left to compare.
pub struct ComparedRange {
    pub local: Arc<TopicInfo>,
    pub id: PartitionId,
    pub source: SourcePartition,
    pub from: Offset,
    pub end: Offset,
    /// The offset of each record that only the source has, by the hash of its key.
    pub unmatched: BTreeMap<u64, Offset>,
    /// The offsets of the source that are outside the range, unless an earlier step has counted them.
    pub uncompared: u64,
    /// The line about ends that do not fit together, likewise.
    pub difference: Option<String>,
}

impl ComparedRange {
    /// The place at which a later step continues it. `is_begun`: its `uncompared` and its `difference` are reported.
    pub fn cursor(&self, is_begun: bool) -> VerifyCursor {
        let unmatched = self
            .unmatched
            .iter()
            .map(|(key, offset)| UnmatchedRecord { key: *key, offset: offset.0 });
        VerifyCursor {
            topic: self.local.name.to_string(),
            partition: self.id.index.0,
            offset: if is_begun { self.from.0 } else { 0 },
            end: is_begun.then_some(self.end.0),
            unmatched: unmatched.collect(),
        }
    }

    /// Takes the next record of either side.
    fn note_key(&mut self, offset: Offset, content: OffsetContent, is_mirrored: bool) {
        let OffsetContent::Record { key_hash, is_tombstone, is_aborted: false, .. } = content
        else {
            return;
        };
        let key = key_hash >> 11;
        self.unmatched.remove(&key);
        if !is_mirrored && !is_tombstone {
            self.unmatched.insert(key, offset);
        }
        if self.unmatched.len() > VERIFY_KEYS_MAX {
            self.unmatched.pop_last();
        }
    }
}

pub struct MirrorComparison<'a> {
    pub mirrors: &'a MirrorService,
    pub source: SourceCluster,
    pub step: VerifyStep,
    /// The first records of ranges that have not begun.
    pub prefetched: BTreeMap<PartitionId, SourcePart>,
}

impl MirrorComparison<'_> {
    /// Reads the beginning of the first range together with that of later ones, so that small partitions share a round trip.
    pub async fn prefetch(&mut self, ranges: &[ComparedRange]) -> LinkResult<()> {
        let first = &ranges[0];
        let held: usize = self.prefetched.values().map(|part| part.records.len()).sum();
        if first.from >= first.end
            || self.prefetched.contains_key(&first.id)
            || held >= VERIFY_PLAIN_BYTES
        {
            return Ok(());
        }
        let is_wanted = |range: &&ComparedRange| {
            range.from < range.end
                && range.source.leader() == first.source.leader()
                && !self.prefetched.contains_key(&range.id)
        };
        let ranges: Vec<&ComparedRange> =
            ranges.iter().filter(is_wanted).take(VERIFY_FETCH_PARTITIONS).collect();
        let wanted: Vec<_> = ranges
            .iter()
            .map(|range| SourceFetch { partition: range.source.clone(), offset: range.from })
            .collect();
        let terms =
            FetchTerms { bytes_max: VERIFY_BYTES, wait: Duration::ZERO, is_committed_only: true };
        for (range, part) in ranges.into_iter().zip(self.source.read_all(&wanted, terms).await?) {
            if part.error_code == 0 && part.batches().next().is_some() {
                self.prefetched.insert(range.id, part);
            }
        }
        Ok(())
    }

    /// Compares the next batches of a range, and moves its start behind them.
    pub async fn advance(&mut self, range: &mut ComparedRange) -> LinkResult<()> {
        let ComparedRange { from, end, .. } = *range;
        let theirs = match self.prefetched.remove(&range.id) {
            Some(part) => ComparedRecords::of_part(part).await?,
            None => ComparedRecords::of_source(&mut self.source, &range.source, from).await?,
        };
        let own = ComparedRecords::of_mirror(self.mirrors, range.id, from).await?;
        range.from = end;
        let (own, theirs) = match own.and_then(|own| Ok((own, theirs?))) {
            Ok(decoded) => decoded,
            Err(reason) => {
                self.note(format!(
                    "{}: cannot decode the records from offset {from} on: {reason}",
                    range.source
                ));
                range.unmatched.clear();
                return Ok(());
            }
        };
        let Some(until) =
            own.end.min(theirs.end).map(|until| until.min(end)).filter(|until| *until > from)
        else {
            self.step.uncompared_records += distance(from, end);
            range.unmatched.clear();
            return Ok(());
        };
        range.from = until;
        let offsets = own.by_offset.range(from..until).chain(theirs.by_offset.range(from..until));
        for offset in offsets.map(|(offset, _)| offset).collect::<BTreeSet<_>>() {
            self.compare(
                range,
                *offset,
                own.by_offset.get(offset).copied(),
                theirs.by_offset.get(offset).copied(),
            );
        }
        Ok(())
    }

    fn compare(
        &mut self,
        range: &mut ComparedRange,
        offset: Offset,
        own: Option<OffsetContent>,
        theirs: Option<OffsetContent>,
    ) {
        let is_compacted = range.local.settings.keys_required;
        if let Some(content) = own.or(theirs).filter(|_| is_compacted) {
            range.note_key(offset, content, own.is_some());
        }
        let difference = match (own, theirs) {
            (Some(own), Some(theirs)) if own == theirs => {
                self.step.equal_records += u64::from(matches!(own, OffsetContent::Record { .. }));
                return;
            }
            (Some(_), Some(_)) => "the records differ",
            _ if is_compacted => {
                self.step.compacted_records += 1;
                return;
            }
            (Some(_), None) => "only the mirror has a record",
            (None, _) => "only the source has a record",
        };
        self.step.different_records += 1;
        self.note(format!("{}, offset {offset}: {difference}", range.source));
    }

    /// Ends a range: reports the keys that the mirror does not have behind it either.
    pub async fn finish(&mut self, range: &mut ComparedRange) -> LinkResult<()> {
        // Its own tombstones may have removed them, and be gone.
        if range.unmatched.is_empty() || !range.local.settings.is_mirrored {
            return Ok(());
        }
        let positions = self.mirrors.positions(std::slice::from_ref(&range.local)).await?;
        let bounds = positions.get(&range.id).map(|own| own.bounds).unwrap_or_default();
        let mut from = range.end.max(bounds.log_start);
        while from < bounds.last_stable && !range.unmatched.is_empty() {
            let own = ComparedRecords::of_mirror(self.mirrors, range.id, from)
                .await?
                .map_err(LinkError::invalid)?;
            let Some(until) = own.end.filter(|until| *until > from) else { break };
            for (offset, content) in own.by_offset.range(from..) {
                range.note_key(*offset, *content, true);
            }
            from = until;
        }
        for offset in range
            .unmatched
            .values()
            .filter(|offset| **offset >= bounds.log_start)
            .collect::<BTreeSet<_>>()
        {
            self.step.different_records += 1;
            self.note(format!(
                "{}, offset {offset}: the mirror lacks this last value of a key",
                range.source
            ));
        }
        Ok(())
    }

    pub fn note(&mut self, difference: String) {
        if self.step.differences.len() < DIFFERENCES_MAX {
            self.step.differences.push(difference);
        }
    }
}
