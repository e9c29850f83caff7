//! Measures how long a leader looks for expired records, and how fast it trims them, on one core.
//!
//! `cargo run --release --example retention_speed -p ottla-benches`, or `make scale CASES=retention`
//!
//! Each row has a state with a million extents, the last row with ten million, in partitions of one depth.
//! The looks are those of the leader, at some partitions at a time. First nothing is expired; then everything
//! is, and each look is followed by the command that trims what it found.

#![allow(clippy::print_stdout, reason = "a program for people")]
#![allow(clippy::unwrap_used, reason = "a measurement that fails may panic")]

use std::time::Duration;

use ottla_control_plane::limits::RETENTION_PARTITIONS;
use ottla_control_plane::state::State;
use ottla_format::command::{
    Command, CommandBody, CommandReply, CommitBatch, CommitObject, CommitObjects, CreateTopic,
    RegisterBroker,
};
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ClusterId, ObjectSeq,
    PartitionId, PartitionIndex, ProcessNonce, TimestampMs, TopicId, TopicName,
};
use tokio::time::Instant;

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
const BEGIN: TimestampMs = TimestampMs(1_700_000_000_000);
/// Longer than the default retention.
const EXPIRED: TimestampMs = TimestampMs(BEGIN.0 + 8 * 86_400_000);
/// Partitions of a topic, and batches of an object.
const PER_TOPIC: i32 = 1_000;
/// Looks at all partitions without anything expired: a median of them.
const LOOKS: usize = 21;

struct Bench {
    state: State,
    time: TimestampMs,
}

impl Bench {
    fn new(partitions: i32, extents: u64) -> Self {
        let mut bench = Self { state: State::new(ClusterId(1)), time: BEGIN };
        bench.apply(CommandBody::RegisterBroker(RegisterBroker {
            broker: AUTHOR.broker,
            nonce: ProcessNonce(1),
            profile: Default::default(),
        }));
        let topics: Vec<_> = (0..partitions).step_by(PER_TOPIC as usize).collect();
        for first in &topics {
            bench.apply(CommandBody::CreateTopic(CreateTopic {
                id: TopicId(*first as u128 + 1),
                name: TopicName::new(&format!("topic-{first}")).unwrap(),
                partitions: PER_TOPIC.min(partitions),
                replication_factor: 3,
                configs: Default::default(),
            }));
        }
        let mut seq = 0;
        for _ in 0..extents {
            for first in &topics {
                bench.commit(seq, TopicId(*first as u128 + 1), PER_TOPIC.min(partitions));
                seq += 1;
            }
        }
        assert_eq!(bench.state.size().extents, extents * partitions as u64);
        bench
    }

    fn apply(&mut self, body: CommandBody) -> CommandReply {
        let index = AppliedIndex(self.state.applied().0 + 1);
        self.state.apply(index, &Command { time: self.time, body }).reply
    }

    /// Commits an object with a batch for each partition of a topic.
    fn commit(&mut self, seq: u64, topic: TopicId, partitions: i32) {
        let batch = |index: i32| CommitBatch {
            partition: PartitionId { topic, index: PartitionIndex(index) },
            position: BytePosition(64 + 1_000 * index as u64),
            length: 1_000,
            last_offset_delta: 9,
            max_timestamp: BEGIN,
            producer: None,
            transaction: None,
        };
        let batches: Vec<_> = (0..partitions).map(batch).collect();
        let (seq, size) = (ObjectSeq(seq), 64 + 1_000 * batches.len() as u64);
        let object = CommitObject { seq, attempt: Attempt(0), size, batches };
        let commit = CommitObjects { author: AUTHOR, frontier: seq, objects: vec![object] };
        self.apply(CommandBody::CommitObjects(commit));
    }

    /// Looks at all partitions once, and trims what is expired. Returns the longest step: a look with its
    /// command.
    fn expire(&mut self) -> Duration {
        let (mut from, mut longest) = (None, Duration::ZERO);
        loop {
            let begin = Instant::now();
            let found = self.state.expired_records(from, RETENTION_PARTITIONS);
            if !found.trims.is_empty() {
                self.apply(CommandBody::TrimPartitions(found.trims));
            }
            longest = longest.max(begin.elapsed());
            from = found.next;
            if from.is_none() {
                return longest;
            }
        }
    }
}

fn main() {
    println!(
        "| partitions | extents in each | CPU of a core for 100,000 looks in a minute (%) | extents trimmed per \
         second | longest step (ms) |\n| --- | --- | --- | --- | --- |"
    );
    // The ten million extents of the last row take some 600 MB.
    for (partitions, extents) in [(100_000, 10), (1_000, 1_000), (10, 100_000), (1_000, 10_000)] {
        let mut bench = Bench::new(partitions, extents);
        let mut looks: Vec<Duration> = (0..LOOKS)
            .map(|_| {
                let begin = Instant::now();
                bench.expire();
                begin.elapsed()
            })
            .collect();
        looks.sort_unstable();
        let for_each = looks[LOOKS / 2].as_secs_f64() / f64::from(partitions);

        bench.time = EXPIRED;
        bench.apply(CommandBody::Tick);
        let (begin, mut longest) = (Instant::now(), Duration::ZERO);
        while bench.state.size().extents > 0 {
            longest = longest.max(bench.expire());
        }
        let trimmed = (extents * partitions as u64) as f64 / begin.elapsed().as_secs_f64();
        println!(
            "| {partitions} | {extents} | {:.3} | {trimmed:.0} | {:.1} |",
            100.0 * for_each * 100_000.0 / 60.0,
            longest.as_secs_f64() * 1e3
        );
    }
}
