//! The allocation of producer ids.

use async_trait::async_trait;
use ottla_format::command::{AllocateProducerIds, Fenced, SkipSequences};
use ottla_model::ProducerId;

use crate::{ControlPlane, OpError, TypedCalls as _, commands};

/// Allocates blocks of producer ids.
#[async_trait]
pub trait ProducerIdAllocation: Send + Sync + 'static {
    /// Allocates `count` producer ids and returns the first. A repeated call allocates another block;
    /// the ids of a lost reply are never used.
    async fn allocate_producer_ids(
        &self,
        command: AllocateProducerIds,
    ) -> Result<ProducerId, OpError<Fenced>>;

    /// Lets new producers continue behind batches that were refused for good. It can be repeated.
    async fn skip_sequences(&self, command: SkipSequences) -> Result<(), OpError<Fenced>>;
}

#[async_trait]
impl<C: ControlPlane> ProducerIdAllocation for C {
    async fn allocate_producer_ids(
        &self,
        command: AllocateProducerIds,
    ) -> Result<ProducerId, OpError<Fenced>> {
        self.apply(commands::allocate_producer_ids(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn skip_sequences(&self, command: SkipSequences) -> Result<(), OpError<Fenced>> {
        self.apply(commands::skip_sequences(command)).await?.reply.map_err(OpError::Refused)
    }
}
