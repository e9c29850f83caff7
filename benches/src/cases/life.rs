//! The whole life of a byte in [three zones](crate::three_zones): produce, merge, one read, deletion.
//!
//! With an HTTPS store, Kafka replicates over TLS. That case also compares Ottla's brokers with a [floor](crate::floor), and
//! measures a catch-up on many partitions. Every process is warm: one life runs before those that count. Merges are paused
//! outside of their stage, and no stage counts the time of idle nodes.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use ottla_benches::consume::ReadLoad;
use ottla_benches::machine::cpu_seconds_of_ended_children;
use ottla_benches::produce::{Load, PRODUCERS};
use ottla_env::delay;
use ottla_tests::store_front::StoreScheme;
use ottla_tests::topic;
use tokio::task::block_in_place;

use crate::report::Report;
use crate::side::Side;
use crate::targets::zones::{
    BULK_CROSSINGS, BULK_INLINE, BULK_RATE, CATCH_UPS, FLOOR_SECONDS, LIFE, MERGE_FLOORS,
    PLAIN_LIFE, PRODUCE_FLOORS, TAIL_FLOORS, WIDE_CATCH_UP,
};
use crate::three_zones::{
    CONSUMERS_ZONE, DELETION_DELAY, IN_TWO_ZONES, Rivals, ThreeZones, ZoneSetup, ZoneUsage,
};
use crate::{Bench, floor};

const PARTITIONS: i32 = 64;

/// Merges begin as soon as they are resumed.
const PROMPT_MERGES: &[(&str, &str)] =
    &[("OTTLA__MERGE__AGE", "0ms"), ("OTTLA__MERGE__INTERVAL", "1s")];

/// Merges have ended when they have committed nothing for this long.
const MERGES_QUIET: Duration = Duration::from_secs(4);

const CONSUMERS: [(&str, &str); 1] = [("client.id", IN_TWO_ZONES[1])];

/// One side's servers during one run.
struct LifeRun<'a> {
    side: Side,
    servers: &'a mut ThreeZones,
    report: &'a mut Report,
    records: u64,
    /// The usage of these servers without a load.
    idle: ZoneUsage,
}

/// A stage of a life, without the time of idle nodes.
struct Stage {
    usage: ZoneUsage,
    /// The bytes that it has handled.
    bytes: f64,
}

impl Stage {
    fn per_gigabyte(&self, seconds: impl Fn(&ZoneUsage) -> f64) -> f64 {
        seconds(&self.usage) * 1e9 / self.bytes
    }

    fn of_nodes(&self) -> f64 {
        self.per_gigabyte(|usage| usage.cpu_seconds)
    }

    fn of_brokers(&self) -> f64 {
        self.per_gigabyte(|usage| usage.broker_cpu_seconds.iter().sum())
    }
}

pub async fn run(bench: &mut Bench, store: StoreScheme) -> Result<()> {
    let has_kafka_tls = store == StoreScheme::Https;
    let setup = ZoneSetup { store, has_kafka_tls, ottla: PROMPT_MERGES };
    let mut rivals = Rivals::start(&bench.sides, setup).await?;
    for run in 0..=bench.runs {
        for side in bench.sides_in(run) {
            println!("life, run {run} of {}", bench.runs);
            let mut of_warm_up = Report::default();
            let report = if run == 0 { &mut of_warm_up } else { &mut bench.report };
            let servers = rivals.of(side)?;
            command(servers, "merge pause").await?;
            let meter = servers.meter().await?;
            delay(MERGES_QUIET).await;
            let idle = servers.usage_since(&meter, 0.0).await?;
            let mut life = LifeRun { side, servers, report, records: bench.records * 5 / 4, idle };
            life.measure(store).await?;
            if run > 0 && store == StoreScheme::Https && side != Side::Kafka {
                life.measure_catch_ups().await?;
            }
            block_in_place(rustix::fs::sync);
        }
    }
    rivals.end();
    Ok(())
}

