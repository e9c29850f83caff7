//! The runtimes of commands. Both end their work at the deadline of `--timeout`.

use anyhow::Context as _;
use ottla_client::failure::Failure;
use tokio::runtime::Builder;

use crate::deadline;

/// Waits for the answer of a node.
pub fn block_on<T>(answer: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    run_on(Builder::new_current_thread(), answer)
}

/// Waits for the result of a command that works on many objects at once.
pub fn block_on_threads<T>(
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    run_on(Builder::new_multi_thread(), command)
}

fn run_on<T>(
    mut builder: Builder,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let runtime = builder.enable_all().build().context("cannot start the runtime")?;
    let result = runtime.block_on(deadline::enforce(Box::pin(work)));
    // A hanging name lookup must not hold the process.
    runtime.shutdown_background();
    result
}
