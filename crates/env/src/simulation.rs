//! The simulated machine that the present thread plays, if it plays one.
//!
//! A simulated world runs its machines in turns, all in one thread. While it is a machine's turn,
//! the world has [entered](enter) it: sockets then belong to the simulated network, and work that
//! blocks runs in place, because there is no other thread. Outside a simulation nothing is entered
//! and everything is the system's.
//!
//! Blocking work returns at once, and its effects on a simulated disk may need time (`take_time`).
//! The door that ran the work waits for them, so that other tasks run meanwhile.

use std::cell::RefCell;
use std::fmt::Debug;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use crate::net::{ConnectFuture, SimulatedListener};

/// A simulated machine's replacement for the system's network.
pub trait Machine: Debug {
    /// Reserves an address and returns it; for port 0 with the port that was chosen. Nobody can
    /// connect yet.
    ///
    /// # Errors
    /// When the address is in use.
    fn bind(&self, address: SocketAddr) -> io::Result<SocketAddr>;

    /// Accepts connections to an address that was reserved.
    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>>;

    /// Connects to an address.
    fn connect(&self, address: SocketAddr) -> ConnectFuture;

    /// Resolves a name.
    ///
    /// # Errors
    /// When the name is unknown. By default all names are.
    fn resolve(&self, host: &str) -> io::Result<IpAddr> {
        Err(io::Error::new(io::ErrorKind::NotFound, format!("{host} has no address")))
    }
}

thread_local! {
    static PRESENT: RefCell<Option<Rc<dyn Machine>>> = const { RefCell::new(None) };
    /// The effects of the blocking work that runs now.
    static EFFECTS: RefCell<Option<Vec<LateEffect>>> = const { RefCell::new(None) };
}

/// An effect of blocking work, and the time that it needs.
struct LateEffect {
    after: Duration,
    complete: Box<dyn FnOnce() + Send>,
}

/// Completes an effect of the present blocking work after some time, for which its caller waits. An
/// effect never completes when the process is killed before. `false`: nobody can wait, and nothing
/// will be completed.
pub(crate) fn take_time(after: Duration, complete: impl FnOnce() + Send + 'static) -> bool {
    EFFECTS.with_borrow_mut(|effects| match effects {
        Some(effects) => {
            effects.push(LateEffect { after, complete: Box::new(complete) });
            true
        }
        None => false,
    })
}

/// Runs blocking work, and waits until its effects are complete.
pub(crate) async fn run_in_simulated_time<T>(work: impl FnOnce() -> T) -> T {
    EFFECTS.set(Some(Vec::new()));
    let done = work();
    for effect in EFFECTS.take().unwrap_or_default() {
        crate::delay(effect.after).await;
        (effect.complete)();
    }
    done
}

/// Lets the present thread play a machine until what this returns is dropped.
#[must_use = "the machine's turn ends when this is dropped"]
pub fn enter(machine: Rc<dyn Machine>) -> impl Drop {
    Turn(PRESENT.replace(Some(machine)))
}

/// The machine that the present thread plays.
pub(crate) fn present() -> Option<Rc<dyn Machine>> {
    PRESENT.with_borrow(Clone::clone)
}

/// Whether the present thread plays a machine.
pub fn is_simulated() -> bool {
    PRESENT.with_borrow(Option::is_some)
}

/// Holds the machine whose turn it was before.
struct Turn(Option<Rc<dyn Machine>>);

impl Drop for Turn {
    fn drop(&mut self) {
        PRESENT.set(self.0.take());
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;
    use crate::Random;
    use crate::disk::{MemoryDisk, PowerLoss, SyncTime};

    #[tokio::test(start_paused = true)]
    async fn a_sync_that_takes_time_is_durable_at_its_end() {
        let disk = MemoryDisk::default();
        let directory = disk.directory("");
        let file = directory.create("file").unwrap();
        directory.sync().unwrap();
        disk.set_sync_time(SyncTime::UpTo(Duration::from_secs(1), Random::seeded(1)));
        let kept = || disk.after(PowerLoss::LosesAll).directory("").read("file").unwrap();
        let mut write = pin!(run_in_simulated_time(|| {
            file.write_at(b"bytes", 0).unwrap();
            file.sync().unwrap();
        }));
        tokio::select! {
            biased;
            () = &mut write => panic!("a sync takes time"),
            () = crate::delay(Duration::from_millis(400)) => {}
        }
        assert_eq!(kept(), b"");
        write.await;
        assert_eq!(kept(), b"bytes");
    }
}
