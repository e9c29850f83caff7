//! The rights that each API needs: the source of `docs/reference/rights.md`.
//!
//! The operations of the service check these rights. `tests::authorization` sends every API with exactly the rights
//! of its row, and without each of them. It also expects an entry in the audit log for every change.
//!
//! Sources: Kafka's `KafkaApis`, `ControllerApis`.

use kafka_protocol::messages::ApiKey as Key;
use ottla_model::AclOperation::{
    Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite,
    Read, Write,
};
use ottla_model::ResourceType::{Cluster, Group, Topic, TransactionalId};
use ottla_model::{AclOperation, ResourceType};
use ottla_wire::apis::APIS;

/// An operation on the resources of a type that a request names.
pub(crate) type AclRight = (AclOperation, ResourceType);

/// The rights of one API.
pub(crate) struct ApiRights {
    pub key: Key,
    /// An ordinary request needs all of them.
    pub needs: &'static [AclRight],
    /// A right that replaces them.
    pub instead: Option<AclRight>,
    /// The rights of other forms of the request, and of parts of the response.
    pub notes: &'static str,
    /// Whether the audit log has an entry for it, where its rights do not say so.
    is_audited: Option<bool>,
}

const fn row(key: Key, needs: &'static [AclRight]) -> ApiRights {
    ApiRights { key, needs, instead: None, notes: "", is_audited: None }
}

impl ApiRights {
    const fn or(self, instead: AclRight) -> Self {
        Self { instead: Some(instead), ..self }
    }

    const fn audited(self, is_audited: bool) -> Self {
        Self { is_audited: Some(is_audited), ..self }
    }

    /// Whether the API is an administrative change. One that needs a right to change something is, unless its row denies it.
    pub fn is_audited(&self) -> bool {
        let changes =
            |(operation, _): &AclRight| matches!(operation, Alter | AlterConfigs | Create | Delete);
        self.is_audited.unwrap_or_else(|| self.needs.iter().any(changes))
    }

    const fn note(self, notes: &'static str) -> Self {
        Self { notes, ..self }
    }
}

const OF_CONFIGS: &str = "For a group's configs, on the GROUP. For those of brokers, loggers and client metrics, on the CLUSTER.";
const NO_EFFECT: &str = "It changes nothing.";
const OF_TOKEN: &str = "Only the token's owner and renewers.";

