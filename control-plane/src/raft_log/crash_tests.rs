//! Crashes at every operation of a log on its disk. Afterwards the log has every acknowledged entry, and
//! none that was never written.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ottla_env::disk::{DiskFault, MemoryDisk, PowerLoss};
use ottla_format::command::CommandKind;
use ottla_format::raft_entry::{Entry, EntryContent, LogId};
use ottla_format::vote::VoteRecord;
use ottla_model::ClusterId;
use ottla_telemetry::Metrics;

use super::entry_table::LogEntry;
use super::journal::{Journal, LogWrite};
use super::open::open;
use super::{AppliedIndexes, LogIdentity, LogOptions, LogWriter, OpenLogError, RaftLog};
use crate::limits::LOG_IDLE;

/// The most threads that tokio starts for blocking work.
const BLOCKING_THREADS: usize = 512;

const IDENTITY: LogIdentity = LogIdentity { cluster: ClusterId(5), node: 1 };
/// Small, so that few entries fill many segments.
const OPTIONS: LogOptions = LogOptions { segment_bytes: 400, cache_bytes: 1_000 };

fn id(term: u64, index: u64) -> LogId {
    LogId { term, node: 1, index }
}

fn log_entry(term: u64, index: u64) -> LogEntry {
    // The head of a command of a known kind.
    let tick = [CommandKind::Tick as u8, 1, 0];
    let text = format!("entry {index} of term {term}");
    let payload = EntryContent::Command(Bytes::from([&tick[..], text.as_bytes()].concat()));
    LogEntry { entry: Entry { id: id(term, index), payload }, command: None }
}

fn append(term: u64, indexes: std::ops::Range<u64>) -> LogWrite {
    LogWrite::Append(indexes.map(|index| (0, Arc::new(log_entry(term, index)))).collect())
}

fn vote(term: u64) -> VoteRecord {
    VoteRecord { cluster: IDENTITY.cluster, node: 1, term, candidate: 1, committed: true }
}

/// The content of a log: log ids from the purged one on, and the vote's term.
#[derive(Clone, Debug, Default, PartialEq)]
struct LogModel {
    purged: Option<u64>,
    entries: Vec<LogId>,
    vote: u64,
}

impl LogModel {
    fn apply(&mut self, write: &LogWrite) {
        match write {
            LogWrite::Append(entries) => {
                self.entries.extend(entries.iter().map(|(_, e)| e.entry.id))
            }
            LogWrite::Truncate(after) => {
                self.entries.retain(|id| Some(id.index) <= after.map(|after| after.index));
            }
            LogWrite::Purge(upto) => {
                self.purged = Some(upto.index);
                self.entries.retain(|id| id.index > upto.index);
            }
            LogWrite::Vote(vote) => self.vote = vote.term,
            LogWrite::Barrier => {}
        }
    }
}

/// Batches as a node writes them: votes, appends, a conflict, purges.
fn batches() -> Vec<Vec<LogWrite>> {
    let mut batches = vec![
        vec![LogWrite::Vote(vote(1)), append(1, 0..1)],
        vec![append(1, 1..4), append(1, 4..9)],
        vec![append(1, 9..14)],
        vec![LogWrite::Truncate(Some(id(1, 10))), append(2, 11..13)],
        vec![append(2, 13..14), LogWrite::Vote(vote(3)), append(3, 14..20)],
        vec![LogWrite::Purge(id(1, 8))],
        vec![append(3, 20..26), LogWrite::Barrier],
        vec![LogWrite::Purge(id(3, 19)), append(3, 26..27)],
        vec![LogWrite::Truncate(Some(id(3, 24)))],
    ];
    batches.extend((25..40).map(|index| vec![append(4, index..index + 1)]));
    batches
}

