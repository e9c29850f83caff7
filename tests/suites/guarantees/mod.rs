//! The cells and the example of `docs/guarantees.md`.

mod delivery;
mod durability;
mod example;
mod page;

use std::time::Duration;

use anyhow::Result;
use ottla::{Ottla, Record, StoredRecord};
use ottla_tests::wait::{SOON, Wait};

const PAGE: &str = include_str!("../../../docs/guarantees.md");
const POLL: Duration = Duration::from_millis(200);

async fn send(instance: &Ottla, topic: &str, value: &str) -> Result<()> {
    instance.producer().await?.send(topic, [Record::new(value.to_owned())]).await?;
    Ok(())
}

/// Polls until the value `last` has arrived. Returns all records up to then.
async fn poll_until(
    last: &str,
    mut poll: impl AsyncFnMut() -> Result<Vec<StoredRecord>, ottla::Error>,
) -> Result<Vec<StoredRecord>> {
    let wait = Wait::new("a record", SOON);
    let mut records = poll().await?;
    while !values(&records).contains(&last) {
        wait.pause().await?;
        records.extend(poll().await?);
    }
    Ok(records)
}

fn values(records: &[StoredRecord]) -> Vec<&str> {
    let bytes = records.iter().map(|record| record.value.as_deref().unwrap_or_default());
    bytes.map(|value| str::from_utf8(value).expect("the tests write text")).collect()
}
