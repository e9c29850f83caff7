//! Checks and repairs while merges and the sweep continue: the real state machine, and objects in memory.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_control_plane::state::State;
use ottla_env::Random;
use ottla_format::command::{
    Command, CommandBody, CommandReply, CommitBatch, CommitObject, CommitObjects, CreateTopic,
    RegisterBroker,
};
use ottla_format::object::{BatchSummary, ObjectEncoder, ObjectHeader};
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerId, ObjectSeq, PartitionIndex, ProcessNonce,
    TimestampMs,
};
use ottla_object_io::{Payload, claim_bucket, memory};
use ottla_storage::merge::{MergeError, MergeLease};
use ottla_telemetry::Metrics;
use ottla_test_kit::batch::of_values;
use tokio::sync::oneshot;

use super::*;
use crate::fsck::repair::{Repaired, repair};

const CLUSTER: ClusterId = ClusterId(7);
const NONCE: ProcessNonce = ProcessNonce(5);
const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

/// The records of each object, in one batch.
const RECORDS: i64 = 3;
const OBJECTS: u64 = 3;

/// A reply that waits: the sender says that it does, and the receiver ends that.
type Pause = (oneshot::Sender<()>, oneshot::Receiver<()>);

/// The control plane.
struct RunningCluster {
    state: Mutex<State>,
    /// Of the next reply about the extents in objects.
    pause: Mutex<Option<Pause>>,
    /// The first offset of an extent that the state has lost.
    lost_extent: Option<Offset>,
}

impl RunningCluster {
    fn apply(&self, body: CommandBody) -> AppliedCommand {
        let mut state = self.state.lock().unwrap();
        let index = AppliedIndex(state.applied().0 + 1);
        let reply = state.apply(index, &Command { time: TimestampMs(1_000), body }).reply;
        AppliedCommand { index, reply }
    }

    fn answer(&self, query: Query) -> QueryResult {
        let state = self.state.lock().unwrap();
        let is_there = |first: Offset| Some(first) != self.lost_extent;
        match query {
            Query::ExtentsIn(objects) | Query::ExtentsAndIndexesIn(objects) => {
                let mut plan = state.extents_in(&objects);
                plan.extents.retain(|extent| is_there(extent.base_offset));
                QueryResult::MergePlan(plan)
            }
            Query::FindExtents(find) => {
                let mut page = state.find_extents(&find);
                page.extents.retain(|extent| is_there(extent.base_offset));
                QueryResult::Extents(page)
            }
            Query::Lease(job) => QueryResult::Lease(state.lease(job)),
            Query::Objects { after, max } => QueryResult::Objects(state.known_objects(after, max)),
            Query::PartitionBounds(id) => QueryResult::PartitionBounds(state.bounds(id)),
            Query::TopicStorage { after, extents_max } => {
                QueryResult::TopicStorage(state.topic_storage(after, extents_max))
            }
            other => panic!("a check does not ask {other:?}"),
        }
    }

    fn log_start(&self) -> Offset {
        self.state.lock().unwrap().bounds(PARTITION).unwrap().log_start
    }
}

#[async_trait]
impl ControlPlane for RunningCluster {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let applied = self.apply(command);
        Box::pin(async move { Ok(applied) })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let is_of_objects = matches!(query, Query::ExtentsAndIndexesIn(_));
        let answer = self.answer(query);
        let pause = is_of_objects.then(|| self.pause.lock().unwrap().take()).flatten();
        if let Some((began, ended)) = pause {
            began.send(()).unwrap();
            ended.await.unwrap();
        }
        Ok(answer)
    }

    fn watch(&self, _: WatchStart) -> Box<dyn Watch> {
        panic!("a check does not watch");
    }
}

/// A cluster whose one partition has some objects, and the access to it. The author has written them.
async fn start(lost_extent: Option<Offset>) -> (Arc<RunningCluster>, ClusterAccess, BrokerAuthor) {
    let state = Mutex::new(State::new(CLUSTER));
    let control = Arc::new(RunningCluster { state, pause: Mutex::default(), lost_extent });
    let access = ClusterAccess {
        cluster: CLUSTER,
        control: Arc::clone(&control) as Arc<dyn ControlPlane>,
        store: memory(),
        random: Random::seeded(1),
        metrics: Metrics::new(),
        stopped: None,
    };
    claim_bucket(&*access.store, CLUSTER, &access.random).await.unwrap();
    let broker = BrokerId(1);
    let register = RegisterBroker { broker, nonce: NONCE, profile: Default::default() };
    let registered = control.apply(CommandBody::RegisterBroker(register)).reply;
    let CommandReply::Registered(Ok(epoch)) = registered else { panic!("{registered:?}") };
    let author = BrokerAuthor { broker, epoch };
    control.apply(CommandBody::CreateTopic(CreateTopic {
        id: PARTITION.topic,
        name: TopicName::new("orders").unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    }));
    for seq in 0..OBJECTS {
        write(&control, &access, author, ObjectSeq(seq)).await;
    }
    (control, access, author)
}

