//! A client that deletes the oldest records of [`TOPIC`] now and then: those that consumers have read and those that
//! they have not, up to an offset between two batches or inside of one.

use std::io;
use std::time::Duration;

use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use ottla_env::delay;
use ottla_model::{Offset, PartitionIndex};

use super::client::{Client, ClientEvent, PARTITIONS, TOPIC, topic_name};
use super::fetch::{LATEST, find_offsets};

/// Records are this old before they are deleted. While all controllers start, the checker sees no state; it must have
/// seen each record.
const AGE_MIN: Duration = Duration::from_secs(3);
/// The longest further pause.
const PAUSE_MS_MAX: u64 = 5_000;

/// Deletes records until producers must stop.
pub async fn run(client: Client) {
    let _running = client.count();
    while !client.may_producers_stop() {
        if let Err(error) = trim(&client).await {
            client.trace.note(format_args!("trimmer: {error}"));
            client.pause(500).await;
        }
    }
}

async fn trim(client: &Client) -> io::Result<()> {
    let partitions = (0..PARTITIONS).collect();
    let ends = find_offsets(&mut client.connect().await?, LATEST, partitions).await?;
    delay(AGE_MIN).await;
    client.pause(PAUSE_MS_MAX).await;
    let mut connection = client.connect().await?;
    if client.is_restored() {
        // Records can have other offsets now, and the checker compares them by those.
        return Ok(());
    }
    let partition = |(index, end): (i32, Offset)| {
        let offset = client.random.below(end.0 as u64 + 1) as i64;
        client.record(ClientEvent::Trims(PartitionIndex(index), Offset(offset)));
        DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset)
    };
    let topic = DeleteRecordsTopic::default()
        .with_name(topic_name(TOPIC))
        .with_partitions(ends.into_iter().map(partition).collect());
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    let response = connection.call(2, &request).await?;
    let trimmed = response.topics.iter().flat_map(|topic| &topic.partitions);
    let trimmed: Vec<_> = trimmed.map(|one| (one.low_watermark, one.error_code)).collect();
    client.trace.note(format_args!("trimmed: {trimmed:?}"));
    Ok(())
}
