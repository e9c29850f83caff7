//! The wall clock of a machine. It may be wrong, and run fast or slow.

use ottla_env::Clock;
use ottla_model::TimestampMs;

/// See the module.
pub struct WallClock {
    /// The clock that the processes of the machine read.
    pub clock: Clock,
    /// Milliseconds that it gains in a second.
    pub drift: i64,
    /// Gained time of less than a millisecond, in microseconds.
    rest_us: i64,
}

impl WallClock {
    pub fn new(now: TimestampMs) -> Self {
        Self { clock: Clock::manual(now), drift: 0, rest_us: 0 }
    }

    /// Some time passes.
    pub fn pass(&mut self, ms: u64) {
        self.rest_us += ms as i64 * self.drift;
        self.clock.advance(ms as i64 + self.rest_us / 1_000);
        self.rest_us %= 1_000;
    }

    /// Sets the clock.
    pub fn set(&mut self, now: TimestampMs) {
        self.clock.advance(now.0 - self.clock.now().0);
    }
}
