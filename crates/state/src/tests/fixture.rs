//! A state with shortcuts for common commands.

use ottla_control_api::InlineConfigs;
use ottla_control_api::view::Change;
use ottla_format::command::*;
use ottla_model::*;

use crate::State;
use crate::commands::Applied;

pub(super) const CLUSTER: ClusterId = ClusterId(0xc1);

pub(super) fn partition(topic: u128, index: i32) -> PartitionId {
    PartitionId { topic: TopicId(topic), index: PartitionIndex(index) }
}

pub(super) fn producer(id: i64, epoch: i16, sequence: i32) -> Option<BatchProducer> {
    Some(BatchProducer {
        id: ProducerId(id),
        epoch: ProducerEpoch(epoch),
        base_sequence: Sequence(sequence),
    })
}

/// A batch of `records` records in 100 bytes; its position is set by [`object`].
pub(super) fn batch(
    partition: PartitionId,
    records: i32,
    producer: Option<BatchProducer>,
) -> CommitBatch {
    CommitBatch {
        partition,
        position: BytePosition(0),
        length: 100,
        last_offset_delta: records - 1,
        max_timestamp: TimestampMs(5_000),
        producer,
        transaction: None,
    }
}

/// A batch of `records` records in `length` bytes, which differ by its timestamp.
pub(super) fn inline_batch(
    partition: PartitionId,
    records: i32,
    length: usize,
    time: i64,
) -> InlineBatch {
    InlineBatch {
        partition,
        last_offset_delta: records - 1,
        max_timestamp: TimestampMs(time),
        producer: None,
        bytes: vec![time as u8; length].into(),
        transaction: None,
    }
}

/// Turns the inline route on or off.
pub(super) fn switch_inline(is_enabled: bool) -> CommandBody {
    let changes = [(InlineConfigs::ENABLE.to_owned(), Some(is_enabled.to_string()))].into();
    let entity = [(EntityKind::Broker, None)].into();
    CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes))
}

/// An object whose batches follow each other without a gap.
pub(super) fn object(seq: u64, batches: Vec<CommitBatch>) -> CommitObject {
    let mut position = 64;
    let mut placed = batches;
    for batch in &mut placed {
        batch.position = BytePosition(position);
        position += u64::from(batch.length);
    }
    CommitObject { seq: ObjectSeq(seq), attempt: Attempt(0), size: position + 64, batches: placed }
}

pub(super) fn create_topic(id: u128, name: &str, partitions: i32) -> CreateTopic {
    CreateTopic {
        id: TopicId(id),
        name: TopicName::new(name).unwrap(),
        partitions,
        replication_factor: 3,
        configs: Default::default(),
    }
}

fn profile(broker: i32) -> BrokerProfile {
    let address = HostPort::new(format!("broker-{broker}"), 9092);
    BrokerProfile {
        az: Az("a".to_owned()),
        endpoints: [Endpoint { listener: "PLAINTEXT".to_owned(), address }].into(),
        ..BrokerProfile::default()
    }
}

pub(super) fn register(broker: i32, nonce: u64) -> RegisterBroker {
    RegisterBroker {
        broker: BrokerId(broker),
        nonce: ProcessNonce(nonce),
        profile: profile(broker).into(),
    }
}

/// As [`register`], by a process that says which feature level it knows.
pub(super) fn register_with_level(broker: i32, nonce: u64, knows: u16) -> RegisterBroker {
    let feature_level = FeatureLevel(knows);
    let profile = BrokerProfile { feature_level, ..profile(broker) }.into();
    RegisterBroker { profile, ..register(broker, nonce) }
}

pub(super) fn forget(objects: impl IntoIterator<Item = u64>) -> CommandBody {
    let objects = objects.into_iter().map(ObjectId).collect();
    CommandBody::ForgetObjects(ForgetObjects { objects, lease: None })
}

