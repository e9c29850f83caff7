//! Holds keep the records of unexpired steps. A step that has lost some all the same is an error before its end.

use std::fs;

use ottla::StepOutputConfig;
use ottla_tests::process;
use ottla_tests::wait::Wait;
use tokio::process::Command;

use super::*;
use crate::job_status::until_job;

const COMPACTED: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "0"),
];

/// A server that merges and sweeps at once, so that a test need not wait for minutes.
async fn start_server(scratch: &Scratch) -> Result<(Server, Ottla, StepFactory)> {
    let server = Server::new(scratch, "ottla")?.objects_only("only objects are compacted");
    let settings = [
        ("OTTLA__MERGE__AGE", "0ms"),
        ("OTTLA__MERGE__INTERVAL", "100ms"),
        ("OTTLA__SWEEP__INTERVAL", "200ms"),
        ("OTTLA__SWEEP__CONDEMNED_DELAY", "500ms"),
        ("OTTLA__SWEEP__ORPHAN_AGE", "1s"),
    ];
    let mut server =
        settings.into_iter().fold(server, |server, (name, value)| server.env(name, value));
    server.start().await?;
    let ottla = ottla::connect(&server.bootstrap()).await?;
    let factory = StepFactory::new(&ottla);
    Ok((server, ottla, factory))
}

async fn until_start(ottla: &Ottla, topic: &str, start: i64) -> Result<()> {
    let wait = Wait::new("retention", SOON);
    while ottla.offsets(topic).await?[0].start < start {
        // Each command advances replicated time, which an idle cluster does every ten seconds.
        ottla.producer().await?.send("clock", numbered(0..1)).await?;
        wait.pause().await?;
    }
    Ok(())
}

async fn until_compacted(ottla: &Ottla, topic: &str, count: usize) -> Result<()> {
    let wait = Wait::new("key compaction", SOON);
    loop {
        let records = ottla.reader(topic, Start::Earliest).await?.poll(SOON).await?;
        if records.len() <= count {
            return Ok(());
        }
        ottla.producer().await?.send("clock", numbered(0..1)).await?;
        wait.pause().await?;
    }
}

/// Reads a step that must fail, and returns the records that were fed before.
async fn expect_loss(input: &StepInput, step: u64, reason: &str) -> Result<Vec<StoredRecord>> {
    let mut seen = SeenEvents::default();
    expect_error(input.read(step, &mut seen).await, ErrorKind::NotFound, reason)?;
    ensure!(seen.signals.is_empty(), "{seen:?}");
    Ok(seen.records)
}

