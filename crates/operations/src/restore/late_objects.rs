//! The objects that brokers wrote after the end of the archive, in the order of their times.
//!
//! Their commits are lost. Their names and contents are not: the name has the broker's run and the object's
//! place in it, and each broker commits in that order. An upload that was never committed is committed now;
//! its producers got no answer, or one that says "may or may not be stored".
//!
//! Between brokers the bucket knows no order but the times of the writes. Broker epochs say a little more: a
//! registration ends the older run of its broker id. The commits of that run were earlier than any write of the new
//! run, or of one with a higher epoch.
//!
//! The archive can also lack registrations, of any time since its last entry: a write to it may take long. So all
//! objects of a run that registered behind its end count, unless they are clearly older than the archive's line. Those
//! are of a time that was given up. From feature level 7 on, their epochs say the same.

use std::collections::BTreeMap;

use ottla_archive::ArchivedState;
use ottla_control_api::ObjectStanding;
use ottla_control_plane::state::State;
use ottla_format::staged::last_flush_in;
use ottla_model::{
    Attempt, BrokerAuthor, BrokerEpoch, BrokerId, ObjectName, ObjectOrigin, ObjectSeq, ProcessNonce,
};
use ottla_object_io::ListedObject;

/// How long before the last write to a new line a broker that the line lacks can have written records: the controllers
/// accept commits while they write their first snapshot.
const LINE_BEGIN_MS_MAX: i64 = 30_000;

/// Registrations that can be missing in the archive before one with objects.
const REGISTRATIONS_MISSING_MAX: u64 = 10_000;

/// An object with all its uploads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LateObject {
    /// Its broker's run.
    pub author: BrokerAuthor,
    /// The random number of the run's process.
    pub nonce: ProcessNonce,
    /// Its place in the run.
    pub seq: ObjectSeq,
    /// The time of its commit, as far as the bucket knows it: milliseconds of the store's clock.
    pub committed_ms: i64,
    /// The next registration of its broker id that has objects. It fenced the object's run.
    pub fenced_by: Option<BrokerEpoch>,
    /// Its uploads, which have the same bytes.
    pub attempts: Vec<Attempt>,
}

impl LateObject {
    /// The name of an upload.
    pub fn name(&self, attempt: Attempt) -> ObjectName {
        ObjectName::wal(self.author, self.nonce, self.seq, attempt)
    }

    /// Whether an object behind this one in the order has to stay there: it is of the same run, or its run
    /// registered when this one's was fenced, or later.
    pub fn must_precede(&self, later: &Self) -> bool {
        let is_over = self.fenced_by.is_some_and(|epoch| epoch <= later.author.epoch);
        self.author == later.author || is_over
    }
}

/// The listed objects whose commits the archive lacks, in the order of their times.
pub fn late_objects_in(
    archived: &ArchivedState,
    listed: &BTreeMap<ObjectName, ListedObject>,
) -> Vec<LateObject> {
    let found: Vec<_> = listed.iter().map(|(name, entry)| (*name, entry.modified_ms)).collect();
    let before_last_write = archived.written.0.saturating_sub(LINE_BEGIN_MS_MAX);
    let late_from = archived.line_begin.map_or(i64::MIN, |begin| begin.0.min(before_last_write));
    order(&archived.state, &found, late_from)
}

/// The objects that are not decided in `state`, in their order. `found` has names and times. Runs that the
/// state does not know count when they wrote at `late_from` or later: others are of a time that was given up.
fn order(state: &State, found: &[(ObjectName, i64)], late_from: i64) -> Vec<LateObject> {
    let mut ordered = Vec::new();
    // The runs are visited from the last registration to the first.
    let mut first_write = i64::MAX;
    let mut next_runs: BTreeMap<BrokerId, (BrokerEpoch, i64)> = BTreeMap::new();
    for (run, objects) in late_runs(state, found, late_from).into_iter().rev() {
        let BrokerRun { epoch, broker, nonce } = run;
        let first = objects.values().next().map_or(i64::MAX, |(written, _)| *written);
        first_write = first_write.min(first);
        let next_run = next_runs.insert(broker, (epoch, first_write));
        let fenced_by = next_run.map(|(epoch, _)| epoch);
        let end = next_run.map_or(i64::MAX, |(_, first_write)| first_write);
        let author = BrokerAuthor { broker, epoch };
        // An object is committed after those before it, whenever its upload ended.
        let mut committed_ms = i64::MIN;
        for (seq, (written, mut attempts)) in objects {
            committed_ms = committed_ms.max(written).min(end);
            attempts.sort_unstable();
            ordered.push(LateObject { author, nonce, seq, committed_ms, fenced_by, attempts });
        }
    }
    ordered.sort_by_key(|object| (object.committed_ms, object.author.epoch, object.seq));
    ordered
}

/// One process of a broker. Runs sort by their registrations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BrokerRun {
    epoch: BrokerEpoch,
    broker: BrokerId,
    nonce: ProcessNonce,
}

