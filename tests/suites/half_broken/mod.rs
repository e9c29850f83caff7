//! A broker that has lost the store, its session or its watch, and that clients still reach.

mod session;
mod store;
mod watch;

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::topic;
use ottla_tests::wait::{SOON, Wait};

const TOPIC: &str = "t";

/// Sends one record to partition 0 with the shortest time-out, and returns the error code.
async fn produce(broker: &Ottla, value: &str) -> Result<i16> {
    // Without a timestamp of its own, the record is as old as its commit.
    let batch = topic::batch(&[value.to_owned()], -1, None)?;
    let request = topic::produce_request(TOPIC, 0, batch).with_timeout_ms(1);
    Ok(topic::produce_one(&broker.bootstrap(), &request).await?.0)
}

/// Repeats [`produce`] until it has this error code.
async fn produce_until(broker: &Ottla, value: &str, code: i16) -> Result<()> {
    let wait = Wait::new("the expected response to a produce", SOON);
    while produce(broker, value).await? != code {
        wait.pause().await?;
    }
    Ok(())
}

/// Expects these values in partition 0, each once or more, and no others. They are in the order of the alphabet.
async fn expect_values(broker: &Ottla, expected: &[&str]) -> Result<()> {
    let wait = Wait::new("the records", SOON);
    let content = loop {
        match topic::read(&broker.bootstrap(), TOPIC, 0).await {
            Ok(content) => break content,
            Err(error) => wait.pause().await.map_err(|late| error.context(late))?,
        }
    };
    let values: BTreeSet<&str> = content.records.iter().map(|(.., value)| &**value).collect();
    ensure!(values.iter().eq(expected), "{:?}", content.records);
    Ok(())
}

/// Waits until a broker's Metadata has this number of brokers.
async fn until_shown(broker: &Ottla, count: usize) -> Result<()> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let wait = Wait::new("a change of the brokers in Metadata", SOON);
    while client.brokers().await? != count {
        wait.pause().await?;
    }
    Ok(())
}

/// Waits until a fault of a node has begun, or ended.
async fn until_fault_is(node: &Ottla, kind: &str, is_active: bool) -> Result<()> {
    let wait = Wait::new("the beginning or end of a fault", SOON);
    while (node.scrape().await?.sum("ottla_fault_active", &[("kind", kind)]) > 0.0) != is_active {
        wait.pause().await?;
    }
    Ok(())
}

/// Fetches partition 0 from its start. Returns the error code and the high watermark.
async fn fetch(client: &mut RawClient) -> Result<(i16, i64)> {
    let response = client.call(version::FETCH, &topic::fetch_request(TOPIC, 0, 0)).await?;
    let partition = response.responses.first().and_then(|topic| topic.partitions.first());
    let partition = partition.context("no partition in the response")?;
    Ok((partition.error_code, partition.high_watermark))
}
