//! A task that runs until its owner stops it.

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::VitalTasks;

/// A running task. Ends when it is stopped or dropped.
#[derive(Debug)]
pub struct StoppableTask {
    name: &'static str,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<()>,
    /// Notices when the task panics.
    vital: VitalTasks,
}

impl StoppableTask {
    /// Starts work that a stop may cancel at any point.
    pub fn cancelled_at_stop(name: &'static str, work: impl Future + Send + 'static) -> Self {
        Self::start(name, |stopped| async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                _ = work => {}
            }
        })
    }

    /// Starts a task on the present runtime. `name` is for people: "the merge". The task has to end when
    /// its receiver gets a message, or the error that the sender was dropped.
    pub fn start<T: Future<Output = ()> + Send + 'static>(
        name: &'static str,
        task: impl FnOnce(oneshot::Receiver<()>) -> T,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let vital = VitalTasks::default();
        let ended = vital.spawn(name, task(stopped));
        Self { name, stop, ended, vital }
    }

    /// Returns the task's name once it has panicked. Pends for ever otherwise.
    pub async fn failed(&self) -> &'static str {
        self.vital.failed().await
    }

    /// Stops the task and waits for its end.
    pub async fn stop(self) {
        let Self { name, stop, ended, .. } = self;
        // An error means that it has ended already.
        let _ = stop.send(());
        if let Err(error) = ended.await {
            tracing::error!(%error, "the task for {name} failed");
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    /// A task that waits for its stop, and a receiver whose sender it drops at its end.
    fn waiting() -> (StoppableTask, oneshot::Receiver<()>) {
        let (held, ended) = oneshot::channel::<()>();
        let task = StoppableTask::start("a task that waits", |stopped| async move {
            let _held = held;
            let _ = stopped.await;
        });
        (task, ended)
    }

    async fn panics(_: oneshot::Receiver<()>) {
        panic!("a defect");
    }

    #[tokio::test]
    async fn a_task_ends_when_it_is_stopped_or_dropped() {
        let (task, mut ended) = waiting();
        tokio::task::yield_now().await;
        assert_eq!(ended.try_recv(), Err(TryRecvError::Empty));
        task.stop().await;
        assert_eq!(ended.try_recv(), Err(TryRecvError::Closed));
        let (task, ended) = waiting();
        drop(task);
        assert!(ended.await.is_err());
    }

    #[tokio::test]
    async fn a_panic_is_noticed_and_the_task_can_still_be_stopped() {
        let task = StoppableTask::start("a task that panics", panics);
        assert_eq!(task.failed().await, "a task that panics");
        task.stop().await;
    }
}
