//! A controller's state after a million transactions of one record, a tenth of them aborted, and after the same records
//! without transactions. One node on a directory merges within seconds.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::{EndTxnRequest, InitProducerIdRequest, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::topic::{self, ProducerSequence};
use tokio::task::JoinSet;

use crate::Bench;
use crate::side::Side;
use crate::targets::{ABORTED_RANGES, TRANSACTION_STATE};

const RECORDS: u32 = 1_000_000;
const PRODUCERS: u32 = 200;
const PARTITIONS: u32 = 4;
/// Merges rest when the number of extents is the same for so long.
const REST: Duration = Duration::from_secs(10);
/// The versions of KIP-890, which need no further request.
const PRODUCE_VERSION: i16 = 12;
const END_VERSION: i16 = 5;

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for (is_transactional, measures) in [false, true].into_iter().zip(TRANSACTION_STATE) {
            println!("transaction-state, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-transaction-state")?;
            let node = Ottla::new(&scratch, "ottla")?;
            let mut node = node.env("OTTLA__MERGE__INTERVAL", "1s").env("OTTLA__MERGE__AGE", "2s");
            node.start().await?;
            topic::create(&node.bootstrap(), "ledger", PARTITIONS as i32).await?;
            let mut producers = JoinSet::new();
            for number in 0..PRODUCERS {
                producers.spawn(write(node.bootstrap(), number, is_transactional));
            }
            producers.join_all().await.into_iter().collect::<Result<()>>()?;
            let entries = async |kind| {
                anyhow::Ok(node.scrape().await?.sum("ottla_state_entries", &[("kind", kind)]))
            };
            let mut extents = -1.0;
            while std::mem::replace(&mut extents, entries("extent").await?) != extents {
                delay(REST).await;
            }
            let bytes = node.scrape().await?.sum("ottla_memory_bytes", &[("owner", "state")]);
            bench.report.add(measures[0], Side::Ottla, bytes / 1e6);
            bench.report.add(measures[1], Side::Ottla, extents);
            if is_transactional {
                bench.report.add(ABORTED_RANGES, Side::Ottla, entries("aborted_range").await?);
            }
            drop(node);
            scratch.done();
        }
    }
    Ok(())
}

async fn write(bootstrap: String, number: u32, is_transactional: bool) -> Result<()> {
    let mut client = RawClient::connect(&bootstrap).await?;
    let id =
        is_transactional.then(|| TransactionalId(StrBytes::from_string(format!("load-{number}"))));
    let init = InitProducerIdRequest::default()
        .with_transactional_id(id.clone())
        .with_transaction_timeout_ms(600_000);
    let producer = client.call(4, &init).await?.producer_id;
    for step in 0..RECORDS / PRODUCERS {
        let (epoch, sequence) = if is_transactional { (step as i16, 0) } else { (0, step as i32) };
        let from = ProducerSequence { producer_id: producer.0, epoch, sequence };
        let batch =
            topic::batch(&[step.to_string()], ottla_env::Clock::system().now().0, Some(from))?;
        let batch = if is_transactional { topic::as_transactional(&batch) } else { batch };
        let request = topic::produce_request("ledger", (number % PARTITIONS) as i32, batch);
        let written =
            client.call(PRODUCE_VERSION, &request.with_transactional_id(id.clone())).await?;
        ensure!(written.responses[0].partition_responses[0].error_code == 0, "{written:?}");
        let Some(id) = id.clone() else { continue };
        let end = EndTxnRequest::default()
            .with_transactional_id(id)
            .with_producer_id(producer)
            .with_producer_epoch(epoch)
            .with_committed(step % 10 != 0);
        let ended = client.call(END_VERSION, &end).await?;
        ensure!(ended.error_code == 0, "{ended:?}");
    }
    Ok(())
}
