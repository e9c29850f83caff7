//! Merges of more extents than a plan has, beside an object that the store refuses, and of records that expire.
//! Merges that are behind get assistants, and slow the producers.

use ottla_env::Clock;
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::versitygw::Versitygw;

use super::*;

/// More than a pass needs.
const OBJECTS: i64 = 40;

/// Writes an object for each timestamp, with a record for each partition. The merge is paused meanwhile.
async fn write(
    server: &Ottla,
    partitions: i32,
    timestamps: impl Iterator<Item = i64>,
) -> Result<()> {
    server.succeed("merge pause").await?;
    // A request can wait for merges.
    let patience = 4 * SOON;
    let mut client = RawClient::connect(&server.bootstrap()).await?.with_response_timeout(patience);
    for (offset, timestamp) in timestamps.enumerate() {
        let batch = topic::batch(&[offset.to_string()], timestamp, None)?;
        let mut request =
            topic::produce_request(TOPIC, 0, batch).with_timeout_ms(patience.as_millis() as i32);
        let data = &mut request.topic_data[0].partition_data;
        *data = (0..partitions).map(|index| data[0].clone().with_index(index)).collect();
        let response = client.call(version::PRODUCE, &request).await?;
        ensure!(response.responses[0].partition_responses.iter().all(|one| one.error_code == 0));
    }
    Ok(())
}

/// Resumes the merge, and waits until this many extents are left at most.
async fn merge_to(server: &Ottla, extents: i32) -> Result<()> {
    server.succeed("merge resume").await?;
    let wait = Wait::new("merged extents", 3 * SOON);
    loop {
        let metrics = server.scrape().await?;
        let left = metrics.sum("ottla_state_entries", &[("kind", "extent")]);
        if metrics.sum("ottla_merge_bytes_total", &[]) > 0.0 && left <= f64::from(extents) {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("{left} are left"))?;
    }
}

#[tokio::test]
async fn many_partitions_are_merged_around_an_object_that_the_store_refuses() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw");
    const WIDE: i32 = 4_000;
    let scratch = Scratch::new("objects-wide")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), SEED).await?;
    let mut server = hasty(&scratch)?.on_s3_at(&proxy.endpoint());
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, WIDE).await?;
    write(&server, WIDE, (0..OBJECTS).map(|_| Clock::system().now().0)).await?;
    let listed = server.succeed("merge plan").await?;
    let oldest = listed.lines().nth(1).and_then(|line| line.split(' ').next());
    proxy.deny_object(Some(oldest.context("no plan")?));

    // The refused extent and one more for each partition. An output or a range can end within a partition.
    merge_to(&server, 2 * WIDE + 10).await?;
    ensure!(server.scrape().await?.sum("ottla_merge_skipped_objects", &[]) == 1.0);
    server.until_logged(&["merges skip an object"]).await?;
    proxy.deny_object(None);
    server.kill().await?;
    server.start().await?;
    server.succeed("fsck --deep").await?;
    for partition in (0..WIDE).step_by(129) {
        let records = topic::read(&server.bootstrap(), TOPIC, partition).await?.records;
        let values = records.into_iter().map(|(offset, _, value)| (offset, value));
        ensure!(
            values.eq((0..OBJECTS).map(|offset| (offset, offset.to_string()))),
            "partition {partition}"
        );
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn merged_records_expire_without_those_of_later_segments() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("objects-segments")?;
    let mut server = hasty(&scratch)?.objects_only("each request needs an object");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create_with(&bootstrap, TOPIC, 1, &[("segment.ms", "600000")]).await?;
    let now = Clock::system().now().0;
    write(&server, 1, (0..OBJECTS).map(|offset| if offset < 10 { now } else { now + 1_800_000 }))
        .await?;
    merge_to(&server, 2).await?;
    topic::set_config(&bootstrap, Some(TOPIC), "retention.ms", "1000").await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    let wait = Wait::new("the expiry of the first segment", SOON);
    while log_start(&mut client, TOPIC, 0).await? != 10 {
        wait.pause().await?;
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_second_compactor_merges_beside_a_busy_one() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw");
    const WIDE: i32 = 4_000;
    let scratch = Scratch::new("objects-parallel")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), SEED).await?;
    let cluster = Cluster::with_nodes(&scratch, 1, &["a", "b"], |_, node| {
        Ok(node.on_s3_at(&proxy.endpoint()))
    })?;
    let mut cluster =
        cluster.env("OTTLA__MERGE__AGE", "0ms").env("OTTLA__MERGE__INTERVAL", "100ms");
    cluster.start().await?;
    let server = &cluster.brokers[0];
    topic::create(&server.bootstrap(), TOPIC, WIDE).await?;
    write(server, WIDE, (0..OBJECTS).map(|_| Clock::system().now().0)).await?;
    proxy.set(ProxyFaults { latency: Duration::from_millis(300), ..ProxyFaults::default() });
    server.succeed("merge resume").await?;
    let wait = Wait::new("an output of each compactor", 2 * SOON);
    for compactor in &cluster.brokers {
        while compactor.scrape().await?.sum("ottla_merge_bytes_total", &[]) == 0.0 {
            wait.pause().await?;
        }
    }
    proxy.set(ProxyFaults::default());
    ensure!(server.succeed("object list").await?.contains("job101-"));
    server.succeed("fsck --deep").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn producers_wait_for_merges_before_the_state_outgrows_its_memory() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    const WIDE: i32 = 8_000;
    let scratch = Scratch::new("objects-pressure")?;
    let mut server = hasty(&scratch)?
        .objects_only("each request needs an object")
        .env("OTTLA__NODE__MEMORY_LIMIT", "80MiB");
    server.start().await?;
    topic::create(&server.bootstrap(), TOPIC, WIDE).await?;
    let is_full = std::cell::Cell::new(false);
    let times = std::iter::from_fn(|| (!is_full.get()).then(|| Clock::system().now().0));
    let operator = async {
        let wait = Wait::new("the limit of the state", 4 * SOON);
        while server.scrape().await?.sum("ottla_state_usage_ratio", &[]) < 1.0 {
            wait.pause().await?;
        }
        let extents = async || {
            anyhow::Ok(server.scrape().await?.sum("ottla_state_entries", &[("kind", "extent")]))
        };
        let before = extents().await?;
        delay(Duration::from_secs(4)).await;
        ensure!(extents().await? <= before + f64::from(WIDE), "more than the commit in flight");
        while server.scrape().await?.sum("ottla_merge_backlog_bytes", &[]) == 0.0 {
            wait.pause().await?;
        }
        server.until_logged(&["slowing producers"]).await?;
        is_full.set(true);
        server.succeed("merge resume").await
    };
    tokio::try_join!(write(&server, WIDE, times), operator)?;
    scratch.done();
    Ok(())
}
