//! Producer ids: allocated by the control plane in blocks, and assigned to producers one by one.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::{AuthorSource, CallError, OpError, ProducerIdAllocation};
use ottla_env::{Random, compiled_once};
use ottla_format::command::{AllocateProducerIds, Fenced, SkipSequences, SkippedSequences};
use ottla_model::{LeaderEpoch, ProducerId};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::late_requests::deadlines::retry;
use crate::limits;

/// Why no id could be assigned.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProducerIdError {
    /// This broker's registration is over; it gets a new one in a moment.
    #[error("this broker is fenced")]
    Fenced,
    /// No reply from the control plane.
    #[error(transparent)]
    Call(#[from] CallError),
}

impl From<OpError<Fenced>> for ProducerIdError {
    fn from(error: OpError<Fenced>) -> Self {
        match error {
            OpError::Refused(_) => Self::Fenced,
            OpError::Call(error) => Self::Call(error),
        }
    }
}

/// Assigns producer ids. The ids that are left of a block at a crash are never used.
pub(crate) struct ProducerIds {
    control: Arc<dyn ProducerIdAllocation>,
    author: AuthorSource,
    random: Random,
    /// Locked while the next block is fetched: all waiters need that block. Nobody waits longer than
    /// one fetch may take.
    block: Mutex<Option<ProducerIdBlock>>,
}

/// The rest of a block of ids.
struct ProducerIdBlock {
    unused: Range<i64>,
    allocated: Instant,
    leader_epoch: LeaderEpoch,
}

impl ProducerIdBlock {
    /// The next id. The control plane knows that a producer is new by the age of its block; therefore
    /// the rest of an old one is not used. Neither is a block from before a switch of mirrors, which raises the
    /// leader epoch: the producers of the other cluster may have its ids.
    fn next(&mut self, now: Instant, leader_epoch: LeaderEpoch) -> Option<i64> {
        let is_young = now < self.allocated + limits::PRODUCER_ID_BLOCK_LIFE;
        if is_young && leader_epoch == self.leader_epoch { self.unused.next() } else { None }
    }
}

impl ProducerIds {
    /// Ids allocated to the broker that `author` names.
    pub fn new(
        control: Arc<dyn ProducerIdAllocation>,
        author: AuthorSource,
        random: Random,
    ) -> Self {
        Self { control, author, random, block: Mutex::default() }
    }

    /// An id that no other producer has or will get. `leader_epoch` is that of this broker's view.
    #[compiled_once]
    pub async fn next(&self, leader_epoch: LeaderEpoch) -> Result<ProducerId, ProducerIdError> {
        let Ok(mut block) = timeout(limits::CHANGE_WAIT_MAX, self.block.lock()).await else {
            let reason = "another request waits for producer ids, without a reply";
            return Err(CallError::Unavailable(reason.to_owned()).into());
        };
        let now = Instant::now();
        if let Some(id) = block.as_mut().and_then(|block| block.next(now, leader_epoch)) {
            return Ok(ProducerId(id));
        }
        let deadline = now + limits::CHANGE_WAIT_MAX;
        let allocate = || {
            let (author, count) = (self.author.author(), limits::PRODUCER_ID_BLOCK);
            self.control.allocate_producer_ids(AllocateProducerIds { author, count })
        };
        let first = retry(&self.random, deadline, allocate).await?;
        let end = first.0.saturating_add(limits::PRODUCER_ID_BLOCK.into());
        *block = Some(ProducerIdBlock {
            unused: first.0.saturating_add(1)..end,
            allocated: now,
            leader_epoch,
        });
        Ok(first)
    }

    /// Lets new producers continue behind batches that were refused for good.
    pub async fn skip(&self, skipped: Vec<SkippedSequences>) -> Result<(), ProducerIdError> {
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let skip = || {
            let command = SkipSequences { author: self.author.author(), skipped: skipped.clone() };
            self.control.skip_sequences(command)
        };
        Ok(retry(&self.random, deadline, skip).await?)
    }
}
