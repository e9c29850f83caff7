//! A server under attack, and the checks after the attack: no panic, bounded memory, others served,
//! all descriptors released.

pub mod bombs;

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};

use crate::ottla::Ottla;
use crate::raw::RawClient;
use crate::wait::{SOON, Wait};
use crate::{Scratch, topic};

/// The topic that every server here has, with two partitions.
pub const TOPIC: &str = "edge";

/// The length of a value whose batch goes into an object, unless its producer has waited for several.
pub const OBJECT_VALUE_BYTES: usize = 60_000;

/// Address of the honest client of a test.
pub const HONEST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 99);

/// Descriptors that may be open more than before the attack: segments, a scrape.
const DESCRIPTORS_SLACK: usize = 16;

/// Parts of log lines that show a defect of a connection or any other part.
const SIGNS_OF_DEFECTS: [&str; 3] = ["panic", "ERROR", "memory allocation of"];

/// A server, with its memory and descriptors before the attack.
#[derive(Debug)]
pub struct Edge {
    /// The server.
    pub server: Ottla,
    /// The address for clients.
    pub bootstrap: String,
    scratch: Scratch,
    resident: u64,
    peak: u64,
    descriptors: usize,
}

impl Edge {
    /// A server with these flags. Tests open thousands of connections, so their rate has no bound.
    pub async fn start(test: &str, flags: &[(&str, &str)]) -> Result<Self> {
        let scratch = Scratch::new(test)?;
        let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__KAFKA__CONNECTIONS_RATE", "0");
        for (name, value) in flags {
            server = server.env(name, value);
        }
        server.start().await?;
        let bootstrap = server.bootstrap();
        topic::create(&bootstrap, TOPIC, 2).await?;
        let resident = server.process()?.resident_bytes()?;
        let descriptors = descriptors(&mut server)?;
        Ok(Self { server, bootstrap, scratch, resident, peak: resident, descriptors })
    }

    /// Has all batches of its topic go into objects, also those of a producer that waits.
    pub async fn write_only_objects(&self) -> Result<()> {
        topic::set_config(&self.bootstrap, Some(TOPIC), "ottla.write.class", "bulk").await
    }

    /// Checks that an honest client is served, and writes and reads one record.
    pub async fn serves_others(&mut self) -> Result<()> {
        let mut client = RawClient::connect_from(HONEST, &self.bootstrap).await?;
        ensure!(client.brokers().await? == 1, "no broker in the metadata");
        let batch = topic::batch(&["honest".to_owned()], 0, None)?;
        let request = topic::produce_request(TOPIC, 1, batch);
        let response = client.call(crate::raw::version::PRODUCE, &request).await?;
        let written = &response.responses[0].partition_responses[0];
        ensure!(written.error_code == 0, "produce: {written:?}");
        // The fetch waits as consumers do: the view of a busy broker may be a moment behind the
        // acknowledgement.
        let request = topic::fetch_request(TOPIC, 1, written.base_offset)
            .with_max_wait_ms(50_000)
            .with_min_bytes(1);
        let response = client.call(crate::raw::version::FETCH, &request).await?;
        let read = &response.responses[0].partitions[0];
        ensure!(read.error_code == 0, "fetch: {read:?}");
        ensure!(read.records.as_ref().is_some_and(|records| !records.is_empty()), "no records");
        self.record_peak_memory()
    }

    /// Waits for the first line of the log that contains `text`. A connection may be closed before
    /// its line is written.
    pub async fn wait_for_log_line(&self, text: &str) -> Result<String> {
        let wait = Wait::new("a line in the log", SOON);
        loop {
            let log = self.server.output();
            if let Some(line) = log.lines().find(|line| line.contains(text)) {
                return Ok(line.to_owned());
            }
            wait.pause().await.with_context(|| format!("no line in the log says {text:?}"))?;
        }
    }

    /// Records the peak of the memory so far.
    pub fn record_peak_memory(&mut self) -> Result<()> {
        self.peak = self.server.process()?.peak_resident_bytes()?;
        Ok(())
    }

    /// Bytes by which memory has grown since the start, at most.
    pub fn grown(&self) -> u64 {
        self.peak - self.resident
    }

    /// Checks the server after the attack. `grown_max` bounds the growth of its memory since the
    /// start.
    pub async fn survived(mut self, grown_max: u64) -> Result<()> {
        self.server.process()?.check_running()?;
        self.serves_others().await?;
        let grown = self.grown() >> 20;
        ensure!(grown <= grown_max >> 20, "memory grew by {grown} MiB");
        let wait = Wait::new("the release of descriptors", SOON);
        loop {
            let open = descriptors(&mut self.server)?;
            if open <= self.descriptors + DESCRIPTORS_SLACK {
                break;
            }
            let before = self.descriptors;
            wait.pause()
                .await
                .with_context(|| format!("{open} descriptors are open, {before} before"))?;
        }
        let log = self.server.output();
        for sign in SIGNS_OF_DEFECTS {
            let line = log.lines().find(|line| line.contains(sign));
            ensure!(line.is_none(), "in the log: {}", line.unwrap_or_default());
        }
        self.scratch.done();
        Ok(())
    }
}

/// Open descriptors of the server.
fn descriptors(server: &mut Ottla) -> Result<usize> {
    Ok(std::fs::read_dir(format!("/proc/{}/fd", server.process()?.id()?))?.count())
}
