//! F61, F62: a log that nobody reads, clients that fill it, and silent HTTP connections. Also tools that read a topic of
//! Kafka which does not exist here.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_env::delay;
use ottla_tests::edge::{Edge, OBJECT_VALUE_BYTES, TOPIC};
use ottla_tests::member::{self, Member};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, topic};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// More connections than [`OPEN_FILES`].
const IDLE: usize = 700;
const OPEN_FILES: u32 = 600;
/// Members that join, each a group of its own.
const JOINS: usize = 60;
/// Lines of one place in the code in ten seconds, at most.
const LINES_MAX: usize = 10;

async fn produce(client: &mut RawClient) -> Result<()> {
    let request =
        topic::produce_request(TOPIC, 0, topic::batch(&["a".repeat(OBJECT_VALUE_BYTES)], 1, None)?);
    let response = client.call(version::PRODUCE, &request).await?;
    ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
    Ok(())
}

#[tokio::test]
async fn f61_a_log_that_nobody_reads_holds_up_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("log-unread")?;
    let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__LOG__FILTER", "debug");
    let unread = server.start_unread().await?;
    let bootstrap = server.bootstrap();
    topic::create_in_class(&bootstrap, TOPIC, 1, "bulk").await?;
    let begin = Instant::now();
    // Every request writes lines at the debug level, until the pipe and the queue are full.
    while server.metric("ottla_log_lines_dropped_total").await?.is_none_or(|dropped| dropped == 0.0)
    {
        ensure!(begin.elapsed() < 3 * SOON, "no line was dropped");
        let serves = async {
            let mut client = RawClient::connect(&bootstrap).await?;
            for _ in 0..50 {
                produce(&mut client).await?;
            }
            anyhow::Ok(())
        };
        timeout(SOON, serves).await.context("the node is frozen")??;
    }
    let alive = timeout(SOON, http::get(server.admin_port(), "/livez")).await;
    ensure!(alive.context("/livez is frozen")??.0 == 200, "not alive");
    let status = server.terminate(SOON).await.context("it does not end")?;
    ensure!(status.success(), "{status}");
    drop(unread);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn f61_each_place_in_the_code_has_a_number_of_lines() -> Result<()> {
    ottla_tests::isolate!(Light);
    // With the default delay, the joins would stay below the limit of lines.
    let edge =
        Edge::start("log-rate", &[("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0s")]).await?;
    let mut client = RawClient::connect(&edge.bootstrap).await?;
    let begin = Instant::now();
    for number in 0..JOINS {
        let group: &'static str = Box::leak(format!("group-{number}").into_boxed_str());
        member::coordinator(&mut client, group).await?;
        Member::join(&mut client, group).await?;
    }
    let logged = || edge.server.output().matches("a member joins").count();
    let wait = Wait::new("the lines of the first joins", SOON);
    while logged() < LINES_MAX {
        wait.pause().await?;
    }
    let periods = begin.elapsed().as_secs() as usize / 10 + 2;
    let lines = logged();
    ensure!(lines <= LINES_MAX * periods, "{JOINS} joins made {lines} lines");
    edge.survived(64 << 20).await
}

#[tokio::test]
async fn f62_idle_connections_for_http_take_no_file_from_the_store() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("admin-idle")?;
    let mut server = Ottla::new(&scratch, "ottla")?.open_files_max(OPEN_FILES);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create_in_class(&bootstrap, TOPIC, 1, "bulk").await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    ottla_env::raise_open_files_limit();
    let mut idle = Vec::new();
    for _ in 0..IDLE {
        idle.push(TcpStream::connect(("127.0.0.1", server.admin_port())).await?);
    }
    for _ in 0..10 {
        produce(&mut client).await?;
        let alive = timeout(SOON, http::get(server.admin_port(), "/livez")).await;
        ensure!(alive.context("/livez does not answer")??.0 == 200, "not alive");
        delay(Duration::from_millis(100)).await;
    }
    let open = server.metric("process_open_fds").await?.context("no metric")?;
    ensure!(open < 200.0, "{open} files are open");
    let log = server.output();
    ensure!(!log.contains("EMFILE") && !log.contains("Too many open files"), "out of files");
    drop(idle);
    server.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_node_with_too_few_files_for_clients_warns() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("few-files")?;
    let mut server = Ottla::new(&scratch, "ottla")?.open_files_max(256);
    server.start().await?;
    server.stop().await?;
    let log = server.output();
    let warning = log.lines().find(|line| line.contains("may open only 256 files"));
    ensure!(warning.is_some_and(|line| line.contains("WARN")), "{log}");
    scratch.done();
    Ok(())
}

/// Such tools ask for the topic's metadata first, which creates a missing topic.
#[tokio::test]
async fn a_tool_that_reads_an_internal_topic_of_kafka_learns_that_there_is_none() -> Result<()> {
    ottla_tests::isolate!(Light);
    const UNKNOWN_TOPIC: i16 = 3;
    let scratch = Scratch::new("internal-topic")?;
    let server = Ottla::start_new(&scratch).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    for (name, error) in [("__transaction_state", UNKNOWN_TOPIC), ("orders", 0)] {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(true);
        let response = client.call(version::METADATA, &request).await?;
        ensure!(response.topics[0].error_code == error, "{response:?}");
    }
    scratch.done();
    Ok(())
}
