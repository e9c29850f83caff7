//! `start_step`, writes and `expire_step`.

use std::time::Duration;

use ottla_library::{Fault, ProducerOptions};
use tokio::time::timeout;

use ottla_library::owned::{OwnedClient, WorkerReport};

use super::*;
use crate::{StepOutput, StepOutputConfig, StepWarning};

async fn open(factory: &StepFactory) -> Result<StepOutput> {
    Ok(factory.output(NAME, StepOutputConfig::new(TOPIC)).await?)
}

/// Writes records, and checks how many are appended, with which warnings.
async fn write(
    output: &mut StepOutput,
    values: Range<u32>,
    appended: usize,
    warnings: &[StepWarning],
) -> Result<()> {
    let receipt = output.write(numbered(values.clone())).await?;
    let is_right = receipt.appended == appended && receipt.discarded == values.len() - appended;
    ensure!(is_right && receipt.warnings == warnings, "{values:?}: {receipt:?}");
    Ok(())
}

async fn expect_stored(ottla: &Ottla, expected: Range<u32>) -> Result<()> {
    let stored = numbers(&committed(ottla, TOPIC).await?);
    ensure!(stored.iter().copied().eq(expected), "{stored:?}");
    Ok(ottla.close().await?)
}

#[tokio::test]
async fn a_repeated_step_is_discarded_and_more_is_appended_to_the_last() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    expect_error(output.write(numbered(0..1)).await, ErrorKind::Invalid, "call `start_step`")?;
    output.start_step(0)?;
    write(&mut output, 0..3, 3, &[]).await?;
    output.start_step(1)?;
    write(&mut output, 3..5, 2, &[]).await?;

    // The division into writes does not matter.
    let mut output = open(&factory).await?;
    output.start_step(0)?;
    write(&mut output, 0..1, 0, &[]).await?;
    write(&mut output, 1..3, 0, &[]).await?;
    ensure!(output.start_step(1)?.is_none());
    write(&mut output, 3..7, 2, &[]).await?;
    write(&mut output, 7..8, 1, &[]).await?;
    ensure!(output.start_step(1)?.is_none());
    write(&mut output, 3..8, 0, &[]).await?;
    output.flush().await?;
    expect_stored(&ottla, 0..8).await
}

#[tokio::test]
async fn other_fewer_or_more_records_in_an_earlier_step_give_a_warning() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    for (step, values) in [(0, 0..2), (1, 2..4), (2, 4..6), (4, 6..8)] {
        output.start_step(step)?;
        write(&mut output, values, 2, &[]).await?;
    }
    let mut output = open(&factory).await?;
    output.start_step(0)?;
    write(&mut output, 90..92, 0, &[StepWarning::Differs(0)]).await?;
    ensure!(output.start_step(1)?.is_none());
    write(&mut output, 2..3, 0, &[]).await?;
    ensure!(output.start_step(2)? == Some(StepWarning::Fewer(1)));
    write(&mut output, 4..7, 0, &[StepWarning::Dropped(2)]).await?;
    output.start_step(3)?;
    write(&mut output, 90..91, 0, &[StepWarning::Dropped(3)]).await?;
    output.start_step(4)?;
    write(&mut output, 7..8, 0, &[]).await?;
    write(&mut output, 7..9, 1, &[StepWarning::Differs(4)]).await?;
    // A crash loop drops the same records again.
    let mut output = open(&factory).await?;
    output.start_step(2)?;
    write(&mut output, 4..7, 0, &[StepWarning::Dropped(2)]).await?;
    let documents = OwnedClient::new(&ottla).read(NAME, WorkerReport::KEY).await?;
    let report = documents.get(WorkerReport::KEY).and_then(|bytes| WorkerReport::decode(bytes));
    ensure!(
        report.as_ref().is_some_and(|report| report.lost == 2 && report.position == 5),
        "{report:?}"
    );
    expect_stored(&ottla, 0..9).await
}

#[tokio::test]
async fn a_step_with_fewer_records_gives_its_warning_also_after_a_checkpoint() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    for (step, values) in [(0, 0..3), (1, 3..5)] {
        output.start_step(step)?;
        output.write(numbered(values)).await?;
    }
    let mut output = open(&factory).await?;
    output.start_step(0)?;
    for (next, values, warning) in [(1, 90..92, Some(StepWarning::Fewer(0))), (2, 3..5, None)] {
        write(&mut output, values, 0, &[]).await?;
        output.flush().await?;
        output.expire_step(next).await?;
        ensure!(output.start_step(next)? == warning);
    }
    expect_stored(&ottla, 0..5).await
}

