//! Threads for bulk transfers that no client waits for.
//!
//! A task keeps its thread until it yields, and a runtime has no priorities. On threads of their own, the transfers of a
//! merge compete with requests only in the kernel, which prefers a thread that has slept.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::runtime::{Builder, Handle, Runtime};

static IS_ALLOWED: AtomicBool = AtomicBool::new(false);

/// It begins with its first task, and lives as long as the process. `None`: the system has granted no threads.
static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();

thread_local! {
    static IS_BACKGROUND: Cell<bool> = const { Cell::new(false) };
}

/// Lets this process have background threads. A server does; a library and a simulation do not.
pub fn allow_background_threads() {
    IS_ALLOWED.store(true, Ordering::Relaxed);
}

/// The runtime of the background threads, or else the present one.
///
/// # Panics
/// Outside of a runtime, in a process without background threads.
pub fn background_runtime() -> Handle {
    let own = IS_ALLOWED.load(Ordering::Relaxed).then(|| RUNTIME.get_or_init(start).as_ref());
    own.flatten().map_or_else(Handle::current, |runtime| runtime.handle().clone())
}

/// Whether this is a background thread. A connection is served by the threads that have opened it, so each kind of thread
/// needs its own.
pub fn is_background_thread() -> bool {
    IS_BACKGROUND.get()
}

fn start() -> Option<Runtime> {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_name("ottla-merge").on_thread_start(|| IS_BACKGROUND.set(true));
    let started = builder.build();
    started
        .inspect_err(|error| tracing::warn!(%error, "merges share the threads that serve clients"))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tasks_leave_the_present_threads_only_where_that_is_allowed() {
        let is_background = || background_runtime().spawn(async { is_background_thread() });
        assert!(!is_background().await.unwrap());
        allow_background_threads();
        assert!(is_background().await.unwrap());
        assert!(!is_background_thread());
    }
}
