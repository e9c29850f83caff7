//! The servers that are compared.

use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ottla_benches::{consume, produce};
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Latencies;
use ottla_tests::server::Server;
use ottla_tests::versitygw::Versitygw;
use rustix::fs::{Advice, fadvise};
use tokio::time::Instant;

use crate::Bench;
use crate::targets::Measure;
use crate::warm_up::WarmUp;

/// The records of a round of the warm-up.
const WARM_UP_RECORDS: u64 = 100_000;
/// The topic of these records.
pub const WARM_UP: &str = "warm-up";

/// Settings besides the defaults, in the words of each server.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServerSettings {
    /// Lines of Kafka's properties file.
    pub kafka: &'static str,
    /// Environment variables of Ottla.
    pub ottla: &'static [(&'static str, &'static str)],
}

/// A server in the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The reference.
    Kafka,
    /// The binary under test.
    Ottla,
    /// Another binary of Ottla, named by `OTTLA_BENCH_BASELINE`. Its figures are never published.
    Baseline,
}

/// The binary of [`Side::Baseline`], if there is one.
pub fn baseline() -> Option<PathBuf> {
    env::var_os("OTTLA_BENCH_BASELINE").filter(|path| !path.is_empty()).map(PathBuf::from)
}

impl Side {
    /// The name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kafka => "Kafka",
            Self::Ottla => "Ottla",
            Self::Baseline => "Baseline",
        }
    }

    /// A node of this side's binary that is not started yet.
    pub fn node(self, scratch: &Scratch) -> Result<Ottla> {
        let mut node = Ottla::new(scratch, "ottla")?;
        node.set_binary(self.binary());
        Ok(node)
    }

    /// Three controllers of this side's binary and a broker in each zone, not started yet.
    pub fn cluster(self, scratch: &Scratch, zones: &[&str], s3: &Versitygw) -> Result<Cluster> {
        let mut cluster = Cluster::new(scratch, 3, zones, Some(s3))?;
        cluster.nodes().for_each(|node| node.set_binary(self.binary()));
        Ok(cluster)
    }

    /// `None` is the binary under test.
    pub fn binary(self) -> Option<PathBuf> {
        assert_ne!(self, Self::Kafka, "Kafka is no binary of Ottla");
        baseline().filter(|_| self == Self::Baseline)
    }

    /// A fresh server with default settings, warmed up.
    pub async fn start(self) -> Result<Running> {
        self.start_with(ServerSettings::default()).await
    }

    /// The same with other settings. Only one server of a side runs at a time: its folder has the side's name.
    pub async fn start_with(self, settings: ServerSettings) -> Result<Running> {
        let scratch = Scratch::new(&format!("bench-{}", self.name()))?;
        let server = match self {
            Self::Kafka => {
                Server::Kafka(Box::new(Kafka::start_with(&scratch, settings.kafka).await?))
            }
            Self::Ottla | Self::Baseline => {
                let mut server = self.node(&scratch)?;
                for (name, value) in settings.ottla {
                    server.set_env(name, value);
                }
                server.start().await?;
                Server::Ottla(Box::new(server))
            }
        };
        let mut running = Running { server, scratch };
        let bootstrap = running.server.bootstrap();
        running.warm_up(&bootstrap, &[]).await?;
        Ok(running)
    }
}

/// A running server.
pub struct Running {
    pub server: Server,
    pub scratch: Scratch,
}

/// Seconds on the clock and of the server's processors.
pub struct Timed {
    pub seconds: f64,
    pub cpu_seconds: f64,
}

impl Running {
    /// Creates a topic.
    pub async fn create(&self, topic: &str, partitions: i32) -> Result<()> {
        ottla_tests::topic::create(&self.server.bootstrap(), topic, partitions).await
    }

    /// Writes and reads topics at an address, with these settings of the clients, until the server's rate is steady.
    pub async fn warm_up(&mut self, address: &str, settings: &[(&str, &str)]) -> Result<()> {
        let mut warm_up = WarmUp::default();
        for round in 0.. {
            // The first topic stays, for the warm-up after a restart.
            let topic = if round == 0 { WARM_UP.to_owned() } else { format!("{WARM_UP}-{round}") };
            let writing = produce::Load { settings, ..produce::Load::of(&topic, WARM_UP_RECORDS) };
            let reading = consume::ReadLoad { settings, ..consume::ReadLoad::of(&topic) };
            self.create(&topic, writing.partitions).await?;
            warm_up.add_round(
                self.timed(|_| writing.run(address).and_then(|()| reading.run(address)))?
                    .cpu_seconds,
            );
            if round > 0 {
                ottla_tests::topic::delete(&self.server.bootstrap(), &topic).await?;
            }
            if warm_up.is_over() {
                break;
            }
        }
        Ok(())
    }

