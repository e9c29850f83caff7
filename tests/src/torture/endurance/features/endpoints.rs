//! The listeners of one broker, and the requests that several loads send.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::api_client::ApiClient;
use crate::ottla::Ottla;
use crate::topic;
use crate::torture::cluster_kind::CATALOG_LISTEN;
use crate::torture::secured::ClusterSecurity;

/// `retention.ms` of the topics that stay: longer than any silence of their readers, and within the warm-up.
pub(super) const RETENTION_MS: &str = "300000";
/// The configs of such a topic. A merge joins only records that expire within `segment.ms`.
const EXPIRING: [(&str, &str); 2] = [("retention.ms", RETENTION_MS), ("segment.ms", "30000")];
/// The media type of records in JSON.
pub(super) const JSON_RECORDS: &str = "application/vnd.kafka.json.v2+json";

/// Clients with the tenant's login. Those of HTTP use TLS, and no cut is between them and their broker.
pub(super) struct BrokerEndpoints {
    /// The address of its forwarder.
    pub(super) kafka: String,
    pub(super) rest: ApiClient,
    pub(super) registry: ApiClient,
    pub(super) catalog: ApiClient,
    pub(super) admin: ApiClient,
}

/// Committed records of partition 0.
pub(super) struct RecordPage {
    pub(super) values: Vec<Value>,
    pub(super) next_offset: i64,
}

impl BrokerEndpoints {
    pub(super) fn of(broker: &Ottla, security: &ClusterSecurity) -> Result<Self> {
        let catalog = broker.variable(CATALOG_LISTEN).context("no catalog")?.parse()?;
        let admin = ApiClient::new(([127, 0, 0, 1], broker.admin_port()).into());
        Ok(Self {
            kafka: broker.bootstrap(),
            rest: security.as_tenant(&broker.rest()),
            registry: security.as_tenant(&broker.registry()),
            catalog: security.as_tenant(&ApiClient::new(catalog)),
            admin: security.as_tenant(&admin.header("ottla-command", "torture")),
        })
    }

    /// Creates a topic that stays, while its records expire.
    pub(super) async fn create_expiring(&self, name: &str, partitions: i32) -> Result<()> {
        topic::create_with(&self.kafka, name, partitions, &EXPIRING).await
    }

    /// Lets the records of an existing topic expire.
    pub(super) async fn let_expire(&self, name: &str) -> Result<()> {
        for (config, value) in EXPIRING {
            topic::set_config(&self.kafka, Some(name), config, value).await?;
        }
        Ok(())
    }

    /// A page of the console's API.
    pub(super) async fn page(&self, path: &str) -> Result<Value> {
        self.admin.get(path).await?.json(200).with_context(|| path.to_owned())
    }

    /// The names in a list of that API.
    pub(super) async fn names(&self, path: &str, list: &str) -> Result<Vec<String>> {
        let page = self.page(path).await?;
        let items = page[list].as_array().with_context(|| format!("no {list} in {page}"))?;
        Ok(items.iter().filter_map(|item| item["name"].as_str()).map(str::to_owned).collect())
    }
}

/// The configs of a topic that stays, for the requests of HTTP.
pub(super) fn expiring_configs() -> Value {
    EXPIRING.into_iter().collect()
}

/// Writes values in JSON, each of which must be stored.
pub(super) async fn write(rest: &ApiClient, topic: &str, values: &[Value]) -> Result<()> {
    let records: Vec<Value> = values.iter().map(|value| json!({"value": value})).collect();
    let rest = rest.header("content-type", JSON_RECORDS);
    let reply =
        rest.post(&format!("/topics/{topic}"), &json!({"records": records})).await?.json(200)?;
    let offsets = reply["offsets"].as_array().context("no offsets")?;
    ensure!(offsets.iter().all(|entry| entry["offset"].is_i64()), "not all are stored: {reply}");
    Ok(())
}

/// Reads values in JSON from an offset, and waits a second for the first.
pub(super) async fn read(rest: &ApiClient, topic: &str, offset: i64) -> Result<RecordPage> {
    let query = format!("offset={offset}&format=json&key_format=binary&count=500&timeout=1000");
    let page =
        rest.get(&format!("/topics/{topic}/partitions/0/records?{query}")).await?.json(200)?;
    let next_offset = page["next_offset"].as_i64().context("no next offset")?;
    Ok(RecordPage { values: values_of(&page["records"]), next_offset })
}

/// The values of a list of records.
pub(super) fn values_of(records: &Value) -> Vec<Value> {
    records.as_array().into_iter().flatten().map(|record| record["value"].clone()).collect()
}

/// The log end of partition 0.
pub(super) async fn end_offset(rest: &ApiClient, topic: &str) -> Result<i64> {
    let offsets = rest.get(&format!("/topics/{topic}/partitions/0/offsets")).await?.json(200)?;
    offsets["end_offset"].as_i64().with_context(|| format!("no end in {offsets}"))
}
