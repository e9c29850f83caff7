//! Consumer groups: offset commits, joins of many members, and members that die.
//!
//! Ottla has synced a commit when it answers, Kafka has it in the page cache. Each change of a group is an entry
//! of the Raft log (`ottla_raft_commands_total`, `ottla_raft_log_bytes`): a commit, or a rebalance with the whole
//! group. A heartbeat is none. Changes that arrive while their group has a write in flight share the next entry.
//! No change costs a request to the store, besides the archive's one PUT per `controller.archive_interval`.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::member::{Member, coordinator};
use ottla_tests::paced::Latencies;
use ottla_tests::process::Process;
use ottla_tests::raw::RawClient;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use tokio::process::Command;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::Bench;
use crate::side::{Running, ServerSettings, WARM_UP};
use crate::targets::{
    COMMITS, DEAD_MEMBERS, FIRST_RECORD, FIRST_RECORD_AT_ONCE, LARGE_GROUP, MANY_GROUPS,
};

/// Connections that commit offsets, each one after the other.
const CONNECTIONS: usize = 16;
const COMMIT_FOR: Duration = Duration::from_secs(5);
const LARGE: usize = 1_000;
const MANY: usize = 5_000;
/// The first rebalance of a group does not wait for more members.
const NO_DELAY: ServerSettings = ServerSettings {
    kafka: "group.initial.rebalance.delay.ms=0\n",
    ottla: &[("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms")],
};
/// Longer than every join takes, the wait for more members included.
const JOIN_WITHIN: Duration = Duration::from_secs(120);

/// The first argument of this program when it runs members that [`run`] kills.
pub const MEMBERS: &str = "members";
const DYING: usize = 30;
const SURVIVING: usize = 70;
/// Of the topic that the group reads: two for each member.
const PARTITIONS: usize = 200;
/// One wait of a member for a record.
const POLL: Duration = Duration::from_millis(50);
/// Members have their part for this long before any is killed.
const SETTLED_FOR: Duration = Duration::from_secs(3);
const SETTLED_WITHIN: Duration = Duration::from_secs(180);

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("groups, run {run} of {}", bench.runs);
            let without_delay = side.start_with(NO_DELAY).await?;
            let at_once = first_record(&without_delay)?;
            without_delay.end();
            let mut running = side.start().await?;
            let first = first_record(&running)?;
            bench.report.add(FIRST_RECORD, side, first.as_secs_f64() * 1e3);
            bench.report.add(FIRST_RECORD_AT_ONCE, side, at_once.as_secs_f64() * 1e3);
            for (groups, [rate, most, cpu]) in COMMITS {
                let mut latencies = Latencies::default();
                let timed = running.timed(|bootstrap| {
                    latencies = Handle::current().block_on(commit(bootstrap, groups))?;
                    Ok(())
                })?;
                let count = latencies.count() as f64;
                bench.report.add(rate, side, count / timed.seconds);
                bench.report.add(most, side, latencies.quantile_ms(0.99));
                bench.report.add(cpu, side, timed.cpu_seconds * 1e6 / count);
            }
            let one = vec!["large".to_owned(); LARGE];
            let many = (0..MANY).map(|number| format!("many-{number}")).collect();
            for ([took, cpu], groups) in [(LARGE_GROUP, one), (MANY_GROUPS, many)] {
                let members = groups.len() as f64;
                let timed = running
                    .timed(|bootstrap| Handle::current().block_on(join(bootstrap, groups)))?;
                bench.report.add(took, side, timed.seconds * 1e3);
                bench.report.add(cpu, side, timed.cpu_seconds * 1e6 / members);
            }
            for (protocol, measure) in DEAD_MEMBERS {
                let took = measure_death(&running, protocol).await?;
                bench.report.add(measure, side, took.as_secs_f64() * 1e3);
            }
            running.end();
        }
    }
    Ok(())
}

/// The time from subscribe to the first record of the warm-up topic, in a new group.
fn first_record(running: &Running) -> Result<Duration> {
    // Kafka makes the topic for offsets with the first group ever.
    join_new_group(running, "earlier")?;
    join_new_group(running, "fresh")
}

fn join_new_group(running: &Running, group: &str) -> Result<Duration> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", running.server.bootstrap())
        .set("group.id", group)
        .set("auto.offset.reset", "earliest")
        .create()?;
    tokio::task::block_in_place(|| {
        let begin = Instant::now();
        consumer.subscribe(&[WARM_UP])?;
        // It returns after other events than a record, too.
        while consumer.poll(POLL).transpose()?.is_none() {
            ensure!(begin.elapsed() < JOIN_WITHIN, "no record");
        }
        anyhow::Ok(begin.elapsed())
    })
}