/// Writes all batches, up to the first error. Returns the contents that may be found afterwards: the
/// acknowledged one and, one write further each, those of the batch in flight.
fn write_batches(disk: &MemoryDisk) -> (Vec<LogModel>, Option<io::Error>) {
    let mut acknowledged = LogModel::default();
    let run = |acknowledged: &mut LogModel| -> Result<(), (Vec<LogModel>, io::Error)> {
        let opened = open(disk.directory(""), IDENTITY, OPTIONS, Default::default());
        let mut journal: Journal = match opened {
            Ok(opened) => opened.journal,
            Err(error) => return Err((Vec::new(), io::Error::other(error.to_string()))),
        };
        for batch in batches() {
            let mut possible = Vec::new();
            let mut model = acknowledged.clone();
            for write in &batch {
                // Each entry of an append may be the last that arrived.
                if let LogWrite::Append(entries) = write {
                    for count in 0..entries.len() {
                        let mut partly = model.clone();
                        partly.entries.extend(entries[..count].iter().map(|(_, e)| e.entry.id));
                        possible.push(partly);
                    }
                }
                model.apply(write);
                possible.push(model.clone());
            }
            journal.write(&batch).map_err(|error| (possible, error))?;
            *acknowledged = model;
            journal.write_marker().map_err(|error| (Vec::new(), error))?;
        }
        Ok(())
    };
    match run(&mut acknowledged) {
        Ok(()) => (vec![acknowledged], None),
        Err((mut possible, error)) => {
            possible.push(acknowledged);
            (possible, Some(error))
        }
    }
}

fn read_back(disk: &MemoryDisk) -> Result<LogModel, OpenLogError> {
    let opened = open(disk.directory(""), IDENTITY, OPTIONS, Default::default())?;
    let entries = opened.entries;
    let first = entries.purged().map_or(0, |purged| purged.index + 1);
    let ids = (first..first + entries.len() as u64).map(|index| entries.id(index).unwrap());
    Ok(LogModel {
        purged: entries.purged().map(|purged| purged.index),
        entries: ids.collect(),
        vote: opened.vote.map_or(0, |vote| vote.term),
    })
}

#[test]
fn a_log_without_faults_reads_back_from_several_segments() {
    let disk = MemoryDisk::default();
    let (models, error) = write_batches(&disk);
    assert!(error.is_none());
    assert_eq!(read_back(&disk).unwrap(), models[0]);
    let segments = disk.directory("").list().unwrap();
    assert!(segments.len() > 3, "{segments:?}");
    assert!(!segments.contains(&super::segment_name(0)), "the purged ones are gone");
}

#[test]
fn a_power_loss_at_every_operation_loses_nothing_that_was_acknowledged() {
    let operations = {
        let disk = MemoryDisk::default();
        write_batches(&disk);
        disk.operations()
    };
    assert!(operations > 60);
    for at in 0..operations {
        let disk = MemoryDisk::with_fault(at, DiskFault::PowerLoss);
        let (possible, _) = write_batches(&disk);
        for seed in 0..12 {
            let left = disk.after(PowerLoss::Random(seed * 1_000 + at));
            let found = read_back(&left)
                .unwrap_or_else(|error| panic!("operation {at}, seed {seed}: {error}"));
            assert!(possible.contains(&found), "operation {at}, seed {seed}: {found:?}");
            // The same is found after a second loss of power.
            let again = read_back(&left.after(PowerLoss::Random(seed))).unwrap();
            assert_eq!(again, found, "operation {at}, seed {seed}");
        }
    }
}

#[test]
fn an_error_at_every_operation_ends_the_journal_and_loses_nothing_that_was_acknowledged() {
    for kind in [io::ErrorKind::StorageFull, io::ErrorKind::Other] {
        let mut at = 0;
        loop {
            let disk = MemoryDisk::with_fault(at, DiskFault::Error(kind));
            let (possible, error) = write_batches(&disk);
            if error.is_none() {
                break;
            }
            let found = read_back(&disk.after(PowerLoss::Random(at))).unwrap();
            assert!(possible.contains(&found), "operation {at}: {found:?}");
            at += 1;
        }
        assert!(at > 60);
    }
}

/// The bytes of a failed sync can be read, and a single voter commits them at once.
#[test]
fn everything_that_a_start_finds_after_an_error_is_durable_before_anyone_builds_on_it() {
    let mut at = 0;
    loop {
        let disk = MemoryDisk::with_fault(at, DiskFault::Error(io::ErrorKind::Other));
        if write_batches(&disk).1.is_none() {
            break;
        }
        let found = read_back(&disk).unwrap();
        let left = read_back(&disk.after(PowerLoss::LosesAll));
        let left = left.unwrap_or_else(|error| panic!("operation {at}: {error}"));
        assert_eq!(left, found, "operation {at}");
        at += 1;
    }
    assert!(at > 60);
}

