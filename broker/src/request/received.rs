//! A request whose header was read and whose body was checked.

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::protocol::Decodable;
use ottla_service::security::quotas::QuotaTicket;
use ottla_service::{Caller, Service};
use ottla_wire::apis::{Api, ApiKey};
use ottla_wire::codec::MessageCodec;
use ottla_wire::limits::ELEMENT_BYTES;
use ottla_wire::request::{self, RequestHead};
use tokio::time::Instant;

use super::CloseConnection;
use super::reported_errors::{ErrorReporter, RequestSender, group_of};
use super::response::ResponseEncoder;
use crate::limits;

/// A request of an API and a version that are served. One exception: see `is_unknown_version`.
pub(crate) struct ReceivedRequest {
    pub api: &'static Api,
    /// The version of the response.
    pub version: i16,
    pub correlation_id: i32,
    /// An ApiVersions in a version that is not served. Its body is not read, and its response has
    /// version 0.
    pub is_unknown_version: bool,
    /// Every string in it is UTF-8.
    pub body: Bytes,
    /// The elements of all its lists together.
    pub elements: usize,
    /// Bytes that the body gained when its strings were made UTF-8.
    pub repair_bytes: usize,
    /// Its quotas; `None` when none applies.
    pub quotas: Option<Arc<QuotaTicket>>,
    /// The time when the frame was complete.
    pub arrival: Instant,
    /// `None` for a forwarded request, whose errors its first broker notes.
    pub sender: Option<RequestSender>,
}

impl ReceivedRequest {
    /// Reads the header of a frame, and checks the body. Notes the client id in `caller`, and the API key and the
    /// version in `last_request`, also of an invalid request.
    pub fn parse(
        mut frame: Bytes,
        arrival: Instant,
        caller: &mut Caller,
        last_request: &mut Option<(i16, i16)>,
    ) -> Result<Self, CloseConnection> {
        let head = RequestHead::take(&mut frame)?;
        let RequestHead { api_key: key, version, correlation_id } = head;
        *last_request = Some((key, version));
        let unsupported = || CloseConnection::Unsupported { key, version };
        let api = Api::find(key).ok_or_else(unsupported)?;
        let request = Self { correlation_id, ..Self::empty(api, version, arrival) };
        if !api.served.contains(version) {
            return match api.key {
                ApiKey::ApiVersions => Ok(Self { version: 0, is_unknown_version: true, ..request }),
                _ => Err(unsupported()),
            };
        }
        let flexible = api.request_is_flexible(version);
        let client_id = request::take_client_id(&mut frame, flexible)?.unwrap_or_default();
        caller.note_client_id(&client_id);
        caller.api = api.name;
        let request = request.with_body(frame)?;
        let group = group_of(api, version, &request.body);
        let sender = RequestSender { client: (&*caller).into(), group, changer: None };
        Ok(Self { sender: Some(sender), ..request })
    }

    /// A request without a header, in a version that is served.
    pub fn of_body(api: &'static Api, version: i16, body: Bytes) -> Result<Self, CloseConnection> {
        Self::empty(api, version, Instant::now()).with_body(body)
    }

    fn empty(api: &'static Api, version: i16, arrival: Instant) -> Self {
        Self {
            api,
            version,
            correlation_id: 0,
            is_unknown_version: false,
            body: Bytes::new(),
            elements: 0,
            repair_bytes: 0,

            quotas: None,
            arrival,
            sender: None,
        }
    }

    /// Checks a body, and makes its strings UTF-8.
    fn with_body(mut self, body: Bytes) -> Result<Self, CloseConnection> {
        let Self { api, version, .. } = self;
        let flexible = api.request_is_flexible(version);
        let checked = api.shape.check(&body, version, flexible)?;
        self.elements = checked.elements;
        self.body = body;
        if checked.has_malformed_text {
            let repaired: Bytes = api.shape.with_valid_text(&self.body, version, flexible)?.into();
            self.repair_bytes = repaired.len().saturating_sub(self.body.len());
            self.body = repaired;
        }
        Ok(self)
    }

    /// Decodes the body, and keeps it.
    pub fn peek<Q: Decodable>(&self) -> Option<Q> {
        MessageCodec::request(self.api.key, self.version).decode(&mut self.body.clone()).ok()
    }

    /// Bytes that the decoded request takes in addition to its frame; 0 when that is little.
    pub fn decoded_bytes(&self) -> usize {
        let is_large = self.elements > limits::FEW_ELEMENTS;
        self.repair_bytes + if is_large { self.elements * ELEMENT_BYTES } else { 0 }
    }

    /// Decodes the body, and leaves an empty one.
    pub fn decode<Q: Decodable>(&mut self) -> Result<Q, CloseConnection> {
        let version = self.convert_body()?;
        Q::decode(&mut self.body, version).map_err(|error| self.undecodable(&error))
    }

    /// Gives the body the layout of its struct, and returns that version.
    fn convert_body(&mut self) -> Result<i16, CloseConnection> {
        let codec = MessageCodec::request(self.api.key, self.version);
        self.body = codec
            .for_struct(std::mem::take(&mut self.body))
            .map_err(|error| self.undecodable(&error))?;
        Ok(codec.struct_version)
    }

    #[cold]
    fn undecodable(&self, error: &dyn std::fmt::Display) -> CloseConnection {
        CloseConnection::Undecodable {
            api: self.api.name,
            version: self.version,
            error: error.to_string(),
        }
    }

    /// The encoder of the response, which outlives the request.
    pub fn encoder(&self, service: &Service) -> ResponseEncoder {
        let Self { api, version, correlation_id, .. } = *self;
        let reporter = |sender| ErrorReporter { table: service.client_errors().clone(), sender };
        let changer = self.sender.as_ref().and_then(|sender| sender.changer);
        ResponseEncoder {
            api,
            version,
            correlation_id,
            quotas: self.quotas.clone(),
            metrics: service.metrics().clone(),
            reporter: self.sender.clone().map(reporter),
            refusals: changer.map(|client| (service.refusals().clone(), client)),
        }
    }
}
