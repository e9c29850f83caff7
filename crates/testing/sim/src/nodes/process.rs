//! A simulated process: a runtime with a clock of its own, which advances only in the process's turn.
//!
//! The clock is tokio's, paused: when all tasks wait, it jumps to the next timer. A turn is a sleep
//! until its end, so all timers before the end fire in between, in the order of time. The network
//! delivers between turns only. No segment therefore arrives in the turn in which it was sent, and the
//! order of the processes within a turn does not matter.
//!
//! A process without turns is frozen; its clock jumps ahead in its next turn, unless it was suspended. A dropped process is
//! dead: its sockets close, and nothing else of it remains.

use std::cell::{Cell, OnceCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ottla_env::simulation;
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;
use tokio::time::{Instant, advance, sleep_until};

use super::log_lines::set_speaker;
use super::network::{Interface, Network};

/// A throttled process runs for the first part of each period, as under a CPU limit.
const THROTTLE_PERIOD_MS: u64 = 500;
const THROTTLE_SHARE_MS: u64 = 100;

pub struct Process {
    interface: Rc<Interface>,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    /// The tasks that are not `Send`, if it has any.
    local: OnceCell<LocalSet>,
    born: Instant,
    /// Later by the time in which it was suspended.
    born_ms: Cell<u64>,
    /// Its clock stands still until its next turn.
    is_suspended: Cell<bool>,
    /// The end of its last turn.
    reached_ms: Cell<u64>,
    throttled_until_ms: Cell<u64>,
}

impl Process {
    /// Starts a process that does nothing yet, at the machine with this address.
    pub fn new(address: IpAddr, network: &Network, now_ms: u64) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs nothing of the system");
        // Timers count whole milliseconds from a start that this sleep aligns with.
        let born = runtime.block_on(async {
            sleep_until(Instant::now() + Duration::from_millis(1)).await;
            Instant::now()
        });
        let interface = Rc::new(Interface::new(address, network.clone()));
        Self {
            interface,
            runtime: Some(runtime),
            local: OnceCell::new(),
            born,
            born_ms: Cell::new(now_ms),
            is_suspended: Cell::new(false),
            reached_ms: Cell::new(now_ms),
            throttled_until_ms: Cell::new(0),
        }
    }

    /// Starts a task of the process; it begins with the next turn.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &self.runtime {
            drop(runtime.spawn(task));
        }
    }

    /// The same for a task that is not `Send`.
    pub fn spawn_local(&self, task: impl Future<Output = ()> + 'static) {
        drop(self.local.get_or_init(LocalSet::new).spawn_local(task));
    }

    /// The number of its tasks that have not ended.
    pub fn tasks(&self) -> usize {
        self.runtime.as_ref().map_or(0, |runtime| runtime.metrics().num_alive_tasks())
    }

    /// Hides the time until its next turn from the process, as the suspend of a machine does.
    pub fn suspend(&self) {
        self.is_suspended.set(true);
    }

    /// Gives the process a fifth of its turns until this time.
    pub fn throttle_until(&self, until_ms: u64) {
        self.throttled_until_ms.set(until_ms);
    }

    /// The process's turn, which lasts `turn_ms` and ends at `now_ms`.
    pub fn run_turn(&self, turn_ms: u64, now_ms: u64) {
        if now_ms < self.throttled_until_ms.get()
            && now_ms % THROTTLE_PERIOD_MS >= THROTTLE_SHARE_MS
        {
            return;
        }
        let _turn = simulation::enter(self.interface.clone());
        set_speaker(self.interface.address);
        let Some(runtime) = &self.runtime else { return };
        // A process that starts between two turns has missed none.
        let since_ms = now_ms - self.reached_ms.replace(now_ms);
        let mut missed_ms = since_ms.saturating_sub(turn_ms);
        if self.is_suspended.take() {
            self.born_ms.set(self.born_ms.get() + std::mem::take(&mut missed_ms));
        }
        let end = self.born + Duration::from_millis(now_ms - self.born_ms.get());
        let turn = async {
            if missed_ms > 0 {
                advance(Duration::from_millis(missed_ms)).await;
            }
            sleep_until(end).await;
        };
        match self.local.get() {
            Some(local) => local.block_on(runtime, turn),
            None => runtime.block_on(turn),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Tasks act as this process while they are dropped.
        let _turn = simulation::enter(self.interface.clone());
        drop(self.local.take());
        drop(self.runtime.take());
    }
}
