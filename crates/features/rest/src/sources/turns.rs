//! The order of one broker's requests for a source. Concurrent ones would abort each other's transactions.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use ottla_appends::ServiceSourcePort;
use ottla_http_server::HttpResult;
use ottla_model::ResourceType;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::errors::unavailable;
use crate::limits::RETRY_TIME;

/// The queues of the sources that have a running request, by stored name.
#[derive(Default)]
pub struct SourceTurns(Mutex<BTreeMap<String, Weak<Semaphore>>>);

impl SourceTurns {
    /// Waits for the earlier requests of a source. The turn ends with the result.
    pub async fn wait(&self, port: &ServiceSourcePort<'_>) -> HttpResult<OwnedSemaphorePermit> {
        let scope = port.service.access(port.caller).scope();
        let queue = self.queue_of(&scope.stored(ResourceType::TransactionalId, port.name));
        let turn = timeout(RETRY_TIME, queue.acquire_owned()).await.ok().and_then(Result::ok);
        turn.ok_or_else(|| unavailable("earlier requests of this source are still running; retry"))
    }

    fn queue_of(&self, name: &str) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(name).and_then(Weak::upgrade) {
            return queue;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::new(Semaphore::new(1));
        queues.insert(name.to_owned(), Arc::downgrade(&queue));
        queue
    }
}
