//! Confluent's topic configs, and the reasons that name a deletion.

use anyhow::{Result, ensure};
use bytes::Bytes;
use ottla_control_api::DeletedSchema;
use ottla_route_kit::MemoryBroker;
use ottla_service::records::NewRecord;
use serde_json::json;

use crate::{Registry, http_api, install_validator};

const VALUES: (&str, &str) = ("confluent.value.schema.validation", "true");

/// A key or a value of an Avro record without fields.
fn of_schema(id: u8) -> Option<Bytes> {
    Some(vec![0, 0, 0, 0, id].into())
}

fn text() -> Option<Bytes> {
    Some("text".into())
}

async fn write(
    broker: &MemoryBroker,
    topic: &str,
    key: Option<Bytes>,
    value: Option<Bytes>,
) -> Result<()> {
    broker.write_records(topic, vec![NewRecord { key, value, ..NewRecord::default() }]).await
}

#[tokio::test]
async fn each_strategy_allows_only_its_own_subject() -> Result<()> {
    let broker = MemoryBroker::start().await?;
    let registry = Registry::new(broker.service());
    let _validator = install_validator(&registry);
    let client = broker.serve(http_api(registry));
    let strategies = ["TopicNameStrategy", "TopicRecordNameStrategy", "RecordNameStrategy"];
    for (name, subjects) in [
        ("A", strategies.map(|topic| format!("{topic}-value"))),
        ("B", strategies.map(|topic| format!("{topic}-shop.B"))),
        ("C", ["shop.C", "shop.D", "other"].map(str::to_owned)),
    ] {
        let schema = json!({"type": "record", "name": name, "namespace": "shop", "fields": []});
        for subject in subjects {
            let path = format!("/subjects/{subject}/versions");
            client.post(&path, &json!({"schema": schema.to_string()})).await?.json(200)?;
        }
    }
    for (allowed, topic) in (1..).zip(strategies) {
        let class = format!("io.confluent.kafka.serializers.subject.{topic}");
        broker
            .create_topic(topic, 1, &[VALUES, ("confluent.value.subject.name.strategy", &class)])
            .await?;
        for id in 1..=3 {
            let written = write(&broker, topic, text(), of_schema(id)).await;
            ensure!(written.is_ok() == (id == allowed), "{topic}, schema {id}: {written:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn keys_and_values_have_their_own_switches_and_a_refusal_names_a_deletion() -> Result<()> {
    let broker = &MemoryBroker::start().await?;
    let registry = Registry::new(broker.service());
    let _validator = install_validator(&registry);
    let client = broker.serve(http_api(registry));
    broker.create_topic("keys", 1, &[("confluent.key.schema.validation", "True")]).await?;
    broker.create_topic("values", 1, &[VALUES]).await?;
    ensure!(write(broker, "keys", text(), text()).await.is_err(), "also without a subject");
    for subject in ["keys-key", "values-key", "values-value"] {
        let path = format!("/subjects/{subject}/versions");
        client.post(&path, &json!({"schema": "\"null\""})).await?.json(200)?;
    }
    write(broker, "keys", of_schema(1), text()).await?;
    write(broker, "keys", None, text()).await?;
    ensure!(write(broker, "keys", text(), None).await.is_err());
    write(broker, "values", text(), of_schema(1)).await?;
    write(broker, "values", text(), None).await?;
    ensure!(write(broker, "values", None, text()).await.is_err());

    client.delete("/subjects/values-value").await?.json(200)?;
    let refusal = write(broker, "values", None, of_schema(1)).await.unwrap_err().to_string();
    ensure!(refusal.contains(DeletedSchema::SOFT), "{refusal}");
    let refusal = write(broker, "values", None, of_schema(9)).await.unwrap_err().to_string();
    ensure!(!refusal.contains("deleted"), "{refusal}");
    Ok(())
}
