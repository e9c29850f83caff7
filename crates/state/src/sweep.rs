//! Queries of the sweep: the objects that it may delete from the bucket.
//!
//! **Condemned** objects lost their last reference by a command, at a replicated time. The caller
//! gives the time up to which their delay is over. It begins when the leader confirms that the command was
//! applied and archived (see `AppliedTimes` in `controller`).
//!
//! **Orphans** are found by a listing of the bucket and classified here, by name. *Committed* means
//! committed under exactly this name, the attempt included. An uncommitted WAL object can still be
//! committed only while its sequence is undecided and its broker epoch is not fenced. Both ends are
//! final, and so is the classification. An upload of staged batches has no place in that sequence. It can be committed
//! only while one of its flushes has a staged extent.
//!
//! An uncommitted merged object can still be committed only under the lease whose nonce it has, and
//! only while its number is undecided. The nonce tells a lease of this state from one of a lost future,
//! whose objects are left alone.
//!
//! A broker epoch is identified by its number *and* its process nonce. A control plane that was
//! restored from an older copy assigns the epochs after the copy again, to other processes. Objects
//! of the first ones may hold acknowledged records and are left alone. A broker id remembers its last
//! processes. Below their epochs the number alone decides, so that no crash loop leaves objects
//! behind for ever. That holds within one history. From feature level 7 on, an accepted loss begins another one,
//! and objects of the earlier ones are foreign, whichever process wrote them. A broker id that is forgotten leaves
//! its processes in [`DepartedBrokers`](crate::tables::departures::DepartedBrokers), under the same rules.

use ottla_control_api::{BucketHour, CondemnedObject, CondemnedPage, ObjectStanding, SweepMark};
use ottla_format::staged::last_flush_in;
use ottla_format::state::LeaseEntry;
use ottla_model::{
    BrokerAuthor, JobId, JobOutput, LeaseNonce, ObjectName, ObjectOrigin, ObjectSeq, ProcessNonce,
    TimestampMs,
};

use super::State;

impl State {
    /// Objects that have been condemned since `until` or longer: at most `max`, the oldest first.
    pub fn condemned(&self, until: TimestampMs, max: usize) -> CondemnedPage {
        let condemned = self.objects.condemned();
        let due = condemned.iter().take_while(|(at, _)| *at <= until).take(max);
        let due = due.filter_map(|(_, id)| {
            let entry = self.objects.get(*id)?;
            Some(CondemnedObject { id: *id, name: entry.name, size: entry.size })
        });
        CondemnedPage {
            due: due.collect(),
            condemned: condemned.len() as u64,
            objects: self.tracker.counts.objects,
            applied: self.applied,
            mark: self.sweep_mark(),
        }
    }

    /// The present hour of the sweep, if objects were deleted in it.
    pub fn bucket_hour(&self) -> Option<BucketHour> {
        let now = self.time();
        let hour = self.sweep_times.hour(now)?;
        let elapsed_ms = now.0.saturating_sub(hour.began.0).unsigned_abs();
        Some(BucketHour { elapsed_ms, bytes: hour.bytes })
    }

    /// Whether the delay of some condemned object begins when everything before `before` is confirmed. The
    /// last confirmation was made at `since` or earlier.
    pub fn needs_confirmation(&self, before: TimestampMs, since: TimestampMs) -> bool {
        let last = self.sweep_times.confirmed().last();
        let newest = self.objects.condemned().get_max().map(|(at, _)| *at);
        newest.is_some_and(|newest| {
            last.is_none_or(|last| {
                last.at <= since && last.before < before && last.before <= newest
            })
        })
    }

