//! A request between its connection and its handler, and its response on the way back.
//!
//! The connection reads a [`ReceivedRequest`] and passes it to the handler of its API, together
//! with all that a handler may use: a [`RequestContext`]. The handler returns a
//! [`PendingResponse`], which the connection writes when it is ready and all responses before it
//! are written.

mod close;
mod fetch_positions;
mod long_polls;
mod memory;
mod received;
mod response;
mod response_memory;
pub(crate) mod text;

pub(crate) use close::CloseConnection;
pub(crate) use fetch_positions::FetchPositions;
pub(crate) use long_polls::{LongPoll, LongPolls};
pub(crate) use memory::RequestMemory;
pub(crate) use received::ReceivedRequest;
pub(crate) use response::{EncodedResponse, ErrorCodes, PendingResponse};
pub(crate) use response_memory::ResponseMemory;

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use futures_util::future::BoxFuture;
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKind;

use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::fetch_sessions::FetchSession;

/// A request with all that its handler may use.
pub(crate) struct RequestContext<'a> {
    /// The services of the broker.
    pub context: &'a Arc<Context>,
    /// The client.
    pub connection: &'a mut ConnectionInfo,
    pub request: ReceivedRequest,
    pub memory: RequestMemory,
    /// The memory of the connection's responses.
    pub responses: &'a ResponseMemory,
    /// The connection's fetches that wait for records.
    pub long_polls: &'a LongPolls,
    /// Up to where the client has read by this connection.
    pub fetch_positions: &'a FetchPositions,
    /// The fetch session of the connection.
    pub fetch_session: &'a mut Option<FetchSession>,
    /// The number of the connection's Produce requests that are not decided.
    pub pending_produces: &'a Arc<AtomicU32>,
}

/// The work of a handler until the next request of the connection may start.
pub(crate) type HandlerFuture<'a> = BoxFuture<'a, Result<PendingResponse, CloseConnection>>;

impl<'a> RequestContext<'a> {
    /// Decodes the request, calls `handle`, and encodes its response.
    pub async fn respond<Q, A, F>(
        self,
        handle: impl FnOnce(&'a Context, &'a ConnectionInfo, i16, Q) -> F,
    ) -> Result<PendingResponse, CloseConnection>
    where
        Q: Decodable,
        A: Encodable + ErrorCodes,
        F: Future<Output = A>,
    {
        self.respond_with_memory(|context, connection, version, request| {
            let response = handle(context, connection, version, request);
            async move { (response.await, None) }
        })
        .await
    }

    /// The same for a handler that reserves memory for a response that is larger than its request.
    pub async fn respond_with_memory<Q, A, F>(
        self,
        handle: impl FnOnce(&'a Context, &'a ConnectionInfo, i16, Q) -> F,
    ) -> Result<PendingResponse, CloseConnection>
    where
        Q: Decodable,
        A: Encodable + ErrorCodes,
        F: Future<Output = (A, Option<Reservation>)>,
    {
        let Self { context, connection, mut request, memory, responses, .. } = self;
        let body = request.decode()?;
        let encoder = request.encoder();
        // The response shares the strings of the request, and its lists are as long. So the memory
        // of the request is held until the response is encoded: `ELEMENT_BYTES` counts both. A
        // member that waits for others holds none, because they may need it.
        let memory = Some(memory).filter(|_| request.api.kind != ApiKind::Rebalance);
        drop(request);
        // No memory of responses is held while the handler waits for the control plane or the
        // store.
        let (response, reserved) = handle(context, connection, encoder.version, body).await;
        let encoded = encoder.encode(context, responses, &response).await?;
        drop((memory, reserved));
        Ok(PendingResponse::ready(encoded))
    }
}
