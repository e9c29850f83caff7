//! The receipt of a frame, and of the memory for it.
//!
//! A request that fits the read-ahead is read first, and holds nothing of a budget. A small Produce
//! then waits for memory of its length. Any other small request waits for nothing, unless it has
//! thousands of elements: so heartbeats, fetches and metadata continue when the write path is full.
//!
//! A large frame reserves memory step by step, each step as long as what has arrived. So a claimed
//! length costs a client as many bytes as it costs this broker. [`Budget`] explains why frames that
//! wait for each other's memory are completed all the same.
//!
//! # Budgets
//!
//! The kind of the API decides ([`ApiKind`]). Produce has the write path's budget. Fetch, JoinGroup
//! and SyncGroup have `requests`, until they are decoded: their waits for records or members are
//! counted elsewhere. All others have `calls`, until the control plane or the store has replied, or
//! the deadline has passed, and there is memory for the response. So a control plane that hangs
//! does not keep a consumer from fetching or joining.
//!
//! A decoded request may have a hundred times the bytes of its frame. For `calls`, that part is
//! reserved from `decoded_calls` before the request is decoded, and held as long. The others are
//! decoded at once, and charged to the budget of their frame.
//!
//! # Slow senders
//!
//! A frame must be complete within the connection's idle time, and a small one has no other
//! deadline. A large one holds memory. While others wait for that memory, pauses must be short and
//! the whole frame must not take long. The time that the sender waits for our memory is not
//! counted. A client that leaves while it waits for memory is noticed.

use std::time::Duration;

use bytes::Bytes;
use ottla_env::net::SocketReader;
use ottla_model::ClientKey;
use ottla_service::Service;
use ottla_storage::budget::{Budget, BudgetError, Reservation};
use ottla_wire::apis::ApiKind;
use ottla_wire::frame::{FrameError, FrameHead, FrameReader};
use tokio::time::{Instant, timeout};

use super::ConnectionEnd;
use crate::limits;
use crate::request::{CloseConnection, ReceivedRequest, RequestMemory};

/// Reads the frame that `head` begins. The frame of a Produce, and a large one of any kind, holds
/// its bytes in a budget.
pub(super) async fn frame(
    service: &Service,
    frames: &mut FrameReader<SocketReader>,
    client: ClientKey,
    kind: ApiKind,
    head: FrameHead,
) -> Result<(Bytes, Option<Reservation>), ConnectionEnd> {
    let FrameHead { api_key: key, length } = head;
    if kind != ApiKind::Produce && length > limits::OTHER_FRAME_BYTES_MAX {
        return Err(CloseConnection::TooLong { key, length }.into());
    }
    let idle_max = service.options().edge.idle_max;
    let read_ahead = frames.fill(head, limits::SMALL_FRAME_BYTES);
    timeout(idle_max, read_ahead).await.map_err(|_| FrameError::Stalled(idle_max))??;
    if length > limits::SMALL_FRAME_BYTES {
        return large_frame(&frame_budget(service, kind), frames, client, head, idle_max).await;
    }
    let frame = frames.take(head);
    let reserved = match kind {
        ApiKind::Produce => {
            let budget = frame_budget(service, kind);
            Some(reserve(&budget, frames.get_ref(), client, length).await?)
        }
        ApiKind::Fetch | ApiKind::Rebalance | ApiKind::Call => None,
    };
    Ok((frame, reserved))
}

/// The memory of a request whose frame holds `frame`. A small request holds none, unless it has
/// very many elements. A call waits for the memory that it takes once it is decoded.
pub(super) async fn memory(
    service: &Service,
    frames: &FrameReader<SocketReader>,
    client: ClientKey,
    frame: Option<Reservation>,
    request: &ReceivedRequest,
) -> Result<RequestMemory, ConnectionEnd> {
    let bytes = request.decoded_bytes();
    let is_small = frame.is_none() && request.elements <= limits::SMALL_FRAME_ELEMENTS;
    if is_small || bytes == 0 {
        return Ok(RequestMemory { frame, decoded: None });
    }
    let (budget, frame) = match (request.api.kind, frame) {
        (ApiKind::Call, frame) => (service.budgets().decoded_calls.clone(), frame),
        (_, Some(frame)) => return Ok(RequestMemory::charged_with(frame, request)),
        (kind, None) => (frame_budget(service, kind), None),
    };
    // A request that is larger than a small budget runs alone.
    let bytes = bytes.min(budget.total());
    let decoded = reserve(&budget, frames.get_ref(), client, bytes).await?;
    Ok(RequestMemory { frame, decoded: Some(decoded) })
}

