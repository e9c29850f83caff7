//! Transactions, as their producers and readers of committed records see them.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::TransactionControl as _;
use ottla_format::command::TransactionRef;
use ottla_wire::batch::{check, walk};
use ottla_wire::codec::TOPIC_ID;
use uuid::Uuid;

use super::{create, fetch, name, produce, produced};
use crate::testing::{Client, World, batch, batch_with};

fn id() -> TransactionalId {
    TransactionalId(StrBytes::from_static_str("x"))
}

fn group() -> GroupId {
    GroupId(StrBytes::from_static_str("g"))
}

fn init() -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(id()))
        .with_transaction_timeout_ms(60_000)
}

/// A producer that follows KIP-890, and writes one batch in each transaction.
pub(super) struct Writer {
    client: Client,
    producer: (ProducerId, i16),
}

impl Writer {
    pub(super) async fn start(world: &World) -> Self {
        let mut client = world.client().await;
        create(&mut client, "t").await;
        let assigned = client.call(5, &init()).await;
        assert_eq!(assigned.error_code, 0);
        Self { client, producer: (assigned.producer_id, assigned.producer_epoch) }
    }

    async fn write_in(&mut self, version: i16) -> i16 {
        let records = batch_with(&["a", "b"], 5_000, |bytes| {
            bytes[22] |= 0x10;
            bytes[43..51].copy_from_slice(&self.producer.0.0.to_be_bytes());
            bytes[51..53].copy_from_slice(&self.producer.1.to_be_bytes());
            bytes[53..57].fill(0);
        });
        let request = produce("t", -1, &[(0, records)]).with_transactional_id(Some(id()));
        self.client.call(version, &request).await.responses[0].partition_responses[0].error_code
    }

    pub(super) async fn write(&mut self) {
        assert_eq!(self.write_in(12).await, 0);
    }

    pub(super) async fn end(&mut self, commits: bool) {
        let (producer, epoch) = self.producer;
        let request = EndTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(producer)
            .with_producer_epoch(epoch)
            .with_committed(commits);
        let ended = self.client.call(5, &request).await;
        assert_eq!((ended.error_code, ended.producer_epoch), (0, epoch + 1));
        self.producer.1 += 1;
    }

    /// Commits offset 7 of partition 0 of these topics for group `g`. Returns the id and the error code of each.
    async fn commit_offsets(
        &mut self,
        version: i16,
        epoch: i32,
        topics: &[Uuid],
    ) -> Vec<(Uuid, i16)> {
        let topic = |id: &Uuid| {
            let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(7);
            let id = (version >= 6).then(|| TOPIC_ID.with(id.as_u128().cast_signed()));
            TxnOffsetCommitRequestTopic::default()
                .with_name(name("t"))
                .with_partitions(vec![partition])
                .with_unknown_tagged_fields(id.into_iter().collect())
        };
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id())
            .with_group_id(group())
            .with_producer_id(self.producer.0)
            .with_producer_epoch(self.producer.1)
            .with_member_id(StrBytes::from_static_str(if epoch < 0 { "" } else { "m" }))
            .with_generation_id_or_member_epoch(epoch)
            .with_topics(topics.iter().map(topic).collect());
        let results = self.client.call(version, &request).await.topics.into_iter().map(|topic| {
            let id = TOPIC_ID.get(&topic.unknown_tagged_fields).cast_unsigned();
            (Uuid::from_u128(id), topic.partitions[0].error_code)
        });
        results.collect()
    }

    async fn read(&mut self, offset: i64) -> PartitionData {
        let request = fetch("t", offset, 0).with_isolation_level(1);
        self.client.call(12, &request).await.responses[0].partitions[0].clone()
    }

    async fn offset_at(&mut self, timestamp: i64, isolation_level: i8) -> i64 {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
        let topic =
            ListOffsetsTopic::default().with_name(name("t")).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_isolation_level(isolation_level)
            .with_topics(vec![topic]);
        self.client.call(7, &request).await.topics[0].partitions[0].offset
    }
}

