//! The objects that a process could not read. Its merges skip them for a while, and continue with the others.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_model::ObjectId;
use tokio::time::Instant;

use crate::limits::{MERGE_EXCEPTIONS_MAX, MERGE_READS_MAX, MERGE_SKIP_FIRST, MERGE_SKIP_MAX};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct UnreadableObjects(BTreeMap<ObjectId, UnreadableObject>);

#[derive(Debug)]
struct UnreadableObject {
    count: u32,
    skipped_until: Instant,
}

impl UnreadableObjects {
    /// Counts a failed read. Returns the duration of the skip that begins now, if one does.
    pub fn add(&mut self, object: ObjectId, is_refused: bool, now: Instant) -> Option<Duration> {
        if self.0.len() >= MERGE_EXCEPTIONS_MAX && !self.0.contains_key(&object) {
            return None;
        }
        let failed =
            self.0.entry(object).or_insert(UnreadableObject { count: 0, skipped_until: now });
        if now < failed.skipped_until {
            return None;
        }
        // Bytes can be damaged in transit, so only a refusal is conclusive at once.
        failed.count =
            failed.count.saturating_add(1).max(if is_refused { MERGE_READS_MAX } else { 0 });
        let earlier_skips = failed.count.checked_sub(MERGE_READS_MAX)?;
        let skip =
            MERGE_SKIP_FIRST.saturating_mul(2u32.saturating_pow(earlier_skips)).min(MERGE_SKIP_MAX);
        failed.skipped_until = now + skip;
        Some(skip)
    }

    /// The objects to skip, ascending. Forgets those that have not failed for long: they are merged or deleted.
    pub fn skipped(&mut self, now: Instant) -> Vec<ObjectId> {
        self.0.retain(|_, failed| now < failed.skipped_until + MERGE_SKIP_MAX);
        self.0.iter().filter(|(_, failed)| now < failed.skipped_until).map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBJECT: ObjectId = ObjectId(7);

    #[tokio::test(start_paused = true)]
    async fn skips_begin_after_repeated_failures_double_and_are_forgotten() {
        let (mut objects, mut now) = (UnreadableObjects::default(), Instant::now());
        for _ in 1..MERGE_READS_MAX {
            assert_eq!(objects.add(OBJECT, false, now), None);
            assert_eq!(objects.skipped(now), []);
        }
        for minutes in [10, 20, 40, 80, 160].into_iter().chain([240; 40]) {
            let skip = Duration::from_secs(60 * minutes);
            assert_eq!(objects.add(OBJECT, false, now), Some(skip));
            assert_eq!(objects.add(OBJECT, false, now), None, "it is already skipped");
            assert_eq!(objects.skipped(now + skip / 2), [OBJECT]);
            now += skip;
            assert_eq!(objects.skipped(now), []);
        }
        objects.skipped(now + MERGE_SKIP_MAX);
        assert!(objects.0.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn refused_objects_are_skipped_at_once_up_to_a_number() {
        let (mut objects, now) = (UnreadableObjects::default(), Instant::now());
        for number in 0..MERGE_EXCEPTIONS_MAX as u64 {
            assert_eq!(objects.add(ObjectId(number), true, now), Some(MERGE_SKIP_FIRST));
        }
        assert_eq!(objects.add(ObjectId(u64::MAX), true, now), None);
        assert_eq!(objects.skipped(now).len(), MERGE_EXCEPTIONS_MAX);
    }
}
