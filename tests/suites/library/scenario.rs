//! One scenario for every kind of instance, and the faults that tests can ask for.

use anyhow::{Context, Result};
use ottla::{
    Codec, ErrorKind, Fault, Options, Ottla, ProducerOptions, ReadOptions, Record, Start, Verdict,
};
use ottla_tests::{Scratch, http, topic};

use super::{POLL, read, send, take, values};

async fn topics_and_reads(instance: &Ottla) -> Result<()> {
    instance.create_topic("orders", 6, &[("retention.ms", "-1")]).await?;
    let again = instance.create_topic("orders", 6, &[]).await.expect_err("it must fail");
    assert_eq!(again.kind(), ErrorKind::AlreadyExists);
    let invalid = instance.create_topic("a b", 1, &[]).await.expect_err("it must fail");
    assert_eq!(invalid.kind(), ErrorKind::Invalid);
    let options = ProducerOptions::default().compression(Codec::Zstd);
    let mut producer = instance.producer_with(options).await?;
    let records = [
        Record::new("first").with_key("foobar").with_header("h", "1").with_timestamp(1_000),
        Record::new("").with_key("foobar").with_timestamp(2_000),
        Record::tombstone("foobar").with_timestamp(3_000),
    ];
    let positions = producer.send("orders", records.clone()).await?;
    // Java's murmur2 of the key is -790332482.
    let partition = (-790_332_482 & i32::MAX) % 6;
    assert_eq!((positions[2].partition, positions[2].offset), (partition, 2));
    for (start, first) in [(Start::Earliest, 0), (Start::Offset(1), 1), (Start::Time(2_500), 2)] {
        let options = ReadOptions::from(start).partition(partition);
        let mut reader = instance.reader("orders", options).await?;
        let found = take(3 - first, async || reader.poll(POLL).await).await?;
        for (stored, sent) in found.iter().zip(&records[first..]) {
            assert_eq!((&stored.value, &stored.headers), (&sent.value, &sent.headers));
        }
    }
    assert_eq!(instance.offsets("orders").await?[partition as usize].end, 3);
    instance.delete_topic("orders").await?;
    assert_eq!(
        instance.offsets("orders").await.expect_err("it must fail").kind(),
        ErrorKind::NotFound
    );
    Ok(())
}

async fn groups_and_transactions(instance: &Ottla) -> Result<()> {
    send(instance, "in", &["a", "b"]).await?;
    let mut consumer = instance.consumer("copier", &["in"], Start::Earliest).await?;
    let mut producer = instance.producer_with(ProducerOptions::transactional("copier")).await?;
    for (outcome, commits) in [("aborted", false), ("committed", true)] {
        assert_eq!(values(&take(2, async || consumer.poll(POLL).await).await?), ["a", "b"]);
        producer.send("out", [Record::new(outcome).with_partition(0)]).await?;
        producer.send_offsets(&mut consumer).await?;
        if commits {
            producer.commit().await?;
        } else {
            producer.abort().await?;
            consumer.rewind();
        }
    }
    consumer.close().await?;
    assert_eq!(read(instance, "out", 1).await?, ["committed"]);
    for next in ["c", "d"] {
        send(instance, "in", &[next]).await?;
        let mut consumer = instance.consumer("copier", &["in"], Start::Earliest).await?;
        assert_eq!(values(&take(1, async || consumer.poll(POLL).await).await?), [next]);
        consumer.commit().await?;
        consumer.close().await?;
    }
    instance.producer_with(ProducerOptions::transactional("copier")).await?;
    let fenced = producer.send("out", [Record::new("late")]).await.expect_err("it must fail");
    assert_eq!(fenced.kind(), ErrorKind::Fenced, "{fenced}");
    Ok(())
}

async fn queues(instance: &Ottla) -> Result<()> {
    instance.configure_group("workers", &[("share.auto.offset.reset", "earliest")]).await?;
    send(instance, "jobs", &["done", "again"]).await?;
    let mut worker = instance.share_consumer("workers", &["jobs"]).await?;
    let jobs = take(2, async || worker.poll(10, POLL).await).await?;
    let verdicts = [(jobs[0].position(), Verdict::Accept), (jobs[1].position(), Verdict::Release)];
    worker.acknowledge(verdicts).await?;
    let again = take(1, async || worker.poll(10, POLL).await).await?;
    assert_eq!((values(&again), again[0].delivery_count), (vec!["again".to_owned()], 2));
    Ok(worker.close().await?)
}

async fn play(instance: Ottla) -> Result<()> {
    topics_and_reads(&instance).await?;
    groups_and_transactions(&instance).await?;
    queues(&instance).await?;
    let mut producer = instance.producer().await?;
    instance.close().await?;
    let closed = producer.send("in", [Record::new("late")]).await.expect_err("it must fail");
    assert_eq!(closed.kind(), ErrorKind::Closed);
    Ok(())
}

#[tokio::test]
async fn the_scenario_passes_in_memory_in_a_directory_and_on_a_cluster() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("library")?;
    play(ottla::open("memory:").await?).await.context("in memory")?;
    let directory = scratch.path().join("topics").display().to_string();
    play(ottla::open(&directory).await?).await.context("in a directory")?;
    let reopened = ottla::open(&directory).await?;
    assert_eq!(read(&reopened, "in", 4).await?, ["a", "b", "c", "d"]);
    reopened.close().await?;
    let server = ottla_tests::ottla::Ottla::start_new(&scratch).await?;
    play(ottla::connect(&server.bootstrap()).await?).await.context("on a cluster")?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn injected_faults_reach_kafka_clients_and_a_restart_keeps_records_and_ports() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance =
        Options::new().serve_kafka().serve_registry().serve_rest().open("memory:").await?;
    let bootstrap = instance.bootstrap_servers().context("no port")?;
    instance.create_topic("t", 1, &[("retention.ms", "-1")]).await?;
    instance.inject(Fault::error(6).on("Produce").times(2)).await?;
    let request = topic::produce_request("t", 0, topic::batch(&["raw".to_owned()], 1, None)?);
    for code in [6, 6, 0] {
        assert_eq!(topic::produce_one(bootstrap, &request).await?.0, code);
    }
    let mut producer = instance.producer().await?;
    for fault in [Fault::drop_request(), Fault::drop_response(), Fault::delay(POLL)] {
        instance.inject(fault.on("Produce")).await?;
        producer.send("t", [Record::new("once")]).await?;
    }
    instance.drop_connections().await?;
    instance.restart().await?;
    producer.send("t", [Record::new("last")]).await?;
    assert_eq!(read(&instance, "t", 5).await?, ["raw", "once", "once", "once", "last"]);
    assert_eq!(topic::produce_one(bootstrap, &request).await?, (0, 5));
    for (url, path) in [(instance.registry_url(), "/subjects"), (instance.rest_url(), "/topics")] {
        let port = url.and_then(|url| url.rsplit(':').next()).context("no URL")?.parse()?;
        assert_eq!(http::get(port, path).await?.0, 200, "{path}");
    }
    Ok(instance.close().await?)
}
