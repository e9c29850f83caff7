//! The chores of topics and their records: both routes, aliases, cuts, transactions, key compaction and storage classes.

use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::topic_configs::{
    GROWTH_MAX, GROWTH_RECORDS, STORAGE_CLASS, WRITE_CLASS, WriteClass,
};
use ottla_env::delay;
use ottla_model::{Offset, StorageClass, TimestampMs};
use ottla_service::records::NewRecord;
use ottla_service::{
    NewAlias, NewCut, NewPartitions, PartitionsOf, ServiceError, TopicChangeOptions,
};
use tokio::time::Instant;

use super::shift::{ChoreShift, POLL_WAIT, has_value, poll_until, promise, unless_missing};

/// The topics of the clients that never stop, one for each route.
pub const STEADY_TOPICS: [&str; 2] = ["steady-inline", "steady-objects"];
const STEADY_PAUSE_MINUTES: u64 = 20;

/// The transactional id that lasts, its topic and its group.
pub const LASTING_TRANSACTIONS: &str = "ledger";
const ABORTED: &str = "aborted";

const COMPACTED: &str = "compacted";
const COLD: &str = "cold";

/// The records of [`COLD`] are overdue for their class.
const COLD_AGE_MS: i64 = 40 * 86_400_000;
const COLD_RECORDS_KEPT: i64 = 2;

/// With those of other chores, enough to fill the list of deleted topics in the second week.
const BRIEF_TOPICS: [&str; 3] = ["brief-a", "brief-b", "brief-c"];

pub async fn set_up(shift: &ChoreShift) -> anyhow::Result<()> {
    let classes = [WriteClass::LowLatency, WriteClass::Bulk];
    for (topic, class) in STEADY_TOPICS.into_iter().zip(classes) {
        shift.create_topic(topic, 1, &[(WRITE_CLASS, class.name())]).await?;
    }
    // Its load never reaches the target, so the job only measures it.
    let growth = [(GROWTH_MAX, "2"), (GROWTH_RECORDS, "1000")];
    shift.create_topic(LASTING_TRANSACTIONS, 1, &growth).await?;
    shift.create_topic(COMPACTED, 1, &[("cleanup.policy", "compact")]).await?;
    shift.create_topic(COLD, 1, &[(STORAGE_CLASS, "cold"), ("retention.ms", "-1")]).await?;
    Ok(())
}

/// One producer and one consumer that last as long as they can, so that a leak in their channels shows.
pub async fn run_steadily(shift: ChoreShift, topic: &'static str) {
    loop {
        shift.note(topic, Box::pin(write_and_read_back(&shift, topic)).await);
        delay(shift.minutes(1)).await;
    }
}

/// I-DENSE and I-ONE: the consumer skips no offset, and finds each value at its acknowledged one.
async fn write_and_read_back(shift: &ChoreShift, topic: &'static str) -> anyhow::Result<()> {
    let mut producer = shift.producer(None).await?;
    let mut consumer = shift.consumer(topic, topic);
    let mut next: Option<Offset> = None;
    loop {
        let value = shift.service.now().0.to_string();
        let written = producer.write(topic, &value).await?;
        let due = Instant::now() + shift.minutes(STEADY_PAUSE_MINUTES);
        while next <= Some(written) || Instant::now() < due {
            for record in Box::pin(consumer.poll(POLL_WAIT)).await? {
                promise(next.is_none_or(|next| record.offset <= next), || {
                    format!("I-DENSE: {record:?} is read instead of {next:?}")
                })?;
                promise(record.offset != written || has_value(&record, &value), || {
                    format!("I-ONE: {value} was acknowledged at the offset of {record:?}")
                })?;
                next = Some(record.offset.plus(1));
            }
        }
        Box::pin(consumer.commit()).await?;
        shift.note(topic, Ok(()));
    }
}

