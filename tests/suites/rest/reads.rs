//! Reads by offset, and live tails.

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::{Scratch, topic};
use serde_json::json;

use super::{SeparatedStream, column, kafka, numbers, produce_numbers, start};

#[tokio::test]
async fn readers_without_an_instance_miss_no_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-reads")?;
    let mut server = start(&scratch).await?;
    a_read_passes_aborted_records(&server).await?;
    a_huge_batch_is_read_in_pages(&server).await?;
    a_tail_resumes_behind_any_event(&server).await?;
    a_tail_reports_a_new_topic(&server).await?;
    let mut tail = SeparatedStream::of_events(&server.rest(), "/topics/live/tail").await?;
    server.stop().await?;
    let last = tail.next_event().await?;
    ensure!(last["event"] == "error" && tail.next().await?.is_none(), "{last}");
    scratch.done();
    Ok(())
}

async fn a_read_passes_aborted_records(server: &Ottla) -> Result<()> {
    topic::create(&server.bootstrap(), "mixed", 1).await?;
    kafka::write_transactions(server, "mixed")?;
    kafka::write(&kafka::producer(server, &[])?, "mixed", &["no JSON"])?;
    let rest = server.rest();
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

async fn a_huge_batch_is_read_in_pages(server: &Ottla) -> Result<()> {
    topic::create(&server.bootstrap(), "packed", 1).await?;
    let long = "100000000";
    let settings = [
        ("compression.type", "zstd"),
        ("message.max.bytes", long),
        ("batch.size", long),
        ("linger.ms", "60000"),
    ];
    let large = "a".repeat(1 << 20);
    let too_large = "a".repeat(9 << 20);
    let values = [&large[..], &large, &too_large, &large, "last"];
    kafka::write(&kafka::producer(server, &settings)?, "packed", &values)?;
    let mut next = json!(0);
    let mut lengths = Vec::new();
    while next != 5 {
        let reply = server
            .rest()
            .get(&format!("/topics/packed/partitions/0/records?format=string&offset={next}"))
            .await?;
        ensure!(reply.body.len() < 2 << 20, "a page of {} bytes", reply.body.len());
        let page = reply.json(200)?;
        let records = page["records"]
            .as_array()
            .filter(|records| !records.is_empty())
            .context("no records")?;
        lengths.extend(records.iter().map(|record| record["value"].as_str().map(str::len)));
        next = page["next_offset"].clone();
    }
    ensure!(lengths == [Some(1 << 20), Some(1 << 20), None, Some(1 << 20), Some(4)], "{lengths:?}");
    let path = "/topics/packed/partitions/0/records?format=string&max_bytes=3000000";
    let asked = server.rest().get(path).await?.json(200)?;
    ensure!(asked["records"][1]["offset"] == 1, "max_bytes does not lengthen a page");
    Ok(())
}

async fn a_tail_resumes_behind_any_event(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    topic::create(&server.bootstrap(), "live", 2).await?;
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
    topic::delete_records(&mut RawClient::connect(&server.bootstrap()).await?, "live", 3).await?;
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

async fn a_tail_reports_a_new_topic(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    let path = "/topics/again/tail?format=json&from=earliest";
    topic::create(&server.bootstrap(), "again", 1).await?;
    produce_numbers(&rest, "again", 0..1, 1).await?;
    let old = SeparatedStream::of_events(&rest, path).await?.next_event().await?;
    topic::delete(&server.bootstrap(), "again").await?;
    topic::create(&server.bootstrap(), "again", 1).await?;
    produce_numbers(&rest, "again", 10..12, 1).await?;
    let resuming = rest.header("last-event-id", old["id"].as_str().context("no id")?);
    let mut tail = SeparatedStream::of_events(&resuming, path).await?;
    let gap = tail.next_event().await?;
    ensure!(gap["data"] == json!({"partition": 0, "offset": 1, "next_offset": 0}), "{gap}");
    ensure!(tail.next_event().await?["data"]["value"] == 10);
    Ok(())
}
