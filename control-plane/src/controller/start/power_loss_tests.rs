//! F28: the power fails at every operation on a controller's files, and again at every operation of the
//! start after it. Any subset of the changes that were not synced is lost. Every acknowledged entry is
//! there afterwards, and the state is the one that the log makes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use Step::{Append, Install, Marker, Purge, Snapshot, Vote};
use ottla_env::disk::{Directory, DiskFault, MemoryDisk, PowerLoss};
use ottla_format::command::{Command, CommandBody, CreateTopic};
use ottla_format::raft_entry::{AppliedPosition, Entry, EntryContent, LogId, Membership};
use ottla_format::vote::VoteRecord;
use ottla_model::{AppliedIndex, ClusterId, TimestampMs, TopicId, TopicName};

use super::open_files::{RecoveredState, recover};
use crate::controller::StartError;
use crate::raft_log::{LogEntry, LogIdentity, LogOptions, LogWrite};
use crate::snapshot::Snapshots;
use crate::state::State;

const IDENTITY: LogIdentity = LogIdentity { cluster: ClusterId(5), node: 1 };
/// Small, so that few entries fill many segments.
const OPTIONS: LogOptions = LogOptions { segment_bytes: 600, cache_bytes: 0 };

/// An operation of a controller on its files.
#[derive(Clone, Copy, Debug)]
enum Step {
    Vote(u64),
    /// This many entries with one sync.
    Append(u64),
    /// A snapshot of all entries.
    Snapshot,
    /// A purge of the log, up to the snapshot before the newest.
    Purge,
    /// A snapshot of another node, this many entries ahead.
    Install(u64),
    Marker,
}

const ALONE: &[Step] = &[
    Vote(1),
    Append(1),
    Append(3),
    Marker,
    Append(6),
    Snapshot,
    Append(4),
    Marker,
    Vote(2),
    Append(1),
    Append(5),
    Snapshot,
    Purge,
    Append(1),
    Append(8),
    Marker,
    Snapshot,
    Purge,
    Append(2),
    Vote(3),
    Append(7),
    Snapshot,
    Purge,
    Marker,
    Append(1),
];

const FOLLOWER: &[Step] = &[
    Vote(1),
    Append(4),
    Snapshot,
    Append(3),
    Install(9),
    Append(2),
    Marker,
    Snapshot,
    Purge,
    Append(5),
    Vote(4),
    Install(30),
    Append(1),
];

fn id(index: u64) -> LogId {
    LogId { term: 1, node: 1, index }
}

/// The command of a log index. Each makes another state.
fn command(index: u64) -> Command {
    let body = CommandBody::CreateTopic(CreateTopic {
        id: TopicId(u128::from(index) + 1),
        name: TopicName::new(&format!("topic-{index}")).unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    });
    Command { time: TimestampMs(index as i64), body }
}

fn log_entry(index: u64) -> LogEntry {
    let mut bytes = Vec::new();
    command(index).encode(&mut bytes);
    let payload = EntryContent::Command(bytes.into());
    LogEntry { entry: Entry { id: id(index), payload }, command: None }
}

fn apply(state: &mut State, index: u64) {
    state.apply(AppliedIndex(index), &command(index));
}

/// The right state after each entry.
struct ExpectedStates {
    digests: Vec<u128>,
    voters: &'static [u64],
}

impl ExpectedStates {
    fn new(steps: &[Step], voters: &'static [u64]) -> Self {
        let entries: u64 =
            steps.iter().map(|step| if let Append(n) | Install(n) = step { *n } else { 0 }).sum();
        let mut state = State::new(IDENTITY.cluster);
        let mut digests = vec![];
        for index in 0..=entries {
            apply(&mut state, index);
            digests.push(state.digest());
        }
        Self { digests, voters }
    }

