//! Both ends of a chain: the producer of its source, and the consumer that checks and times its output.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ottla_tests::paced::Latencies;
use rdkafka::Message;
use rdkafka::consumer::BaseConsumer;
use rdkafka::producer::BaseRecord;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::clients::{TIMEOUT, Writer, subscribe};
use super::{PARTITIONS, STAGES};

/// With the other fields, a value has about 250 bytes.
const TEXT_BYTES: usize = 200;

/// The value of every record.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order<'a> {
    number: u64,
    /// Since the first record of the chain.
    sent_micros: u64,
    /// The stages that have processed it.
    stages: usize,
    text: &'a str,
}

impl Order<'_> {
    /// The work of a stage.
    pub fn processed(self) -> Self {
        Self { stages: self.stages + 1, ..self }
    }
}

/// The outcome of a load.
pub struct Arrivals {
    /// From the first send to the last arrival.
    pub records_per_second: f64,
    /// From the send of each record to its arrival.
    pub latencies: Latencies,
}

pub struct ChainEnds {
    source: String,
    writer: Writer,
    consumer: BaseConsumer,
    begin: Instant,
    /// The number of the next order.
    sent: u64,
}

impl ChainEnds {
    pub fn new(bootstrap: &str, source: &str, output: &str) -> Result<Self> {
        Ok(Self {
            source: source.to_owned(),
            writer: Writer::new(bootstrap, &[])?,
            consumer: subscribe(bootstrap, output, output, &[])?,
            begin: Instant::now(),
            sent: 0,
        })
    }

    /// Sends records with this pause between them. Fails unless each arrives once, through all stages.
    pub fn run(&mut self, records: u64, pause: Duration) -> Result<Arrivals> {
        let Self { source, writer, consumer, begin, sent } = self;
        let begin = *begin;
        let first = *sent;
        *sent += records;
        let started = Instant::now();
        let send = move || {
            let text = "x".repeat(TEXT_BYTES);
            for number in first..first + records {
                wait_until(started + pause * u32::try_from(number - first)?);
                let sent_micros = begin.elapsed().as_micros() as u64;
                let order = Order { number, sent_micros, stages: 0, text: &text };
                let key = number.to_string();
                let value = serde_json::to_vec(&order)?;
                let record = BaseRecord::to(source).key(key.as_bytes()).payload(&value[..]);
                writer.send(record.partition((number % PARTITIONS as u64) as i32))?;
            }
            writer.flush()
        };
        thread::scope(|scope| {
            let sender = scope.spawn(send);
            let latencies = receive(consumer, begin, first, records);
            let records_per_second = records as f64 / started.elapsed().as_secs_f64();
            sender.join().map_err(|_| anyhow!("the producer panicked"))??;
            Ok(Arrivals { records_per_second, latencies: latencies? })
        })
    }
}

fn wait_until(due: Instant) {
    while let Some(left) = due.checked_duration_since(Instant::now()) {
        thread::park_timeout(left);
    }
}

fn receive(consumer: &BaseConsumer, begin: Instant, first: u64, records: u64) -> Result<Latencies> {
    let mut has_arrived = vec![false; records as usize];
    let mut latencies = Latencies::default();
    let mut last_arrival = Instant::now();
    while latencies.count() < has_arrived.len() {
        // A poll also ends without a record when it has handled a rebalance.
        let Some(message) = consumer.poll(TIMEOUT) else {
            let arrived = latencies.count();
            ensure!(last_arrival.elapsed() < TIMEOUT, "only {arrived} of {records} have arrived");
            continue;
        };
        last_arrival = Instant::now();
        let message = message?;
        let order: Order<'_> = serde_json::from_slice(message.payload().context("no value")?)?;
        ensure!(order.stages == STAGES.len(), "{order:?} has skipped or repeated a stage");
        let index = order.number.checked_sub(first);
        let slot = index.and_then(|index| has_arrived.get_mut(index as usize));
        *slot.filter(|slot| !**slot).with_context(|| format!("{order:?} has come twice"))? = true;
        latencies.push(last_arrival - begin - Duration::from_micros(order.sent_micros));
    }
    Ok(latencies)
}
