//! The checkpoint on real files, whole and damaged.

use std::fs;

use ottla_env::VitalTasks;
use ottla_env::disk::{DiskFault, MemoryDisk};
use ottla_format::command::{Command, CommandBody, CreateTopic};
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_format::raft_entry::{AppliedPosition, Entry, EntryContent, LogId};
use ottla_model::{AppliedIndex, TimestampMs, TopicId, TopicName};
use ottla_telemetry::Metrics;

use super::*;
use crate::limits::CHECKPOINT_BATCH_CHANGES_MAX;
use crate::raft::StateMachine;
use crate::raft_log::{AppliedIndexes, LogEntry, LogIdentity, LogOptions, RaftLog};

const CLUSTER: ClusterId = ClusterId(0xc1);

fn create(state: &mut State, topics: std::ops::RangeInclusive<u64>) {
    for at in topics {
        let body = CommandBody::CreateTopic(CreateTopic {
            id: TopicId(u128::from(at)),
            name: TopicName::new(&format!("topic-{at}")).unwrap(),
            partitions: 3,
            replication_factor: 1,
            configs: Default::default(),
        });
        let index = AppliedIndex(state.applied().0 + 1);
        state.apply(index, &Command { time: TimestampMs(at as i64), body });
    }
}

fn delete(state: &mut State, topic: u64) {
    let body = CommandBody::DeleteTopic(TopicId(u128::from(topic)));
    let index = AppliedIndex(state.applied().0 + 1);
    state.apply(index, &Command { time: TimestampMs(0), body });
}

fn write(checkpoint: &mut Checkpoint, state: &mut State, meta: &[u8]) {
    let (copy, dirty) = state.cut_checkpoint();
    checkpoint.write(&copy, &dirty, meta).unwrap();
}

/// Opens, and closes again.
fn loaded(path: &Path) -> Option<LoadedCheckpoint> {
    Checkpoint::open(path, CLUSTER).unwrap().1
}

#[test]
fn changes_are_written_and_read_back() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, found) = Checkpoint::open(&path, CLUSTER).unwrap();
    assert!(found.is_none());
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=20);
    write(&mut checkpoint, &mut state, b"one");
    create(&mut state, 21..=25);
    delete(&mut state, 3);
    write(&mut checkpoint, &mut state, b"two");
    drop(checkpoint);

    let (mut checkpoint, found) = Checkpoint::open(&path, CLUSTER).unwrap();
    let LoadedCheckpoint { state: mut again, meta } = found.unwrap();
    assert_eq!((again.identity(), meta.as_slice()), (state.identity(), b"two".as_slice()));
    // Changes of the loaded state add to the tree.
    create(&mut again, 30..=31);
    delete(&mut again, 4);
    write(&mut checkpoint, &mut again, b"three");
    drop(checkpoint);
    assert_eq!(loaded(&path).unwrap().state.identity(), again.identity());
}

#[test]
fn a_tree_that_was_written_at_once_is_not_bloated_whatever_its_size() {
    let folder = tempfile::tempdir().unwrap();
    let (mut checkpoint, _) = Checkpoint::open(&folder.path().join("checkpoint"), CLUSTER).unwrap();
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=20);
    // Stands for the texts that clients store beside their offsets.
    let texts = vec![7; 4 << 20];
    write(&mut checkpoint, &mut state, &texts);
    assert!(!checkpoint.is_bloated(&state, 1 << 20).unwrap());
}

#[test]
fn a_tree_is_bloated_when_its_files_outgrow_the_state_and_not_when_it_begins_anew() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, CLUSTER).unwrap();
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=20);
    write(&mut checkpoint, &mut state, b"");
    let fresh = checkpoint.tree.as_ref().unwrap().bytes_on_disk().unwrap();
    assert!(!checkpoint.is_bloated(&state, fresh).unwrap());
    let mut topic = 20;
    while !checkpoint.is_bloated(&state, fresh).unwrap() {
        topic += 1;
        assert!(topic < 10_000, "sled frees what was replaced at once");
        create(&mut state, topic..=topic);
        delete(&mut state, topic);
        write(&mut checkpoint, &mut state, &[7; 4_096]);
    }
    state.lost_checkpoint();
    checkpoint.reset().unwrap();
    write(&mut checkpoint, &mut state, b"");
    assert!(!checkpoint.is_bloated(&state, fresh).unwrap());
    drop(checkpoint);
    assert_eq!(loaded(&path).unwrap().state.identity(), state.identity());
}

#[test]
fn another_state_replaces_the_whole_content() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, CLUSTER).unwrap();
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=20);
    write(&mut checkpoint, &mut state, b"");
    let mut other = State::new(CLUSTER);
    create(&mut other, 100..=101);
    write(&mut checkpoint, &mut other, b"");
    drop(checkpoint);
    assert_eq!(loaded(&path).unwrap().state.identity(), other.identity());
}

#[test]
fn writes_of_several_batches_are_read_back_and_a_part_of_one_is_not_believed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, CLUSTER).unwrap();
    let topics = CHECKPOINT_BATCH_CHANGES_MAX as u64 / 3;
    let mut state = State::new(CLUSTER);
    for first in [1, topics + 1] {
        state = State::new(CLUSTER);
        create(&mut state, first..=first + topics);
        assert!(state.records().count() > CHECKPOINT_BATCH_CHANGES_MAX);
        write(&mut checkpoint, &mut state, b"");
    }
    drop(checkpoint);
    assert_eq!(loaded(&path).unwrap().state.identity(), state.identity());

    create(&mut state, 3 * topics..=4 * topics);
    let (copy, dirty) = state.cut_checkpoint();
    let tree = SledTree::open(&path).unwrap();
    let mut unfinished = batches::SledBatches::new(&tree.0);
    copy.changed_records(&dirty, &mut |change| unfinished.add(change).unwrap());
    tree.0.flush().unwrap();
    assert!(tree.load(CLUSTER).is_err());
}

