//! The scope of each API and the rights that it needs: the source of `docs/reference/rights.md`.
//!
//! The operations of the service check these rights. `tests::authorization` sends every API with exactly the rights
//! of its row, and without each of them. It also expects an entry in the audit log for every change.
//!
//! Sources: Kafka's `KafkaApis`, `ControllerApis`.

use ottla_model::AclOperation::{
    Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite,
    Read, Write,
};
use ottla_model::ResourceType::{Cluster, Group, Topic, TransactionalId};
use ottla_model::{AclOperation, ResourceType};
use ottla_wire::apis::{APIS, ApiKey as Key};

use self::ApiScope::{Connection, Namespace, WholeCluster};

/// An operation on the resources of a type that a request names.
pub(crate) type AclRight = (AclOperation, ResourceType);

/// The things that an API can reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApiScope {
    /// Only the caller's namespace, which is also the resource CLUSTER of its rights.
    Namespace,
    /// The real cluster. Callers of other namespaces than `default` are denied.
    WholeCluster,
    /// Nothing but its own connection.
    Connection,
}

/// The rights of one API.
pub(crate) struct ApiRights {
    pub key: Key,
    pub scope: ApiScope,
    /// An ordinary request needs all of them.
    pub needs: &'static [AclRight],
    /// A right that replaces them.
    pub instead: Option<AclRight>,
    /// The rights of other forms of the request, and of parts of the response.
    pub notes: &'static str,
    /// Whether the audit log has an entry for it, where its rights do not say so.
    is_audited: Option<bool>,
}

