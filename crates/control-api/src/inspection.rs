//! The views of an operator's tools: the members of the control plane, the sizes of topics, the
//! producers of a partition; and the configs of brokers and clients.

use async_trait::async_trait;
use ottla_format::command::{
    ChangeEntityConfigs, CommandBody, CommandReply, EntityConfigs, TextTooLong,
};
use ottla_format::wire_value::{wire_enum, wire_struct};
use ottla_model::{
    BrokerId, FeatureLevel, HostPort, PartitionId, ProducerEpoch, ProducerId, Sequence,
    TimestampMs, TopicId,
};

use crate::plane::one_each;
use crate::{AbsentBroker, BrokerInfo, CallError, ControlPlane, OpError, TypedCalls as _, queries};

/// The members of the control plane, as the leader sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumStatus {
    /// The Raft term.
    pub term: u64,
    /// The last entry that a majority has.
    pub committed: u64,
    /// The leader's last entry.
    pub last_entry: u64,
    /// The members by Raft id.
    pub members: Vec<MemberStatus>,
}

wire_struct!(QuorumStatus { term, committed, last_entry, members });

/// A member, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The Raft id: the data directory's.
    pub raft_id: u64,
    /// Its node id, if it is known.
    pub node: Option<BrokerId>,
    /// Its address for other nodes.
    pub address: HostPort,
    /// Its part.
    pub role: MemberRole,
    /// The last entry that it is known to have. `None`: it has not answered this leader.
    pub last_entry: Option<u64>,
    /// The milliseconds since its last answer to this leader; 0 for the leader itself.
    pub silent_ms: Option<u64>,
}

wire_struct!(MemberStatus { raft_id, node, address, role, last_entry, silent_ms });

/// The part of a member in the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// It leads, and votes.
    Leader,
    /// It votes.
    Voter,
    /// It gets all entries and does not vote.
    Learner,
}

wire_enum!(MemberRole, "role", {
    0 Leader,
    1 Voter,
    2 Learner,
});

/// An idempotent producer in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStatus {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
    /// The sequence of its last record; `None` when no batch of this epoch is stored.
    pub last_sequence: Option<Sequence>,
    /// The time of its last batch, by the wall clock.
    pub last_use: TimestampMs,
}

wire_struct!(ProducerStatus { id, epoch, last_sequence, last_use });

/// Queries and changes for operators.
#[async_trait]
pub trait Inspection: Send + Sync + 'static {
    /// The members of the control plane.
    async fn quorum(&self) -> Result<QuorumStatus, CallError>;

    /// The registered brokers and compactors that are not fenced, by id.
    async fn registered_brokers(&self) -> Result<Vec<BrokerInfo>, CallError>;

    /// The fenced ones that are not forgotten yet, by id. None with a leader of an earlier version.
    async fn absent_brokers(&self) -> Result<Vec<AbsentBroker>, CallError>;

    /// The bytes of each partition of these topics, in order. A topic that does not exist has none.
    async fn topic_sizes(&self, topics: Vec<TopicId>) -> Result<Vec<Vec<u64>>, CallError>;

    /// The `max` newest producers that a partition remembers, by descending id; `None`: no such
    /// partition.
    async fn partition_producers(
        &self,
        partition: PartitionId,
        max: usize,
    ) -> Result<Option<Vec<ProducerStatus>>, CallError>;

    /// The feature level of the cluster.
    async fn feature_level(&self) -> Result<FeatureLevel, CallError>;

    /// The configs of all brokers and groups; below feature level 10 also the quotas and credentials of clients.
    async fn entity_configs(&self) -> Result<EntityConfigs, CallError>;

    /// Changes configs of a broker or of clients. `false`: they have other values than expected, maybe by an earlier
    /// try of this call. Refused: there would be too many bytes of them.
    ///
    /// # Errors
    /// [`CallError::FeatureLevel`] in a cluster that keeps none yet.
    async fn change_entity_configs(
        &self,
        command: ChangeEntityConfigs,
    ) -> Result<bool, OpError<TextTooLong>>;
}

#[async_trait]
impl<C: ControlPlane> Inspection for C {
    async fn quorum(&self) -> Result<QuorumStatus, CallError> {
        self.ask(queries::quorum()).await
    }

    async fn registered_brokers(&self) -> Result<Vec<BrokerInfo>, CallError> {
        self.ask(queries::brokers()).await
    }

    async fn absent_brokers(&self) -> Result<Vec<AbsentBroker>, CallError> {
        match self.ask(queries::absent_brokers()).await {
            Err(CallError::Internal(_)) => Ok(Vec::new()),
            result => result,
        }
    }

    async fn topic_sizes(&self, topics: Vec<TopicId>) -> Result<Vec<Vec<u64>>, CallError> {
        let count = topics.len();
        one_each(count, self.ask(queries::topic_sizes(topics)).await?)
    }

    async fn partition_producers(
        &self,
        partition: PartitionId,
        max: usize,
    ) -> Result<Option<Vec<ProducerStatus>>, CallError> {
        self.ask(queries::partition_producers(partition, max)).await
    }

    async fn feature_level(&self) -> Result<FeatureLevel, CallError> {
        self.ask(queries::feature_level()).await
    }

    async fn entity_configs(&self) -> Result<EntityConfigs, CallError> {
        self.ask(queries::entity_configs()).await
    }

    async fn change_entity_configs(
        &self,
        command: ChangeEntityConfigs,
    ) -> Result<bool, OpError<TextTooLong>> {
        match self.propose(CommandBody::ChangeEntityConfigs(command)).await?.reply {
            CommandReply::Done => Ok(true),
            CommandReply::ConfigsDiffer => Ok(false),
            CommandReply::TextTooLong(too_long) => Err(OpError::Refused(too_long)),
            other => Err(CallError::unexpected(&other).into()),
        }
    }
}
