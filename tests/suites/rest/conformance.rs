//! Both HTTP APIs against their own OpenAPI files, with schemathesis.

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, short_or, tool};
use serde_json::json;
use tokio::process::Command;

use super::administration::cluster_path;

async fn start(scratch: &Scratch) -> Result<Ottla> {
    let mut node = Ottla::new(scratch, "ottla")?
        .with_http()?
        .with_acls()
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ANONYMOUS");
    node.start().await?;
    Ok(node)
}

/// Runs schemathesis with `tests/monitoring/schemathesis-NAME.toml`.
async fn check(scratch: &Scratch, node: &Ottla, api: &ApiClient, name: &str) -> Result<()> {
    let cluster = cluster_path(&node.rest().basic(ADMIN, PASSWORD)).await?;
    let mut check = Command::new(tool("monitoring/bin/schemathesis")?);
    check.current_dir(scratch.path()).env("no_proxy", "127.0.0.1");
    check.env("CLUSTER_ID", cluster.rsplit('/').next().context("no id")?);
    check
        .arg("--config-file")
        .arg(root().join(format!("tests/monitoring/schemathesis-{name}.toml")));
    check.args(["run", &format!("{}/openapi.json", api.url())]);
    check.args(["--auth", &format!("{ADMIN}:{PASSWORD}")]);
    check.args(["--phases", short_or("fuzzing", "examples,coverage,fuzzing")]);
    check.args(["--mode", short_or("positive", "all"), "--max-examples", short_or("3", "30")]);
    process::run(check, short_or(5, 30) * SOON).await?;
    ensure!(!node.output().contains("panic"));
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_registry_conforms_to_its_description() -> Result<()> {
    ottla_tests::isolate!(Heavy, "monitoring");
    let scratch = Scratch::new("registry-openapi")?;
    let node = start(&scratch).await?;
    let registry = node.registry().basic(ADMIN, PASSWORD);
    registry.post("/subjects/orders/versions", &json!({"schema": "\"long\""})).await?.json(200)?;
    registry.put("/config/orders", &json!({"compatibility": "FULL"})).await?.json(200)?;
    check(&scratch, &node, &registry, "registry").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_rest_api_conforms_to_its_description() -> Result<()> {
    ottla_tests::isolate!(Heavy, "monitoring");
    let scratch = Scratch::new("rest-openapi")?;
    let node = start(&scratch).await?;
    let rest = node.rest().basic(ADMIN, PASSWORD);
    node.ask_as_client("topic create orders --partitions 2").await?;
    let v2 = rest.header("content-type", "application/vnd.kafka.json.v2+json");
    let records = json!({"records": [{"partition": 0, "key": 1, "value": {"item": "pen"}}]});
    v2.post("/topics/orders", &records).await?.json(200)?;
    node.ask_as_client("group reset-offsets billing --topic orders --to 0 --create --yes").await?;
    v2.post("/consumers/shipping", &json!({"name": "first", "format": "json"})).await?.json(200)?;
    check(&scratch, &node, &rest, "rest").await?;
    scratch.done();
    Ok(())
}
