//! The new messages and versions of Kafka 4.4.0, against the bytes of its Java client.

use std::fmt::Debug;

use bytes::Bytes;
use kafka_protocol::messages::{
    ApiVersionsRequest, DeleteGroupsRequest, DescribeLogDirsRequest, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, Request};

use super::*;
use crate::apis::Api;
use crate::codec::{
    CLUSTER_ID, ERROR_MESSAGE, IS_CORDONED, MessageCodec, NODE_ID, TOPIC_ID, TRANSACTION_VERSION,
};

/// Lines of message, version and bytes. Every string is the name of its field, every list has one element, every truth
/// value is true, and the numbers count from 1 in the order of the schema.
const OF_JAVA: &str = include_str!("java.txt");

fn java_bytes(name: &str, version: i16) -> Bytes {
    let head = format!("{name} {version} ");
    let hex = OF_JAVA.lines().find_map(|line| line.strip_prefix(&head)).unwrap();
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

/// Decodes a message, which must encode to the same bytes, and must not decode from fewer.
fn decoded<M: Encodable + Decodable + Debug>(codec: MessageCodec, bytes: &Bytes) -> M {
    let mut rest = bytes.clone();
    let message: M = codec.decode(&mut rest).unwrap();
    assert!(rest.is_empty(), "{message:?}");
    assert_eq!(codec.encode(&message).unwrap(), bytes, "{message:?}");
    for end in 0..bytes.len() {
        assert!(codec.decode::<M>(&mut bytes.slice(..end)).is_err(), "{message:?} at {end}");
    }
    message
}

fn of_java<Q: Request<Response: Debug> + Debug>(version: i16) -> (Q, Q::Response) {
    let api = Api::find(Q::KEY).unwrap();
    let request = java_bytes(&format!("{}Request", api.name), version);
    let response = java_bytes(&format!("{}Response", api.name), version);
    api.shape.check(&request, version, true).unwrap();
    assert!(api.shape.check(&request[..request.len() - 1], version, true).is_err());
    (
        decoded(MessageCodec::request(api.key, version), &request),
        decoded(MessageCodec::response(api.key, version), &response),
    )
}

/// Checks that every string of a message is in the field whose name it has.
fn assert_strings_name_their_fields(message: &impl Debug) {
    let shown = format!("{message:?}");
    let pieces: Vec<&str> = shown.split('"').collect();
    for pair in pieces.as_chunks::<2>().0 {
        let field = pair[0].rsplit_once(": ").unwrap().0.rsplit(' ').next().unwrap();
        assert_eq!(field.replace('_', ""), pair[1].to_lowercase(), "{shown}");
    }
}

#[test]
fn streams_heartbeats_have_javas_bytes() {
    for version in 0..=1 {
        let (request, response) = of_java::<StreamsGroupHeartbeatRequest>(version);
        assert_strings_name_their_fields(&(&request, &response));
        let epochs = [request.member_epoch, request.endpoint_information_epoch];
        assert_eq!((epochs, request.rebalance_timeout_ms), ([1, 2], 3));
        assert_eq!((response.heartbeat_interval_ms, response.task_offset_interval_ms), (4, 6));
        let lags = (response.acceptable_recovery_lag_legacy, response.acceptable_recovery_lag);
        assert_eq!(lags, if version == 0 { (5, -1) } else { (0, 7) });
        assert_eq!(response.topology_description_required, version == 1);
    }
}

#[test]
fn descriptions_of_streams_groups_have_javas_bytes() {
    for version in 0..=1 {
        let (request, response) = of_java::<StreamsGroupDescribeRequest>(version);
        assert_strings_name_their_fields(&(&request, &response));
        assert_eq!(request.include_topology_description, version == 1);
        let group = &response.groups[0];
        assert_eq!((group.group_epoch, group.assignment_epoch), (3, 4));
        assert_eq!(group.topology_description.is_some(), version == 1);
        let size = response.compute_size(version).unwrap();
        assert_eq!(size, java_bytes("StreamsGroupDescribeResponse", version).len());
    }
    assert_strings_name_their_fields(&of_java::<StreamsGroupTopologyDescriptionUpdateRequest>(0));
}

#[test]
fn added_fields_have_javas_places() {
    assert_eq!(of_java::<UnregisterControllerRequest>(0).0.controller_id, 1);

    let fields = of_java::<ApiVersionsRequest>(5).0.unknown_tagged_fields;
    assert_eq!((CLUSTER_ID.get(&fields).as_deref(), NODE_ID.get(&fields)), (Some("clusterId"), 1));

    let (request, response) = of_java::<TxnOffsetCommitRequest>(6);
    assert_eq!(TOPIC_ID.get(&request.topics[0].unknown_tagged_fields), 4);
    assert_eq!(TOPIC_ID.get(&response.topics[0].unknown_tagged_fields), 2);

    let result = of_java::<DeleteGroupsRequest>(3).1.results.remove(0);
    assert_eq!(ERROR_MESSAGE.get(&result.unknown_tagged_fields).as_deref(), Some("errorMessage"));

    let marker = of_java::<WriteTxnMarkersRequest>(2).0.markers.remove(0);
    assert_eq!(TRANSACTION_VERSION.get(&marker.unknown_tagged_fields), 5);

    let directory = of_java::<DescribeLogDirsRequest>(5).1.results.remove(0);
    assert_eq!(IS_CORDONED.get(&directory.unknown_tagged_fields), 1);
}

#[test]
fn nulls_stay_null_and_differ_from_empty_values() {
    let codec = MessageCodec::request(crate::apis::ApiKey::StreamsGroupHeartbeat, 1);
    let request = StreamsGroupHeartbeatRequest {
        rack_id: Some(StrBytes::new()),
        standby_tasks: Some(Vec::new()),
        ..StreamsGroupHeartbeatRequest::default()
    };
    let tail = [0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 1, 0, 0, 0xff, 0, 0, 0, 0, 0];
    let bytes = Bytes::from([&[1, 1][..], &[0; 8], &tail].concat());
    assert_eq!(decoded::<StreamsGroupHeartbeatRequest>(codec, &bytes), request);

    let codec = MessageCodec::request(crate::apis::ApiKey::ApiVersions, 5);
    let bytes = Bytes::from_static(&[1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0]);
    let request: ApiVersionsRequest = decoded(codec, &bytes);
    assert_eq!(CLUSTER_ID.get(&request.unknown_tagged_fields), None);
}

#[test]
fn a_false_count_in_a_response_is_an_error() {
    let mut bytes = Bytes::from_static(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f]);
    assert!(StreamsGroupDescribeResponse::decode(&mut bytes, 1).is_err());
}
