//! A real node with settings as people type them, and with a memory limit.

use std::fs;

use anyhow::{Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_env::Clock;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::{Scratch, topic};

const MIB: f64 = (1 << 20) as f64;

#[tokio::test]
async fn a_node_runs_with_a_file_from_windows_and_the_variables_of_an_env_file() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("typed-settings")?;
    let file = scratch.path().join("Settings.YML");
    let text = "\u{feff}node:\r\n  zone: 1.10\r\n  roles: [Broker, controller]\r\n\
                cache.bytes: 48Mi\r\nlog:\r\n  filter: WARNING\r\n";
    fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>())?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .flag("--config", &file.to_string_lossy())
        .env("OTTLA__KAFKA__NUM_PARTITIONS", "\"4\"\r")
        .env("OTTLA__CACHE__BYTES", "")
        .env("OTTLA_PRODUCE_LINGER", "1s");
    server.start().await?;
    server.until_logged(&["WARN", "OTTLA_PRODUCE_LINGER", "OTTLA__PRODUCE__LINGER"]).await?;
    let cache = server.scrape().await?.sum("ottla_memory_max_bytes", &[("owner", "cache")]);
    ensure!(cache == 48.0 * MIB, "{cache}");
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("new")));
    let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let metadata = client.call(version::METADATA, &request).await?;
    ensure!(metadata.brokers[0].rack.as_deref() == Some("1.10"), "{metadata:?}");
    let printed = server.succeed("config print").await?;
    ensure!(printed.contains("num_partitions = 4\n"), "{printed}");
    server.stop().await?;

    for (name, value, cause) in [
        ("OTTLA__KAFKA__LISTENERS", "SASL_SSL://127.0.0.1:0", "set tls.certificate_file"),
        ("OTTLA__KAFKA__ADVERTISE", "[::]:1", "a wildcard address"),
        ("OTTLA__LOG__FILTER", "level=info", "would silence all logs"),
    ] {
        server.set_env(name, value);
        let (checked, _, of_check) = server.run("config check").await?;
        let (started, of_start) = server.start_refused().await?;
        ensure!(checked.code() == Some(1) && of_check.contains(cause), "{of_check}");
        ensure!(started.code() == Some(1) && of_start.contains(cause), "{of_start}");
        server.set_env(name, "");
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_bounds_of_a_node_fit_one_gibibyte_and_large_requests_still_pass() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("memory-limit")?;
    let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__NODE__MEMORY_LIMIT", "1Gi");
    server.start().await?;
    server.until_logged(&["memory limit is 1GiB", "cache.bytes = 128MiB"]).await?;
    let scraped = server.scrape().await?;
    let of_jobs = scraped.sum("ottla_memory_max_bytes", &[("owner", "jobs")]);
    ensure!((128.0 * MIB..256.0 * MIB).contains(&of_jobs), "{of_jobs}");
    let bounds = scraped.sum("ottla_memory_max_bytes", &[]) - of_jobs;
    ensure!((600.0 * MIB..700.0 * MIB).contains(&bounds), "{bounds}");

    // Decoded, this request is larger than its whole budget.
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("absent")));
    let request = MetadataRequest::default().with_topics(Some(vec![wanted; 70_000]));
    let metadata =
        client.call(version::METADATA, &request.with_allow_auto_topic_creation(false)).await?;
    ensure!(!metadata.topics.is_empty());

    // This one is larger than half of its budget.
    topic::create(&server.bootstrap(), "large", 1).await?;
    let batch = topic::batch(&["x".repeat(1_000_000)], Clock::system().now().0, None)?;
    let mut request = topic::produce_request("large", 0, batch);
    let stored = request.topic_data[0].partition_data[0].clone();
    request.topic_data[0]
        .partition_data
        .extend((1..70).map(|absent| stored.clone().with_index(absent)));
    let produced = client.call(version::PRODUCE, &request).await?;
    let first = produced.responses[0].partition_responses.iter().find(|one| one.index == 0);
    ensure!(first.is_some_and(|first| first.error_code == 0), "{first:?}");
    ensure!(topic::read(&server.bootstrap(), "large", 0).await?.records.len() == 1);
    server.stop().await?;

    server.set_env("OTTLA__CACHE__BYTES", "2Gi");
    let (checked, _, error) = server.run("config check").await?;
    ensure!(
        checked.code() == Some(1) && error.contains("cache.bytes = 2GiB cannot fit"),
        "{error}"
    );
    server.start().await?;
    server.until_logged(&["WARN", "cache.bytes = 2GiB cannot fit"]).await?;
    server.stop().await?;
    scratch.done();
    Ok(())
}
