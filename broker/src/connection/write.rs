//! The writing half: waits for all pending responses at the same time, and writes them in order.
//!
//! Pending responses continue while one is written, also those that arrive meanwhile. A Fetch in
//! progress holds places in queues of the whole broker, and a Produce its part of a budget. Nobody
//! would get them while a client that does not read stands in front.
//!
//! A client that does not read its responses has minutes while their memory is not needed, and
//! seconds while others wait for it. Both times are measured by progress: a byte now and then is
//! none. Its response is copied meanwhile, so that it holds the memory that it is counted with.
//! (The records in it were slices of what the cache read or received.)

use std::collections::VecDeque;
use std::io;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use ottla_telemetry::metrics::KafkaMetrics;
use ottla_wire::response::Frame;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::{ConnectionEnd, Outgoing, ReadyResponse};
use crate::limits;

/// Writes responses until the reading half has passed on its last and all are written.
pub(super) async fn write_responses(
    metrics: &KafkaMetrics,
    mut output: impl AsyncWrite + Unpin,
    queue: mpsc::Receiver<Outgoing>,
) -> Result<(), ConnectionEnd> {
    let mut pending = PendingResponses::new(queue);
    // At most as many as a connection has requests in flight.
    let mut ready = VecDeque::new();
    loop {
        let Some(next) = ready.pop_front() else {
            match pending.next().await {
                Some(response) => ready.push_back(response),
                None => return Ok(()),
            }
            continue;
        };
        let write = write_response(metrics, &mut output, next?);
        tokio::pin!(write);
        loop {
            tokio::select! {
                biased;
                written = &mut write => break written?,
                Some(response) = pending.next() => ready.push_back(response),
            }
        }
    }
}

/// The responses that are not ready.
struct PendingResponses {
    queue: mpsc::Receiver<Outgoing>,
    responses: FuturesOrdered<BoxFuture<'static, Result<ReadyResponse, ConnectionEnd>>>,
    silent: FuturesUnordered<BoxFuture<'static, Result<(), ConnectionEnd>>>,
}

impl PendingResponses {
    fn new(queue: mpsc::Receiver<Outgoing>) -> Self {
        Self { queue, responses: FuturesOrdered::new(), silent: FuturesUnordered::new() }
    }

    /// The next response, in order, when it is ready, or why the connection must end behind the
    /// responses before it. `None`: the reading half has ended, and nothing is left. Cancel safe.
    async fn next(&mut self) -> Option<Result<ReadyResponse, ConnectionEnd>> {
        loop {
            tokio::select! {
                biased;
                Some(ready) = self.responses.next() => return Some(ready),
                Some(outcome) = self.silent.next() => if let Err(end) = outcome {
                    return Some(Err(end));
                },
                Some(outgoing) = self.queue.recv() => match outgoing {
                    Outgoing::Response(response) => self.responses.push_back(response),
                    Outgoing::Silent(outcome) => self.silent.push(outcome),
                },
                else => return None,
            }
        }
    }
}

async fn write_response(
    metrics: &KafkaMetrics,
    output: &mut (impl AsyncWrite + Unpin),
    ready: ReadyResponse,
) -> Result<(), ConnectionEnd> {
    let ReadyResponse { mut response, api, locality, arrival, in_flight } = ready;
    let bytes = response.frame.len() as u64;
    let began = Instant::now();
    let mut progress = WriteProgress { since: began, bytes: 0 };
    let mut is_detached = false;
    loop {
        // The timeout is a wake-up, to see whether others wait.
        let write = write_some(output, &response.frame);
        if let Ok(written) = timeout(limits::WRITE_STALL_PRESSED, write).await {
            let Some(written) = written? else { break };
            response.frame.advance(written);
            progress.note(written);
        }
        let stalled = progress.since.elapsed();
        let is_pressed = stalled >= limits::WRITE_STALL_PRESSED && response.blocks_waiters();
        if is_pressed || stalled >= limits::WRITE_STALL_MAX {
            return Err(ConnectionEnd::SlowReader);
        }
        if !is_detached && began.elapsed() >= limits::WRITE_STALL_PRESSED {
            response.frame.detach();
            is_detached = true;
        }
    }
    drop((response, in_flight));
    metrics.sent_bytes.with([locality]).add(bytes);
    metrics.requests.with([api]).inc();
    metrics.request_seconds.with([api]).observe(arrival.elapsed().as_secs_f64());
    Ok(())
}