/// The offsets of the batches, which must be intact, and the first offsets of the aborted transactions.
fn content(read: &PartitionData) -> (Vec<i64>, Vec<i64>) {
    assert_eq!(read.error_code, 0);
    let batches = walk(read.records.as_deref().unwrap_or_default());
    let offsets = batches.map(|batch| check(batch.unwrap().1).unwrap().base_offset);
    let aborted = read.aborted_transactions.iter().flatten().map(|one| one.first_offset);
    (offsets.collect(), aborted.collect())
}

#[tokio::test]
async fn an_open_transaction_hides_itself_and_later_records_until_its_commit_wakes_the_reader() {
    let world = World::start().await;
    let mut writer = Writer::start(&world).await;
    writer.read(0).await;
    writer.write().await;
    assert_eq!(produced(&mut writer.client, "t", batch(&["plain"])).await.base_offset, 2);
    for offset in 0..=3 {
        let read = writer.read(offset).await;
        assert_eq!((read.last_stable_offset, read.high_watermark), (0, 3));
        assert_eq!(content(&read), (vec![], vec![]));
    }
    assert_eq!((writer.offset_at(-1, 1).await, writer.offset_at(-1, 0).await), (0, 3));
    assert_eq!((writer.offset_at(1, 1).await, writer.offset_at(1, 0).await), (-1, 0));

    let mut reader = world.client().await;
    let waiting = reader.send(12, &fetch("t", 0, 600_000).with_isolation_level(1)).await;
    writer.end(true).await;
    let woken = reader.receive::<FetchRequest>(12, waiting).await;
    assert_eq!(content(&woken.responses[0].partitions[0]), (vec![0, 2, 3], vec![]));
    assert_eq!(writer.offset_at(-1, 1).await, 4);
}

#[tokio::test]
async fn an_aborted_transaction_is_listed_with_its_first_offset_by_every_fetch_that_has_a_part_of_it()
 {
    let world = World::start().await;
    let mut writer = Writer::start(&world).await;
    for commits in [true, false, true] {
        writer.write().await;
        writer.end(commits).await;
    }
    assert_eq!(writer.offset_at(-1, 1).await, 9);
    assert_eq!(content(&writer.read(0).await), (vec![0, 2, 3, 5, 6, 8], vec![3]));
    assert_eq!(content(&writer.read(5).await), (vec![5, 6, 8], vec![3]));
    assert_eq!(content(&writer.read(6).await), (vec![6, 8], vec![]));
}

#[tokio::test]
async fn a_commit_after_the_time_out_of_its_transaction_is_fenced() {
    let world = World::start().await;
    let mut writer = Writer::start(&world).await;
    let commit = |(producer, epoch): (ProducerId, i16)| {
        EndTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(producer)
            .with_producer_epoch(epoch)
            .with_committed(true)
    };
    let without_records = writer.client.call(5, &commit(writer.producer)).await;
    assert_eq!(without_records.error_code, Kafka::InvalidTxnState.code());
    writer.write().await;
    let open = world.control.transaction("x".into()).await.unwrap().unwrap().summary;
    let open = TransactionRef { producer: open.producer, started: open.started };
    world.control.abort_transactions(vec![open]).await.unwrap();
    for version in [3, 5] {
        let refused = writer.client.call(version, &commit(writer.producer)).await;
        assert_eq!(refused.error_code, Kafka::ProducerFenced.code(), "version {version}");
    }
}

#[tokio::test]
async fn a_description_of_another_kind_names_the_groups_own() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let offsets = vec![ottla_service::PartitionsOf::new("t".to_owned(), [(0, 0)])];
    world.broker.service().reset_offsets(&crate::testing::caller(), "g", offsets).await.unwrap();
    let groups = vec![group(), GroupId("none".into())];
    let described =
        client.call(1, &ShareGroupDescribeRequest::default().with_group_ids(groups)).await;
    let texts = described.groups.iter().map(|one| one.error_message.as_deref().unwrap_or_default());
    let expected =
        ["Group g is not a share group. It is a classic group.", "Group none not found."];
    assert_eq!(Vec::from_iter(texts), expected);
}

