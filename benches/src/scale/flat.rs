//! A node whose records live shortly. After a while nothing of it may grow, however long it runs.
//!
//! One producer writes small records, and waits for each before it sends the next, for an hour (`FOR`). They expire
//! within seconds, and everything that follows from that is as hasty: merges, deletes, snapshots. The first
//! fifth of the samples shows how the node fills. The others are two halves. The case fails when the largest figure of
//! the second half exceeds that of the first by more than a tenth and what [`Figure::slack`] allows.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::scrape::Scrape;
use ottla_tests::{Scratch, durations, topic};
use tokio::time::Instant;

use crate::table::Table;

const TOPIC: &str = "flat";
const PARTITIONS: i32 = 16;
/// The same for the whole time, so that the sizes don't follow the machine's speed.
const RECORDS_PER_SECOND: u32 = 100;
const RECORD_BYTES: usize = 1_024;
/// The time between two samples, unless there would be fewer than [`SAMPLES_MIN`].
const INTERVAL: Duration = Duration::from_secs(60);
const SAMPLES_MIN: u32 = 20;

const SETTINGS: [(&str, &str); 9] = [
    // The archive has a snapshot for every 3,600 pieces of the log.
    ("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "100ms"),
    ("OTTLA__CACHE__BYTES", "4MiB"),
    ("OTTLA__CONTROLLER__LOG_FILE_SIZE", "64KiB"),
    ("OTTLA__CONTROLLER__SNAPSHOT_ENTRIES", "500"),
    ("OTTLA__MERGE__AGE", "2s"),
    ("OTTLA__MERGE__INTERVAL", "1s"),
    ("OTTLA__SWEEP__INTERVAL", "1s"),
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "5s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "5s"),
];
const CONFIGS: [(&str, &str); 2] =
    [("retention.ms", "5000"), ("message.timestamp.type", "LogAppendTime")];

/// A size of the node.
struct Figure {
    name: &'static str,
    /// It may grow by so much in addition to a tenth.
    slack: u64,
}

const MIB: u64 = 1 << 20;

/// sled's files grow by 64 MiB before the tree is written anew, whatever is in it. The others go up and down with
/// passes of the sweep, snapshots, and the allocator.
const FIGURES: [Figure; 9] = [
    Figure { name: "bytes in the bucket", slack: 4 * MIB },
    Figure { name: "files in the bucket", slack: 200 },
    Figure { name: "objects", slack: 200 },
    Figure { name: "extents", slack: 500 },
    Figure { name: "bytes of the log", slack: MIB },
    Figure { name: "bytes of sled", slack: 80 * MIB },
    Figure { name: "bytes of snapshots", slack: MIB },
    Figure { name: "descriptors", slack: 10 },
    Figure { name: "bytes of memory", slack: 16 * MIB },
];

type Sample = [u64; FIGURES.len()];

/// See the module.
pub async fn run() -> Result<()> {
    let during = std::env::var("OTTLA_SCALE_FOR").unwrap_or_else(|_| "1h".to_owned());
    let during = durations::parse(&during)?;
    let interval = INTERVAL.min(during / SAMPLES_MIN);
    ensure!(interval >= Duration::from_secs(5), "the node needs more time than {during:?}");
    let scratch = Scratch::new("scale-flat")?;
    let server = Ottla::new(&scratch, "ottla")?
        .objects_only("every record is to add an object and an extent");
    let mut server = SETTINGS.iter().fold(server, |server, (name, value)| server.env(name, value));
    server.start().await?;
    topic::create_with(&server.bootstrap(), TOPIC, PARTITIONS, &CONFIGS).await?;

    let columns: Vec<&str> =
        ["seconds", "records"].into_iter().chain(FIGURES.iter().map(|f| f.name)).collect();
    let table = Table::begin(&columns);
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let (begin, mut samples) = (Instant::now(), Vec::new());
    while begin.elapsed() + interval / 2 < during {
        let records = write(&mut client, interval).await?;
        let sample = sample(&mut server).await?;
        let seconds = begin.elapsed().as_secs();
        let cells = [seconds, records].into_iter().chain(sample);
        table.row(&cells.map(|cell| cell.to_string()).collect::<Vec<_>>());
        samples.push(sample);
    }
    server.stop().await?;
    let grown = grown(&samples);
    ensure!(grown.is_empty(), "more in the second half than in the first: {}", grown.join(", "));
    println!("\nNothing has grown.");
    scratch.done();
    Ok(())
}

/// Writes one record after the other, and returns their number.
async fn write(client: &mut RawClient, during: Duration) -> Result<u64> {
    let begin = Instant::now();
    let batch = topic::batch(&["x".repeat(RECORD_BYTES)], 0, None)?;
    let mut records = 0;
    while begin.elapsed() < during {
        let partition = (records % PARTITIONS as u64) as i32;
        let request = topic::produce_request(TOPIC, partition, batch.clone());
        let response = client.call(version::PRODUCE, &request).await?;
        let topics = response.responses.first().context("no topic")?;
        let error = topics.partition_responses.first().context("no partition")?.error_code;
        ensure!(error == 0, "error {error}");
        records += 1;
        let due = Duration::from_secs(records) / RECORDS_PER_SECOND;
        delay(due.saturating_sub(begin.elapsed())).await;
    }
    Ok(records)
}

async fn sample(server: &mut Ottla) -> Result<Sample> {
    let scrape: Scrape = server.scrape().await?;
    let entries = |kind| scrape.sum("ottla_state_entries", &[("kind", kind)]) as u64;
    let (controller, bucket) = (server.data().join("controller"), server.data().join("objects"));
    let (files, bytes) = usage(&bucket)?;
    Ok([
        bytes,
        files,
        entries("object"),
        entries("extent"),
        usage(&controller.join("raft"))?.1,
        usage(&controller.join("checkpoint"))?.1,
        usage(&controller.join("snapshots"))?.1,
        scrape.sum("process_open_fds", &[]) as u64,
        server.process()?.resident_bytes()?,
    ])
}

/// The number of files below a folder and their length. Files come and go meanwhile.
pub fn usage(folder: &Path) -> Result<(u64, u64)> {
    let (mut files, mut bytes) = (0, 0);
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let Ok(metadata) = entry.metadata() else { continue };
        let (more, longer) =
            if metadata.is_dir() { usage(&entry.path())? } else { (1, metadata.len()) };
        (files, bytes) = (files + more, bytes + longer);
    }
    Ok((files, bytes))
}

/// The figures that have grown, with the most of both halves.
fn grown(samples: &[Sample]) -> Vec<String> {
    let (_, steady) = samples.split_at(samples.len() / 5);
    let (first, second) = steady.split_at(steady.len() / 2);
    let most = |half: &[Sample], at: usize| half.iter().map(|s| s[at]).max().unwrap_or_default();
    let halves = (0..).zip(&FIGURES).map(|(at, f)| (f, most(first, at), most(second, at)));
    let grown =
        halves.filter(|(figure, first, second)| *second > first + first / 10 + figure.slack);
    grown.map(|(figure, first, second)| format!("{}: {first}, {second}", figure.name)).collect()
}
