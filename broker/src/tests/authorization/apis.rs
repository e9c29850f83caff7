//! Every version of every API, with its rights, without them, and with all rights but one of them.

use std::collections::BTreeSet;
use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;

use ottla_model::AclOperation::{
    self, All, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite,
    Read, Write,
};
use ottla_model::{AclBinding, NamespaceName, ResourceType};
use ottla_service::security::audit::AUDITED;

use ottla_test_kit::share::requests::{self, SessionRequests};
use ottla_wire::apis::{APIS, Api, ApiKey};
use ottla_wire::codec::TOPIC_ID;
use ottla_wire::messages::UnregisterControllerRequest;
use uuid::Uuid;

use super::groups::commit_as_admin;
use super::neighbours::Neighbour;
use super::{
    CLUSTER_DENIED, GROUP_DENIED, GuardedWorld, TOPIC_DENIED, TRANSACTION_DENIED, add, allow,
    denied, errors, on_cluster, on_group, on_topic, text,
};
use crate::api::rights::{ApiScope, RIGHTS};
use crate::request::ErrorCodes;
use crate::testing::batch;
use crate::tests::{fetch, metadata, produce};

/// The name of a topic and of a group that exist.
const PRESENT: &str = "present";
/// A name of neither.
const MISSING: &str = "missing";

/// The name of a namespace. No other text of a response has it.
const PREFIX: &str = "zq7";

/// A right, with the code of its denial.
pub(super) type NeededRight = (AclBinding, i16);
type RightOf = fn(AclOperation) -> NeededRight;

/// The subject of a request.
#[derive(Clone, Copy)]
pub(super) struct Subject {
    pub name: &'static str,
    pub id: Uuid,
    pub version: i16,
}

impl Subject {
    fn id_from(self, version: i16) -> Option<(i32, Bytes)> {
        (self.version >= version).then(|| TOPIC_ID.with(self.id.as_u128().cast_signed()))
    }
}

pub(super) struct RightsProbe {
    pub guarded: GuardedWorld,
    /// If set, the requests name its resources instead.
    pub neighbour: Option<Neighbour>,
    /// Whether the next requests are about the real cluster, although their API can be about a namespace.
    is_of_cluster: bool,
    checked: BTreeSet<i16>,
    /// The errors of each request that had its rights.
    outcomes: Vec<(String, BTreeSet<i16>)>,
}

impl RightsProbe {
    /// `needs` has each right of the request. The API counts as checked if they are those of its row in the table.
    pub async fn check<Q>(&mut self, needs: &[NeededRight], fill: impl Fn(&mut Q, Subject))
    where
        Q: Request<Response: ErrorCodes + Debug> + Default,
    {
        let (api, guarded) = (Api::find(Q::KEY).unwrap(), &mut self.guarded);
        let request = |subject| {
            let mut request = Q::default();
            fill(&mut request, subject);
            request
        };
        let row = RIGHTS.iter().find(|row| row.key == api.key).unwrap();
        let rights = needs.iter().map(|(right, _)| (right.operation, right.resource.kind));
        let is_row = rights.eq(row.needs.iter().copied());
        let mut sufficient = vec![needs.iter().map(|(right, _)| right.clone()).collect()];
        let instead = row.instead.filter(|_| is_row);
        sufficient.extend(instead.map(|(operation, kind)| vec![allow(kind, "*", operation)]));
        // Later versions are for nodes.
        let max = if api.key == ApiKey::AddPartitionsToTxn { 3 } else { api.served.max };
        for version in api.served.min..=max {
            let case = format!("{} v{version}", api.name);
            if let Some(neighbour) = &self.neighbour {
                neighbour.check(guarded, version, request).await;
                continue;
            }
            let present = Subject { name: PRESENT, id: guarded.topic(PRESENT).await, version };
            let missing = Subject { name: MISSING, id: Uuid::from_u128(77), version };
            guarded.set(&[]);
            let mut shown = Vec::new();
            for subject in [present, missing] {
                let response = guarded.client.call(version, &request(subject)).await;
                let response = format!("{response:?}").replace(&subject.id.to_string(), "ID");
                let as_field = format!("{:?}", Bytes::copy_from_slice(subject.id.as_bytes()));
                let response = response.replace(&as_field, "ID");
                shown.push(response.replace(subject.name, "NAME"));
            }
            assert!(!shown[0].contains(PREFIX), "{case}: {}", shown[0]);
            assert_eq!(shown[0], shown[1], "{case} tells what exists");
            // Before version 3, DescribeLogDirs has no place for the error.
            let has_code = api.key != ApiKey::DescribeLogDirs || version >= 3;
            for (right, code) in needs.iter().filter(|_| has_code) {
                guarded.set(&all_but(right));
                let response = guarded.client.call(version, &request(present)).await;
                assert_eq!(errors(&response), [*code].into(), "{case} without {right:?}");
            }
            let is_of_cluster = self.is_of_cluster || row.scope == ApiScope::WholeCluster;
            for rights in &sufficient {
                guarded.set(rights);
                let response = guarded.client.call(version, &request(present)).await;
                if is_of_cluster && !guarded.namespace.is_default() {
                    assert_eq!(errors(&response), [CLUSTER_DENIED].into(), "{case}");
                    continue;
                }
                let denials = [TOPIC_DENIED, GROUP_DENIED, CLUSTER_DENIED, TRANSACTION_DENIED];
                assert!(errors(&response).is_disjoint(&denials.into()), "{case}: {response:?}");
                assert!(!format!("{response:?}").contains(PREFIX), "{case}: {response:?}");
                self.outcomes.extend((!is_of_cluster).then(|| (case.clone(), errors(&response))));
            }
        }
        self.checked.extend(is_row.then_some(Q::KEY));
    }
}

