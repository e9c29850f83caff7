//! `read`, `commit`, `steps` and `expire`.

use std::time::Duration;

use ottla_library::{Fault, ProducerOptions};
use tokio::time::timeout;

use super::*;
use crate::{StepEvent, StepReader};

/// A wait for something that must not happen.
const BRIEFLY: Duration = Duration::from_millis(200);

/// Reads until it has this many records.
async fn take(reader: &mut StepReader, count: usize) -> Result<Vec<StoredRecord>> {
    let mut taken = Vec::new();
    while taken.len() < count {
        match within("records", SOON, reader.next_event()).await?? {
            Some(StepEvent::Records(records)) => taken.extend(records),
            event => bail!("{event:?} after {} records", taken.len()),
        }
    }
    Ok(taken)
}

async fn expect_signals(reader: &mut StepReader, signals: &[StepEvent]) -> Result<()> {
    for signal in signals {
        let event = within("a signal", SOON, reader.next_event()).await??;
        ensure!(event.as_ref() == Some(signal), "{event:?} instead of {signal:?}");
    }
    Ok(())
}

#[tokio::test]
async fn the_open_step_is_fed_until_its_commit_and_then_ends_and_becomes_durable() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config()).await?;
    let mut reader = input.reader(0);
    for round in [0..2, 2..4] {
        send(&ottla, numbered(round.clone())).await?;
        ensure!(numbers(&take(&mut reader, 2).await?).into_iter().eq(round));
        ensure!(timeout(BRIEFLY, reader.next_event()).await.is_err() && input.steps() == (0..0));
    }

    // A second read of the open step begins at its first record.
    let mut seen = SeenEvents::default();
    tokio::try_join!(input.read(0, &mut seen), input.commit(0))?;
    ensure!(numbers(&seen.records) == [0, 1, 2, 3] && seen.signals == ["end 0", "durable 0"]);
    send(&ottla, numbered(4..5)).await?;
    expect_signals(&mut reader, &[StepEvent::End, StepEvent::Durable]).await?;
    ensure!(reader.next_event().await?.is_none() && input.steps() == (0..1));
    input.commit(0).await?;
    ensure!(numbers(&next_step(&input).await?) == [4] && next_step(&input).await?.is_empty());
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_step_of_several_topics_with_aborted_transactions_keeps_its_order() -> Result<()> {
    let (ottla, factory) = start(3).await?;
    ottla.create_topic("other", 2, &[]).await?;
    let input = factory.input(NAME, StepInputConfig::new([TOPIC, "other"])).await?;
    let mut producer = ottla.producer_with(ProducerOptions::transactional("writer")).await?;
    let mut steps = Vec::new();
    for step in 0..2 {
        let mut reader = input.reader(step);
        let mut fed = Vec::new();
        for round in 0..10 {
            let topic = if round % 3 == 0 { "other" } else { TOPIC };
            // The large round needs several fetches, and a replay divides it differently.
            let bytes = if (step, round) == (1, 4) { 500_000 } else { 10 };
            let record = |index: i32| {
                let partition = (round + index) % if topic == TOPIC { 3 } else { 2 };
                Record::new(vec![index as u8; bytes])
                    .with_header("h", "v")
                    .with_partition(partition)
            };
            producer.send(topic, [Record::new("aborted").with_partition(round % 2)]).await?;
            producer.abort().await?;
            producer.send(topic, (0..12).map(record)).await?;
            producer.commit().await?;
            fed.extend(take(&mut reader, 12).await?);
        }
        input.commit(step).await?;
        expect_signals(&mut reader, &[StepEvent::End]).await?;
        ensure!(fed.len() == 120 && fed.iter().all(|record| record.headers.len() == 1));
        steps.push(fed);
    }

    ottla.restart().await?;
    let config = StepInputConfig::new(["other", TOPIC]).records_max(7);
    let input = factory.input(NAME, config).await?;
    ensure!(input.steps() == (0..2) && input.changes().is_empty(), "{input:?}");
    for step in [1, 0, 1] {
        ensure!(replay(&input, step).await? == steps[step as usize], "step {step} differs");
    }
    ensure!(next_step(&input).await?.is_empty());
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn an_open_transaction_belongs_to_a_later_step() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config()).await?;
    let mut producer = ottla.producer_with(ProducerOptions::transactional("writer")).await?;
    send(&ottla, numbered(0..1)).await?;
    producer.send(TOPIC, numbered(1..2)).await?;
    send(&ottla, numbered(2..3)).await?;
    ensure!(numbers(&next_step(&input).await?) == [0]);
    producer.commit().await?;
    ensure!(numbers(&replay(&input, 0).await?) == [0]);
    ensure!(numbers(&next_step(&input).await?) == [1, 2]);
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_full_step_waits_for_its_commit_and_the_next_continues_within_the_batch() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    send(&ottla, numbered(0..8)).await?;
    let input = factory.input(NAME, config().records_max(3)).await?;
    let mut reader = input.reader(0);
    ensure!(numbers(&take(&mut reader, 3).await?) == [0, 1, 2]);
    expect_signals(&mut reader, &[StepEvent::Full]).await?;
    ensure!(timeout(BRIEFLY, reader.next_event()).await.is_err());
    input.commit(0).await?;
    expect_signals(&mut reader, &[StepEvent::End]).await?;

    // The fed records of a step without a commit come again.
    take(&mut input.reader(1), 3).await?;
    let input = factory.input(NAME, config().records_max(4)).await?;
    ensure!(numbers(&next_step(&input).await?) == [3, 4, 5, 6]);

    let input = factory.input(NAME, config().records_max(1)).await?;
    let mut reader = input.reader(2);
    take(&mut reader, 1).await?;
    expect_signals(&mut reader, &[StepEvent::Full]).await?;
    ottla.close().await?;
    expect_error(reader.next_event().await, ErrorKind::Closed, "closed")
}