const fn row(key: Key, scope: ApiScope, needs: &'static [AclRight]) -> ApiRights {
    ApiRights { key, scope, needs, instead: None, notes: "", is_audited: None }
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
    row(Key::Produce, Namespace, &[(Write, Topic)]).note("A transactional batch also needs WRITE on the TRANSACTIONAL_ID."),
    row(Key::Fetch, Namespace, &[(Read, Topic)])
        .note("A fetch with a replica id needs CLUSTER_ACTION on CLUSTER, and is never served."),
    row(Key::ListOffsets, Namespace, &[(Describe, Topic)]),
    row(Key::Metadata, Namespace, &[(Describe, Topic)]).note(
        "The list of all topics omits the others. Automatic creation needs the right of CreateTopics.",
    ),
    row(Key::OffsetCommit, Namespace, &[(Read, Group), (Read, Topic)]).audited(true).note("Audited without membership, as in a reset."),
    row(Key::OffsetFetch, Namespace, &[(Describe, Group), (Describe, Topic)])
        .note("The list of all offsets omits the other topics."),
    row(Key::FindCoordinator, Namespace, &[(Describe, Group)]).note("For a transaction, on the TRANSACTIONAL_ID."),
    row(Key::JoinGroup, Namespace, &[(Read, Group)]),
    row(Key::Heartbeat, Namespace, &[(Read, Group)]),
    row(Key::LeaveGroup, Namespace, &[(Read, Group)]),
    row(Key::SyncGroup, Namespace, &[(Read, Group)]),
    row(Key::DescribeGroups, Namespace, &[(Describe, Group)]),
    row(Key::ListGroups, Namespace, &[])
        .note("Lists the groups with DESCRIBE, or all with DESCRIBE on the CLUSTER."),
    row(Key::SaslHandshake, Connection, &[]),
    row(Key::ApiVersions, Connection, &[]),
    row(Key::CreateTopics, Namespace, &[(Create, Topic)])
        .or((Create, Cluster))
        .note("The response has the topic's configs only with DESCRIBE_CONFIGS on it."),
    row(Key::DeleteTopics, Namespace, &[(Delete, Topic)]).or((Delete, Cluster)),
    row(Key::DeleteRecords, Namespace, &[(Delete, Topic)]),
    row(Key::InitProducerId, Namespace, &[(IdempotentWrite, Cluster)])
        .or((Write, Topic))
        .note("Any topic suffices. A transactional producer needs WRITE on its TRANSACTIONAL_ID instead. Audited when it aborts a transaction.")
        .audited(true),
    row(Key::OffsetForLeaderEpoch, Namespace, &[(Describe, Topic)]).or((ClusterAction, Cluster)),
    row(Key::AddPartitionsToTxn, Namespace, &[(Write, TransactionalId), (Write, Topic)])
        .note("From version 4 on, CLUSTER_ACTION on CLUSTER instead."),
    row(Key::AddOffsetsToTxn, Namespace, &[(Write, TransactionalId), (Read, Group)]),
    row(Key::EndTxn, Namespace, &[(Write, TransactionalId)]),
    row(Key::WriteTxnMarkers, Namespace, &[(Alter, Cluster)]).or((ClusterAction, Cluster)),
    row(Key::TxnOffsetCommit, Namespace, &[(Write, TransactionalId), (Read, Group), (Read, Topic)]),
    row(Key::DescribeAcls, Namespace, &[(Describe, Cluster)]),
    row(Key::CreateAcls, Namespace, &[(Alter, Cluster)]),
    row(Key::DeleteAcls, Namespace, &[(Alter, Cluster)]),
    row(Key::DescribeConfigs, Namespace, &[(DescribeConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterConfigs, Namespace, &[(AlterConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterReplicaLogDirs, WholeCluster, &[(Alter, Cluster)]).audited(false).note(NO_EFFECT),
    row(Key::DescribeLogDirs, Namespace, &[(Describe, Cluster)]),
    row(Key::SaslAuthenticate, Connection, &[]),
    row(Key::CreatePartitions, Namespace, &[(Alter, Topic)]),
    row(Key::CreateDelegationToken, Namespace, &[]).audited(true)
        .note("A token for another owner needs CREATE_TOKENS on that USER."),
    row(Key::RenewDelegationToken, Namespace, &[]).audited(true).note(OF_TOKEN),
    row(Key::ExpireDelegationToken, Namespace, &[]).audited(true).note(OF_TOKEN),
    row(Key::DescribeDelegationToken, Namespace, &[]).note(
        "Lists the tokens that the caller owns, requested or renews. Another needs DESCRIBE on the \
         DELEGATION_TOKEN, or DESCRIBE_TOKENS on its owner's USER.",
    ),
    row(Key::DeleteGroups, Namespace, &[(Delete, Group)]),
    row(Key::ElectLeaders, WholeCluster, &[(Alter, Cluster)]).audited(false).note(NO_EFFECT),
    row(Key::IncrementalAlterConfigs, Namespace, &[(AlterConfigs, Topic)]).note(OF_CONFIGS),
    row(Key::AlterPartitionReassignments, WholeCluster, &[(Alter, Cluster)]),
    row(Key::ListPartitionReassignments, Namespace, &[(Describe, Cluster)]),
    row(Key::OffsetDelete, Namespace, &[(Delete, Group), (Read, Topic)]),
    row(Key::DescribeClientQuotas, Namespace, &[(DescribeConfigs, Cluster)]),
    row(Key::AlterClientQuotas, Namespace, &[(AlterConfigs, Cluster)]),
    row(Key::DescribeUserScramCredentials, Namespace, &[(Describe, Cluster)]),
    row(Key::AlterUserScramCredentials, Namespace, &[(Alter, Cluster)]),
    row(Key::DescribeQuorum, WholeCluster, &[(Describe, Cluster)]),
    row(Key::UpdateFeatures, WholeCluster, &[(Alter, Cluster)]),
    row(Key::DescribeCluster, Namespace, &[]).note("Its authorized operations need DESCRIBE on the CLUSTER."),
    row(Key::DescribeProducers, Namespace, &[(Read, Topic)]),
    row(Key::UnregisterBroker, WholeCluster, &[(Alter, Cluster)]),
    row(Key::DescribeTransactions, Namespace, &[(Describe, TransactionalId)])
        .note("The response omits the topics without DESCRIBE."),
    row(Key::ListTransactions, Namespace, &[]).note("Lists the transactional ids with DESCRIBE."),
    row(Key::ConsumerGroupHeartbeat, Namespace, &[(Read, Group), (Describe, Topic)])
        .note("A regular expression subscribes only to topics with DESCRIBE."),
    row(Key::ConsumerGroupDescribe, Namespace, &[(Describe, Group)])
        .note("Also DESCRIBE on every TOPIC that is assigned to a member."),
    row(Key::GetTelemetrySubscriptions, Connection, &[]),
    row(Key::PushTelemetry, Connection, &[]),
    row(Key::ListConfigResources, Namespace, &[(DescribeConfigs, Cluster)]),
    row(Key::DescribeTopicPartitions, Namespace, &[(Describe, Topic)])
        .note("The list of all topics omits the others."),
    row(Key::ShareGroupHeartbeat, Namespace, &[(Read, Group), (Describe, Topic)]),
    row(Key::ShareGroupDescribe, Namespace, &[(Describe, Group)]).note("Also DESCRIBE on every TOPIC that is assigned to a member."),
    row(Key::ShareFetch, Namespace, &[(Read, Group), (Read, Topic)]),
    row(Key::ShareAcknowledge, Namespace, &[(Read, Group), (Read, Topic)]),
    row(Key::StreamsGroupHeartbeat, Namespace, &[(Read, Group), (Describe, Topic)])
        .note("A missing internal topic is created only with the right of CreateTopics."),
    row(Key::StreamsGroupDescribe, Namespace, &[(Describe, Group)]).note("Also DESCRIBE on every TOPIC of the topology."),
    row(Key::DescribeShareGroupOffsets, Namespace, &[(Describe, Group), (Describe, Topic)]),
    row(Key::AlterShareGroupOffsets, Namespace, &[(Read, Group), (Read, Topic)]).audited(true),
    row(Key::DeleteShareGroupOffsets, Namespace, &[(Delete, Group), (Read, Topic)]),
    row(Key::StreamsGroupTopologyDescriptionUpdate, Namespace, &[(Read, Group)]).note(NO_EFFECT),
    row(Key::UnregisterController, WholeCluster, &[(Alter, Cluster)]).audited(false).note(NO_EFFECT),
];

// An API without a row, and so without a scope, does not compile.
const _: () = {
    assert!(RIGHTS.len() == APIS.len(), "each API needs one row of RIGHTS, with its scope");
    let mut position = 0;
    while position < APIS.len() {
        assert!(
            RIGHTS[position].key as i16 == APIS[position].key as i16,
            "RIGHTS has the order of APIS"
        );
        position += 1;
    }
};

/// The page `docs/reference/rights.md`.
pub fn reference_page() -> String {
    let mut page = "# Rights of each API\n\n\
        With [authorization](../security/authorization.md), a request needs these rights on the resources that it \
        names. In a [namespace](../namespaces.md), CLUSTER is that namespace, and APIs with the scope `cluster` are denied.\n\n\
        | Key | API | Scope | Needs | Audited | Notes |\n| ---: | --- | --- | --- | --- | --- |\n"
        .to_owned();
    let text = |(operation, kind): &AclRight| format!("{operation} on {kind}");
    for api in APIS {
        let row = RIGHTS.iter().find(|row| row.key == api.key).expect("every API has a row");
        let needs = match row.needs {
            [] => "nothing".to_owned(),
            needs => needs.iter().map(text).collect::<Vec<_>>().join(" and "),
        };
        let instead = row.instead.map(|right| format!(", or {}", text(&right))).unwrap_or_default();
        let scope = match row.scope {
            Namespace => "namespace",
            WholeCluster => "cluster",
            Connection => "connection",
        };
        let audited = if row.is_audited() { "yes" } else { "" };
        page += &format!(
            "| {} | {} | {scope} | {needs}{instead} | {audited} | {} |\n",
            api.key as i16, api.name, row.notes
        );
    }
    page + "\nThe [private API](../formats/owned-documents.md#the-private-api) of Ottla's library needs rights on a TRANSACTIONAL_ID.\n"
}
