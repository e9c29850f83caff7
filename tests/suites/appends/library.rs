//! The rules of a source, on a node in the test's process.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla::{ErrorKind, Fault, Options, Record, SourcePosition, SourceRecord};
use tokio::time::{Instant, timeout};

use super::{all_numbered, check_committed, committed, counts, numbered, refusal};

#[tokio::test]
async fn known_positions_are_skipped_and_conditions_hold() -> Result<()> {
    ottla_tests::isolate!(Light);
    let node = ottla::open("memory:").await?;
    ensure!(node.source_position("s").await?.is_none());
    let mut source = node.open_source("s").await?;
    let repeating = [0, 1, 1, 2, 0, 3].map(|number| numbered(number, "t"));
    ensure!(counts(&source.append_if(None, &repeating).await?) == [4, 2]);
    ensure!(counts(&source.append(&repeating).await?) == [0, 6]);
    let unordered = [4, 6, 5].map(|number| numbered(number, "t"));
    let error = refusal(source.append(&unordered).await, ErrorKind::Invalid)?;
    ensure!(error.refused_record() == Some(2), "{error}");

    let two_topics = [numbered(4, "t"), numbered(5, "u")];
    refusal(source.append_if(None, &two_topics).await, ErrorKind::Conflict)?;
    refusal(source.append_if(Some(&2.into()), &two_topics).await, ErrorKind::Conflict)?;
    ensure!(counts(&source.append_if(Some(&3.into()), &two_topics).await?) == [2, 0]);
    source.set_note("the second file")?;
    ensure!(source.advance(9).await?.position == Some(9.into()));
    ensure!(source.advance(7).await?.position == Some(9.into()));

    node.restart().await?;
    ensure!(counts(&source.append(&all_numbered(8..=10, "v")).await?) == [1, 2]);
    ensure!(node.archived_source_position("s").await? == Some(10.into()));
    ensure!(node.open_source("s").await?.note() == b"the second file");
    check_committed(&node, "t", 0..=4).await?;
    check_committed(&node, "u", 5..=5).await?;
    check_committed(&node, "v", 10..=10).await?;
    Ok(node.close().await?)
}

#[tokio::test]
async fn a_position_of_another_kind_is_refused() -> Result<()> {
    ottla_tests::isolate!(Light);
    let node = ottla::open("memory:").await?;
    let kinds = ["100", "7:2", "0x0000000000000007"];
    let position = |text: &str| text.parse::<SourcePosition>().unwrap();
    let record = |text: &str| SourceRecord::new(position(text), "t", Record::new("1"));
    for own in kinds {
        let mut source = node.open_source(own).await?;
        let others = kinds.into_iter().filter(|other| *other != own);
        for other in others.clone() {
            let mixed = source.append(&[record(own), record(other)]).await;
            ensure!(refusal(mixed, ErrorKind::Invalid)?.refused_record() == Some(1));
        }
        source.append(&[record(own)]).await?;
        for other in others {
            let error = refusal(source.append(&[record(other)]).await, ErrorKind::Invalid)?;
            ensure!(error.to_string().contains("use one kind"), "{error}");
            refusal(source.advance(position(other)).await, ErrorKind::Invalid)?;
        }
        ensure!(node.source_position(own).await?.is_some_and(|stored| stored.to_string() == own));
    }
    ensure!(committed(&node, "t").await? == [1; 3]);
    Ok(node.close().await?)
}

#[tokio::test]
async fn an_opening_or_a_deletion_fences_the_writer_and_a_reader_does_not() -> Result<()> {
    ottla_tests::isolate!(Light);
    let node = ottla::open("memory:").await?;
    let mut first = node.open_source("s").await?;
    first.append(&all_numbered(1..=2, "t")).await?;
    ensure!(node.source_position("s").await? == Some(2.into()));
    first.append(&all_numbered(3..=3, "t")).await?;
    let mut second = node.open_source("s").await?;
    ensure!(second.position() == Some(&3.into()) && second.epoch() > first.epoch());
    refusal(first.append(&all_numbered(4..=9, "t")).await, ErrorKind::Fenced)?;
    refusal(first.advance(9).await, ErrorKind::Fenced)?;
    second.append(&all_numbered(4..=4, "t")).await?;

    let mut pairs = node.open_source("pairs").await?;
    pairs.set_note(vec![7; 8 << 10])?;
    pairs.advance(SourcePosition::pair(u64::MAX, 1)).await?;
    let listed = node.sources().await?;
    let listed: Vec<_> =
        listed.iter().map(|source| format!("{} {:?}", source.name, source.position)).collect();
    ensure!(listed == ["pairs Some(18446744073709551615:1)", "s Some(4)"], "{listed:?}");

    node.delete_source("s").await?;
    refusal(node.delete_source("s").await, ErrorKind::NotFound)?;
    ensure!(node.open_source("s").await?.position().is_none());
    refusal(second.append(&all_numbered(5..=5, "t")).await, ErrorKind::Fenced)?;
    check_committed(&node, "t", 1..=4).await?;
    Ok(node.close().await?)
}