/// The budget of the frames of a kind of API.
fn frame_budget(service: &Service, kind: ApiKind) -> Budget {
    match kind {
        ApiKind::Produce => service.produce_budget(),
        ApiKind::Fetch | ApiKind::Rebalance => service.budgets().requests.clone(),
        ApiKind::Call => service.budgets().calls.clone(),
    }
}

/// Reserves memory, unless the client leaves while it waits.
async fn reserve(
    budget: &Budget,
    input: &SocketReader,
    client: ClientKey,
    bytes: usize,
) -> Result<Reservation, ConnectionEnd> {
    while_connected(input, budget.reserve(client, bytes)).await?.map_err(too_long)
}

async fn large_frame(
    budget: &Budget,
    frames: &mut FrameReader<SocketReader>,
    client: ClientKey,
    head: FrameHead,
    idle_max: Duration,
) -> Result<(Bytes, Option<Reservation>), ConnectionEnd> {
    let mut unfinished = budget.begin_frame(client, head.length).map_err(too_long)?;
    let mut pace = SenderPace { idle_max, pause: Duration::ZERO, total: Duration::ZERO };
    let mut granted = 0;
    while granted < head.length {
        let received = frames.received(head);
        let upto = head.length.min(received + received.max(limits::FRAME_STEP_BYTES));
        while_connected(frames.get_ref(), unfinished.grow(upto - granted)).await?;
        granted = upto;
        fill(budget, frames, head, upto, &mut pace).await?;
    }
    Ok((frames.take(head), Some(unfinished.finish())))
}

/// Reads until `upto` bytes of a frame have arrived. Checks now and then whether others wait for
/// the memory of the frame.
async fn fill(
    budget: &Budget,
    frames: &mut FrameReader<SocketReader>,
    head: FrameHead,
    upto: usize,
    pace: &mut SenderPace,
) -> Result<(), FrameError> {
    loop {
        let (began, before) = (Instant::now(), frames.received(head));
        let filled = timeout(limits::FRAME_STALL_PRESSED, frames.fill(head, upto)).await;
        pace.note(began.elapsed(), frames.received(head) > before);
        match filled {
            Ok(done) => return done,
            Err(_) => pace.check(budget.has_waiters())?,
        }
    }
}

/// The time that the sender of a large frame has used.
struct SenderPace {
    idle_max: Duration,
    /// Since its last byte.
    pause: Duration,
    /// For the whole frame so far.
    total: Duration,
}

impl SenderPace {
    fn note(&mut self, waited: Duration, has_sent: bool) {
        self.pause = if has_sent { Duration::ZERO } else { self.pause + waited };
        self.total += waited;
    }

    /// Fails when the sender is too slow. `is_pressed`: others wait for the memory of its frame.
    fn check(&self, is_pressed: bool) -> Result<(), FrameError> {
        let (pause_max, total_max) = match is_pressed {
            true => (limits::FRAME_STALL_PRESSED, limits::FRAME_TIME_PRESSED),
            false => (self.idle_max, self.idle_max),
        };
        if self.pause >= pause_max {
            return Err(FrameError::Stalled(self.pause));
        }
        if self.total >= total_max { Err(FrameError::TooSlow) } else { Ok(()) }
    }
}

fn too_long(error: BudgetError) -> ConnectionEnd {
    tracing::debug!(%error, "refused a frame");
    CloseConnection::Refused("the request is larger than half of the memory budget for its kind")
        .into()
}

/// Waits for memory, unless the client leaves and does not get it soon.
async fn while_connected<T>(
    input: &SocketReader,
    memory: impl Future<Output = T>,
) -> Result<T, ConnectionEnd> {
    tokio::select! {
        biased;
        value = memory => Ok(value),
        () = closed_for_long(input) => Err(ConnectionEnd::Closed),
    }
}

