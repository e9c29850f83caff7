//! The messages between brokers about instances.
//!
//! A request is JSON. A reply is a line of JSON, followed by the body for the client. No bytes mean that the broker does not
//! have the instance.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use axum::http::StatusCode;
use bytes::Bytes;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::{BrokerId, Principal};
use ottla_rpc::{ConsumersService, RpcError};
use ottla_service::{Caller, Service};
use serde::{Deserialize, Serialize};

use super::commands::{DeliveryReport, InstanceCommand, InstanceKey, InstanceReply};
use super::table::InstanceTable;
use crate::json_text::put_json;
use crate::v3::{CONFIGS_QUESTION, answer_configs};

/// A request of another broker.
#[derive(Serialize, Deserialize)]
pub struct InstanceMessage {
    pub key: InstanceKey,
    pub purpose: MessagePurpose,
}

/// The question about the instance.
#[derive(Serialize, Deserialize)]
pub enum MessagePurpose {
    /// Whether the broker has it.
    Locate,
    /// The same from the broker with this id, which is about to create it. The lower id wins between two such.
    Claim(i32),
    Run(ForwardedCaller, InstanceCommand),
    Report(DeliveryReport),
}

/// The caller of a forwarded request, whose principal is that of the key. Its broker has checked its login.
#[derive(Serialize, Deserialize)]
pub struct ForwardedCaller {
    /// In decimal digits.
    namespace_id: Option<String>,
    groups: Vec<String>,
    client_id: String,
    address: SocketAddr,
    listener: String,
}

/// The first line of a reply.
#[derive(Serialize, Deserialize)]
enum ReplyLine {
    Done { delivery: Option<u64> },
    Failed { status: u16, code: u32, message: String },
}

impl InstanceMessage {
    pub fn encode(key: &InstanceKey, purpose: MessagePurpose) -> Bytes {
        let mut bytes = Vec::new();
        put_json(&Self { key: key.clone(), purpose }, &mut bytes);
        bytes.into()
    }
}

impl ForwardedCaller {
    pub fn of(caller: &Caller) -> Self {
        Self {
            namespace_id: caller.namespace_id.map(|id| id.to_string()),
            groups: caller.groups.iter().map(Principal::to_string).collect(),
            client_id: caller.client_id.to_string(),
            address: caller.address,
            listener: caller.listener.to_string(),
        }
    }

    fn into_caller(self, key: &InstanceKey) -> Option<Caller> {
        Some(Caller {
            principal: Principal::parse(&key.principal)?,
            namespace_id: self.namespace_id.map(|id| id.parse()).transpose().ok()?,
            groups: self
                .groups
                .iter()
                .map(|group| Principal::parse(group))
                .collect::<Option<_>>()?,
            client_id: self.client_id.into(),
            api: "consumerInstance",
            needs_forwarding: true,
            ..Caller::new(self.listener.into(), self.address)
        })
    }
}

fn encode_reply(result: Option<HttpResult<InstanceReply>>) -> Bytes {
    let (line, body) = match result {
        None => return Bytes::new(),
        Some(Ok(InstanceReply { text, delivery })) => (ReplyLine::Done { delivery }, text),
        Some(Err(HttpError { status, code, message, .. })) => {
            (ReplyLine::Failed { status: status.as_u16(), code, message }, Bytes::new())
        }
    };
    let mut bytes = Vec::with_capacity(body.len() + 64);
    put_json(&line, &mut bytes);
    bytes.push(b'\n');
    bytes.extend_from_slice(&body);
    bytes.into()
}

/// Reads a reply. `None`: the broker does not have the instance.
pub fn decode_reply(bytes: &Bytes) -> Option<HttpResult<InstanceReply>> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some(match serde_json::from_slice(&bytes[..end]) {
        Ok(ReplyLine::Done { delivery }) => {
            Ok(InstanceReply { text: bytes.slice(end + 1..), delivery })
        }
        Ok(ReplyLine::Failed { status, code, message }) => {
            let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            Err(HttpError::new(status, code, message))
        }
        Err(error) => Err(HttpError::of_code(
            500,
            format!("cannot read the reply of the instance's broker: {error}"),
        )),
    })
}

/// Answers the other brokers.
pub struct InstancePort {
    pub table: Arc<InstanceTable>,
    pub own_id: BrokerId,
    /// Weak, because the service owns this port.
    pub service: Weak<Service>,
}

#[async_trait::async_trait]
impl ConsumersService for InstancePort {
    async fn answer(&self, request: Bytes) -> Result<Bytes, RpcError> {
        if let Some(question) = request.strip_prefix(CONFIGS_QUESTION) {
            let Some(service) = self.service.upgrade() else { return Ok(Bytes::new()) };
            return answer_configs(&service, question).await;
        }
        let InstanceMessage { key, purpose } = serde_json::from_slice(&request)
            .map_err(|error| RpcError::Refused(error.to_string()))?;
        drop(request);
        let found = |has_it: bool| has_it.then(|| Ok(InstanceReply::default()));
        Ok(encode_reply(match purpose {
            MessagePurpose::Locate => found(self.table.has(&key)),
            MessagePurpose::Claim(other) => found(self.table.contest(&key, self.own_id.0 < other)),
            MessagePurpose::Report(report) => {
                self.table.report(&key, report);
                None
            }
            MessagePurpose::Run(caller, command) => {
                let malformed = || RpcError::Refused("a principal is malformed".to_owned());
                let caller = caller.into_caller(&key).ok_or_else(malformed)?;
                self.table.run(&key, &caller, &command).await
            }
        }))
    }
}
