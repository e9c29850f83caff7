//! Every kind of entry outlasts a kill. The crate's own tests have the statuses and formats of the API.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use serde_json::json;

use super::{record, register, start};

#[tokio::test]
async fn schemas_and_settings_outlast_a_kill() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-restart")?;
    let mut server = start(&scratch).await?;
    let registry = &server.registry();
    let text = json!({"schema": "\"string\""});
    register(registry, "orders", &record(json!([]))).await?;
    let referring = json!({
        "schema": r#"{"type": "array", "items": "Order"}"#,
        "references": [{"name": "Order", "subject": "orders", "version": 1}],
        "metadata": {"properties": {"owner": "shop"}},
        "ruleSet": {"domainRules": [{"name": "r", "kind": "CONDITION", "type": "CEL", "mode": "WRITE", "expr": "true"}]},
    });
    register(registry, "lists", &referring).await?;
    register(registry, ":.other:orders", &text).await?;
    register(registry, "json", &json!({"schemaType": "JSON", "schema": "{}"})).await?;
    register(
        registry,
        "proto",
        &json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message A {}"}),
    )
    .await?;
    register(registry, "deleted", &text).await?;
    registry.delete("/subjects/deleted").await?.json(200)?;
    registry.put("/config/orders", &json!({"compatibility": "FULL"})).await?.json(200)?;
    registry.put("/mode/imported", &json!({"mode": "IMPORT"})).await?.json(200)?;
    register(registry, "imported", &json!({"schema": "\"long\"", "id": 500, "version": 7})).await?;

    let paths = [
        "/schemas?subjectPrefix=:*:&deleted=true",
        "/subjects",
        "/config/orders",
        "/mode/imported",
    ];
    let mut before = Vec::new();
    for path in paths {
        before.push(registry.get(path).await?.json(200)?);
    }
    ensure!(before[0].as_array().map(Vec::len) == Some(7), "{}", before[0]);
    server.kill().await?;
    server.start().await?;
    for (path, expected) in paths.into_iter().zip(before) {
        let found = registry.get(path).await?.json(200)?;
        ensure!(found == expected, "{path}: {found}, not {expected}");
    }
    scratch.done();
    Ok(())
}
