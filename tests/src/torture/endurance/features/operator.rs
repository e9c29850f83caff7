//! The work of an operator: namespaces, the topics of events and metrics, and the console's pages.

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};

use super::endpoints::{self, BrokerEndpoints};
use super::{Anomaly, Exercise, FeatureLoad};
use crate::security::PASSWORD;
use crate::topic;
use crate::torture::cluster::delete_topics;
use crate::torture::silence::ClientKind;
use crate::wait::{SOON, Wait};

const EVENTS: &str = "__ottla_events";
const METRICS: &str = "__ottla_metrics";
const NAMESPACE_PREFIX: &str = "team-";
const ANNOUNCED_PREFIX: &str = "passing-event-";
/// Pages of the console, each with a text that it must have.
const PAGES: [(&str, &str); 17] = [
    ("/v1/topics", "\"orders\""),
    ("/v1/topic?topic=orders", "ottla.schema.validation"),
    ("/v1/records?topic=numbers&limit=5", "\"offset\""),
    ("/v1/groups", "\"counter\""),
    ("/v1/group?group=counter", "counter-changelog"),
    ("/v1/nodes", "\"brokerState\""),
    ("/v1/findings", "\"verdict\""),
    ("/v1/history", "{"),
    ("/v1/clients", "\"items\""),
    ("/v1/transactions", "\"items\""),
    ("/v1/subjects", "orders-value"),
    ("/v1/links/remote", "remote-numbers"),
    ("/v1/pipelines", "\"copies\""),
    ("/v1/sources", "\"counter\""),
    ("/v1/aliases", "\"figures\""),
    ("/v1/acls", "User:tenant"),
    ("/v1/quotas", "producer_byte_rate"),
];

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<Vec<FeatureLoad>> {
    broker.admin.put("/v1/events", &json!({"enabled": true})).await?.json(200)?;
    // The metrics topic begins with its first round.
    let wait = Wait::new("the topics of events and metrics", SOON);
    for (name, retention_ms) in [(EVENTS, endpoints::RETENTION_MS), (METRICS, "60000")] {
        while let Err(error) =
            topic::set_config(&broker.kafka, Some(name), "retention.ms", retention_ms).await
        {
            wait.pause().await.context(error)?;
        }
        topic::set_config(&broker.kafka, Some(name), "segment.ms", "30000").await?;
    }
    Ok(vec![
        FeatureLoad::new("namespaces", ClientKind::Stateful, 5, PassingNamespaces::default()),
        FeatureLoad::new("events topic", ClientKind::Stateful, 4, AnnouncedTopics::default()),
        FeatureLoad::new("metrics topic", ClientKind::BrokerJob, 6, MetricsReader::default()),
        FeatureLoad::new("console", ClientKind::Stateful, 1, PageVisitor::default()),
    ])
}

/// A namespace gets a user, an ACL, a topic and an alias. Its user reads its own record, and `default` does not see it.
#[derive(Default)]
struct PassingNamespaces {
    number: u64,
}

#[async_trait]
impl Exercise for PassingNamespaces {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        for name in
            broker.names(&format!("/v1/namespaces?search={NAMESPACE_PREFIX}"), "items").await?
        {
            broker.admin.delete(&format!("/v1/namespace?name={name}")).await?.json(200)?;
        }
        self.number += 1;
        let name = format!("{NAMESPACE_PREFIX}{}", self.number);
        broker.admin.post("/v1/namespace", &json!({"name": name})).await?.json(200)?;
        let acl = json!({
            "principal": format!("User:{name}"), "host": "*", "permission": "ALLOW", "operation": "ALL",
            "resourceType": "TOPIC", "patternType": "LITERAL", "resourceName": "*",
        });
        let inside = broker.admin.header("ottla-namespace", &name);
        for (path, body) in [
            ("/v1/user", json!({"user": name, "password": PASSWORD})),
            ("/v1/acl", acl),
            ("/v1/topic", json!({"topic": "private", "partitions": 1})),
            ("/v1/alias", json!({"name": "secret", "topic": "private"})),
        ] {
            inside.post(path, &body).await?.json(200).context(path)?;
        }
        let member = broker.rest.basic(&name, PASSWORD);
        let written = [json!(name)];
        endpoints::write(&member, "secret", &written).await?;
        let read = endpoints::read(&member, "private", 0).await?.values;
        ensure!(!read.is_empty(), "the broker shows no record");
        ensure!(read == written, Anomaly(format!("{name} has the records {read:?}")));
        let outside = broker.rest.get("/topics").await?.json(200)?.to_string();
        ensure!(!outside.contains("private"), Anomaly(format!("default has the topics {outside}")));
        Ok(())
    }
}

/// A topic that is created and deleted has exactly those two events.
#[derive(Default)]
struct AnnouncedTopics {
    number: u64,
}

#[async_trait]
impl Exercise for AnnouncedTopics {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        const EXPECTED: [&str; 2] = ["io.ottla.topic.created", "io.ottla.topic.deleted"];
        delete_topics(&broker.kafka, ANNOUNCED_PREFIX).await?;
        self.number += 1;
        let name = format!("{ANNOUNCED_PREFIX}{}", self.number);
        let mut offset = endpoints::end_offset(&broker.rest, EVENTS).await?;
        topic::create(&broker.kafka, &name, 1).await?;
        topic::delete(&broker.kafka, &name).await?;
        let mut types: Vec<Value> = Vec::new();
        while !types.iter().any(|found| found == EXPECTED[1]) {
            let page = endpoints::read(&broker.rest, EVENTS, offset).await?;
            offset = page.next_offset;
            let own = page.values.iter().filter(|event| event["data"]["name"] == name);
            types.extend(own.map(|event| event["type"].clone()));
        }
        ensure!(types == EXPECTED, Anomaly(format!("{name} has the events {types:?}")));
        Ok(())
    }
}

/// The last sample is of a later round than before.
#[derive(Default)]
struct MetricsReader {
    last_time: i64,
}

#[async_trait]
impl Exercise for MetricsReader {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let end = endpoints::end_offset(&broker.rest, METRICS).await?;
        let page = endpoints::read(&broker.rest, METRICS, (end - 1).max(0)).await?;
        let sample = page.values.last().context("no sample")?;
        let time = sample["time"].as_i64().filter(|_| sample["name"].is_string());
        let time = time.with_context(|| Anomaly(format!("{sample} is no sample")))?;
        ensure!(time > self.last_time, "no new round of samples");
        self.last_time = time;
        Ok(())
    }
}

/// Stays at a page until it is right, so that a broken one is a silence.
#[derive(Default)]
struct PageVisitor {
    visits: usize,
}

#[async_trait]
impl Exercise for PageVisitor {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let (path, expected) = PAGES[self.visits % PAGES.len()];
        let page = broker.page(path).await?.to_string();
        ensure!(page.contains(expected), "{path} lacks {expected}");
        self.visits += 1;
        Ok(())
    }
}