/// All rights but this one, and but those that replace it.
fn all_but(right: &AclBinding) -> Vec<AclBinding> {
    let mut acls = vec![on_topic("*", All), on_group("*", All), on_cluster(All)];
    acls.push(allow(ResourceType::TransactionalId, "*", All));
    acls.push(denied(right.clone()));
    match right.operation {
        Create | Delete => acls.push(denied(on_cluster(right.operation))),
        Describe | Alter => acls.push(denied(on_cluster(AclOperation::ClusterAction))),
        IdempotentWrite => acls.push(denied(on_topic("*", Write))),
        _ => {}
    }
    acls
}

pub(super) fn topic(operation: AclOperation) -> NeededRight {
    (on_topic(PRESENT, operation), TOPIC_DENIED)
}

pub(super) fn group(operation: AclOperation) -> NeededRight {
    (on_group(PRESENT, operation), GROUP_DENIED)
}

fn cluster(operation: AclOperation) -> NeededRight {
    (on_cluster(operation), CLUSTER_DENIED)
}

async fn check_records(probe: &mut RightsProbe) {
    let fill = |r: &mut ProduceRequest, s: Subject| {
        *r = produce(s.name, -1, &[(0, batch(&["v"]))]);
        r.topic_data[0].topic_id = s.id;
    };
    probe.check(&[topic(Write)], fill).await;
    let fill = |r: &mut FetchRequest, s: Subject| {
        *r = fetch(s.name, 0, 0);
        r.topics[0].topic_id = s.id;
    };
    probe.check(&[topic(Read)], fill).await;
    let fill = |r: &mut ListOffsetsRequest, s: Subject| {
        let named = add(&mut r.topics);
        named.name = text(s.name);
        add(&mut named.partitions).timestamp = -1;
    };
    probe.check(&[topic(Describe)], fill).await;
    let fill = |r: &mut OffsetForLeaderEpochRequest, s: Subject| {
        let named = add(&mut r.topics);
        named.topic = text(s.name);
        add(&mut named.partitions);
    };
    probe.check(&[topic(Describe)], fill).await;
    let fill = |r: &mut DeleteRecordsRequest, s: Subject| {
        let named = add(&mut r.topics);
        named.name = text(s.name);
        add(&mut named.partitions);
    };
    probe.check(&[topic(Delete)], fill).await;
    let fill = |r: &mut DescribeProducersRequest, s: Subject| {
        let named = add(&mut r.topics);
        (named.name, named.partition_indexes) = (text(s.name), vec![0]);
    };
    probe.check(&[topic(Read)], fill).await;
    let fill = |r: &mut InitProducerIdRequest, _| r.transactional_id = None;
    probe.check(&[cluster(IdempotentWrite)], fill).await;
}

