//! Queues for HTTP workers.

use anyhow::{Result, ensure};
use ottla_tests::api_client::{ApiClient, ApiReply};
use ottla_tests::{Scratch, share, topic};
use serde_json::{Value, json};

use super::{column, create_instance, kafka, numbers, produce_numbers, start, subscribe};

pub async fn fetch(
    rest: &ApiClient,
    group: &str,
    topic: &str,
    count: u32,
    timeout: u32,
) -> Result<Value> {
    let body =
        json!({"topics": [topic], "max_records": count, "timeout": timeout, "format": "json"});
    Ok(rest.post(&format!("/queues/{group}/fetch"), &body).await?.json(200)?["records"].clone())
}

pub async fn acknowledge(
    rest: &ApiClient,
    group: &str,
    verdicts: &[(&Value, &str)],
) -> Result<ApiReply> {
    let verdicts: Vec<_> = verdicts
        .iter()
        .map(|(record, kind)| json!({"receipt": record["receipt"], "type": kind}))
        .collect();
    rest.post(&format!("/queues/{group}/acknowledge"), &json!({"acknowledgements": verdicts})).await
}

#[tokio::test]
async fn each_record_of_a_queue_has_its_own_fate() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-queues")?;
    let server = start(&scratch).await?;
    let rest = server.rest();
    topic::create(&server.bootstrap(), "jobs", 1).await?;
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

    topic::create(&server.bootstrap(), "mixed", 1).await?;
    kafka::write_transactions(&server, "mixed")?;
    kafka::write(&kafka::producer(&server, &[])?, "mixed", &["no JSON"])?;
    share::configure(
        &server.bootstrap(),
        "committed",
        &[("share.isolation.level", "read_committed")],
    )
    .await?;
    let mut records = Vec::new();
    for _ in 0..3 {
        records.push(fetch(&rest, "committed", "mixed", 1, 60_000).await?[0].clone());
    }
    ensure!(records[2]["error"].is_string(), "{records:?}");
    acknowledge(&rest, "committed", &[(&records[2], "reject")]).await?.json(200)?;
    ensure!(column(&records.into(), "offset") == json!([0, 5, 7]));

    subscribe(&rest, &create_instance(&rest, "plain", "a", json!({})).await?, "jobs").await?;
    rest.post("/queues/plain/fetch", &json!({"topics": ["jobs"]})).await?.error(40903)?;
    rest.post("/queues/work/fetch", &json!({"topics": ["missing"]})).await?.error(40401)?;
    scratch.done();
    Ok(())
}
