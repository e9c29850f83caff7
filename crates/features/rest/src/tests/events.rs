//! CloudEvents.

use anyhow::{Result, ensure};
use serde_json::json;

use super::{column, produce_numbers, start};

#[tokio::test]
async fn a_bad_event_fails_alone_and_a_nested_one_stays_whole() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("mixed", 1, &[]).await?;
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
    Ok(())
}

#[tokio::test]
async fn null_data_is_no_tombstone() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("nulls", 1, &[]).await?;
    let with = |name: &str, value: &str| json!({"specversion": "1.0", "id": "1", "source": "s", "type": "t", "data": null, name: value});
    let batch = json!([
        with("subject", "a"),
        with("datacontenttype", "text/plain"),
        with("data_base64", "YQ==")
    ]);
    let as_batch = rest.header("content-type", "application/cloudevents-batch+json");
    as_batch.post("/topics/nulls/events", &batch).await?.json(200)?;
    let read = rest.get("/topics/nulls/partitions/0/records?format=string").await?.json(200)?;
    ensure!(column(&read["records"], "value") == json!(["null", "", "a"]), "{read}");
    let events = rest.get("/topics/nulls/partitions/0/events").await?.json(200)?;
    ensure!(events[0].get("data") == Some(&json!(null)), "{events}");
    Ok(())
}
