//! Tickets: how a Produce request learns the outcomes of its batches.
//!
//! [`AppendTicket`] is the receiving side, one per request. [`OutcomeSender`] is the sending side,
//! one per batch. Each sends exactly one outcome: a sender that is dropped (its task ended, or a
//! defect) reports [`AppendError::OutcomeUnknown`]. So no request hangs, and none is told "not
//! stored" by accident.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ottla_env::net::PeerClose;
use ottla_format::command::BatchOutcome;
use ottla_telemetry::metrics::Histogram;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::{Instant, Sleep};

use super::expiry::{ClientWait, has_given_up};
use crate::budget::Reservation;
use crate::limits::{TICKET_TIMEOUT_MIN, TICKET_TIMEOUT_PERCENT};

/// The outcome of an appended batch: the state machine's own, or the reason why there is none.
pub type AppendResult = Result<BatchOutcome, AppendError>;

/// Why a batch has no outcome of the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum AppendError {
    /// Certainly not stored; the same batch may be sent again.
    #[error("the batch is not stored")]
    NotStored,
    /// It may or may not be stored; an idempotent producer finds out by sending it again.
    #[error("the batch may or may not be stored")]
    OutcomeUnknown,
    /// Certainly not stored: this broker epoch is over, or may be. Send it again, to any broker.
    #[error("the batch is not stored: this broker is fenced")]
    Fenced,
}

/// Waits for the outcomes of a request's batches, one per batch in their order.
///
/// It resolves when all outcomes are known, or at `ticket_timeout` after the request's arrival.
/// By then missing outcomes are [`AppendError::OutcomeUnknown`], and these batches have expired
/// (`expiry`). A dropped ticket counts as timed out.
#[derive(Debug)]
pub struct AppendTicket {
    state: Arc<Mutex<TicketState>>,
    /// `None`: so far in the future that there is no such instant.
    deadline: Option<Instant>,
    arrival: Instant,
    /// Counts the time from arrival to resolution.
    duration: Option<Histogram>,
    /// Made when the ticket first has to wait: many never do.
    timer: Option<Pin<Box<Sleep>>>,
}

/// Sends the outcome of one batch to its ticket.
#[derive(Debug)]
pub(crate) struct OutcomeSender {
    ticket: Arc<Mutex<TicketState>>,
    index: u32,
    is_sent: bool,
}

#[derive(Debug)]
struct TicketState {
    outcomes: Vec<Option<AppendResult>>,
    missing: usize,
    /// The bytes of the batches that an inline flush has decided.
    inline_bytes: usize,
    /// The ticket has neither resolved nor been dropped.
    is_awaited: bool,
    /// `None`: the batches never expire.
    client: Option<WaitingClient>,
    waker: Option<Waker>,
    /// The overhead of the batches in the budget, until all have their outcome.
    overhead: Option<Reservation>,
}

/// The client of a request that has a response.
#[derive(Debug)]
struct WaitingClient {
    arrival: Instant,
    deadline: Option<Instant>,
    peer_close: PeerClose,
}

/// How long after its arrival a request gets its response in any case: at 80 % of its time-out, but
/// not before its batches could be stored.
///
/// Some clients send time-outs of a millisecond or none, and wait for the response all the same. An
/// early "may or may not be stored" makes them store their records twice.
pub(crate) fn ticket_timeout(request_timeout: Duration, linger: Duration) -> Duration {
    let share = request_timeout.saturating_mul(TICKET_TIMEOUT_PERCENT) / 100;
    share.max(linger.saturating_add(TICKET_TIMEOUT_MIN))
}

impl AppendTicket {
    /// A ticket for `batches` batches of a request that arrived at `arrival`.
    pub(crate) fn new(
        batches: usize,
        arrival: Instant,
        timeout: Duration,
        overhead: Option<Reservation>,
    ) -> Self {
        let outcomes = vec![None; batches];
        let state = TicketState {
            outcomes,
            missing: batches,
            inline_bytes: 0,
            is_awaited: true,
            client: None,
            waker: None,
            overhead,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            deadline: arrival.checked_add(timeout),
            arrival,
            duration: None,
            timer: None,
        }
    }

    /// Lets the batches expire when their client stops waiting.
    pub(crate) fn awaited_by(self, wait: &ClientWait) -> Self {
        if let ClientWait::Until(peer_close) = wait {
            let Self { arrival, deadline, .. } = self;
            let client = WaitingClient { arrival, deadline, peer_close: peer_close.clone() };
            self.state.lock().client = Some(client);
        }
        self
    }

    /// Counts the time from the request's arrival to its outcomes.
    pub(crate) fn timed_by(mut self, duration: Histogram) -> Self {
        self.duration = Some(duration);
        self
    }

    /// The bytes of its batches that have taken the inline route so far.
    pub fn inline_bytes(&self) -> usize {
        self.state.lock().inline_bytes
    }

    /// The sender of the outcome of batch `index`. Called once per batch.
    pub(crate) fn sender(&self, index: usize) -> OutcomeSender {
        OutcomeSender { ticket: self.state.clone(), index: index as u32, is_sent: false }
    }

    fn resolve(&mut self, outcomes: Vec<AppendResult>) -> Poll<Vec<AppendResult>> {
        if let Some(histogram) = self.duration.take() {
            histogram.time(self.arrival.elapsed());
        }
        Poll::Ready(outcomes)
    }
}

