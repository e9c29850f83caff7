//! A broker's part in the deliveries of share groups.
//!
//! The control plane owns every lock and count (`ottla_state::share`), so any broker serves any share partition. Nothing
//! here has to survive a crash, and a stale cursor costs only another offer.
//!
//! | Module | Part |
//! | --- | --- |
//! | `sessions` | the partitions of each member; the release of its records when its connection closes |
//! | `session_shares` | the memory of the sessions of each namespace |
//! | `pace` | the size of a fetch of a pipeline's tasks |
//! | `partition` | the cursor of a share partition, and the fetches that compete for it |
//! | `batches` | the batches that those fetches offer, read once |
//! | `queue` | the operations of all groups, in one command at a time |

mod batches;
pub mod limits;
mod pace;
mod partition;
mod queue;
mod session_shares;
mod sessions;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use ottla_control_api::AuthorSource;
use ottla_control_api::view::MovedCursor;
use ottla_env::compiled_once;
use ottla_format::command::{ShareOperation, ShareResult};
use ottla_model::{GroupId, PartitionId};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::interval;

use self::pace::WorkerPaces;
use self::queue::OperationQueue;
use self::session_shares::SessionShares;
use crate::context::Context;
use crate::service_error::ServiceErrorKind;

pub(crate) use batches::{BatchQuery, OfferedBatches, read_from};
pub(crate) use partition::{LocalPartition, RecordClaim};
pub use sessions::FINAL_EPOCH;
pub(crate) use sessions::{OwnedSessions, ShareMember, ShareSession};

/// See the module.
pub(crate) struct ShareDelivery {
    context: Arc<Context>,
    queue: OperationQueue,
    sessions: Mutex<BTreeMap<ShareMember, Weak<ShareSession>>>,
    session_shares: Arc<SessionShares>,
    /// Sessions own them.
    partitions: Mutex<BTreeMap<(PartitionId, GroupId), Weak<LocalPartition>>>,
    /// The bytes of batches that may stay between fetches.
    kept_bytes: Arc<Semaphore>,
    pub worker_paces: Mutex<WorkerPaces>,
}

impl ShareDelivery {
    pub fn new(context: Arc<Context>) -> Self {
        let kept_bytes =
            Arc::new(Semaphore::new(context.budgets.responses.total() / limits::KEPT_SHARE));
        Self {
            session_shares: SessionShares::new(context.budgets.fetch_plans.total()),
            context,
            queue: OperationQueue::new(),
            sessions: Mutex::default(),
            partitions: Mutex::default(),
            kept_bytes,
            worker_paces: Mutex::default(),
        }
    }

    /// Proposes operations, follows cursors and frees unused batches. Never returns.
    #[compiled_once]
    pub async fn run(&self, author: AuthorSource) {
        tokio::join!(self.queue.run(&self.context, author), self.follow_cursors());
    }

    /// Applies an operation. After an error it may or may not have had its effect.
    #[compiled_once]
    pub async fn operate(
        &self,
        group: &GroupId,
        operation: ShareOperation,
    ) -> Result<ShareResult, ServiceErrorKind> {
        let (applied, result) = self.queue.apply(group.clone(), operation).await?;
        for &(partition, cursor) in result.iter().flat_map(|outcome| &outcome.cursors) {
            self.move_cursor(&MovedCursor { group: group.clone(), partition, applied, cursor });
        }
        Ok(result)
    }

    async fn follow_cursors(&self) {
        let (mut moved, mut sweeps) =
            (self.context.view.moved_cursors(), interval(limits::KEPT_TIME));
        loop {
            tokio::select! {
                biased;
                _ = sweeps.tick() => {
                    self.partitions.lock().retain(|_, partition| partition.upgrade().inspect(|live| live.batches.expire()).is_some());
                }
                // The context keeps the sender, so an error means only that cursors were dropped.
                next = moved.recv() => next.iter().for_each(|moved| self.move_cursor(moved)),
            }
        }
    }

    fn move_cursor(&self, moved: &MovedCursor) {
        let partition = self
            .partitions
            .lock()
            .get(&(moved.partition, moved.group.clone()))
            .and_then(Weak::upgrade);
        partition.inspect(|partition| partition.set_cursor(moved.applied, moved.cursor));
    }

    fn partition(&self, group: &GroupId, id: PartitionId) -> Arc<LocalPartition> {
        let mut partitions = self.partitions.lock();
        let known = partitions.entry((id, group.clone())).or_default();
        let partition = known.upgrade().unwrap_or_else(|| Arc::new(LocalPartition::new(id)));
        *known = Arc::downgrade(&partition);
        partition
    }
}
