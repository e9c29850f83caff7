//! Ports for servers that restart on the same port after a kill.
//!
//! An outgoing connection could occupy a port of the system's ephemeral range while the server is
//! down. Ports therefore come from below that range.

use std::net::TcpListener;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Result, anyhow};

const FIRST: u32 = 12_000;
const COUNT: u32 = 18_000;
/// More ports than any test uses. Two tests therefore never find the same port free.
const BLOCK: u32 = 100;
/// The variable that passes the result of [`reserve_block`] to the process of a test.
pub(crate) const START: &str = "OTTLA_TEST_PORTS";

/// Programs that nobody has assigned a block begin at different ports: they may run at the same time.
static NEXT: LazyLock<AtomicU32> = LazyLock::new(|| {
    let assigned = std::env::var(START).ok().and_then(|start| start.parse().ok());
    AtomicU32::new(assigned.unwrap_or(std::process::id() % COUNT * 131))
});

/// Consecutive ports for the process of a test. No test of any run on this machine gets them until this is dropped.
pub(crate) struct PortBlock {
    /// The value of [`START`].
    pub start: u32,
    /// Listens on the first port, as a lock.
    _claim: TcpListener,
}

/// Reserves the next block that no test has.
pub(crate) fn reserve_block() -> Result<PortBlock> {
    for _ in 0..COUNT / BLOCK {
        let start = NEXT.fetch_add(BLOCK, Ordering::Relaxed) % COUNT / BLOCK * BLOCK;
        if let Ok(claim) = TcpListener::bind(("127.0.0.1", (FIRST + start) as u16)) {
            return Ok(PortBlock { start, _claim: claim });
        }
    }
    Err(anyhow!("no free block of ports between {FIRST} and {}", FIRST + COUNT))
}

/// A port of the loopback interface on which nothing listens now.
pub fn free() -> Result<u16> {
    for _ in 0..COUNT {
        let port = (FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT) as u16;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return Ok(port);
        }
    }
    Err(anyhow!("no free port between {FIRST} and {}", FIRST + COUNT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_test_keeps_its_block_while_all_others_are_reused() {
        let held = reserve_block().unwrap();
        for _ in 0..COUNT / BLOCK {
            assert_ne!(reserve_block().unwrap().start % COUNT, held.start % COUNT);
        }
    }
}
