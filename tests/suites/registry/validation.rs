//! The topic config `ottla.schema.validation`. Schemas are registered at one broker, and records are sent to another.

use anyhow::{Context, Result, ensure};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs};
use ottla_tests::api_client::ApiClient;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, topic};
use ottla_wire::batch::Compression;
use ottla_wire::batch::builder::BatchBuilder;
use ottla_wire::fetched::FetchedRecord;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{record, register};

const CONFIG: &str = "ottla.schema.validation";

/// The payload of an `Order` whose field is 1.
const ORDER: &[u8] = b"\x02";

struct ValidatedCluster {
    bootstrap: String,
    registry: ApiClient,
    /// A connection to the other broker.
    producer: RawClient,
}

fn order(doc: &str) -> Value {
    record(json!([{"name": "amount", "type": "int", "doc": doc}]))
}

fn framed(version: &Value, payload: &[u8]) -> Vec<u8> {
    let id = version["id"].as_i64().expect("a registration has an id") as i32;
    [&[0], &id.to_be_bytes()[..], payload].concat()
}

fn of_value(value: &[u8]) -> FetchedRecord<'_> {
    FetchedRecord { value: Some(value), ..FetchedRecord::default() }
}

impl ValidatedCluster {
    /// Creates a topic, and waits until the producer's broker knows it.
    async fn create(&mut self, name: &str, level: &'static str) -> Result<()> {
        let configs = [(CONFIG, level), ("retention.ms", "-1")];
        topic::create_with(&self.bootstrap, name, 1, &configs).await?;
        let wait = Wait::new("the topic at the other broker", SOON);
        while self.send(name, &[FetchedRecord::default()], Compression::None).await?.error_code != 0
        {
            wait.pause().await?;
        }
        Ok(())
    }

