//! Objects that have changed in the bucket: none is needed and gone, and none was deleted too early.
//!
//! Brokers can read from an object for some time after it has lost its last reference. They learn of that from a
//! controller that has applied the command, and the command may have waited for a majority. So the delay counts from
//! the first state without the reference, not from the time in the command.

use ottla_model::TimestampMs;
use ottla_object_io::keys;

use super::{Checker, Violation, broken};
use crate::protocol::bucket::Bucket;

impl Checker {
    /// O5: objects stay for this time after their last reference. Those that have none in a restored state may go at
    /// once.
    pub fn expect_delay(&mut self, unused_ms_min: i64) {
        self.unused_ms_min = Some(unused_ms_min);
    }

    /// This has observed the effects of every command that any controller has applied until now. A reference that is
    /// gone in a later state can have ended at any time since: O5 counts from here.
    pub fn seen_all(&mut self, now: TimestampMs) {
        self.references.seen_until_ms = now.0;
    }

    /// Checks the objects that were written or deleted since the last state.
    pub(super) fn check_changed(&mut self, bucket: &mut Bucket) -> Result<(), Violation> {
        for key in std::mem::take(&mut bucket.changed) {
            if bucket.get(&key).is_none() {
                self.check_deleted(&key, bucket.now_ms)?;
            }
            self.references.check_object(&key, bucket)?;
            self.count("I-LIVE");
        }
        Ok(())
    }

    /// O5: an object was deleted, and has had no reference for long enough.
    fn check_deleted(&mut self, key: &str, now_ms: i64) -> Result<(), Violation> {
        if keys::object_name(self.cluster, key).is_some() {
            self.count("O2");
        }
        let since_ms = self.references.delete(key);
        let (Some(since_ms), Some(ms_min)) = (since_ms, self.unused_ms_min) else { return Ok(()) };
        self.count("O5");
        let ms = now_ms - since_ms;
        if ms >= ms_min {
            return Ok(());
        }
        broken("O5", format!("{key} is deleted {ms} ms after its last reference, not {ms_min}"))
    }
}