    fn sweep_mark(&self) -> SweepMark {
        let entries = || self.brokers.iter().map(|(_, broker)| broker.entry());
        // A lease ends with a broker epoch, or its successor has a higher one.
        let of_lease = |(_, lease): (JobId, &LeaseEntry)| {
            let outputs = lease.outputs.as_ref();
            outputs.map_or(0, |outputs| lease.epoch.0.wrapping_add(u64::from(outputs.next.0)))
        };
        // A forgotten id lowers the other sums, which must not bring an earlier mark back.
        let forgotten = self.departures.forgotten().and_then(|entry| entry.processes.last());
        let forgotten = forgotten.map_or(0, |process| process.nonce.0);
        let outputs = self.leases.iter().map(of_lease).fold(forgotten, u64::wrapping_add);
        // An upload can become an orphan when staged extents end.
        let staged = self.oldest_staged().unwrap_or(self.tracker.counters.staged_until);
        let outputs = outputs.wrapping_add(staged.0);
        SweepMark {
            epochs: self.tracker.counters.next_broker_epoch.0,
            fenced: entries().filter(|entry| entry.status.is_fenced()).count() as u64,
            decided: entries().map(|entry| entry.next.0).fold(outputs, u64::wrapping_add),
        }
    }

    /// Classifies objects, in the order of `names`.
    pub fn standings(&self, names: &[ObjectName]) -> Vec<ObjectStanding> {
        let standing = |name: &ObjectName| {
            if self.objects.index().has_name(*name) {
                ObjectStanding::Committed
            } else {
                self.standing_of_uncommitted(name)
            }
        };
        names.iter().map(standing).collect()
    }

    fn standing_of_uncommitted(&self, name: &ObjectName) -> ObjectStanding {
        match name.origin {
            ObjectOrigin::Wal { author, nonce, seq } => {
                let standing = self.standing_of_uncommitted_wal(author, nonce, seq);
                let is_useless = |last_flush| !self.awaits_upload(author, last_flush);
                if standing == ObjectStanding::Undecided
                    && last_flush_in(name).is_some_and(is_useless)
                {
                    return ObjectStanding::Orphan;
                }
                standing
            }
            ObjectOrigin::Merged { job, nonce, output } => {
                self.standing_of_uncommitted_merged(job, nonce, output)
            }
        }
    }

    fn standing_of_uncommitted_merged(
        &self,
        job: JobId,
        nonce: LeaseNonce,
        output: JobOutput,
    ) -> ObjectStanding {
        match self.leases.get(job).and_then(|lease| lease.outputs.as_ref()) {
            Some(outputs) if outputs.nonce == nonce => {
                let is_undecided = output >= outputs.next && self.lease(job).is_some();
                if is_undecided { ObjectStanding::Undecided } else { ObjectStanding::Orphan }
            }
            Some(outputs) if outputs.earlier.contains(&nonce) => ObjectStanding::Orphan,
            // Its job was deleted with the nonces. After a loss, it could be a job of the lost time.
            None if job.is_stored()
                && job < JobId::stored_at(self.applied)
                && self.accepted_losses() == 0 =>
            {
                ObjectStanding::Orphan
            }
            _ => ObjectStanding::Foreign,
        }
    }

    fn standing_of_uncommitted_wal(
        &self,
        author: BrokerAuthor,
        nonce: ProcessNonce,
        seq: ObjectSeq,
    ) -> ObjectStanding {
        let newest = self.brokers.get(author.broker).map(|broker| broker.entry());
        if let Some(newest) = newest.filter(|n| author.epoch == n.epoch && nonce == n.nonce) {
            let is_fenced = newest.status.is_fenced();
            return if is_fenced || seq < newest.next {
                ObjectStanding::Orphan
            } else {
                ObjectStanding::Undecided
            };
        }
        let is_replaced = newest.is_some_and(|newest| {
            let is_known_process = nonce == newest.nonce
                || author.epoch <= newest.forgotten
                || newest.replaced.iter().any(|process| process.nonce == nonce);
            let is_of_this_history = author.epoch.history() == newest.epoch.history();
            author.epoch < newest.epoch && is_of_this_history && is_known_process
        });
        let is_forgotten = author.epoch.history() == self.next_broker_epoch().history()
            && self.departures.is_forgotten(author.epoch, nonce, newest.is_none());
        if is_replaced || is_forgotten { ObjectStanding::Orphan } else { ObjectStanding::Foreign }
    }
}
