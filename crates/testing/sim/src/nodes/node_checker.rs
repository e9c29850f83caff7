//! Checks every promise of whole nodes: the checker of the schedules with the events of the clients, the
//! promises about groups, and those of the controllers (`raft_checker`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use ottla_control_plane::raft::StateMachine;
use ottla_control_plane::state::{State, invariants};
use ottla_format::command::BatchOutcome;
use ottla_model::{
    AppliedIndex, BrokerAuthor, Offset, PartitionId, PartitionIndex, TimestampMs, TopicId,
};
use ottla_node::Node;

use super::client::{ClientEvent, RETENTION_MS};
use super::raft_checker::RaftChecker;
use super::reader::FIRST_READER;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::{Checker, EpochEvent, ObjectBytes, Violation};

/// Turns between two checks of the whole state.
const TURNS_PER_FULL_CHECK: u64 = 1_000;
/// O5: condemned objects stay for this time after a controller has applied their condemnation. It is half of
/// `sweep.condemned_delay`, because replicated time can pass at twice real speed, less some turns.
const CONDEMNED_MS_MIN: i64 = 9_500;

/// See the module.
#[derive(Default)]
pub struct NodeChecker {
    /// `None` until the node has served for the first time.
    checker: Option<Checker>,
    turns: u64,
    /// Events that are ahead of the state.
    events: Vec<ClientEvent>,
    /// The newest state that any controller had.
    last_applied: AppliedIndex,
    raft: RaftChecker,
    unfenced: Vec<BrokerAuthor>,
    evaluated: BTreeMap<&'static str, u64>,
    /// The state at the last full check.
    previous_state: Option<State>,
    /// The owner of each partition, by generation.
    owners: BTreeMap<(i32, PartitionIndex), u64>,
    group: GroupOffsets,
    deletable: DeletableRecords,
    /// The highest end of each partition that each consumer has seen.
    ends_seen: BTreeMap<(u64, PartitionId), Offset>,
    /// The consumers' positions, and the number of batches that they have read.
    positions: BTreeMap<PartitionId, Offset>,
    read: u64,
    /// The batches that were read since everything had to be read once more. `None` before that.
    read_again: Option<BTreeSet<(PartitionId, Offset)>>,
}

/// The highest offsets of the group, and the batches that its members have read.
#[derive(Default)]
struct GroupOffsets {
    /// In any commit.
    consumed: BTreeMap<PartitionIndex, Offset>,
    /// In an acknowledged commit.
    committed: BTreeMap<PartitionIndex, Offset>,
    /// The committed offsets when members asked for them.
    resuming: BTreeMap<(PartitionIndex, u64), Option<Offset>>,
    /// The sends of the batches that members have read.
    read: BTreeSet<u64>,
    /// The topic of the last one.
    topic: Option<TopicId>,
}

/// The records that may be gone.
#[derive(Default)]
struct DeletableRecords {
    /// Whether they expire when the group has consumed them.
    expire: bool,
    /// The highest offset of each partition before which clients have deleted them.
    trimmed: BTreeMap<PartitionIndex, Offset>,
    /// The timestamp of each batch, by its send.
    times: BTreeMap<u64, TimestampMs>,
    /// A replicated time before each send. A restore can take that time back, and clears them.
    sent_after: BTreeMap<u64, TimestampMs>,
    /// The replicated time of the newest state.
    now: TimestampMs,
}

/// The records of a run, and the checks on them.
#[derive(Debug, Default)]
pub struct CheckSummary {
    /// Batches that are stored.
    pub stored: u64,
    /// Batches that were read, some more than once.
    pub read: u64,
    /// Records that have expired or were deleted.
    pub gone: u64,
    /// The number of evaluations of each promise.
    pub evaluated: BTreeMap<&'static str, u64>,
}

impl NodeChecker {
    /// A checker of a run in which records expire, or do not.
    pub fn new(records_expire: bool) -> Self {
        let deletable = DeletableRecords { expire: records_expire, ..Default::default() };
        Self { deletable, ..Self::default() }
    }