async fn check_transactions(probe: &mut RightsProbe) {
    let id =
        |operation| (allow(ResourceType::TransactionalId, PRESENT, operation), TRANSACTION_DENIED);
    let fill = |r: &mut AddPartitionsToTxnRequest, s: Subject| {
        r.v3_and_below_transactional_id = text(s.name);
        let named = add(&mut r.v3_and_below_topics);
        (named.name, named.partitions) = (text(s.name), vec![0]);
    };
    probe.check(&[id(Write), topic(Write)], fill).await;
    probe.guarded.set(&all_but(&on_cluster(AclOperation::ClusterAction)));
    let of_node = probe.guarded.client.call(4, &AddPartitionsToTxnRequest::default()).await;
    assert_eq!(of_node.error_code, CLUSTER_DENIED);
    let fill = |r: &mut AddOffsetsToTxnRequest, s: Subject| {
        (r.transactional_id, r.group_id) = (text(s.name), text(s.name));
    };
    probe.check(&[id(Write), group(Read)], fill).await;
    probe.check(&[id(Write)], |r: &mut EndTxnRequest, s| r.transactional_id = text(s.name)).await;
    let fill = |r: &mut TxnOffsetCommitRequest, s: Subject| {
        (r.transactional_id, r.group_id) = (text(s.name), text(s.name));
        let named = add(&mut r.topics);
        named.name = text(s.name);
        named.unknown_tagged_fields.extend(s.id_from(6));
        add(&mut named.partitions);
    };
    probe.check(&[id(Write), group(Read), topic(Read)], fill).await;
    let fill = |r: &mut WriteTxnMarkersRequest, s: Subject| {
        let named = add(&mut add(&mut r.markers).topics);
        (named.name, named.partition_indexes) = (text(s.name), vec![0]);
    };
    probe.check(&[cluster(Alter)], fill).await;
    let fill =
        |r: &mut DescribeTransactionsRequest, s: Subject| r.transactional_ids.push(text(s.name));
    probe.check(&[id(Describe)], fill).await;
    probe.check(&[], |_: &mut ListTransactionsRequest, _| {}).await;
}

async fn check_topics(probe: &mut RightsProbe) {
    probe.check(&[topic(Describe)], |r: &mut MetadataRequest, s| *r = metadata(s.name)).await;
    let fill = |r: &mut MetadataRequest, s: Subject| {
        *r = metadata(s.name);
        if s.version >= 12 {
            let named = &mut r.topics.as_mut().unwrap()[0];
            (named.name, named.topic_id) = (None, s.id);
        }
    };
    probe.check(&[topic(Describe)], fill).await;
    let fill = |r: &mut DescribeTopicPartitionsRequest, s: Subject| {
        add(&mut r.topics).name = text(s.name);
    };
    probe.check(&[topic(Describe)], fill).await;
    let fill = |r: &mut CreateTopicsRequest, s: Subject| add(&mut r.topics).name = text(s.name);
    probe.check(&[topic(Create)], fill).await;
    let fill = |r: &mut CreatePartitionsRequest, s: Subject| add(&mut r.topics).name = text(s.name);
    probe.check(&[topic(Alter)], fill).await;
    let fill = |r: &mut DeleteTopicsRequest, s: Subject| match s.version {
        ..6 => r.topic_names.push(text(s.name)),
        _ => add(&mut r.topics).topic_id = s.id,
    };
    probe.check(&[topic(Delete)], fill).await;
}

