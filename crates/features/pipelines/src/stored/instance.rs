//! The id and the record of an instance.

use std::collections::BTreeSet;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_format::codec::ByteReader;
use ottla_format::wire_value::{WireValue, wire_enum, wire_struct};
use ottla_model::TopicId;

use super::{PipelineVersion, shortened};
use crate::limits::{EVENT_DETAILS_MAX, EVENTS_MAX};
use crate::reports::InstanceEventKind;

/// The detail of the event of a [`LateResult`].
const LATE_RESULT: &str = "a valid result has come too late to count: its work was done";

/// The source record of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InstanceId {
    pub partition: i32,
    pub offset: i64,
    pub topic: TopicId,
}

wire_struct!(InstanceId { partition, offset, topic });

impl InstanceId {
    /// Reads `PARTITION-OFFSET-TOPICID`. With a `present` topic, its id may be missing.
    pub fn parse(text: &str, present: Option<TopicId>) -> Option<Self> {
        let mut parts = text.splitn(3, '-');
        let partition = parts.next()?.parse().ok()?;
        let offset = parts.next()?.parse().ok()?;
        let topic = match parts.next() {
            Some(id) => {
                let mut bytes = [0; 18];
                let length = URL_SAFE_NO_PAD.decode_slice(id, &mut bytes).ok()?;
                TopicId(u128::from_be_bytes(bytes[..length].try_into().ok()?))
            }
            None => present?,
        };
        Some(Self { partition, offset, topic })
    }

    /// The key of its records.
    pub fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32);
        self.put(&mut bytes);
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = ByteReader::new(bytes);
        Self::read(&mut reader, "instance").ok().filter(|_| reader.remaining() == 0)
    }
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [0; 22];
        let encoded = URL_SAFE_NO_PAD.encode_slice(self.topic.0.to_be_bytes(), &mut digits);
        encoded.expect("16 bytes have 22 digits");
        let topic = str::from_utf8(&digits).expect("base64 is ASCII");
        write!(f, "{}-{}-{topic}", self.partition, self.offset)
    }
}

/// The whole state of an instance. Each change writes it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InstanceRecord {
    pub version: u32,
    /// From 1.
    pub run: u32,
    /// The wall-clock time from which its other times count.
    pub started: i64,
    /// It was retried, and waits for room.
    pub is_queued: bool,
    /// The offset of its source record's payload; `None` if that was too large.
    pub source: Option<i64>,
    /// In the order of its version.
    pub stages: Vec<StageRun>,
    pub events: Vec<StoredEvent>,
}

wire_struct!(InstanceRecord { version, run, started, is_queued, source, stages, events });

/// One stage in the present run of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StageRun {
    pub slot: usize,
    pub phase: StagePhase,
    /// The number of its present or last attempt; 0 before the first.
    pub attempt: u32,
    /// The random part of its tasks' tokens. A result without it is of another run, or of an aborted transaction.
    pub nonce: u64,
    /// The reason why its last attempt has failed.
    pub error: Option<String>,
}

wire_struct!(StageRun { slot, phase, attempt, nonce, error });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StagePhase {
    /// It waits for its predecessors.
    Pending,
    /// The task of its attempt is not written yet.
    Ready,
    Issued(TaskPlace),
    /// Until this wall-clock time.
    Backoff(i64),
    /// With the offset of its outputs' payload, if another stage needs them.
    Completed(Option<i64>),
    Failed,
    /// It is issued, and its time-out runs. From feature level 16 on.
    Timed(TaskClock),
}

wire_enum!(StagePhase, "phase of a stage", {
    1 Pending,
    2 Ready,
    3 Issued(place),
    4 Backoff(until),
    5 Completed(outputs),
    6 Failed,
    7 Timed(clock),
});

impl StagePhase {
    /// The record of its task, while that has no result.
    pub fn task(self) -> Option<TaskPlace> {
        match self {
            Self::Issued(place) | Self::Timed(TaskClock { place, .. }) => Some(place),
            _ => None,
        }
    }
}

/// The time-out of a task that a worker has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskClock {
    pub place: TaskPlace,
    /// The wall-clock time of its end.
    pub due: i64,
    /// The party with which it stops: 0 for none, 1 for a share group's lock, or else the hash of a member's id.
    pub holder: u64,
    /// That member has answered a later task of the partition.
    pub is_skipped: bool,
    /// It has ended once while no engine ran, and was extended.
    pub is_extended: bool,
    /// A member that has left may never have read the task. At `due` it is written again, as the same attempt.
    pub is_returned: bool,
}

wire_struct!(TaskClock { place, due, holder, is_skipped, is_extended, is_returned });

