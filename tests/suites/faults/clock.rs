//! F18 and F70: clocks that jump, clocks that were wrong when the cluster began, and a process that is
//! frozen.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla::{Node, NodeEnvironment, NodeOptions};
use ottla_config::Sources;
use ottla_env::{Clock, delay};
use ottla_model::TimestampMs;
use ottla_tests::clients::{CALM, Clients, IDEMPOTENT_PRODUCERS};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::real_clients::{GROUP, MEMBERS};
use ottla_tests::wait::{SOON, Wait, within};
use ottla_tests::{Scratch, ports, short_or, topic};
use tokio::time::Instant;

use super::node::FaultyNode;
use super::round::Round;
use super::seconds;

/// The error of a clock.
const YEARS_MS: i64 = 70 * 365 * 86_400_000;
/// Time between the stamp of a record and the test's reading of the clock, with a margin.
const CLOSE_MS: i64 = 600_000;
/// The topic with log-append time.
const STAMPED: &str = "stamped";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f18_nothing_expires_when_the_clock_jumps() -> Result<()> {
    ottla_tests::isolate!(Light);
    const HOUR_MS: i64 = 3_600_000;
    let round = Round::start("f18-clock").await?;
    let expiring = wait_for_clients(&round.node).await?;
    let (begin, time) = (Instant::now(), round.node.replicated_time()?);
    for jump in [HOUR_MS, -2 * HOUR_MS, HOUR_MS] {
        round.node.clock().advance(jump);
        delay(CALM).await;
        round.clients.until_caught_up().await?;
    }
    let moved_ms = round.node.replicated_time()?.0 - time.0;
    let lived_ms = begin.elapsed().as_millis() as i64;
    ensure!(
        (0..=2 * lived_ms + 2_000).contains(&moved_ms),
        "replicated time moved {moved_ms} ms in {lived_ms} ms"
    );
    let fenced = round.node.metric("ottla_produce_batches_total", "fenced")?;
    ensure!(fenced == 0.0, "a session ended");
    let now = ExpiringState::of(&round.node)?;
    ensure!(now == expiring, "before: {expiring:?}, after: {now:?}");
    round.finish().await?.close().await
}

/// State that could expire: producers, and members of the group. An expired member would cause a
/// new generation.
#[derive(Debug, PartialEq)]
struct ExpiringState {
    producers: usize,
    generation: i32,
    members: Vec<String>,
}

impl ExpiringState {
    fn of(node: &FaultyNode) -> Result<Self> {
        let producers = node.metric("ottla_state_entries", "producer")? as usize;
        let (generation, members) = node.group(GROUP)?;
        Ok(Self { producers, generation, members })
    }
}

/// Waits until every producer has written and every member is in the group.
async fn wait_for_clients(node: &FaultyNode) -> Result<ExpiringState> {
    let begin = Instant::now();
    loop {
        let found = ExpiringState::of(node)?;
        if found.producers == IDEMPOTENT_PRODUCERS && found.members.len() == MEMBERS {
            return Ok(found);
        }
        ensure!(begin.elapsed() < SOON, "the clients are not there: {found:?}");
        delay(CALM / 10).await;
    }
}