    /// Checks the nodes with controllers, the bucket and the events after a turn. `states` are also those of nodes that start
    /// or stop: their controller may lead, and records can be stored and expire meanwhile. Events that are ahead of
    /// all states wait for them.
    pub fn check_turn(
        &mut self,
        controllers: &[Arc<Node>],
        states: Vec<StateMachine>,
        bucket: &mut Bucket,
        mut events: Vec<ClientEvent>,
    ) -> Result<(), Violation> {
        if self.checker.is_none() {
            // Clients can write before any node with a controller has finished its start.
            self.events.append(&mut events);
            let Some(node) = controllers.first() else { return Ok(()) };
            self.checker.insert(Checker::new(node.cluster_id())).expect_delay(CONDEMNED_MS_MIN);
            events = std::mem::take(&mut self.events);
        }
        let Some(checker) = &mut self.checker else { return Ok(()) };
        // Sent batches come first: the state may already have them. So do the reads of members: records may have expired
        // since.
        for event in &events {
            match event {
                ClientEvent::Sent(identity, kind, time) => {
                    checker.sent(*identity, *kind);
                    self.deletable.times.insert(identity.send, *time);
                    self.deletable.sent_after.insert(identity.send, self.deletable.now);
                }
                ClientEvent::Read { reader, partition, batch, .. } if *reader < FIRST_READER => {
                    self.group.read.insert(batch.send);
                    self.group.topic = Some(partition.topic);
                }
                _ => {}
            }
        }
        self.turns += 1;
        for node in controllers {
            self.raft.check(node, controllers, node.controller().digest())?;
        }
        let newest = states
            .into_iter()
            .map(|state| (state.with(State::applied), state))
            .max_by_key(|at| at.0);
        // Older states are those of controllers that are behind.
        if let Some((applied, newest)) = newest
            && (applied > self.last_applied
                || applied == self.last_applied && !bucket.changed.is_empty())
        {
            self.last_applied = applied;
            self.check_state(newest.state(), bucket)?;
        }
        self.events.extend(events);
        for event in std::mem::take(&mut self.events) {
            match self.is_ahead(&event) {
                true => self.events.push(event),
                false => self.check_event(event)?,
            }
        }
        Ok(())
    }

    fn check_state(&mut self, state: State, bucket: &mut Bucket) -> Result<(), Violation> {
        self.check_holds(&state)?;
        let Some(checker) = &mut self.checker else { return Ok(()) };
        let unfenced: Vec<BrokerAuthor> = state.unfenced_brokers().collect();
        checker.epochs(unfenced.iter().copied().map(EpochEvent::Began).collect());
        checker.observe(&state, bucket)?;
        // A broker that was fenced in this turn may have committed before, also when it has registered
        // again since: a majority that returns applies everything that waited for it at once.
        let before = std::mem::replace(&mut self.unfenced, unfenced);
        let ended = before.into_iter().filter(|author| !self.unfenced.contains(author));
        checker.epochs(ended.map(EpochEvent::Ended).collect());
        if self.turns < TURNS_PER_FULL_CHECK {
            return Ok(());
        }
        self.turns = 0;
        state.check().map_err(|violation| violation.to_string())?;
        let Some(before) = self.previous_state.replace(state.clone()) else { return Ok(()) };
        self.count("R12");
        invariants::forward(&before, &state).map_err(|violation| format!("R12: {violation}"))
    }

    /// D3: a partition's offsets are in order. Records stay until a client deletes them, or until they expire and the
    /// group has consumed them.
    fn check_holds(&mut self, state: &State) -> Result<(), Violation> {
        self.deletable.now = state.time();
        for shown in state.all_offsets() {
            *self.evaluated.entry("D3").or_default() += 1;
            let (partition, bounds) = (shown.partition, shown.bounds);
            if bounds.log_start > bounds.last_stable || bounds.last_stable > bounds.high_watermark {
                return Err(format!("D3: {partition} has {bounds:?}"));
            }
            let log_start = bounds.log_start;
            let DeletableRecords { expire, trimmed, .. } = &self.deletable;
            let trimmed = trimmed.get(&partition.index).copied().unwrap_or_default();
            let consumed = self.group.consumed.get(&partition.index).copied();
            let expired = consumed.filter(|_| *expire).unwrap_or_default();
            if log_start > trimmed.max(expired) {
                return Err(format!(
                    "D3: {partition} begins at {log_start}, trimmed is {trimmed}, expired {expired}"
                ));
            }
            self.check_expired(partition, trimmed..log_start, state)?;
        }
        Ok(())
    }

    /// D3: the batches that a partition has just lost are older than its retention, and members have read them.
    /// D9: they were stored for as long, whatever their timestamps.
    fn check_expired(
        &mut self,
        partition: PartitionId,
        expired: Range<Offset>,
        state: &State,
    ) -> Result<(), Violation> {
        let Some(checker) = &self.checker else { return Ok(()) };
        let now = state.append_time();
        for batch in checker.batches_in(partition, expired) {
            let age_ms = self.deletable.times.get(&batch.send).map(|time| now.0 - time.0);
            if age_ms.is_none_or(|ms| ms <= RETENTION_MS) {
                return Err(format!("D3: {batch:?} has expired at an age of {age_ms:?} ms"));
            }
            if !self.group.read.contains(&batch.send) {
                return Err(format!("D3: {batch:?} has expired, and no member has read it"));
            }
            let Some(sent) = self.deletable.sent_after.get(&batch.send) else { continue };
            *self.evaluated.entry("D9").or_default() += 1;
            let stored_ms = state.time().0 - sent.0;
            if stored_ms < RETENTION_MS {
                return Err(format!("D9: {batch:?} has expired {stored_ms} ms after its send"));
            }
        }
        Ok(())
    }