    /// Reads the warm-up topic.
    pub fn warm_up_reading(&mut self) -> Result<()> {
        self.timed(|bootstrap| consume::ReadLoad::of(WARM_UP).run(bootstrap)).map(|_| ())
    }

    /// Runs a load outside of the async runtime and measures it; both servers are other processes.
    pub fn timed(&mut self, load: impl FnOnce(&str) -> Result<()> + Send) -> Result<Timed> {
        let bootstrap = self.server.bootstrap();
        let cpu = self.server.process()?.cpu_seconds()?;
        let begin = Instant::now();
        tokio::task::block_in_place(|| load(&bootstrap))?;
        let seconds = begin.elapsed().as_secs_f64();
        let cpu_seconds = self.server.process()?.cpu_seconds()? - cpu;
        Ok(Timed { seconds, cpu_seconds: cpu_seconds.max(0.01) })
    }

    /// Empties the server's own cache by a restart. Kafka has none.
    pub async fn clear_cache(&mut self) -> Result<()> {
        if let Server::Ottla(server) = &mut self.server {
            server.stop().await?;
            server.start().await?;
            self.warm_up_reading()?;
        }
        Ok(())
    }

    /// Drops the server's files from the page cache.
    pub fn drop_page_cache(&self) -> Result<()> {
        tokio::task::block_in_place(|| drop_files(self.scratch.path()))
    }

    /// Ends the server and removes its files.
    pub fn end(self) {
        drop(self.server);
        self.scratch.done();
    }
}

/// Syncs every file below a folder and drops its pages from the page cache.
fn drop_files(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            drop_files(&path)?;
            continue;
        }
        // A server may have removed it meanwhile.
        let Ok(file) = File::open(&path) else { continue };
        let forgotten = file
            .sync_all()
            .and_then(|()| fadvise(&file, 0, None, Advice::DontNeed).map_err(std::io::Error::from));
        forgotten.with_context(|| format!("drop {}", path.display()))?;
    }
    Ok(())
}

impl Bench {
    /// The sides of a run. Their order is reversed in every other one: a server inherits the disk's backlog from the one
    /// before it.
    pub fn sides_in(&self, run: u64) -> Vec<Side> {
        let mut sides = self.sides.clone();
        if run.is_multiple_of(2) {
            sides.reverse();
        }
        sides
    }

    /// The same without Kafka.
    pub fn binaries_in(&self, run: u64) -> Vec<Side> {
        self.sides_in(run).into_iter().filter(|side| *side != Side::Kafka).collect()
    }

    /// Adds MB/s and MB per CPU second.
    pub fn add_throughput(
        &mut self,
        [wall, cpu]: [Measure; 2],
        side: Side,
        bytes: u64,
        timed: &Timed,
    ) {
        let megabytes = bytes as f64 / 1e6;
        self.report.add(wall, side, megabytes / timed.seconds);
        self.report.add(cpu, side, megabytes / timed.cpu_seconds);
    }

    /// Adds the median and the 99th percentile.
    pub fn add_latencies(&mut self, [half, most]: [Measure; 2], side: Side, latencies: &Latencies) {
        self.report.add(half, side, latencies.quantile_ms(0.5));
        self.report.add(most, side, latencies.quantile_ms(0.99));
    }
}

#[cfg(test)]
mod tests {
    use super::Side::{Baseline, Kafka, Ottla};
    use super::*;
    use crate::report::Report;

    fn bench(sides: &[Side]) -> Bench {
        Bench { runs: 2, records: 1, sides: sides.to_vec(), report: Report::default() }
    }

    #[test]
    fn the_sides_swap_places_in_every_run() {
        let paired = bench(&[Kafka, Ottla, Baseline]);
        assert_eq!(paired.sides_in(1), [Kafka, Ottla, Baseline]);
        assert_eq!(paired.sides_in(2), [Baseline, Ottla, Kafka]);
        assert_eq!(bench(&[Kafka, Ottla]).sides_in(2), [Ottla, Kafka]);
        assert_eq!(paired.binaries_in(2), [Baseline, Ottla]);
    }
}
