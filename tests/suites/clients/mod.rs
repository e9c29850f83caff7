//! Every client library reads the records of every other one, and continues from the committed
//! offsets of its consumer group. On a cluster in three zones the same holds; there each reads the
//! records of one other library, which keeps the tests short. Further libraries are tested with
//! librdkafka only, on such a cluster, and across a `kill -9` of all its nodes.

mod admin;
mod advice;
mod changes;
mod consumer_protocol;
mod own_tests;
mod quirks;
mod restarts;
mod sarama_driver;
mod smoke;
mod static_members;
mod without_groups;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::kafka::Kafka;
use ottla_tests::records::{Lines, Report, TestRecord};
use ottla_tests::server::{Server, is_against_kafka};
use ottla_tests::{Route, Scratch, kcat, short_or, topic};
use tokio::task::JoinSet;

const PARTITIONS: u64 = 4;
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const ZONES: [&str; 3] = ["a", "b", "c"];

/// Records of each client, half of them by an idempotent producer.
fn records() -> u64 {
    short_or(2_000, 10_000)
}

/// The records that a client writes, by seed: each of the two runs has its own.
fn seeds(client: usize) -> [u64; 2] {
    [2 * client as u64, 2 * client as u64 + 1]
}

/// The expected content of the topic after both runs of a client.
fn expected(client: usize, make: impl Fn(u64, u64) -> TestRecord) -> Lines {
    content(seeds(client), records() / 2, make)
}

/// The content of a topic after a run with `count` records for each seed.
fn content(
    seeds: impl IntoIterator<Item = u64>,
    count: u64,
    make: impl Fn(u64, u64) -> TestRecord,
) -> Lines {
    let mut lines = Lines::new();
    for (run, seed) in seeds.into_iter().enumerate() {
        for index in 0..count {
            let partition = (index % PARTITIONS) as i32;
            let offset = (run as u64 * count / PARTITIONS + index / PARTITIONS) as i64;
            lines.insert((partition, offset), make(seed, index).line(partition, offset));
        }
    }
    lines
}

/// Writes a topic per client; returns the names.
async fn write_all(bootstrap: &str) -> Result<Vec<String>> {
    let mut topics = Vec::new();
    for (number, client) in Client::ALL.into_iter().enumerate() {
        let name = format!("by-{}", client.name());
        topic::create(bootstrap, &name, PARTITIONS as i32).await?;
        for (run, seed) in seeds(number).into_iter().enumerate() {
            let write = Write {
                bootstrap,
                topic: &name,
                partitions: PARTITIONS,
                count: records() / 2,
                seed,
                codec: CODECS[(2 * number + run) % CODECS.len()],
                idempotent: run == 0,
                pause: Duration::ZERO,
            };
            client.produce(&write).await.with_context(|| format!("{write:?}"))?;
        }
        topics.push(name);
    }
    Ok(topics)
}

/// kcat can set neither timestamps nor headers of single records: everything else must be as
/// written. The hash for the other clients is that of the records that kcat itself reads.
async fn expected_of_kcat(read: &Read<'_>) -> Result<Report> {
    let mut lines = expected(0, kcat::written);
    for (at, line) in kcat::lines(read).await? {
        let made = lines.get_mut(&at).with_context(|| format!("too much: {line:?}"))?;
        let timestamp = line.split('\t').nth(2).unwrap_or_default();
        let prefix = format!("{}\t{}\t", at.0, at.1);
        *made = made.replacen(&format!("{prefix}0\t"), &format!("{prefix}{timestamp}\t"), 1);
        ensure!(*made == line, "kcat wrote {made:?} and read {line:?}");
    }
    Ok(Report::of(&lines))
}

/// Each topic is read by its writer's next `readers` clients in the list.
async fn read_by_others(bootstrap: &str, readers: usize) -> Result<()> {
    let topics = write_all(bootstrap).await?;
    for (number, writer) in Client::ALL.into_iter().enumerate() {
        let topic = topics[number].as_str();
        let read = Read { bootstrap, topic, partitions: PARTITIONS, count: records() };
        let expected = if writer == Client::Kcat {
            expected_of_kcat(&read).await?
        } else {
            Report::of(&expected(number, TestRecord::new))
        };
        for reader in Client::ALL.into_iter().cycle().skip(number + 1).take(readers) {
            let what = format!("{} reads what {} wrote", reader.name(), writer.name());
            let report = reader.consume(&read).await.context(what.clone())?;
            ensure!(report == expected, "{what}: {report:?} instead of {expected:?}");
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn every_client_reads_what_every_other_wrote() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "java", "go");
    let scratch = Scratch::new("clients")?;
    let server = Server::start(&scratch).await?;
    read_by_others(&server.bootstrap(), Client::ALL.len()).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn every_client_reads_what_another_wrote_to_a_cluster() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "java", "go");
    let scratch = Scratch::new("clients-cluster")?;
    // A producer would create its topic again by itself, with another retention.
    let mut cluster =
        Cluster::new(&scratch, 3, &ZONES, None)?.env("OTTLA__KAFKA__AUTO_CREATE_TOPICS", "false");
    cluster.start().await?;
    let bootstrap = cluster.bootstrap();
    let recreated = changes::write_to_recreated_topics(&scratch, &bootstrap);
    tokio::try_join!(read_by_others(&bootstrap, 1), recreated)?;
    scratch.done();
    Ok(())
}

