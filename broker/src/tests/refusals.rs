//! Every request can be refused before its handler runs, and every response has a place for a pause.

use std::collections::BTreeSet;
use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use ottla_service::{ServiceError, ServiceErrorKind};
use ottla_wire::apis::{APIS, Api, ApiKey};
use ottla_wire::codec::MessageCodec;
use ottla_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest, UnregisterControllerRequest,
};

use super::{create, fetch, fetched, metadata, name, produce};
use crate::api;
use crate::request::{ApiResponse, CloseConnection, ErrorCodes, ReceivedRequest};
use crate::testing::{World, batch, caller};

async fn refuse<Q: Request>(
    world: &World,
    version: i16,
    request: &Q,
) -> Result<Bytes, CloseConnection> {
    let api = Api::find(Q::KEY).unwrap();
    let body = MessageCodec::request(api.key, version).encode(request).unwrap();
    let request = ReceivedRequest::of_body(api, version, body).unwrap();
    let error = ServiceError::new(ServiceErrorKind::PolicyViolation, "not today");
    api::answer(world.broker.service(), &mut caller(), request, Some(error)).await
}

struct Probe {
    world: World,
    checked: BTreeSet<i16>,
}

impl Probe {
    /// Sends a request in every version. `fill` adds a part to one whose response has errors only for its parts.
    async fn check<Q>(&mut self, fill: fn(&mut Q, i16))
    where
        Q: Request<Response: ApiResponse + Debug> + Default,
    {
        let api = Api::find(Q::KEY).unwrap();
        for version in api.served.min..=api.served.max {
            let mut request = Q::default();
            fill(&mut request, version);
            let codec = MessageCodec::response(api.key, version);
            let mut body = refuse(&self.world, version, &request).await.unwrap();
            let mut response: Q::Response = codec.decode(&mut body).unwrap();
            assert!(body.is_empty(), "{} v{version}", api.name);
            let mut codes = BTreeSet::new();
            response.for_each_code(&mut |code| _ = codes.insert(code));
            // A field that the version lacks is read as 0.
            codes.remove(&0);
            assert_eq!(codes, [Kafka::PolicyViolation.code()].into(), "v{version}: {response:?}");
            response.throttle_time_ms().into_iter().for_each(|field| *field = 1);
            let mut response: Q::Response =
                codec.decode(&mut codec.encode(&response).unwrap()).unwrap();
            let pause = response.throttle_time_ms().map(|field| *field);
            let expected = throttle_from(api.key).map(|from| i32::from(version >= from));
            assert_eq!(pause, expected, "{} v{version}", api.name);
        }
        self.checked.insert(Q::KEY);
    }
}

/// The first version whose response has a throttle time, by Kafka's schemas.
fn throttle_from(key: ApiKey) -> Option<i16> {
    match key {
        ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::DescribeQuorum
        | ApiKey::WriteTxnMarkers => None,
        ApiKey::Metadata | ApiKey::OffsetCommit | ApiKey::OffsetFetch => Some(3),
        ApiKey::ListOffsets | ApiKey::JoinGroup => Some(2),
        ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::ApiVersions => Some(1),
        _ => Some(0),
    }
}

/// Adds an element to a list, and returns it.
fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().unwrap()
}

