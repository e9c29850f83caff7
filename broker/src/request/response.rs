//! Responses: pending, encoded, and their error codes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_model::ClientKey;
use ottla_service::late_requests::{ChangeOutcome, RefusalMeter};
use ottla_service::security::quotas::QuotaTicket;
use ottla_service::{Caller, FetchOptions, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_telemetry::Metrics;
use ottla_wire::apis::Api;
use ottla_wire::fetch_response::FetchResponse;
use ottla_wire::response::{EncodeError, Frame};
use ottla_wire::share_fetch_response::SharedRecords;

use super::reported_errors::{ErrorReporter, ResponsePart, ResponsePartError, is_refusal};
use super::{CloseConnection, ResponseMemory};
use crate::errors;

/// The response to a request that was started. The requests behind it may start.
pub(crate) enum PendingResponse {
    /// It is ready when this future ends.
    Response(BoxFuture<'static, Result<EncodedResponse, CloseConnection>>),
    /// There is none: a Produce with acks=0. An error closes the connection.
    Silent(BoxFuture<'static, Result<(), CloseConnection>>),
}

impl PendingResponse {
    /// A response that is ready.
    pub fn ready(response: EncodedResponse) -> Self {
        Self::Response(Box::pin(std::future::ready(Ok(response))))
    }
}

/// A response as it is sent.
#[derive(Debug)]
pub(crate) struct EncodedResponse {
    pub frame: Frame,
    /// Its bytes in the budget of responses; `None` for a small one.
    pub memory: Option<Reservation>,
}

/// A response with error codes, which the metrics count.
pub(crate) trait ErrorCodes {
    /// Calls `count` with every code of the response, 0 included.
    fn for_each_code(&self, count: &mut dyn FnMut(i16));

    /// The same with the topic or group of each code, where the request may name several.
    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        self.for_each_code(&mut |code| note(ResponsePart::Whole.with(code)));
    }
}

/// The response of an API. Every API can be refused and throttled.
pub(crate) trait ApiResponse: Encodable + ErrorCodes + Send + 'static {
    /// The request that it answers.
    type Request: Decodable + Send;

    /// The response to a refused request: the error is in every place where clients of this version look for one.
    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self;

    /// Adapts the response to the caller's library, which the coordinator of a forwarded request does not know.
    fn adapt_to(&mut self, _caller: &Caller) {}

    /// The field for the client's pause; `None` when the API has none in any version.
    fn throttle_time_ms(&mut self) -> Option<&mut i32>;
}

/// The response of any API.
pub(super) trait ErasedResponse: Send {
    fn length(&self, encoder: &ResponseEncoder) -> Result<usize, EncodeError>;
    fn frame(self: Box<Self>, encoder: &ResponseEncoder) -> Result<Frame, EncodeError>;
}

impl<A: ApiResponse> ErasedResponse for A {
    fn length(&self, encoder: &ResponseEncoder) -> Result<usize, EncodeError> {
        Frame::encoded_length(encoder.api, encoder.version, self)
    }

    fn frame(self: Box<Self>, encoder: &ResponseEncoder) -> Result<Frame, EncodeError> {
        encoder.frame(*self)
    }
}

/// A pause as responses have it. It is rounded up, so that no pause reads as none.
pub(crate) fn throttle_time_ms(pause: Duration) -> i32 {
    i32::try_from(pause.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX)
}

/// Encodes the response to one request.
pub(crate) struct ResponseEncoder {
    pub api: &'static Api,
    pub version: i16,
    pub correlation_id: i32,
    pub(super) quotas: Option<Arc<QuotaTicket>>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) reporter: Option<ErrorReporter>,
    /// `None` for a request that changes nothing.
    pub(super) refusals: Option<(Arc<RefusalMeter>, ClientKey)>,
}

