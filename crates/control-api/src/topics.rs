//! The commands that change topics.

use std::collections::BTreeMap;

use async_trait::async_trait;
use ottla_format::command::{
    AssignRefusal, AssignReplicas, ChangeTopicConfigs, CommandBody, CommandReply, CreatePartitions,
    CreatePartitionsRefusal, CreateTopic, CreateTopicRefusal, PartitionTrim, TrimRefusal,
};
use ottla_model::{AppliedIndex, LeaderEpoch, Offset, TopicId};
use thiserror::Error;

use crate::plane::one_each;
use crate::{CallError, ControlPlane, OpError, TypedCalls as _, commands};

/// Why the configs of a topic were not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ConfigsRefusal {
    /// It was deleted.
    #[error("the topic does not exist")]
    UnknownTopic,
    /// Somebody has changed them since the caller read them. So has the caller's own first try, when
    /// it repeats the call.
    #[error("the topic's configs were changed concurrently")]
    Changed,
}

/// Creates, grows, configures, assigns, trims and deletes topics.
#[async_trait]
pub trait TopicCommands: Send + Sync + 'static {
    /// Creates a topic and returns its id. The id makes a repeated call the same call: the caller draws
    /// it once and keeps it over retries.
    async fn create_topic(
        &self,
        command: CreateTopic,
    ) -> Result<TopicId, OpError<CreateTopicRefusal>>;

    /// Deletes a topic; `false` when it did not exist.
    async fn delete_topic(&self, topic: TopicId) -> Result<bool, CallError>;

    /// Adds partitions to a topic.
    async fn create_partitions(
        &self,
        command: CreatePartitions,
    ) -> Result<(), OpError<CreatePartitionsRefusal>>;

    /// Changes configs of a topic. A cluster below feature level 6 compares no values before.
    async fn change_configs(
        &self,
        command: ChangeTopicConfigs,
    ) -> Result<(), OpError<ConfigsRefusal>>;

    /// Assigns partitions of a topic to brokers, and returns the log entry with which a view shows it.
    ///
    /// # Errors
    /// [`CallError::FeatureLevel`] below feature level 9, and [`CallError::Internal`] from a leader that does not
    /// know that level.
    async fn assign_replicas(
        &self,
        command: AssignReplicas,
    ) -> Result<AppliedIndex, OpError<AssignRefusal>>;

    /// Raises the leader epoch of all topics by one step, unless it is above `seen`. Returns the log entry with which
    /// a view shows it.
    ///
    /// # Errors
    /// As [`Self::assign_replicas`].
    async fn raise_leader_epoch(&self, seen: LeaderEpoch) -> Result<AppliedIndex, CallError>;

    /// Moves the log starts of partitions forward. Returns the present one of each, in order.
    async fn trim_partitions(
        &self,
        trims: Vec<PartitionTrim>,
    ) -> Result<Vec<Result<Offset, TrimRefusal>>, CallError>;
}

#[async_trait]
impl<C: ControlPlane> TopicCommands for C {
    async fn create_topic(
        &self,
        command: CreateTopic,
    ) -> Result<TopicId, OpError<CreateTopicRefusal>> {
        let id = command.id;
        self.apply(commands::create_topic(command))
            .await?
            .reply
            .map(|()| id)
            .map_err(OpError::Refused)
    }

    async fn delete_topic(&self, topic: TopicId) -> Result<bool, CallError> {
        Ok(self.apply(commands::delete_topic(topic)).await?.reply)
    }

    async fn create_partitions(
        &self,
        command: CreatePartitions,
    ) -> Result<(), OpError<CreatePartitionsRefusal>> {
        self.apply(commands::create_partitions(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn change_configs(
        &self,
        command: ChangeTopicConfigs,
    ) -> Result<(), OpError<ConfigsRefusal>> {
        let changed = match self.propose(CommandBody::ChangeTopicConfigs(command.clone())).await {
            // A leader of an older version cannot read the command.
            Err(CallError::FeatureLevel { .. } | CallError::Internal(_))
                if !command.expected.is_empty() =>
            {
                let command = ChangeTopicConfigs { expected: BTreeMap::new(), ..command };
                self.propose(CommandBody::ChangeTopicConfigs(command)).await?
            }
            changed => changed?,
        };
        match changed.reply {
            CommandReply::TopicConfigsChanged(true) => Ok(()),
            CommandReply::TopicConfigsChanged(false) => {
                Err(OpError::Refused(ConfigsRefusal::UnknownTopic))
            }
            CommandReply::ConfigsDiffer => Err(OpError::Refused(ConfigsRefusal::Changed)),
            other => Err(CallError::unexpected(&other).into()),
        }
    }

    async fn assign_replicas(
        &self,
        command: AssignReplicas,
    ) -> Result<AppliedIndex, OpError<AssignRefusal>> {
        let applied = self.apply(commands::assign_replicas(command)).await?;
        applied.reply.map(|()| applied.index).map_err(OpError::Refused)
    }

    async fn raise_leader_epoch(&self, seen: LeaderEpoch) -> Result<AppliedIndex, CallError> {
        Ok(self.apply(commands::raise_leader_epoch(seen)).await?.index)
    }

    async fn trim_partitions(
        &self,
        trims: Vec<PartitionTrim>,
    ) -> Result<Vec<Result<Offset, TrimRefusal>>, CallError> {
        let count = trims.len();
        one_each(count, self.apply(commands::trim_partitions(trims)).await?.reply)
    }
}
