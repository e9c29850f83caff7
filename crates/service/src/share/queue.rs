//! The way of operations to the control plane.
//!
//! Several commands are in flight, and the operations that find no room share the next one. The state machine applies the
//! commands in order. The oldest one is repeated until its outcome is known, and nothing new is sent meanwhile. So
//! operations are applied once, and in the order of their arrival.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use ottla_control_api::{
    AuthorSource, ChangedDeliveries, OpError, Retriable as _, command_window, retry,
};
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

/// A command in flight.
struct SentCommand {
    command: ChangeDeliveries,
    first_call: BoxFuture<'static, ChangedDeliveries>,
    /// One for each operation.
    replies: Vec<oneshot::Sender<OperationReply>>,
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
        let mut sent: VecDeque<SentCommand> = VecDeque::new();
        let mut sequence = 0;
        loop {
            let follows = sent.len();
            let has_room = follows < command_window(context.cluster.feature_level());
            let oldest = async { Some(sent.front_mut()?.first_call.as_mut().await) };
            tokio::select! {
                biased;
                Some(result) = oldest => {
                    let oldest = sent.pop_front().expect("its call has ended");
                    oldest.finish(result, context).await;
                }
                Some(first) = receiver.recv(), if has_room => {
                    let (operations, replies) = collect(first, &mut receiver);
                    if operations.is_empty() {
                        continue;
                    }
                    sequence += 1;
                    let command = ChangeDeliveries {
                        author: author.author(),
                        sequence,
                        follows: follows as u8,
                        operations,
                    };
                    let first_call = context.control.change_deliveries(command.clone());
                    sent.push_back(SentCommand { command, first_call, replies });
                }
            }
        }
    }
}

impl SentCommand {
    /// Repeats the oldest command as long as its first call leaves that necessary, and replies to its callers.
    async fn finish(self, mut result: ChangedDeliveries, context: &Context) {
        let is_open = match &result {
            Ok(_) => false,
            // It may have overtaken its predecessor.
            Err(OpError::Refused(Fenced)) => self.command.follows > 0,
            Err(error) => error.is_retriable(),
        };
        if is_open {
            let command = ChangeDeliveries { follows: 0, ..self.command };
            let send = || context.control.change_deliveries(command.clone());
            result = retry(&context.random, None, send).await;
        }
        let error = match result {
            Ok((index, results)) => {
                let answers = self.replies.into_iter().zip(results);
                return answers.for_each(|(reply, result)| drop(reply.send(Ok((index, result)))));
            }
            Err(OpError::Refused(Fenced)) => Kind::WrongBroker,
            Err(OpError::Call(error)) => Kind::of_query(&error),
        };
        self.replies.into_iter().for_each(|reply| drop(reply.send(Err(error))));
    }
}

/// The operations of one command, with their callers: the first, and those that wait behind it.
fn collect(
    first: QueuedOperation,
    receiver: &mut mpsc::Receiver<QueuedOperation>,
) -> (Vec<(GroupId, ShareOperation)>, Vec<oneshot::Sender<OperationReply>>) {
    let mut operations = Vec::new();
    let mut replies = Vec::new();
    let mut items = 0;
    for queued in std::iter::once(first).chain(std::iter::from_fn(|| receiver.try_recv().ok())) {
        let Some(operation) = queued.operation.upgrade() else { continue };
        items += 1 + items_of(&operation);
        operations.push((queued.group, ShareOperation::clone(&operation)));
        replies.push(queued.reply);
        if items >= COMMAND_ITEMS {
            break;
        }
    }
    (operations, replies)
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