#[tokio::test]
async fn a_refused_record_is_named_and_nothing_is_committed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let node = Options::new().set("kafka.auto_create_topics", "false").open("memory:").await?;
    node.create_topic("t", 1, &[("max.message.bytes", "1000")]).await?;
    node.create_topic("keyed", 1, &[("cleanup.policy", "compact")]).await?;
    let mut source = node.open_source("s").await?;
    let bad = |topic: &str, record: Record| SourceRecord::new(201, topic, record);
    for (record, kind) in [
        (bad("t", Record::new(vec![0; 2_000])), ErrorKind::Invalid),
        (bad("t", Record::new("late").with_timestamp(i64::MAX / 2)), ErrorKind::Invalid),
        (bad("t", Record::new("early").with_timestamp(-5)), ErrorKind::Invalid),
        (bad("t", Record::new("beyond").with_partition(1)), ErrorKind::NotFound),
        (bad("keyed", Record::new("no key")), ErrorKind::Invalid),
        (bad("missing", Record::new("lost")), ErrorKind::NotFound),
        (bad("no name", Record::new("lost")), ErrorKind::Invalid),
        (bad("__consumer_offsets", Record::new("internal")), ErrorKind::Invalid),
    ] {
        let mut records = all_numbered(1..=300, "t");
        records[200] = record;
        let error = refusal(source.append(&records).await, kind)?;
        ensure!(error.refused_record() == Some(200), "{error:?}");
        ensure!(node.source_position("s").await?.is_none());
    }
    ensure!(committed(&node, "t").await?.is_empty());
    ensure!(counts(&source.append(&all_numbered(1..=300, "t")).await?) == [300, 0]);
    check_committed(&node, "t", 1..=300).await?;
    Ok(node.close().await?)
}

#[tokio::test]
async fn lost_responses_and_cancelled_appends_store_each_record_once() -> Result<()> {
    ottla_tests::isolate!(Light);
    const PRODUCER_FENCED: i16 = 90;
    let node = ottla::open("memory:").await?;
    let mut source = node.open_source("s").await?;
    let mut last = 0;
    for api in ["Produce", "EndTxn"] {
        for fault in [Fault::drop_request(), Fault::drop_response(), Fault::error(PRODUCER_FENCED)]
        {
            node.inject(fault.on(api)).await?;
            let expected = source.position().cloned();
            let records = all_numbered(last + 1..=last + 3, "t");
            ensure!(counts(&source.append_if(expected.as_ref(), &records).await?) == [3, 0]);
            last += 3;
        }
        node.inject(Fault::delay(Duration::from_secs(1)).on(api)).await?;
        let records = all_numbered(last + 1..=last + 3, "t");
        ensure!(timeout(Duration::from_millis(300), source.append(&records)).await.is_err());
        node.clear_faults().await?;
        last += 3;
        ensure!(source.append(&records).await?.position == Some(last.into()));
    }
    check_committed(&node, "t", 1..=last).await?;
    Ok(node.close().await?)
}

/// Prints the rate, with `--nocapture`.
#[tokio::test]
#[ignore = "make test-long"]
async fn a_million_small_records_are_appended_in_batches() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    const RECORDS: u64 = 1_000_000;
    const BATCH: u64 = 10_000;
    let scratch = ottla_tests::Scratch::new("appends-rate")?;
    let server = ottla_tests::ottla::Ottla::start_new(&scratch).await?;
    let client = ottla::connect(&server.bootstrap()).await?;
    client.create_topic("t", 4, &[]).await?;
    let mut source = client.open_source("s").await?;
    let value = ottla::Bytes::from(vec![b'x'; 100]);
    let record = |number: u64| {
        SourceRecord::new(number, "t", Record::new(value.clone()).with_key(number.to_string()))
    };
    let began = Instant::now();
    for first in (0..RECORDS).step_by(BATCH as usize) {
        let records: Vec<_> = (first..first + BATCH).map(record).collect();
        ensure!(source.append(&records).await?.appended as u64 == BATCH);
    }
    report_rate(RECORDS as f64 / began.elapsed().as_secs_f64());
    ensure!(client.source_position("s").await? == Some((RECORDS - 1).into()));
    scratch.done();
    Ok(())
}

#[allow(clippy::print_stdout, reason = "the caller reads the figure")]
fn report_rate(records_per_second: f64) {
    println!("{records_per_second:.0} records a second");
}
