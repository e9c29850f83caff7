//! Requests that wait in a frozen process, or for a frozen store, while their clients give up and continue, or wait.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, DeleteTopicsRequest, EndTxnRequest, InitProducerIdRequest,
    ProduceRequest, ProducerId, TransactionalId,
};
use kafka_protocol::protocol::Request;
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::committed::{self, client_config};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::topic::{self, ProducerSequence};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use tokio::task::block_in_place;
use tokio::time::timeout;

const TOPIC: &str = "t";
/// The last version of the older protocol, in which all transactions of a producer have one epoch.
const TRANSACTION_VERSION: i16 = 3;
/// Longer than an impatient client waits, and shorter than a session.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
/// Longer than the time that a handler has without a pause.
const LONG_PAUSE: Duration = Duration::from_secs(6);
const BACKLOG_REQUESTS: usize = 40;
const JSON_RECORDS: &str = "application/vnd.kafka.json.v2+json";
const RECORDS: &[u8] = br#"{"records": [{"value": 1}]}"#;

/// Repeats a request after a retriable error, as clients do. On a busy machine every broker has pauses.
async fn until_accepted<R: Request>(
    client: &mut RawClient,
    version: i16,
    request: &R,
    error_code: impl Fn(&R::Response) -> i16,
) -> Result<R::Response> {
    let wait = Wait::new("an accepted request", SOON);
    loop {
        let response = client.call(version, request).await?;
        let Some(error) = ResponseError::try_from_code(error_code(&response)) else {
            return Ok(response);
        };
        ensure!(error.is_retriable(), "API {}: {error}", R::KEY);
        wait.pause().await?;
    }
}

/// A transactional producer at one broker.
struct Writer {
    client: RawClient,
    id: TransactionalId,
    next: ProducerSequence,
}

impl Writer {
    async fn start(broker: &Ottla) -> Result<Self> {
        let mut client = RawClient::connect(&broker.bootstrap()).await?;
        let id = TransactionalId("writer".into());
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(id.clone()))
            .with_transaction_timeout_ms(900_000);
        let assigned =
            until_accepted(&mut client, version::INIT_PRODUCER_ID, &init, |reply| reply.error_code)
                .await?;
        let next = ProducerSequence {
            producer_id: assigned.producer_id.0,
            epoch: assigned.producer_epoch,
            sequence: 0,
        };
        Ok(Self { client, id, next })
    }

    async fn write(&mut self, value: &str) -> Result<()> {
        let partition = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![0]);
        let add = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(ProducerId(self.next.producer_id))
            .with_v3_and_below_producer_epoch(self.next.epoch)
            .with_v3_and_below_topics(vec![partition]);
        until_accepted(&mut self.client, TRANSACTION_VERSION, &add, |reply| {
            reply.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await?;
        let batch = topic::batch(&[value.to_owned()], 1_000, Some(self.next))?;
        let produce = topic::produce_request(TOPIC, 0, topic::as_transactional(&batch))
            .with_transactional_id(Some(self.id.clone()));
        until_accepted(&mut self.client, version::PRODUCE, &produce, |reply| {
            reply.responses[0].partition_responses[0].error_code
        })
        .await?;
        self.next.sequence += 1;
        Ok(())
    }

    fn end_request(&self, commits: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(ProducerId(self.next.producer_id))
            .with_producer_epoch(self.next.epoch)
            .with_committed(commits)
    }

    async fn end(&mut self, commits: bool) -> Result<()> {
        let end = self.end_request(commits);
        until_accepted(&mut self.client, TRANSACTION_VERSION, &end, |reply| reply.error_code)
            .await?;
        Ok(())
    }
}

