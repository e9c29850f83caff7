//! The link over which objects are written to a store.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::delay;

/// Writes on a link with a bandwidth progress in steps of this length.
const STEP: Duration = Duration::from_millis(20);

/// The properties of the link. They apply to `put` alone. The default costs no time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct WriteLink {
    /// The time that each write waits before it begins.
    pub delay: Duration,
    /// The bandwidth, which all running writes share; `None`: no limit.
    pub bytes_per_second: Option<f64>,
    /// Writes succeed and store nothing, for tests that write more than memory holds.
    pub discards: bool,
}

impl WriteLink {
    /// Waits until so many bytes have passed. Each running write holds a clone of `running`, so a cancelled
    /// write releases its share.
    pub(super) async fn transfer(self, bytes: u64, running: &Arc<()>) {
        if !self.delay.is_zero() {
            delay(self.delay).await;
        }
        let Some(bytes_per_second) = self.bytes_per_second else { return };
        let running = Arc::clone(running);
        let mut left = bytes as f64;
        while left > 0.0 {
            delay(STEP).await;
            let writes = Arc::strong_count(&running) - 1;
            left -= bytes_per_second * STEP.as_secs_f64() / writes as f64;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn writes_wait_for_the_delay_and_share_the_bandwidth() {
        let delay = Duration::from_millis(100);
        let link = WriteLink { delay, bytes_per_second: Some(1e6), discards: false };
        let (running, start) = (Arc::default(), Instant::now());
        tokio::join!(link.transfer(500_000, &running), link.transfer(500_000, &running));
        assert!((1_080..=1_140).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
    }
}