async fn check_configs(probe: &mut RightsProbe) {
    let kinds: [(i8, RightOf); 5] =
        [(2, topic), (4, cluster), (8, cluster), (16, cluster), (32, group)];
    for (kind, right) in kinds {
        let fill = |r: &mut DescribeConfigsRequest, s: Subject| {
            let named = add(&mut r.resources);
            (named.resource_type, named.resource_name) = (kind, text(s.name));
        };
        probe.is_of_cluster = matches!(kind, 8 | 16);
        probe.check(&[right(DescribeConfigs)], fill).await;
        probe.is_of_cluster |= kind == 4;
        let fill = |r: &mut AlterConfigsRequest, s: Subject| {
            let named = add(&mut r.resources);
            (named.resource_type, named.resource_name) = (kind, text(s.name));
        };
        probe.check(&[right(AlterConfigs)], fill).await;
        let fill = |r: &mut IncrementalAlterConfigsRequest, s: Subject| {
            let named = add(&mut r.resources);
            (named.resource_type, named.resource_name) = (kind, text(s.name));
        };
        probe.check(&[right(AlterConfigs)], fill).await;
    }
    probe.check(&[cluster(DescribeConfigs)], |_: &mut ListConfigResourcesRequest, _| {}).await;
}

async fn check_members(probe: &mut RightsProbe) {
    let fill = |r: &mut FindCoordinatorRequest, s: Subject| match s.version {
        ..4 => r.key = text(s.name),
        _ => r.coordinator_keys.push(text(s.name)),
    };
    probe.check(&[group(Describe)], fill).await;
    probe.guarded.set(&[]);
    for (key_type, code) in [(1, TRANSACTION_DENIED), (2, CLUSTER_DENIED)] {
        let other = FindCoordinatorRequest::default().with_key_type(key_type);
        let response =
            probe.guarded.client.call(6, &other.with_coordinator_keys(vec![text("k")])).await;
        assert_eq!(errors(&response), [code].into());
    }
    probe.check(&[group(Read)], |r: &mut JoinGroupRequest, s| r.group_id = text(s.name)).await;
    probe.check(&[group(Read)], |r: &mut HeartbeatRequest, s| r.group_id = text(s.name)).await;
    probe.check(&[group(Read)], |r: &mut LeaveGroupRequest, s| r.group_id = text(s.name)).await;
    let fill = |r: &mut SyncGroupRequest, s: Subject| {
        r.group_id = text(s.name);
        if s.version >= 5 {
            (r.protocol_type, r.protocol_name) = (Some(text("consumer")), Some(text("range")));
        }
    };
    probe.check(&[group(Read)], fill).await;
    // With an epoch of 0 the request is invalid, and a denial comes first.
    for epoch in [0, 5] {
        let fill = |r: &mut ConsumerGroupHeartbeatRequest, s: Subject| {
            (r.group_id, r.member_id, r.member_epoch) = (text(s.name), text("m"), epoch);
            r.subscribed_topic_names = Some(vec![text(s.name)]);
        };
        probe.check(&[group(Read), topic(Describe)], fill).await;
    }
    let fill = |r: &mut DescribeGroupsRequest, s: Subject| r.groups.push(text(s.name));
    probe.check(&[group(Describe)], fill).await;
    let fill = |r: &mut ConsumerGroupDescribeRequest, s: Subject| r.group_ids.push(text(s.name));
    probe.check(&[group(Describe)], fill).await;
    probe.check(&[], |_: &mut ListGroupsRequest, _| {}).await;
}

async fn check_offsets(probe: &mut RightsProbe) {
    let fill = |r: &mut OffsetCommitRequest, s: Subject| {
        r.group_id = text(s.name);
        let named = add(&mut r.topics);
        named.name = text(s.name);
        named.unknown_tagged_fields.extend(s.id_from(10));
        add(&mut named.partitions);
    };
    probe.check(&[group(Read), topic(Read)], fill).await;
    let fill = |r: &mut OffsetFetchRequest, s: Subject| {
        if s.version < 8 {
            r.group_id = text(s.name);
            let named = add(r.topics.insert(Vec::new()));
            (named.name, named.partition_indexes) = (text(s.name), vec![0]);
        } else {
            let group = add(&mut r.groups);
            group.group_id = text(s.name);
            let named = add(group.topics.insert(Vec::new()));
            named.unknown_tagged_fields.extend(s.id_from(10));
            (named.name, named.partition_indexes) = (text(s.name), vec![0]);
        }
    };
    probe.check(&[group(Describe), topic(Describe)], fill).await;
    let fill = |r: &mut OffsetDeleteRequest, s: Subject| {
        r.group_id = text(s.name);
        let named = add(&mut r.topics);
        named.name = text(s.name);
        add(&mut named.partitions);
    };
    probe.check(&[group(Delete), topic(Read)], fill).await;
    commit_as_admin(&probe.guarded, PRESENT, PRESENT).await;
    let fill = |r: &mut DeleteGroupsRequest, s: Subject| r.groups_names.push(text(s.name));
    probe.check(&[group(Delete)], fill).await;
}