#[tokio::test]
async fn retention_waits_for_an_expiry_a_deletion_or_the_bound() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-retention")?;
    let (_server, ottla, factory) = start_server(&scratch).await?;
    let mut producer = ottla.producer().await?;
    let mut inputs = Vec::new();
    for topic in ["expired", "deleted", "bounded"] {
        ottla.create_topic(topic, 1, &[]).await?;
        let input = factory.input(topic, StepInputConfig::new([topic])).await?;
        for step in 0..2 {
            producer.send(topic, numbered(step..step + 1)).await?;
            input.commit(step.into()).await?;
        }
        ottla.configure_topic(topic, &[("retention.ms", "1")]).await?;
        inputs.push(input);
    }
    ottla.configure_topic("bounded", &[("ottla.retention.hold.max.ms", "1")]).await?;
    until_start(&ottla, "bounded", 2).await?;
    expect_loss(&inputs[2], 0, "retention after ottla.retention.hold.max.ms").await?;
    for input in &inputs[..2] {
        ensure!(numbers(&replay(input, 0).await?) == [0]);
    }

    inputs[0].expire(1).await?;
    factory.delete("deleted").await?;
    until_start(&ottla, "expired", 1).await?;
    until_start(&ottla, "deleted", 2).await?;
    ensure!(numbers(&replay(&inputs[0], 1).await?) == [1]);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn old_records_wait_for_the_bound_from_their_arrival_through_a_restart() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-old-records")?;
    let (mut server, ottla, factory) = start_server(&scratch).await?;
    let old = || numbered(0..2).into_iter().map(|record| record.with_timestamp(1_000));
    for topic in [TOPIC, "unheld"] {
        ottla.create_topic(topic, 1, &[("retention.ms", "1")]).await?;
    }
    let input = factory.input(NAME, config()).await?;
    for round in 1..=2 {
        for topic in [TOPIC, "unheld"] {
            ottla.producer().await?.send(topic, old()).await?;
        }
        until_start(&ottla, "unheld", 2 * round).await?;
        server.stop().await?;
        server.start().await?;
    }
    ensure!(numbers(&next_step(&input).await?) == [0, 1, 0, 1]);
    ottla.configure_topic(TOPIC, &[("ottla.retention.hold.max.ms", "500")]).await?;
    until_start(&ottla, TOPIC, 4).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn key_compaction_waits_up_to_the_bound_and_then_the_step_is_an_error() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-compaction")?;
    let (server, ottla, factory) = start_server(&scratch).await?;
    let keyed = |key: &'static str, value: &'static str| Record::new(value).with_key(key);
    let mut producer = ottla.producer().await?;

    // The step begins in a compacted part, which has gaps.
    ottla.create_topic(TOPIC, 1, &COMPACTED).await?;
    producer.send(TOPIC, [keyed("a", "0"), keyed("b", "1"), keyed("b", "2")]).await?;
    until_compacted(&ottla, TOPIC, 2).await?;
    let input = factory.input(NAME, config()).await?;
    producer.send(TOPIC, [keyed("b", "3"), Record::tombstone("a")]).await?;
    producer.send(TOPIC, [keyed("b", "4")]).await?;
    let recorded = next_step(&input).await?;
    ensure!(numbers(&recorded) == [0, 2, 3, 4] && recorded.len() == 5, "{recorded:?}");

    ottla.create_topic("unheld", 1, &COMPACTED).await?;
    producer.send("unheld", [keyed("a", "0"), keyed("a", "1")]).await?;
    until_compacted(&ottla, "unheld", 1).await?;
    let (status, _, errors) = server.run_beside(&format!("topic purge {TOPIC}")).await?;
    ensure!(!status.success() && errors.contains("engine holds topic events"), "{errors}");
    ensure!(replay(&input, 0).await? == recorded);

    ottla.configure_topic(TOPIC, &[("ottla.retention.hold.max.ms", "0")]).await?;
    until_compacted(&ottla, TOPIC, 4).await?;
    ensure!(expect_loss(&input, 0, "have changed").await?.is_empty());
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn trimmed_records_are_an_error_after_a_true_beginning_of_the_step() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-trim")?;
    let (server, ottla, factory) = start_server(&scratch).await?;
    ottla.create_topic(TOPIC, 2, &[]).await?;
    let of_partition_1 =
        |values| numbered(values).into_iter().map(|record| record.with_partition(1));
    let input = factory.input(NAME, config()).await?;
    send(&ottla, numbered(0..2).into_iter().chain(of_partition_1(2..4)).collect()).await?;
    let recorded = next_step(&input).await?;
    ensure!(numbers(&recorded) == [0, 1, 2, 3]);
    let trim = format!("topic trim {TOPIC} --partition 1 --yes --before-offset");
    server.ask_as_client(&format!("{trim} 1")).await?;
    let reason =
        "step 0 cannot be replayed: offsets 0 to 1 of topic events, partition 1 were deleted";
    ensure!(expect_loss(&input, 0, reason).await? == recorded[..2]);

    // Records that no step has had are skipped only on request.
    send(&ottla, of_partition_1(4..7).collect()).await?;
    server.ask_as_client(&format!("{trim} 4")).await?;
    let input = factory.input(NAME, config()).await?;
    expect_loss(&input, 1, "offsets 2 to 3 were deleted before a step had them").await?;
    let input = factory.input(NAME, config().skip_deleted()).await?;
    ensure!(numbers(&next_step(&input).await?) == [6]);
    send(&ottla, of_partition_1(7..10).collect()).await?;
    let has_lag_and_loss = |job: &serde_json::Value| {
        job["progress"]["lag"] == 3 && job["losses"]["unacknowledgedLost"] == 2
    };
    until_job(&server, "step-input", has_lag_and_loss).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_doctor_reports_an_input_until_its_steps_with_deleted_records_expire() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-doctor")?;
    // An observation takes ten seconds with the default.
    let mut server = Server::new(&scratch, "ottla")?.env("OTTLA__MONITORING__INTERVAL", "500ms");
    server.start().await?;
    let until_reported = async |is_expected: bool| {
        let wait = Wait::new("the finding", SOON);
        loop {
            let (_, report, errors) = server.run_beside("doctor -o json").await?;
            if report.contains("items")
                && report.contains("from offset 0, and that begins at 1") == is_expected
            {
                return anyhow::Ok(());
            }
            wait.pause().await.map_err(|late| late.context(report + &errors))?;
        }
    };
    let ottla = ottla::connect(&server.bootstrap()).await?;
    ottla.create_topic(TOPIC, 1, &[]).await?;
    let input = StepFactory::new(&ottla).input(NAME, config()).await?;
    send(&ottla, numbered(0..2)).await?;
    next_step(&input).await?;
    server
        .ask_as_client(&format!("topic trim {TOPIC} --partition 0 --yes --before-offset 1"))
        .await?;
    until_reported(true).await?;
    input.expire(1).await?;
    until_reported(false).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_restore_keeps_a_durable_step_and_an_input_is_opened_again() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-restore")?;
    let mut server = Server::start_new(&scratch).await?;
    let ottla = ottla::connect(&server.bootstrap()).await?;
    let factory = StepFactory::new(&ottla);
    send(&ottla, numbered(0..3)).await?;
    let input = factory.input(NAME, config()).await?;
    let mut output = factory.output("output", StepOutputConfig::new("results")).await?;
    output.start_step(0)?;
    output.write(numbered(0..1)).await?;
    output.flush().await?;
    let recorded = next_step(&input).await?;
    server.kill().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore --yes --without-missing").await?;
    server.start().await?;

    expect_error(input.commit(1).await, ErrorKind::Conflict, "the cluster was restored")?;
    let input = factory.input(NAME, config()).await?;
    ensure!(input.steps() == (0..1) && replay(&input, 0).await? == recorded);
    output.write(numbered(1..2)).await?;
    ensure!(numbers(&committed(&ottla, "results").await?) == [0, 1]);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn endpoints_notice_that_the_cluster_has_returned_to_an_earlier_state() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-rollback")?;
    let mut server = Server::start_new(&scratch).await?;
    let ottla = ottla::connect(&server.bootstrap()).await?;
    let factory = StepFactory::new(&ottla);
    let mut output = factory.output("output", StepOutputConfig::new(TOPIC)).await?;
    let input = factory.input(NAME, config()).await?;
    let committing = factory.input("committing", config()).await?;
    let empty = factory.input("empty", config()).await?;
    let earlier = scratch.path().join("earlier");
    server.stop().await?;
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(server.data()).arg(&earlier);
    process::run(copy, SOON).await?;
    server.start().await?;
    empty.commit(0).await?;
    output.start_step(0)?;
    output.write(numbered(0..2)).await?;
    input.commit(0).await?;
    committing.commit(0).await?;
    server.kill().await?;
    fs::remove_dir_all(server.data())?;
    fs::rename(&earlier, server.data())?;
    server.start().await?;

    // Other records have the offsets of the step now.
    send(&ottla, numbered(7..10)).await?;
    for stale in [&input, &empty] {
        let mut seen = SeenEvents::default();
        expect_error(stale.read(0, &mut seen).await, ErrorKind::Conflict, "was restored")?;
        ensure!(seen.records.is_empty() && seen.signals.is_empty() && stale.steps().is_empty());
    }
    expect_error(committing.commit(0).await, ErrorKind::Conflict, "was restored")?;
    expect_error(input.commit(1).await, ErrorKind::Conflict, "the cluster was restored")?;
    expect_error(output.write(numbered(2..3)).await, ErrorKind::Conflict, "was restored")?;
    let input = factory.input(NAME, config()).await?;
    expect_error(input.read(1, &mut Vec::new()).await, ErrorKind::Invalid, "a restore")?;
    ensure!(numbers(&committed(&ottla, TOPIC).await?) == [7, 8, 9]);
    scratch.done();
    Ok(())
}
