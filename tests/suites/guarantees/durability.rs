//! The table "Durability": each test writes all of its rows, and injects the fault of one column.

use std::fs;

use anyhow::{Result, ensure};
use ottla::{
    Ottla, ProducerOptions, Record, SourceRecord, Start, StepFactory, StepInputConfig,
    StepOutputConfig, StoredRecord, Verdict,
};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla as Server;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, committed, topic};

use super::{POLL, poll_until, send, values};

/// The write classes. Each is also the name of a topic.
const CLASSES: [&str; 3] = ["bulk", "standard", "low-latency"];
const ACKS: [i16; 3] = [0, 1, -1];
/// These topics have the class `bulk`, which protects their plain records and nothing else.
const JOBS: &str = "jobs";
const TRANSACTED: &str = "transacted";
const APPENDED: &str = "appended";
const STEPPED: &str = "stepped";
const GROUP: &str = "billing";
const SHARE_GROUP: &str = "workers";
const SOURCE: &str = "importer";
/// The values that the rounds of a test write.
const ROUNDS: [&str; 2] = ["early", "late"];
const ARCHIVE_INTERVAL: &str = "OTTLA__CONTROLLER__ARCHIVE_INTERVAL";

async fn create_topics(bootstrap: &str) -> Result<()> {
    for class in CLASSES {
        topic::create_in_class(bootstrap, class, 1, class).await?;
    }
    for name in [JOBS, TRANSACTED, APPENDED, STEPPED] {
        topic::create_in_class(bootstrap, name, 1, "bulk").await?;
    }
    let instance = ottla::connect(bootstrap).await?;
    instance.configure_group(SHARE_GROUP, &[("share.auto.offset.reset", "earliest")]).await?;
    Ok(instance.close().await?)
}

/// Writes one record of each class with each `acks`. For `acks=0`, it waits until consumers can see the record.
async fn write_records(bootstrap: &str, value: &str) -> Result<()> {
    let mut client = RawClient::connect(bootstrap).await?;
    for class in CLASSES {
        for acks in ACKS {
            let batch = topic::batch(&[format!("{value} {acks}")], 1_000, None)?;
            let request = topic::produce_request(class, 0, batch).with_acks(acks);
            if acks != 0 {
                let response = client.call(version::PRODUCE, &request).await?;
                ensure!(
                    response.responses[0].partition_responses[0].error_code == 0,
                    "{response:?}"
                );
                continue;
            }
            let before = topic::end(&mut client, class, 0).await?;
            client.send_unanswered(version::PRODUCE, &request).await?;
            let wait = Wait::new("a record without an acknowledgement", SOON);
            while topic::end(&mut client, class, 0).await? == before {
                wait.pause().await?;
            }
        }
    }
    Ok(())
}

/// Consumes a new record in both kinds of group.
async fn consume(instance: &Ottla, value: &str) -> Result<()> {
    send(instance, JOBS, value).await?;
    let mut consumer = instance.consumer(GROUP, &[JOBS], Start::Earliest).await?;
    poll_until(value, async || consumer.poll(POLL).await).await?;
    consumer.commit().await?;
    consumer.close().await?;
    let mut worker = instance.share_consumer(SHARE_GROUP, &[JOBS]).await?;
    let jobs = poll_until(value, async || worker.poll(10, POLL).await).await?;
    worker.acknowledge(jobs.iter().map(|job| (job.position(), Verdict::Accept))).await?;
    Ok(worker.close().await?)
}

/// Records a step with the round's job, and writes its output. It waits for neither `durable` nor a flush.
async fn run_step(instance: &Ottla, round: usize) -> Result<()> {
    let factory = StepFactory::new(instance);
    factory.input("input", StepInputConfig::new([JOBS])).await?.commit(round as u64).await?;
    let mut output = factory.output("output", StepOutputConfig::new(STEPPED)).await?;
    output.start_step(round as u64)?;
    output.write([Record::new(ROUNDS[round])]).await?;
    Ok(())
}

/// Changes every row of the table once.
async fn write_round(bootstrap: &str, round: usize) -> Result<()> {
    let value = ROUNDS[round];
    let instance = ottla::connect(bootstrap).await?;
    consume(&instance, value).await?;
    run_step(&instance, round).await?;
    let mut producer = instance.producer_with(ProducerOptions::transactional("shop")).await?;
    producer.send(TRANSACTED, [Record::new(value)]).await?;
    producer.commit().await?;
    let appended = SourceRecord::new(round as u64, APPENDED, Record::new(value));
    instance.open_source(SOURCE).await?.append(&[appended]).await?;
    instance.close().await?;
    write_records(bootstrap, value).await
}

