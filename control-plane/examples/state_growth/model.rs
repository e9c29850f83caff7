//! A cluster without bytes: the real state machine and scheduler, with synthetic brokers and compactors.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ottla_control_api::{
    AssignMerge, LARGE_OBJECT_BYTES, MERGED_OBJECT_BYTES, MergeAssignment, MergeConfigs, MergeMode,
    MergePlan, OutputLimit, PlanMerge, PlannedWork,
};
use ottla_control_plane::state::State;
use ottla_control_plane::state::merge_plan::{EXTENTS_MAX, INPUTS_MIN, MergeScheduler};
use ottla_format::command::{
    AcquireLease, ChangeEntityConfigs, Command, CommandBody, CommandReply, CommitBatch,
    CommitMerge, CommitObject, CommitObjects, CommitOutput, CreateTopic, EntityKind, ForgetObjects,
    ListedExtent, MergeOutcome, MergedExtent, OpenIndex, OpenedList, RegisterBroker,
};
use ottla_format::feature_level::INDEX_OBJECTS_FROM;
use ottla_format::state::ObjectEntry;
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, BytePosition,
    ClusterId, ExtentFlags, JobId, JobOutput, LeaseNonce, ObjectId, ObjectOrigin, ObjectSeq,
    PartitionId, PartitionIndex, ProcessNonce, TimestampMs, TopicId, TopicName,
};
use tokio::time::Instant;

pub const CLUSTER: ClusterId = ClusterId(1);
const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
const TOPIC_PARTITIONS: u64 = 1_000;
/// The default of `merge.interval`.
const INTERVAL_SECONDS: u64 = 10;
const FIRST_POSITION: u64 = 64;
/// The usual bytes of an extent in an index object.
const LISTED_EXTENT_BYTES: u64 = 15;
/// The default of `sweep.condemned_delay`.
const CONDEMNED_MS: i64 = 600_000;

/// Each partition gets one batch in every second.
#[derive(Clone, Copy)]
pub struct GrowthLoad {
    pub partitions: u64,
    pub batch_bytes: u32,
    pub objects_per_second: u64,
    pub retention_ms: i64,
    /// `merge.age`. With 0, the compactor asks in every second.
    pub age_seconds: usize,
    /// The inputs that the compactor asks for.
    pub compactor_inputs: u64,
}

/// The size of a state, at the full scale.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GrowthSample {
    pub bytes: u64,
    pub extents: u64,
    pub objects: u64,
}

/// See the module.
pub struct VirtualCluster {
    pub state: State,
    pub longest_plan: Duration,
    load: GrowthLoad,
    /// It has one of so many partitions of the load.
    scale: u64,
    scheduler: MergeScheduler,
    now: TimestampMs,
    /// The first object of each second within `merge.age`.
    young: VecDeque<ObjectId>,
    /// The objects of brokers, committed and forgotten.
    committed: u64,
    forgotten: u64,
    outputs: u32,
    produced_bytes: u64,
    merged_bytes: u64,
    /// The content of the index objects.
    lists: BTreeMap<ObjectId, Vec<Vec<ListedExtent>>>,
}

