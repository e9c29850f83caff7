//! Subjects that come and go, and a topic that validates its records.

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};

use super::endpoints::{self, BrokerEndpoints};
use super::{Anomaly, Exercise, FeatureLoad};
use crate::topic;
use crate::torture::silence::ClientKind;

/// The topic with validation.
pub(super) const ORDERS: &str = "orders";
const SUBJECT_PREFIX: &str = "passing-";

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<Vec<FeatureLoad>> {
    broker.create_expiring(ORDERS, 1).await?;
    let path = format!("/subjects/{ORDERS}-value/versions");
    let registered = broker.registry.post(&path, &schema("Order", "long")).await?.json(200)?;
    let schema_id = registered["id"].as_u64().context("no id")?;
    topic::set_config(&broker.kafka, Some(ORDERS), "ottla.schema.validation", "full").await?;
    let subjects = PassingSubjects { number: 0, last_id: schema_id };
    Ok(vec![
        FeatureLoad::new(
            "validation",
            ClientKind::Stateful,
            2,
            OrderWriter { schema_id, number: 0 },
        ),
        FeatureLoad::new("registry", ClientKind::Stateful, 4, subjects),
    ])
}

/// The body that registers an Avro record with one field.
fn schema(name: &str, field_type: &str) -> Value {
    let fields = json!([{"name": "number", "type": field_type}]);
    json!({"schema": json!({"type": "record", "name": name, "fields": fields}).to_string()})
}

/// Writes an order and reads it again. Then it writes bytes without a schema, which must be refused.
struct OrderWriter {
    schema_id: u64,
    number: u64,
}

#[async_trait]
impl Exercise for OrderWriter {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let path = format!("/topics/{ORDERS}");
        let writer = |format: &str| {
            broker.rest.header("content-type", &format!("application/vnd.kafka.{format}.v2+json"))
        };
        self.number += 1;
        let order = json!({"number": self.number});
        let write = json!({"value_schema_id": self.schema_id, "records": [{"value": order}]});
        let written = writer("avro").post(&path, &write).await?.json(200)?;
        let offset = written["offsets"][0]["offset"].as_i64().context("no offset")?;
        let query = format!("offset={offset}&count=1&format=avro&timeout=2000");
        let page =
            broker.rest.get(&format!("{path}/partitions/0/records?{query}")).await?.json(200)?;
        let read = endpoints::values_of(&page["records"]).pop().filter(|value| !value.is_null());
        let read = read.with_context(|| format!("no order in {page}"))?;
        ensure!(read == order, Anomaly(format!("{order} at {offset} is read as {read}")));

        let refusal =
            writer("binary").post(&path, &json!({"records": [{"value": "dGVh"}]})).await?;
        ensure!(refusal.status != 200, Anomaly(format!("an invalid record: {}", refusal.text())));
        refusal.error(42_207).map(drop)
    }
}

struct PassingSubjects {
    number: u64,
    last_id: u64,
}

#[async_trait]
impl Exercise for PassingSubjects {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let registry = &broker.registry;
        let earlier = format!("/subjects?deleted=true&subjectPrefix={SUBJECT_PREFIX}");
        let earlier: Vec<String> =
            serde_json::from_value(registry.get(&earlier).await?.json(200)?)?;
        for subject in earlier {
            // A failed step may have deleted it softly.
            registry.delete(&format!("/subjects/{subject}")).await?;
            registry.delete(&format!("/subjects/{subject}?permanent=true")).await?.json(200)?;
        }
        self.number += 1;
        let name = format!("Passing{}", self.number);
        let versions = format!("/subjects/{SUBJECT_PREFIX}{}/versions", self.number);
        let registered = registry.post(&versions, &schema(&name, "long")).await?.json(200)?;
        let id = registered["id"].as_u64().context("no id")?;
        let last = std::mem::replace(&mut self.last_id, id);
        ensure!(id > last, Anomaly(format!("SR1: the id {id} follows {last}")));
        let text = registry.get(&format!("/schemas/ids/{id}/schema")).await?.json(200)?;
        ensure!(text["name"] == name, Anomaly(format!("the id of {name} has {text}")));
        let refusal = registry.post(&versions, &schema(&name, "int")).await?;
        ensure!(refusal.status != 200, Anomaly(format!("{name} has an incompatible version")));
        refusal.error(40_901).map(drop)
    }
}
