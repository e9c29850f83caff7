//! Bounds on waits for a child process.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The longest wait for a process, on a machine that also compiles.
pub const DEADLINE: Duration = Duration::from_secs(120);

/// Kills a process at its deadline. This ends every read of its pipes and sockets, so the test can fail with its log.
pub struct Deadline {
    cancel: Sender<()>,
    expired: JoinHandle<bool>,
}

impl Deadline {
    pub fn start(child: &Child, after: Duration) -> Self {
        let (id, (cancel, cancelled)) = (child.id().to_string(), mpsc::channel());
        let expired = thread::spawn(move || {
            let has_expired = cancelled.recv_timeout(after) == Err(RecvTimeoutError::Timeout);
            if has_expired {
                Command::new("kill").args(["-s", "KILL", &id]).status().unwrap();
            }
            has_expired
        });
        Self { cancel, expired }
    }

    /// Cancels the deadline, and returns whether it had expired.
    pub fn cancel(self) -> bool {
        drop(self.cancel);
        self.expired.join().unwrap()
    }
}

pub trait Finish {
    /// Runs a command to its end. Panics with its log when that takes longer than `bound`.
    fn finish_within(&mut self, bound: Duration) -> Output;

    fn finish(&mut self) -> Output {
        self.finish_within(DEADLINE)
    }
}

impl Finish for Command {
    fn finish_within(&mut self, bound: Duration) -> Output {
        self.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = self.spawn().unwrap();
        let deadline = Deadline::start(&child, bound);
        let output = child.wait_with_output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(!deadline.cancel(), "{self:?} did not exit within {bound:?}:\n{log}");
        output
    }
}

#[test]
#[should_panic(expected = "did not exit within 100ms")]
fn a_process_that_hangs_fails_its_test() {
    Command::new("sleep").arg("600").finish_within(Duration::from_millis(100));
}