impl Future for AppendTicket {
    type Output = Vec<AppendResult>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let ticket = self.get_mut();
        {
            let mut state = ticket.state.lock();
            if state.missing == 0 {
                let outcomes = state.take_outcomes();
                drop(state);
                return ticket.resolve(outcomes);
            }
            match &mut state.waker {
                Some(waker) => waker.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
        }
        let Some(deadline) = ticket.deadline else { return Poll::Pending };
        let timer =
            ticket.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
        if timer.as_mut().poll(context).is_pending() {
            return Poll::Pending;
        }
        let outcomes = ticket.state.lock().take_outcomes();
        ticket.resolve(outcomes)
    }
}

impl Drop for AppendTicket {
    fn drop(&mut self) {
        self.state.lock().is_awaited = false;
    }
}

impl OutcomeSender {
    /// Whether the request still waits: it has not timed out, and its client has not left.
    pub(crate) fn is_awaited(&self) -> bool {
        self.ticket.lock().is_awaited
    }

    /// Whether the client has given up the batch; see `expiry`.
    pub(crate) fn has_expired(&self, is_idempotent: bool, now: Instant) -> bool {
        let state = self.ticket.lock();
        let Some(client) = &state.client else { return false };
        // After a pause of the process, the writer can run before the ticket's timer.
        if client.deadline.is_some_and(|deadline| now >= deadline) {
            return true;
        }
        match client.peer_close.noted_at() {
            Some(_) => is_idempotent || has_given_up(&client.peer_close, client.arrival),
            None => !state.is_awaited,
        }
    }

    /// Sends the outcome of a batch of this length in an inline flush.
    pub(crate) fn send_inline(self, outcome: BatchOutcome, length: usize) {
        self.ticket.lock().inline_bytes += length;
        self.send(Ok(outcome));
    }

    pub(crate) fn send(mut self, outcome: AppendResult) {
        self.deliver(outcome);
    }

    fn deliver(&mut self, outcome: AppendResult) {
        self.is_sent = true;
        let mut state = self.ticket.lock();
        if let Some(slot) = state.outcomes.get_mut(self.index as usize) {
            *slot = Some(outcome);
        }
        state.missing -= 1;
        if state.missing == 0 {
            let (waker, overhead) = (state.waker.take(), state.overhead.take());
            // Both run code of others: not under our lock.
            drop(state);
            drop(overhead);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }
}

impl Drop for OutcomeSender {
    fn drop(&mut self) {
        if !self.is_sent {
            self.deliver(Err(AppendError::OutcomeUnknown));
        }
    }
}

impl TicketState {
    /// Outcomes that arrive later find no slot: the request has its response by then.
    fn take_outcomes(&mut self) -> Vec<AppendResult> {
        self.is_awaited = false;
        let outcomes = std::mem::take(&mut self.outcomes);
        let unknown = Err(AppendError::OutcomeUnknown);
        outcomes.into_iter().map(|outcome| outcome.unwrap_or(unknown)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    fn ticket(batches: usize, timeout_ms: u64) -> AppendTicket {
        let timeout = ticket_timeout(ms(timeout_ms), Duration::ZERO);
        AppendTicket::new(batches, Instant::now(), timeout, None)
    }

    #[test]
    fn a_short_time_out_leaves_time_for_linger_and_a_slow_put() {
        assert_eq!(ticket_timeout(ms(30_000), ms(250)), ms(24_000));
        for short in [0, 1, 100, 5_000] {
            assert_eq!(ticket_timeout(ms(short), ms(250)), ms(250) + TICKET_TIMEOUT_MIN);
        }
        assert_eq!(ticket_timeout(ms(100), ms(10_000)), ms(10_000) + TICKET_TIMEOUT_MIN);
        assert_eq!(ticket_timeout(Duration::MAX, ms(0)), Duration::MAX / 100);
    }

    #[tokio::test(start_paused = true)]
    async fn outcomes_come_in_the_order_of_the_batches() {
        let ticket = ticket(2, 1000);
        let (first, second) = (ticket.sender(0), ticket.sender(1));
        second.send(Err(AppendError::NotStored));
        first.send(Err(AppendError::Fenced));
        assert_eq!(ticket.await, [Err(AppendError::Fenced), Err(AppendError::NotStored)]);
    }

    #[tokio::test(start_paused = true)]
    async fn at_80_percent_of_the_timeout_missing_outcomes_are_unknown() {
        let start = Instant::now();
        let ticket = ticket(2, 10_000);
        let late = ticket.sender(0);
        ticket.sender(1).send(Err(AppendError::NotStored));
        assert_eq!(ticket.await, [Err(AppendError::OutcomeUnknown), Err(AppendError::NotStored)]);
        assert_eq!(start.elapsed(), ms(8_000));
        late.send(Err(AppendError::Fenced));
    }

    #[tokio::test(start_paused = true)]
    async fn the_outcome_of_a_dropped_sender_is_unknown() {
        let ticket = ticket(1, 1000);
        drop(ticket.sender(0));
        assert_eq!(ticket.await, [Err(AppendError::OutcomeUnknown)]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_endless_timeout_waits_for_the_outcome() {
        let ticket = AppendTicket::new(1, Instant::now(), Duration::MAX / 100, None);
        let sender = ticket.sender(0);
        let waiting = tokio::spawn(ticket);
        tokio::task::yield_now().await;
        sender.send(Err(AppendError::NotStored));
        assert_eq!(waiting.await.unwrap(), [Err(AppendError::NotStored)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_ticket_without_batches_resolves_at_once() {
        assert_eq!(ticket(0, 1000).await, []);
    }
}