    fn is_ahead(&self, event: &ClientEvent) -> bool {
        let Some(checker) = &self.checker else { return false };
        match event {
            ClientEvent::Responded(send, Ok(BatchOutcome::Appended { base_offset, .. })) => {
                checker.partition_of(*send).is_some_and(|at| checker.is_ahead(at, *base_offset))
            }
            ClientEvent::Read { partition, offset, .. } => checker.is_ahead(*partition, *offset),
            _ => false,
        }
    }

    fn check_event(&mut self, event: ClientEvent) -> Result<(), Violation> {
        let Some(checker) = &mut self.checker else { return Ok(()) };
        match event {
            ClientEvent::Sent(..) => {}
            // A batch is never seen when its topic is deleted in the turn in which it is committed.
            ClientEvent::Responded(send, Ok(_))
                if !checker.partition_of(send).is_some_and(|at| checker.has_topic(at.topic)) => {}
            ClientEvent::Read { partition, .. } if !checker.has_topic(partition.topic) => {}
            ClientEvent::Responded(send, outcome) => checker.responded(send, outcome)?,
            ClientEvent::Read { partition, offset, batch, .. } => {
                self.read += 1;
                *self.evaluated.entry("D2").or_default() += 1;
                checker.consumed(partition, offset, &batch)?;
                if let Some(read_again) = &mut self.read_again {
                    read_again.insert((partition, offset));
                }
                self.advance(partition, offset.plus(i64::from(batch.records)));
            }
            ClientEvent::SawEnd { reader, partition, high_watermark } => {
                *self.evaluated.entry("I-FWD").or_default() += 1;
                let highest = self.ends_seen.entry((reader, partition)).or_insert(high_watermark);
                if high_watermark < *highest {
                    return Err(format!(
                        "I-FWD: consumer {reader} has seen {highest} as the end of {partition}, and now \
                         {high_watermark}"
                    ));
                }
                *highest = high_watermark;
            }
            ClientEvent::Owns { generation, partition, member } => {
                *self.evaluated.entry("G2").or_default() += 1;
                let owner = *self.owners.entry((generation, partition)).or_insert(member);
                if owner != member {
                    let what = format!("{partition:?} of generation {generation}");
                    return Err(format!("G2: {owner} and {member} own {what}"));
                }
            }
            ClientEvent::Commits(partition, offset) => {
                let highest = self.group.consumed.entry(partition).or_insert(offset);
                *highest = offset.max(*highest);
            }
            ClientEvent::Trims(partition, offset) => {
                let highest = self.deletable.trimmed.entry(partition).or_insert(offset);
                *highest = offset.max(*highest);
            }
            ClientEvent::Committed(partition, offset) => {
                let highest = self.group.committed.entry(partition).or_insert(offset);
                *highest = offset.max(*highest);
            }
            ClientEvent::Resumes { partition, member } => {
                let committed = self.group.committed.get(&partition).copied();
                self.group.resuming.insert((partition, member), committed);
            }
            ClientEvent::Resumed { partition, member, committed: found } => {
                *self.evaluated.entry("G1").or_default() += 1;
                // Another member may have committed since the response left.
                let committed = self.group.resuming.remove(&(partition, member)).flatten();
                // A commit without a response can be stored.
                let consumed = self.group.consumed.get(&partition).copied();
                if found < committed || found > consumed {
                    let range = format!("{committed:?} to {consumed:?}");
                    return Err(format!("G1: {partition:?} resumes at {found:?}, not in {range}"));
                }
            }
        }
        Ok(())
    }

    /// The last turn showed the state of every controller. No other one has applied more by now.
    pub fn seen_all(&mut self, now: TimestampMs) {
        if let Some(checker) = &mut self.checker {
            checker.seen_all(now);
        }
    }

    /// A controller has an empty disk now.
    pub fn forget_disk(&mut self, address: IpAddr) {
        self.raft.forget_disk(address);
    }

    /// The control plane was restored from the bucket. The archive can lack committed offsets and generations
    /// of groups.
    pub fn expect_restored(&mut self) {
        self.deletable.sent_after.clear();
        self.deletable.now = TimestampMs::default();
        if let Some(checker) = &mut self.checker {
            checker.expect_restored();
        }
        self.raft.expect_restored();
        for event in std::mem::take(&mut self.events) {
            if let ClientEvent::Read { partition, offset, batch, .. } = event {
                self.advance(partition, offset.plus(i64::from(batch.records)));
            }
        }
        self.group.committed.clear();
        self.group.resuming.clear();
        self.owners.clear();
        self.unfenced.clear();
        self.previous_state = None;
    }