/// Freezes the binary for longer than its session.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f18_nothing_expires_when_the_process_is_frozen() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("f18-frozen")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let clients = Clients::start(&server.bootstrap()).await?;
    server.process()?.signal("STOP").await?;
    delay(short_or(seconds(11), seconds(60))).await;
    server.process()?.signal("CONT").await?;
    server.until_logged(&["this controller stalled"]).await?;
    clients.until_caught_up().await?;
    clients.finish(&scratch).await?;
    let said = server.output();
    ensure!(!said.contains("session is over") && !said.contains("fenced"), "{said}");
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// A cluster whose clock was 70 years ahead until it was corrected. It continues in that century
/// and names the setting that ends it. With that setting it stamps the right time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f70_a_cluster_that_began_with_a_wrong_clock_is_set_right_by_a_setting() -> Result<()> {
    ottla_tests::isolate!(Light);
    const SETTING: &str = "controller.accept_clock_step_at = ";
    let scratch = Scratch::new("f18-century")?;
    let mut server = Ottla::new(&scratch, "ottla")?;
    let wrong = Clock::movable();
    wrong.advance(YEARS_MS);
    let (node, bootstrap) = node_in(server.data(), wrong).await?;
    create_stamped(&bootstrap).await?;
    ensure!(is_close(stamp(&bootstrap).await?, YEARS_MS), "the clock is wrong");
    within("the stop of the node", SOON, node.stop()).await?;

    server.start().await?;
    ensure!(is_close(stamp(&server.bootstrap()).await?, YEARS_MS), "nobody accepted a step");
    let begin = Instant::now();
    while !server.output().contains(SETTING) {
        ensure!(begin.elapsed() < SOON, "the setting is not named:\n{}", server.output());
        delay(CALM / 10).await;
    }
    let output = server.output();
    let behind = output.rsplit(SETTING).next().context("no setting")?;
    let seconds: String = behind.chars().take_while(char::is_ascii_digit).collect();
    server.stop().await?;

    let mut server = server.env("OTTLA__CONTROLLER__ACCEPT_CLOCK_STEP_AT", &seconds);
    server.start().await?;
    ensure!(is_close(stamp(&server.bootstrap()).await?, 0), "time was not stepped");
    // Another start with the same setting steps by its downtime at most.
    server.kill().await?;
    server.start().await?;
    ensure!(is_close(stamp(&server.bootstrap()).await?, 0), "the step was not kept");
    let content = topic::read(&server.bootstrap(), STAMPED, 0).await?;
    let stamps = max_timestamps(&content.bytes);
    let ahead = stamps.iter().map(|stamp| !is_close(*stamp, 0));
    ensure!(ahead.eq([true, true, false, false]), "{stamps:?}");
    let output = server.output();
    let mut offsets = Vec::new();
    for step in output.lines().filter(|line| line.contains("time was stepped")) {
        let (_, offset) = step.rsplit_once("offset_ms=").context("a step without an offset")?;
        offsets.push(offset.trim().parse::<i64>()?);
    }
    let are_right = offsets.iter().all(|offset| (offset + YEARS_MS).abs() < CLOSE_MS);
    ensure!(matches!(offsets.len(), 1 | 2) && are_right, "steps to {offsets:?}:\n{output}");
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// The clock was a week behind, and the operator accepts the step to the right time. The records are seconds
/// old, although their timestamps are older than their retention afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f70_a_step_forward_expires_no_fresh_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    // Below level 8 only the leader that steps remembers it.
    Box::pin(step_forward("7", &["after-the-step"])).await?;
    Box::pin(step_forward("8", &["after-the-step", "after-a-restart"])).await
}

async fn step_forward(level: &str, starts: &[&str]) -> Result<()> {
    let scratch = Scratch::new(&format!("f70-forward-{level}"))?;
    let server = Ottla::new(&scratch, "ottla")?;
    let wrong = Clock::movable();
    wrong.advance(-7 * 86_400_000);
    let (node, bootstrap) = node_at_level(server.data(), wrong, Some(level)).await?;
    let configs = [("message.timestamp.type", "LogAppendTime"), ("retention.ms", "3600000")];
    topic::create_with(&bootstrap, STAMPED, 1, &configs).await?;
    stamp(&bootstrap).await?;
    within("the stop of the node", SOON, node.stop()).await?;

    let now = (Clock::system().now().0 / 1_000).to_string();
    let mut server = server.env("OTTLA__CONTROLLER__ACCEPT_CLOCK_STEP_AT", &now);
    for witness in starts {
        server.start().await?;
        until_retention_ran(&server.bootstrap(), witness).await?;
        let mut client = RawClient::connect(&server.bootstrap()).await?;
        ensure!(topic::log_start(&mut client, STAMPED, 0).await? == 0, "it expired {witness}");
        ensure!(is_close(stamp(&server.bootstrap()).await?, 0), "time was not stepped");
        server.kill().await?;
    }
    scratch.done();
    Ok(())
}

