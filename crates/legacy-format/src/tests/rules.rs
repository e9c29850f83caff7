//! The rules of 0.1.0 that the data sets do not reach: expiry, fencing, and objects of several batches.

use ottla_format::codec::ByteReader;
use ottla_format::command::CommittedOffset;
use ottla_format::state::TopicEntry;
use ottla_model::{
    Attempt, BatchProducer, BrokerAuthor, BrokerEpoch, BrokerId, GroupId, ObjectId, Offset,
    PartitionId, PartitionIndex, ProcessNonce, ProducerEpoch, ProducerId, Sequence, TimestampMs,
    TopicId, TopicName,
};

use crate::command::V1Command;
use crate::commit::{V1Batch, V1Upload};
use crate::limits::{OUTCOMES_KEPT_MAX, PRODUCER_EXPIRY_MS, PRODUCERS_EXPIRED_MAX};
use crate::state::V1State;

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
pub const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

/// A state with a broker and a topic.
pub struct Node {
    pub state: V1State,
    now: i64,
    seq: u64,
}

impl Node {
    pub fn new() -> Self {
        let mut node = Self { state: V1State::default(), now: 1, seq: 0 };
        node.apply(V1Command::Register(AUTHOR.broker, ProcessNonce(1)));
        node.create(PARTITION.topic, "a.b");
        node
    }

    fn apply(&mut self, command: V1Command) {
        self.state.apply(TimestampMs(self.now), command).unwrap();
    }

    fn create(&mut self, id: TopicId, name: &str) {
        let topic = TopicEntry {
            name: TopicName::new(name).unwrap(),
            partitions: 1,
            replication_factor: 1,
            configs: [].into(),
            first_new_producer: ProducerId(0),
            assignment: Default::default(),
        };
        self.apply(V1Command::CreateTopic(id, topic));
    }

    /// Commits the next object: adjacent batches of one record, each with its producer and sequence.
    pub fn produce(&mut self, batches: &[Option<(i64, i32)>]) {
        self.commit(self.seq, self.seq, batches);
        self.seq += 1;
    }

    fn commit(&mut self, frontier: u64, seq: u64, batches: &[Option<(i64, i32)>]) {
        let batches = (0..).zip(batches).map(|(at, producer)| V1Batch {
            partition: PARTITION,
            position: 60 + at * 100,
            length: 100,
            records: 1,
            max_timestamp: TimestampMs(5),
            producer: producer.map(|(id, sequence)| BatchProducer {
                id: ProducerId(id),
                epoch: ProducerEpoch(0),
                base_sequence: Sequence(sequence),
            }),
        });
        let upload =
            V1Upload { seq, attempt: Attempt(0), size: 1 << 30, batches: batches.collect() };
        self.apply(V1Command::Commit { author: AUTHOR, frontier, uploads: vec![upload] });
    }

    fn end(&self) -> i64 {
        self.state.partitions[&PARTITION].next_offset.0
    }
}

#[test]
fn every_kind_of_command_of_the_release_is_read() {
    let files: [&[u8]; 2] = [
        include_bytes!("../../golden/commands_v1.bin"),
        include_bytes!("../../golden/commands_v2.bin"),
    ];
    let (all, mut kinds) = (files.concat(), Vec::new());
    let mut r = ByteReader::new(&all);
    while r.remaining() > 0 {
        let bytes = r.bytes("command").unwrap();
        let kind = std::mem::discriminant(&V1Command::decode(bytes).unwrap().1);
        kinds.extend(Some(kind).filter(|kind| !kinds.contains(kind)));
        assert!((0..bytes.len()).all(|cut| V1Command::decode(&bytes[..cut]).is_err()));
    }
    assert_eq!(kinds.len(), 16);
}

#[test]
fn a_batch_that_is_not_stored_ends_its_extent() {
    let mut node = Node::new();
    // An unknown producer starts at 7. Then come its duplicate, its next batch, and a gap.
    node.produce(&[None, Some((1, 7)), Some((1, 7)), Some((1, 8)), Some((1, 20)), None]);
    let extents = node.state.partitions[&PARTITION].extents.iter();
    let extents: Vec<_> = extents.map(|extent| (extent.base_offset.0, extent.length())).collect();
    assert_eq!(extents, [(0, 200), (2, 100), (3, 100)]);
    assert_eq!(node.state.objects[&ObjectId(0)].live_bytes, 400);
}

#[test]
fn only_the_next_object_of_an_unfenced_broker_is_committed() {
    let mut node = Node::new();
    node.commit(0, 1, &[None]);
    node.apply(V1Command::Abandon { author: AUTHOR, frontier: 0, seq: 0 });
    node.commit(0, 0, &[None]);
    assert_eq!(node.end(), 0);
    (1..=OUTCOMES_KEPT_MAX).for_each(|seq| node.commit(0, seq, &[None]));
    assert_eq!(node.end(), 1_023, "the last one waits for the frontier");
    node.commit(1, OUTCOMES_KEPT_MAX, &[None]);
    node.apply(V1Command::Fence(AUTHOR));
    node.commit(1_025, 1_025, &[None]);
    assert_eq!(node.end(), 1_024);
}

#[test]
fn an_expired_producer_continues_anywhere_and_one_command_expires_the_lowest_ids() {
    let mut node = Node::new();
    let last = PRODUCERS_EXPIRED_MAX as i64;
    node.produce(&[Some((last, 0))]);
    node.now = 2;
    node.produce(&(0..last).map(|id| Some((id, 0))).collect::<Vec<_>>());
    node.now += PRODUCER_EXPIRY_MS;
    node.apply(V1Command::Tick);
    node.produce(&[Some((last, 9))]);
    assert_eq!(node.end(), last + 1, "the oldest has the highest id, and is still known");
    node.apply(V1Command::Tick);
    node.produce(&[Some((last, 9))]);
    assert_eq!(node.end(), last + 2);
    assert_eq!(node.state.producer_uses.len(), 1);
}

#[test]
fn an_idle_group_expires_and_one_without_an_idle_time_gets_one() {
    let mut node = Node::new();
    for (now, group) in [(10, "old"), (10, "unknown"), (30, "young")] {
        node.now = now;
        let offset = CommittedOffset { offset: Offset(1), leader_epoch: -1, metadata: "".into() };
        node.apply(V1Command::CommitOffsets(AUTHOR, group.into(), vec![(PARTITION, offset)]));
    }
    node.state.groups.get_mut(&GroupId::from("unknown")).unwrap().idle_since = None;
    node.apply(V1Command::ExpireGroups(TimestampMs(10)));
    let left = node.state.groups.iter().map(|(id, group)| (id.as_str(), group.idle_since));
    let since = Some(TimestampMs(30));
    assert_eq!(left.collect::<Vec<_>>(), [("unknown", since), ("young", since)]);
}

#[test]
fn a_deleted_topic_stays_deleted_and_only_its_objects_can_be_forgotten() {
    let mut node = Node::new();
    node.produce(&[None]);
    node.create(TopicId(2), "a_b");
    node.apply(V1Command::ForgetObjects(vec![ObjectId(0)]));
    assert_eq!((node.state.topics.len(), node.state.objects.len()), (1, 1));
    node.apply(V1Command::DeleteTopic(PARTITION.topic));
    node.create(PARTITION.topic, "a.b");
    node.apply(V1Command::ForgetObjects(vec![ObjectId(0)]));
    assert_eq!((node.state.topics.len(), node.state.objects.len()), (0, 0));
}
