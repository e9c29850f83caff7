//! Changed configs, fencing and deletion.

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
async fn a_topic_can_be_added_and_can_be_removed_once_its_steps_have_expired() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    ottla.producer().await?.send("other", numbered(7..8)).await?;
    factory.input(NAME, config()).await?.commit(0).await?;
    let input = factory.input(NAME, StepInputConfig::new([TOPIC, "other"])).await?;
    expect_change(input.changes(), "topic other is new")?;
    ensure!(replay(&input, 0).await?.is_empty() && numbers(&next_step(&input).await?) == [7]);

    let reason = "it lacks topic other, which step 1 has read";
    expect_error(factory.input(NAME, config()).await, ErrorKind::Invalid, reason)?;
    // The refused opening has fenced nobody.
    input.expire(2).await?;
    expect_change(factory.input(NAME, config()).await?.changes(), "other is no longer read")?;
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_recreated_topic_is_an_error_and_not_compatible() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config()).await?;
    let mut output = factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    output.start_step(0)?;
    output.write(numbered(0..2)).await?;
    input.commit(0).await?;
    ottla.delete_topic(TOPIC).await?;
    ottla.create_topic(TOPIC, 1, &[]).await?;
    send(&ottla, numbered(7..9)).await?;

    let mut seen = SeenEvents::default();
    expect_error(input.read(0, &mut seen).await, ErrorKind::NotFound, "deleted with their topic")?;
    expect_error(input.read(1, &mut seen).await, ErrorKind::NotFound, "topic events was deleted")?;
    ensure!(seen.records.is_empty() && seen.signals.is_empty());
    let reason = "topic events was deleted and created again";
    expect_error(output.write(numbered(2..3)).await, ErrorKind::NotFound, reason)?;
    expect_error(factory.input(NAME, config()).await, ErrorKind::Invalid, reason)?;
    let reopened = factory.output("output", StepOutputConfig::new(TOPIC)).await;
    expect_error(reopened, ErrorKind::Invalid, reason)?;

    factory.delete(NAME).await?;
    let input = factory.input(NAME, config().first_step(1)).await?;
    ensure!(numbers(&next_step(&input).await?) == [7, 8] && input.steps() == (1..2));
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_bad_name_or_config_is_refused_with_its_reason() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    ottla.create_topic("other", 1, &[]).await?;
    factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    for (name, config, reason) in [
        ("", config(), "needs a name"),
        ("output", config(), "its name is that of a step output"),
        (NAME, StepInputConfig::new([TOPIC; 0]), "has 0 topics"),
        (NAME, StepInputConfig::new([TOPIC; 2]), "one topic twice"),
        (NAME, config().records_max(0), "at least 1"),
        (NAME, config().first_step(u64::MAX), "is above"),
        (NAME, config().start(Start::Offset(-1)), "negative"),
    ] {
        expect_error(factory.input(name, config).await, ErrorKind::Invalid, reason)?;
    }
    let missing = factory.input(NAME, StepInputConfig::new(["missing"])).await;
    expect_error(missing, ErrorKind::NotFound, "topic missing")?;
    let moved = factory.output("output", StepOutputConfig::new("other")).await;
    expect_error(moved, ErrorKind::Invalid, "they are in topic events, and not in other")?;
    ensure!(factory.endpoints().await?.len() == 1);
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_second_endpoint_of_a_name_fences_the_first_and_so_does_a_deletion() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    let mut outputs = Vec::new();
    let mut inputs = Vec::new();
    for _ in 0..2 {
        let mut output = factory.output("output", StepOutputConfig::new(TOPIC)).await?;
        output.start_step(0)?;
        output.write(numbered(0..1)).await?;
        outputs.push(output);
        let input = factory.input(NAME, config()).await?;
        input.commit(0).await?;
        inputs.push(input);
    }
    let reason = "another endpoint of this name has opened";
    expect_error(outputs[0].write(numbered(90..91)).await, ErrorKind::Fenced, reason)?;
    expect_error(outputs[0].expire_step(1).await, ErrorKind::Fenced, reason)?;
    expect_error(inputs[0].commit(1).await, ErrorKind::Fenced, reason)?;
    expect_error(inputs[0].expire(1).await, ErrorKind::Fenced, reason)?;
    let mut seen = SeenEvents::default();
    expect_error(inputs[0].read(1, &mut seen).await, ErrorKind::Fenced, reason)?;
    ensure!(seen.signals.is_empty());
    outputs[1].write(numbered(1..2)).await?;
    ensure!(numbers(&next_step(&inputs[1]).await?) == [1]);

    let endpoints = factory.endpoints().await?;
    let listed: Vec<_> = endpoints.iter().map(|known| (&*known.name, known.is_input)).collect();
    ensure!(listed == [(NAME, true), ("output", false)], "{endpoints:?}");
    factory.delete(NAME).await?;
    factory.delete("output").await?;
    ensure!(factory.endpoints().await?.is_empty());
    expect_error(factory.delete(NAME).await, ErrorKind::NotFound, "there is no step input")?;
    expect_error(inputs[1].commit(2).await, ErrorKind::Fenced, "it was deleted")?;
    expect_error(outputs[1].write(numbered(90..91)).await, ErrorKind::Fenced, "it was deleted")?;
    ensure!(numbers(&committed(&ottla, TOPIC).await?) == [0, 1]);
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_waiting_read_ends_after_a_fence_or_a_deletion() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (ottla, factory) = start(1).await?;
    send(&ottla, numbered(0..1)).await?;
    let mut feeding = factory.input(NAME, config()).await?.reader(0);
    let mut full = factory.input("full", config().records_max(1)).await?.reader(0);
    feeding.next_event().await?;
    full.next_event().await?;
    ensure!(full.next_event().await? == Some(StepEvent::Full));
    factory.input(NAME, config()).await?;
    factory.delete("full").await?;
    let both = async { tokio::join!(feeding.next_event(), full.next_event()) };
    let (fenced, deleted) = within("the end of both reads", SOON, both).await?;
    expect_error(fenced, ErrorKind::Fenced, "another endpoint of this name has opened")?;
    expect_error(deleted, ErrorKind::Fenced, "it was deleted")?;
    Ok(ottla.close().await?)
}