/// Extents of a merged object that cover a range of offsets in about equal pieces.
pub(super) fn merged_pieces(
    partition: PartitionId,
    (first, last): (Offset, Offset),
    pieces: i64,
) -> Vec<MergedExtent> {
    let records = last.0 - first.0 + 1;
    let cuts: Vec<i64> = (0..=pieces).map(|at| first.0 + records * at / pieces).collect();
    let cuts = cuts.windows(2).filter(|cut| cut[0] < cut[1]).enumerate();
    cuts.map(|(at, cut)| MergedExtent {
        partition,
        base_offset: Offset(cut[0]),
        last_offset_delta: (cut[1] - 1 - cut[0]) as u32,
        max_timestamp: TimestampMs(cut[0] % 97),
        flags: ExtentFlags::FINAL_HEADERS,
        position: BytePosition(64 + 50 * at as u64),
        length: 50,
    })
    .collect()
}

/// The nonce of the fixture's merges.
pub(super) const MERGE_NONCE: LeaseNonce = LeaseNonce(70);

/// A state whose invariants are checked after every command.
pub(super) struct Fixture {
    pub(super) state: State,
    /// The broker whose objects [`Fixture::commit`] commits, and its next sequence.
    pub(super) author: BrokerAuthor,
    pub(super) seq: u64,
    pub(super) time: i64,
    /// The next output of its merges.
    pub(super) output: u32,
    /// The commands so far.
    pub(super) log: Vec<Command>,
}

impl Fixture {
    /// Broker 1 is registered; topic 1 has two partitions.
    pub(super) fn new() -> Self {
        let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
        let mut fixture = Self {
            state: State::new(CLUSTER),
            author,
            seq: 0,
            time: 1_000,
            output: 0,
            log: Vec::new(),
        };
        assert_eq!(
            fixture.apply(CommandBody::RegisterBroker(register(1, 11))),
            CommandReply::Registered(Ok(BrokerEpoch(1)))
        );
        fixture.create_topic(1, "first", 2).unwrap();
        fixture
    }

