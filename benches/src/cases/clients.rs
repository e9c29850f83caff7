//! The producer of every client library at full speed in [three zones](crate::three_zones): with its defaults, and on Ottla
//! with the settings that `docs/clients.md` recommends.
//!
//! Each writes records of 1 KiB to one partition, whose leader is in another zone. Libraries count deliveries in different ways, so one consumer measures
//! all: the records that reach it, and their age by their timestamp.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_benches::produce::RECORD_BYTES;
use ottla_env::Clock;
use ottla_tests::advice::{Advice, PRODUCERS};
use ottla_tests::driver::Client;
use ottla_tests::paced::Latencies;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use rdkafka::{ClientConfig, Message};
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::three_zones::{PRODUCERS_ZONE, Rivals, ThreeZones};

/// The names of the loads in the report.
pub const DEFAULTS: &str = "defaults";
pub const RECOMMENDED: &str = "recommended";

/// Time between a producer's first record and the measurement: its batches have their usual size by then.
const WARM_UP: Duration = Duration::from_millis(1_500);
const MEASURED: Duration = Duration::from_secs(3);
/// Time until the next record, at most.
const RECORD_WITHIN: Duration = Duration::from_secs(30);

/// One producer.
struct Trial {
    client: Client,
    /// Its name in the report.
    label: String,
    settings: &'static str,
}

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("clients, run {run} of {}", bench.runs);
            for trial in trials(side) {
                let figures = trial.measure(rivals.of(side)?).await.context(trial.label.clone())?;
                for (column, unit, figure) in figures {
                    bench.report.add_named(
                        &format!("{}: {column}", trial.label),
                        unit,
                        side,
                        figure,
                    );
                }
            }
        }
    }
    Ok(())
}

/// A library's second recommendation is that for idempotence.
fn trials(side: Side) -> Vec<Trial> {
    let mut trials = Vec::new();
    let mut previous = None;
    for Advice { client, settings, untuned, .. } in PRODUCERS {
        let is_second = previous.replace(client) == Some(client);
        let name = format!("{}{}", client.name(), if is_second { ", idempotent" } else { "" });
        let untuned = if is_second { "enable.idempotence=true" } else { untuned };
        trials.push(Trial { client, label: format!("{name}, {DEFAULTS}"), settings: untuned });
        if side == Side::Ottla {
            trials.push(Trial { client, label: format!("{name}, {RECOMMENDED}"), settings });
        }
    }
    trials
}

impl Trial {
    /// Returns the name, the unit and the value of each figure.
    async fn measure(
        &self,
        servers: &mut ThreeZones,
    ) -> Result<[(&'static str, &'static str, f64); 3]> {
        let bootstrap = servers.bootstrap();
        let name = servers.create_led_elsewhere(self.client.name()).await?;
        let log = servers.scratch.path().join(format!("{name}.log"));
        let delayed = servers.bootstrap_from(PRODUCERS_ZONE);
        let mut producer =
            self.client.load(&delayed, &name, self.settings, Duration::ZERO, &log)?;
        let consumer = consumer(&bootstrap, &name)?;
        block_in_place(|| read(&consumer, Duration::ZERO).and_then(|_| read(&consumer, WARM_UP)))?;
        let warm_at = Instant::now();
        let meter = servers.meter().await?;
        // The records that have arrived while the meter was read are late by that time.
        let caught_up = 2 * warm_at.elapsed();
        block_in_place(|| read(&consumer, caught_up))?;
        let (ages, took) = block_in_place(|| read(&consumer, MEASURED))?;
        let rate = (ages.count() * RECORD_BYTES) as f64 / took.as_secs_f64();
        let bytes = rate * warm_at.elapsed().as_secs_f64();
        let usage = servers.usage_since(&meter, bytes).await?;
        producer.kill().await?;
        drop(consumer);
        servers.delete(&name).await?;
        Ok([
            ("throughput", "MB/s", rate / 1e6),
            ("p50", "ms", ages.quantile_ms(0.5)),
            ("cost", "$ per TB", usage.dollars * 1e12 / bytes),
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
