//! CloudEvents, with Python's SDK on both sides.

use anyhow::{Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, tool, topic};
use serde_json::json;
use tokio::process::Command;

use super::{column, produce_numbers, start};

#[tokio::test]
async fn events_pass_between_http_and_a_kafka_client() -> Result<()> {
    ottla_tests::isolate!(Light, "python");
    let scratch = Scratch::new("rest-events")?;
    let server = start(&scratch).await?;
    let rest = server.rest();
    for name in ["from-http", "from-kafka", "mixed"] {
        topic::create(&server.bootstrap(), name, 1).await?;
    }
    let mut python = Command::new(tool("python/bin/python")?);
    python.arg("-B").arg(root().join("tests/clients/python/cloud_events.py"));
    python.arg(rest.address().to_string()).arg(server.bootstrap());
    let report = process::run(python, 2 * SOON).await?;
    ensure!(report.trim() == "24 events to Kafka, 8 events in 3 modes to HTTP", "{report}");

    let event = json!({"specversion": "1.0", "id": "1", "source": "s", "type": "t", "count": 7});
    let batch = json!([event, {"specversion": "1.0", "id": "2"}, event]);
    let as_batch = rest.header("content-type", "application/cloudevents-batch+json");
    let stored = as_batch.post("/topics/mixed/events?mode=structured", &batch).await?.json(200)?;
    ensure!(column(&stored["offsets"], "error_code") == json!([null, 42208, null]), "{stored}");
    rest.post("/topics/mixed/events", &event).await?.error(42208)?;
    produce_numbers(&rest, "mixed", 0..1, 1).await?;
    let read = rest.get("/topics/mixed/partitions/0/events").await?;
    ensure!(
        read.json(200)? == json!([event, event]) && read.header("ottla-next-offset") == Some("2")
    );
    rest.get("/topics/mixed/partitions/0/events?offset=2").await?.error(42206)?;
    rest.get("/topics/mixed/partitions/0/events/3").await?.error(40405)?;
    let records =
        rest.get("/topics/mixed/partitions/0/records?format=cloudevents").await?.json(200)?;
    ensure!(column(&records["records"], "value") == json!([event, event, null]), "{records}");

    let mut outer = json!({"specversion": "1.0", "id": "outer", "source": "s", "type": "t"});
    outer["datacontenttype"] = "application/cloudevents+json".into();
    outer["data"] = event;
    as_batch.post("/topics/mixed/events", &json!([outer])).await?.json(200)?;
    let read = rest.get("/topics/mixed/partitions/0/events/3").await?;
    ensure!(read.json(200)? == outer && read.header("ce-id").is_none(), "{}", read.text());
    scratch.done();
    Ok(())
}
