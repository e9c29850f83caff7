//! The harm that a request of each API can do when it is late, and the error that it gets then.

use ottla_groups::GroupError;
use ottla_service::{ServiceError, ServiceErrorKind as Kind, Stake};
use ottla_wire::apis::ApiKey;

/// An API changes state unless it is listed as one that does not.
pub(crate) fn stake_of(key: ApiKey) -> Stake {
    use ApiKey as K;
    match key {
        K::Produce => Stake::Records,
        K::InitProducerId
        | K::AddPartitionsToTxn
        | K::AddOffsetsToTxn
        | K::TxnOffsetCommit
        | K::EndTxn => Stake::Transaction,
        K::LeaveGroup => Stake::Departure,
        K::JoinGroup
        | K::SyncGroup
        | K::ConsumerGroupHeartbeat
        | K::ShareGroupHeartbeat
        | K::StreamsGroupHeartbeat
        | K::OffsetCommit
        | K::OffsetDelete
        | K::DeleteGroups => Stake::Group,
        // Metadata can create a topic. That command is tested like any other.
        K::Metadata
        | K::Fetch
        | K::ListOffsets
        | K::OffsetFetch
        | K::OffsetForLeaderEpoch
        | K::FindCoordinator
        | K::Heartbeat
        | K::ApiVersions
        | K::SaslHandshake
        | K::SaslAuthenticate
        | K::GetTelemetrySubscriptions
        | K::PushTelemetry
        | K::ListGroups
        | K::ListTransactions
        | K::ListConfigResources
        | K::ListPartitionReassignments
        | K::DescribeGroups
        | K::ConsumerGroupDescribe
        | K::ShareGroupDescribe
        | K::StreamsGroupDescribe
        | K::StreamsGroupTopologyDescriptionUpdate
        | K::UnregisterController
        | K::DescribeShareGroupOffsets
        | K::DescribeAcls
        | K::DescribeConfigs
        | K::DescribeLogDirs
        | K::DescribeDelegationToken
        | K::DescribeClientQuotas
        | K::DescribeUserScramCredentials
        | K::DescribeQuorum
        | K::DescribeCluster
        | K::DescribeProducers
        | K::DescribeTransactions
        | K::DescribeTopicPartitions => Stake::None,
        _ => Stake::Change,
    }
}

/// The answer to a late request. `None`: it starts all the same; the write path refuses batches by itself.
pub(crate) fn refusal_of(stake: Stake) -> Option<ServiceError> {
    let kind = match stake {
        Stake::None | Stake::Records => return None,
        Stake::Transaction => Kind::TransactionUnavailable,
        Stake::Group | Stake::Departure => Kind::Group(GroupError::NotAvailable),
        Stake::Change => Kind::TimedOut,
    };
    Some(ServiceError::fixed(kind, "the request has waited too long at the broker; repeat it"))
}
