//! Namespaces and aliases, with real clients and with everything around the broker.

mod aliases;
mod around;
mod ecosystem;
mod landing;
mod life;
mod limits;
mod members;
mod routes;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, ports};
use serde_json::{Value, json};

const CATALOG_LISTEN: &str = "OTTLA__ICEBERG__LISTEN";
const TABLES: &str = "/v1/namespaces/default/tables";

/// A node with all HTTP listeners, and the namespaces `red` and `blue` with a Kafka listener each.
pub struct TeamNode {
    pub node: Ottla,
    /// The address of its listener.
    pub red: String,
    pub blue: String,
}

impl TeamNode {
    pub async fn start(node: Ottla) -> Result<Self> {
        let red = free_address()?;
        let blue = free_address()?;
        let mut node = node
            .with_http()?
            .env(CATALOG_LISTEN, &free_address()?)
            .env("OTTLA__KAFKA__LISTENERS", &format!("RED://{red},BLUE://{blue}"))
            .env("OTTLA__KAFKA__LISTENER_NAMESPACES", "RED:red,BLUE:blue");
        node.start().await?;
        for namespace in ["red", "blue"] {
            node.ask(&format!("namespace create {namespace}")).await?;
        }
        Ok(Self { node, red, blue })
    }

    /// With the default times, a test would mostly wait for rebalances.
    async fn with_quick_groups(scratch: &Scratch) -> Result<Self> {
        let node = Ottla::new(scratch, "ottla")?
            .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms")
            .env("OTTLA__CONSUMER_GROUPS__HEARTBEAT_INTERVAL", "300ms");
        Self::start(node).await
    }

    /// The HTTP listeners need a login. Clients of the first Kafka listener are super users.
    async fn with_acls(scratch: &Scratch) -> Result<Self> {
        let node = Ottla::new(scratch, "ottla")?
            .with_acls()
            .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS")
            .env("OTTLA_USER", ADMIN)
            .env("OTTLA_PASSWORD", PASSWORD);
        Self::start(node).await
    }

    fn teams(&self) -> [Team; 3] {
        [
            Team { name: "default", bootstrap: self.node.bootstrap() },
            Team { name: "red", bootstrap: self.red.clone() },
            Team { name: "blue", bootstrap: self.blue.clone() },
        ]
    }

    fn catalog(&self) -> Result<ApiClient> {
        Ok(ApiClient::new(self.node.variable(CATALOG_LISTEN).context("no catalog")?.parse()?))
    }
}

/// A namespace, and the address at which its clients land in it.
struct Team {
    name: &'static str,
    bootstrap: String,
}

impl Team {
    /// A path of an HTTP listener, for an operator in this namespace.
    fn path(&self, path: &str) -> String {
        format!("/namespaces/{}{path}", self.name)
    }

    async fn cluster_id(&self) -> Result<String> {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let response = client.call(version::METADATA, &request).await?;
        Ok(response.cluster_id.context("no cluster id")?.to_string())
    }
}

fn free_address() -> Result<String> {
    Ok(format!("127.0.0.1:{}", ports::free()?))
}

/// An Avro record with one text field.
fn schema_with(field: &str) -> Value {
    let fields = json!([{"name": field, "type": "string"}]);
    json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()})
}

/// Writes one record of [`schema_with`] by REST, which registers the schema under the topic's subject.
async fn write_avro(rest: &ApiClient, topic_path: &str, field: &str) -> Result<()> {
    let schema = schema_with(field)["schema"].take();
    let body = json!({"value_schema": schema, "records": [{"value": {field: field}}]});
    let rest = rest.header("content-type", "application/vnd.kafka.avro.v2+json");
    let stored = rest.post(topic_path, &body).await?.json(200)?;
    ensure!(stored["offsets"][0]["error"].is_null(), "{stored}");
    Ok(())
}

/// Waits until a table has a commit, and returns its metadata.
async fn until_committed(catalog: &ApiClient, path: &str) -> Result<Value> {
    let wait = Wait::new("a commit of a table", SOON);
    loop {
        let reply = catalog.get(path).await?;
        let mut table = reply.json(200).unwrap_or_default();
        if table["metadata"]["snapshots"][0].is_object() {
            return Ok(table["metadata"].take());
        }
        wait.pause().await.with_context(|| reply.text())?;
    }
}
