//! Objects mix the records of tenants. A response has those of its own partitions, and no other byte.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use ottla_control_api::{MergeControl as _, PlanMerge};
use ottla_env::Random;
use ottla_model::{BrokerId, ClusterId, ObjectId, Offset};
use ottla_object_io::Store;
use ottla_storage::budget::MemoryScale;
use ottla_storage::merge::{MergeLease, MergeParts, Merger};
use ottla_telemetry::Metrics;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::topic;
use ottla_wire::batch::patched_header;
use proptest::collection::vec;
use proptest::prelude::*;

use super::{add, errors, text};
use crate::testing::{Client, World, batch};

/// The topics, with their partitions. Neighbours in an object differ in either.
const PARTITIONS: [(&str, i32); 6] = [("a", 0), ("a", 1), ("b", 0), ("b", 1), ("c", 0), ("c", 1)];
/// Enough for a merge.
const OBJECTS: usize = 34;

/// For each partition, the number of records and their length.
type ObjectShape = Vec<(usize, usize)>;
/// The byte limit of a fetch, and for its partitions a place in the log and a byte limit.
type FetchShape = (i32, BTreeMap<usize, (usize, i32)>);
/// The batches of a partition as consumers get them, by their base offsets.
type ExpectedLog = BTreeMap<i64, Bytes>;

async fn write(client: &mut Client, objects: &[ObjectShape]) -> Vec<ExpectedLog> {
    let mut logs = vec![ExpectedLog::new(); PARTITIONS.len()];
    for object in objects {
        let mut request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000);
        let mut batches = Vec::new();
        for ((name, index), (records, length)) in PARTITIONS.iter().zip(object) {
            let value = format!("{name}{index}").repeat(*length);
            batches.push(batch(&vec![value.as_str(); *records]));
            let topic = add(&mut request.topic_data);
            topic.name = text(name);
            let partition = add(&mut topic.partition_data);
            (partition.index, partition.records) = (*index, batches.last().cloned());
        }
        let response = client.call(9, &request).await;
        assert_eq!(errors(&response), [].into());
        for ((log, sent), stored) in logs.iter_mut().zip(batches).zip(response.responses) {
            let base = stored.partition_responses[0].base_offset;
            let header = patched_header(&sent, Offset(base), None).unwrap();
            log.insert(base, [&header[..], &sent[header.len()..]].concat().into());
        }
    }
    logs
}

/// Each partition of a response is an exact part of its own log: whole batches from the requested offset on.
async fn read(client: &mut Client, logs: &[ExpectedLog], fetches: &[FetchShape]) {
    for (max_bytes, wanted) in fetches {
        let mut request = FetchRequest::default().with_max_bytes(*max_bytes);
        let mut expected = Vec::new();
        for (at, (place, max_bytes)) in wanted {
            let (log, (name, index)) = (&logs[*at], PARTITIONS[*at]);
            let offset = *place as i64 % (log.keys().last().unwrap() + 1);
            let (first, _) = log.range(..=offset).next_back().unwrap();
            expected.push(log.range(first..).map(|(_, batch)| batch));
            let topic = add(&mut request.topics);
            topic.topic = text(name);
            let partition = add(&mut topic.partitions);
            (partition.partition, partition.fetch_offset) = (index, offset);
            partition.partition_max_bytes = *max_bytes;
        }
        let response = client.call(12, &request).await;
        assert_eq!(errors(&response), [].into());
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        let records: Vec<Bytes> = partitions.map(|one| one.records.unwrap_or_default()).collect();
        assert_eq!((records.len(), records[0].is_empty()), (wanted.len(), false));
        for (mut rest, mut batches) in records.into_iter().zip(expected) {
            while !rest.is_empty() {
                let batch = batches.next().expect("bytes behind the end of the log");
                assert_eq!(&rest.split_to(batch.len().min(rest.len())), batch);
            }
        }
    }
}

async fn broker(control: &MemoryControl, store: &Arc<dyn Store>, id: i32) -> World {
    World::assemble(control.clone(), store.clone(), |options, _| {
        options.node_id = BrokerId(id);
    })
    .await
}

async fn merge(control: &MemoryControl, store: &Arc<dyn Store>) {
    let all = PlanMerge { before: ObjectId(u64::MAX), except: Vec::new() };
    let plan = control.plan_merge(all).await.unwrap();
    assert_eq!(plan.extents.len(), plan.inputs.len() * PARTITIONS.len(), "objects mix partitions");
    let (author, random) = (control.register(BrokerId(9)), Random::seeded(1));
    let mut lease = MergeLease::acquire(control, author, &random).await.unwrap().unwrap();
    let merger = Merger::new(MergeParts {
        cluster: ClusterId(1),
        store: store.clone(),
        control: Arc::new(control.clone()),
        random,
        memory: MemoryScale::FULL,
        metrics: Metrics::new(),
    });
    let merged = merger.merge(&plan.clone().into(), &mut lease).await.unwrap();
    assert_eq!((merged.inputs, merged.outputs), (OBJECTS as u64, 1));
}

async fn check(objects: &[ObjectShape], fetches: &[FetchShape]) {
    let (control, store) = (MemoryControl::default(), ottla_object_io::memory());
    for (id, name) in [(11, "a"), (12, "b"), (13, "c")] {
        control.add_topic(topic(id, name, 2));
    }
    let writer = broker(&control, &store, 1).await;
    let mut client = writer.client().await;
    let logs = write(&mut client, objects).await;
    read(&mut client, &logs, fetches).await;
    // Each new broker has an empty cache, and reads the store.
    let mut previous = writer;
    for id in [2, 3] {
        drop(client);
        previous.broker.drain().await;
        if id == 3 {
            merge(&control, &store).await;
        }
        previous = broker(&control, &store, id).await;
        client = previous.client().await;
        read(&mut client, &logs, fetches).await;
    }
}

fn limit() -> impl Strategy<Value = i32> {
    prop_oneof![1..200, 200..20_000, 20_000..4_000_000]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn no_response_has_a_byte_of_another_partition_before_or_after_a_merge(
        objects in vec(vec((1..4usize, prop_oneof![1..20usize, 20..4_000usize]), PARTITIONS.len()), OBJECTS),
        fetches in vec(
            (limit(), proptest::collection::btree_map(0..PARTITIONS.len(), (0..1_000usize, limit()), 1..5)),
            60,
        ),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(check(&objects, &fetches));
    }
}
