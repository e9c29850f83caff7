//! The producer of every client library on [three nodes](crate::three_zones): with its defaults at a low rate and at full
//! speed, and on Ottla with the settings that `docs/clients.md` recommends.
//!
//! Each writes records of 1 KiB to one partition. Libraries count deliveries in different ways, so one consumer measures
//! all: the records that reach it, and their age by their timestamp. A run takes six minutes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_benches::produce::RECORD_BYTES;
use ottla_env::Clock;
use ottla_tests::advice::{Advice, PRODUCERS};
use ottla_tests::driver::Client;
use ottla_tests::paced::Latencies;
use ottla_tests::{Scratch, topic};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use rdkafka::{ClientConfig, Message};
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::three_zones::ThreeZones;

/// The names of the loads in the report.
pub const LOW_RATE: &str = "200 records/s";
pub const FULL_SPEED: &str = "full speed";
pub const RECOMMENDED: &str = "recommended";
/// The low rate.
const PAUSE: Duration = Duration::from_millis(5);
/// Time between a producer's first record and the measurement: its batches have their usual size by then.
const WARM_UP: Duration = Duration::from_millis(1_500);
const MEASURED: Duration = Duration::from_secs(3);
/// Time until the next record, at most.
const RECORD_WITHIN: Duration = Duration::from_secs(30);

/// One producer.
struct Trial {
    client: Client,
    load: &'static str,
    settings: &'static str,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("clients, run {run} of {}", bench.runs);
            let scratch = Scratch::new(&format!("bench-clients-{}", side.name()))?;
            let mut servers = ThreeZones::start(side, &scratch, run).await?;
            for (number, trial) in trials(side).iter().enumerate() {
                let name = format!("{}-{number}", trial.client.name());
                let figures = trial.measure(&mut servers, &scratch, &name).await.context(name)?;
                let label = format!("{}, {}", trial.client.name(), trial.load);
                for (column, unit, figure) in figures {
                    bench.report.add_named(&format!("{label}: {column}"), unit, side, figure);
                }
            }
            drop(servers);
            scratch.done();
        }
    }
    Ok(())
}

/// The low rates come first: merges and writeback outlast a producer at full speed.
fn trials(side: Side) -> Vec<Trial> {
    let mut libraries = PRODUCERS.to_vec();
    libraries.dedup_by_key(|advice| advice.client);
    let loads = [LOW_RATE, FULL_SPEED, RECOMMENDED].into_iter();
    let loads = loads.filter(|load| *load != RECOMMENDED || side != Side::Kafka);
    let of_load = |load: &'static str| {
        libraries.iter().map(move |&Advice { client, settings, untuned, .. }| Trial {
            client,
            load,
            settings: if load == RECOMMENDED { settings } else { untuned },
        })
    };
    loads.flat_map(of_load).collect()
}

impl Trial {
    /// Returns the name, the unit and the value of each figure.
    async fn measure(
        &self,
        servers: &mut ThreeZones,
        scratch: &Scratch,
        name: &str,
    ) -> Result<[(&'static str, &'static str, f64); 4]> {
        let (bootstrap, log) = (servers.bootstrap(), scratch.path().join(format!("{name}.log")));
        topic::create(&bootstrap, name, 1).await?;
        let pause = if self.load == LOW_RATE { PAUSE } else { Duration::ZERO };
        let mut producer = self.client.load(&bootstrap, name, self.settings, pause, &log)?;
        let consumer = consumer(&bootstrap, name)?;
        block_in_place(|| read(&consumer, Duration::ZERO).and_then(|_| read(&consumer, WARM_UP)))?;
        let (warm_at, meter) = (Instant::now(), servers.meter().await?);
        // The records that have arrived while the meter was read are late by that time.
        let caught_up = 2 * warm_at.elapsed();
        block_in_place(|| read(&consumer, caught_up))?;
        let (ages, took) = block_in_place(|| read(&consumer, MEASURED))?;
        let dollars = servers.dollars_per_month(&meter).await?;
        producer.kill().await?;
        drop(consumer);
        topic::delete(&bootstrap, name).await?;
        let megabytes = (ages.count() * RECORD_BYTES) as f64 / 1e6;
        Ok([
            ("throughput", "MB/s", megabytes / took.as_secs_f64()),
            ("p50", "ms", ages.quantile_ms(0.5)),
            ("p99", "ms", ages.quantile_ms(0.99)),
            ("cost", "$ a month", dollars),
        ])
    }
}

fn consumer(bootstrap: &str, topic: &str) -> Result<BaseConsumer> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("group.id", "clients")
        .set("enable.auto.commit", "false")
        // With a full queue it would otherwise pause for a second.
        .set("fetch.queue.backoff.ms", "5")
        .create()?;
    let mut assignment = TopicPartitionList::new();
    assignment.add_partition_offset(topic, 0, Offset::Beginning)?;
    consumer.assign(&assignment)?;
    Ok(consumer)
}

/// Reads up to the first record after this time. Returns the ages of the records, and the time that it took.
fn read(consumer: &BaseConsumer, during: Duration) -> Result<(Latencies, Duration)> {
    let (begin, clock, mut ages) = (Instant::now(), Clock::system(), Latencies::default());
    while ages.count() == 0 || begin.elapsed() < during {
        match consumer.poll(RECORD_WITHIN).context("no record arrives")? {
            Ok(record) => {
                let sent = record.timestamp().to_millis().context("a record without a time")?;
                ages.push(Duration::from_millis((clock.now().0 - sent).max(0) as u64));
            }
            // A broker may not know the new topic yet.
            Err(error) => ensure!(begin.elapsed() < RECORD_WITHIN, error),
        }
    }
    Ok((ages, begin.elapsed()))
}