/// Waits until the client has closed its side, and then for as long as its requests may wait for
/// others.
pub(super) async fn closed_for_long(input: &SocketReader) {
    input.closed_by_peer().await;
    ottla_env::delay(limits::HALF_CLOSED_WAIT_MAX).await;
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use ottla_env::net::{Socket, connect, listen};
    use ottla_telemetry::Metrics;
    use ottla_test_kit::TestNetwork;
    use tokio::io::AsyncWriteExt;
    use tokio::time::Instant;

    use super::*;
    use ottla_service::EdgeOptions;
    use ottla_service::budgets::Budgets;

    const FRAME_BYTES: usize = 1 << 20;

    /// Receives a frame of [`FRAME_BYTES`], of which `sent` bytes arrive. Returns the sending
    /// socket, too.
    async fn frame(
        budget: &Budget,
        client: u8,
        sent: usize,
    ) -> (Socket, impl Future<Output = Result<(Bytes, Option<Reservation>), ConnectionEnd>> + use<>)
    {
        let listener = listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let mut sender = connect(listener.local_addr().unwrap()).await.unwrap();
        let (input, _) = listener.accept().await.unwrap().0.into_split();
        let mut bytes = (FRAME_BYTES as u32).to_be_bytes().to_vec();
        bytes.resize(4 + sent, 0);
        let budget = budget.clone();
        let received = async move {
            let mut frames = FrameReader::new(input);
            let head = frames.head().await.unwrap().unwrap();
            let client = ClientKey::of_address(IpAddr::V4(Ipv4Addr::new(127, 0, 0, client)));
            large_frame(&budget, &mut frames, client, head, limits::IDLE_MAX_DEFAULT).await
        };
        let received = tokio::spawn(received);
        sender.write_all(&bytes).await.unwrap();
        (sender, async move { received.await.unwrap() })
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_frame_ends_soon_when_others_wait_for_its_memory() {
        let _network = TestNetwork::default().enter();
        // Together, unfinished frames may hold as much as one of them has.
        let edge = EdgeOptions { responses_bytes: 2 * FRAME_BYTES, ..EdgeOptions::default() };
        let budget = Budgets::new(&edge, &Metrics::new()).responses;
        let (_stalls, stalled) = frame(&budget, 1, FRAME_BYTES - 1).await;
        while budget.used() < FRAME_BYTES / 2 {
            tokio::task::yield_now().await;
        }
        let begin = Instant::now();
        let (_sender, whole) = frame(&budget, 2, FRAME_BYTES).await;
        let (whole, _held) = whole.await.unwrap();
        assert_eq!(whole.len(), FRAME_BYTES);
        assert!(begin.elapsed() < 3 * limits::FRAME_STALL_PRESSED, "{:?}", begin.elapsed());
        let end = stalled.await.unwrap_err();
        assert!(matches!(end, ConnectionEnd::Frame(FrameError::Stalled(_))), "{end}");
    }

    const fn pace(pause: u64, total: u64) -> SenderPace {
        let (pause, total) = (Duration::from_secs(pause), Duration::from_secs(total));
        SenderPace { idle_max: limits::IDLE_MAX_DEFAULT, pause, total }
    }

    #[test]
    fn a_pause_ends_a_frame_only_when_others_wait_or_the_connection_is_idle() {
        assert!(pace(12, 12).check(false).is_ok());
        assert!(matches!(pace(12, 12).check(true), Err(FrameError::Stalled(_))));
        assert!(pace(1, 12).check(true).is_ok());
        assert!(pace(0, 100).check(false).is_ok());
        assert!(matches!(pace(0, 100).check(true), Err(FrameError::TooSlow)));
        assert!(matches!(pace(600, 600).check(false), Err(FrameError::Stalled(_))));
        // Byte by byte for as long as a connection may be idle.
        assert!(matches!(pace(1, 600).check(false), Err(FrameError::TooSlow)));
    }

    #[test]
    fn a_byte_ends_a_pause_and_not_the_total_time() {
        let mut trickle = pace(0, 0);
        (0..30).for_each(|_| trickle.note(limits::FRAME_STALL_PRESSED, true));
        assert!(matches!(trickle.check(true), Err(FrameError::TooSlow)));
        trickle.note(limits::FRAME_STALL_PRESSED, false);
        assert!(matches!(trickle.check(true), Err(FrameError::Stalled(_))));
    }
}
