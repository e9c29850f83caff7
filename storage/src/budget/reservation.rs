//! Granted bytes.

use ottla_model::ClientKey;

use super::Budget;
use super::state::Demand;

/// Granted bytes; released when dropped.
#[derive(Debug)]
pub struct Reservation {
    pub(super) budget: Budget,
    pub(super) client: ClientKey,
    pub(super) bytes: usize,
    /// Whether they belong to a frame that is still being received.
    pub(super) is_unfinished: bool,
}

impl Reservation {
    /// Counts further bytes for the same client at once, beyond the budget if need be.
    pub fn charge(&self, bytes: usize) -> Reservation {
        self.budget.charge(self.client, bytes)
    }

    /// Holds exactly `bytes` from now on: releases the rest, or charges the missing bytes.
    pub fn resize(&mut self, bytes: usize) {
        if bytes > self.bytes {
            let mut more = self.charge(bytes - self.bytes);
            self.bytes += std::mem::take(&mut more.bytes);
        } else {
            drop(self.split(self.bytes - bytes));
        }
    }

    /// Holds `more` bytes too. Changes nothing when they are not free or exceed the client's share.
    pub fn try_grow(&mut self, more: usize) -> bool {
        let grown = {
            let limits = &self.budget.0.limits;
            let mut state = self.budget.lock();
            let held = state.clients.get(&self.client).map_or(0, |client| client.held);
            let is_within_share = held + more <= limits.client_max;
            let is_first = !state.has_waiters_for(limits, self.client);
            let is_free = is_first && state.used + more <= limits.total;
            let demand = Demand { client: self.client, bytes: more, frame: None };
            (is_within_share && is_free).then(|| self.budget.grant(&mut state, demand))
        };
        let has_grown = grown.is_some();
        self.bytes += grown.map_or(0, |mut grown| std::mem::take(&mut grown.bytes));
        has_grown
    }

    /// Splits off the first `bytes`, or all there are, as a reservation of their own.
    pub fn split(&mut self, bytes: usize) -> Reservation {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        let (budget, client, is_unfinished) =
            (self.budget.clone(), self.client, self.is_unfinished);
        Self { budget, client, bytes, is_unfinished }
    }

    /// How many bytes it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes == 0 {
            return;
        }
        let has_waiters = {
            let mut state = self.budget.lock();
            let of_frames = if self.is_unfinished { self.bytes } else { 0 };
            state.release(self.client, self.bytes, of_frames);
            self.budget.0.metrics.held.set_bytes(state.used);
            !state.queue.is_empty()
        };
        if has_waiters {
            self.budget.grant_waiting();
        }
    }
}
