//! One session on a slot. Four loops share a thread:
//!
//! * The receiver decodes rows while the last ones are appended, and keeps the connection alive while Ottla is away.
//! * The appender stores all decoded rows at once.
//! * The confirmer waits for the archive, deletes rows, and releases WAL.
//! * The inspector notices a table that has left its publication, and measures the end of the WAL.
//!
//! An error of one cancels the others, at any point. A stop passes through the first three in order.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Clock, delay};
use ottla_library::Ottla;
use ottla_model::human_bytes;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::decoder::{DecodedRows, DeletionKeys, SlotDecoder};
use crate::error::OutboxResult;
use crate::history::{check_origin, origin_on};
use crate::kept_wal::KeptWal;
use crate::limits::{
    CONFIRM_PAUSE, DELETE_ROWS_MAX, IDLE_INTERVAL, INSPECT_INTERVAL, RETAINED_WARNING_BYTES,
    SILENCE_MIN, STATUS_INTERVAL_MAX, UNDELETED_BYTES_MAX,
};
use crate::options::RelayOptions;
use crate::position::{CommitMark, Lsn, RelayPosition, TableOrigin};
use crate::postgres::{DatabaseConnection, SlotMessage, standby_status};
use crate::report::{DatabaseSighting, SharedSighting};
use crate::setup::DatabaseSetup;
use crate::sink::{RelaySink, until_archived};

/// The connections of a slot whose stream has begun.
pub(crate) struct OpenSlot {
    pub queries: DatabaseConnection,
    pub replication: DatabaseConnection,
    pub setup: DatabaseSetup,
    /// The position at which the stream begins. It may precede the stored one.
    pub start: RelayPosition,
}

/// The rows that Ottla has, and that the slot still keeps.
#[derive(Default)]
struct UnconfirmedRows {
    mark: CommitMark,
    keys: DeletionKeys,
    is_last: bool,
}

/// The WAL that the slot may release.
#[derive(Clone, Copy, Default)]
struct ReleasedWal {
    end: Lsn,
    is_last: bool,
}

/// All that the loops share.
struct SlotSession<'a> {
    ottla: &'a Ottla,
    options: &'a RelayOptions,
    setup: DatabaseSetup,
    origin: TableOrigin,
    queries: Mutex<DatabaseConnection>,
    decoded: watch::Sender<DecodedRows>,
    appended: watch::Sender<UnconfirmedRows>,
    released: watch::Sender<ReleasedWal>,
    sighting: SharedSighting,
    kept_wal: Arc<Mutex<KeptWal>>,
}

impl OpenSlot {
    /// Relays rows until an error, or until the rows before a stop are confirmed.
    pub async fn relay(
        mut self,
        ottla: &Ottla,
        options: &RelayOptions,
        sink: &mut RelaySink<'_>,
        stopping: &watch::Sender<bool>,
    ) -> OutboxResult<()> {
        sink.sighting.send_replace(DatabaseSighting {
            wal_end: Some(self.setup.server.wal_end),
            failure: None,
        });
        let stored = sink.mark()?;
        let start = self.start.mark;
        let session = SlotSession {
            ottla,
            options,
            setup: self.setup,
            origin: self.start.origin,
            queries: Mutex::new(self.queries),
            decoded: watch::Sender::new(DecodedRows { end: self.start, ..DecodedRows::default() }),
            appended: watch::Sender::default(),
            released: watch::Sender::default(),
            sighting: Arc::clone(&sink.sighting),
            kept_wal: Arc::clone(&sink.kept_wal),
        };
        tokio::try_join!(
            session.receive(&mut self.replication, stored, stopping),
            Box::pin(session.append(sink)),
            Box::pin(session.confirm(start)),
            session.inspect(stopping),
        )
        .map(drop)
    }
}

