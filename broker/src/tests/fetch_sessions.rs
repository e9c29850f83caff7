//! Fetch sessions, as clients use them. [`Consumer`] follows the rules of Kafka's `FetchSessionHandler`.

use std::collections::BTreeMap;

use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteTopicsRequest, FetchResponse};
use ottla_control_api::TopicCommands;
use ottla_format::command::CreateTopic;
use ottla_model::TopicId;
use proptest::prelude::*;
use tokio::runtime::Builder;
use uuid::Uuid;

use super::*;
use crate::testing::{World, batch};

const BY_NAME: i16 = 12;
const BY_ID: i16 = 13;

/// A partition as a request names it: topic id or name, and index.
type Key = (Uuid, String, i32);
/// The fetch offset of each partition that a consumer wants.
type Wanted = BTreeMap<Key, i64>;

fn by_name(topic: &str, index: i32) -> Key {
    (Uuid::nil(), topic.to_owned(), index)
}

fn by_id(topic: Uuid, index: i32) -> Key {
    (topic, String::new(), index)
}

/// A request with these partitions, and with as many topics.
fn request<'a>(partitions: impl Iterator<Item = (&'a Key, &'a i64)>) -> FetchRequest {
    let topics = partitions.map(|((id, topic, index), offset)| {
        let mut one = fetch(topic, *offset, 0).topics.remove(0).with_topic_id(*id);
        one.partitions[0].partition = *index;
        one
    });
    fetch("", 0, 0).with_topics(topics.collect())
}

fn partitions(response: &FetchResponse) -> Vec<(Key, PartitionData)> {
    let of_topic = response.responses.iter().flat_map(|topic| {
        let key = |index| (topic.topic_id, topic.topic.to_string(), index);
        topic.partitions.iter().map(move |data| (key(data.partition_index), data.clone()))
    });
    of_topic.collect()
}

/// A consumer with a session.
struct Consumer {
    client: Client,
    version: i16,
    session_id: i32,
    next_epoch: i32,
    /// The partitions as the broker knows them.
    sent: Wanted,
}

impl Consumer {
    async fn new(world: &World, version: i16) -> Self {
        let client = world.client().await;
        Self { client, version, session_id: 0, next_epoch: 0, sent: Wanted::new() }
    }

    /// The next request: all partitions, or the changes in a session.
    fn next_request(&mut self, wanted: &Wanted) -> FetchRequest {
        let is_full = self.next_epoch == 0;
        let changed = wanted.iter().filter(|(key, at)| is_full || self.sent.get(*key) != Some(*at));
        let forgotten = self.sent.keys().filter(|key| !is_full && !wanted.contains_key(*key));
        let forgotten = forgotten.map(|(id, topic, index)| {
            ForgottenTopic::default()
                .with_topic_id(*id)
                .with_topic(name(topic))
                .with_partitions(vec![*index])
        });
        let request = request(changed)
            .with_forgotten_topics_data(forgotten.collect())
            .with_session_id(self.session_id)
            .with_session_epoch(self.next_epoch);
        self.sent = wanted.clone();
        request
    }

    async fn call(&mut self, request: &FetchRequest) -> FetchResponse {
        let response = self.client.call(self.version, request).await;
        self.session_id = response.session_id;
        self.next_epoch = if response.session_id == 0 { 0 } else { self.next_epoch + 1 };
        response
    }

    async fn fetch(&mut self, wanted: &Wanted) -> Vec<(Key, PartitionData)> {
        let request = self.next_request(wanted);
        let response = self.call(&request).await;
        assert_eq!(response.error_code, 0);
        partitions(&response)
    }
}

/// The fields of a response that a consumer keeps.
fn offsets(data: &PartitionData) -> (i64, i64, i64) {
    (data.high_watermark, data.last_stable_offset, data.log_start_offset)
}

