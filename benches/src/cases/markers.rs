//! Transactions over 1,000 partitions in [three zones](crate::three_zones) of Ottla. Their records go into objects, so each
//! marker lies between extents of objects and needs one of its own.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, TransactionalId,
};
use ottla_env::delay;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::topic::{self, ProducerSequence};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::Bench;
use crate::targets::zones::{MARKER_BACKLOG, MARKER_RATE};
use crate::three_zones::Rivals;

const PARTITIONS: i32 = 1_000;

/// Each commits a transaction a second: 32,000 markers in all.
const PRODUCERS: u32 = 32;
const PERIOD: Duration = Duration::from_secs(1);

const LOAD: Duration = Duration::from_secs(30);

/// The last version of both requests in which a client adds its partitions itself.
const TRANSACTION_VERSION: i16 = 3;

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("markers, run {run} of {}", bench.runs);
            let servers = rivals.of(side)?;
            let bootstrap = servers.bootstrap();
            let name = servers.create("markers", PARTITIONS).await?;
            topic::set_config(&bootstrap, Some(&name), "ottla.write.class", "bulk").await?;
            let begin = Instant::now();
            let mut producers = JoinSet::new();
            for (number, broker) in (0..PRODUCERS).zip(bootstrap.split(',').cycle()) {
                let client = RawClient::connect(broker).await?;
                let first = begin + PERIOD * number / PRODUCERS;
                producers.spawn(transact(client, name.clone(), number, first..begin + LOAD));
            }
            let mut backlog_max: f64 = 0.0;
            while begin.elapsed() < LOAD {
                delay(Duration::from_secs(1)).await;
                backlog_max =
                    backlog_max.max(servers.total("ottla_inline_backlog_seconds", &[]).await?);
            }
            let commits = producers.join_all().await.into_iter().sum::<Result<i32>>()?;
            bench.report.add(
                MARKER_RATE,
                side,
                f64::from(commits * PARTITIONS) / begin.elapsed().as_secs_f64(),
            );
            bench.report.add(MARKER_BACKLOG, side, backlog_max);
            servers.delete(&name).await?;
        }
    }
    Ok(())
}

/// Commits a transaction in each period of this time, and returns their number.
async fn transact(
    mut client: RawClient,
    name: String,
    number: u32,
    during: std::ops::Range<Instant>,
) -> Result<i32> {
    let id = TransactionalId(format!("{name}-{number}").into());
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(60_000);
    let producer = client.call(version::INIT_PRODUCER_ID, &init).await?;
    ensure!(producer.error_code == 0, "{producer:?}");
    let added = AddPartitionsToTxnTopic::default()
        .with_name(topic_name(&name))
        .with_partitions((0..PARTITIONS).collect());
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id.clone())
        .with_v3_and_below_producer_id(producer.producer_id)
        .with_v3_and_below_producer_epoch(producer.producer_epoch)
        .with_v3_and_below_topics(vec![added]);
    let end = EndTxnRequest::default()
        .with_transactional_id(id.clone())
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);
    let mut commits = 0;
    let mut due = during.start;
    while due.max(Instant::now()) < during.end {
        delay(due.saturating_duration_since(Instant::now())).await;
        client.call(TRANSACTION_VERSION, &add).await?;
        let from = ProducerSequence {
            producer_id: producer.producer_id.0,
            epoch: producer.producer_epoch,
            sequence: commits,
        };
        let batch = topic::as_transactional(&topic::batch(
            &["x".to_owned()],
            1_700_000_000_000,
            Some(from),
        )?);
        let mut produce =
            topic::produce_request(&name, 0, batch.clone()).with_transactional_id(Some(id.clone()));
        let data = |index| {
            PartitionProduceData::default().with_index(index).with_records(Some(batch.clone()))
        };
        produce.topic_data[0].partition_data.extend((1..PARTITIONS).map(data));
        let response = client.call(version::PRODUCE, &produce).await?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let refused = results.find(|result| result.error_code != 0);
        ensure!(refused.is_none(), "{refused:?}");
        let ended = client.call(TRANSACTION_VERSION, &end).await?;
        ensure!(ended.error_code == 0, "{ended:?}");
        commits += 1;
        due += PERIOD;
    }
    Ok(commits)
}