/// The objects of a run: the time of each one's first upload, and all its uploads.
type RunObjects = BTreeMap<ObjectSeq, (i64, Vec<Attempt>)>;

/// The objects for [`order`] by their runs.
fn late_runs(
    state: &State,
    found: &[(ObjectName, i64)],
    late_from: i64,
) -> BTreeMap<BrokerRun, RunObjects> {
    let names: Vec<ObjectName> = found.iter().map(|(name, _)| *name).collect();
    let next_epoch = state.next_broker_epoch();
    let mut runs: BTreeMap<BrokerRun, RunObjects> = BTreeMap::new();
    for ((name, written), standing) in found.iter().zip(state.standings(&names)) {
        let ObjectOrigin::Wal { author, nonce, seq } = name.origin else { continue };
        let is_new = author.epoch >= next_epoch
            && author.epoch.0 - next_epoch.0 < REGISTRATIONS_MISSING_MAX
            && *written >= late_from;
        let is_late = match standing {
            ObjectStanding::Undecided => true,
            ObjectStanding::Foreign => is_new,
            ObjectStanding::Committed | ObjectStanding::Orphan => false,
        };
        // The commits of staged batches are in the log, and are lost with it like inline records.
        if !is_late || last_flush_in(name).is_some() {
            continue;
        }
        let run = BrokerRun { epoch: author.epoch, broker: author.broker, nonce };
        let object = runs.entry(run).or_default().entry(seq).or_insert((*written, Vec::new()));
        object.0 = object.0.min(*written);
        object.1.push(name.attempt);
    }
    runs
}

#[cfg(test)]
mod tests {
    use ottla_format::command::{Command, CommandBody, CommitObjects, RegisterBroker};
    use ottla_model::{AppliedIndex, ClusterId};

    use super::*;

    fn apply(state: &mut State, body: CommandBody) {
        let (index, time) = (AppliedIndex(state.applied().0 + 1), state.time());
        state.apply(index, &Command { time, body });
    }

    fn author(broker: i32, epoch: u64) -> BrokerAuthor {
        BrokerAuthor { broker: BrokerId(broker), epoch: BrokerEpoch(epoch) }
    }

    /// Two brokers, of which the first has committed its object 0. Returns the epoch of the first.
    fn state() -> (State, u64) {
        let mut state = State::new(ClusterId(1));
        let first = state.next_broker_epoch().0;
        for broker in [1, 2] {
            let nonce = ProcessNonce(broker as u64);
            let profile = Default::default();
            let register = RegisterBroker { broker: BrokerId(broker), nonce, profile };
            apply(&mut state, CommandBody::RegisterBroker(register));
        }
        let (seq, attempt) = (ObjectSeq(0), Attempt(0));
        let object = ottla_format::command::CommitObject { seq, attempt, size: 1, batches: vec![] };
        let commit =
            CommitObjects { author: author(1, first), frontier: seq, objects: vec![object] };
        apply(&mut state, CommandBody::CommitObjects(commit));
        (state, first)
    }

    #[test]
    fn objects_are_in_the_order_of_each_run_and_of_their_times_between_runs() {
        let (state, first) = state();
        let name = |broker: i32, epoch, seq, attempt| {
            let nonce = ProcessNonce(broker as u64);
            ObjectName::wal(author(broker, epoch), nonce, ObjectSeq(seq), Attempt(attempt))
        };
        let found = [
            (name(1, first, 0, 0), 100), // committed
            (name(1, first, 1, 1), 190),
            (name(1, first, 1, 0), 180), // slow: the next one was faster
            (name(1, first, 2, 0), 150),
            (name(1, first, 3, 0), 900), // arrived when its run was over
            (name(2, first + 1, 0, 0), 170),
            (name(2, first + 1, 1, 0), 185),
            (name(1, first + 3, 0, 0), 200), // registered again
            (name(3, first + 2, 0, 0), 201),
            (name(4, first + 4, 0, 0), 20), // of a time that was given up
        ];
        let ordered = order(&state, &found, 100);
        let seen: Vec<_> = ordered
            .iter()
            .map(|object| (object.author.broker.0, object.author.epoch.0 - first, object.seq.0))
            .collect();
        let expected =
            [(2, 1, 0), (1, 0, 1), (1, 0, 2), (2, 1, 1), (1, 0, 3), (1, 3, 0), (3, 2, 0)];
        assert_eq!(seen, expected);
        assert_eq!(ordered[1].attempts, [Attempt(0), Attempt(1)]);

        assert!(ordered[1].must_precede(&ordered[2]), "of one run");
        assert!(ordered[4].must_precede(&ordered[5]), "its run was over");
        assert!(!ordered[4].must_precede(&ordered[6]), "this one registered before that");
        assert!(!ordered[0].must_precede(&ordered[1]));
    }
}