#[test]
fn the_checkpoint_of_another_cluster_is_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, ClusterId(0xc2)).unwrap();
    write(&mut checkpoint, &mut State::new(ClusterId(0xc2)), b"");
    drop(checkpoint);
    assert!(loaded(&path).is_none());
    assert!(loaded(&path).is_none());
}

#[test]
fn a_file_in_its_place_is_an_error_and_not_a_panic() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    fs::write(&path, b"not a directory").unwrap();
    assert!(matches!(Checkpoint::open(&path, CLUSTER), Err(CheckpointError::Io { .. })));
}

/// A checkpoint with any damage to its files has its whole state or none, and can be written again.
#[test]
fn a_damaged_checkpoint_is_deleted_and_rebuilt() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, CLUSTER).unwrap();
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=50);
    write(&mut checkpoint, &mut state, b"");
    drop(checkpoint);
    let whole = fs::read(path.join("db")).unwrap();
    let config = fs::read(path.join("conf")).unwrap();
    let random = ottla_env::Random::seeded(7);
    let mut deleted = 0;
    for round in 0..30 {
        let mut damaged = whole.clone();
        match round % 3 {
            0 => damaged.truncate(random.below(whole.len() as u64) as usize),
            1 => {
                for _ in 0..20 {
                    let at = random.below(damaged.len() as u64 / 64) as usize;
                    damaged[at] ^= 1 << random.below(8);
                }
            }
            _ => {
                let at = random.below(damaged.len() as u64) as usize;
                damaged[at..].fill(0xa5);
            }
        }
        let _ = fs::remove_dir_all(&path);
        fs::create_dir(&path).unwrap();
        fs::write(path.join("db"), &damaged).unwrap();
        fs::write(path.join("conf"), &config).unwrap();
        let (mut checkpoint, found) = Checkpoint::open(&path, CLUSTER).unwrap();
        match found {
            Some(found) => assert_eq!(found.state.identity(), state.identity()),
            None => {
                deleted += 1;
                state.lost_checkpoint();
                write(&mut checkpoint, &mut state, b"");
                drop(checkpoint);
                assert_eq!(loaded(&path).unwrap().state.identity(), state.identity());
            }
        }
    }
    assert!(deleted > 0);
}

/// Runs a writer until it is stopped, over a log with one entry on this disk. Returns the number of operations up to the
/// sync of that entry; an idle log adds more.
async fn write_and_stop(path: &Path, machine: StateMachine, disk: &MemoryDisk) -> u64 {
    let (checkpoint, _) = Checkpoint::open(path, CLUSTER).unwrap();
    let (identity, applied) =
        (LogIdentity { cluster: CLUSTER, node: 1 }, AppliedIndexes::default());
    let (log, _writer) = RaftLog::start(
        disk.directory("raft"),
        identity,
        LogOptions::default(),
        applied,
        Metrics::new(),
    )
    .unwrap();
    let entry = Entry { id: LogId { term: 1, node: 1, index: 0 }, payload: EntryContent::Blank };
    let entry = LogEntry { entry, command: None };
    let (report, operations) = tokio::sync::oneshot::channel();
    let disk = disk.clone();
    log.append(vec![entry], Box::new(move |_| report.send(disk.operations()).unwrap()))
        .await
        .unwrap();
    CheckpointWriter::start(checkpoint, machine, log, &VitalTasks::default()).stop().await;
    operations.await.unwrap()
}

#[tokio::test]
async fn the_writer_writes_once_more_when_it_is_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=5);
    let (identity, position) = (state.identity(), AppliedPosition::default());
    let machine = StateMachine::new(state, position.clone());
    write_and_stop(&path, machine, &MemoryDisk::default()).await;
    let found = loaded(&path).unwrap();
    assert_eq!((found.state.identity(), found.meta), (identity, position.encode()));
}

/// A follower applies what the others hold. After a loss of power its log may lack it, and a checkpoint that
/// has it would look like a damaged log.
#[tokio::test]
async fn a_checkpoint_has_no_entry_that_is_not_durable_in_the_log() {
    let operations = {
        let disk = MemoryDisk::default();
        let folder = tempfile::tempdir().unwrap();
        let machine = StateMachine::new(State::new(CLUSTER), AppliedPosition::default());
        write_and_stop(&folder.path().join("checkpoint"), machine, &disk).await
    };
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=5);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    // The last operation is the sync of the entry.
    let disk = MemoryDisk::with_fault(operations - 1, DiskFault::Error(io::ErrorKind::Other));
    write_and_stop(&path, StateMachine::new(state, AppliedPosition::default()), &disk).await;
    assert!(loaded(&path).is_none());
}

/// The node must not start, and leaves the checkpoint to the version that can read it.
#[test]
fn a_checkpoint_of_a_level_that_is_not_known_is_refused_and_stays() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("checkpoint");
    let (mut checkpoint, _) = Checkpoint::open(&path, CLUSTER).unwrap();
    let mut state = State::new(CLUSTER);
    create(&mut state, 1..=3);
    let body = CommandBody::RaiseFeatureLevel { to: FeatureLevel(NEWEST.0 + 1) };
    state.apply(AppliedIndex(4), &Command { time: TimestampMs(4), body });
    write(&mut checkpoint, &mut state, b"meta");
    drop(checkpoint);
    for _ in 0..2 {
        let error = Checkpoint::open(&path, CLUSTER).unwrap_err();
        assert!(matches!(error, CheckpointError::NewerLevel(_)), "{error}");
    }
}