async fn check_records(bootstrap: &str, class: &str, kept: usize) -> Result<()> {
    let content = topic::read(bootstrap, class, 0).await?;
    let found: Vec<String> = content.records.into_iter().map(|(_, _, value)| value).collect();
    let rounds = ROUNDS[..kept].iter();
    let expected = rounds.flat_map(|value| ACKS.map(|acks| format!("{value} {acks}")));
    assert_eq!(found, Vec::from_iter(expected), "{class}");
    Ok(())
}

/// Checks that the cluster has `bulk` records of all `written` rounds, and everything else of the first `kept` ones.
async fn check(bootstrap: &str, written: usize, kept: usize) -> Result<()> {
    for class in CLASSES {
        check_records(bootstrap, class, if class == "bulk" { written } else { kept }).await?;
    }
    for name in [TRANSACTED, APPENDED, STEPPED] {
        assert_eq!(committed::read(bootstrap, name, 1).await?, [&ROUNDS[..kept]], "{name}");
    }
    let instance = ottla::connect(bootstrap).await?;
    assert_eq!(instance.source_position(SOURCE).await?, Some((kept as u64 - 1).into()));
    let input = StepFactory::new(&instance).input("input", StepInputConfig::new([JOBS])).await?;
    assert_eq!(input.steps(), 0..kept as u64);
    let mut replayed: Vec<StoredRecord> = Vec::new();
    input.read(0, &mut replayed).await?;
    assert_eq!(values(&replayed), ROUNDS[..1]);

    send(&instance, JOBS, "new").await?;
    let expected = [&ROUNDS[kept..written], &["new"]].concat();
    let mut consumer = instance.consumer(GROUP, &[JOBS], Start::Earliest).await?;
    assert_eq!(values(&poll_until("new", async || consumer.poll(POLL).await).await?), expected);
    let mut worker = instance.share_consumer(SHARE_GROUP, &[JOBS]).await?;
    assert_eq!(values(&poll_until("new", async || worker.poll(10, POLL).await).await?), expected);
    Ok(instance.close().await?)
}

/// Three controllers and a broker, after one round in which both routes were used.
async fn written_cluster(scratch: &Scratch) -> Result<Cluster> {
    let cluster = Cluster::start_new(scratch, &["a"]).await?;
    create_topics(&cluster.bootstrap()).await?;
    write_round(&cluster.bootstrap(), 0).await?;
    let metrics = cluster.brokers[0].scrape().await?;
    for route in ["inline", "object"] {
        ensure!(metrics.sum("ottla_produce_route_bytes_total", &[("route", route)]) > 0.0, route);
    }
    Ok(cluster)
}

#[tokio::test]
async fn a_lost_broker_loses_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("guarantees-broker")?;
    let mut cluster = written_cluster(&scratch).await?;
    cluster.brokers[0].kill().await?;
    ensure!(!cluster.brokers[0].data().exists(), "the next process must inherit nothing");
    cluster.start().await?;
    check(&cluster.bootstrap(), 1, 1).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_lost_minority_loses_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("guarantees-minority")?;
    let mut cluster = written_cluster(&scratch).await?;
    let leader = cluster.kill_leader().await?;
    fs::remove_dir_all(cluster.controllers[leader].data())?;
    // The broker's caches must not answer in place of the other controllers.
    cluster.brokers[0].kill().await?;
    cluster.leader().await?;
    cluster.brokers[0].start().await?;
    check(&cluster.bootstrap(), 1, 1).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_restore_keeps_archive_and_objects() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("guarantees-restore")?;
    // Without a compactor and an archive, the second round stays as it is in the second after its acknowledgement.
    let mut server = Server::new(&scratch, "ottla")?.flag("--roles", "controller,broker");
    server.start().await?;
    let bootstrap = server.bootstrap();
    create_topics(&bootstrap).await?;
    write_round(&bootstrap, 0).await?;
    server.stop().await?;
    server.set_env(ARCHIVE_INTERVAL, "0ms");
    server.start().await?;
    write_round(&bootstrap, 1).await?;

    server.kill().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    server.remove_env(ARCHIVE_INTERVAL);
    server.succeed("controller restore").await?;
    server.start().await?;
    check(&bootstrap, 2, 1).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_broker_dies_with_unacknowledged_records() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("guarantees-acks-0")?;
    let mut server = Server::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, JOBS, 1).await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    server.process()?.signal("STOP").await?;
    let batch = topic::batch(&["lost".to_owned()], 1_000, None)?;
    let request = topic::produce_request(JOBS, 0, batch).with_acks(0);
    client.send_unanswered(version::PRODUCE, &request).await?;
    server.kill().await?;
    server.start().await?;
    assert_eq!(topic::read(&bootstrap, JOBS, 0).await?.end, 0);
    scratch.done();
    Ok(())
}
