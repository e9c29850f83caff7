//! The wait of a request for its client's quotas. It precedes the receipt of the frame, and holds no memory.

use std::sync::Arc;

use ottla_env::net::SocketReader;
use ottla_service::security::quotas::limits::QUOTA_WAIT_MAX;
use ottla_service::security::quotas::{QuotaDemand, QuotaMeter, QuotaTicket};
use ottla_service::stop::StopPhase;
use ottla_service::{Caller, ClientChannel, Service};
use ottla_wire::apis::ApiKey;
use ottla_wire::frame::{FrameError, FrameHead, FrameReader};
use ottla_wire::limits::REQUEST_HEAD_BYTES;
use ottla_wire::owned::OWNED_KEY;
use tokio::time::timeout;

use super::ConnectionEnd;
use super::receive::closed_for_long;
use crate::limits;
use crate::request::CloseConnection;

/// The beginning of a frame up to the kept part of its client id, and the `acks` of a Produce behind it.
const HEADER_BYTES: usize = REQUEST_HEAD_BYTES + 2 + limits::CLIENT_ID_BYTES_MAX + 4;

/// Waits until the quotas allow the request that `head` begins. Returns `None` when none applies.
///
/// The connection ends after [`QUOTA_WAIT_MAX`], and its client repeats the request. Nobody repeats a Produce with
/// acks=0: it waits until its client has been gone for as long. The end of a stop waits for no quota.
pub(super) async fn admit(
    service: &Service,
    frames: &mut FrameReader<SocketReader>,
    meter: &mut QuotaMeter,
    caller: &mut Caller,
    channel: &ClientChannel,
    head: FrameHead,
) -> Result<Option<Arc<QuotaTicket>>, ConnectionEnd> {
    caller.may_overdraw = false;
    if !meter.has_quotas() {
        return Ok(None);
    }
    let idle_max = service.options().edge.idle_max;
    let header = timeout(idle_max, frames.fill(head, HEADER_BYTES));
    header.await.map_err(|_| FrameError::Stalled(idle_max))??;
    // The parser refuses a frame without a header.
    let Some((version, client_id, rest)) = header_fields(frames.peek(head)) else {
        return Ok(None);
    };
    caller.note_client_id(client_id);
    let key = ApiKey::try_from(head.api_key).ok();
    let refusals_from = key.and_then(quota_errors_from);
    caller.may_overdraw = refusals_from.is_some_and(|from| version < from);
    let demand = match key {
        Some(ApiKey::Produce) => QuotaDemand::Produce(head.length),
        Some(ApiKey::Fetch | ApiKey::ShareFetch) => QuotaDemand::Fetch,
        None if head.api_key == OWNED_KEY && head.length > limits::FREE_OWNED_CALL_BYTES => {
            QuotaDemand::Produce(head.length)
        }
        _ if refusals_from.is_some() => QuotaDemand::Mutation,
        _ => QuotaDemand::Other,
    };
    let is_silent = key == Some(ApiKey::Produce) && has_no_acks(rest);
    let given_up = async {
        if is_silent {
            frames.get_ref().closed_by_peer().await;
            ottla_env::delay(QUOTA_WAIT_MAX).await;
            return ConnectionEnd::Closed;
        }
        match timeout(QUOTA_WAIT_MAX, closed_for_long(frames.get_ref())).await {
            Ok(()) => ConnectionEnd::Closed,
            Err(_) => CloseConnection::Refused("a request waited too long for its quota").into(),
        }
    };
    meter.set_topics(channel.traffic.guaranteed_topics());
    // Boxed, so that connections without quotas do not pay for its size.
    let admitted = Box::pin(meter.admit(caller, demand));
    tokio::select! {
        biased;
        ticket = admitted => Ok(ticket.map(Arc::new)),
        () = service.stop().until(StopPhase::Parting) => Ok(None),
        end = given_up => Err(end),
    }
}

/// Refunds the part of a Produce that was charged, and has not arrived.
pub(super) fn refund(
    quotas: &Option<Arc<QuotaTicket>>,
    frames: &FrameReader<SocketReader>,
    head: FrameHead,
) {
    if let Some(ticket) = quotas.as_ref().filter(|_| head.api_key == ApiKey::Produce as i16) {
        ticket.refund_produce(head.length, frames.received(head));
    }
}

/// The first version with THROTTLING_QUOTA_EXCEEDED (KIP-599), if the API changes the number of partitions.
fn quota_errors_from(key: ApiKey) -> Option<i16> {
    match key {
        ApiKey::CreateTopics => Some(6),
        ApiKey::CreatePartitions => Some(3),
        ApiKey::DeleteTopics => Some(5),
        _ => None,
    }
}

/// The version, the client id and the rest of the beginning of a frame. The client id may be cut off, and is empty when
/// there is none.
fn header_fields(frame: &[u8]) -> Option<(i16, &[u8], &[u8])> {
    let ([_, _, high, low, ..], rest) = frame.split_first_chunk::<REQUEST_HEAD_BYTES>()?;
    let (length, rest) = rest.split_first_chunk()?;
    let length = usize::try_from(i16::from_be_bytes(*length)).unwrap_or(0);
    let (client_id, rest) = rest.split_at(length.min(rest.len()));
    Some((i16::from_be_bytes([*high, *low]), client_id, rest))
}

/// Whether the bytes behind the client id of a Produce are a null or empty transactional id, and acks=0. In flexible
/// versions, the header's empty tagged fields and that id take one byte each.
fn has_no_acks(rest: &[u8]) -> bool {
    matches!(rest, [0xff, 0xff, 0, 0, ..] | [0, 0 | 1, 0, 0, ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_read_from_any_beginning_of_a_frame() {
        let frame = b"\0\x01\0\x0c\0\0\0\x07\0\x03app-body";
        assert_eq!(header_fields(frame), Some((12, &b"app"[..], &b"-body"[..])));
        assert_eq!(header_fields(&frame[..12]), Some((12, &b"ap"[..], &b""[..])));
        assert_eq!(header_fields(&frame[..9]), None);
        let without_id = b"\0\x01\0\x0c\0\0\0\x07\xff\xff-body";
        assert_eq!(header_fields(without_id), Some((12, &b""[..], &b"-body"[..])));
    }
}