/// The cluster began with a clock far ahead, so its time stays there. Producers have the right time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f70_a_clock_that_is_set_back_expires_no_fresh_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("f70-back")?;
    let mut server = Ottla::new(&scratch, "ottla")?;
    let wrong = Clock::movable();
    wrong.advance(YEARS_MS);
    let (node, bootstrap) = node_at_level(server.data(), wrong, Some("7")).await?;
    topic::create_with(&bootstrap, "fresh", 1, &[("retention.ms", "3600000")]).await?;
    within("the stop of the node", SOON, node.stop()).await?;

    server.start().await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    write_at(&mut client, "fresh", Clock::system().now().0).await?;
    until_retention_ran(&server.bootstrap(), "witness").await?;
    ensure!(topic::log_start(&mut client, "fresh", 0).await? == 0, "the record expired");
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Replicated time runs ahead of the producers while it follows a wrong clock. A restart must not take that for real.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn f70_a_restart_while_time_follows_a_jump_expires_no_fresh_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    const RETENTION: Duration = seconds(10);
    let scratch = Scratch::new("f70-restart")?;
    let (data, wrong) = (scratch.path().join("data"), Clock::movable());
    let (node, bootstrap) = node_in(&data, wrong.clone()).await?;
    topic::create_with(&bootstrap, "fresh", 1, &[("retention.ms", "10000")]).await?;
    create_stamped(&bootstrap).await?;
    wrong.advance(YEARS_MS);
    let wait = Wait::new("a gain of more than the retention", 12 * RETENTION);
    while stamp(&bootstrap).await? - Clock::system().now().0 < RETENTION.as_millis() as i64 + 4_000
    {
        wait.pause().await?;
    }
    within("the stop of the node", SOON, node.stop()).await?;

    let (node, bootstrap) = node_in(&data, wrong).await?;
    let (mut client, written) = (RawClient::connect(&bootstrap).await?, Instant::now());
    write_at(&mut client, "fresh", Clock::system().now().0).await?;
    until_retention_ran(&bootstrap, "witness").await?;
    let is_kept = topic::log_start(&mut client, "fresh", 0).await? == 0;
    ensure!(is_kept || written.elapsed() > RETENTION, "the record expired early");
    within("the stop of the node", SOON, node.stop()).await?;
    scratch.done();
    Ok(())
}

/// A producer's clock is in 1970, or it sends seconds for milliseconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_with_old_timestamps_stay_for_their_grace_period() -> Result<()> {
    ottla_tests::isolate!(Light);
    const SHORT: Duration = seconds(2);
    let scratch = Scratch::new("old-timestamps")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let topics = [
        ("backfill", "retention.ms", "604800000"),
        ("small", "retention.bytes", "0"),
        ("short", "retention.ms", "2000"),
    ];
    let (mut client, written) = (RawClient::connect(&server.bootstrap()).await?, Instant::now());
    for (name, config, value) in topics {
        topic::create_with(&server.bootstrap(), name, 1, &[(config, value)]).await?;
        write_at(&mut client, name, Clock::system().now().0 / 1_000).await?;
    }
    let wait = Wait::new("the expiry of a record with a short retention", SOON);
    while topic::log_start(&mut client, "short", 0).await? == 0 {
        wait.pause().await?;
    }
    ensure!(written.elapsed() >= SHORT, "it expired after {:?}", written.elapsed());

    server.kill().await?;
    server.start().await?;
    until_retention_ran(&server.bootstrap(), "witness").await?;
    for name in ["backfill", "small"] {
        let records = topic::read(&server.bootstrap(), name, 0).await?.records;
        ensure!(records.len() == 1, "the record of {name} has expired");
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Writes a record from 1970 to a new topic, and waits until it has expired. Its retention leaves it no grace period.
async fn until_retention_ran(bootstrap: &str, witness: &str) -> Result<()> {
    topic::create_with(bootstrap, witness, 1, &[("retention.ms", "1")]).await?;
    let mut client = RawClient::connect(bootstrap).await?;
    write_at(&mut client, witness, 1).await?;
    let wait = Wait::new("the expiry of an old record", SOON);
    while topic::log_start(&mut client, witness, 0).await? == 0 {
        wait.pause().await?;
    }
    Ok(())
}

async fn write_at(client: &mut RawClient, name: &str, timestamp: i64) -> Result<()> {
    let batch = topic::batch(&["v".to_owned()], timestamp, None)?;
    client.call(version::PRODUCE, &topic::produce_request(name, 0, batch)).await?;
    ensure!(topic::end(client, name, 0).await? == 1, "the record for {name} is not stored");
    Ok(())
}

/// The time in the log advances while nothing is written: a start after a crash continues from it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f18_log_append_time_does_not_lag_by_the_idle_time_before_a_crash() -> Result<()> {
    ottla_tests::isolate!(Light);
    const IDLE: Duration = seconds(8);
    let scratch = Scratch::new("f18-idle")?;
    let mut server = Ottla::start_new(&scratch).await?;
    create_stamped(&server.bootstrap()).await?;
    let first = stamp(&server.bootstrap()).await?;
    delay(IDLE).await;
    let idle = server.scrape().await?;
    let wait = Wait::new("a tick", SOON);
    while server.scrape().await?.since(&idle, "ottla_raft_commands_total", &[("type", "tick")])
        == 0.0
    {
        wait.pause().await?;
    }
    server.kill().await?;
    server.start().await?;
    let second = stamp(&server.bootstrap()).await?;
    // Time in which the process stalls does not count.
    let earliest = first + IDLE.as_millis() as i64 / 2;
    let latest = Clock::system().now().0 + 1_000;
    ensure!((earliest..latest).contains(&second), "{second} follows {first}");
    server.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f70_an_empty_cluster_follows_its_clock_and_one_with_topics_does_not() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("f18-empty")?;
    let mut node = FaultyNode::start(&scratch, false, &[]).await?;
    let ahead_ms =
        |node: &FaultyNode| -> Result<i64> { Ok(node.clock().now().0 - node.append_time()?.0) };
    for jump in [YEARS_MS, -2 * YEARS_MS, YEARS_MS] {
        node.clock().advance(jump);
        let begin = Instant::now();
        while ahead_ms(&node)?.abs() > CLOSE_MS {
            ensure!(begin.elapsed() < SOON, "{} ms off", ahead_ms(&node)?);
            delay(CALM / 10).await;
        }
    }
    create_stamped(node.bootstrap()).await?;
    ensure!(is_close(stamp(node.bootstrap()).await?, 0), "the clock is right");
    for jump in [YEARS_MS, -2 * YEARS_MS, YEARS_MS] {
        node.clock().advance(jump);
        delay(CALM).await;
        ensure!(is_close(stamp(node.bootstrap()).await?, 0), "nobody accepted a step");
    }
    node.stop().await?;
    scratch.done();
    Ok(())
}

