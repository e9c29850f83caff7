//! A share group across the loss of the controller's disk.

use std::fs;

use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest};
use ottla_test_kit::share::requests::SessionRequests;
use ottla_tests::killed::until_archived;
use ottla_tests::ottla::Ottla;

use super::*;

const GROUP: &str = "workers";

/// Locks the group's next record until the returned connection closes.
async fn acquire_next_record(bootstrap: &str) -> Result<RawClient> {
    let mut client = RawClient::connect(bootstrap).await?;
    let described = client.call(1, &requests::describe(GROUP, TOPIC, 0..1)).await?;
    let mut session = SessionRequests::new(GROUP, "holder", described.groups[0].topics[0].topic_id);
    let fetched = client.call(2, &session.fetch(1, &[]).with_max_wait_ms(60_000)).await?;
    let acquired = &fetched.responses[0].partitions[0].acquired_records;
    ensure!(acquired.len() == 1, "{fetched:?}");
    Ok(client)
}

async fn has_member(bootstrap: &str) -> Result<bool> {
    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(GROUP.into())]);
    let described = RawClient::connect(bootstrap).await?.call(1, &request).await?;
    Ok(!described.groups[0].members.is_empty())
}

#[tokio::test]
async fn a_running_consumer_continues_after_a_restore_and_repeats_only_lost_acknowledgements()
-> Result<()> {
    ottla_tests::isolate!(Light, "go");
    let scratch = Scratch::new("share-restore")?;
    let mut node =
        Ottla::new(&scratch, "ottla")?.objects_only("the records must outlive the archive's end");
    node.start().await?;
    let bootstrap = &node.bootstrap();
    topic::create(bootstrap, TOPIC, 1).await?;
    prepare(bootstrap, GROUP).await?;
    let log = scratch.path().join("consumer.log");
    let consumer = Client::FranzGo.share(bootstrap, TOPIC, GROUP, "a", &log)?;
    let finish = async |values: &[&str]| {
        write(bootstrap, 0..1, values).await?;
        until("finished records", async || has_no_lag(bootstrap, GROUP, 0..1).await).await
    };
    finish(&["job", "reject"]).await?;
    until_archived(&node).await?;
    node.stop().await?;

    node.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "0ms");
    node.start().await?;
    finish(&["job"]).await?;
    node.stop().await?;
    node.remove_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL");
    fs::remove_dir_all(node.data().join("controller"))?;
    node.succeed("controller restore").await?;
    consumer.signal("STOP").await?;
    node.start().await?;
    // A restore removes all members. A heartbeat tells franz-go so, and it then drops its unsent acknowledgements.
    // So it must not get the record before it has joined again.
    let holder = acquire_next_record(bootstrap).await?;
    consumer.signal("CONT").await?;
    until("the consumer in its group", async || has_member(bootstrap).await).await?;
    drop(holder);

    finish(&["job", "reject"]).await?;
    let counts: Vec<_> = deliveries([&consumer]).into_values().map(|counts| counts.len()).collect();
    ensure!(counts == [1, 1, 2, 1, 1], "deliveries by offset: {counts:?}");
    ensure!(dead_values(bootstrap, GROUP).await? == ["reject", "reject"]);
    scratch.done();
    Ok(())
}
