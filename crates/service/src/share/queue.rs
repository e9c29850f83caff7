//! The way of operations to the control plane.
//!
//! One command is in flight, and the operations that arrive meanwhile share the next one. It is repeated until its outcome
//! is known. So operations are applied once, and in the order of their arrival.

use std::sync::{Arc, Weak};

use ottla_control_api::{AuthorSource, OpError, retry};
use ottla_env::compiled_once;
use ottla_format::command::{ChangeDeliveries, Fenced, ShareOperation, ShareResult};
use ottla_model::{AppliedIndex, GroupId};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::timeout;

use super::limits::{COMMAND_ITEMS, OPERATIONS_WAITING};
use crate::context::Context;
use crate::limits::REQUEST_WAIT_MAX;
use crate::service_error::ServiceErrorKind as Kind;

type OperationReply = Result<(AppliedIndex, ShareResult), Kind>;

struct QueuedOperation {
    group: GroupId,
    /// The caller takes it back when it gives up, because its memory is the caller's.
    operation: Weak<ShareOperation>,
    /// Keeps an operation without a caller.
    _owned: Option<Arc<ShareOperation>>,
    reply: oneshot::Sender<OperationReply>,
}

/// See the module.
pub(super) struct OperationQueue {
    sender: mpsc::Sender<QueuedOperation>,
    receiver: Mutex<mpsc::Receiver<QueuedOperation>>,
}

impl OperationQueue {
    pub fn new() -> Self {
        let (sender, receiver) = mpsc::channel(OPERATIONS_WAITING);
        Self { sender, receiver: Mutex::new(receiver) }
    }

    /// Waits for the result of an operation.
    #[compiled_once]
    pub async fn apply(&self, group: GroupId, operation: ShareOperation) -> OperationReply {
        let (operation, (reply, replied)) = (Arc::new(operation), oneshot::channel());
        let queued =
            QueuedOperation { group, operation: Arc::downgrade(&operation), _owned: None, reply };
        let exchange = async {
            self.sender.send(queued).await.ok()?;
            replied.await.ok()
        };
        timeout(REQUEST_WAIT_MAX, exchange).await.ok().flatten().unwrap_or(Err(Kind::TimedOut))
    }

    /// Queues a small operation if there is room.
    pub fn post(&self, group: GroupId, operation: ShareOperation) {
        let (owned, (reply, _)) = (Arc::new(operation), oneshot::channel());
        let _ = self.sender.try_send(QueuedOperation {
            group,
            operation: Arc::downgrade(&owned),
            _owned: Some(owned),
            reply,
        });
    }

    /// Never returns.
    pub async fn run(&self, context: &Context, author: AuthorSource) {
        let mut receiver = self.receiver.lock().await;
        for sequence in 1_u64.. {
            let (mut operations, mut replies, mut items) = (Vec::new(), Vec::new(), 0);
            while items < COMMAND_ITEMS {
                let next = if operations.is_empty() {
                    receiver.recv().await
                } else {
                    receiver.try_recv().ok()
                };
                let Some(queued) = next else { break };
                let Some(operation) = queued.operation.upgrade() else { continue };
                items += 1 + items_of(&operation);
                operations.push((queued.group, ShareOperation::clone(&operation)));
                replies.push(queued.reply);
            }
            let command = ChangeDeliveries { author: author.author(), sequence, operations };
            let error = match retry(&context.random, None, || {
                context.control.change_deliveries(command.clone())
            })
            .await
            {
                Ok((index, results)) => {
                    replies
                        .into_iter()
                        .zip(results)
                        .for_each(|(reply, result)| drop(reply.send(Ok((index, result)))));
                    continue;
                }
                Err(OpError::Refused(Fenced)) => Kind::WrongBroker,
                Err(OpError::Call(error)) => Kind::of_query(&error),
            };
            replies.into_iter().for_each(|reply| drop(reply.send(Err(error))));
        }
    }
}

fn items_of(operation: &ShareOperation) -> usize {
    match operation {
        ShareOperation::Exchange(exchange) => {
            let offered = exchange.offers.iter().map(|(_, offer)| offer.runs.len());
            exchange.acknowledgements.iter().map(|(_, all)| all.len()).chain(offered).sum()
        }
        ShareOperation::Start(offsets) => offsets.len(),
        ShareOperation::Reset(offsets) => offsets.len(),
        ShareOperation::PlanLetters { offsets, .. } => offsets.len(),
        ShareOperation::Arrive { partitions, .. } => partitions.len(),
        ShareOperation::Close { .. } => 0,
    }
}