/// Commits offsets for [`COMMIT_FOR`], to each of the groups in turn.
async fn commit(bootstrap: &str, groups: usize) -> Result<Latencies> {
    let mut connections = JoinSet::new();
    let end = Instant::now() + COMMIT_FOR;
    for connection in 0..CONNECTIONS {
        let mut client = RawClient::connect(bootstrap).await?;
        connections.spawn(async move {
            let mut latencies = Latencies::default();
            let group = |number: usize| Member::outside(&format!("commits-{}", number % groups));
            coordinator(&mut client, &group(0).group).await?;
            for number in (connection..).step_by(CONNECTIONS) {
                let begin = Instant::now();
                if begin > end {
                    break;
                }
                group(number).commit(&mut client, WARM_UP, number as i64).await?;
                latencies.push(begin.elapsed());
            }
            anyhow::Ok(latencies)
        });
    }
    let mut all = Latencies::default();
    while let Some(latencies) = connections.join_next().await {
        all.extend(latencies??);
    }
    Ok(all)
}

/// One member joins each of these groups, all at the same time.
async fn join(bootstrap: &str, groups: Vec<String>) -> Result<()> {
    let mut members = JoinSet::new();
    for group in groups {
        let client = RawClient::connect(bootstrap).await?;
        let mut client = client.with_response_timeout(JOIN_WITHIN);
        members.spawn(async move {
            coordinator(&mut client, &group).await?;
            let member = Member::join(&mut client, &group).await?;
            anyhow::Ok((client, member))
        });
    }
    let mut joined = Vec::new();
    while let Some(member) = members.join_next().await {
        joined.push(member??);
    }
    let first = joined.first().context("no member")?.1.generation;
    let together = joined.iter().all(|(_, member)| member.generation == first);
    ensure!(together, "the group rebalanced while members joined");
    Ok(())
}

/// The time from the death of [`DYING`] members until the [`SURVIVING`] ones have all partitions.
async fn measure_death(running: &Running, protocol: &str) -> Result<Duration> {
    let bootstrap = running.server.bootstrap();
    running.create(protocol, i32::try_from(PARTITIONS)?).await?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args([MEMBERS, &bootstrap, protocol]);
    let scratch = Scratch::new("bench-members")?;
    let mut dying = Process::start(MEMBERS, command, &scratch.path().join("members.log"))?;

    let members: Vec<_> = (0..SURVIVING).map(|_| AtomicUsize::new(0)).collect();
    let ended = AtomicBool::new(false);
    let took = tokio::task::block_in_place(|| {
        thread::scope(|scope| {
            let polling = scope.spawn(|| poll(&bootstrap, protocol, &members, &ended));
            let took = Handle::current().block_on(async {
                let each = PARTITIONS / (DYING + SURVIVING);
                until(&members, |parts| parts.iter().all(|part| *part == each)).await?;
                dying.kill().await?;
                let begin = Instant::now();
                until(&members, |parts| parts.iter().sum::<usize>() == PARTITIONS).await?;
                Ok(begin.elapsed() - SETTLED_FOR)
            });
            ended.store(true, Ordering::Relaxed);
            polling.join().map_err(|_| anyhow!("a member panicked"))??;
            took
        })
    });
    scratch.done();
    took
}

/// Waits until the numbers of the members' partitions have been right for [`SETTLED_FOR`].
async fn until(members: &[AtomicUsize], right: impl Fn(&[usize]) -> bool) -> Result<()> {
    let begin = Instant::now();
    let mut since = None;
    loop {
        let parts: Vec<_> = members.iter().map(|part| part.load(Ordering::Relaxed)).collect();
        since = right(&parts).then(|| since.unwrap_or_else(Instant::now));
        if since.is_some_and(|since| since.elapsed() >= SETTLED_FOR) {
            return Ok(());
        }
        ensure!(begin.elapsed() < SETTLED_WITHIN, "the group does not settle: {parts:?}");
        delay(POLL).await;
    }
}

/// The program of the members that die: they read until somebody kills it.
pub fn run_members(arguments: &[String]) -> Result<()> {
    let [bootstrap, protocol] = arguments else { bail!("usage: {MEMBERS} BOOTSTRAP PROTOCOL") };
    let members: Vec<_> = (0..DYING).map(|_| AtomicUsize::new(0)).collect();
    poll(bootstrap, protocol, &members, &AtomicBool::new(false))
}

/// Runs members, each with a thread that notes the number of its partitions. The topic and the group have
/// the protocol's name.
fn poll(
    bootstrap: &str,
    protocol: &str,
    members: &[AtomicUsize],
    ended: &AtomicBool,
) -> Result<()> {
    let mut settings = ClientConfig::new();
    settings.set("bootstrap.servers", bootstrap).set("group.id", protocol);
    settings.set("group.protocol", protocol);
    if protocol == "classic" {
        settings.set("session.timeout.ms", "6000").set("heartbeat.interval.ms", "2000");
    }
    thread::scope(|scope| {
        let threads: Vec<_> = members
            .iter()
            .map(|part| {
                scope.spawn(|| {
                    let consumer: BaseConsumer = settings.create()?;
                    consumer.subscribe(&[protocol])?;
                    while !ended.load(Ordering::Relaxed) {
                        consumer.poll(POLL).transpose()?;
                        part.store(consumer.assignment()?.count(), Ordering::Relaxed);
                    }
                    anyhow::Ok(())
                })
            })
            .collect();
        for thread in threads {
            thread.join().map_err(|_| anyhow!("a member panicked"))??;
        }
        Ok(())
    })
}
