//! A request between its connection and its handler, and its response on the way back.
//!
//! The connection reads a [`ReceivedRequest`] and passes it to the handler of its API, together
//! with all that a handler may use: a [`RequestContext`]. The handler returns a
//! [`PendingResponse`], which the connection writes when it is ready and all responses before it
//! are written.

mod close;
mod memory;
mod received;
mod reported_errors;
mod response;
mod response_memory;
pub(crate) mod text;

pub(crate) use close::CloseConnection;
pub(crate) use memory::RequestMemory;
pub(crate) use received::ReceivedRequest;
pub(crate) use reported_errors::{ResponsePart, ResponsePartError};
pub(crate) use response::{
    ApiResponse, EncodedResponse, ErrorCodes, PendingResponse, ResponseEncoder, throttle_time_ms,
};
pub(crate) use response_memory::ResponseMemory;

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ottla_service::{Caller, ClientChannel, Service, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKind;

use self::response::ErasedResponse;
use crate::fetch_sessions::{FetchSession, FetchSessions};

/// A request with all that its handler may use.
pub(crate) struct RequestContext<'a> {
    pub service: &'a Service,
    pub caller: &'a mut Caller,
    pub request: ReceivedRequest,
    pub memory: RequestMemory,
    /// The memory of the connection's responses.
    pub responses: &'a ResponseMemory,
    /// The state between the connection's produces and fetches.
    pub channel: &'a mut ClientChannel,
    /// The fetch session of the connection.
    pub fetch_session: &'a mut Option<FetchSession>,
    /// Those of the broker; `None` for a request without a connection, which gets no session.
    pub fetch_sessions: Option<&'a FetchSessions>,
}

/// A time-out that a client sets; zero for a negative one.
pub(crate) fn client_timeout(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

/// The work of a handler until the next request of the connection may start.
pub(crate) type HandlerFuture<'a> = BoxFuture<'a, Result<PendingResponse, CloseConnection>>;

impl<'a> RequestContext<'a> {
    /// Decodes the request, calls `handle`, and encodes its response.
    pub fn respond<A: ApiResponse, F: Future<Output = A> + Send + 'a>(
        self,
        handle: impl FnOnce(&'a Service, &'a Caller, i16, A::Request) -> F + Send + 'a,
    ) -> HandlerFuture<'a> {
        self.respond_with_memory(|service, caller, version, request| {
            handle(service, caller, version, request).map(|response| (response, None))
        })
    }

    /// The same for a handler that reserves memory for a response that is larger than its request.
    pub fn respond_with_memory<
        A: ApiResponse,
        F: Future<Output = (A, Option<Reservation>)> + Send + 'a,
    >(
        self,
        handle: impl FnOnce(&'a Service, &'a Caller, i16, A::Request) -> F + Send + 'a,
    ) -> HandlerFuture<'a> {
        self.respond_erased(Box::new(|service, caller, request| {
            let handled = handle(service, caller, request.version, request.decode()?);
            Ok(handled.map(|(response, memory)| (Box::new(response) as _, memory)).boxed())
        }))
    }

    /// Not generic, so that it is compiled once for all APIs.
    fn respond_erased(self, handle: ErasedHandler<'a>) -> HandlerFuture<'a> {
        let Self { service, caller, mut request, memory, responses, .. } = self;
        Box::pin(async move {
            let handled = handle(service, caller, &mut request)?;
            let encoder = request.encoder(service);
            // The response shares the strings of the request, and its lists are as long. So the memory
            // of the request is held until the response is encoded: `ELEMENT_BYTES` counts both. A
            // member that waits for others holds none, because they may need it.
            let memory = (request.api.kind != ApiKind::Rebalance).then_some(memory);
            drop(request);
            // No memory of responses is held while the handler waits for the control plane or the
            // store.
            let (response, reserved) = handled.await;
            let encoded = encoder.encode_erased(responses, response).await?;
            drop((memory, reserved));
            Ok(PendingResponse::ready(encoded))
        })
    }

    fn refuse_erased(self, error: ServiceError, refusal: ErasedRefusal) -> HandlerFuture<'a> {
        let Self { service, mut request, memory, responses, .. } = self;
        Box::pin(async move {
            let response = refusal(&mut request, &error)?;
            let encoded = request.encoder(service).encode_erased(responses, response).await?;
            drop(memory);
            Ok(PendingResponse::ready(encoded))
        })
    }
}

/// Decodes a request of any API, and starts its handler.
type ErasedHandler<'a> = Box<
    dyn FnOnce(&'a Service, &'a Caller, &mut ReceivedRequest) -> StartedHandler<'a> + Send + 'a,
>;
type StartedHandler<'a> =
    Result<BoxFuture<'a, (Box<dyn ErasedResponse>, Option<Reservation>)>, CloseConnection>;
type ErasedRefusal =
    fn(&mut ReceivedRequest, &ServiceError) -> Result<Box<dyn ErasedResponse>, CloseConnection>;

/// Answers a refused request with the response `A` of its API. The request's memory is held until the response is
/// encoded, which repeats its names.
pub(crate) fn refuse<A: ApiResponse>(
    scope: RequestContext<'_>,
    error: ServiceError,
) -> HandlerFuture<'_> {
    scope.refuse_erased(error, |request, error| {
        Ok(Box::new(A::refusal(request.decode()?, request.version, error)))
    })
}