/// A valid result that did not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LateResult {
    /// The wall-clock time of its verdict.
    pub time: i64,
    pub attempt: u32,
}

wire_struct!(LateResult { time, attempt });

/// The record of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskPlace {
    /// A part of the topic's id, which shows that a topic was created again.
    pub topic: u32,
    pub partition: i32,
    pub offset: i64,
    /// A worker has reported its start.
    pub is_started: bool,
}

wire_struct!(TaskPlace { topic, partition, offset, is_started });

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredEvent {
    /// Since the start of the instance.
    pub elapsed_ms: i64,
    pub kind: InstanceEventKind,
    pub slot: usize,
    pub attempt: u32,
    pub detail: Option<String>,
}

wire_struct!(StoredEvent { elapsed_ms, kind, slot, attempt, detail });

wire_enum!(InstanceEventKind, "kind of an event", {
    1 Issued,
    2 Started,
    3 Completed,
    4 Error,
    5 Refused,
    6 TimedOut,
    7 Failed,
    8 Retried,
});

impl StageRun {
    fn pending(slot: usize) -> Self {
        Self { slot, phase: StagePhase::Pending, attempt: 0, nonce: 0, error: None }
    }

    /// Whether it can end without another stage or an operator.
    pub fn is_active(&self) -> bool {
        matches!(self.phase, StagePhase::Ready | StagePhase::Backoff(_))
            || self.phase.task().is_some()
    }

    pub fn is_completed(&self) -> bool {
        matches!(self.phase, StagePhase::Completed(_))
    }
}

impl InstanceRecord {
    pub fn new(number: u32, version: &PipelineVersion, started: i64) -> Self {
        let stages = version.slots.iter().copied().map(StageRun::pending).collect();
        Self {
            version: number,
            run: 1,
            started,
            is_queued: false,
            source: None,
            stages,
            events: Vec::new(),
        }
    }

    /// Whether it has the stages of a version. Any user with WRITE on the state topic can write another one.
    pub fn fits(&self, version: &PipelineVersion) -> bool {
        self.stages.iter().map(|stage| &stage.slot).eq(&version.slots)
    }

    /// Adds an event of the stage at a position.
    pub fn note(
        &mut self,
        position: usize,
        kind: InstanceEventKind,
        detail: Option<&str>,
        now: i64,
    ) {
        let StageRun { slot, attempt, .. } = self.stages[position];
        let elapsed_ms = now.saturating_sub(self.started);
        self.push_event(StoredEvent {
            elapsed_ms,
            kind,
            slot,
            attempt,
            detail: detail.map(shortened),
        });
    }

    /// Adds the event of a late result. Returns false if it repeats the last event.
    pub fn note_late(&mut self, slot: usize, LateResult { time, attempt }: LateResult) -> bool {
        let is_repeated = self.events.last().is_some_and(|last| {
            last.slot == slot
                && last.attempt == attempt
                && last.detail.as_deref() == Some(LATE_RESULT)
        });
        if !is_repeated {
            let elapsed_ms = time.saturating_sub(self.started);
            let kind = InstanceEventKind::Refused;
            let detail = Some(LATE_RESULT.to_owned());
            self.push_event(StoredEvent { elapsed_ms, kind, slot, attempt, detail });
        }
        !is_repeated
    }

    fn push_event(&mut self, event: StoredEvent) {
        if event.detail.is_some() {
            let detailed = self.events.iter_mut().rev().filter(|event| event.detail.is_some());
            detailed.skip(EVENT_DETAILS_MAX - 1).for_each(|event| event.detail = None);
        }
        if self.events.len() >= EVENTS_MAX {
            self.events.remove(0);
        }
        self.events.push(event);
    }

    /// The offsets of its payloads.
    pub fn payloads(&self) -> impl Iterator<Item = i64> {
        let outputs = self.stages.iter().filter_map(|stage| match stage.phase {
            StagePhase::Completed(offset) => offset,
            _ => None,
        });
        outputs.chain(self.source)
    }

    /// Begins the next run, which repeats the failed stages, the one at `from`, and all after them.
    pub fn retry(&mut self, version: &PipelineVersion, from: Option<usize>, now: i64) {
        let is_failed = |position: &usize| self.stages[*position].phase == StagePhase::Failed;
        let first: BTreeSet<usize> = (0..self.stages.len()).filter(is_failed).chain(from).collect();
        for position in version.graph.with_successors(first.clone()) {
            self.stages[position] = StageRun::pending(self.stages[position].slot);
        }
        for position in first {
            self.note(position, InstanceEventKind::Retried, None, now);
        }
        self.run = self.run.saturating_add(1);
        self.is_queued = true;
    }
}
