//! The harm that a request of each API can do when it is late, and the error that it gets then.

use std::time::Duration;

use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteRecordsRequest, DeleteTopicsRequest,
};
use ottla_groups::GroupError;
use ottla_service::late_requests::limits::CLIENT_WAIT_MIN;
use ottla_service::{ServiceError, ServiceErrorKind as Kind, Stake};
use ottla_wire::apis::ApiKey;

use crate::request::{ReceivedRequest, client_timeout};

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
        K::ShareFetch | K::ShareAcknowledge => Stake::Share,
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
        // The client then opens a new session. After any other error it would skip an epoch.
        Stake::Share => Kind::ShareSessionNotFound,
        Stake::Change => Kind::TimedOut,
    };
    Some(ServiceError::fixed(kind, "the request has waited too long at the broker; repeat it"))
}

/// The time for which the client of an administrative request waits, if the request names one.
pub(crate) fn own_timeout(request: &ReceivedRequest) -> Option<Duration> {
    let timeout_ms = match request.api.key {
        ApiKey::CreateTopics => request.peek::<CreateTopicsRequest>()?.timeout_ms,
        ApiKey::DeleteTopics => request.peek::<DeleteTopicsRequest>()?.timeout_ms,
        ApiKey::CreatePartitions => request.peek::<CreatePartitionsRequest>()?.timeout_ms,
        ApiKey::DeleteRecords => request.peek::<DeleteRecordsRequest>()?.timeout_ms,
        ApiKey::AlterPartitionReassignments => {
            request.peek::<AlterPartitionReassignmentsRequest>()?.timeout_ms
        }
        _ => return None,
    };
    (timeout_ms > 0).then(|| client_timeout(timeout_ms).max(CLIENT_WAIT_MIN))
}