/// A connection on which a request has been answered.
async fn established(broker: &Ottla) -> Result<RawClient> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    client.brokers().await?;
    Ok(client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_broker_does_not_end_the_next_transaction() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("late-end")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "a"], None)?;
    cluster.start().await?;
    let [paused, other] = &mut cluster.brokers[..] else { unreachable!("two zones are listed") };
    topic::create(&other.bootstrap(), TOPIC, 1).await?;
    let mut writer = Writer::start(other).await?;
    for ends_session in [false, true] {
        writer.write("aborted").await?;
        let mut given_up = established(paused).await?;
        paused.process()?.signal("STOP").await?;
        given_up.send(TRANSACTION_VERSION, &writer.end_request(false)).await?;
        writer.end(false).await?;
        writer.write("debit").await?;
        delay(SHORT_PAUSE).await;
        let wait = Wait::new("the end of the paused broker's session", SOON);
        while ends_session && writer.client.brokers().await? > 1 {
            wait.pause().await?;
        }
        paused.process()?.signal("CONT").await?;
        // An error, or a closed connection.
        let late = given_up.receive::<EndTxnRequest>().await;
        ensure!(!late.is_ok_and(|response| response.error_code == 0), "the late abort succeeded");
        writer.write("credit").await?;
        writer.end(true).await?;
    }
    let log = committed::read(&other.bootstrap(), TOPIC, 1).await?;
    ensure!(log == [["debit", "credit", "debit", "credit"]], "{log:?}");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deletion_that_its_client_has_given_up_deletes_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("late-deletion")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), TOPIC, 1).await?;
    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(TOPIC)])
        .with_timeout_ms(60_000);
    for pauses_broker in [true, false] {
        let mut client = established(&cluster.brokers[0]).await?;
        let nodes = if pauses_broker { &mut cluster.brokers } else { &mut cluster.controllers };
        let paused = nodes[0].process()?;
        paused.signal("STOP").await?;
        client.send(version::DELETE_TOPICS, &delete).await?;
        delay(SHORT_PAUSE).await;
        client.close_sending().await?;
        delay(SHORT_PAUSE / 4).await;
        paused.signal("CONT").await?;
        let response = client.receive::<DeleteTopicsRequest>().await?;
        ensure!(response.responses[0].error_code != 0, "{response:?}");
        let mut client = established(&cluster.brokers[0]).await?;
        ensure!(topic::end(&mut client, TOPIC, 0).await? == 0);
    }
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_wait_through_a_pause_are_served() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("late-waiting")?;
    let mut server = Ottla::new(&scratch, "server")?.with_http()?;
    server.start().await?;
    for name in [TOPIC, "large", "posted", "deleted"] {
        topic::create(&server.bootstrap(), name, 1).await?;
    }
    let mut writer = Writer::start(&server).await?;
    writer.write("payment").await?;
    let mut admin = established(&server).await?;
    let mut producer = established(&server).await?;
    let backlog = full_socket_of(&mut producer, "large")?;
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("deleted")]);
    let rest = server.rest().header("content-type", JSON_RECORDS);

    server.process()?.signal("STOP").await?;
    writer.client.send(TRANSACTION_VERSION, &writer.end_request(true)).await?;
    admin.send(version::DELETE_TOPICS, &delete.with_timeout_ms(60_000)).await?;
    let mut posting = rest.connect().await?;
    posting.send_head("POST", "/topics/posted", Some(RECORDS.len())).await?;
    posting.write(RECORDS).await?;
    let resume = async {
        delay(LONG_PAUSE).await;
        server.process()?.signal("CONT").await
    };
    tokio::try_join!(producer.send_bytes(&backlog), resume)?;

    ensure!(writer.client.receive::<EndTxnRequest>().await?.error_code == 0);
    ensure!(admin.receive::<DeleteTopicsRequest>().await?.responses[0].error_code == 0);
    ensure!(posting.reply().await?.json(200)?["offsets"][0]["offset"] == 0);
    for _ in 0..BACKLOG_REQUESTS {
        let response = producer.receive::<ProduceRequest>().await?;
        ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
    }
    ensure!(committed::read(&server.bootstrap(), TOPIC, 1).await? == [["payment"]]);
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_close_is_found_behind_a_full_socket_and_behind_a_body() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("late-hidden")?;
    let mut server = Ottla::new(&scratch, "server")?.with_http()?;
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, 1).await?;
    let mut producer = established(&server).await?;
    let backlog = full_socket_of(&mut producer, TOPIC)?;
    let rest = server.rest().header("content-type", JSON_RECORDS);

    server.process()?.signal("STOP").await?;
    let mut posting = rest.connect().await?;
    posting.send_head("POST", "/topics/t", Some(RECORDS.len())).await?;
    posting.write(RECORDS).await?;
    // It ends when both sockets are full, if they are small.
    drop(timeout(SHORT_PAUSE, producer.send_bytes(&backlog)).await);
    drop((producer, posting));
    delay(SHORT_PAUSE + SHORT_PAUSE / 4).await;
    server.process()?.signal("CONT").await?;

    delay(SHORT_PAUSE).await;
    let last = topic::produce_request(TOPIC, 0, topic::batch(&["last".to_owned()], 1_000, None)?);
    ensure!(
        topic::produce_one(&server.bootstrap(), &last).await? == (0, 0),
        "a late record is stored"
    );
    scratch.done();
    Ok(())
}