impl VirtualCluster {
    pub fn new(load: GrowthLoad, scale: u64) -> Self {
        let (
            longest_plan,
            scheduler,
            young,
            committed,
            forgotten,
            outputs,
            produced_bytes,
            merged_bytes,
        ) = Default::default();
        let (state, now) = (State::new(CLUSTER), TimestampMs(1_700_000_000_000));
        let mut cluster = Self {
            state,
            longest_plan,
            load,
            scale,
            scheduler,
            now,
            young,
            committed,
            forgotten,
            outputs,
            produced_bytes,
            merged_bytes,
            lists: BTreeMap::new(),
        };
        let profile =
            BrokerProfile { feature_level: INDEX_OBJECTS_FROM, ..Default::default() }.into();
        cluster.apply(CommandBody::RegisterBroker(RegisterBroker {
            broker: AUTHOR.broker,
            nonce: ProcessNonce(1),
            profile,
        }));
        cluster.apply(CommandBody::RaiseFeatureLevel { to: INDEX_OBJECTS_FROM });
        cluster.apply(CommandBody::AcquireLease(AcquireLease {
            author: AUTHOR,
            job: JobId::MERGE,
            nonce: Some(LeaseNonce(1)),
        }));
        let large_from = (MergeConfigs::DEFAULT.large_from_bytes / scale).to_string();
        cluster.apply(CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(
            [(EntityKind::Broker, None)].into(),
            [(MergeConfigs::LARGE_FROM.to_owned(), Some(large_from))].into(),
        )));
        for first in (0..cluster.partitions()).step_by(TOPIC_PARTITIONS as usize) {
            cluster.apply(CommandBody::CreateTopic(CreateTopic {
                id: partition(first).topic,
                name: TopicName::new(&format!("topic-{first}")).unwrap(),
                partitions: (cluster.partitions() - first).min(TOPIC_PARTITIONS) as i32,
                replication_factor: 3,
                configs: [("retention.ms".to_owned(), load.retention_ms.to_string())].into(),
            }));
        }
        cluster
    }

    /// Runs the load. Returns the largest state meanwhile.
    pub fn run(&mut self, seconds: u64) -> GrowthSample {
        let mut peak = GrowthSample::default();
        for second in 1..=seconds {
            self.now.0 += 1_000;
            self.produce();
            peak = peak.max(self.sample());
            self.merge_what_is_due(self.load.age_seconds == 0 || second % INTERVAL_SECONDS == 0);
            if second % 60 == 0 {
                self.sweep();
            }
        }
        peak
    }

    /// Everything but the brokers' objects grows with the partitions.
    pub fn sample(&self) -> GrowthSample {
        let (size, object_bytes) = (self.state.size(), size_of::<(u8, ObjectEntry)>() as u64);
        let of_brokers = self.committed - self.forgotten;
        let objects = (size.objects - of_brokers) * self.scale
            + of_brokers * self.load.objects_per_second / self.objects_per_second();
        let bytes =
            (size.bytes() - size.objects * object_bytes) * self.scale + objects * object_bytes;
        GrowthSample { bytes, extents: size.extents * self.scale, objects }
    }

    /// The mean number of writes of a byte, the broker's included.
    pub fn writes(&self) -> f64 {
        1.0 + self.merged_bytes as f64 / self.produced_bytes as f64
    }

    fn partitions(&self) -> u64 {
        self.load.partitions / self.scale
    }

    /// At any scale, the first merge joins the same number of batches.
    fn objects_per_second(&self) -> u64 {
        self.load.objects_per_second.min(if self.scale == 1 { u64::MAX } else { INPUTS_MIN as u64 })
    }

    /// The inputs of the compactor, as the same seconds of the load at any scale.
    fn inputs_max(&self) -> usize {
        (self.load.compactor_inputs * self.objects_per_second() / self.load.objects_per_second)
            as usize
    }

    fn next_object(&self) -> ObjectId {
        self.state.extents_in(&[]).next_object
    }

    fn apply(&mut self, body: CommandBody) -> CommandReply {
        let index = AppliedIndex(self.state.applied().0 + 1);
        self.state.apply(index, &Command { time: self.now, body }).reply
    }

    fn produce(&mut self) {
        let (count, length) = (self.objects_per_second(), self.load.batch_bytes);
        let position = |at: usize| FIRST_POSITION + at as u64 * u64::from(length);
        let batch = |(at, number): (usize, u64)| CommitBatch {
            partition: partition(number),
            position: BytePosition(position(at)),
            length,
            last_offset_delta: (length / 1_024) as _,
            max_timestamp: self.now,
            producer: None,
            transaction: None,
        };
        let object = |at: u64| {
            let batches: Vec<_> =
                (at..self.partitions()).step_by(count as usize).enumerate().map(batch).collect();
            CommitObject {
                seq: ObjectSeq(self.committed + at),
                attempt: Attempt(0),
                size: position(batches.len()),
                batches,
            }
        };
        let commit = CommitObjects {
            author: AUTHOR,
            frontier: ObjectSeq(self.committed),
            objects: (0..count).map(object).collect(),
        };
        let extents = self.state.size().extents;
        self.apply(CommandBody::CommitObjects(commit));
        assert_eq!(
            self.state.size().extents,
            extents + self.partitions(),
            "every batch is appended"
        );
        self.committed += count;
        self.produced_bytes += self.partitions() * u64::from(length);
    }

    fn merge_what_is_due(&mut self, asks: bool) {
        self.young.push_back(self.next_object());
        if self.young.len() <= self.load.age_seconds {
            return;
        }
        let before = self.young.pop_front().unwrap();
        if !asks {
            return;
        }
        let request = AssignMerge {
            job: JobId::MERGE,
            lease: self.state.lease(JobId::MERGE).unwrap().epoch,
            objects: PlanMerge { before, except: Vec::new() },
            unfinished: 0,
            extents_max: EXTENTS_MAX,
            mode: MergeMode::Background,
            inputs_max: Some(self.inputs_max()),
        };
        loop {
            let began = Instant::now();
            let assigned = self
                .scheduler
                .assign(&self.state, &request, (&Default::default(), self.now))
                .unwrap();
            self.longest_plan = self.longest_plan.max(began.elapsed());
            match assigned.plan.work() {
                PlannedWork::Merge => self.merge(&assigned),
                PlannedWork::WriteIndex => self.write_index(&assigned),
                PlannedWork::OpenIndex => self.open_index(&assigned.plan),
            }
            if !assigned.has_more {
                return;
            }
        }
    }

    /// Divides the extents into outputs by a compactor's rules.
    fn merge(&mut self, assigned: &MergeAssignment) {
        let limit =
            OutputLimit(if assigned.is_large { LARGE_OBJECT_BYTES } else { MERGED_OBJECT_BYTES });
        let mut rest = assigned.plan.extents.iter().peekable();
        while rest.peek().is_some() {
            let (mut extents, mut inputs, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
            while let Some(planned) =
                rest.next_if(|next| !limit.ends_before((&extents, bytes), next))
            {
                let extent = MergedExtent {
                    partition: planned.partition,
                    base_offset: planned.base_offset,
                    last_offset_delta: (planned.last_offset.0 - planned.base_offset.0) as u32,
                    max_timestamp: planned.max_timestamp,
                    flags: planned.flags.with(ExtentFlags::FINAL_HEADERS),
                    position: BytePosition(FIRST_POSITION + bytes),
                    length: planned.length,
                };
                let joined = extents
                    .last()
                    .and_then(|last| assigned.layout(planned.partition).join(last, &extent));
                extents.truncate(extents.len() - usize::from(joined.is_some()));
                extents.push(joined.unwrap_or(extent));
                inputs.insert(assigned.plan.inputs[planned.input as usize].id);
                bytes += u64::from(planned.length);
            }
            let expected = MergeOutcome::Committed { extents: extents.len() as u32 };
            let output = CommitMerge {
                lease: self.state.lease(JobId::MERGE).unwrap().epoch,
                output: JobOutput(self.outputs),
                attempt: Attempt(0),
                size: FIRST_POSITION + bytes,
                level: assigned.plan.level,
                inputs: inputs.into_iter().collect(),
                extents,
            };
            let reply =
                self.apply(CommandBody::CommitOutput(CommitOutput { job: JobId::MERGE, output }));
            assert_eq!(reply, CommandReply::MergeCommitted(Ok(expected)));
            self.outputs += 1;
            self.merged_bytes += bytes;
        }
    }

    fn write_index(&mut self, assigned: &MergeAssignment) {
        let index = self.next_object();
        let mut extents = Vec::new();
        let mut lists = Vec::new();
        for (indexed, planned) in assigned.indexed_extents() {
            extents.push(MergedExtent { position: BytePosition(lists.len() as u64), ..indexed });
            lists.push(planned.iter().map(|extent| assigned.plan.listed(extent)).collect());
        }
        self.lists.insert(index, lists);
        let expected = MergeOutcome::Committed { extents: extents.len() as u32 };
        let output = CommitMerge {
            lease: self.state.lease(JobId::MERGE).unwrap().epoch,
            output: JobOutput(self.outputs),
            attempt: Attempt(0),
            size: assigned.plan.extents.len() as u64 * LISTED_EXTENT_BYTES,
            level: assigned.plan.level,
            inputs: assigned.plan.inputs.iter().map(|input| input.id).collect(),
            extents,
        };
        self.merged_bytes += output.size;
        self.outputs += 1;
        let reply =
            self.apply(CommandBody::CommitIndex(CommitOutput { job: JobId::MERGE, output }));
        assert_eq!(reply, CommandReply::MergeCommitted(Ok(expected)));
    }

    fn open_index(&mut self, plan: &MergePlan) {
        let index = plan.inputs[0].id;
        let lists = plan.extents.iter().map(|indexed| OpenedList {
            partition: indexed.partition,
            extents: self.lists[&index][indexed.position.0 as usize].clone(),
        });
        let lease = self.state.lease(JobId::MERGE).unwrap().epoch;
        let open = OpenIndex { job: JobId::MERGE, lease, index, lists: lists.collect() };
        self.apply(CommandBody::OpenIndex(open));
    }

    /// Applies retention, and forgets the objects whose delay is over.
    fn sweep(&mut self) {
        let trims = self.state.expired_records(None, usize::MAX).trims;
        self.apply(CommandBody::TrimPartitions(trims));
        let due = self.state.condemned(TimestampMs(self.now.0 - CONDEMNED_MS), usize::MAX).due;
        self.forgotten += due
            .iter()
            .filter(|object| !matches!(object.name.origin, ObjectOrigin::Merged { .. }))
            .count() as u64;
        let objects: Vec<ObjectId> = due.iter().map(|object| object.id).collect();
        self.lists.retain(|index, _| !objects.contains(index));
        self.apply(CommandBody::ForgetObjects(ForgetObjects { objects, lease: None }));
        self.state.cut_checkpoint();
    }
}

fn partition(number: u64) -> PartitionId {
    let topic = TopicId(u128::from(number / TOPIC_PARTITIONS) + 100);
    PartitionId { topic, index: PartitionIndex((number % TOPIC_PARTITIONS) as i32) }
}
