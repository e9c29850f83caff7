//! The messages of the APIs that Ottla declares itself, from the published schemas of Kafka 4.4.0.
//!
//! They have that crate's traits, so brokers and clients treat them like its own. [`crate::codec`] adds newer versions to
//! the messages that it has.

mod declare;
mod streams;
#[cfg(test)]
mod tests;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;

use self::declare::{api_messages, structures};
pub use self::streams::*;

/// No controller has the id.
pub const CONTROLLER_ID_NOT_REGISTERED: ResponseError = ResponseError::ControllerIdNotRegistered;

api_messages!(
    UnregisterController,
    0..=0,
    UnregisterControllerRequest,
    UnregisterControllerResponse
);

structures! {
    /// Asks the cluster to forget a controller.
    struct UnregisterControllerRequest {
        controller_id: i32,
    }

    /// Its outcome.
    struct UnregisterControllerResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
    }
}

/// Decodes a request of this module and drops it, for tests that read every API.
#[cfg(any(test, feature = "testing"))]
pub fn read_request(
    key: crate::apis::ApiKey,
    body: &mut bytes::Bytes,
    version: i16,
) -> anyhow::Result<()> {
    use kafka_protocol::protocol::Decodable as _;

    use crate::apis::ApiKey;
    match key {
        ApiKey::StreamsGroupHeartbeat => {
            StreamsGroupHeartbeatRequest::decode(body, version).map(drop)
        }
        ApiKey::StreamsGroupDescribe => {
            StreamsGroupDescribeRequest::decode(body, version).map(drop)
        }
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            StreamsGroupTopologyDescriptionUpdateRequest::decode(body, version).map(drop)
        }
        ApiKey::UnregisterController => {
            UnregisterControllerRequest::decode(body, version).map(drop)
        }
        _ => anyhow::bail!("{key:?} is not declared here"),
    }
}
