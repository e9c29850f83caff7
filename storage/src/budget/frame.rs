//! The reservation of a frame that is still being received.

use ottla_env::compiled_once;
use ottla_model::ClientKey;

use super::state::Demand;
use super::{Budget, Reservation};

/// The bytes of a frame that is being received; released when dropped.
#[derive(Debug)]
pub struct FrameReservation {
    frame: UnfinishedFrame,
    pub(super) held: Reservation,
}

/// A frame among the unfinished ones of its budget; leaves them when dropped.
#[derive(Debug)]
struct UnfinishedFrame {
    budget: Budget,
    client: ClientKey,
    number: u64,
}

impl FrameReservation {
    pub(super) fn new(budget: Budget, client: ClientKey, number: u64) -> Self {
        let held = Reservation { budget: budget.clone(), client, bytes: 0, is_unfinished: true };
        Self { frame: UnfinishedFrame { budget, client, number }, held }
    }

    /// Waits for `bytes` more. Safe to cancel.
    #[compiled_once]
    pub async fn grow(&mut self, bytes: usize) {
        let UnfinishedFrame { budget, client, number } = &self.frame;
        let demand = Demand { client: *client, bytes, frame: Some(*number) };
        let mut more = budget.wait(demand).await;
        self.held.bytes += std::mem::take(&mut more.bytes);
    }

    /// The frame is complete: its bytes, until they are dropped.
    pub fn finish(self) -> Reservation {
        let Self { frame, mut held } = self;
        frame.budget.lock().finish_frame(held.bytes);
        held.is_unfinished = false;
        held
    }
}

impl Drop for UnfinishedFrame {
    fn drop(&mut self) {
        let has_waiters = {
            let mut state = self.budget.lock();
            state.remove_frame(self.client, self.number);
            !state.queue.is_empty()
        };
        if has_waiters {
            self.budget.grant_waiting();
        }
    }
}