#[tokio::test]
async fn an_incremental_response_has_only_news() {
    let world = World::with(|options| options.num_partitions = 3).await;
    let (mut producer, mut consumer) = (world.client().await, Consumer::new(&world, BY_NAME).await);
    create(&mut producer, "t").await;
    let mut wanted: Wanted = (0..3).map(|index| (by_name("t", index), 0)).collect();
    assert_eq!(consumer.fetch(&wanted).await.len(), 3);
    assert!(consumer.session_id > 0);
    assert_eq!(consumer.fetch(&wanted).await, []);

    producer.call(9, &produce("t", -1, &[(1, batch(&["v"]))])).await;
    let news = consumer.fetch(&wanted).await;
    assert_eq!(news.len(), 1);
    assert_eq!((&news[0].0, news[0].1.high_watermark), (&by_name("t", 1), 1));
    wanted.insert(by_name("t", 1), 1);
    assert_eq!(consumer.fetch(&wanted).await, []);

    // An error comes each time, and the offsets once more behind it.
    wanted.insert(by_name("t", 0), 7);
    for _ in 0..2 {
        let news = consumer.fetch(&wanted).await;
        assert_eq!((news.len(), news[0].1.error_code), (1, 1));
    }
    wanted.insert(by_name("t", 0), 0);
    assert_eq!(consumer.fetch(&wanted).await.len(), 1);

    // A forgotten partition has no news any more. Without partitions the session ends.
    wanted.remove(&by_name("t", 1));
    producer.call(9, &produce("t", -1, &[(1, batch(&["v"]))])).await;
    assert_eq!(consumer.fetch(&wanted).await, []);
    assert!(consumer.session_id > 0);
    assert_eq!(consumer.fetch(&Wanted::new()).await, []);
    assert_eq!(consumer.session_id, 0);
    assert_eq!(world.metrics.kafka.fetch_sessions.get(), 0);
}

#[tokio::test]
async fn a_request_that_does_not_continue_the_session_has_an_error() {
    let world = World::start().await;
    let mut consumer = Consumer::new(&world, BY_NAME).await;
    let id = create(&mut consumer.client, "t").await.topics[0].topic_id;
    let wanted = Wanted::from([(by_name("t", 0), 0)]);
    consumer.fetch(&wanted).await;
    let session = consumer.session_id;
    let nothing = FetchRequest::default();
    let mut other = world.client().await;
    let in_session = |id, epoch| nothing.clone().with_session_id(id).with_session_epoch(epoch);
    // Another connection; another session; a repeated epoch; one too far; topics by id.
    assert_eq!(other.call(12, &in_session(session, 1)).await.error_code, 70);
    for (version, id, epoch, code) in
        [(12, session ^ 1, 1, 70), (12, 0, 1, 70), (12, session, 2, 71), (13, session, 1, 106)]
    {
        let told = consumer.client.call(version, &in_session(id, epoch)).await;
        assert_eq!((told.error_code, told.session_id, told.responses.len()), (code, 0, 0));
    }
    // None of them has changed the session.
    assert_eq!(consumer.fetch(&wanted).await, []);
    assert_eq!(consumer.session_id, session);
    let repeated = consumer.client.call(12, &in_session(session, 1)).await;
    assert_eq!(repeated.error_code, 71);

    // Another full request replaces the session, and a final one ends it.
    (consumer.version, consumer.next_epoch) = (BY_ID, 0);
    assert_eq!(consumer.fetch(&Wanted::from([(by_id(id, 0), 0)])).await.len(), 1);
    assert_ne!(consumer.session_id, session);
    assert_eq!(world.metrics.kafka.fetch_sessions.get(), 1);
    let last = consumer.client.call(13, &in_session(consumer.session_id, -1)).await;
    assert_eq!((last.error_code, last.session_id), (0, 0));
    assert_eq!(world.metrics.kafka.fetch_sessions.get(), 0);
    let late = consumer.client.call(13, &in_session(consumer.session_id, 1)).await;
    assert_eq!(late.error_code, 70);
}

#[tokio::test]
async fn partitions_take_turns_when_the_response_is_short() {
    let world = World::with(|options| options.num_partitions = 3).await;
    let mut consumer = Consumer::new(&world, BY_NAME).await;
    create(&mut consumer.client, "t").await;
    for _ in 0..3 {
        let batches = [0, 1, 2].map(|index| (index, batch(&["v"])));
        consumer.client.call(9, &produce("t", -1, &batches)).await;
    }
    let mut wanted: Wanted = (0..3).map(|index| (by_name("t", index), 0)).collect();
    let mut read = Vec::new();
    for _ in 0..9 {
        let request = consumer.next_request(&wanted).with_max_bytes(1);
        let response = consumer.call(&request).await;
        let with_records =
            |data: &PartitionData| data.records.as_ref().is_some_and(|r| !r.is_empty());
        for (key, _) in partitions(&response).iter().filter(|(_, data)| with_records(data)) {
            read.push(key.2);
            *wanted.get_mut(key).unwrap() += 1;
        }
    }
    assert_eq!(read, [0, 1, 2, 0, 1, 2, 0, 1, 2]);
}

