//! Key compaction of one partition: its speed beside Kafka's cleaner, and its memory with very many keys.
//!
//! A topic is filled, and then its policy becomes `compact`. The measurement ends when its last replaced record is gone.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_benches::latency::median;
use ottla_env::{Clock, delay};
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, topic};
use rdkafka::ClientConfig;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use tokio::time::Instant;

use crate::setting;
use crate::table::{Table, mib};

const RUNS: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(1_800);
const KEY_BYTES: usize = 10;

struct KeyedLoad {
    topic: String,
    records: u64,
    /// The key of the record at an offset.
    key: fn(u64) -> u64,
    value_bytes: usize,
    codec: &'static str,
}

/// Compares the speeds: medians of five runs, in turns, on the same two servers.
pub async fn speed() -> Result<()> {
    let scratch = Scratch::new("scale-compaction")?;
    let mut kafka =
        Kafka::start_with(&scratch, "log.cleaner.backoff.ms=200\nlog.segment.delete.delay.ms=0\n")
            .await?;
    let mut server = compactor(&scratch)?;
    server.start().await?;
    let table = Table::begin(&["records", "Kafka: MB per CPU-second", "Ottla", "ratio"]);
    for (records, value_bytes, codec) in
        [(2_000_000, 100, "none"), (2_000_000, 100, "lz4"), (500_000, 1_000, "none")]
    {
        let mut speeds = [Vec::new(), Vec::new()];
        for run in 0..RUNS {
            // Every other record has one of a few keys, so that each batch is rewritten.
            let key = |offset: u64| if offset.is_multiple_of(2) { offset } else { offset % 10_000 };
            let load = KeyedLoad {
                topic: format!("{codec}-{value_bytes}-{run}"),
                records,
                key,
                value_bytes,
                codec,
            };
            let megabytes = records as f64 * (KEY_BYTES + value_bytes) as f64 / 1e6;
            load.write(&kafka.bootstrap()).await?;
            speeds[0].push(megabytes / load.compact(&kafka.bootstrap(), kafka.process()).await?);
            speeds[1].push(megabytes / load.on_ottla(&mut server).await?);
        }
        let [of_kafka, of_ottla] = speeds.map(|mut speeds| {
            speeds.sort_by(f64::total_cmp);
            median(&speeds).unwrap_or(f64::NAN)
        });
        table.row(&[
            format!("{value_bytes} bytes, {codec}"),
            format!("{of_kafka:.0}"),
            format!("{of_ottla:.0}"),
            format!("{:.2}", of_ottla / of_kafka),
        ]);
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Compacts `OTTLA_SCALE_KEYS` different keys on a node with all roles and 512 MiB. Fails above that limit.
pub async fn memory() -> Result<()> {
    let scratch = Scratch::new("scale-keys")?;
    let mut server = compactor(&scratch)?.env("OTTLA__NODE__MEMORY_LIMIT", "512MiB");
    server.start().await?;
    let records = setting("OTTLA_SCALE_KEYS", 50_000_000)?;
    let load = KeyedLoad {
        topic: "keys".to_owned(),
        records,
        key: |offset| offset,
        value_bytes: 1,
        codec: "none",
    };
    let cpu_seconds = load.on_ottla(&mut server).await?;
    let peak = server.process()?.peak_resident_bytes()?;
    let written = server.scrape().await?.sum("ottla_merge_bytes_total", &[]);
    let table = Table::begin(&["keys", "peak resident (MiB)", "CPU-seconds", "written (MiB)"]);
    table.row(&[records.to_string(), mib(peak), format!("{cpu_seconds:.0}"), mib(written as u64)]);
    ensure!(peak <= 512 << 20, "the node exceeded its limit");
    server.stop().await?;
    scratch.done();
    Ok(())
}

fn compactor(scratch: &Scratch) -> Result<Ottla> {
    let server = Ottla::new(scratch, "ottla")?
        .env("OTTLA__MERGE__AGE", "0ms")
        .env("OTTLA__MERGE__INTERVAL", "200ms");
    Ok(server.env("OTTLA__SWEEP__CONDEMNED_DELAY", "1s").env("OTTLA__SWEEP__INTERVAL", "1s"))
}

impl KeyedLoad {
    /// Key compaction is the first merge of these records.
    async fn on_ottla(&self, server: &mut Ottla) -> Result<f64> {
        let bootstrap = server.bootstrap();
        ensure!(server.run_beside("merge pause").await?.0.success());
        self.write(&bootstrap).await?;
        topic::set_config(&bootstrap, Some(&self.topic), "cleanup.policy", "compact").await?;
        let before = server.process()?.cpu_seconds()?;
        ensure!(server.run_beside("merge resume").await?.0.success());
        let so_far = server.process()?.cpu_seconds()? - before;
        Ok(so_far + self.compact(&bootstrap, server.process()?).await?)
    }

    /// Writes the records, then one key three times. The last record rolls Kafka's segment.
    async fn write(&self, bootstrap: &str) -> Result<()> {
        topic::create_with(
            bootstrap,
            &self.topic,
            1,
            &[("segment.ms", "600000"), ("min.cleanable.dirty.ratio", "0")],
        )
        .await?;
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", bootstrap).set("compression.type", self.codec);
        let producer: ThreadedProducer<DefaultProducerContext> =
            config.set("linger.ms", "50").set("enable.idempotence", "true").create()?;
        let text: String =
            (0..100_000u64).map(|at| format!("{} ", at.wrapping_pow(5) % 9_973)).collect();
        let now = Clock::system().now().0;
        for offset in 0..self.records + 3 {
            let key = if offset < self.records {
                format!("{:0KEY_BYTES$}", (self.key)(offset))
            } else {
                "end".to_owned()
            };
            let value = &text[offset as usize * 7_919 % (text.len() - self.value_bytes)..]
                [..self.value_bytes];
            let time = if offset < self.records + 2 { now - 3_600_000 } else { now };
            while let Err((error, _)) =
                producer.send(BaseRecord::to(&self.topic).key(&key).payload(value).timestamp(time))
            {
                ensure!(error.rdkafka_error_code() == Some(RDKafkaErrorCode::QueueFull), error);
                delay(Duration::from_millis(5)).await;
            }
            if offset + 1 >= self.records {
                producer.flush(TIMEOUT)?;
            }
        }
        Ok(())
    }

    /// Compacts the topic, and deletes it. Returns the server's CPU seconds for the compaction.
    async fn compact(&self, bootstrap: &str, server: &Process) -> Result<f64> {
        let (before, began, replaced) =
            (server.cpu_seconds()?, Instant::now(), self.records as i64);
        topic::set_config(bootstrap, Some(&self.topic), "cleanup.policy", "compact").await?;
        while topic::read_from(bootstrap, &self.topic, 0, replaced)
            .await?
            .records
            .first()
            .context("no last record")?
            .0
            == replaced
        {
            ensure!(began.elapsed() < TIMEOUT, "{} is not compacted after {TIMEOUT:?}", self.topic);
            delay(Duration::from_millis(250)).await;
        }
        let cpu_seconds = server.cpu_seconds()? - before;
        topic::delete(bootstrap, &self.topic).await?;
        Ok(cpu_seconds)
    }
}
