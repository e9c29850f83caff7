//! Separate connections for the [background threads](ottla_env::background_runtime).
//!
//! The runtime that has opened a connection does its socket calls and its cryptography. In one pool, a producer's upload would
//! wait on the threads of merges, and a merge would take the threads of clients.

use std::fmt;
use std::sync::LazyLock;

use async_trait::async_trait;
use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};
use ottla_env::is_background_thread;

/// Makes a further pool, if it can.
type NewPool = Box<dyn FnOnce() -> Option<HttpClient> + Send>;

/// Sends each request through the pool of its thread.
pub(super) struct PoolsByThread {
    serving: HttpClient,
    /// Most processes never need it, and it reads the machine's authorities.
    background: LazyLock<Option<HttpClient>, NewPool>,
}

impl PoolsByThread {
    pub(super) fn new(serving: HttpClient, background: NewPool) -> Self {
        Self { serving, background: LazyLock::new(background) }
    }
}

impl fmt::Debug for PoolsByThread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serving.fmt(f)
    }
}

#[async_trait]
impl HttpService for PoolsByThread {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let background = is_background_thread().then(|| self.background.as_ref()).flatten();
        background.unwrap_or(&self.serving).execute(request).await
    }
}
