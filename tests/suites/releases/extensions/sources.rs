//! Ordered sources skip the positions that they have stored, and accept the next.

use anyhow::{Result, ensure};
use ottla_tests::api_client::ApiReply;
use ottla_tests::ottla::Ottla;
use serde_json::{Value, json};

use crate::releases::responses::values;

/// Appends a record for each position. `body` has the other fields of the request.
async fn append(
    node: &Ottla,
    source: &str,
    positions: &[&str],
    mut body: Value,
) -> Result<ApiReply> {
    let record =
        |position: &&str| json!({"position": position, "value": format!("{source} {position}")});
    body["topic"] = json!("lines");
    body["records"] = positions.iter().map(record).collect();
    node.rest().post(&format!("/sources/{source}/records"), &body).await
}

/// The source `importer` was never opened, and is at position 2.
pub async fn continue_importer(node: &Ottla) -> Result<()> {
    append(node, "importer", &["3"], json!({"expected_position": 1})).await?.error(40906)?;
    let receipt = append(node, "importer", &["1", "2", "3"], json!({})).await?.json(200)?;
    ensure!(receipt["skipped"] == 2 && receipt["appended"] == 1, "{receipt}");
    Ok(())
}

/// The source `relay` is open, and at the pair 7:2. Its writer keeps the epoch.
async fn continue_relay(node: &Ottla) -> Result<()> {
    let stored = node.rest().get("/sources/relay").await?.json(200)?;
    let writer = json!({"epoch": stored["epoch"]});
    append(node, "relay", &["7:3"], json!({"epoch": 1})).await?.error(40905)?;
    append(node, "relay", &["8"], writer.clone()).await?.error(42209)?;
    let receipt = append(node, "relay", &["7:2", "7:3"], writer).await?.json(200)?;
    ensure!(receipt["skipped"] == 1 && receipt["appended"] == 1, "{receipt}");
    Ok(())
}

pub async fn continue_both(node: &Ottla) -> Result<()> {
    continue_importer(node).await?;
    continue_relay(node).await?;
    let lines = values(node, "/topics/lines").await?;
    let expected =
        ["importer 1", "importer 2", "relay 7:1", "relay 7:2", "importer 3", "relay 7:3"];
    ensure!(lines == expected, "{lines:?}");
    Ok(())
}
