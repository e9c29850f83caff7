//! The tasks of one connection: they end together.

use hyper::rt::Executor;
use ottla_env::VitalTasks;
use tokio::sync::watch;

/// Starts the tasks of a connection. A panic in one of them ends the process, like that of any vital task.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionTasks {
    vital: VitalTasks,
    lifeline: watch::Receiver<()>,
}

/// The connection's tasks end, and its socket closes, when this is dropped.
#[derive(Debug)]
pub(crate) struct Lifeline(#[expect(dead_code, reason = "only its end counts")] watch::Sender<()>);

impl ConnectionTasks {
    pub fn new(vital: VitalTasks) -> (Lifeline, Self) {
        let (sender, lifeline) = watch::channel(());
        (Lifeline(sender), Self { vital, lifeline })
    }

    /// Tasks that end with these, or else at `end`.
    pub fn until(&self, end: impl Future<Output = ()> + Send + 'static) -> Self {
        let (lifeline, tasks) = Self::new(self.vital.clone());
        self.execute(async move {
            end.await;
            drop(lifeline);
        });
        tasks
    }
}

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for ConnectionTasks {
    fn execute(&self, task: F) {
        let mut lifeline = self.lifeline.clone();
        // Boxed, because hyper's are large: each `async` block around a future holds it twice, and starting a
        // task copies it several times. There are some for every call.
        let task = Box::pin(task);
        // Detached: it ends with the connection.
        drop(self.vital.spawn("a connection between nodes", async move {
            tokio::select! {
                biased;
                // Nothing is ever sent: this is the end of the sender.
                _ = lifeline.changed() => {}
                _ = task => {}
            }
        }));
    }
}