/// The APIs that have their errors at the parts of a request, at least in some versions.
async fn check_requests_with_parts(probe: &mut Probe) {
    probe.check::<ProduceRequest>(|r, _| *r = produce("t", -1, &[(0, batch(&["v"]))])).await;
    probe.check::<FetchRequest>(|r, _| *r = fetch("t", 0, 0)).await;
    probe
        .check::<ListOffsetsRequest>(|r, _| add(&mut r.topics).partitions.push(Default::default()))
        .await;
    probe.check::<MetadataRequest>(|r, _| *r = metadata("t")).await;
    probe
        .check::<OffsetCommitRequest>(|r, _| add(&mut r.topics).partitions.push(Default::default()))
        .await;
    probe
        .check::<OffsetFetchRequest>(|r, version| match version {
            ..8 => add(r.topics.insert(Vec::new())).partition_indexes.push(0),
            _ => _ = add(&mut r.groups),
        })
        .await;
    probe
        .check::<FindCoordinatorRequest>(|r, version| {
            r.coordinator_keys.extend((version >= 4).then(Default::default))
        })
        .await;
    probe.check::<DescribeGroupsRequest>(|r, _| r.groups.push(Default::default())).await;
    probe.check::<CreateTopicsRequest>(|r, _| r.topics.push(Default::default())).await;
    probe
        .check::<DeleteTopicsRequest>(|r, version| match version {
            ..6 => r.topic_names.push(name("t")),
            _ => add(&mut r.topics).name = Some(name("t")),
        })
        .await;
    probe
        .check::<DeleteRecordsRequest>(|r, _| {
            add(&mut r.topics).partitions.push(Default::default())
        })
        .await;
    probe
        .check::<OffsetForLeaderEpochRequest>(|r, _| {
            add(&mut r.topics).partitions.push(Default::default())
        })
        .await;
    probe.check::<CreateAclsRequest>(|r, _| r.creations.push(Default::default())).await;
    probe.check::<DeleteAclsRequest>(|r, _| r.filters.push(Default::default())).await;
    probe.check::<DescribeConfigsRequest>(|r, _| r.resources.push(Default::default())).await;
    probe.check::<AlterConfigsRequest>(|r, _| r.resources.push(Default::default())).await;
    probe
        .check::<AlterReplicaLogDirsRequest>(|r, _| {
            add(&mut add(&mut r.dirs).topics).partitions.push(Default::default())
        })
        .await;
    probe.check::<CreatePartitionsRequest>(|r, _| r.topics.push(Default::default())).await;
    probe.check::<DeleteGroupsRequest>(|r, _| r.groups_names.push(Default::default())).await;
    probe
        .check::<ElectLeadersRequest>(|r, _| {
            add(r.topic_partitions.insert(Vec::new())).partitions.push(0)
        })
        .await;
    probe
        .check::<IncrementalAlterConfigsRequest>(|r, _| r.resources.push(Default::default()))
        .await;
    probe.check::<AlterClientQuotasRequest>(|r, _| r.entries.push(Default::default())).await;
    probe
        .check::<AlterUserScramCredentialsRequest>(|r, _| r.deletions.push(Default::default()))
        .await;
    probe
        .check::<DescribeProducersRequest>(|r, _| {
            add(&mut r.topics).partition_indexes.push(Default::default())
        })
        .await;
    probe.check::<ConsumerGroupDescribeRequest>(|r, _| r.group_ids.push(Default::default())).await;
}

async fn check_share_requests(probe: &mut Probe) {
    probe.check::<ShareGroupHeartbeatRequest>(|_, _| {}).await;
    probe.check::<ShareGroupDescribeRequest>(|r, _| r.group_ids.push(Default::default())).await;
    probe.check::<ShareFetchRequest>(|_, _| {}).await;
    probe.check::<ShareAcknowledgeRequest>(|_, _| {}).await;
    probe.check::<DescribeShareGroupOffsetsRequest>(|r, _| r.groups.push(Default::default())).await;
    probe.check::<AlterShareGroupOffsetsRequest>(|_, _| {}).await;
    probe.check::<DeleteShareGroupOffsetsRequest>(|_, _| {}).await;
}

async fn check_streams_requests(probe: &mut Probe) {
    probe.check::<StreamsGroupHeartbeatRequest>(|_, _| {}).await;
    probe.check::<StreamsGroupDescribeRequest>(|r, _| r.group_ids.push(Default::default())).await;
    probe.check::<StreamsGroupTopologyDescriptionUpdateRequest>(|_, _| {}).await;
}

async fn check_transactional_requests(probe: &mut Probe) {
    probe
        .check::<AddPartitionsToTxnRequest>(|r, version| {
            if version < 4 {
                add(&mut r.v3_and_below_topics).partitions.push(0);
            }
        })
        .await;
    probe.check::<AddOffsetsToTxnRequest>(|_, _| {}).await;
    probe.check::<EndTxnRequest>(|_, _| {}).await;
    probe
        .check::<WriteTxnMarkersRequest>(|r, _| {
            add(&mut add(&mut r.markers).topics).partition_indexes.push(0)
        })
        .await;
    probe
        .check::<TxnOffsetCommitRequest>(|r, _| {
            add(&mut r.topics).partitions.push(Default::default())
        })
        .await;
    probe
        .check::<DescribeTransactionsRequest>(|r, _| r.transactional_ids.push(Default::default()))
        .await;
    probe.check::<ListTransactionsRequest>(|_, _| {}).await;
}

