//! The stream of commands to one controller.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use ottla_model::HostPort;
use ottla_rpc::{Peers, RpcStream, StreamMethod};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::delay::SenderClock;
use super::leader::{ControllerRoute, LeaderGuess};
use super::limits::{COMMANDS_IN_FLIGHT_MAX, OPEN_TIMEOUT, REPLY_TIMEOUT};
use crate::codec::decode_result;
use crate::{AppliedCommand, CallError};

/// A command that waits to be sent, or for its reply.
pub(super) struct PendingProposal {
    pub command: Bytes,
    /// Its caller may be gone; then nobody reads the result.
    pub result: oneshot::Sender<Result<AppliedCommand, CallError>>,
    /// Its part of the bound on all commands.
    pub _room: OwnedSemaphorePermit,
}

/// Sends the commands of `queue` to a controller until the stream breaks, or the queue is closed and everything
/// has its reply.
pub(super) async fn propose_to(
    controller: HostPort,
    peers: Peers,
    leader: Arc<LeaderGuess>,
    clock: SenderClock,
    mut queue: mpsc::UnboundedReceiver<PendingProposal>,
) {
    let stream =
        peers.open(&controller, StreamMethod::Propose, clock.opening(), OPEN_TIMEOUT).await;
    let route = ControllerRoute::Remote(controller);
    let (in_flight, peers) = (VecDeque::new(), &peers);
    let exchange = Exchange { in_flight, peers, leader: &leader, route: &route };
    let (in_flight, reason) = match stream {
        Ok(stream) => match exchange.run(stream, &mut queue).await {
            Ok(()) => return,
            Err(broken) => broken,
        },
        // No command was sent, whatever the error says about the opening.
        Err(error) => (VecDeque::new(), CallError::from(error)),
    };
    // First, so that a repeated command goes to the next controller.
    leader.was_wrong(&route, &reason);
    queue.close();
    for (proposal, _) in in_flight {
        let _ = proposal.result.send(Err(CallError::OutcomeUnknown(reason.to_string())));
    }
    while let Some(proposal) = queue.recv().await {
        let error = match &reason {
            CallError::Internal(_) | CallError::Unavailable(_) => reason.clone(),
            _ => CallError::Unavailable(reason.to_string()),
        };
        let _ = proposal.result.send(Err(error));
    }
}

/// Commands without a reply, with the time when it is late.
type InFlight = VecDeque<(PendingProposal, Instant)>;

struct Exchange<'a> {
    in_flight: InFlight,
    peers: &'a Peers,
    leader: &'a LeaderGuess,
    route: &'a ControllerRoute,
}

impl Exchange<'_> {
    /// Sends and receives until the queue is closed and everything has its reply.
    ///
    /// # Errors
    /// When the stream breaks: with the commands in flight.
    async fn run(
        mut self,
        stream: RpcStream,
        queue: &mut mpsc::UnboundedReceiver<PendingProposal>,
    ) -> Result<(), (InFlight, CallError)> {
        let RpcStream { messages, mut replies, .. } = stream;
        let mut is_closing = false;
        let broken = |reason: &str| CallError::OutcomeUnknown(reason.to_owned());
        let reason = loop {
            if is_closing && self.in_flight.is_empty() {
                return Ok(());
            }
            let has_room = !is_closing && self.in_flight.len() < COMMANDS_IN_FLIGHT_MAX;
            let late_at = self.in_flight.front().map(|(_, late_at)| *late_at);
            let next = async {
                let room = messages.reserve().await.map_err(|_| broken("the stream is closed"))?;
                Ok(queue.recv().await.map(|proposal| (room, proposal)))
            };
            tokio::select! {
                biased;
                reply = replies.next() => match reply {
                    Some(Ok(reply)) => if !self.answer(&reply, queue) {
                        break broken("the controller sent a reply without a pending command");
                    },
                    Some(Err(error)) => break error.into(),
                    None => break broken("the controller ended the stream"),
                },
                next = next, if has_room => match next {
                    Ok(Some((room, proposal))) => {
                        room.send(proposal.command.clone());
                        self.in_flight.push_back((proposal, Instant::now() + REPLY_TIMEOUT));
                    }
                    Ok(None) => is_closing = true,
                    Err(error) => break error,
                },
                () = sleep_until(late_at.unwrap_or_else(Instant::now)), if late_at.is_some() => {
                    break broken("timed out waiting for the reply");
                }
            }
        };
        Err((self.in_flight, reason))
    }

    /// Passes a reply on. `false`: nothing was in flight.
    fn answer(
        &mut self,
        reply: &[u8],
        queue: &mut mpsc::UnboundedReceiver<PendingProposal>,
    ) -> bool {
        let Some((proposal, _)) = self.in_flight.pop_front() else { return false };
        let result = decode_result(reply).unwrap_or_else(|error| {
            Err(CallError::Internal(format!("the reply is damaged: {error}")))
        });
        let result = result.map_err(|error| match error {
            CallError::NotLeader { .. } => {
                // The leader's name may lead to a follower. Later commands get a stream of their own.
                if let ControllerRoute::Remote(address) = self.route {
                    self.peers.doubt(address);
                }
                queue.close();
                self.leader.was_wrong(self.route, &error);
                error
            }
            CallError::Late => {
                // This node's clock may have stood still. The next stream measures anew.
                queue.close();
                error
            }
            CallError::ShuttingDown => {
                self.leader.was_wrong(self.route, &error);
                CallError::OutcomeUnknown("the controller is shutting down".to_owned())
            }
            other => other,
        });
        let _ = proposal.result.send(result);
        true
    }
}