/// A node in this process on a server's data, with a clock of its own.
async fn node_in(data: &Path, clock: Clock) -> Result<(Node, String)> {
    node_at_level(data, clock, None).await
}

/// The same with the feature level of a new cluster.
async fn node_at_level(data: &Path, clock: Clock, level: Option<&str>) -> Result<(Node, String)> {
    let level = level.map(|level| ("OTTLA__NODE__FEATURE_LEVEL_MAX".into(), level.into()));
    let bootstrap = format!("127.0.0.1:{}", ports::free()?);
    let sources = Sources {
        flags: vec![
            ("data-dir", data.display().to_string()),
            ("kafka-listen", bootstrap.clone()),
            ("admin-listen", "127.0.0.1:0".to_owned()),
            ("rpc-listen", "127.0.0.1:0".to_owned()),
        ],
        environment: level.into_iter().collect(),
        ..Sources::default()
    };
    let options = NodeOptions::new(&sources.load()?.config)?;
    let environment = NodeEnvironment { clock, ..NodeEnvironment::default() };
    let start = Box::pin(Node::start(&options, environment));
    let node = within("the start of the node", SOON, start).await??;
    Ok((node, bootstrap))
}

async fn create_stamped(bootstrap: &str) -> Result<()> {
    let configs = [("message.timestamp.type", "LogAppendTime"), ("retention.ms", "-1")];
    topic::create_with(bootstrap, STAMPED, 1, &configs).await
}

/// Writes a record; returns its log-append time.
async fn stamp(bootstrap: &str) -> Result<i64> {
    let request = topic::produce_request(STAMPED, 0, topic::batch(&["v".to_owned()], 1, None)?);
    let mut client = RawClient::connect(bootstrap).await?;
    let response = client.call(version::PRODUCE, &request).await?;
    let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let partition = partition.context("no partition in the response")?;
    ensure!(partition.error_code == 0, "produce: error {}", partition.error_code);
    Ok(partition.log_append_time_ms)
}

/// Whether a time is about this far ahead of the machine's clock.
fn is_close(time_ms: i64, ahead_ms: i64) -> bool {
    let TimestampMs(now) = Clock::system().now();
    (time_ms - now - ahead_ms).abs() < CLOSE_MS
}

/// The largest timestamps of batches, as their headers have them: that of all records with log-append
/// time.
fn max_timestamps(batches: &[u8]) -> Vec<i64> {
    let mut found = Vec::new();
    let mut rest = batches;
    while let (Some(length), Some(stamp)) = (rest.get(8..12), rest.get(35..43)) {
        let length = u32::from_be_bytes(length.try_into().unwrap_or_default()) as usize;
        found.push(i64::from_be_bytes(stamp.try_into().unwrap_or_default()));
        rest = rest.get(12 + length..).unwrap_or_default();
    }
    found
}