impl LifeRun<'_> {
    async fn measure(&mut self, store: StoreScheme) -> Result<()> {
        let side = self.side;
        let measures = if store == StoreScheme::Https { LIFE } else { PLAIN_LIFE };
        let name = self.servers.create("life", PARTITIONS).await?;
        let routed = self.routed_bytes().await?;
        let produced = self.produce(&name).await?;
        let [inline, objects] = self.routed_bytes().await?;
        let merged = self.merge().await?;
        let reading =
            ReadLoad { partitions: PARTITIONS, settings: &CONSUMERS, ..ReadLoad::of(&name) };
        let read = self.read(reading, produced.bytes).await?;
        let deleted = self.delete(&name, produced.bytes).await?;

        let mut stages = vec![(measures.produce, &produced)];
        stages.extend(merged.as_ref().map(|merged| (measures.merge, merged)));
        stages.extend([(measures.read, &read), (measures.deletion, &deleted)]);
        let of_nodes: f64 = stages.iter().map(|(_, stage)| stage.of_nodes()).sum();
        let of_store = |stage: &Stage| stage.per_gigabyte(|usage| usage.store_cpu_seconds);
        let of_store: f64 = stages.iter().map(|(_, stage)| of_store(stage)).sum();
        self.report.add(measures.whole, side, 1e3 / of_nodes);
        self.report.add(measures.with_store, side, 1e3 / (of_nodes + of_store));
        for (measure, stage) in stages {
            self.report.add(measure, side, stage.of_nodes());
        }
        if store == StoreScheme::Http {
            return Ok(());
        }
        self.report.add(BULK_RATE, side, produced.bytes / 1e6 / produced.usage.seconds);
        self.report.add(BULK_CROSSINGS, side, produced.usage.crossings);
        let Some(merged) = merged else { return Ok(()) };
        let all_routed = inline + objects - routed[0] - routed[1];
        self.report.add(BULK_INLINE, side, 100.0 * (inline - routed[0]) / all_routed);
        let tail = self.follow_tail().await?;
        let one_pass = block_in_place(|| floor::cpu_seconds_per_gigabyte(1))?;
        let two_passes = block_in_place(|| floor::cpu_seconds_per_gigabyte(2))?;
        let of_reader = tail.per_gigabyte(|usage| usage.broker_cpu_seconds[CONSUMERS_ZONE]);
        self.report.add(FLOOR_SECONDS[0], side, one_pass);
        self.report.add(FLOOR_SECONDS[1], side, two_passes);
        self.report.add(PRODUCE_FLOORS, side, produced.of_brokers() / one_pass);
        self.report.add(MERGE_FLOORS, side, merged.of_brokers() / two_passes);
        self.report.add(TAIL_FLOORS, side, of_reader / one_pass);
        Ok(())
    }

    async fn measure_catch_ups(&mut self) -> Result<()> {
        let mut costs = Vec::new();
        for (partitions, measure) in CATCH_UPS {
            let name = self.servers.create("catch-up", partitions).await?;
            // Idempotent batches of so many partitions would wait for each other.
            let settings = [
                ("client.id", IN_TWO_ZONES[0]),
                ("enable.idempotence", "false"),
                ("linger.ms", "200"),
            ];
            let load = Load { settings: &settings, ..self.even_load(&name, partitions) };
            block_in_place(|| load.run(&self.servers.bootstrap()))?;
            self.merge().await?;
            let cost = self.read(counted_read(&load), load.bytes() as f64).await?.of_nodes();
            self.report.add(measure, self.side, cost);
            costs.push(cost);
            self.delete(&name, 1.0).await?;
        }
        self.report.add(WIDE_CATCH_UP, self.side, costs[1] / costs[0]);
        Ok(())
    }

    async fn produce(&mut self, name: &str) -> Result<Stage> {
        let load = Load { partitions: PARTITIONS, ..Load::of(name, self.records) };
        let meter = self.servers.meter().await?;
        let bytes = block_in_place(|| self.servers.produce_in_all_zones(load))? as f64;
        Ok(Stage {
            usage: self.servers.usage_since(&meter, bytes).await?.beyond(&self.idle),
            bytes,
        })
    }

    /// Lets the nodes merge all that is due. `None` for Kafka.
    async fn merge(&mut self) -> Result<Option<Stage>> {
        const MERGED: &str = "ottla_merge_bytes_total";
        if self.side == Side::Kafka {
            return Ok(None);
        }
        let before = self.servers.total(MERGED, &[]).await?;
        let meter = self.servers.meter().await?;
        command(self.servers, "merge resume").await?;
        let mut merged = before;
        // The first quiet time may be the wait for the lease.
        for waited in 1.. {
            delay(MERGES_QUIET).await;
            let last = std::mem::replace(&mut merged, self.servers.total(MERGED, &[]).await?);
            if merged == last && merged > before {
                break;
            }
            ensure!(merged > before || waited < 10, "no merge has begun");
        }
        let usage = self.servers.usage_since(&meter, 0.0).await?.beyond(&self.idle);
        command(self.servers, "merge pause").await?;
        Ok(Some(Stage { usage, bytes: merged - before }))
    }

    /// A load that gives each partition the same number of records.
    fn even_load<'a>(&self, name: &'a str, partitions: i32) -> Load<'a> {
        let round = PRODUCERS * partitions as u64;
        Load { partitions, ..Load::of(name, self.records.next_multiple_of(round)) }
    }

    async fn read(&mut self, reading: ReadLoad<'_>, bytes: f64) -> Result<Stage> {
        let meter = self.servers.meter().await?;
        block_in_place(|| reading.run(&self.servers.bootstrap()))?;
        Ok(Stage { usage: self.servers.usage_since(&meter, 0.0).await?.beyond(&self.idle), bytes })
    }

    /// The sweep runs as a command, so that the stage does not wait for its turn. The time of that command counts.
    async fn delete(&mut self, name: &str, bytes: f64) -> Result<Stage> {
        let meter = self.servers.meter().await?;
        topic::delete(&self.servers.bootstrap(), name).await?;
        delay(DELETION_DELAY * 3 / 2).await;
        let before = cpu_seconds_of_ended_children()?;
        command(self.servers, "sweep run --force --yes").await?;
        let mut usage = self.servers.usage_since(&meter, 0.0).await?.beyond(&self.idle);
        usage.cpu_seconds += cpu_seconds_of_ended_children()? - before;
        Ok(Stage { usage, bytes })
    }

    /// Produces in one zone, while consumers in another one keep up.
    async fn follow_tail(&mut self) -> Result<Stage> {
        const RECORDS_PER_SECOND: f64 = 100_000.0;
        let bootstrap = &self.servers.bootstrap();
        let name = self.servers.create("tail", PARTITIONS).await?;
        let settings = [("client.id", IN_TWO_ZONES[0]), ("linger.ms", "100")];
        let records_per_second = Some(RECORDS_PER_SECOND);
        let load =
            Load { records_per_second, settings: &settings, ..self.even_load(&name, PARTITIONS) };
        let reading = counted_read(&load);
        let meter = self.servers.meter().await?;
        block_in_place(|| {
            std::thread::scope(|scope| {
                let consumers = scope.spawn(|| reading.run(bootstrap));
                load.run(bootstrap)?;
                consumers.join().map_err(|_| anyhow!("a consumer panicked"))?
            })
        })?;
        let usage = self.servers.usage_since(&meter, 0.0).await?.beyond(&self.idle);
        self.delete(&name, 1.0).await?;
        Ok(Stage { usage, bytes: load.bytes() as f64 })
    }

    /// The bytes that have gone inline, and into objects.
    async fn routed_bytes(&mut self) -> Result<[f64; 2]> {
        const NAME: &str = "ottla_produce_route_bytes_total";
        let inline = self.servers.total(NAME, &[("route", "inline")]).await?;
        Ok([inline, self.servers.total(NAME, &[("route", "object")]).await?])
    }
}

/// The consumers of an even load. They know its records, and need not ask for the end of each partition.
fn counted_read<'a>(load: &Load<'a>) -> ReadLoad<'a> {
    let records = Some(load.records);
    ReadLoad {
        partitions: load.partitions,
        records,
        settings: &CONSUMERS,
        ..ReadLoad::of(load.topic)
    }
}

/// Runs a command with the settings of a broker. Does nothing for Kafka.
async fn command(servers: &mut ThreeZones, command: &str) -> Result<()> {
    if let Some(cluster) = servers.cluster() {
        cluster.brokers[0].succeed(command).await?;
    }
    Ok(())
}