/// Writes a part of the frame, and returns its length. `None`: the frame is empty and the output is flushed; TLS
/// keeps the last records until then. Cancel safe.
async fn write_some(
    output: &mut (impl AsyncWrite + Unpin),
    frame: &Frame,
) -> io::Result<Option<usize>> {
    if frame.is_empty() {
        return output.flush().await.map(|()| None);
    }
    match output.write_vectored(&frame.slices()).await? {
        0 => Err(io::ErrorKind::WriteZero.into()),
        written => Ok(Some(written)),
    }
}

/// The bytes that a client has read since the last time they counted as progress.
struct WriteProgress {
    since: Instant,
    bytes: usize,
}

impl WriteProgress {
    fn note(&mut self, written: usize) {
        self.bytes += written;
        if self.bytes >= limits::WRITE_PROGRESS_BYTES {
            *self = Self { since: Instant::now(), bytes: 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::sync::Arc;
    use std::time::Duration;

    use bytes::Bytes;
    use ottla_model::ClientKey;
    use ottla_storage::budget::Budget;
    use ottla_telemetry::Metrics;
    use tokio::io::DuplexStream;
    use tokio::sync::{Semaphore, oneshot};

    use super::super::unwritten::UnwrittenResponses;
    use super::*;
    use crate::request::EncodedResponse;
    use ottla_service::EdgeOptions;
    use ottla_service::budgets::Budgets;

    const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));
    const SMALL: usize = 100;

    /// A connection whose client reads a few bytes and no more.
    struct World {
        metrics: Arc<Metrics>,
        memory: Budget,
        unwritten: UnwrittenResponses,
        slots: Arc<Semaphore>,
        output: Option<DuplexStream>,
        _client: DuplexStream,
    }

    impl World {
        fn new() -> Self {
            let metrics = Metrics::new();
            let edge = EdgeOptions {
                responses_bytes: limits::RESPONSES_BYTES_MIN,
                ..EdgeOptions::default()
            };
            let memory = Budgets::new(&edge, &metrics).responses;
            let (output, _client) = tokio::io::duplex(8);
            let slots = Arc::new(Semaphore::new(limits::IN_FLIGHT_MAX));
            let output = Some(output);
            let unwritten = UnwrittenResponses::new(memory.clone(), CLIENT);
            Self { metrics, memory, unwritten, slots, output, _client }
        }

        fn ready(&self, bytes: usize) -> ReadyResponse {
            self.ready_with(Bytes::from(vec![7; bytes]))
        }

        fn ready_with(&self, body: Bytes) -> ReadyResponse {
            let frame = Frame::with_header(1, false, [body]).unwrap();
            let is_large = frame.len() > limits::SMALL_RESPONSE_BYTES;
            let memory = is_large.then(|| self.memory.try_reserve(CLIENT, frame.len()).unwrap());
            let response = self.unwritten.add(EncodedResponse { frame, memory });
            let in_flight = self.slots.clone().try_acquire_owned().unwrap();
            let (api, locality) = ("Fetch", "same");
            ReadyResponse { response, api, locality, arrival: Instant::now(), in_flight }
        }

        fn response(&self, bytes: usize) -> Outgoing {
            Outgoing::Response(Box::pin(std::future::ready(Ok(self.ready(bytes)))))
        }

        fn write(
            &mut self,
        ) -> (mpsc::Sender<Outgoing>, impl Future<Output = Result<(), ConnectionEnd>> + use<>)
        {
            let (outgoing, queue) = mpsc::channel(limits::IN_FLIGHT_MAX);
            let metrics = self.metrics.clone();
            let output = self.output.take().unwrap();
            let write = async move { write_responses(&metrics.kafka, output, queue).await };
            (outgoing, write)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unread_response_keeps_only_its_own_bytes_in_memory() {
        let mut world = World::new();
        let (outgoing, write) = world.write();
        tokio::pin!(write);
        let read = Bytes::from(vec![7; 1 << 20]);
        let ready = world.ready_with(read.slice(..SMALL));
        assert!(outgoing.send(Outgoing::Response(Box::pin(async { Ok(ready) }))).await.is_ok());
        let copied_after = limits::WRITE_STALL_PRESSED;
        assert!(timeout(copied_after - Duration::from_secs(1), &mut write).await.is_err());
        assert!(!read.is_unique(), "clients that read are sent the cache's own bytes");
        assert!(timeout(Duration::from_secs(2), &mut write).await.is_err());
        assert!(read.is_unique());
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_is_written_only_once_it_has_left_a_buffering_output() {
        let world = World::new();
        let write = async |window: usize| {
            let (output, _client) = tokio::io::duplex(window);
            let mut output = tokio::io::BufWriter::new(output);
            let outcome =
                write_response(&world.metrics.kafka, &mut output, world.ready(SMALL)).await;
            (outcome, output.buffer().len())
        };
        assert!(matches!(write(2 * SMALL).await, (Ok(()), 0)));
        assert!(matches!(write(SMALL / 2).await, (Err(ConnectionEnd::SlowReader), _)));
    }

    #[tokio::test]
    async fn responses_behind_an_unread_one_become_ready() {
        let mut world = World::new();
        let (outgoing, write) = world.write();
        tokio::pin!(write);
        assert!(outgoing.send(world.response(SMALL)).await.is_ok());
        let stuck = timeout(Duration::from_millis(50), &mut write).await;
        assert!(stuck.is_err(), "nobody reads");

        let behind = world.ready(SMALL);
        let (notify, notified) = oneshot::channel();
        let response = async move {
            notify.send(()).unwrap();
            Ok(behind)
        };
        assert!(outgoing.send(Outgoing::Response(Box::pin(response))).await.is_ok());
        let (notify, notified_silently) = oneshot::channel();
        let silent = async move {
            notify.send(()).unwrap();
            Ok(())
        };
        assert!(outgoing.send(Outgoing::Silent(Box::pin(silent))).await.is_ok());
        tokio::select! {
            both = async { (notified.await, notified_silently.await) } => assert_eq!(both, (Ok(()), Ok(()))),
            _ = &mut write => panic!("nobody reads"),
        }
        drop(world);
        assert!(matches!(write.await, Err(ConnectionEnd::Io(_))), "the client has gone");
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_with_unread_responses_is_closed_when_others_need_their_memory() {
        let mut world = World::new();
        let (outgoing, write) = world.write();
        let (small, large) =
            (world.response(SMALL), world.response(limits::SMALL_RESPONSE_BYTES + 1));
        let writing = tokio::spawn(write);
        assert!(outgoing.send(small).await.is_ok());
        assert!(outgoing.send(large).await.is_ok());
        ottla_env::delay(2 * limits::WRITE_STALL_PRESSED).await;
        assert!(!writing.is_finished(), "nobody waits for its memory");

        let all = limits::RESPONSES_BYTES_MIN;
        let began = Instant::now();
        drop(world.memory.reserve(CLIENT, all).await.unwrap());
        assert!(began.elapsed() <= 2 * limits::WRITE_STALL_PRESSED, "{:?}", began.elapsed());
        assert!(matches!(writing.await.unwrap(), Err(ConnectionEnd::SlowReader)));
    }
}
