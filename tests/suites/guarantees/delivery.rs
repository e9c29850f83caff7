//! The table "Delivery": which settings lose a record, which double it, and which do neither.

use anyhow::{Context, Result, ensure};
use ottla::{Fault, Options, Ottla, ProducerOptions, ReadOptions, Record, Start, Verdict};
use ottla_tests::api_client::ApiClient;
use ottla_tests::committed::client_config;
use ottla_tests::topic;
use ottla_tests::wait::{SOON, Wait};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{POLL, poll_until, send, values};

const TOPIC: &str = "orders";
const GROUP: &str = "billing";
const WRITE_PATH: &str = "/topics/orders";

async fn open() -> Result<Ottla> {
    let instance = Options::new().serve_kafka().serve_rest().open("memory:").await?;
    instance.create_topic(TOPIC, 1, &[]).await?;
    Ok(instance)
}

async fn stored(instance: &Ottla) -> Result<Vec<String>> {
    let content = topic::read(instance.bootstrap_servers().context("no port")?, TOPIC, 0).await?;
    Ok(content.records.into_iter().map(|(_, _, value)| value).collect())
}

/// Writes two values with librdkafka: the first request is lost, and the response to the second. Returns the topic.
async fn produce_through_faults(settings: &[(&str, &str)]) -> Result<Vec<String>> {
    let instance = open().await?;
    let mut config = client_config(instance.bootstrap_servers().context("no port")?);
    for (name, value) in settings {
        config.set(*name, *value);
    }
    let producer: BaseProducer = config.create()?;
    let faults = [(Fault::drop_request(), "unseen"), (Fault::drop_response(), "unanswered")];
    for (fault, value) in faults {
        instance.inject(fault.on("Produce")).await?;
        producer.send(BaseRecord::<(), _>::to(TOPIC).payload(value)).map_err(|(error, _)| error)?;
        block_in_place(|| producer.flush(SOON))?;
    }
    let values = stored(&instance).await?;
    instance.close().await?;
    Ok(values)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_retries_a_record_is_lost() -> Result<()> {
    ottla_tests::isolate!(Light);
    let settings = [("enable.idempotence", "false"), ("retries", "0")];
    assert_eq!(produce_through_faults(&settings).await?, ["unanswered"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_retry_doubles_a_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    for acks in ["1", "all"] {
        let settings = [("enable.idempotence", "false"), ("acks", acks)];
        let values = produce_through_faults(&settings).await?;
        assert_eq!(values, ["unseen", "unanswered", "unanswered"], "acks={acks}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idempotent_retry_is_stored_once() -> Result<()> {
    ottla_tests::isolate!(Light);
    let values = produce_through_faults(&[("enable.idempotence", "true")]).await?;
    assert_eq!(values, ["unseen", "unanswered"]);
    Ok(())
}

#[tokio::test]
async fn a_successor_starts_at_the_commit() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = open().await?;
    // This consumer commits one record before its work, and ends before it commits the other.
    let mut first = instance.consumer(GROUP, &[TOPIC], Start::Earliest).await?;
    send(&instance, TOPIC, "committed").await?;
    poll_until("committed", async || first.poll(POLL).await).await?;
    first.commit().await?;
    send(&instance, TOPIC, "uncommitted").await?;
    poll_until("uncommitted", async || first.poll(POLL).await).await?;
    drop(first);

    let mut successor = instance.consumer(GROUP, &[TOPIC], Start::Earliest).await?;
    let repeated = poll_until("uncommitted", async || successor.poll(POLL).await).await?;
    assert_eq!(values(&repeated), ["uncommitted"]);
    Ok(instance.close().await?)
}

#[tokio::test]
async fn only_an_unacknowledged_record_returns() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = open().await?;
    instance.configure_group(GROUP, &[("share.auto.offset.reset", "earliest")]).await?;
    send(&instance, TOPIC, "accepted").await?;
    send(&instance, TOPIC, "held").await?;
    let mut first = instance.share_consumer(GROUP, &[TOPIC]).await?;
    let held = poll_until("held", async || first.poll(10, POLL).await).await?;
    first.acknowledge([(held[0].position(), Verdict::Accept)]).await?;
    instance.drop_connections().await?;

    let mut successor = instance.share_consumer(GROUP, &[TOPIC]).await?;
    let repeated = poll_until("held", async || successor.poll(10, POLL).await).await?;
    assert_eq!(values(&repeated), ["held"]);
    assert_eq!(repeated[0].delivery_count, 2);
    Ok(instance.close().await?)
}

#[tokio::test]
async fn an_uncommitted_read_sees_every_attempt() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = open().await?;
    // The second producer aborts the transaction of the first.
    let mut crashed = instance.producer_with(ProducerOptions::transactional("shop")).await?;
    crashed.send(TOPIC, [Record::new("order")]).await?;
    let mut successor = instance.producer_with(ProducerOptions::transactional("shop")).await?;
    successor.send(TOPIC, [Record::new("order"), Record::new("last")]).await?;
    successor.commit().await?;

    let committed = ReadOptions::from(Start::Earliest);
    let uncommitted = ReadOptions::from(Start::Earliest).uncommitted();
    let cases = [(committed, &["order", "last"][..]), (uncommitted, &["order", "order", "last"])];
    for (options, expected) in cases {
        let mut reader = instance.reader(TOPIC, options).await?;
        assert_eq!(values(&poll_until("last", async || reader.poll(POLL).await).await?), expected);
    }
    Ok(instance.close().await?)
}

fn rest(instance: &Ottla) -> Result<ApiClient> {
    let address = instance.rest_url().and_then(|url| url.strip_prefix("http://"));
    Ok(ApiClient::new(address.context("no URL")?.parse()?))
}

#[tokio::test]
async fn a_post_without_a_response_is_in_doubt() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = open().await?;
    let writer = rest(&instance)?.header("content-type", "application/vnd.kafka.json.v2+json");
    let request = |value: u32| json!({"records": [{"value": value}]});

    // The connection breaks during one request, and before the response to the other.
    let lost = request(1).to_string();
    let mut connection = writer.connect().await?;
    connection.send_head("POST", WRITE_PATH, Some(lost.len())).await?;
    connection.write(&lost.as_bytes()[..lost.len() - 1]).await?;
    drop(connection);
    let unanswered = request(2).to_string();
    let mut connection = writer.connect().await?;
    connection.send_head("POST", WRITE_PATH, Some(unanswered.len())).await?;
    connection.write(unanswered.as_bytes()).await?;
    let wait = Wait::new("the record of the whole request", SOON);
    while stored(&instance).await?.is_empty() {
        wait.pause().await?;
    }
    drop(connection);
    assert_eq!(stored(&instance).await?, ["2"]);

    for value in [1, 2] {
        writer.post(WRITE_PATH, &request(value)).await?.json(200)?;
    }
    assert_eq!(stored(&instance).await?, ["2", "1", "2"]);
    Ok(instance.close().await?)
}

/// Creates a consumer instance without automatic commits, and returns its first records.
async fn poll_new_instance(rest: &ApiClient, instance: &str) -> Result<Value> {
    let settings = json!({
        "name": "reader",
        "format": "json",
        "auto.offset.reset": "earliest",
        "auto.commit.enable": "false",
    });
    rest.post(&format!("/consumers/{GROUP}"), &settings).await?.json(200)?;
    rest.post(&format!("{instance}/subscription"), &json!({"topics": [TOPIC]})).await?.json(204)?;
    let wait = Wait::new("the records of an instance", SOON);
    loop {
        let records = rest.get(&format!("{instance}/records")).await?.json(200)?;
        if records != json!([]) {
            return Ok(records);
        }
        wait.pause().await?;
    }
}

#[tokio::test]
async fn a_new_instance_starts_at_the_commit() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = open().await?;
    let rest = rest(&instance)?;
    let path = format!("/consumers/{GROUP}/instances/reader");
    send(&instance, TOPIC, "1").await?;
    assert_eq!(poll_new_instance(&rest, &path).await?[0]["value"], 1);
    rest.delete(&path).await?.json(204)?;

    assert_eq!(poll_new_instance(&rest, &path).await?[0]["value"], 1);
    let committed = rest.send("POST", &format!("{path}/offsets"), b"").await?;
    ensure!(committed.status < 300, "{committed:?}");
    rest.delete(&path).await?.json(204)?;

    send(&instance, TOPIC, "2").await?;
    assert_eq!(poll_new_instance(&rest, &path).await?[0]["value"], 2);
    Ok(instance.close().await?)
}