/// Writes an object with one batch, and commits it.
async fn write(
    control: &RunningCluster,
    access: &ClusterAccess,
    author: BrokerAuthor,
    seq: ObjectSeq,
) {
    let name = ObjectName::wal(author, NONCE, seq, Attempt(0));
    let batch = of_values(&[&b"record"[..]; RECORDS as usize], 1_000);
    let crc = u32::from_be_bytes(batch[17..21].try_into().unwrap());
    let mut encoder = ObjectEncoder::new(&ObjectHeader { cluster: CLUSTER, origin: name.origin });
    let summary = BatchSummary { records: RECORDS as u32, crc, producer: None };
    let position = encoder.push(PARTITION, &batch, summary);
    let length = batch.len() as u32;
    let encoded = encoder.finish();
    let payload = Payload::checksummed(vec![encoded.header, batch, encoded.tail]);
    let size = payload.length;
    access.store.put(&keys::object(CLUSTER, &name), payload).await.unwrap();
    let batch = CommitBatch {
        partition: PARTITION,
        position,
        length,
        last_offset_delta: RECORDS as i32 - 1,
        max_timestamp: TimestampMs(1_000),
        producer: None,
        transaction: None,
    };
    let object = CommitObject { seq, attempt: Attempt(0), size, batches: vec![batch] };
    let commit = CommitObjects { author, frontier: ObjectSeq(0), objects: vec![object] };
    control.apply(CommandBody::CommitObjects(commit));
}

/// Merges all objects, and deletes them as the sweep does later.
async fn merge_and_sweep(access: &ClusterAccess, author: BrokerAuthor) {
    let plan = access.extents_in(&access.objects().await.unwrap()).await.unwrap();
    let lease = MergeLease::acquire(&*access.control, author, &access.random).await;
    let mut lease = lease.unwrap().unwrap();
    let merged = access.merger().merge(&plan.clone().into(), &mut lease).await.unwrap();
    assert_eq!((merged.inputs, merged.outputs), (OBJECTS, 1));
    for input in &plan.inputs {
        access.store.delete(&keys::object(CLUSTER, &input.name)).await.unwrap();
    }
}

#[tokio::test]
async fn records_that_a_merge_moves_during_a_check_are_not_lost() {
    let (control, access, author) = start(None).await;
    let ((began, has_begun), (end, ended)) = (oneshot::channel(), oneshot::channel());
    *control.pause.lock().unwrap() = Some((began, ended));
    // The check knows where the extents are, and reads them when they are elsewhere.
    let meanwhile = async {
        has_begun.await.unwrap();
        merge_and_sweep(&access, author).await;
        end.send(()).unwrap();
    };
    let (checked, ()) = tokio::join!(check(&access, true), meanwhile);
    let (findings, damaged) = checked.unwrap();
    assert_eq!(findings.errors(), [] as [String; 0]);
    let repaired = repair(&access, damaged, &findings.unsound).await.unwrap();
    assert_eq!((repaired, control.log_start()), (Repaired::default(), Offset(0)));
}

#[tokio::test]
async fn a_repair_spares_records_that_came_back_after_the_check() {
    let (control, access, author) = start(None).await;
    let first = access.objects().await.unwrap()[0].name;
    let key = keys::object(CLUSTER, &first);
    let bytes = access.store.get(&key).await.unwrap();
    access.store.delete(&key).await.unwrap();
    let (findings, damaged) = check(&access, false).await.unwrap();
    let errors = findings.errors();
    assert!(errors[0].ends_with("is missing from the bucket"), "{errors:?}");
    assert!(errors[1].starts_with("the records 0 to 2 of orders-0 are lost"), "{errors:?}");

    access.store.put(&key, bytes.into()).await.unwrap();
    merge_and_sweep(&access, author).await;
    let repaired = repair(&access, damaged, &findings.unsound).await.unwrap();
    assert_eq!((repaired, control.log_start()), (Repaired::default(), Offset(0)));
}

/// Flips a bit of an object in the store.
async fn flip(access: &ClusterAccess, name: &ObjectName, byte: usize) {
    let key = keys::object(CLUSTER, name);
    let mut bytes = access.store.get(&key).await.unwrap().to_vec();
    bytes[byte] ^= 1;
    access.store.put(&key, bytes::Bytes::from(bytes).into()).await.unwrap();
}

#[tokio::test]
async fn a_check_counts_only_the_damaged_batch_of_an_extent_as_lost() {
    let (_, access, author) = start(None).await;
    merge_and_sweep(&access, author).await;
    let merged = access.objects().await.unwrap().pop().unwrap();
    flip(&access, &merged.name, 30).await;
    let (findings, damaged) = check(&access, true).await.unwrap();
    assert_eq!((findings.lost_records(), damaged.len()), (0, 1));
    assert!(findings.errors()[0].contains("saves 9 records"), "{:?}", findings.errors());

    let in_second_batch = 60 + merged.live_bytes as usize / 2 + 20;
    flip(&access, &merged.name, in_second_batch).await;
    let errors = check(&access, true).await.unwrap().0.errors();
    assert!(errors[0].contains("saves 6 records"), "{errors:?}");
    assert!(errors[1].starts_with("the records 3 to 5 of orders-0 are lost"), "{errors:?}");
}

#[tokio::test]
async fn a_merge_leaves_a_damaged_object_and_its_extents_alone() {
    // In the object's header, in the length of its batch, and in a record.
    for byte in [30, 60 + 11, 60 + 70] {
        let (_, access, author) = start(None).await;
        let before = access.objects().await.unwrap();
        flip(&access, &before[1].name, byte).await;
        let plan = access.extents_in(&before).await.unwrap();
        let lease = MergeLease::acquire(&*access.control, author, &access.random).await;
        let merged =
            access.merger().merge(&plan.clone().into(), &mut lease.unwrap().unwrap()).await;
        assert!(matches!(merged, Err(MergeError::Input { number, .. }) if number == before[1].id));
        assert_eq!(access.objects().await.unwrap()[1], before[1]);
    }
}

#[tokio::test]
async fn an_extent_that_the_state_has_lost_is_named() {
    let (_, access, _) = start(Some(Offset(RECORDS))).await;
    let (findings, damaged) = check(&access, true).await.unwrap();
    assert_eq!(findings.errors(), ["orders-0 has no extent with the offsets 3 to 5"]);
    assert!(damaged.is_empty());
}