/// Creates topics, grows one, reads it through an alias, and takes a cut that holds it.
pub async fn use_topics(shift: ChoreShift) -> anyhow::Result<()> {
    let ChoreShift { service, caller, .. } = &shift;
    for kind in BRIEF_TOPICS {
        shift.create_topic(&shift.name(kind), 1, &[]).await?;
    }
    let topic = shift.name(BRIEF_TOPICS[0]);
    let more = NewPartitions { name: &topic, count: 2, assignments: None };
    let options = TopicChangeOptions::default();
    Box::pin(service.add_partitions(caller, vec![more], options)).await.remove(0).1?;
    shift.write(&topic, &topic).await?;
    let alias = shift.name("alias");
    let new = NewAlias { name: &alias, topic: &topic, topic_namespace: None };
    Box::pin(service.create_alias(caller, new)).await?;
    let cut = NewCut {
        name: shift.name("cut"),
        topics: vec![topic.clone()],
        hold: Some(Duration::from_secs(86_400)),
        ..NewCut::default()
    };
    Box::pin(service.create_cut(caller, &cut)).await?;
    shift.read(&alias, &alias, &topic).await?;
    Ok(())
}

pub async fn delete_topics(shift: ChoreShift) -> anyhow::Result<()> {
    let ChoreShift { service, caller, .. } = &shift;
    unless_missing(Box::pin(service.delete_cut(caller, &shift.name("cut"))).await)?;
    unless_missing(Box::pin(service.delete_alias(caller, &shift.name("alias"))).await)?;
    for kind in BRIEF_TOPICS {
        shift.delete_topic(&shift.name(kind)).await?;
    }
    Ok(())
}

/// A new id aborts a transaction, or leaves it to its time-out. The lasting id commits one, and then the offsets of its
/// reader. I-TXN: that reader sees no aborted record.
pub async fn run_transactions(shift: ChoreShift) -> anyhow::Result<()> {
    let topic = LASTING_TRANSACTIONS;
    let mut brief = shift.producer(Some(&shift.name("transactions"))).await?;
    brief.write(topic, ABORTED).await?;
    if !shift.hour.is_multiple_of(4) {
        Box::pin(brief.0.abort_transaction()).await?;
    }
    let mut lasting = shift.producer(Some(LASTING_TRANSACTIONS)).await?;
    let value = shift.name("committed");
    lasting.write(topic, &value).await?;
    Box::pin(lasting.0.commit_transaction()).await?;
    let mut consumer = shift.consumer(topic, topic);
    let records = poll_until(&mut consumer, &value).await?;
    let aborted = records.iter().find(|record| has_value(record, ABORTED));
    promise(aborted.is_none(), || format!("I-TXN: {aborted:?} is read"))?;
    Box::pin(lasting.0.send_offsets(&mut consumer)).await?;
    Box::pin(lasting.0.commit_transaction()).await?;
    Ok(Box::pin(consumer.close()).await?)
}

fn keyed(key: String, value: Option<String>) -> NewRecord {
    NewRecord { key: Some(key.into()), value: value.map(Into::into), ..NewRecord::default() }
}

/// Replaces the value of one key, and adds another key.
pub async fn replace_keys(shift: ChoreShift) -> anyhow::Result<()> {
    let mut producer = shift.producer(None).await?;
    for key in ["lasting".to_owned(), shift.name("key")] {
        producer.send(COMPACTED, keyed(key, Some(shift.name("value").repeat(20)))).await?;
    }
    Ok(())
}

pub async fn delete_key(shift: ChoreShift) -> anyhow::Result<()> {
    shift.producer(None).await?.send(COMPACTED, keyed(shift.name("key"), None)).await?;
    Ok(())
}

/// Writes a record that fills an object of the cheaper class, and deletes older ones.
pub async fn write_old_record(shift: ChoreShift) -> anyhow::Result<()> {
    let record = NewRecord {
        value: Some(Bytes::from(vec![7; StorageClass::OBJECT_BYTES_MIN as usize + 1_000])),
        timestamp: Some(TimestampMs(shift.service.now().0 - COLD_AGE_MS)),
        ..NewRecord::default()
    };
    let written = shift.producer(None).await?.send(COLD, record).await?;
    let start = Offset((written.0 - COLD_RECORDS_KEPT).max(0));
    let trims = vec![PartitionsOf::new(COLD, [(0, Some(start))])];
    let deletion = shift.service.delete_records(&shift.caller, trims, POLL_WAIT);
    Box::pin(deletion).await.remove(0).remove(0).map_err(ServiceError::from)?;
    Ok(())
}
