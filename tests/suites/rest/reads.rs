//! Reads of what a Kafka client has written, and a tail at a stop. `crates/features/rest` tests their routes.

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, topic};
use serde_json::json;

use super::{SeparatedStream, kafka, numbers, start};

#[tokio::test]
async fn readers_without_an_instance_miss_no_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-reads")?;
    let mut server = start(&scratch).await?;
    topic::create(&server.bootstrap(), "live", 1).await?;
    kafka::write_transactions(&server, "live")?;
    let page =
        server.rest().get("/topics/live/partitions/0/records?format=json").await?.json(200)?;
    ensure!(numbers(&page["records"]) == [1, 4], "{page}");
    a_huge_batch_is_read_in_pages(&server).await?;
    let mut tail = SeparatedStream::of_events(&server.rest(), "/topics/live/tail").await?;
    server.stop().await?;
    let last = tail.next_event().await?;
    ensure!(last["event"] == "error" && tail.next().await?.is_none(), "{last}");
    scratch.done();
    Ok(())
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