/// The APIs whose responses have room for an error without any part.
async fn check_whole_requests(probe: &mut Probe) {
    probe.check::<JoinGroupRequest>(|_, _| {}).await;
    probe.check::<HeartbeatRequest>(|_, _| {}).await;
    probe.check::<LeaveGroupRequest>(|_, _| {}).await;
    probe.check::<SyncGroupRequest>(|_, _| {}).await;
    probe.check::<ListGroupsRequest>(|_, _| {}).await;
    probe.check::<SaslHandshakeRequest>(|_, _| {}).await;
    probe.check::<ApiVersionsRequest>(|_, _| {}).await;
    probe.check::<InitProducerIdRequest>(|_, _| {}).await;
    probe.check::<DescribeAclsRequest>(|_, _| {}).await;
    probe.check::<DescribeLogDirsRequest>(|_, _| {}).await;
    probe.check::<SaslAuthenticateRequest>(|_, _| {}).await;
    probe.check::<CreateDelegationTokenRequest>(|_, _| {}).await;
    probe.check::<RenewDelegationTokenRequest>(|_, _| {}).await;
    probe.check::<ExpireDelegationTokenRequest>(|_, _| {}).await;
    probe.check::<DescribeDelegationTokenRequest>(|_, _| {}).await;
    probe.check::<AlterPartitionReassignmentsRequest>(|_, _| {}).await;
    probe.check::<ListPartitionReassignmentsRequest>(|_, _| {}).await;
    probe.check::<OffsetDeleteRequest>(|_, _| {}).await;
    probe.check::<DescribeClientQuotasRequest>(|_, _| {}).await;
    probe.check::<DescribeUserScramCredentialsRequest>(|_, _| {}).await;
    probe.check::<DescribeQuorumRequest>(|_, _| {}).await;
    probe.check::<UpdateFeaturesRequest>(|_, _| {}).await;
    probe.check::<DescribeClusterRequest>(|_, _| {}).await;
    probe.check::<UnregisterBrokerRequest>(|_, _| {}).await;
    probe.check::<UnregisterControllerRequest>(|_, _| {}).await;
    probe.check::<ConsumerGroupHeartbeatRequest>(|_, _| {}).await;
    probe.check::<GetTelemetrySubscriptionsRequest>(|_, _| {}).await;
    probe.check::<PushTelemetryRequest>(|_, _| {}).await;
    probe.check::<ListConfigResourcesRequest>(|_, _| {}).await;
    probe.check::<DescribeTopicPartitionsRequest>(|_, _| {}).await;
}

#[tokio::test]
async fn every_version_of_every_api_can_be_refused_with_a_pause() {
    let mut probe = Probe { world: World::start().await, checked: BTreeSet::new() };
    check_requests_with_parts(&mut probe).await;
    check_whole_requests(&mut probe).await;
    check_transactional_requests(&mut probe).await;
    check_share_requests(&mut probe).await;
    check_streams_requests(&mut probe).await;
    assert_eq!(probe.checked, APIS.iter().map(|api| api.key as i16).collect());
}

#[tokio::test]
async fn a_refused_request_has_no_effect() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    refuse(&world, 9, &produce("t", -1, &[(0, batch(&["v"]))])).await.unwrap();
    refuse(&world, 12, &metadata("u")).await.unwrap();
    let silent = refuse(&world, 9, &produce("t", 0, &[(0, batch(&["v"]))])).await;
    assert!(matches!(silent, Err(CloseConnection::Refused(_))), "only a close tells this producer");

    assert_eq!(fetched(&mut client, "t", 0).await.high_watermark, 0);
    let lookup = metadata("u").with_allow_auto_topic_creation(false);
    assert_eq!(
        client.call(12, &lookup).await.topics[0].error_code,
        Kafka::UnknownTopicOrPartition.code()
    );
}
