//! Endpoints whose topic grows, or whose user has a quota.

use std::time::Duration;

use anyhow::Context;
use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla::{StepEvent, StepOutputConfig};
use ottla_tests::raw::{RawClient, topic_name};

use super::*;

async fn grow(ottla: &Ottla, count: i32) -> Result<()> {
    let topic = CreatePartitionsTopic::default().with_name(topic_name(TOPIC)).with_count(count);
    let request =
        CreatePartitionsRequest::default().with_topics(vec![topic.with_assignments(None)]);
    let mut client = RawClient::connect(ottla.bootstrap_servers().context("no port")?).await?;
    let response = client.call(3, &request.with_timeout_ms(30_000)).await?;
    ensure!(response.results[0].error_code == 0, "{response:?}");
    Ok(())
}

fn expect_change(changes: &[String], part: &str) -> Result<()> {
    ensure!(matches!(changes, [change] if change.contains(part)), "{changes:?}");
    Ok(())
}

#[tokio::test]
async fn more_partitions_are_compatible() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    send(&ottla, numbered(0..1)).await?;
    let config = config().start(Start::Latest);
    let input = factory.input(NAME, config.clone()).await?;
    factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    send(&ottla, numbered(1..2)).await?;
    ensure!(input.changes().is_empty() && numbers(&next_step(&input).await?) == [1]);

    grow(&ottla, 2).await?;
    send(&ottla, vec![Record::new("2").with_partition(1)]).await?;
    let input = factory.input(NAME, config).await?;
    expect_change(input.changes(), "has 2 partitions instead of 1")?;
    let output = factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    expect_change(output.changes(), "has 2 partitions instead of 1")?;
    ensure!(numbers(&replay(&input, 0).await?) == [1] && numbers(&next_step(&input).await?) == [2]);

    // An open input finds a new partition by itself.
    grow(&ottla, 3).await?;
    send(&ottla, vec![Record::new("3").with_partition(2)]).await?;
    let event = within("the new partition", SOON, input.reader(2).next_event()).await??;
    ensure!(matches!(event, Some(StepEvent::Records(records)) if numbers(&records) == [3]));
    input.commit(2).await?;
    input.expire(3).await?;
    ensure!(next_step(&factory.input(NAME, super::config()).await?).await?.is_empty());
    Ok(ottla.close().await?)
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_write_that_a_quota_holds_beyond_its_timeout_asks_for_smaller_ones() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-quota")?;
    let (server, ottla, factory) = start_process(&scratch).await?;
    let config = StepOutputConfig::new(TOPIC).transaction_timeout(Duration::from_secs(2));
    let mut output = factory.output(NAME, config).await?;
    server.ask_as_client("quota set --default user producer_byte_rate=200KiB").await?;
    output.start_step(0)?;
    let large = vec![Record::new(vec![b'x'; 900_000]); 12];
    expect_error(output.write(large).await, ErrorKind::Invalid, "into smaller writes")?;
    let receipt = output.write(numbered(0..1)).await?;
    ensure!(receipt.appended == 1 && receipt.warnings.is_empty(), "{receipt:?}");
    ensure!(committed(&ottla, TOPIC).await?.len() == 1);
    scratch.done();
    Ok(())
}
