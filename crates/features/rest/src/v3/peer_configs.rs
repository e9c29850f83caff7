//! The configs of another broker. Only that broker knows its settings, so the request goes to it over the RPC port.

use std::net::SocketAddr;

use bytes::Bytes;
use ottla_control_api::BrokerInfo;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::{AclOperation, Principal};
use ottla_rpc::{Method, RpcError};
use ottla_service::{Caller, ConfigResource, ResourceKind, Service};
use serde::{Deserialize, Serialize};

use super::config_values::{ShownConfig, sorted};
use crate::limits::PEER_CONFIGS_TIMEOUT;

/// The start of a [`ConfigsQuestion`]. The other messages of its method start with a brace.
pub(crate) const CONFIGS_QUESTION: &[u8] = b"configs ";

/// The caller, whose login its own broker has checked. The reply is a [`ConfigsReply`].
#[derive(Serialize, Deserialize)]
struct ConfigsQuestion {
    principal: String,
    groups: Vec<String>,
    address: SocketAddr,
}

type ConfigsReply = Result<Vec<ShownConfig>, String>;

pub(super) async fn ask(
    service: &Service,
    caller: &Caller,
    broker: &BrokerInfo,
) -> HttpResult<Vec<ShownConfig>> {
    service.access(caller).cluster(AclOperation::DescribeConfigs)?;
    let unavailable = |reason: String| {
        let id = broker.author.broker;
        HttpError::of_code(503, format!("cannot read the configs of broker {id}: {reason}"))
    };
    let (peers, _) = service.rpc_port().ok_or_else(|| unavailable("no RPC port".to_owned()))?;
    let question = ConfigsQuestion {
        principal: caller.principal.to_string(),
        groups: caller.groups.iter().map(Principal::to_string).collect(),
        address: caller.address,
    };
    let mut bytes = CONFIGS_QUESTION.to_vec();
    serde_json::to_writer(&mut bytes, &question).expect("texts are valid JSON");
    let peers = peers.expecting(broker.author.broker);
    let address = &broker.profile.internal;
    let reply = Box::pin(peers.call(address, Method::Instance, bytes.into(), PEER_CONFIGS_TIMEOUT));
    let reply = reply.await.map_err(|error| unavailable(error.to_string()))?;
    if reply.is_empty() {
        return Err(unavailable("it has no rest.listen; use kafka-configs".to_owned()));
    }
    let reply = serde_json::from_slice::<ConfigsReply>(&reply).map_err(|error| error.to_string());
    reply.flatten().map_err(unavailable)
}

/// Answers the bytes behind [`CONFIGS_QUESTION`].
pub(crate) async fn answer_configs(service: &Service, question: &[u8]) -> Result<Bytes, RpcError> {
    let malformed = || RpcError::Refused("a question about configs is malformed".to_owned());
    let question: ConfigsQuestion = serde_json::from_slice(question).map_err(|_| malformed())?;
    let principal = Principal::parse(&question.principal).ok_or_else(malformed)?;
    let mut caller = service.local_caller(principal, question.address, "ottla-rest");
    let groups = question.groups.iter().map(|group| Principal::parse(group));
    caller.groups = groups.collect::<Option<_>>().ok_or_else(malformed)?;
    let name = service.options().node_id.to_string();
    let resource = ConfigResource { kind: ResourceKind::BROKER, name: &name };
    let described = service.read_configs(&caller, vec![resource]).await.describe(resource);
    let reply: ConfigsReply = described.map(sorted).map_err(|error| error.to_string());
    Ok(serde_json::to_vec(&reply).expect("texts are valid JSON").into())
}