    /// The same at a feature level.
    pub(super) fn at_level(level: u16) -> Self {
        let mut fixture = Self::new();
        fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(level) });
        fixture
    }

    /// Replaces the state by the one that its records make, as a restart does.
    pub(super) fn reload(&mut self) {
        self.state = State::from_records(self.state.identity(), self.state.records()).unwrap();
    }

    /// Applies a command, and returns the changes for watchers.
    pub(super) fn changes_of(&mut self, body: CommandBody) -> Vec<Change> {
        let applied = self.run(body);
        self.state.check().unwrap();
        applied.changes
    }

    pub(super) fn apply(&mut self, body: CommandBody) -> CommandReply {
        let before = self.state.clone();
        let applied = self.run(body);
        self.state.check().unwrap();
        crate::invariants::forward(&before, &self.state).unwrap();
        before.check().unwrap();
        applied.reply
    }

    pub(super) fn create_topic(
        &mut self,
        id: u128,
        name: &str,
        partitions: i32,
    ) -> Result<(), CreateTopicRefusal> {
        match self.apply(CommandBody::CreateTopic(create_topic(id, name, partitions))) {
            CommandReply::TopicCreated(result) => result,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn delete_topic(&mut self, id: u128) -> bool {
        self.apply(CommandBody::DeleteTopic(TopicId(id))) == CommandReply::TopicDeleted(true)
    }

    /// Commits objects as they are, with a frontier.
    pub(super) fn commit_objects(
        &mut self,
        frontier: u64,
        objects: Vec<CommitObject>,
    ) -> Vec<ObjectOutcome> {
        let author = self.author;
        let frontier = ObjectSeq(frontier);
        let commit = CommitObjects { author, frontier, objects };
        match self.apply(CommandBody::CommitObjects(commit)) {
            CommandReply::ObjectOutcomes(outcomes) => outcomes,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn abandon(&mut self, frontier: u64, seq: u64) -> ObjectOutcome {
        let (frontier, seq) = (ObjectSeq(frontier), ObjectSeq(seq));
        let abandon = AbandonObject { author: self.author, frontier, seq };
        match self.apply(CommandBody::AbandonObject(abandon)) {
            CommandReply::ObjectOutcomes(outcomes) => outcomes.into_iter().next().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    /// Commits one object without checking the state: for very many of them.
    pub(super) fn commit_unchecked(&mut self, batches: Vec<CommitBatch>) {
        let (author, seq) = (self.author, ObjectSeq(self.seq));
        let objects = vec![object(self.seq, batches)];
        self.seq += 1;
        let commit = CommitObjects { author, frontier: seq, objects };
        self.apply_unchecked(CommandBody::CommitObjects(commit));
    }

    /// Applies a command without checking the state.
    pub(super) fn apply_unchecked(&mut self, body: CommandBody) -> CommandReply {
        self.run(body).reply
    }

    fn run(&mut self, body: CommandBody) -> Applied {
        let index = AppliedIndex(self.state.applied().0 + 1);
        let command = Command { time: TimestampMs(self.time), body };
        let applied = self.state.apply(index, &command);
        self.log.push(command);
        applied
    }

    /// The command of its broker's next inline flush.
    pub(super) fn flush(&self, batches: Vec<InlineBatch>) -> CommitInline {
        let last = self.state.brokers.get(self.author.broker).unwrap().inline_flush.as_ref();
        let seq = last.map_or(ObjectSeq(0), |last| last.seq.next());
        CommitInline { author: self.author, seq, follows: 0, batches, holders: Vec::new() }
    }

    /// The command that commits the next merged object.
    pub(super) fn merge_command(
        &mut self,
        inputs: impl IntoIterator<Item = u64>,
        extents: Vec<MergedExtent>,
    ) -> CommitMerge {
        let (author, job) = (self.author, JobId::MERGE);
        let acquire = AcquireLease { author, job, nonce: Some(MERGE_NONCE) };
        let lease = match self.apply_unchecked(CommandBody::AcquireLease(acquire)) {
            CommandReply::LeaseGranted(Ok(lease)) => lease,
            other => panic!("{other:?}"),
        };
        let output = JobOutput(self.output);
        self.output += 1;
        let inputs = inputs.into_iter().map(ObjectId).collect();
        let (attempt, size, level) = (Attempt(1), 1 << 20, 1);
        CommitMerge { lease, output, attempt, size, level, inputs, extents }
    }

    /// Commits a merged object. Returns how many of its extents are in use.
    pub(super) fn merge(
        &mut self,
        inputs: impl IntoIterator<Item = u64>,
        extents: Vec<MergedExtent>,
    ) -> u32 {
        let command = self.merge_command(inputs, extents);
        match self.apply(CommandBody::CommitMerge(command)) {
            CommandReply::MergeCommitted(Ok(MergeOutcome::Committed { extents })) => extents,
            other => panic!("{other:?}"),
        }
    }

    /// Moves the log start of a partition.
    pub(super) fn trim(
        &mut self,
        partition: PartitionId,
        log_start: i64,
    ) -> Result<Offset, TrimRefusal> {
        let trim = PartitionTrim { partition, log_start: Offset(log_start) };
        match self.apply(CommandBody::TrimPartitions(vec![trim])) {
            CommandReply::PartitionsTrimmed(mut results) => results.remove(0),
            other => panic!("{other:?}"),
        }
    }

    /// Commits the batches as the next object and returns their outcomes.
    pub(super) fn commit(&mut self, batches: Vec<CommitBatch>) -> Vec<BatchOutcome> {
        let seq = self.seq;
        self.seq += 1;
        match self.commit_objects(seq, vec![object(seq, batches)]).pop() {
            Some(ObjectOutcome::Committed(outcomes)) => outcomes.to_vec(),
            other => panic!("{other:?}"),
        }
    }
}

/// Stored at this offset.
pub(super) fn appended(offset: i64) -> BatchOutcome {
    let base_offset = Offset(offset);
    BatchOutcome::Appended { base_offset, append_time: None, log_start: Offset(0) }
}

/// Stored before, at this offset.
pub(super) fn duplicate(offset: i64) -> BatchOutcome {
    let base_offset = Offset(offset);
    BatchOutcome::Duplicate { base_offset, append_time: None, log_start: Offset(0) }
}

pub(super) const UNKNOWN: BatchOutcome = BatchOutcome::Refused(BatchRefusal::UnknownPartition);
pub(super) const OUT_OF_ORDER: BatchOutcome =
    BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence);
pub(super) const STALE: BatchOutcome = BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch);
pub(super) const STORED_LONG_AGO: BatchOutcome =
    BatchOutcome::Refused(BatchRefusal::DuplicateSequence);