async fn check_share_groups(probe: &mut RightsProbe) {
    // The name is free for a share group only in a new cluster.
    if probe.neighbour.is_none() {
        probe.guarded = GuardedWorld::within(probe.guarded.namespace.clone()).await;
    }
    let (id, consume) = (probe.guarded.topic(PRESENT).await, [group(Read), topic(Read)]);
    probe.guarded.set(&consume.clone().map(|right| right.0));
    probe.guarded.client.call(0, &requests::reset(PRESENT, PRESENT, 0..1, 0)).await;
    // Each request that passes the check of its group closes one of these sessions.
    for member in 0..10 {
        probe
            .guarded
            .client
            .call(1, &SessionRequests::new(PRESENT, &member.to_string(), id).fetch(0, &[]))
            .await;
    }
    let member = std::cell::Cell::new(0);
    let fill = |r: &mut _, s: Subject| {
        let mut session =
            SessionRequests::new(s.name, &member.replace(member.get() + 1).to_string(), s.id);
        session.epoch = -1;
        *r = session.acknowledge(0..1, &[requests::ACCEPT]);
    };
    probe.check(&consume, fill).await;
    probe.check(&consume, |r, s| *r = SessionRequests::new(s.name, "m", s.id).fetch(1, &[])).await;
    probe.check(&consume, |r, s| *r = requests::reset(s.name, s.name, 0..1, 0)).await;
    probe
        .check(&[group(Describe), topic(Describe)], |r, s| {
            *r = requests::describe(s.name, s.name, 0..1)
        })
        .await;
    probe.check(&[group(Delete), topic(Read)], |r, s| *r = requests::delete(s.name, s.name)).await;
    probe
        .check(&[group(Describe)], |r: &mut ShareGroupDescribeRequest, s| {
            r.group_ids.push(text(s.name))
        })
        .await;
    probe
        .check(&[group(Read), topic(Describe)], |r, s| *r = requests::join(s.name, "m", s.name))
        .await;
}

async fn check_cluster(probe: &mut RightsProbe) {
    let fill = |r: &mut ElectLeadersRequest, s: Subject| {
        let named = add(r.topic_partitions.insert(Vec::new()));
        (named.topic, named.partitions) = (text(s.name), vec![0]);
    };
    probe.check(&[cluster(Alter)], fill).await;
    let fill = |r: &mut AlterPartitionReassignmentsRequest, s: Subject| {
        let named = add(&mut r.topics);
        named.name = text(s.name);
        add(&mut named.partitions).replicas = Some(vec![BrokerId(1)]);
    };
    probe.check(&[cluster(Alter)], fill).await;
    let fill = |r: &mut AlterReplicaLogDirsRequest, s: Subject| {
        let named = add(&mut add(&mut r.dirs).topics);
        (named.name, named.partitions) = (text(s.name), vec![0]);
    };
    probe.check(&[cluster(Alter)], fill).await;
    let fill = |r: &mut DescribeLogDirsRequest, s: Subject| {
        let named = add(r.topics.insert(Vec::new()));
        (named.topic, named.partitions) = (text(s.name), vec![0]);
    };
    probe.check(&[cluster(Describe)], fill).await;
    probe.check(&[cluster(Describe)], |_: &mut ListPartitionReassignmentsRequest, _| {}).await;
    probe.check(&[cluster(Describe)], |_: &mut DescribeQuorumRequest, _| {}).await;
    probe.check(&[cluster(Alter)], |_: &mut UpdateFeaturesRequest, _| {}).await;
    let fill = |r: &mut UnregisterBrokerRequest, _| r.broker_id = BrokerId(99);
    probe.check(&[cluster(Alter)], fill).await;
    probe.check(&[cluster(Alter)], |_: &mut UnregisterControllerRequest, _| {}).await;
    probe.check(&[], |_: &mut DescribeClusterRequest, _| {}).await;
    probe.check(&[], |_: &mut PushTelemetryRequest, _| {}).await;
}