#[tokio::test]
async fn an_expired_step_cannot_be_started_again() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    for step in 0..3 {
        output.start_step(step.into())?;
        write(&mut output, step..step + 1, 1, &[]).await?;
    }
    output.expire_step(2).await?;
    output.expire_step(1).await?;
    let mut output = open(&factory).await?;
    expect_error(output.start_step(1), ErrorKind::NotFound, "step 1 has expired")?;
    expect_error(output.start_step(u64::MAX), ErrorKind::Invalid, "is above")?;
    output.start_step(2)?;
    write(&mut output, 2..3, 0, &[]).await?;
    output.expire_step(3).await?;
    expect_error(output.write(numbered(2..3)).await, ErrorKind::NotFound, "step 2 has expired")?;
    expect_stored(&ottla, 0..3).await
}

#[tokio::test]
async fn a_write_that_fails_is_cancelled_or_loses_its_producer_is_stored_once() -> Result<()> {
    let (ottla, factory) = start(2).await?;
    let mut output = open(&factory).await?;
    output.start_step(0)?;
    let too_large = Record::new(vec![0; 2 << 20]).with_partition(1);
    let refused = output.write(numbered(90..91).into_iter().chain([too_large])).await;
    expect_error(refused, ErrorKind::Invalid, "partition 1")?;
    write(&mut output, 0..1, 1, &[]).await?;

    // A timeout of the transaction or the expiry of the id looks the same to the producer.
    ottla.producer_with(ProducerOptions::transactional(NAME)).await?;
    write(&mut output, 1..2, 1, &[]).await?;
    let faults = [
        Fault::drop_response().on("Produce"),
        Fault::drop_request().on("EndTxn"),
        Fault::drop_response().on("EndTxn"),
    ];
    for (number, fault) in (2..).zip(faults) {
        ottla.inject(fault.always()).await?;
        let cancelled = output.write(numbered(number..number + 1));
        ensure!(timeout(Duration::from_millis(300), cancelled).await.is_err());
        ottla.clear_faults().await?;
        ensure!(output.write(numbered(number..number + 1)).await?.warnings.is_empty());
    }
    expect_stored(&ottla, 0..5).await
}

#[tokio::test]
async fn an_idle_engine_changes_nothing() -> Result<()> {
    const DENIED: i16 = 53;
    let (ottla, factory) = start(1).await?;
    let input = factory.input("input", config()).await?;
    let mut output = open(&factory).await?;
    for api in ["Produce", "EndTxn", "InitProducerId"] {
        ottla.inject(Fault::error(DENIED).on(api).always()).await?;
    }
    for step in 0..20_000 {
        output.start_step(step)?;
        write(&mut output, 0..0, 0, &[]).await?;
    }
    ensure!(timeout(Duration::from_millis(700), input.reader(0).next_event()).await.is_err());
    ensure!(input.commit(0).await.is_err(), "the fault misses the changes of endpoints");
    Ok(ottla.close().await?)
}

#[tokio::test]
#[ignore = "make test-long"]
async fn written_steps_that_never_expire_meet_a_bound() -> Result<()> {
    const BOUND: u32 = 10_000;
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    for step in 0..BOUND {
        output.start_step(step.into())?;
        write(&mut output, step..step + 1, 1, &[]).await?;
    }
    output.start_step(BOUND.into())?;
    expect_error(output.write(numbered(0..1)).await, ErrorKind::Invalid, "call `expire_step`")?;
    output.expire_step(BOUND.into()).await?;
    write(&mut output, BOUND..BOUND + 1, 1, &[]).await?;
    expect_stored(&ottla, 0..BOUND + 1).await
}

#[tokio::test]
async fn a_refused_write_names_its_record_and_reports_none_as_stored() -> Result<()> {
    let (ottla, factory) = start(1).await?;
    let mut output = open(&factory).await?;
    output.start_step(0)?;
    write(&mut output, 0..1, 1, &[]).await?;
    for refused in [
        Record::new(vec![b'x'; 2_000_000]),
        Record::new("x").with_timestamp(-5),
        Record::new("x").with_partition(7),
    ] {
        // The index counts the discarded record.
        output.start_step(0)?;
        let failed = output.write(numbered(0..2).into_iter().chain([refused])).await;
        let Err(error) = failed else { bail!("{failed:?}") };
        ensure!(error.refused_record() == Some(2) && error.stored().is_empty(), "{error:?}");
        ensure!(error.to_string().ends_with("change or remove record 2"), "{error}");
    }
    expect_stored(&ottla, 0..1).await
}
