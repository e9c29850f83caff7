//! Reads by offset, and live tails.

use anyhow::{Context, Result, ensure};
use ottla_route_kit::SeparatedStream;
use serde_json::json;

use super::{column, numbers, produce_numbers, start};

#[tokio::test]
async fn a_read_passes_aborted_records() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("mixed", 1, &[]).await?;
    broker.write_transactions("mixed").await?;
    broker.write("mixed", &["no JSON"]).await?;
    let read = async |query: &str| {
        rest.get(&format!("/topics/mixed/partitions/0/records?format=json&{query}")).await
    };
    for (query, offsets, next) in [
        ("", json!([0, 5, 7]), 8),
        ("offset=1&count=1", json!([5]), 7),
        ("offset=1&count=2&isolation=read_uncommitted", json!([2, 3]), 5),
        ("offset=2000-01-01T00:00:00Z&max_bytes=1", json!([0]), 2),
        ("offset=2999-01-01T00:00:00Z", json!([]), 8),
        ("offset=latest", json!([]), 8),
    ] {
        let page = read(query).await?.json(200)?;
        ensure!(
            column(&page["records"], "offset") == offsets && page["end_offset"] == 8,
            "{query}: {page}"
        );
        // A page may end before or behind the offsets without a record.
        let last = offsets.as_array().and_then(|offsets| offsets.last()?.as_i64()).unwrap_or(7);
        ensure!(
            (last + 1..=next.max(5)).contains(&page["next_offset"].as_i64().context("no offset")?),
            "{query}: {page}"
        );
    }
    let unreadable = &read("offset=7").await?.json(200)?["records"][0];
    ensure!(unreadable["error"].is_string() && unreadable.get("value").is_none(), "{unreadable}");
    ensure!(read("offset=9").await?.error(41601)?.contains("from 0 to 8"));
    read("offset=soon").await?.error(400).map(drop)
}

#[tokio::test]
async fn a_tail_resumes_behind_any_event() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("live", 2, &[]).await?;
    produce_numbers(&rest, "live", 0..2, 2).await?;
    let path = "/topics/live/tail?format=json";
    let mut tail = SeparatedStream::of_events(&rest, path).await?;
    ensure!(tail.next().await?.is_some_and(|opening| opening.contains("id: 0:1,1:1@")));
    produce_numbers(&rest, "live", 2..8, 2).await?;
    let mut records = Vec::new();
    for _ in 2..8 {
        let event = tail.next_event().await?;
        records.push(event["data"].clone());
        tail = SeparatedStream::of_events(
            &rest.header("last-event-id", event["id"].as_str().context("no id")?),
            path,
        )
        .await?;
    }
    produce_numbers(&rest, "live", 8..9, 2).await?;
    records.push(tail.next_event().await?["data"].clone());
    ensure!(numbers(&records.into()) == [2, 3, 4, 5, 6, 7, 8]);

    let mut odd =
        SeparatedStream::of_events(&rest, &format!("{path}&partitions=1&from=earliest")).await?;
    ensure!(
        odd.next_event().await?["data"]["value"] == 1
            && odd.next_event().await?["id"].as_str().is_some_and(|id| id.starts_with("1:2@"))
    );
    broker.delete_records("live", 3).await?;
    let mut late =
        SeparatedStream::of_events(&rest.header("last-event-id", "0:1,1:4"), path).await?;
    let gap = late.next_event().await?;
    ensure!(
        gap["event"] == "gap"
            && gap["data"] == json!({"partition": 0, "offset": 1, "next_offset": 3}),
        "{gap}"
    );
    ensure!(late.next_event().await?["data"]["value"] == 6);
    rest.header("last-event-id", "7").get(path).await?.error(400)?;
    rest.get(&format!("{path}&partitions=2")).await?.error(40402).map(drop)
}

#[tokio::test]
async fn a_tail_reports_a_new_topic() -> Result<()> {
    let (broker, rest) = start().await?;
    let path = "/topics/again/tail?format=json&from=earliest";
    broker.create_topic("again", 1, &[]).await?;
    produce_numbers(&rest, "again", 0..1, 1).await?;
    let old = SeparatedStream::of_events(&rest, path).await?.next_event().await?;
    broker.delete_topic("again").await?;
    broker.create_topic("again", 1, &[]).await?;
    produce_numbers(&rest, "again", 10..12, 1).await?;
    let resuming = rest.header("last-event-id", old["id"].as_str().context("no id")?);
    let mut tail = SeparatedStream::of_events(&resuming, path).await?;
    let gap = tail.next_event().await?;
    ensure!(gap["data"] == json!({"partition": 0, "offset": 1, "next_offset": 0}), "{gap}");
    ensure!(tail.next_event().await?["data"]["value"] == 10);
    Ok(())
}