#[test]
fn a_flipped_bit_in_the_middle_names_the_file_and_the_byte() {
    let disk = MemoryDisk::default();
    write_batches(&disk);
    let names = disk.directory("").list().unwrap();
    let name = names.iter().find(|name| name.ends_with(".log")).unwrap().clone();
    disk.edit(&name, |bytes| bytes[100] ^= 4);
    let error = read_back(&disk).unwrap_err().to_string();
    assert!(error.contains(&name) && error.contains("damaged at byte"), "{error}");
    assert!(error.contains("add the node under a new id"), "{error}");
}

#[test]
fn whole_frames_behind_a_torn_one_do_not_come_back() {
    let disk = MemoryDisk::default();
    let options = LogOptions::default();
    let reopen = || open(disk.directory(""), IDENTITY, options, Default::default()).unwrap();
    let mut journal = reopen().journal;
    journal.write(&[LogWrite::Vote(vote(1)), append(1, 0..1)]).unwrap();
    let first = journal.segments()[0].end as usize;
    journal.write(&[append(1, 1..3)]).unwrap();
    // The first of two entries that were written together did not arrive, the second did.
    disk.edit(&super::segment_name(0), |bytes| bytes[first + 40] ^= 1);
    let mut opened = reopen();
    assert_eq!(opened.entries.len(), 1);
    // This entry replaces the first one and has the same length.
    opened.journal.write(&[append(2, 1..2)]).unwrap();
    let ids: Vec<_> = [0, 1, 2].map(|index| reopen().entries.id(index)).into();
    assert_eq!(ids, [Some(id(1, 0)), Some(id(2, 1)), None]);
}

async fn start(disk: &MemoryDisk) -> (RaftLog, LogWriter) {
    RaftLog::start(disk.directory(""), IDENTITY, OPTIONS, AppliedIndexes::default(), Metrics::new())
        .unwrap()
}

async fn append_and_wait(log: &RaftLog, entries: Vec<LogEntry>) -> io::Result<()> {
    let (sender, durable) = tokio::sync::oneshot::channel();
    log.append(entries, Box::new(move |result| sender.send(result).unwrap())).await?;
    durable.await.unwrap()
}

#[tokio::test]
async fn entries_are_readable_at_once_and_share_syncs() {
    let disk = MemoryDisk::default();
    let (log, writer) = start(&disk).await;
    log.save_vote(vote(1)).await.unwrap();
    let before = disk.syncs();
    let mut waiting = Vec::new();
    // The writer blocks after its first sync. Otherwise the scheduler decides how many entries share one.
    let (resume, resumed) = std::sync::mpsc::channel();
    let mut resumed = Some(resumed);
    for index in 0..100 {
        let ((sender, durable), resumed) = (tokio::sync::oneshot::channel(), resumed.take());
        let on_durable = Box::new(move |result: io::Result<()>| {
            resumed.inspect(|resumed| resumed.recv().unwrap());
            sender.send(result).unwrap();
        });
        log.append(vec![log_entry(1, index)], on_durable).await.unwrap();
        waiting.push(durable);
        assert_eq!(log.read(index..index + 1).await.unwrap()[0].entry, log_entry(1, index).entry);
    }
    resume.send(()).unwrap();
    for durable in waiting {
        durable.await.unwrap().unwrap();
    }
    // Two per segment of 400 bytes, and far fewer than one per entry otherwise.
    assert!(disk.syncs() - before < 60, "{}", disk.syncs() - before);
    // Most were dropped from memory by now.
    let all = log.read(0..1_000).await.unwrap();
    assert_eq!(all.len(), 100);
    assert!((0..100).all(|index| all[index as usize].entry == log_entry(1, index).entry));
    drop(log);
    writer.stop().await;
    assert_eq!(read_back(&disk).unwrap().entries.len(), 100);
}

#[tokio::test]
async fn an_idle_log_marks_what_is_synced_and_committed_once() {
    let disk = MemoryDisk::default();
    let (log, writer) = start(&disk).await;
    log.save_vote(vote(1)).await.unwrap();
    append_and_wait(&log, vec![log_entry(1, 0)]).await.unwrap();
    log.note_committed(Some(id(1, 0)));
    // Wakes the writer, which is idle afterwards.
    log.barrier().await.unwrap();
    let before = disk.operations();
    while disk.operations() == before {
        ottla_env::delay(LOG_IDLE / 10).await;
    }
    ottla_env::delay(3 * LOG_IDLE).await;
    assert!(disk.operations() - before <= 2, "an idle log is not written to");
    drop(log);
    writer.stop().await;
    let opened = open(disk.directory(""), IDENTITY, OPTIONS, Default::default()).unwrap();
    assert_eq!(opened.committed, Some(id(1, 0)));
}

