//! The schema registry: its rights, real serializers, and ids through kills and a restore.

mod avro_oracle;
mod avro_pairs;
mod cluster;
mod commands;
mod import;
mod manual;
mod restart;
mod rights;
mod serializers;
mod validation;

use anyhow::Result;
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use serde_json::{Value, json};

async fn start(scratch: &Scratch) -> Result<Ottla> {
    let mut server = Ottla::new(scratch, "server")?.with_http()?;
    server.start().await?;
    Ok(server)
}

/// The request for an Avro record with these fields.
fn record(fields: Value) -> Value {
    json!({"schema": json!({"type": "record", "name": "Order", "fields": fields}).to_string()})
}

async fn register(registry: &ApiClient, subject: &str, schema: &Value) -> Result<Value> {
    registry.post(&format!("/subjects/{subject}/versions"), schema).await?.json(200)
}
