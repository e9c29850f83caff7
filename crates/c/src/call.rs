//! Calls: operations that the waiting thread runs, so that a language can interrupt or cancel them.

#![expect(clippy::disallowed_methods, reason = "the host's threads wait in real time")]

use std::ffi::c_char;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use ottla_library::{Error, ErrorKind, Result};

use crate::output::{CResult, CallValue, FORKED, OwnedResult, RELEASED};
use crate::signals::BlockedSignals;
use crate::table::{HandleTarget, TableAccess, lock};

/// The wake-ups of all calls.
static PROGRESS: WakeCount = WakeCount { count: Mutex::new(0), changed: Condvar::new() };

type BoxedOperation = Pin<Box<dyn Future<Output = Result<CallValue>> + Send>>;

#[derive(Default)]
struct WakeCount {
    count: Mutex<u64>,
    changed: Condvar,
}

impl WakeCount {
    fn add(&self) {
        *lock(&self.count) += 1;
        self.changed.notify_all();
    }

    /// Returns the count once it differs from `seen`, or at the deadline.
    fn wait(&self, seen: u64, deadline: Option<Instant>) -> u64 {
        let time =
            deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
        let waited = self.changed.wait_timeout_while(lock(&self.count), time, |now| *now == seen);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.add();
        PROGRESS.add();
    }
}

/// An operation, and then its result.
pub struct RunningCall {
    /// `None` once it has ended or is cancelled.
    operation: Mutex<Option<BoxedOperation>>,
    result: OnceLock<OwnedResult>,
    wakes: Arc<WakeCount>,
}

impl RunningCall {
    fn wait(&self, table: &TableAccess, deadline: Option<Instant>) -> *const CResult {
        loop {
            let seen = *lock(&self.wakes.count);
            if let Some(result) = self.poll(table) {
                return result;
            }
            let is_over = deadline.is_some_and(|at| Instant::now() >= at);
            if is_over || self.wakes.wait(seen, deadline) == seen {
                return std::ptr::null();
            }
        }
    }

    fn poll(&self, table: &TableAccess) -> Option<*const CResult> {
        let mut slot = lock(&self.operation);
        let Some(operation) = slot.as_mut() else {
            return Some(self.result.get().map_or(&RELEASED, |result| &result.view));
        };
        let _blocked = BlockedSignals::new();
        let waker = Waker::from(Arc::clone(&self.wakes));
        let poll = || operation.as_mut().poll(&mut Context::from_waker(&waker));
        let outcome = match catch_unwind(AssertUnwindSafe(poll)) {
            Ok(Poll::Pending) => return None,
            Ok(Poll::Ready(outcome)) => outcome,
            Err(_) => Err(panicked()),
        };
        *slot = None;
        // Another thread may wait for the same call.
        self.wakes.add();
        Some(&self.result.get_or_init(|| OwnedResult::of(outcome, table)).view)
    }

    fn cancel(&self) {
        *lock(&self.operation) = None;
        self.wakes.add();
    }
}

/// Makes a call. `prepare` reads the arguments, and returns the operation.
pub fn start<F>(prepare: impl FnOnce(&TableAccess) -> Result<F>) -> u64
where
    F: Future<Output = Result<CallValue>> + Send + 'static,
{
    let Some(table) = TableAccess::get() else { return 0 };
    let prepared = catch_unwind(AssertUnwindSafe(|| prepare(&table).map(Box::pin)));
    let operation: BoxedOperation = match prepared.unwrap_or_else(|_| Err(panicked())) {
        Ok(operation) => operation,
        Err(error) => Box::pin(std::future::ready(Err(error))),
    };
    // The host's thread may be within a task of another Tokio, whose budget would run out.
    let operation: BoxedOperation = Box::pin(tokio::task::unconstrained(operation));
    let call = RunningCall {
        operation: Mutex::new(Some(operation)),
        result: OnceLock::new(),
        wakes: Arc::default(),
    };
    table.insert(HandleTarget::Call(Arc::new(call)))
}

fn panicked() -> Error {
    Error::new(ErrorKind::Other, "Ottla has panicked: please report the text on standard error")
}

fn deadline(timeout_ms: i64) -> Option<Instant> {
    Instant::now().checked_add(Duration::from_millis(u64::try_from(timeout_ms).ok()?))
}

#[unsafe(no_mangle)]
extern "C" fn ottla_version() -> *const c_char {
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()
}

#[unsafe(no_mangle)]
extern "C" fn ottla_wait(call: u64, timeout_ms: i64) -> *const CResult {
    let Some(table) = TableAccess::get() else { return &FORKED };
    let Ok(HandleTarget::Call(call)) = table.target(call) else { return &RELEASED };
    let wait = || call.wait(&table, deadline(timeout_ms));
    catch_unwind(AssertUnwindSafe(wait)).unwrap_or(&RELEASED)
}

#[unsafe(no_mangle)]
extern "C" fn ottla_wait_progress(seen: u64, timeout_ms: i64) -> u64 {
    match TableAccess::get() {
        Some(_access) => PROGRESS.wait(seen, deadline(timeout_ms)),
        None => seen.wrapping_add(1),
    }
}

#[unsafe(no_mangle)]
extern "C" fn ottla_release(handle: u64) {
    let Some(table) = TableAccess::get() else { return };
    let release = || {
        if let Some(HandleTarget::Call(call)) = table.remove(handle) {
            call.cancel();
        }
    };
    drop(catch_unwind(AssertUnwindSafe(release)));
}
