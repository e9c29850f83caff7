//! Checks of a world at rest: the bucket has the objects that extents refer to, whole, and hardly anything else.

use std::ops::Range;

use ottla_format::claim::Claim;
use ottla_model::{ObjectOrigin, Offset, PartitionId};
use ottla_object_io::keys;

use super::{Checker, Violation, broken};
use crate::protocol::batch::BatchIdentity;
use crate::protocol::bucket::Bucket;

/// O3: the bytes of the bucket for 100 bytes of referenced objects.
const STORED_PERCENT_MAX: u64 = 105;

/// The bytes of a bucket's objects with records. The archive of the control plane does not count.
#[derive(Clone, Copy, Debug, Default)]
pub struct ObjectBytes {
    /// Of all objects, but for the foreign ones: nobody may delete them.
    pub stored: u64,
    /// Of the objects that extents refer to.
    pub referenced: u64,
    /// Of the extents in them. The rest are headers, and records that expired or whose topic is gone. A merge leaves
    /// those behind, and small objects wait for it until there are many.
    pub live: u64,
}

impl ObjectBytes {
    /// O3: nearly all bytes are those of referenced objects.
    pub fn is_bounded(self) -> bool {
        100 * self.stored <= STORED_PERCENT_MAX * self.referenced
    }
}

impl Checker {
    /// O1: every referenced range exists unchanged.
    pub fn references_are_whole(&mut self, bucket: &Bucket) -> Result<(), Violation> {
        self.count("O1");
        self.references.all().try_for_each(|range| range.check(bucket))
    }

    /// O3 allows the uploads that the newest claim doubts. A leader that waited out a lease cannot know whether its
    /// holder has acknowledged them.
    pub fn allow_doubted_uploads(&mut self, bucket: &Bucket) {
        let cluster = self.cluster;
        let newest = bucket.objects.iter().rfind(|(key, _)| keys::claim_at(cluster, key).is_some());
        let Some(claim) = newest.and_then(|(_, (bytes, _))| Claim::decode(bytes).ok()) else {
            return;
        };
        let is_doubted =
            |key: &&String| match keys::object_name(cluster, key).map(|name| name.origin) {
                Some(ObjectOrigin::Wal { author, seq, .. }) => {
                    claim.doubted.iter().any(|(epoch, from)| *epoch == author.epoch && seq >= *from)
                }
                _ => false,
            };
        let doubted = bucket.objects.keys().filter(is_doubted);
        let unused: Vec<_> =
            doubted.filter(|key| !self.references.was_used(key)).cloned().collect();
        self.references.note_foreign(unused.into_iter());
    }

    /// O3: when everything is at rest, the bucket holds the referenced objects and no others.
    pub fn bucket_is_clean(&self, bucket: &Bucket) -> Result<(), Violation> {
        self.bucket_is_clean_until(bucket, i64::MAX)
    }

    /// The same, except for the objects that were in use after this time.
    pub fn bucket_is_clean_until(&self, bucket: &Bucket, ms: i64) -> Result<(), Violation> {
        let is_object = |key: &String| keys::object_name(self.cluster, key).is_some();
        let may_stay =
            |key: &str| self.references.allows(key) || self.references.was_used_after(key, ms);
        match bucket.objects.keys().find(|key| !may_stay(key) && is_object(key)) {
            Some(key) => broken("O3", format!("{key} is left in the bucket")),
            None => Ok(()),
        }
    }

    /// The bytes of the objects with records.
    pub fn object_bytes(&self, bucket: &Bucket) -> ObjectBytes {
        let mut found = ObjectBytes { live: self.references.bytes(), ..ObjectBytes::default() };
        for (key, (bytes, _)) in &bucket.objects {
            let is_used = self.references.is_used(key);
            if is_used {
                found.referenced += bytes.len() as u64;
            }
            let is_left = !is_used && self.references.allows(key);
            if !is_left && keys::object_name(self.cluster, key).is_some() {
                found.stored += bytes.len() as u64;
            }
        }
        found
    }

    /// The batches that consumers can read, by partition and offset.
    pub fn readable_batches(&self) -> impl Iterator<Item = (PartitionId, Offset)> {
        let existing = self.partitions.iter().filter(|(at, _)| self.has_topic(at.topic));
        existing.flat_map(|(partition, log)| {
            let readable = log.batches.range(log.log_start.0..);
            readable.map(move |(offset, _)| (*partition, Offset(*offset)))
        })
    }

    /// The batches that begin between two offsets of a partition, and were readable in the last state.
    pub fn batches_in(
        &self,
        partition: PartitionId,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = &BatchIdentity> {
        // A restored state can have other batches at these offsets.
        let log = self.partitions.get(&partition).filter(|_| !self.is_restored);
        log.into_iter().flat_map(move |log| {
            let begin = log.log_start.max(offsets.start).min(offsets.end);
            log.batches.range(begin.0..offsets.end.0).map(|(_, batch)| batch)
        })
    }
}