/// Produce requests that together exceed the receive buffer of a socket.
fn full_socket_of(client: &mut RawClient, topic: &str) -> Result<Vec<u8>> {
    let batch = topic::batch(&["v".repeat(20_000)], 1_000, None)?;
    let request = topic::produce_request(topic, 0, batch).with_timeout_ms(120_000);
    let frames = (0..BACKLOG_REQUESTS).map(|_| client.awaited_frame(version::PRODUCE, &request));
    Ok(frames.collect::<Result<Vec<_>>>()?.concat())
}

ottla_tests::on_both_routes!(
    a_stalled_store_doubles_no_record_of_an_idempotent_producer,
    flavor = "multi_thread",
    worker_threads = 2
);
async fn a_stalled_store_doubles_no_record_of_an_idempotent_producer(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("late-batches")?;
    let mut s3 = Versitygw::start_new(&scratch).await?;
    let mut server = Ottla::new(&scratch, "server")?.on_s3(&s3).on_route(route);
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, 1).await?;
    let store = async |value: &str| {
        let request =
            topic::produce_request(TOPIC, 0, topic::batch(&[value.to_owned()], 1_000, None)?);
        let wait = Wait::new("an acknowledgement", SOON);
        while topic::produce_one(&server.bootstrap(), &request).await?.0 != 0 {
            wait.pause().await?;
        }
        anyhow::Ok(())
    };
    store("marker").await?;
    // It raises its epoch whenever its oldest records time out, and sends the others again.
    let producer: ThreadedProducer<DefaultProducerContext> = client_config(&server.bootstrap())
        .set("enable.idempotence", "true")
        .set("delivery.timeout.ms", "3000")
        .create()?;
    s3.process().signal("STOP").await?;
    for number in 0..80 {
        let value = number.to_string();
        let record = BaseRecord::<(), _>::to(TOPIC).partition(0).payload(&value);
        producer.send(record).map_err(|(error, _)| error)?;
        delay(Duration::from_millis(100)).await;
    }
    block_in_place(|| producer.flush(SOON).map(|()| drop(producer)))?;
    s3.process().signal("CONT").await?;
    store("marker").await?;

    let content = topic::read(&server.bootstrap(), TOPIC, 0).await?;
    let values = content.records.iter().map(|(.., value)| value);
    let numbers: Vec<_> = values.filter(|value| *value != "marker").collect();
    ensure!(numbers.iter().collect::<BTreeSet<_>>().len() == numbers.len(), "{numbers:?}");
    ensure!(!numbers.contains(&&"79".to_owned()), "a record was stored after its time-out");
    scratch.done();
    Ok(())
}