#[tokio::test]
async fn a_long_poll_waits_for_bytes_of_all_partitions_of_the_session() {
    let world = World::with(|options| options.num_partitions = 2).await;
    let (mut producer, mut consumer) = (world.client().await, Consumer::new(&world, BY_NAME).await);
    create(&mut producer, "t").await;
    let wanted: Wanted = (0..2).map(|index| (by_name("t", index), 0)).collect();
    consumer.fetch(&wanted).await;
    let one = batch(&["v"]);
    producer.call(9, &produce("t", -1, &[(0, one.clone())])).await;
    // The request names no partition, and waits for a batch of each.
    let request = consumer.next_request(&wanted).with_max_wait_ms(60_000);
    let request = request.with_min_bytes(2 * one.len() as i32);
    assert!(request.topics.is_empty());
    let waiting = tokio::spawn(async move { partitions(&consumer.call(&request).await) });
    while world.metrics.memory.bytes.with(["fetch_plans"]).get() == 0 {
        tokio::task::yield_now().await;
    }
    producer.call(9, &produce("t", -1, &[(1, one.clone())])).await;
    let received = waiting.await.unwrap();
    assert_eq!(received.len(), 2);
    assert!(received.iter().all(|(_, data)| data.records.as_ref().unwrap().len() == one.len()));
}

#[tokio::test]
async fn a_topic_may_begin_and_end_during_a_session() {
    let world = World::start().await;
    let mut consumer = Consumer::new(&world, BY_ID).await;
    let id = TopicId(77);
    let wanted = Wanted::from([(by_id(Uuid::from_u128(id.0), 0), 0)]);
    let unknown = |news: Vec<(Key, PartitionData)>| news.len() == 1 && news[0].1.error_code == 100;
    assert!(unknown(consumer.fetch(&wanted).await));
    assert!(unknown(consumer.fetch(&wanted).await));
    let command = CreateTopic {
        id,
        name: ottla_model::TopicName::new("t").unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    };
    world.control.create_topic(command).await.unwrap();
    // The view follows the control plane.
    while consumer.client.call(12, &metadata("t")).await.topics[0].topic_id.as_u128() != id.0 {}
    let known = consumer.fetch(&wanted).await;
    assert_eq!((known.len(), known[0].1.error_code, known[0].1.high_watermark), (1, 0, 0));
    assert_eq!(consumer.fetch(&wanted).await, []);
    delete(&mut consumer.client, "t").await;
    assert!(unknown(consumer.fetch(&wanted).await));
}

#[tokio::test]
async fn without_room_every_fetch_is_a_full_one() {
    let world = World::with(|options| options.edge.fetch_sessions_max = 0).await;
    let mut consumer = Consumer::new(&world, BY_NAME).await;
    create(&mut consumer.client, "t").await;
    let wanted = Wanted::from([(by_name("t", 0), 0)]);
    for _ in 0..2 {
        assert_eq!(consumer.fetch(&wanted).await.len(), 1);
        assert_eq!(consumer.session_id, 0);
    }
}

async fn delete(client: &mut Client, topic: &str) {
    let state = DeleteTopicState::default().with_name(Some(name(topic)));
    let request = DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(60_000);
    assert_eq!(client.call(6, &request).await.responses[0].error_code, 0);
}

/// A change that a consumer may notice, or a change of its own. Topics and partitions are numbers; the
/// last partition does not exist.
#[derive(Clone, Debug)]
enum Step {
    Produce(usize, i32),
    Trim(usize, i32),
    Recreate(usize),
    Seek(usize, i32, i64),
    Forget(usize, i32),
    ReadOn,
    Reconnect,
}

const TOPICS: [&str; 2] = ["one", "two"];

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let partition = || (0..TOPICS.len(), 0..2i32);
    let wanted = || (0..TOPICS.len(), 0..3i32);
    let step = prop_oneof![
        4 => partition().prop_map(|(topic, index)| Step::Produce(topic, index)),
        1 => partition().prop_map(|(topic, index)| Step::Trim(topic, index)),
        1 => (0..TOPICS.len()).prop_map(Step::Recreate),
        4 => (wanted(), 0..3i64).prop_map(|((topic, index), at)| Step::Seek(topic, index, at)),
        2 => wanted().prop_map(|(topic, index)| Step::Forget(topic, index)),
        3 => Just(Step::ReadOn),
        1 => Just(Step::Reconnect),
    ];
    prop::collection::vec(step, 1..40)
}