/// One row for each API, in the order of their keys.
pub(crate) const RIGHTS: &[ApiRights] = &[
    row(Key::Produce, &[(Write, Topic)]).note("A transactional batch also needs WRITE on the TRANSACTIONAL_ID."),
    row(Key::Fetch, &[(Read, Topic)])
        .note("A fetch with a replica id needs CLUSTER_ACTION on CLUSTER, and is never served."),
    row(Key::ListOffsets, &[(Describe, Topic)]),
    row(Key::Metadata, &[(Describe, Topic)]).note(
        "The list of all topics omits the others. Automatic creation needs the right of CreateTopics.",
    ),
    row(Key::OffsetCommit, &[(Read, Group), (Read, Topic)]).audited(true).note("Audited without membership, as in a reset."),
    row(Key::OffsetFetch, &[(Describe, Group), (Describe, Topic)])
        .note("The list of all offsets omits the other topics."),
    row(Key::FindCoordinator, &[(Describe, Group)]).note("For a transaction, on the TRANSACTIONAL_ID."),
    row(Key::JoinGroup, &[(Read, Group)]),
    row(Key::Heartbeat, &[(Read, Group)]),
    row(Key::LeaveGroup, &[(Read, Group)]),
    row(Key::SyncGroup, &[(Read, Group)]),
    row(Key::DescribeGroups, &[(Describe, Group)]),
    row(Key::ListGroups, &[])
        .note("Lists the groups with DESCRIBE, or all with DESCRIBE on the CLUSTER."),
    row(Key::SaslHandshake, &[]),
    row(Key::ApiVersions, &[]),
    row(Key::CreateTopics, &[(Create, Topic)])
        .or((Create, Cluster))
        .note("The response has the topic's configs only with DESCRIBE_CONFIGS on it."),
    row(Key::DeleteTopics, &[(Delete, Topic)]).or((Delete, Cluster)),
    row(Key::DeleteRecords, &[(Delete, Topic)]),
    row(Key::InitProducerId, &[(IdempotentWrite, Cluster)])
        .or((Write, Topic))
        .note("Any topic suffices. A transactional producer needs WRITE on its TRANSACTIONAL_ID instead. Audited when it aborts a transaction.")
        .audited(true),
    row(Key::OffsetForLeaderEpoch, &[(Describe, Topic)]).or((ClusterAction, Cluster)),
    row(Key::AddPartitionsToTxn, &[(Write, TransactionalId), (Write, Topic)])
        .note("From version 4 on, CLUSTER_ACTION on CLUSTER instead."),
    row(Key::AddOffsetsToTxn, &[(Write, TransactionalId), (Read, Group)]),
    row(Key::EndTxn, &[(Write, TransactionalId)]),
    row(Key::WriteTxnMarkers, &[(Alter, Cluster)]).or((ClusterAction, Cluster)),
    row(Key::TxnOffsetCommit, &[(Write, TransactionalId), (Read, Group), (Read, Topic)]),
    row(Key::DescribeAcls, &[(Describe, Cluster)]),
    row(Key::CreateAcls, &[(Alter, Cluster)]),
    row(Key::DeleteAcls, &[(Alter, Cluster)]),
    row(Key::DescribeConfigs, &[(DescribeConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterConfigs, &[(AlterConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterReplicaLogDirs, &[(Alter, Cluster)]).audited(false).note(NO_EFFECT),
    row(Key::DescribeLogDirs, &[(Describe, Cluster)]),
    row(Key::SaslAuthenticate, &[]),
    row(Key::CreatePartitions, &[(Alter, Topic)]),
    row(Key::CreateDelegationToken, &[]).audited(true)
        .note("A token for another owner needs CREATE_TOKENS on that USER."),
    row(Key::RenewDelegationToken, &[]).audited(true).note(OF_TOKEN),
    row(Key::ExpireDelegationToken, &[]).audited(true).note(OF_TOKEN),
    row(Key::DescribeDelegationToken, &[]).note(
        "Lists the tokens that the caller owns, requested or renews. Another needs DESCRIBE on the \
         DELEGATION_TOKEN, or DESCRIBE_TOKENS on its owner's USER.",
    ),
    row(Key::DeleteGroups, &[(Delete, Group)]),
    row(Key::ElectLeaders, &[(Alter, Cluster)]).audited(false).note(NO_EFFECT),
    row(Key::IncrementalAlterConfigs, &[(AlterConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterPartitionReassignments, &[(Alter, Cluster)]),
    row(Key::ListPartitionReassignments, &[(Describe, Cluster)]),
    row(Key::OffsetDelete, &[(Delete, Group), (Read, Topic)]),
    row(Key::DescribeClientQuotas, &[(DescribeConfigs, Cluster)]),
    row(Key::AlterClientQuotas, &[(AlterConfigs, Cluster)]),
    row(Key::DescribeUserScramCredentials, &[(Describe, Cluster)]),
    row(Key::AlterUserScramCredentials, &[(Alter, Cluster)]),
    row(Key::DescribeQuorum, &[(Describe, Cluster)]),
    row(Key::UpdateFeatures, &[(Alter, Cluster)]),
    row(Key::DescribeCluster, &[]).note("Its authorized operations need DESCRIBE on the CLUSTER."),
    row(Key::DescribeProducers, &[(Read, Topic)]),
    row(Key::UnregisterBroker, &[(Alter, Cluster)]),
    row(Key::DescribeTransactions, &[(Describe, TransactionalId)])
        .note("The response omits the topics without DESCRIBE."),
    row(Key::ListTransactions, &[]).note("Lists the transactional ids with DESCRIBE."),
    row(Key::ConsumerGroupHeartbeat, &[(Read, Group), (Describe, Topic)])
        .note("A regular expression subscribes only to topics with DESCRIBE."),
    row(Key::ConsumerGroupDescribe, &[(Describe, Group)])
        .note("Also DESCRIBE on every TOPIC that is assigned to a member."),
    row(Key::GetTelemetrySubscriptions, &[]),
    row(Key::PushTelemetry, &[]),
    row(Key::ListConfigResources, &[(DescribeConfigs, Cluster)]),
    row(Key::DescribeTopicPartitions, &[(Describe, Topic)])
        .note("The list of all topics omits the others."),
    row(Key::ShareGroupHeartbeat, &[(Read, Group), (Describe, Topic)]),
    row(Key::ShareGroupDescribe, &[(Describe, Group)]).note("Also DESCRIBE on every TOPIC that is assigned to a member."),
    row(Key::ShareFetch, &[(Read, Group), (Read, Topic)]),
    row(Key::ShareAcknowledge, &[(Read, Group), (Read, Topic)]),
    row(Key::DescribeShareGroupOffsets, &[(Describe, Group), (Describe, Topic)]),
    row(Key::AlterShareGroupOffsets, &[(Read, Group), (Read, Topic)]).audited(true),
    row(Key::DeleteShareGroupOffsets, &[(Delete, Group), (Read, Topic)]),
];

/// The page `docs/reference/rights.md`.
pub fn reference_page() -> String {
    let mut page = "# Rights of each API\n\n\
        With [authorization](../security/authorization.md), a request needs these rights on the resources that it \
        names.\n\n\
        | Key | API | Needs | Audited | Notes |\n| ---: | --- | --- | --- | --- |\n"
        .to_owned();
    let text = |(operation, kind): &AclRight| format!("{operation} on {kind}");
    for api in APIS {
        let row =
            RIGHTS.iter().find(|row| row.key == api.key).expect("a test finds every API's row");
        let needs = match row.needs {
            [] => "nothing".to_owned(),
            needs => needs.iter().map(text).collect::<Vec<_>>().join(" and "),
        };
        let instead = row.instead.map(|right| format!(", or {}", text(&right))).unwrap_or_default();
        let audited = if row.is_audited() { "yes" } else { "" };
        page += &format!(
            "| {} | {} | {needs}{instead} | {audited} | {} |\n",
            api.key as i16, api.name, row.notes
        );
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_api_has_one_row() {
        for api in APIS {
            assert_eq!(RIGHTS.iter().filter(|row| row.key == api.key).count(), 1, "{}", api.name);
        }
    }
}