impl SlotSession<'_> {
    async fn receive(
        &self,
        connection: &mut DatabaseConnection,
        stored: CommitMark,
        stopping: &watch::Sender<bool>,
    ) -> OutboxResult<()> {
        let keys = self.setup.table.key_columns().map(|column| column.name.as_str());
        let keys = self.options.deletes.then(|| keys.collect());
        let mut decoder = SlotDecoder::new(self.options, keys, stored);
        let sender_timeout = match self.setup.server.sender_timeout_ms {
            0 => 10 * SILENCE_MIN,
            milliseconds => Duration::from_millis(milliseconds),
        };
        let mut ticks = interval(STATUS_INTERVAL_MAX.min(sender_timeout / 4));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut released = self.released.subscribe();
        let mut kept = self.kept_wal.lock().await;
        let mut heard = Instant::now();
        let has_room = |rows: &DecodedRows| {
            rows.bytes < self.options.batch_bytes && rows.fault.is_none() && !rows.is_last
        };
        // Rows may have arrived with the beginning of the stream.
        self.decode(connection, &mut decoder).await?;
        loop {
            let is_reading = has_room(&self.decoded.borrow());
            let is_stopped = self.decoded.borrow().is_last;
            tokio::select! {
                biased;
                () = until(stopping, |is_stopping| *is_stopping), if !is_stopped => {
                    self.decoded.send_modify(|rows| rows.is_last = true);
                }
                _ = released.changed() => {
                    let wal = *released.borrow_and_update();
                    self.report(connection, kept.release(wal.end), false).await?;
                    if wal.is_last {
                        return connection.close().await;
                    }
                }
                _ = ticks.tick() => {
                    if is_reading && heard.elapsed() > SILENCE_MIN.max(sender_timeout) {
                        return Err(connection.silence());
                    }
                    let end = kept.release(released.borrow().end);
                    self.report(connection, end, is_reading).await?;
                }
                () = until(&self.decoded, has_room), if !is_reading => {}
                filled = connection.fill(), if is_reading => {
                    filled?;
                    heard = Instant::now();
                    self.decode(connection, &mut decoder).await?;
                    // The appender has its next step before more rows are decoded.
                    tokio::task::yield_now().await;
                }
            }
            if !is_reading {
                heard = Instant::now();
            }
        }
    }

    /// Decodes all received messages.
    async fn decode(
        &self,
        connection: &mut DatabaseConnection,
        decoder: &mut SlotDecoder<'_>,
    ) -> OutboxResult<()> {
        let mut is_asked = false;
        let mut decode_all = |rows: &mut DecodedRows| -> OutboxResult<()> {
            while let Some(body) = connection.buffered_copy_data()? {
                let message = SlotMessage::parse(&body)?;
                is_asked |= matches!(message, SlotMessage::Keepalive { wants_reply: true, .. });
                decoder.decode(message, rows);
            }
            Ok(())
        };
        let mut outcome = Ok(());
        self.decoded.send_modify(|rows| outcome = decode_all(rows));
        outcome?;
        if is_asked {
            // A server that shuts down waits until all WAL is confirmed. Without a confirmation, its receipt suffices.
            self.report(connection, Lsn(0), false).await?;
        }
        Ok(())
    }

    async fn report(
        &self,
        connection: &mut DatabaseConnection,
        confirmed: Lsn,
        wants_reply: bool,
    ) -> OutboxResult<()> {
        let received = self.decoded.borrow().end.mark.lsn;
        connection
            .send(&standby_status(received, confirmed, Clock::system().now(), wants_reply))
            .await
    }

    async fn append(&self, sink: &mut RelaySink<'_>) -> OutboxResult<()> {
        let has_work = |rows: &DecodedRows| rows.bytes > 0 || rows.fault.is_some() || rows.is_last;
        sink.report().await?;
        loop {
            let is_idle = timeout(IDLE_INTERVAL, until(&self.decoded, has_work)).await.is_err();
            let mut rows = DecodedRows::default();
            self.decoded.send_modify(|decoded| rows = decoded.take());
            if let Some(last) = rows.records.last_mut() {
                // The slot can then pass the transaction of this row.
                last.position = rows.end.encode();
                sink.append(std::mem::take(&mut rows.records)).await?;
            } else if (is_idle || rows.is_last) && rows.end.mark > sink.mark()? {
                sink.advance(&rows.end).await?;
            } else if is_idle {
                sink.report().await?;
            }
            if let Some(fault) = rows.fault {
                return Err(fault);
            }
            let mark = rows.end.mark.min(sink.mark()?);
            until(&self.appended, |appended| appended.keys.bytes < UNDELETED_BYTES_MAX).await;
            self.appended.send_modify(|appended| {
                appended.mark = mark;
                appended.keys.extend(rows.keys);
                appended.is_last = rows.is_last;
            });
            if rows.is_last {
                return Ok(());
            }
        }
    }

    async fn confirm(&self, mut confirmed: CommitMark) -> OutboxResult<()> {
        loop {
            until(&self.appended, |rows| rows.mark > confirmed || rows.is_last).await;
            let mut rows = UnconfirmedRows::default();
            self.appended.send_modify(|appended| {
                rows = UnconfirmedRows { keys: std::mem::take(&mut appended.keys), ..*appended };
            });
            if rows.mark > confirmed {
                until_archived(self.ottla, self.options, rows.mark).await?;
                self.delete(rows.keys).await?;
                confirmed = rows.mark;
            }
            self.released.send_replace(ReleasedWal { end: confirmed.lsn, is_last: rows.is_last });
            if rows.is_last {
                return Ok(());
            }
            let is_urgent =
                |rows: &UnconfirmedRows| rows.is_last || rows.keys.bytes >= UNDELETED_BYTES_MAX;
            let _elapsed = timeout(CONFIRM_PAUSE, until(&self.appended, is_urgent)).await;
        }
    }

    async fn delete(&self, keys: DeletionKeys) -> OutboxResult<()> {
        for literals in keys.literals.chunks(DELETE_ROWS_MAX) {
            let sql = self.setup.table.delete(literals);
            let deleted = self.queries.lock().await.query(&sql).await;
            deleted.map_err(|error| error.with_advice("--delete cannot delete relayed rows"))?;
        }
        Ok(())
    }

    async fn inspect(&self, stopping: &watch::Sender<bool>) -> OutboxResult<()> {
        let mut warned_bytes = 0;
        loop {
            tokio::select! {
                biased;
                () = until(stopping, |is_stopping| *is_stopping) => return Ok(()),
                () = delay(INSPECT_INTERVAL) => {}
            }
            let setup =
                DatabaseSetup::inspect(&mut *self.queries.lock().await, self.options).await?;
            check_origin(&self.origin, &origin_on(self.origin, &setup), self.options)?;
            self.sighting.send_modify(|sighting| sighting.wal_end = Some(setup.server.wal_end));
            let retained = setup.retained_bytes().unwrap_or(0);
            warned_bytes = retained.min(warned_bytes);
            if retained >= warned_bytes + RETAINED_WARNING_BYTES {
                let slot = self.options.slot();
                tracing::warn!(
                    "slot {slot} retains {} of WAL; see `ottla outbox status`",
                    human_bytes(retained)
                );
                warned_bytes = retained;
            }
        }
    }
}

/// Waits until a shared value meets a condition.
pub(crate) async fn until<T>(shared: &watch::Sender<T>, condition: impl FnMut(&T) -> bool) {
    drop(shared.subscribe().wait_for(condition).await);
}
