//! The answering side.

use std::future::ready;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use ottla_format::command::Command;
use ottla_format::feature_level::LONG_INLINE_FROM;
use ottla_model::BrokerId;
use ottla_rpc::{ControlService, MessageStream, PeerNode, ReplyStream, RpcError};

use super::delay::DelayMeter;
use super::limits::{COMMANDS_IN_FLIGHT_MAX, STAGED_IN_FLIGHT_MAX, WATCH_PIECE_BYTES};
use super::sent_batches::without_bytes_of;
use crate::codec::{TransportMessage, encode_result};
use crate::view::WatchEvent;
use crate::watch::{InterestChange, Watch, WatchStart};
use crate::{AppliedCommand, CallError, CallFuture, ControlPlane, HeldBatches, Query};

/// Answers for a control plane in this process, whether it leads or not.
pub struct ControlPlaneService(pub Arc<dyn ControlPlane>);

#[async_trait]
impl ControlService for ControlPlaneService {
    async fn query(&self, _: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        let query =
            Query::decode(&request).map_err(|error| RpcError::Refused(error.to_string()))?;
        Ok(encode_result(&self.0.query(query).await))
    }

    async fn propose(
        &self,
        _: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let plane = self.0.clone();
        let mut delays = DelayMeter::of_opening(&opening);
        let replies = commands.map(move |command| {
            let reply = propose(&*plane, &command, delays.as_mut());
            async { Ok(encode_result(&reply.await)) }
        });
        // In order, as the commands are.
        Ok(replies.buffered(COMMANDS_IN_FLIGHT_MAX).boxed())
    }

    async fn watch(
        &self,
        peer: &PeerNode,
        request: Bytes,
        changes: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let start =
            WatchStart::decode(&request).map_err(|error| RpcError::Refused(error.to_string()))?;
        let events = stream::unfold((self.0.watch(start), changes), next_event);
        let writer = (peer.feature_level >= LONG_INLINE_FROM).then_some(peer.id);
        let events = events.map(move |event| match writer {
            Some(writer) => without_bytes_of(writer, event),
            None => event,
        });
        Ok(events.flat_map(|event| stream::iter(pieces(&event)).map(Ok)).boxed())
    }

    async fn early_replies(
        &self,
        _: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let broker =
            BrokerId::decode(&request).map_err(|error| RpcError::Refused(error.to_string()))?;
        let replies = self.0.early_replies(broker).unwrap_or_else(|| stream::pending().boxed());
        let replies = replies.take_until(until_end.into_future());
        Ok(replies.map(|reply| Ok(reply.encode().into())).boxed())
    }

    async fn stage(&self, batches: MessageStream) -> Result<ReplyStream, RpcError> {
        let plane = self.0.clone();
        let receipts = batches.map(move |message| {
            let held = HeldBatches::decode(&message).map(|batches| plane.hold(batches));
            async move {
                let held = held.map_err(|error| RpcError::Refused(error.to_string()))?;
                Ok(encode_result(&held.await))
            }
        });
        Ok(receipts.buffered(STAGED_IN_FLIGHT_MAX).boxed())
    }
}

/// The next event of a watch, whose reader may change its interest meanwhile. `None` when one of both
/// ends.
async fn next_event(
    (mut watch, mut changes): (Box<dyn Watch>, MessageStream),
) -> Option<(WatchEvent, (Box<dyn Watch>, MessageStream))> {
    loop {
        tokio::select! {
            biased;
            change = changes.next() => watch.change_interest(InterestChange::decode(&change?).ok()?),
            event = watch.next() => return Some((event?, (watch, changes))),
        }
    }
}

fn propose(
    plane: &dyn ControlPlane,
    command: &[u8],
    delays: Option<&mut DelayMeter>,
) -> CallFuture<AppliedCommand> {
    match Command::decode(command) {
        Ok(command) if delays.is_some_and(|delays| delays.is_late(command.time)) => {
            Box::pin(ready(Err(CallError::Late)))
        }
        Ok(command) => plane.propose(command.body),
        Err(error) => Box::pin(ready(Err(CallError::Internal(error.to_string())))),
    }
}

/// The bytes of an event in pieces, each behind a byte that says whether it is the last one.
fn pieces(event: &WatchEvent) -> Vec<Bytes> {
    let encoded = event.encode();
    let count = encoded.len().div_ceil(WATCH_PIECE_BYTES);
    let pieces = encoded.chunks(WATCH_PIECE_BYTES).enumerate();
    pieces.map(|(at, piece)| [&[u8::from(at + 1 == count)], piece].concat().into()).collect()
}