    fn position(&self, last: u64) -> AppliedPosition {
        let voters: BTreeSet<u64> = self.voters.iter().copied().collect();
        let members = voters.iter().map(|id| (*id, String::new())).collect();
        let membership = Membership { voters: vec![voters], members };
        AppliedPosition {
            last: Some(id(last)),
            membership_id: Some(id(0)),
            membership,
            installed: None,
        }
    }

    fn state(&self, last: u64) -> State {
        let mut state = State::new(IDENTITY.cluster);
        (0..=last).for_each(|index| apply(&mut state, index));
        state
    }
}

fn raft(disk: &MemoryDisk) -> Arc<dyn Directory> {
    disk.directory("raft")
}

fn snapshots(disk: &MemoryDisk) -> Snapshots {
    Snapshots::new(disk.directory("snapshots"), IDENTITY.cluster)
}

fn start(disk: &MemoryDisk) -> Result<RecoveredState, StartError> {
    recover(raft(disk), &snapshots(disk), IDENTITY, OPTIONS, None)
}

/// The acknowledged writes: a number of entries (index 0 first), and the term of the vote.
#[derive(Clone, Copy, Debug, Default)]
struct Acknowledged {
    entries: u64,
    vote: u64,
}

/// Executes the steps, up to the first error.
fn execute(
    disk: &MemoryDisk,
    steps: &[Step],
    expected: &ExpectedStates,
) -> (Acknowledged, Option<io::Error>) {
    let mut acknowledged = Acknowledged::default();
    let mut run = || -> io::Result<()> {
        let mut journal = start(disk).map_err(io::Error::other)?.log.journal;
        let mut snapshot = None;
        let mut purgeable = None;
        let mut installed = None;
        for step in steps {
            match *step {
                Vote(term) => {
                    let vote = VoteRecord {
                        cluster: IDENTITY.cluster,
                        node: 1,
                        term,
                        candidate: 1,
                        committed: true,
                    };
                    journal.write(&[LogWrite::Vote(vote)])?;
                    acknowledged.vote = term;
                }
                Append(count) => {
                    let indexes = acknowledged.entries..acknowledged.entries + count;
                    let entries = indexes.map(|index| (0, Arc::new(log_entry(index)))).collect();
                    journal.write(&[LogWrite::Append(entries)])?;
                    acknowledged.entries += count;
                    journal.note_committed(Some(id(acknowledged.entries - 1)));
                }
                Snapshot | Install(_) => {
                    if let Install(ahead) = *step {
                        acknowledged.entries += ahead;
                    }
                    let last = acknowledged.entries - 1;
                    let mut position = expected.position(last);
                    if let Install(_) = step {
                        installed = Some(id(last));
                    }
                    position.installed = installed;
                    let write = snapshots(disk).write(&expected.state(last), &position.encode());
                    if let (Err(_), Install(ahead)) = (&write, *step) {
                        acknowledged.entries -= ahead;
                    }
                    write.map_err(io::Error::other)?;
                    if let Install(_) = step {
                        journal.write(&[LogWrite::Purge(id(last))])?;
                    }
                    purgeable = snapshot.replace(last);
                }
                Purge => {
                    if let Some(upto) = purgeable {
                        journal.write(&[LogWrite::Purge(id(upto))])?;
                    }
                }
                Marker => journal.write_marker()?,
            }
        }
        Ok(())
    };
    let error = run().err();
    (acknowledged, error)
}

