//! The user of a request.

use std::ops::Deref;
use std::sync::Arc;

use ottla_service::Caller;

use crate::activity::ConnectionActivity;
use crate::error::{HttpError, HttpResult};
use crate::memory::{HttpMemory, HttpReservation, in_time, too_large};

/// The user of a request, as the service layer sees it. Cheap to clone.
#[derive(Clone)]
pub struct HttpCaller(Arc<RequestUser>);

struct RequestUser {
    caller: Caller,
    activity: Arc<ConnectionActivity>,
    memory: HttpMemory,
}

impl HttpCaller {
    pub(crate) fn new(
        caller: Caller,
        activity: Arc<ConnectionActivity>,
        memory: HttpMemory,
    ) -> Self {
        Self(Arc::new(RequestUser { caller, activity, memory }))
    }

    /// Waits until its login has ended or the node stops, and returns the error for the client. Valid until the end
    /// of the response. Cancel safe.
    pub async fn until_ended(&self) -> HttpError {
        self.0.activity.until_ended().await.into()
    }

    /// Reserves memory from the budget of bodies.
    ///
    /// # Errors
    /// 413 for more than the whole budget, and 503 after a long wait.
    pub async fn reserve(&self, bytes: usize) -> HttpResult<HttpReservation> {
        let reserved = in_time(self.0.memory.bodies.reserve(self.key(), bytes)).await?;
        reserved.map_err(|error| too_large(error.max))
    }

    pub(crate) fn activity(&self) -> &ConnectionActivity {
        &self.0.activity
    }

    pub(crate) fn memory(&self) -> &HttpMemory {
        &self.0.memory
    }
}

impl Deref for HttpCaller {
    type Target = Caller;

    fn deref(&self) -> &Caller {
        &self.0.caller
    }
}
