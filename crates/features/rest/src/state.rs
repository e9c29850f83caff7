//! The parts that the requests of one broker share.

use std::sync::Arc;

use ottla_env::VitalTasks;
use ottla_registry::Registry;
use ottla_service::budgets::{Budget, shown_as};
use ottla_service::{Caller, Service};

use crate::instances::InstanceDirectory;
use crate::limits::{INLINE_WORK_BYTES_MAX, PAGES_BYTES_MIN};
use crate::sources::SourceTurns;
use crate::writing::ProducerChannels;

/// The REST API of one broker. Cheap to clone.
#[derive(Clone)]
pub struct RestState {
    pub(crate) backend: RestBackend,
    pub(crate) channels: Arc<ProducerChannels>,
    pub(crate) instances: Arc<InstanceDirectory>,
    pub(crate) source_turns: Arc<SourceTurns>,
    /// The setting `rest.reject_whole_batch`.
    pub(crate) rejects_whole_batch: bool,
    tasks: VitalTasks,
}

/// The sources of records and schemas. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RestBackend {
    pub service: Arc<Service>,
    pub registry: Registry,
    /// The memory of responses with records. Its holders wait for no other budget.
    pub pages: Budget,
}

impl RestState {
    /// Starts the API, and offers its consumer instances to the other brokers.
    pub fn start(service: Service, registry: Registry) -> Self {
        let metrics = service.metrics();
        let shown = shown_as(metrics, "rest_pages", &metrics.kafka.answer_wait);
        let pages_bytes = PAGES_BYTES_MIN.max(service.budgets().responses.total() / 2);
        // Behind a proxy, all anonymous clients have one address.
        let pages = Budget::with_client_max(pages_bytes, pages_bytes / 2, shown);
        let backend = RestBackend { service: Arc::new(service), registry, pages };
        let tasks = VitalTasks::default();
        let channels = ProducerChannels::start(&tasks);
        let instances = InstanceDirectory::start(backend.clone(), tasks.clone());
        Self {
            backend,
            channels,
            instances,
            source_turns: Arc::default(),
            rejects_whole_batch: false,
            tasks,
        }
    }

    /// Waits until one of its tasks has panicked, and returns its name.
    pub async fn failed(&self) -> &'static str {
        self.tasks.failed().await
    }

    /// Ends the consumer instances: they commit their confirmed records, and leave their groups. Call it before the broker drains.
    pub async fn stop(&self) {
        self.instances.stop().await;
    }
}

impl AsRef<Service> for RestState {
    fn as_ref(&self) -> &Service {
        &self.backend.service
    }
}

impl RestBackend {
    /// Runs a conversion: at once if its input is short, and otherwise off the serving threads, at the caller's expense.
    /// `None`: its cost does not follow from a length.
    pub async fn convert<T: Send + 'static>(
        &self,
        caller: &Caller,
        bytes: Option<usize>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match bytes {
            Some(..=INLINE_WORK_BYTES_MAX) => work(),
            _ => Box::pin(self.service.work_for(caller, work)).await,
        }
    }
}