async fn check_security(probe: &mut RightsProbe) {
    probe.check(&[cluster(Describe)], |_: &mut DescribeAclsRequest, _| {}).await;
    probe.check(&[cluster(Alter)], |r: &mut CreateAclsRequest, _| _ = add(&mut r.creations)).await;
    probe.check(&[cluster(Alter)], |r: &mut DeleteAclsRequest, _| _ = add(&mut r.filters)).await;
    probe.check(&[cluster(DescribeConfigs)], |_: &mut DescribeClientQuotasRequest, _| {}).await;
    let fill = |r: &mut AlterClientQuotasRequest, _| _ = add(&mut r.entries);
    probe.check(&[cluster(AlterConfigs)], fill).await;
    probe.check(&[cluster(Describe)], |_: &mut DescribeUserScramCredentialsRequest, _| {}).await;
    let fill = |r: &mut AlterUserScramCredentialsRequest, _| _ = add(&mut r.deletions);
    probe.check(&[cluster(Alter)], fill).await;
}

pub(super) async fn check_all(guarded: GuardedWorld, neighbour: Option<Neighbour>) -> RightsProbe {
    guarded.topic(PRESENT).await;
    commit_as_admin(&guarded, PRESENT, PRESENT).await;
    let mut probe = RightsProbe {
        guarded,
        neighbour,
        is_of_cluster: false,
        checked: BTreeSet::new(),
        outcomes: Vec::new(),
    };
    check_members(&mut probe).await;
    check_offsets(&mut probe).await;
    check_records(&mut probe).await;
    check_transactions(&mut probe).await;
    check_configs(&mut probe).await;
    check_cluster(&mut probe).await;
    check_security(&mut probe).await;
    check_topics(&mut probe).await;
    if probe.neighbour.is_none() {
        assert_eq!(probe.guarded.topic_names().await, [""; 0], "a denied request created a topic");
    }
    check_share_groups(&mut probe).await;
    super::streams_apis::check_streams_groups(&mut probe).await;
    probe
}

#[tokio::test]
async fn every_api_has_the_same_outcome_in_a_namespace_and_never_shows_its_prefix() {
    let plain = check_all(GuardedWorld::start().await, None).await.outcomes;
    let within = GuardedWorld::within(NamespaceName::new(PREFIX).unwrap()).await;
    let prefixed = check_all(within, None).await.outcomes;
    assert_eq!(plain.len(), prefixed.len());
    plain.iter().zip(&prefixed).for_each(|(plain, prefixed)| assert_eq!(plain, prefixed));
}

#[tokio::test]
async fn every_api_needs_its_rights_tells_nothing_without_them_and_audits_its_changes() {
    let mut probe = check_all(GuardedWorld::start().await, None).await;

    probe.guarded.set(&[]);
    let subscribed =
        probe.guarded.client.call(0, &GetTelemetrySubscriptionsRequest::default()).await;
    assert_eq!(subscribed.error_code, 0);
    probe.checked.insert(GetTelemetrySubscriptionsRequest::KEY);
    // These need a login or precede it, and have tests of their own.
    let elsewhere = ["ApiVersions", "Sasl", "Token"];
    let wanted = APIS.iter().filter(|api| !elsewhere.iter().any(|part| api.name.contains(part)));
    assert_eq!(probe.checked, wanted.map(|api| api.key as i16).collect());

    super::audit::make_other_changes().await;
    let changes = RIGHTS.iter().filter(|row| row.is_audited()).map(|row| row.key as i16);
    let is_missing = |name: &&str| !AUDITED.with_borrow(|actions| actions.contains(*name));
    let missing = changes.map(|key| Api::find(key).unwrap().name).filter(is_missing);
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0], "changes without an entry in the audit log");
}
