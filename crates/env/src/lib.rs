//! The doors to the world that a simulation replaces: wall clock, randomness, deliberate delays,
//! sockets, and how many of them there may be; blocking work; and directories that outlast a loss of
//! power.
//!
//! Lints ban the standard ways everywhere else. Tokio's timers and tasks are used directly: a
//! simulated runtime already replaces them; [`VitalTasks`] adds only that a panic is noticed, and
//! [`StoppableTask`] that the owner ends the task. [`DiskTurns`] says who waits for whom on a disk. Clock
//! and randomness are values that are handed in, so that a test can hold them still. Sockets and
//! blocking work belong to the machine that the thread plays: see [`simulation`].

mod back_off;
mod background;
mod blocking;
mod clock;
mod directories;
pub mod disk;
mod disk_turns;
mod files;
pub mod net;
mod random;
pub mod simulation;
mod stoppable_task;
mod vital;

pub use back_off::{BackOff, Retriable, retry};
pub use background::{allow_background_threads, background_runtime, is_background_thread};
pub use blocking::{BlockingWork, block_thread, spawn_blocking};
pub use clock::Clock;
pub use directories::{make_durable_below, make_durable_directory, sync_directory};
pub use disk_turns::{DiskTurns, ReadTurn, SyncTurn};
pub use files::{is_out_of_files, open_files_limit, open_patiently, raise_open_files_limit};
pub use ottla_compiled_once::compiled_once;
pub use random::Random;
pub use stoppable_task::StoppableTask;
pub use vital::VitalTasks;

use std::time::Duration;

/// Waits for a deliberate pause (back-off, pacing). Never a substitute for waiting on a value.
#[allow(clippy::disallowed_methods, reason = "this is the door")]
pub async fn delay(pause: Duration) {
    tokio::time::sleep(pause).await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::compiled_once;

    struct Shelf {
        name: String,
        _guard: Arc<()>,
    }

    impl Shelf {
        #[compiled_once]
        async fn into_name(self, _guard: Arc<()>) -> String {
            self.name
        }

        #[compiled_once]
        async fn pick(
            &self,
            (mut at, other): (usize, &str),
            test: fn(&str) -> bool,
        ) -> Option<&str> {
            at += other.len();
            Some(self.name.get(at..)?).filter(|rest| test(rest))
        }
    }

    #[tokio::test]
    async fn a_future_that_is_compiled_once_owns_its_unused_arguments_until_it_ends() {
        let guard = Arc::new(());
        let shelf = Shelf { name: "abcd".to_owned(), _guard: Arc::clone(&guard) };
        assert_eq!(shelf.pick((1, "x"), |rest| rest.len() == 2).await, Some("cd"));
        let future = shelf.into_name(Arc::clone(&guard));
        assert_eq!(Arc::strong_count(&guard), 3);
        assert_eq!(future.await, "abcd");
        assert_eq!(Arc::strong_count(&guard), 1);
    }
}
