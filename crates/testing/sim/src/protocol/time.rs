//! The simulated time. It advances between steps only.

use std::time::Duration;

use ottla_env::Clock;
use ottla_model::TimestampMs;
use tokio::time::Instant;

use crate::protocol::world::{World, lock};

/// See the module.
#[derive(Debug)]
pub(crate) struct SimTime {
    pub now_ms: i64,
    base: Instant,
    /// The same time as the sweep's wall clock.
    pub clock: Clock,
}

impl SimTime {
    pub(crate) fn new(now_ms: i64) -> Self {
        Self { now_ms, base: Instant::now(), clock: Clock::manual(TimestampMs(now_ms)) }
    }
}

impl World {
    /// The time as an instant.
    pub(crate) fn now(&self) -> Instant {
        self.time.base + Duration::from_millis(self.time.now_ms.unsigned_abs())
    }

    /// Advances the time, and drops expired references.
    pub(crate) fn advance(&mut self, ms: i64) {
        self.time.now_ms += ms;
        self.time.clock.advance(ms);
        let now = self.time.now_ms;
        lock(&self.control_plane).now_ms = now;
        lock(&self.bucket).now_ms = now;
        self.references.retain(|(_, until)| *until >= now);
    }
}
