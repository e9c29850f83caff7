//! Work that blocks its thread: files, and long computations.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::{JoinError, JoinHandle};

use crate::simulation::{is_simulated, run_in_simulated_time};

/// The result of any work. tokio's tasks are compiled again for each type of work and of result, so they get one type.
type AnyResult = Box<dyn Any + Send>;

/// The result of [`spawn_blocking`]. It fails when the work panics, and when the runtime ends before the work has begun.
#[derive(Debug)]
pub struct BlockingWork<T> {
    task: JoinHandle<AnyResult>,
    result: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingWork<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let typed =
            |result: AnyResult| *result.downcast().expect("the work has returned this type");
        Pin::new(&mut self.task).poll(context).map_ok(typed)
    }
}

/// Runs work on a thread that may block, and to its end, whether or not somebody waits for it. In a
/// simulation it is a task of the one thread that there is.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingWork<T> {
    BlockingWork { task: spawn_boxed(Box::new(move || Box::new(work()))), result: PhantomData }
}

#[allow(clippy::disallowed_methods, reason = "this is the door")]
fn spawn_boxed(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    if is_simulated() {
        tokio::spawn(run_in_simulated_time(work))
    } else {
        tokio::task::spawn_blocking(work)
    }
}

/// Runs work that blocks on this thread, whose only task is the caller's. In a simulation other tasks
/// run while the work waits for a simulated disk.
pub async fn block_thread<T>(work: impl FnOnce() -> T) -> T {
    if is_simulated() { run_in_simulated_time(work).await } else { work() }
}
