//! The system's randomness and monotonic clock, set by a simulation.
//!
//! This crate replaces the C library's `getrandom` and `clock_gettime` in every program that links it.
//! Only processes that run a simulation may use it, because their secrets are predictable.
//!
//! * **Randomness.** After a call of [`seed`], all randomness that the process requests from the system is
//!   reproducible: the keys of std's hash maps, the order in which tokio wakes the waiters of a `watch`,
//!   openraft's election timeouts.
//! * **Time.** A thread that has called [`set_uptime`] sees this time in `std::time::Instant`. Dependencies
//!   that do not use tokio's clock then follow the simulation: h2 forgets a cancelled stream after a second,
//!   and responds in another way to what still arrives for it.
//! * **Memory.** The allocator counts the live bytes of each machine ([`heap`]).
//!
//! tokio also counts the runtimes of a process and mixes the count in. A run is therefore reproducible
//! only as the first of its process.

pub mod heap;

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

static STATE: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// `None`: the thread sees the real time.
    static UPTIME: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Starts the stream of a seed.
pub fn seed(seed: u64) {
    STATE.store(seed, Ordering::SeqCst);
}

/// Sets the monotonic clock of this thread, which stands still until the next call.
pub fn set_uptime(uptime: Duration) {
    UPTIME.set(Some(uptime));
}

/// The next number of the stream (SplitMix64).
fn next() -> u64 {
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut mixed = STATE.fetch_add(STEP, Ordering::SeqCst).wrapping_add(STEP);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// Replaces the C library's function of this name.
///
/// # Safety
/// `buffer` must be valid for `length` bytes, as the C function demands.
#[allow(unsafe_code, reason = "the signature is C's")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in (0..length).step_by(8) {
        let bytes = next().to_le_bytes();
        let count = bytes.len().min(length - at);
        // SAFETY: `at + count` is at most `length`.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), buffer.add(at), count) };
    }
    length.cast_signed()
}

/// Replaces the C library's function of this name. Other clocks than the monotonic one are real.
///
/// # Safety
/// `time` must be valid for a write, as the C function demands.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "the signature is C's")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    time: *mut libc::timespec,
) -> libc::c_int {
    let simulated = UPTIME.get().filter(|_| clock == libc::CLOCK_MONOTONIC);
    let Some(uptime) = simulated else {
        // SAFETY: the kernel checks both. The result is 0 or -1.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as libc::c_int;
    };
    let shown = libc::timespec {
        tv_sec: uptime.as_secs().cast_signed(),
        tv_nsec: uptime.subsec_nanos().into(),
    };
    // SAFETY: the caller's promise.
    unsafe { time.write(shown) };
    0
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    #[expect(clippy::disallowed_methods, reason = "dependencies call it")]
    fn instants_follow_the_simulated_clock_of_their_thread_alone() {
        set_uptime(Duration::from_secs(60));
        let before = Instant::now();
        let elsewhere = std::thread::spawn(Instant::now).join().unwrap();
        assert_eq!(Instant::now(), before);
        assert_ne!(elsewhere, before);
        set_uptime(Duration::from_secs(62));
        assert_eq!(before.elapsed(), Duration::from_secs(2));
    }
}
