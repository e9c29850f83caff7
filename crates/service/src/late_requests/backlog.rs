//! The look behind a connection's backlog, which tells whether its client has left during a pause.
//!
//! A client's close travels behind its bytes. If the broker's socket was full, the close still waits at the client. So
//! the broker reads ahead until the client falls silent or the stream ends, and only then judges the first request.

use std::future::poll_fn;
use std::task::{Context, Poll};

use ottla_env::compiled_once;
use ottla_model::ClientKey;
use ottla_storage::budget::{Budget, Reservation};
use tokio::time::{Instant, timeout_at};

use super::Pause;
use super::limits::{
    BACKLOG_CHUNK_BYTES, BACKLOG_ROUND, BACKLOG_ROUNDS_MAX, CLOSES_NOTICED_WITHIN,
    FULL_SOCKET_BYTES_MIN, HIDDEN_CLOSE_AFTER,
};

/// [`SocketReader::poll_read_ahead`](ottla_env::net::SocketReader::poll_read_ahead) of a connection.
pub type ReadAhead<'a> = dyn FnMut(&mut Context<'_>, usize) -> Poll<usize> + Send + 'a;

/// A connection after a pause.
pub struct PausedConnection<'a> {
    /// Reads from its socket.
    pub read_ahead: &'a mut ReadAhead<'a>,
    /// The bytes of its backlog that were read already.
    pub received: usize,
    /// The memory of all backlogs.
    pub budget: &'a Budget,
    /// Its client.
    pub client: ClientKey,
}

/// The result of a look. The socket has noted a close that the look has found.
#[derive(Debug, Default)]
pub struct Backlog {
    /// The bytes that were read ahead.
    pub bytes: usize,
    /// Their memory.
    pub memory: Option<Reservation>,
    /// The memory did not suffice to reach the end.
    pub may_hide_close: bool,
}

/// The reason why a round of reads has ended.
#[derive(PartialEq, Eq)]
enum RoundEnd {
    Time,
    Stream,
    Memory,
}

impl PausedConnection<'_> {
    /// Reads as far ahead as a close during this pause could be. Takes about a second at most.
    #[compiled_once]
    pub async fn look_behind(mut self, pause: Pause) -> Backlog {
        let is_long = pause.began.elapsed() >= HIDDEN_CLOSE_AFTER;
        let mut backlog = Backlog::default();
        let mut end = self.read_until(Instant::now() + CLOSES_NOTICED_WITHIN, &mut backlog).await;
        let mut arrived = self.received + backlog.bytes;
        for _ in 0..BACKLOG_ROUNDS_MAX {
            if !is_long || end != RoundEnd::Time || arrived < FULL_SOCKET_BYTES_MIN {
                break;
            }
            let before = backlog.bytes;
            end = self.read_until(Instant::now() + BACKLOG_ROUND, &mut backlog).await;
            arrived = backlog.bytes - before;
        }
        let may_be_full = self.received + backlog.bytes >= FULL_SOCKET_BYTES_MIN;
        backlog.may_hide_close = is_long && may_be_full && end == RoundEnd::Memory;
        backlog
    }

    async fn read_until(&mut self, deadline: Instant, backlog: &mut Backlog) -> RoundEnd {
        loop {
            let read = poll_fn(|context| (self.read_ahead)(context, BACKLOG_CHUNK_BYTES));
            let bytes = match timeout_at(deadline, read).await {
                Err(_) => return RoundEnd::Time,
                Ok(0) => return RoundEnd::Stream,
                Ok(bytes) => bytes,
            };
            backlog.bytes += bytes;
            // As a connection's read buffer, a small backlog needs no budget. So the budget refuses no quiet client.
            if backlog.bytes < FULL_SOCKET_BYTES_MIN {
                continue;
            }
            let memory = backlog.memory.get_or_insert_with(|| self.budget.charge(self.client, 0));
            if !memory.try_grow(backlog.bytes - memory.bytes()) {
                memory.resize(backlog.bytes);
                return RoundEnd::Memory;
            }
        }
    }
}
