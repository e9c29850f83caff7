//! Notices that an input is fenced, deleted or restored while it changes nothing.
//!
//! A check waits for no lock: the engine may suspend a reader in the middle of one, and commit meanwhile.

use ottla_library::owned::{OwnedClient, OwnedDocuments};
use ottla_library::ranges::pause;
use ottla_library::{Error, ErrorKind, Result};

use super::StepInput;
use crate::documents::{EndpointHead, HEAD_KEY};
use crate::limits::OWNER_CHECK_INTERVAL;

impl StepInput {
    /// Fails unless the cluster still has a recorded step. A durable one needs no request.
    pub(super) async fn confirm_step(&self, step: u64) -> Result<()> {
        if step < self.0.ledger.borrow().durable_until {
            return Ok(());
        }
        let documents = Box::pin(self.read_head()).await?;
        let endpoint = &self.0.endpoint;
        let head = endpoint.decode::<EndpointHead>(&documents, HEAD_KEY);
        // A successor keeps the steps that it has found.
        if head.is_ok_and(|head| step < head.steps.end) {
            return Ok(());
        }
        self.noting(endpoint.check_owner(&documents, self.0.epoch))?;
        self.noting(Err(endpoint.restored()))
    }

    /// Returns a restore in place of a failure that it may have caused.
    pub(super) async fn explain(&self, failure: Error) -> Error {
        if !matches!(failure.kind(), ErrorKind::NotFound | ErrorKind::Invalid) {
            return failure;
        }
        match Box::pin(self.confirm()).await {
            Err(restored) if restored.kind() == ErrorKind::Conflict => restored,
            _ => failure,
        }
    }

    /// Waits until the input is stale or closed. An outage ends no wait.
    pub(super) async fn until_stale(self) -> Error {
        loop {
            if let Err(closed) = pause(&self.0.ottla, OWNER_CHECK_INTERVAL).await {
                return closed;
            }
            match self.confirm().await {
                Err(error) if error.kind() != ErrorKind::Unavailable => return error,
                _ => {}
            }
        }
    }

    /// Keeps a fence or a restore for all later calls, and wakes the readers.
    pub(super) fn noting<T>(&self, outcome: Result<T>) -> Result<T> {
        if let Err(error) = &outcome
            && matches!(error.kind(), ErrorKind::Fenced | ErrorKind::Conflict)
        {
            self.0.ledger.send_modify(|ledger| {
                ledger.stale.get_or_insert_with(|| error.clone());
            });
        }
        outcome
    }

    /// Fails unless the cluster has this input with all its steps.
    async fn confirm(&self) -> Result<()> {
        let endpoint = &self.0.endpoint;
        // Taken before the read, since a commit or an expiry may run beside it.
        let known = self.recorded();
        let documents = self.read_head().await?;
        self.noting(endpoint.check_owner(&documents, self.0.epoch))?;
        let head: EndpointHead = endpoint.decode(&documents, HEAD_KEY)?;
        match head.steps.start < known.start || head.steps.end < known.end {
            true => self.noting(Err(endpoint.restored())),
            false => Ok(()),
        }
    }

    /// Fails after a restore.
    async fn read_head(&self) -> Result<OwnedDocuments> {
        let name = &self.0.endpoint.name;
        let documents = match self.0.checker.try_lock() {
            Ok(mut client) => client.read(name, HEAD_KEY).await?,
            Err(_) => OwnedClient::new(&self.0.ottla).read(name, HEAD_KEY).await?,
        };
        self.check_history(documents.version)?;
        Ok(documents)
    }
}