/// Checks the state after a start, and that the log accepts further entries.
fn check(
    disk: &MemoryDisk,
    acknowledged: Acknowledged,
    expected: &ExpectedStates,
) -> Result<(), String> {
    let found = start(disk).map_err(|error| error.to_string())?;
    let applied = found.position.last.map(|id| id.index);
    let mut state = found.state;
    let mut entries = applied.map_or(0, |index| index + 1);
    let rest = found.log.entries_from(&*raft(disk), entries);
    for entry in rest.map_err(|error| error.to_string())? {
        let index = entry.entry.id.index;
        if index != entries {
            return Err(format!("entry {index} instead of {entries}"));
        }
        if entry.entry != log_entry(index).entry {
            return Err(format!("entry {index} is another"));
        }
        apply(&mut state, index);
        entries += 1;
    }
    if entries < acknowledged.entries {
        return Err(format!("{entries} entries of {}", acknowledged.entries));
    }
    if entries > 0 && state.digest() != expected.digests[entries as usize - 1] {
        return Err(format!("another state after {entries} entries"));
    }
    let vote = found.log.vote.map_or(0, |vote| vote.term);
    if vote < acknowledged.vote {
        return Err(format!("vote {vote} after {}", acknowledged.vote));
    }
    let ends = found.log.ends().1.map(|id| id.index);
    let mut journal = found.log.journal;
    if let Some(applied) = applied
        && ends < Some(applied)
    {
        // openraft does the same at a start: a snapshot was installed, and the log not yet purged.
        journal.write(&[LogWrite::Purge(id(applied))]).map_err(|error| error.to_string())?;
    }
    let next = vec![(0, Arc::new(log_entry(entries)))];
    if entries < expected.digests.len() as u64 && vote > 0 {
        journal.write(&[LogWrite::Append(next)]).map_err(|error| error.to_string())?;
        let again =
            start(&disk.after(PowerLoss::LosesAll)).map_err(|error| format!("again: {error}"))?;
        let last = again.log.ends().1.map(|id| id.index);
        if last != Some(entries) {
            return Err(format!("then ends at {last:?} instead of {entries}"));
        }
    }
    Ok(())
}

/// The numbers of cases that were checked.
#[derive(Debug, Default)]
struct Coverage {
    points: u64,
    losses: u64,
    second_points: u64,
    second_losses: u64,
}

fn crash_everywhere(steps: &[Step], voters: &'static [u64]) -> Coverage {
    let expected = ExpectedStates::new(steps, voters);
    let operations = {
        let disk = MemoryDisk::default();
        let (acknowledged, error) = execute(&disk, steps, &expected);
        assert!(error.is_none(), "{error:?}");
        let operations = disk.operations();
        check(&disk, acknowledged, &expected).unwrap();
        operations
    };
    let mut coverage = Coverage::default();
    for at in 0..operations {
        let disk = MemoryDisk::with_fault(at, DiskFault::PowerLoss);
        let (acknowledged, error) = execute(&disk, steps, &expected);
        assert!(error.is_some(), "operation {at} was not reached");
        coverage.points += 1;
        for loss in disk.power_losses(4) {
            coverage.losses += 1;
            let left = || disk.after(loss);
            let result = check(&left(), acknowledged, &expected);
            assert_eq!(result, Ok(()), "power lost at operation {at}, {loss:?}");
            let starting = {
                let left = left();
                start(&left).unwrap();
                left.operations()
            };
            for second in 0..starting {
                let left = left();
                left.fail_at(second, DiskFault::PowerLoss);
                assert!(start(&left).is_err());
                coverage.second_points += 1;
                for again in left.power_losses(1) {
                    coverage.second_losses += 1;
                    let result = check(&left.after(again), acknowledged, &expected);
                    let place = format!("operation {at}, {loss:?}, then {second}, {again:?}");
                    assert_eq!(result, Ok(()), "power lost at {place}");
                }
            }
        }
    }
    coverage
}

#[test]
#[allow(clippy::print_stderr, reason = "the coverage is part of the result")]
fn f28_power_lost_at_any_operation_and_again_during_recovery_loses_nothing_acknowledged() {
    for (name, steps, voters) in
        [("the only voter", ALONE, [1].as_slice()), ("one of two", FOLLOWER, &[1, 2])]
    {
        let coverage = crash_everywhere(steps, voters);
        eprintln!("{name}: {coverage:?}");
        assert!(coverage.points > 80 && coverage.second_points > 1_000, "{coverage:?}");
    }
}