#[tokio::test]
async fn errors_have_the_codes_that_each_version_knows() {
    let world = World::start().await;
    let mut old = Writer::start(&world).await;
    assert_eq!(old.write_in(10).await, Kafka::InvalidTxnState.code());
    assert_eq!(old.write_in(11).await, Kafka::TransactionAbortable.code());
    let topic =
        |topic| AddPartitionsToTxnTopic::default().with_name(name(topic)).with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id())
        .with_v3_and_below_producer_id(old.producer.0);
    let codes = |added: AddPartitionsToTxnResponse| -> Vec<i16> {
        added
            .results_by_topic_v3_and_below
            .iter()
            .map(|one| one.results_by_partition[0].partition_error_code)
            .collect()
    };
    let partly = add.clone().with_v3_and_below_topics(vec![topic("t"), topic("missing")]);
    let refused = [Kafka::OperationNotAttempted.code(), Kafka::UnknownTopicOrPartition.code()];
    assert_eq!(codes(old.client.call(3, &partly).await), refused);

    Writer::start(&world).await;
    assert_eq!(old.write_in(12).await, Kafka::InvalidProducerEpoch.code());
    let add = add.with_v3_and_below_topics(vec![topic("t")]);
    assert_eq!(codes(old.client.call(1, &add).await), [Kafka::InvalidProducerEpoch.code()]);
    assert_eq!(codes(old.client.call(2, &add).await), [Kafka::ProducerFenced.code()]);
    let too_long = old.client.call(4, &init().with_transaction_timeout_ms(900_001)).await;
    assert_eq!(too_long.error_code, Kafka::InvalidTransactionTimeout.code());
}

#[tokio::test]
async fn offsets_are_committed_by_topic_id_and_an_unknown_id_fails_alone() {
    let world = World::start().await;
    let mut writer = Writer::start(&world).await;
    let known = create(&mut writer.client, "t").await.topics[0].topic_id;
    let unknown = Uuid::from_u128(77);
    let results = writer.commit_offsets(6, -1, &[known, unknown]).await;
    assert_eq!(results, [(unknown, Kafka::UnknownTopicId.code()), (known, 0)]);
    writer.end(true).await;
    let request = OffsetFetchRequest::default().with_group_id(group()).with_topics(None);
    let stored = writer.client.call(7, &request).await.topics.remove(0);
    assert_eq!((stored.name, stored.partitions[0].committed_offset), (name("t"), 7));
}

#[tokio::test]
async fn producers_get_the_errors_of_consumer_groups_from_version_6_on() {
    let world = World::start().await;
    let mut writer = Writer::start(&world).await;
    let topics = [create(&mut writer.client, "t").await.topics[0].topic_id];
    let illegal = Kafka::IllegalGeneration.code();
    assert_eq!(writer.commit_offsets(5, 9, &topics).await[0].1, illegal);
    assert_eq!(writer.commit_offsets(6, 9, &topics).await[0].1, Kafka::GroupIdNotFound.code());

    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(StrBytes::from_static_str("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![name("t")]))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(writer.client.call(1, &join).await.error_code, 0);
    assert_eq!(writer.commit_offsets(5, 9, &topics).await[0].1, illegal);
    assert_eq!(writer.commit_offsets(6, 9, &topics).await[0].1, Kafka::StaleMemberEpoch.code());
}

#[tokio::test]
async fn below_their_feature_level_transactions_are_refused_for_good_with_a_reason() {
    let world = World::at_feature_level(11).await;
    let mut client = world.client().await;
    // The only code for a transactional id after which no client asks again.
    let refused = Kafka::TransactionalIdAuthorizationFailed.code();
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(id().0);
    let found = client.call(3, &find).await;
    assert_eq!(found.error_code, refused);
    assert!(found.error_message.unwrap().contains("upgrade finalize"));
    assert_eq!(client.call(4, &init()).await.error_code, refused);
    create(&mut client, "t").await;
    assert_eq!(Writer { client, producer: (ProducerId(1), 0) }.write_in(12).await, refused);
}