#[tokio::test(flavor = "current_thread")]
async fn the_log_is_written_while_no_thread_of_the_runtime_is_free() {
    let disk = MemoryDisk::default();
    let (log, _writer) = start(&disk).await;
    // As many as a runtime starts, for work that never returns.
    let runtime = tokio::runtime::Handle::current();
    let (hung, release) = std::sync::mpsc::channel::<()>();
    let release = Arc::new(std::sync::Mutex::new(release));
    for _ in 0..BLOCKING_THREADS {
        let release = release.clone();
        runtime.spawn_blocking(move || release.lock().unwrap().recv().is_err());
    }
    log.save_vote(vote(1)).await.unwrap();
    append_and_wait(&log, vec![log_entry(1, 0)]).await.unwrap();
    drop(hung);
}

#[tokio::test]
async fn a_failed_sync_is_never_tried_again() {
    for at in 0..40 {
        let disk = MemoryDisk::with_fault(at, DiskFault::Error(io::ErrorKind::Other));
        let (log, _writer) = match RaftLog::start(
            disk.directory(""),
            IDENTITY,
            OPTIONS,
            AppliedIndexes::default(),
            Metrics::new(),
        ) {
            Ok(started) => started,
            Err(_) => continue,
        };
        let mut failed = log.save_vote(vote(1)).await.is_err();
        for index in 0..10 {
            let result = append_and_wait(&log, vec![log_entry(1, index)]).await;
            assert!(result.is_err() || !failed, "fault {at}: accepted after a failure");
            failed |= result.is_err();
        }
    }
}

#[tokio::test]
async fn a_full_disk_says_so() {
    let disk = MemoryDisk::with_fault(12, DiskFault::Error(io::ErrorKind::StorageFull));
    let (log, _writer) = start(&disk).await;
    let mut last = log.save_vote(vote(1)).await;
    for index in 0..10 {
        last = append_and_wait(&log, vec![log_entry(1, index)]).await;
    }
    let error = last.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    assert!(error.to_string().contains("is full"), "{error}");
}

#[test]
fn short_writes_replace_zeros_which_outlast_a_crash_and_not_a_stop() {
    let disk = MemoryDisk::default();
    let directory = disk.directory("");
    let open_log = || open(directory.clone(), IDENTITY, LogOptions::default(), Default::default());
    let length = || directory.read(&super::segment_name(0)).unwrap().len() as u64;
    let mut journal = open_log().unwrap().journal;
    journal.write(&[LogWrite::Vote(vote(1)), append(1, 0..1)]).unwrap();
    let with_zeros = length();
    for index in 1..100 {
        journal.write(&[append(1, index..index + 1)]).unwrap();
    }
    let frames = journal.segments()[0].end;
    assert!(length() == with_zeros && frames < with_zeros, "{frames} of {with_zeros} bytes");
    let mut opened = open_log().unwrap();
    assert_eq!((opened.ends().1, length()), (Some(id(1, 99)), with_zeros));
    opened.journal.remove_zeros().unwrap();
    assert_eq!(length(), frames);
}

#[test]
fn a_segment_that_is_closed_early_loses_its_zeros() {
    let disk = MemoryDisk::default();
    let open_with = |options| open(disk.directory(""), IDENTITY, options, Default::default());
    let mut journal = open_with(LogOptions::default()).unwrap().journal;
    journal.write(&[LogWrite::Vote(vote(1)), append(1, 0..20)]).unwrap();
    let mut journal = open_with(OPTIONS).unwrap().journal;
    journal.write(&[append(1, 20..21)]).unwrap();
    assert_eq!(journal.segments().len(), 2);
    let after = disk.after(PowerLoss::LosesAll);
    let opened = open(after.directory(""), IDENTITY, OPTIONS, Default::default()).unwrap();
    assert_eq!(opened.ends().1, Some(id(1, 20)));
}