/// Two consumers of the same partitions: one with a session, one with full requests.
struct Comparison {
    world: World,
    in_session: Consumer,
    full: Client,
    ids: [Uuid; 2],
    wanted: Wanted,
    /// The offsets that the one with a session has seen.
    seen: BTreeMap<Key, (i64, i64, i64)>,
}

impl Comparison {
    async fn new(version: i16) -> Self {
        let world = World::with(|options| options.num_partitions = 2).await;
        let (in_session, mut full) = (Consumer::new(&world, version).await, world.client().await);
        let mut ids = [Uuid::nil(); 2];
        for (topic, id) in TOPICS.into_iter().zip(&mut ids) {
            *id = create(&mut full, topic).await.topics[0].topic_id;
        }
        Self { world, in_session, full, ids, wanted: Wanted::new(), seen: BTreeMap::new() }
    }

    fn key(&self, topic: usize, index: i32) -> Key {
        match self.in_session.version {
            BY_NAME => by_name(TOPICS[topic], index),
            _ => by_id(self.ids[topic], index),
        }
    }

    async fn apply(&mut self, step: Step) {
        match step {
            Step::Produce(topic, index) => {
                let request = produce(TOPICS[topic], -1, &[(index, batch(&["v"]))]);
                self.full.call(9, &request).await;
            }
            Step::Trim(topic, index) => {
                let partition =
                    DeleteRecordsPartition::default().with_partition_index(index).with_offset(-1);
                let topic = DeleteRecordsTopic::default()
                    .with_name(name(TOPICS[topic]))
                    .with_partitions(vec![partition]);
                let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
                self.full.call(2, &request.with_timeout_ms(60_000)).await;
            }
            Step::Recreate(topic) => {
                delete(&mut self.full, TOPICS[topic]).await;
                self.ids[topic] = create(&mut self.full, TOPICS[topic]).await.topics[0].topic_id;
            }
            Step::Seek(topic, index, offset) => {
                self.wanted.insert(self.key(topic, index), offset);
            }
            Step::Forget(topic, index) => {
                self.wanted.remove(&self.key(topic, index));
            }
            Step::ReadOn => {
                for (key, offset) in &mut self.wanted {
                    *offset = self.seen.get(key).map_or(*offset, |(end, ..)| (*end).max(0));
                }
            }
            Step::Reconnect => {
                // The session has gone with its connection.
                let version = self.in_session.version;
                let before = std::mem::replace(
                    &mut self.in_session,
                    Consumer::new(&self.world, version).await,
                );
                let lost = FetchRequest::default().with_session_id(before.session_id);
                let told = self.in_session.client.call(version, &lost.with_session_epoch(1)).await;
                assert_eq!(told.error_code, 70);
            }
        }
    }

    /// Both fetch, and know the same.
    async fn check(&mut self) {
        let full = self.full.call(self.in_session.version, &request(self.wanted.iter())).await;
        let full = partitions(&full);
        assert_eq!(full.len(), self.wanted.len());
        let is_full = self.in_session.next_epoch == 0;
        let news = self.in_session.fetch(&self.wanted).await;
        let mut news: BTreeMap<Key, PartitionData> = news.into_iter().collect();
        self.seen.retain(|key, _| self.wanted.contains_key(key));
        for (key, expected) in full {
            let records = expected.records.as_ref().map_or(0, |records| records.len());
            let is_news = expected.error_code != 0
                || records > 0
                || self.seen.get(&key) != Some(&offsets(&expected));
            assert!(is_full || news.contains_key(&key) == is_news, "{key:?}: {expected:?}");
            if let Some(received) = news.remove(&key) {
                assert_eq!(received, expected);
            }
            // Behind an error the offsets come again.
            match expected.error_code {
                0 => self.seen.insert(key, offsets(&expected)),
                _ => self.seen.remove(&key),
            };
        }
        assert!(news.is_empty(), "not asked for: {news:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn a_session_shows_the_same_as_full_fetches(steps in steps(), is_by_id: bool) {
        let version = if is_by_id { BY_ID } else { BY_NAME };
        Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let mut comparison = Comparison::new(version).await;
            for step in steps {
                comparison.apply(step).await;
                comparison.check().await;
            }
        });
    }
}
