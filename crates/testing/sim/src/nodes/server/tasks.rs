//! The tasks of a server's process. A server that is down takes none.

use super::Server;

impl Server {
    /// Runs a task in the process.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(running) = &self.running {
            running.process.spawn(task);
        }
    }

    /// The same for a task that is not `Send`.
    pub fn spawn_local(&self, task: impl Future<Output = ()> + 'static) {
        if let Some(running) = &self.running {
            running.process.spawn_local(task);
        }
    }

    /// The number of tasks in the process.
    pub fn tasks(&self) -> usize {
        self.running.as_ref().map_or(0, |running| running.process.tasks())
    }
}
