//! Queues for HTTP workers.

use anyhow::{Result, ensure};
use ottla_service::ResourceKind;
use serde_json::json;

use super::{
    acknowledge, column, create_instance, fetch, numbers, produce_numbers, start, subscribe,
};

#[tokio::test]
async fn each_record_of_a_queue_has_its_own_fate() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("jobs", 1, &[]).await?;
    // The first fetch creates the group, at the end of the topic.
    produce_numbers(&rest, "jobs", 0..1, 1).await?;
    ensure!(fetch(&rest, "work", "jobs", 10, 0).await? == json!([]));
    produce_numbers(&rest, "jobs", 1..6, 1).await?;
    let first = fetch(&rest, "work", "jobs", 4, 60_000).await?;
    let second = fetch(&rest, "work", "jobs", 4, 0).await?;
    ensure!(numbers(&first) == [1, 2, 3, 4] && numbers(&second) == [5], "{first} {second}");
    let verdicts = [
        (&first[1], "release"),
        (&first[2], "reject"),
        (&first[3], "renew"),
        (&second[0], "accept"),
    ];
    let results = acknowledge(&rest, "work", &verdicts).await?.json(200)?;
    ensure!(
        column(&results["results"], "error_code") == json!([null, null, null, null]),
        "{results}"
    );
    let again = fetch(&rest, "work", "jobs", 10, 60_000).await?;
    ensure!(numbers(&again) == [2] && again[0]["delivery_count"] == 2, "{again}");

    acknowledge(&rest, "work", &[(&first[1], "accept")]).await?.error(40904)?;
    let forged = json!({"receipt": "nonsense"});
    let verdicts =
        [(&first[1], "accept"), (&first[3], "accept"), (&forged, "accept"), (&again[0], "accept")];
    let results = acknowledge(&rest, "work", &verdicts).await?.json(200)?;
    ensure!(
        column(&results["results"], "error_code") == json!([40904, null, 422, null]),
        "{results}"
    );
    acknowledge(&rest, "other", &[(&first[0], "accept")]).await?.error(40904)?;
    acknowledge(&rest, "work", &[(&first[0], "accept")]).await?.json(200)?;
    ensure!(fetch(&rest, "work", "jobs", 10, 0).await? == json!([]));
    Ok(())
}

#[tokio::test]
async fn a_queue_passes_aborted_records_and_delivers_an_unreadable_one_as_an_error() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("mixed", 1, &[]).await?;
    broker.write_transactions("mixed").await?;
    broker.write("mixed", &["no JSON"]).await?;
    broker
        .configure(ResourceKind::GROUP, "committed", "share.auto.offset.reset", "earliest")
        .await?;
    broker
        .configure(ResourceKind::GROUP, "committed", "share.isolation.level", "read_committed")
        .await?;
    let mut records = Vec::new();
    for _ in 0..3 {
        records.push(fetch(&rest, "committed", "mixed", 1, 60_000).await?[0].clone());
    }
    ensure!(records[2]["error"].is_string(), "{records:?}");
    acknowledge(&rest, "committed", &[(&records[2], "reject")]).await?.json(200)?;
    ensure!(column(&records.into(), "offset") == json!([0, 5, 7]));
    Ok(())
}

#[tokio::test]
async fn a_fetch_locks_only_the_records_that_its_response_holds() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("long", 1, &[]).await?;
    broker.configure(ResourceKind::GROUP, "work", "share.auto.offset.reset", "earliest").await?;
    // Its JSON has six bytes for each character, so a response holds four such records.
    let value = "\u{1}".repeat(150_000);
    broker.write("long", &[value.as_str(); 6]).await?;
    for offsets in [json!([0, 1, 2, 3]), json!([4, 5])] {
        let terms = json!({"topics": ["long"], "format": "string", "timeout": 60_000});
        let page = rest.post("/queues/work/fetch", &terms).await?.json(200)?;
        ensure!(column(&page["records"], "offset") == offsets);
        for record in page["records"].as_array().into_iter().flatten() {
            ensure!(
                record["value"] == value && record["delivery_count"] == 1,
                "{}",
                record["error"]
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_long_batch_is_delivered_in_parts_without_a_gap() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("jobs", 2, &[]).await?;
    broker.configure(ResourceKind::GROUP, "work", "share.auto.offset.reset", "earliest").await?;
    produce_numbers(&rest, "jobs", 0..200, 2).await?;
    let mut delivered = Vec::new();
    while delivered.len() < 200 {
        let records = numbers(&fetch(&rest, "work", "jobs", 7, 10_000).await?);
        ensure!(!records.is_empty(), "{delivered:?}");
        delivered.extend(records);
    }
    delivered.sort_unstable();
    ensure!(delivered == (0..200).collect::<Vec<_>>(), "{delivered:?}");
    Ok(())
}

#[tokio::test]
async fn a_fetch_needs_a_share_group_and_a_topic() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("jobs", 1, &[]).await?;
    subscribe(&rest, &create_instance(&rest, "plain", "a", json!({})).await?, "jobs").await?;
    rest.post("/queues/plain/fetch", &json!({"topics": ["jobs"]})).await?.error(40903)?;
    rest.post("/queues/work/fetch", &json!({"topics": ["missing"]})).await?.error(40401)?;
    Ok(())
}
