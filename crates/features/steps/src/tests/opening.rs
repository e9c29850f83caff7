//! Changed configs, fencing and deletion.

use super::*;
use crate::{StepEvent, StepOutputConfig};

fn expect_change(changes: &[String], part: &str) -> Result<()> {
    ensure!(matches!(changes, [change] if change.contains(part)), "{changes:?}");
    Ok(())
}

#[tokio::test]
async fn a_topic_can_be_added_and_can_be_removed_once_its_steps_have_expired() -> Result<()> {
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