#[tokio::test]
async fn expired_steps_and_those_beyond_the_open_one_are_errors() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config().first_step(10)).await?;
    for number in 0..3 {
        send(&ottla, numbered(number..number + 1)).await?;
        input.commit(10 + u64::from(number)).await?;
    }
    input.expire(12).await?;
    input.expire(11).await?;
    ensure!(input.steps() == (12..13));

    let input = factory.input(NAME, config()).await?;
    ensure!(input.steps() == (12..13) && numbers(&replay(&input, 12).await?) == [2]);
    let mut seen = SeenEvents::default();
    expect_error(input.read(11, &mut seen).await, ErrorKind::NotFound, "step 11 has expired")?;
    let beyond = "step 14 is beyond the open step 13";
    expect_error(input.read(14, &mut seen).await, ErrorKind::Invalid, beyond)?;
    expect_error(input.commit(14).await, ErrorKind::Invalid, beyond)?;
    expect_error(input.expire(14).await, ErrorKind::Invalid, beyond)?;
    expect_error(input.read(u64::MAX, &mut seen).await, ErrorKind::Invalid, "beyond")?;
    ensure!(seen.records.is_empty() && seen.signals.is_empty());

    input.expire(13).await?;
    send(&ottla, numbered(3..4)).await?;
    let input = factory.input(NAME, config()).await?;
    ensure!(input.steps() == (13..13) && numbers(&next_step(&input).await?) == [3]);
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_commit_that_loses_its_response_or_is_cancelled_records_the_step_once() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config()).await?;
    let faults = [Fault::drop_response(), Fault::drop_request(), Fault::drop_response().always()];
    for (step, fault) in (0..).zip(faults) {
        send(&ottla, numbered(step..step + 1)).await?;
        take(&mut input.reader(step.into()), 1).await?;
        ottla.inject(fault.on("EndTxn")).await?;
        drop(timeout(BRIEFLY, input.commit(step.into())).await);
        ottla.clear_faults().await?;
        input.commit(step.into()).await?;
    }
    for input in [input, factory.input(NAME, config()).await?] {
        ensure!(input.steps() == (0..3) && numbers(&replay(&input, 2).await?) == [2]);
    }
    Ok(ottla.close().await?)
}

#[tokio::test]
#[ignore = "make test-long"]
async fn steps_that_never_expire_meet_a_bound_before_anything_is_fed() -> Result<()> {
    const BOUND: u64 = 10_000;
    let (ottla, factory) = start(1).await?;
    let input = factory.input(NAME, config()).await?;
    for step in 0..BOUND {
        drop(input.reader(step));
        input.commit(step).await?;
    }
    send(&ottla, numbered(0..1)).await?;
    let input = factory.input(NAME, config()).await?;
    expect_error(input.reader(BOUND).next_event().await, ErrorKind::Invalid, "call `expire`")?;
    expect_error(input.commit(BOUND).await, ErrorKind::Invalid, "call `expire`")?;
    input.expire(BOUND).await?;
    ensure!(numbers(&next_step(&input).await?) == [0]);
    Ok(ottla.close().await?)
}