    /// A consumer has read a partition up to this offset.
    fn advance(&mut self, partition: PartitionId, end: Offset) {
        let position = self.positions.entry(partition).or_insert(end);
        *position = end.max(*position);
    }

    /// L1: consumers have read all records of all topics, and members of the group all of theirs.
    pub fn all_is_read(&self) -> Result<(), Violation> {
        let Some(checker) = &self.checker else { return Err("the node never served".to_owned()) };
        if let Some(event) = self.events.first() {
            return Err(format!("I-ACK: the state does not have {event:?}"));
        }
        for (partition, log_start, end) in checker.bounds() {
            let position = self.positions.get(&partition).copied().unwrap_or_default();
            // Records can be deleted before they are read.
            let position = position.max(log_start);
            if position != end {
                return Err(format!("{partition} is read up to {position} and ends at {end}"));
            }
            // There are no members any more when everything is read again.
            if self.read_again.is_none() && self.group.topic == Some(partition.topic) {
                let mut batches = checker.batches_in(partition, log_start..end);
                if let Some(batch) = batches.find(|batch| !self.group.read.contains(&batch.send)) {
                    return Err(format!("no member of the group has read {batch:?}"));
                }
            }
        }
        Ok(())
    }

    /// Forgets the positions of consumers: everything has to be read once more.
    pub fn expect_to_read_again(&mut self) {
        self.positions.clear();
        self.read_again = Some(BTreeSet::new());
    }

    /// D1: consumers have read every stored batch once more, at its offset.
    pub fn all_is_read_again(&mut self) -> Result<(), Violation> {
        self.all_is_read()?;
        let (Some(checker), Some(read_again)) = (&self.checker, &self.read_again) else {
            return Ok(());
        };
        let evaluated = self.evaluated.entry("D1").or_default();
        for batch in checker.readable_batches() {
            *evaluated += 1;
            if !read_again.contains(&batch) {
                return Err(format!("D1: nobody has read {} at {} again", batch.0, batch.1));
            }
        }
        Ok(())
    }

    /// O3: the bucket holds referenced objects only.
    pub fn no_orphans(&mut self, bucket: &Bucket) -> Result<(), Violation> {
        let Some(checker) = &mut self.checker else { return Ok(()) };
        checker.allow_doubted_uploads(bucket);
        checker.bucket_is_clean(bucket)
    }

    /// O3: the same, except for objects within their delay. After a clock jump, records expire long after the last fault.
    pub fn none_overdue(&mut self, bucket: &Bucket) -> Result<(), Violation> {
        /// `sweep.condemned_delay`, at half of real speed.
        const DELAY_MS_MAX: i64 = 2 * 20_000;
        let Some(checker) = &mut self.checker else { return Ok(()) };
        checker.allow_doubted_uploads(bucket);
        checker.bucket_is_clean_until(bucket, bucket.now_ms - DELAY_MS_MAX)
    }

    /// O1: the bucket holds all referenced objects, unchanged.
    pub fn references_are_whole(&mut self, bucket: &Bucket) -> Result<(), Violation> {
        self.checker.as_mut().map_or(Ok(()), |checker| checker.references_are_whole(bucket))
    }

    /// O3: the bucket is hardly larger than the referenced objects in it.
    pub fn bucket_is_small(&mut self, bucket: &Bucket) -> Result<ObjectBytes, Violation> {
        let bytes = self.checker.as_ref().map(|checker| checker.object_bytes(bucket));
        let bytes = bytes.unwrap_or_default();
        self.count("O3");
        if bytes.is_bounded() { Ok(bytes) } else { Err(format!("O3: the bucket has {bytes:?}")) }
    }

    /// A promise was evaluated elsewhere.
    pub fn count(&mut self, promise: &'static str) {
        *self.evaluated.entry(promise).or_default() += 1;
    }

    /// The number of evaluations of a promise about clients so far.
    pub fn evaluations(&self, promise: &str) -> u64 {
        self.evaluated.get(promise).copied().unwrap_or_default()
    }

    /// The records of the run.
    pub fn summary(self) -> CheckSummary {
        let Self { read, raft, checker, mut evaluated, .. } = self;
        let Some(checker) = checker else { return CheckSummary::default() };
        let stored = checker.stored();
        let gone = checker.bounds().map(|(_, log_start, _)| log_start.0 as u64).sum();
        for (promise, count) in checker.evaluated.into_iter().chain(raft.evaluations.0) {
            *evaluated.entry(promise).or_default() += count;
        }
        CheckSummary { stored, read, gone, evaluated }
    }
}
