//! The entries of the APIs of streams groups (KIP-1071, KIP-1331).

use super::api;
use crate::apis::{Api, ApiKey, ApiKind};
use crate::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest,
};

pub(super) const HEARTBEAT: Api = api(
    ApiKey::StreamsGroupHeartbeat,
    "StreamsGroupHeartbeat",
    (0, 1),
    ApiKind::Call,
    StreamsGroupHeartbeatRequest::SHAPE,
);

pub(super) const DESCRIBE: Api = api(
    ApiKey::StreamsGroupDescribe,
    "StreamsGroupDescribe",
    (0, 1),
    ApiKind::Call,
    StreamsGroupDescribeRequest::SHAPE,
);

pub(super) const UPDATE_DESCRIPTION: Api = api(
    ApiKey::StreamsGroupTopologyDescriptionUpdate,
    "StreamsGroupTopologyDescriptionUpdate",
    (0, 0),
    ApiKind::Call,
    StreamsGroupTopologyDescriptionUpdateRequest::SHAPE,
);