impl ResponseEncoder {
    /// The pause that a response asks of the client, if it is encoded now.
    pub fn throttle_time_ms(&self) -> i32 {
        throttle_time_ms(self.quotas.as_deref().map_or(Duration::ZERO, QuotaTicket::pause))
    }

    /// The options of a fetch within its client's quota.
    pub fn within_quota(&self, options: FetchOptions) -> FetchOptions {
        let allowed = self.quotas.as_deref().and_then(QuotaTicket::fetch_bytes_max);
        let Some(max_bytes) = allowed.filter(|allowed| *allowed < options.max_bytes) else {
            return options;
        };
        // Whole batches rarely reach the limit itself, and the fetch would wait in vain.
        FetchOptions {
            max_bytes,
            min_bytes: options.min_bytes.min(max_bytes.div_ceil(2)),
            ..options
        }
    }

    /// Encodes a response when there is memory for it, and not before: the responses to clients
    /// that do not read would exceed the budget.
    pub async fn encode<A: ApiResponse>(
        &self,
        responses: &ResponseMemory,
        response: A,
    ) -> Result<EncodedResponse, CloseConnection> {
        self.encode_erased(responses, Box::new(response)).await
    }

    pub(super) async fn encode_erased(
        &self,
        responses: &ResponseMemory,
        response: Box<dyn ErasedResponse>,
    ) -> Result<EncodedResponse, CloseConnection> {
        let memory = responses.reserve(response.length(self)?).await?;
        Ok(EncodedResponse { frame: response.frame(self)?, memory })
    }

    /// Encodes a response whose memory is reserved.
    pub fn frame<A: ApiResponse>(&self, mut response: A) -> Result<Frame, EncodeError> {
        if let Some(field) = response.throttle_time_ms() {
            *field = self.throttle_time_ms();
        }
        self.count_errors(&response);
        Frame::encode(self.api, self.version, self.correlation_id, &response)
    }

    /// The same for a Fetch, whose records are not copied. Charges it to its client's quota.
    pub fn fetch_frame(&self, mut response: FetchResponse) -> Result<Frame, EncodeError> {
        let mut pieces = response.encode(self.version);
        if let Some(quotas) = &self.quotas {
            quotas.charge_fetch(pieces.iter().map(|piece| piece.len()).sum());
        }
        let throttle_time_ms = self.throttle_time_ms();
        if throttle_time_ms > response.throttle_time_ms {
            response.throttle_time_ms = throttle_time_ms;
            pieces = response.encode(self.version);
        }
        self.count_errors(&response);
        let flexible = self.api.response_is_flexible(self.version);
        Frame::with_header(self.correlation_id, flexible, pieces)
    }

    /// The same for a ShareFetch.
    pub fn share_fetch_frame(&self, response: &SharedRecords) -> Result<Frame, EncodeError> {
        if let Some(quotas) = &self.quotas {
            quotas.charge_fetch(response.encode(0).iter().map(|piece| piece.len()).sum());
        }
        self.count_errors(response);
        Frame::with_header(self.correlation_id, true, response.encode(self.throttle_time_ms()))
    }

    /// Counts the errors of a response, or of a part of one, in the metrics and for its client.
    pub fn count_errors(&self, response: &dyn ErrorCodes) {
        let mut has_errors = false;
        let mut outcome = ChangeOutcome::Decided;
        response.for_each_code(&mut |code| {
            if code != 0 {
                let error = errors::label(code);
                self.metrics.kafka.errors.with([self.api.name, &error]).inc();
                has_errors = true;
                if is_refusal(code) {
                    outcome = ChangeOutcome::Refused;
                }
            }
        });
        if let Some((meter, client)) = &self.refusals {
            meter.note(*client, outcome);
        }
        if has_errors {
            self.report_errors(response);
        }
    }

    /// Notes the errors of a response for its client.
    pub fn report_errors(&self, response: &dyn ErrorCodes) {
        if let Some(reporter) = &self.reporter {
            reporter.note(self.api, response);
        }
    }
}
