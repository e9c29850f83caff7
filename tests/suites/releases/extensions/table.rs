//! The table of `sales` gets each record once. It has two rows in two snapshots, and its topic a third record.

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use serde_json::json;

use super::schemas::NEXT_ID;
use crate::releases::responses::column;
use crate::tables::{catalog_url, read_table};

/// Writes a record with a further field, and waits until the table has this many rows.
pub async fn add_row(node: &Ottla, item: &str, rows: u64) -> Result<()> {
    let sale = json!({"item": item, "price": {"cents": 1}, "note": "", "shop": "", "till": "new"});
    let body = json!({"value_schema_id": NEXT_ID, "records": [{"value": sale}]});
    let rest = node.rest().header("content-type", "application/vnd.kafka.avro.v2+json");
    rest.post("/topics/sales", &body).await?.json(200)?;
    let wait = Wait::new("the rows of the table", SOON);
    loop {
        let report = node.admin_api().get("/v1/table?table=sales").await?.json(200)?;
        if report["rows"] == rows && report["lagRecords"] == 0 {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("the last report was {report}"))?;
    }
}

/// Reads the files of the release and the new ones with pyiceberg.
pub async fn check_rows(node: &Ottla) -> Result<()> {
    let read = read_table(&["pyiceberg", &catalog_url(node), "sales"]).await?;
    let cents = [300, 400, 500, 1, 1].map(|cents| json!({"cents": cents}));
    for (name, expected) in [
        ("offset", json!([0, 1, 2, 3, 4])),
        ("item", json!(["tea", "milk", "bread", "rice", "salt"])),
        ("price", json!(cents)),
        ("note", json!([null, "cold", "", "", ""])),
        ("shop", json!([null, null, "north", "", ""])),
        ("till", json!([null, null, null, "new", "new"])),
    ] {
        ensure!(json!(column(&read["rows"], name)) == expected, "{name} is not {expected}: {read}");
    }
    Ok(())
}
