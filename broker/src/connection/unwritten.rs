//! The responses of one connection that are ready and not written yet.

use std::sync::Arc;

use ottla_model::ClientKey;
use ottla_storage::budget::{Budget, Reservation};
use ottla_wire::response::Frame;
use tokio::sync::watch;

use crate::limits;
use crate::request::EncodedResponse;

/// Counts the unwritten responses. Cheap to clone; clones share the count.
#[derive(Clone, Debug)]
pub(super) struct UnwrittenResponses(Arc<UnwrittenInner>);

#[derive(Debug)]
struct UnwrittenInner {
    count: watch::Sender<UnwrittenCount>,
    /// The budget of responses.
    budget: Budget,
    client: ClientKey,
}

#[derive(Debug, Default)]
struct UnwrittenCount {
    bytes: usize,
    /// Responses that hold bytes of the budget.
    with_memory: usize,
}

/// A response that is ready; counted until it is dropped.
#[derive(Debug)]
pub(super) struct UnwrittenResponse {
    pub frame: Frame,
    /// Its bytes in the budget of responses; `None` for a small one.
    memory: Option<Reservation>,
    bytes: usize,
    unwritten: UnwrittenResponses,
}

impl UnwrittenResponses {
    /// Responses to `client`, which hold bytes of `budget`.
    pub fn new(budget: Budget, client: ClientKey) -> Self {
        let count = watch::Sender::new(UnwrittenCount::default());
        Self(Arc::new(UnwrittenInner { count, budget, client }))
    }

    /// Counts a response, which brings its memory.
    pub fn add(&self, response: EncodedResponse) -> UnwrittenResponse {
        let EncodedResponse { frame, memory } = response;
        let bytes = frame.len();
        debug_assert!(
            memory.is_some() || bytes <= limits::SMALL_RESPONSE_BYTES,
            "a response of {bytes} bytes has no memory"
        );
        self.0.count.send_modify(|count| {
            count.bytes += bytes;
            count.with_memory += usize::from(memory.is_some());
        });
        UnwrittenResponse { frame, memory, bytes, unwritten: self.clone() }
    }

    /// Waits until the client has read enough for another request to start.
    pub async fn has_room(&self) {
        let has_room = |count: &UnwrittenCount| count.bytes <= limits::UNWRITTEN_BYTES_MAX;
        // Fails only when the sender is gone, and `self` holds it.
        let _ = self.0.count.subscribe().wait_for(has_room).await;
    }
}

impl UnwrittenResponse {
    /// Whether somebody waits for the memory of this response, or of one that is ready behind it:
    /// this client itself, or another one within its share.
    pub fn blocks_waiters(&self) -> bool {
        let UnwrittenInner { count, budget, client } = &*self.unwritten.0;
        let with_memory = count.borrow().with_memory;
        with_memory > 0 && budget.has_waiters_for(*client)
    }
}

impl Drop for UnwrittenResponse {
    fn drop(&mut self) {
        let (bytes, with_memory) = (self.bytes, usize::from(self.memory.is_some()));
        self.unwritten.0.count.send_modify(|count| {
            count.bytes = count.bytes.saturating_sub(bytes);
            count.with_memory = count.with_memory.saturating_sub(with_memory);
        });
    }
}