/// Each client reads one half of the records as a group's member, and the other half as the next one.
/// All clients do it at the same time.
async fn read_in_halves(bootstrap: &str) -> Result<()> {
    let name = "for-groups";
    topic::create(bootstrap, name, PARTITIONS as i32).await?;
    let write = Write {
        bootstrap,
        topic: name,
        partitions: PARTITIONS,
        count: records(),
        seed: 7,
        codec: "lz4",
        idempotent: true,
        pause: Duration::ZERO,
    };
    Client::Rdkafka.produce(&write).await?;
    let written = Arc::new(content([7], records(), TestRecord::new));
    let mut groups = JoinSet::new();
    for client in Client::ALL {
        let (bootstrap, written) = (bootstrap.to_owned(), Arc::clone(&written));
        groups.spawn(async move {
            let read = Read {
                bootstrap: &bootstrap,
                topic: name,
                partitions: PARTITIONS,
                count: records() / 2,
            };
            let group = format!("group-of-{}", client.name());
            let first = client.group(&read, &group).await.context(group.clone())?;
            let second = client.group(&read, &group).await.context(group.clone())?;
            check_halves(&first, &second, &written).context(group)
        });
    }
    let read = Read { bootstrap, topic: name, partitions: PARTITIONS, count: records() / 2 };
    let group = "group-of-java-by-the-consumer-protocol";
    let first = Client::Java.consumer_group(&read, group).await?;
    let second = Client::Java.consumer_group(&read, group).await?;
    check_halves(&first, &second, &written).context(group)?;
    while let Some(group) = groups.join_next().await {
        group??;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn every_client_goes_on_where_its_group_was() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "java", "go");
    let scratch = Scratch::new("groups")?;
    let server = Server::start(&scratch).await?;
    read_in_halves(&server.bootstrap()).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn groups_continue_behind_deleted_records() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "go");
    let scratch = Scratch::new("groups-trimmed")?;
    let server = Server::start(&scratch).await?;
    changes::consume_deleted_records(&server.bootstrap()).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn groups_and_admin_methods_of_every_client_work_in_a_cluster() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "java", "go");
    let scratch = Scratch::new("groups-cluster")?;
    let cluster = Cluster::start_new(&scratch, &ZONES).await?;
    let bootstrap = cluster.bootstrap();
    tokio::try_join!(read_in_halves(&bootstrap), admin::administer(&bootstrap))?;
    scratch.done();
    Ok(())
}

/// The second reader began where the first one ended, in every partition, and both together read
/// everything as it was written.
fn check_halves(first: &Report, second: &Report, written: &Lines) -> Result<()> {
    let half = written.len() as u64 / 2;
    for report in [first, second] {
        ensure!(report.count == half, "{} records instead of {half}", report.count);
        let mut lines = Lines::new();
        for (&partition, &(from, end)) in &report.ranges {
            let read = written.range((partition, from)..(partition, end));
            lines.extend(read.map(|(at, line)| (*at, line.clone())));
        }
        ensure!(*report == Report::of(&lines), "records differ from what was written: {report:?}");
    }
    for (partition, (_, written_end)) in Report::of(written).ranges {
        let (from, end) = first.ranges.get(&partition).copied().unwrap_or((0, 0));
        let (next, last) = second.ranges.get(&partition).copied().unwrap_or((end, end));
        ensure!(
            from == 0 && next == end && last == written_end,
            "partition {partition}: {from}-{end}, then {next}-{last}"
        );
    }
    Ok(())
}

/// Records of each run in the topic of a further library.
const RUN: u64 = 1_000;

/// The records that a further library and librdkafka wrote to a topic, and the part that the first member of
/// a group read.
struct HalfRead {
    client: Client,
    topic: String,
    written: Lines,
    first: Report,
}

