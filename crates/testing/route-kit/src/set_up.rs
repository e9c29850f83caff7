//! The topics, configs and records with which a test of routes or jobs begins.

use std::time::Duration;

use anyhow::{Result, anyhow};
use ottla_model::{Offset, TopicId};
use ottla_service::records::{NewRecord, RecordProducer, RecordProducerOptions};
use ottla_service::{
    ConfigEdit, ConfigResource, EditKind, NewTopic, OtherConfigs, PartitionsOf, ResourceKind,
    TopicChangeOptions, TopicDeletion,
};

use crate::MemoryBroker;
use crate::wait::SOON;

impl MemoryBroker {
    /// Creates a topic.
    pub async fn create_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<()> {
        let topic = NewTopic {
            name,
            partitions: Some(partitions),
            replication_factor: None,
            assignments: Vec::new(),
            configs: configs.iter().map(|(name, value)| (*name, Some(*value))).collect(),
        };
        let options = TopicChangeOptions::default();
        let mut created = self.service().create_topics(&self.caller(), vec![topic], options).await;
        created.remove(0).1.map(drop).map_err(|error| anyhow!("create {name}: {error}"))
    }

    /// Deletes a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<()> {
        let topics = vec![TopicDeletion { name: Some(name), id: TopicId::ZERO }];
        let mut deleted =
            self.service().delete_topics(&self.caller(), topics, Duration::ZERO).await;
        deleted.remove(0).1.map(drop).map_err(|error| anyhow!("delete {name}: {error}"))
    }

    /// Deletes the records of partition 0 before an offset.
    pub async fn delete_records(&self, topic: &str, before: i64) -> Result<()> {
        let wanted = vec![PartitionsOf::new(topic, [(0, Some(Offset(before)))])];
        let mut trimmed = self.service().delete_records(&self.caller(), wanted, SOON).await;
        trimmed.remove(0).remove(0).map(drop).map_err(|kind| anyhow!("trim {topic}: {kind:?}"))
    }

    /// Sets one config of a topic or a group.
    pub async fn configure(
        &self,
        kind: ResourceKind,
        name: &str,
        config: &str,
        value: &str,
    ) -> Result<()> {
        let edit = ConfigEdit { name: config, kind: EditKind::SET, value: Some(value) };
        let changes = vec![(ConfigResource { kind, name }, vec![edit])];
        let service = self.service();
        let mut altered =
            service.alter_configs(&self.caller(), changes, OtherConfigs::Kept, false).await;
        altered.remove(0).map(drop).map_err(|error| anyhow!("configure {name}: {error}"))
    }

    /// Writes records outside any transaction.
    pub async fn write_records(&self, topic: &str, records: Vec<NewRecord>) -> Result<()> {
        send(&mut self.producer(RecordProducerOptions::default()).await?, topic, records).await
    }

    /// Writes values to partition 0.
    pub async fn write(&self, topic: &str, values: &[&str]) -> Result<()> {
        self.write_records(topic, of_values(values)).await
    }

    /// Writes the values 1 and 4 in transactions that commit, and 2 and 3 between them in one that aborts. With their
    /// markers, they take seven offsets of partition 0.
    pub async fn write_transactions(&self, topic: &str) -> Result<()> {
        let options =
            RecordProducerOptions { transactional_id: Some(topic.into()), ..Default::default() };
        let mut producer = self.producer(options).await?;
        for (values, commits) in [(&["1"][..], true), (&["2", "3"], false), (&["4"], true)] {
            send(&mut producer, topic, of_values(values)).await?;
            let ended = match commits {
                true => Box::pin(producer.commit_transaction()).await,
                false => Box::pin(producer.abort_transaction()).await,
            };
            ended.map_err(|error| anyhow!("end a transaction: {error}"))?;
        }
        Ok(())
    }

    async fn producer(&self, options: RecordProducerOptions) -> Result<RecordProducer> {
        let service = self.service();
        let started = Box::pin(RecordProducer::start(&service, self.caller(), options)).await;
        started.map_err(|error| anyhow!("start a producer: {error}"))
    }
}

fn of_values(values: &[&str]) -> Vec<NewRecord> {
    let record = |value: &&str| NewRecord {
        value: Some(value.to_string().into()),
        partition: Some(0),
        ..NewRecord::default()
    };
    values.iter().map(record).collect()
}

async fn send(producer: &mut RecordProducer, topic: &str, records: Vec<NewRecord>) -> Result<()> {
    let outcomes = Box::pin(producer.send(topic, records)).await;
    let stored = outcomes.and_then(|all| all.into_iter().try_for_each(|one| one.map(drop)));
    stored.map_err(|error| anyhow!("write to {topic}: {error}"))
}
