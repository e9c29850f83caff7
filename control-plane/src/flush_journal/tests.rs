//! A journal on a disk that loses power, fails, or is full.

use std::path::Path;
use std::time::Duration;

use ottla_control_api::HeldBatch;
use ottla_env::disk::{Directory, Disk, DiskFault, DiskSpace, MemoryDisk, PowerLoss};
use ottla_env::{Random, delay};
use ottla_format::command::{Command, CommandBody, CommitInline, RegisterBroker};
use ottla_format::staged::FlushPlace;
use ottla_model::{
    AppliedIndex, BrokerAuthor, BrokerEpoch, BrokerId, ClusterId, ObjectSeq, ProcessNonce,
    TimestampMs,
};
use ottla_telemetry::Metrics;
use tokio::task::JoinHandle;

use super::*;
use crate::state::State;

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };

/// Longer than a file stays open, and then free.
const REMOVED_WITHIN: Duration = Duration::from_secs(25);

struct RunningJournal {
    journal: FlushJournal,
    state: Arc<Mutex<State>>,
    task: JoinHandle<()>,
}

/// A disk with so many free bytes.
#[derive(Debug)]
struct FreeSpace(u64);

impl Disk for FreeSpace {
    fn open_directory(&self, _: &Path) -> std::io::Result<Arc<dyn Directory>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    fn space(&self, _: &Path) -> Option<DiskSpace> {
        Some(DiskSpace { available: self.0, size: u64::MAX })
    }
}

impl RunningJournal {
    fn start(disk: &MemoryDisk, free_bytes: u64) -> Self {
        let parent = disk.directory("");
        let exists = JournalPlace::exists_in(&*parent).unwrap();
        let space: Arc<dyn Disk> = Arc::new(FreeSpace(free_bytes));
        let place =
            JournalPlace { parent, exists, disk: (space, "".into()), random: Random::seeded(1) };
        let (journal, writer) = FlushJournal::new(7, place);
        let state = Arc::new(Mutex::new(State::new(ClusterId(1))));
        let applied = Arc::clone(&state);
        let task = tokio::spawn(writer.run(move || applied.lock().clone(), Metrics::new()));
        Self { journal, state, task }
    }

    fn apply(&self, body: CommandBody) {
        let mut state = self.state.lock();
        let index = AppliedIndex(state.applied().0 + 1);
        state.apply(index, &Command { time: TimestampMs(0), body });
    }

    /// The state machine declines the flushes up to this one.
    fn decide(&self, last: u64) {
        let register = RegisterBroker {
            broker: AUTHOR.broker,
            nonce: ProcessNonce(1),
            profile: Arc::default(),
        };
        self.apply(CommandBody::RegisterBroker(register));
        let flush = CommitInline {
            author: AUTHOR,
            seq: ObjectSeq(last),
            follows: 0,
            batches: Vec::new(),
            holders: Vec::new(),
        };
        self.apply(CommandBody::CommitInline(flush));
    }

    async fn hold(&self, seq: u64, length: usize) -> Result<JournalReceipt, CallError> {
        let bytes = Bytes::from(vec![seq as u8; length]);
        let batch = HeldBatch { index: 3, checksum: crc32c_of(&bytes), bytes };
        self.journal
            .hold(HeldBatches { author: AUTHOR, seq: ObjectSeq(seq), batches: vec![batch] })
            .await
    }

    /// Whether the files have the batch of [`Self::hold`].
    async fn has(&self, seq: u64, length: usize) -> bool {
        delay(limits::RECENT_AGE_MAX + limits::UPKEEP_INTERVAL).await;
        let place = FlushPlace { author: AUTHOR, seq: ObjectSeq(seq), index: 3 };
        let checksum = crc32c_of(&vec![seq as u8; length]);
        let batch = StagedBatch { place, entry: AppliedIndex(1), length: length as u32, checksum };
        assert_eq!(self.journal.recent(&batch), None);
        self.journal.read(&[batch]).await.unwrap()[0].is_some()
    }
}

fn files(disk: &MemoryDisk) -> usize {
    disk.directory("journal").list().unwrap().len()
}

#[tokio::test(start_paused = true)]
async fn a_batch_with_a_receipt_outlasts_a_fault_at_any_operation() {
    for fault in [DiskFault::PowerLoss, DiskFault::Error(std::io::ErrorKind::StorageFull)] {
        for at in 0..12 {
            let disk = MemoryDisk::with_fault(at, fault);
            let running = RunningJournal::start(&disk, u64::MAX);
            let mut held = Vec::new();
            for seq in 0..4 {
                held.extend(running.hold(seq, 700).await.map(|_| seq));
            }
            assert!(fault == DiskFault::PowerLoss || held.len() >= 3, "one error costs one flush");
            let restarted = RunningJournal::start(&disk.after(PowerLoss::LosesAll), u64::MAX);
            for seq in held {
                assert!(restarted.has(seq, 700).await, "{fault:?} at {at}: flush {seq}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_flush_stays_until_it_is_decided_and_then_leaves_the_disk() {
    let disk = MemoryDisk::default();
    let running = RunningJournal::start(&disk, u64::MAX);
    assert_eq!(running.hold(5, 100).await, Ok(JournalReceipt { holder: 7 }));
    delay(REMOVED_WITHIN).await;
    assert!(running.has(5, 100).await, "this controller has not applied the registration");
    running.decide(4);
    delay(REMOVED_WITHIN).await;
    assert!(running.has(5, 100).await);
    running.decide(5);
    delay(REMOVED_WITHIN).await;
    assert_eq!(files(&disk), 0);
    assert!(!running.has(5, 100).await);
}

#[tokio::test(start_paused = true)]
async fn free_files_are_used_again_and_a_full_disk_refuses_only_new_ones() {
    const LENGTH: usize = limits::FILE_BYTES as usize;
    let disk = MemoryDisk::default();
    let running = RunningJournal::start(&disk, u64::MAX);
    for seq in 0..4 {
        running.hold(seq, LENGTH).await.unwrap();
        running.decide(seq);
    }
    assert_eq!(files(&disk), 2);
    running.task.abort();
    let full = RunningJournal::start(&disk.after(PowerLoss::LosesAll), 1 << 20);
    let refused = full.hold(4, 100).await.unwrap_err();
    assert!(refused.to_string().contains("less than 1 GiB"), "{refused}");
    full.decide(3);
    full.hold(5, 100).await.unwrap();
    assert!(full.has(5, 100).await);
    assert!(running.journal.read(&[]).await.is_err(), "a journal that has stopped denies nothing");
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_longer_use_of_a_file_does_not_stay() {
    const LENGTH: usize = limits::FILE_BYTES as usize;
    let disk = MemoryDisk::default();
    let running = RunningJournal::start(&disk, u64::MAX);
    for (seq, length) in (0..).zip([LENGTH + 5_000, LENGTH, LENGTH, LENGTH]) {
        running.hold(seq, length).await.unwrap();
        running.decide(seq);
    }
    let first = disk.directory("journal").open("00000000.journal").unwrap();
    assert!(first.read_at(&mut [0], limits::FILE_BYTES + 1_000).is_err());
}