impl HalfRead {
    /// The library writes with each of its codecs, then librdkafka does. Both read all of it, and the
    /// library half of it in a group that is called like the topic.
    async fn begin(bootstrap: &str, client: Client) -> Result<Self> {
        let topic = format!("by-{}", client.name());
        topic::create(bootstrap, &topic, PARTITIONS as i32).await?;
        let mut seeds = 0..;
        for writer in [client, Client::Rdkafka] {
            for (&codec, seed) in client.codecs().iter().zip(&mut seeds) {
                let write = Write {
                    bootstrap,
                    topic: &topic,
                    partitions: PARTITIONS,
                    count: RUN,
                    seed,
                    codec,
                    idempotent: writer.has_idempotence() && seed % 2 == 0,
                    pause: Duration::ZERO,
                };
                writer.produce(&write).await.with_context(|| format!("{write:?}"))?;
            }
        }
        let runs = 2 * client.codecs().len() as u64;
        let written = content(0..runs, RUN, TestRecord::new);
        let count = written.len() as u64;
        let read = Read { bootstrap, topic: &topic, partitions: PARTITIONS, count };
        let half = Read { count: count / 2, ..read };
        let (own, of_librdkafka, first) = tokio::try_join!(
            client.consume(&read),
            Client::Rdkafka.consume(&read),
            client.group(&half, &topic),
        )?;
        let expected = Report::of(&written);
        ensure!(own == expected, "{own:?} instead of {expected:?}");
        ensure!(of_librdkafka == expected, "librdkafka reads {of_librdkafka:?}, not {expected:?}");
        Ok(Self { client, topic, written, first })
    }

    /// The next member of the group reads the other half.
    async fn finish(self, bootstrap: &str) -> Result<()> {
        let count = self.written.len() as u64 / 2;
        let read = Read { bootstrap, topic: &self.topic, partitions: PARTITIONS, count };
        let second = self.client.group(&read, &self.topic).await?;
        check_halves(&self.first, &second, &self.written)
    }
}

#[tokio::test]
#[ignore = "make test-long"]
async fn further_libraries_go_on_where_their_groups_were_before_a_kill() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "go", "node");
    read_halves_around_kill(Route::Inline, |client| !client.is_slow_to_install()).await
}

#[tokio::test]
#[ignore = "make test-long"]
async fn all_further_libraries_go_on_after_a_kill_on_both_routes() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "go", "node", "node-native", "rskafka");
    read_halves_around_kill(Route::Inline, |_| true).await?;
    read_halves_around_kill(Route::Object, |_| true).await
}

async fn read_halves_around_kill(route: Route, takes_part: fn(Client) -> bool) -> Result<()> {
    let scratch = Scratch::new(&format!("clients-further-{route:?}"))?;
    if is_against_kafka() {
        // It only shows what is right without a kill.
        let kafka = Kafka::start_new(&scratch).await?;
        read_halves_around(&kafka.bootstrap(), takes_part, async { anyhow::Ok(()) }).await?;
    } else {
        let mut cluster = Cluster::new(&scratch, 3, &ZONES, None)?.on_route(route);
        cluster.start().await?;
        let bootstrap = cluster.bootstrap();
        let restart = async {
            for node in cluster.nodes() {
                node.kill().await?;
            }
            cluster.start().await.map(drop)
        };
        read_halves_around(&bootstrap, takes_part, restart).await?;
    }
    scratch.done();
    Ok(())
}

/// The further libraries write and read at the same time. Their groups read one half before `fault`, and the other one
/// after it.
async fn read_halves_around(
    bootstrap: &str,
    takes_part: fn(Client) -> bool,
    fault: impl Future<Output = Result<()>>,
) -> Result<()> {
    let mut halves = JoinSet::new();
    for client in Client::FURTHER.into_iter().filter(|client| takes_part(*client)) {
        let bootstrap = bootstrap.to_owned();
        halves.spawn(async move {
            HalfRead::begin(&bootstrap, client).await.with_context(|| client.name())
        });
    }
    let exchanged = if takes_part(Client::Rskafka) {
        Some(without_groups::exchange(bootstrap).await?)
    } else {
        None
    };
    let mut half_read = Vec::new();
    while let Some(half) = halves.join_next().await {
        half_read.push(half??);
    }
    fault.await?;
    let mut groups = JoinSet::new();
    for half in half_read {
        let bootstrap = bootstrap.to_owned();
        groups.spawn(async move {
            let name = half.client.name();
            half.finish(&bootstrap).await.context(name)
        });
    }
    if let Some(exchanged) = exchanged {
        without_groups::read(bootstrap, &exchanged).await?;
    }
    while let Some(group) = groups.join_next().await {
        group??;
    }
    Ok(())
}