    async fn send(
        &mut self,
        name: &str,
        records: &[FetchedRecord<'_>],
        codec: Compression,
    ) -> Result<PartitionProduceResponse> {
        let mut builder = BatchBuilder::default();
        for record in records {
            ensure!(builder.push(record, usize::MAX));
        }
        let nobody = ProducerIdAndEpoch { id: ProducerId(-1), epoch: ProducerEpoch(-1) };
        let batch = builder.compressed(codec, 1)?.finish(nobody, TimestampMs(1));
        let request = topic::produce_request(name, 0, batch);
        let mut response = self.producer.call(version::PRODUCE, &request).await?;
        response.responses.remove(0).partition_responses.pop().context("no partition")
    }

    /// Returns the offset of the record.
    async fn accepts(&mut self, name: &str, record: FetchedRecord<'_>) -> Result<i64> {
        let response = self.send(name, &[record], Compression::None).await?;
        ensure!(response.error_code == 0, "{name}: {response:?}");
        Ok(response.base_offset)
    }

    async fn refuses(&mut self, name: &str, record: FetchedRecord<'_>, reason: &str) -> Result<()> {
        let response = self.send(name, &[record], Compression::None).await?;
        ensure!(response.error_code == ResponseError::InvalidRecord.code(), "{name}: {response:?}");
        let message = response.error_message.unwrap_or_default();
        ensure!(message.contains("record 0") && message.contains(reason), "{name}: {message}");
        Ok(())
    }

    /// Runs the example at the top of the manual's page. It must be the first to register a schema.
    async fn check_example(&self) -> Result<()> {
        let page = include_str!("../../../docs/schema-validation.md");
        let example = page.split("```").nth(1).context("no example")?;
        ensure!(example.contains("\n$ "));
        for step in example.trim_end().split("\n$ ").skip(1) {
            let (typed, shown) = step.split_once('\n').unwrap_or((step, ""));
            let command = typed.replace("127.0.0.1:8081", &self.registry.address().to_string());
            let test = if shown.starts_with("ottla: ") { "!" } else { "" };
            let script =
                format!("ottla() {{ \"$0\" \"$@\" -b $BROKER; }}; {test} {{ {command}; }} 2>&1");
            let mut shell = Command::new("sh");
            shell.env("NO_PROXY", "127.0.0.1").env("BROKER", &self.bootstrap);
            shell.arg("-c").arg(script).arg(ottla_tests::ottla::binary()?);
            let printed = process::run(shell, SOON).await?;
            ensure!(printed.contains(shown.trim_end_matches('…')), "{typed}: {printed}");
        }
        Ok(())
    }

    async fn check_levels(&mut self) -> Result<()> {
        let foreign = register(&self.registry, "foreign-value", &order("foreign")).await?;
        for level in ["id", "full"] {
            self.create(level, level).await?;
            let subject = format!("{level}-value");
            let own = register(&self.registry, &subject, &order(level)).await?;
            self.accepts(level, of_value(&framed(&own, ORDER))).await?;
            self.refuses(level, of_value(b"{}"), "magic byte").await?;
            self.refuses(level, of_value(b"\0\x7f\0\0\0\x02"), &subject).await?;
            self.refuses(level, of_value(&framed(&foreign, ORDER)), &subject).await?;
            // The broker has just cached this schema without the subject.
            register(&self.registry, &subject, &order("foreign")).await?;
            self.accepts(level, of_value(&framed(&foreign, ORDER))).await?;

            let guid: uuid::Uuid = own["guid"].as_str().context("no GUID")?.parse()?;
            let header = [&[1], &guid.as_bytes()[..]].concat();
            let headers = vec![(&b"__value_schema_id"[..], Some(&header[..]))];
            self.accepts(level, FetchedRecord { headers, ..of_value(ORDER) }).await?;

            self.registry.delete(&format!("/subjects/{subject}/versions/1")).await?.json(200)?;
            self.refuses(level, of_value(&framed(&own, ORDER)), &subject).await?;
            register(&self.registry, &subject, &order(level)).await?;
            self.accepts(level, of_value(&framed(&own, ORDER))).await?;
        }
        let misfit = framed(&foreign, b"\x80");
        self.accepts("id", of_value(&misfit)).await?;
        self.refuses("full", of_value(&misfit), "at amount").await?;
        self.create("plain", "none").await?;
        self.accepts("plain", of_value(b"{}")).await?;
        ensure!(topic::set_config(&self.bootstrap, Some("plain"), CONFIG, "all").await.is_err());
        Ok(())
    }

    async fn check_batches(&mut self) -> Result<()> {
        let version = register(&self.registry, "full-value", &order("full")).await?;
        let good = framed(&version, ORDER);
        let bad = framed(&version, b"");
        let mut next = self.accepts("full", of_value(&good)).await? + 1;
        for codec in [Compression::None, Compression::Gzip, Compression::Zstd] {
            let mixed = [&good, &bad, &good, &bad].map(|value| of_value(value));
            let refused = self.send("full", &mixed, codec).await?.record_errors;
            let indexes: Vec<_> = refused.iter().map(|error| error.batch_index).collect();
            ensure!(indexes == [1, 3], "{codec:?}: {refused:?}");
            let stored = self.send("full", &[of_value(&good), of_value(&good)], codec).await?;
            ensure!(stored.base_offset == next, "nothing of a refused batch is stored: {stored:?}");
            next += 2;
        }

        let producer: BaseProducer = ClientConfig::new()
            .set("bootstrap.servers", &self.bootstrap)
            .set("transactional.id", "validated")
            .set("compression.type", "lz4")
            .create()?;
        producer.init_transactions(2 * SOON)?;
        for (value, commits) in [(&good, true), (&good, true), (&bad, false)] {
            producer.begin_transaction()?;
            for _ in 0..100 {
                let sent = BaseRecord::<(), _>::to("full").payload(value);
                producer.send(sent).map_err(|(error, _)| error)?;
            }
            ensure!(producer.commit_transaction(SOON).is_ok() == commits);
            if !commits {
                producer.abort_transaction(SOON)?;
            }
        }
        let end = self.accepts("full", of_value(&good)).await?;
        ensure!((200..=203).contains(&(end - next)), "two transactions and the markers: {end}");
        Ok(())
    }

    async fn check_batches_of_several_schemas(&mut self) -> Result<()> {
        let first = register(&self.registry, "full-value", &order("full")).await?;
        let second = register(&self.registry, "full-value", &order("second")).await?;
        let foreign = register(&self.registry, "foreign-value", &order("elsewhere")).await?;
        let values = [&first, &second, &foreign].map(|version| framed(version, ORDER));
        let records = values.each_ref().map(|value| of_value(value));
        let stored = self.send("full", &records[..2], Compression::Zstd).await?;
        ensure!(stored.error_code == 0, "{stored:?}");
        let refused = self.send("full", &records, Compression::Zstd).await?.record_errors;
        ensure!(refused.iter().map(|error| error.batch_index).eq([2]), "{refused:?}");
        Ok(())
    }

    async fn check_keys(&mut self) -> Result<()> {
        self.create("keyed", "full").await?;
        let value = framed(&register(&self.registry, "keyed-value", &order("")).await?, ORDER);
        let with_key = |key| FetchedRecord { key: Some(key), ..of_value(&value) };
        self.accepts("keyed", with_key(b"text")).await?;
        let version = register(&self.registry, "keyed-key", &json!({"schema": "\"int\""})).await?;
        let key = framed(&version, b"\x04");
        let wait = Wait::new("the check of keys", SOON);
        while self.refuses("keyed", with_key(b"text"), "invalid key").await.is_err() {
            wait.pause().await?;
        }
        self.accepts("keyed", with_key(&key)).await?;
        self.accepts("keyed", of_value(&value)).await?;
        self.accepts("keyed", FetchedRecord { value: None, ..with_key(b"text") }).await?;
        self.registry.delete("/subjects/keyed-key").await?.json(200)?;
        self.accepts("keyed", with_key(b"text")).await?;
        Ok(())
    }

    async fn check_formats_and_record_names(&mut self) -> Result<()> {
        self.create("events", "full").await?;
        let text = "syntax = \"proto3\"; package shop; message A { string a = 1; } message B {}";
        let protobuf = json!({"schemaType": "PROTOBUF", "schema": text});
        let version = register(&self.registry, "events-shop.A", &protobuf).await?;
        self.accepts("events", of_value(&framed(&version, b"\0\x0a\x01x"))).await?;
        self.refuses("events", of_value(&framed(&version, b"\0\x0a\x05x")), "does not fit").await?;
        let second_message = framed(&version, b"\x02\x02");
        self.refuses("events", of_value(&second_message), "not registered").await?;
        register(&self.registry, "events-shop.B", &protobuf).await?;
        self.accepts("events", of_value(&second_message)).await?;

        let text = json!({"title": "eu-value", "type": "object", "required": ["id"]}).to_string();
        let schema = json!({"schemaType": "JSON", "schema": text});
        let version = register(&self.registry, "events-eu-value", &schema).await?;
        let good = framed(&version, br#"{"id":1}"#);
        self.refuses("events", of_value(&good), "not registered").await?;
        let alias = json!({"alias": "events-eu-value"});
        self.registry.put("/config/events-value", &alias).await?.json(200)?;
        self.accepts("events", of_value(&good)).await?;
        self.refuses("events", of_value(&framed(&version, b"{}")), "does not fit").await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_refuses_and_names_the_records_that_do_not_fit_its_schemas() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("schema-validation")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?.with_http()?;
    cluster.start().await?;
    let mut validated = ValidatedCluster {
        bootstrap: cluster.brokers[0].bootstrap(),
        registry: cluster.brokers[0].registry(),
        producer: RawClient::connect(&cluster.brokers[1].bootstrap()).await?,
    };
    validated.check_example().await?;
    validated.check_levels().await?;
    validated.check_batches().await?;
    validated.check_batches_of_several_schemas().await?;
    validated.check_keys().await?;
    validated.check_formats_and_record_names().await?;

    let unseen = register(&validated.registry, "full-value", &order("unseen")).await?;
    let value = framed(&unseen, ORDER);
    cluster.controllers[0].kill().await?;
    let response = validated.send("full", &[of_value(&value)], Compression::None).await?;
    let error = ResponseError::try_from_code(response.error_code);
    ensure!(error.is_some_and(|error| error.is_retriable()), "{response:?}");
    ensure!(response.error_message.is_some_and(|message| message.contains("schema")));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn validation_needs_the_feature_level_at_which_every_broker_knows_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("schema-validation-level")?;
    let mut server = Ottla::new(&scratch, "server")?.env("OTTLA__NODE__FEATURE_LEVEL_MAX", "14");
    server.start().await?;
    let bootstrap = server.bootstrap();
    ensure!(topic::create_with(&bootstrap, "orders", 1, &[(CONFIG, "id")]).await.is_err());
    topic::create_with(&bootstrap, "orders", 1, &[(CONFIG, "none")]).await?;
    ensure!(topic::set_config(&bootstrap, Some("orders"), CONFIG, "full").await.is_err());
    let of_confluent = "confluent.value.schema.validation";
    topic::set_config(&bootstrap, Some("orders"), of_confluent, "false").await?;
    ensure!(topic::set_config(&bootstrap, Some("orders"), of_confluent, "true").await.is_err());
    scratch.done();
    Ok(())
}
