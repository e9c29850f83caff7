//! Ordered appends, in the library and over HTTP.

mod failures;
mod http;
mod library;
mod tenants;

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla::{AppendReceipt, ErrorKind, Ottla, Record, SourceRecord, Start};
use ottla_tests::wait::{SOON, Wait};

const POLL: Duration = Duration::from_millis(200);

/// The value of a record behind all others.
const END: &str = "end";

/// A record whose value is its position.
fn numbered(number: u64, topic: &str) -> SourceRecord {
    SourceRecord::new(number, topic, Record::new(number.to_string()).with_partition(0))
}

fn all_numbered(numbers: RangeInclusive<u64>, topic: &str) -> Vec<SourceRecord> {
    numbers.map(|number| numbered(number, topic)).collect()
}

fn counts(receipt: &AppendReceipt) -> [usize; 2] {
    [receipt.appended, receipt.skipped]
}

/// The error of an operation that must fail in this way.
fn refusal<T>(outcome: Result<T, ottla::Error>, kind: ErrorKind) -> Result<ottla::Error> {
    let error = outcome.err().with_context(|| format!("no error of the kind {kind:?}"))?;
    ensure!(error.kind() == kind, "{error:?}");
    Ok(error)
}

/// All committed numbers in partition 0 of a topic. It writes one more record, and reads up to there.
async fn committed(instance: &Ottla, topic: &str) -> Result<Vec<u64>> {
    let last = Record::new(END).with_key(END).with_partition(0);
    let end = instance.producer().await?.send(topic, [last]).await?.remove(0);
    let mut reader = instance.reader(topic, Start::Earliest).await?;
    let mut numbers = Vec::new();
    let wait = Wait::new("the end of the topic", 3 * SOON);
    loop {
        for record in reader.poll(POLL).await?.iter().filter(|record| record.partition == 0) {
            if record.offset == end.offset {
                return Ok(numbers);
            }
            let value = str::from_utf8(record.value.as_deref().unwrap_or_default())?;
            if value != END {
                numbers.push(value.parse()?);
            }
        }
        wait.pause().await?;
    }
}

async fn check_committed(instance: &Ottla, topic: &str, wanted: RangeInclusive<u64>) -> Result<()> {
    let found = committed(instance, topic).await?;
    ensure!(found.iter().copied().eq(wanted), "{topic} has {found:?}");
    Ok(())
}

mod manual {
    include!("example.rs");

    #[tokio::test]
    async fn the_example_runs() -> anyhow::Result<()> {
        ottla_tests::isolate!(Light);
        assert!(include_str!("../../../docs/appends.md").contains(include_str!("example.rs")));
        Ok(main()?)
    }
}
