//! One session on a slot. Four loops share a thread:
//!
//! * The receiver decodes rows while the last ones are appended, and keeps the connection alive while Ottla is away.
//! * The appender stores all decoded rows at once, when the standbys have them.
//! * The confirmer waits for the archive, deletes rows, and releases WAL.
//! * The inspector notices a table that has left its publication, and measures the end of the WAL.
//!
//! An error of one cancels the others, at any point. A stop passes through all four in order, and so does the pause in
//! which a relay that could count as a standby releases WAL.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::delay;
use ottla_library::Ottla;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::barrier::{StandbyBarrier, lists_relay};
use crate::decoder::{DecodedRows, DeletionKeys, SlotDecoder};
use crate::error::OutboxResult;
use crate::feedback::{SlotFeedback, receipt};
use crate::inspector::SessionInspector;
use crate::kept_wal::KeptWal;
use crate::limits::{
    CONFIRM_PAUSE, DELETE_ROWS_MAX, IDLE_INTERVAL, INSPECT_INTERVAL, PAUSE_INTERVAL, SILENCE_MIN,
    STATUS_INTERVAL_MAX, UNDELETED_BYTES_MAX,
};
use crate::options::RelayOptions;
use crate::position::{CommitMark, Lsn, RelayPosition};
use crate::postgres::{DatabaseConnection, SlotMessage, escape_literal};
use crate::setup::DatabaseSetup;
use crate::sink::{RelaySink, until_archived};

/// The connections of a slot whose stream has begun.
pub(crate) struct OpenSlot {
    pub queries: DatabaseConnection,
    pub replication: DatabaseConnection,
    pub barrier: StandbyBarrier,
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
    queries: Mutex<DatabaseConnection>,
    barrier: StandbyBarrier,
    /// `synchronous_standby_names`, as last seen.
    standby_names: watch::Sender<String>,
    decoded: watch::Sender<DecodedRows>,
    appended: watch::Sender<UnconfirmedRows>,
    released: watch::Sender<ReleasedWal>,
    kept_wal: Arc<Mutex<KeptWal>>,
}

impl OpenSlot {
    /// Relays rows until an error, or until the rows before a stop or a pause are confirmed.
    pub async fn relay(
        mut self,
        ottla: &Ottla,
        options: &RelayOptions,
        sink: &mut RelaySink<'_>,
        stopping: &watch::Sender<bool>,
    ) -> OutboxResult<()> {
        sink.sighting.send_modify(|sighting| {
            sighting.wal_end = Some(self.setup.server.wal_end);
            sighting.failure = None;
        });
        let origin = self.start.origin;
        let stored = sink.mark()?;
        let start = self.start.mark;
        let session = SlotSession {
            ottla,
            options,
            standby_names: watch::Sender::new(self.setup.server.replicas.synchronous_names.clone()),
            setup: self.setup,
            barrier: self.barrier,
            queries: Mutex::new(self.queries),
            decoded: watch::Sender::new(DecodedRows { end: self.start, ..DecodedRows::default() }),
            appended: watch::Sender::default(),
            released: watch::Sender::default(),
            kept_wal: Arc::clone(&sink.kept_wal),
        };
        let sighting = Arc::clone(&sink.sighting);
        let inspector = SessionInspector {
            options,
            origin,
            queries: &session.queries,
            sighting: &sighting,
            monitor: sink.monitor,
            warned_bytes: 0,
        };
        let mut feedback = SlotFeedback::new(start.lsn);
        tokio::try_join!(
            session.receive(&mut self.replication, stored, &mut feedback, stopping),
            Box::pin(session.append(sink)),
            Box::pin(session.confirm(start)),
            Box::pin(session.inspect(inspector)),
        )?;
        if let Some(end) = feedback.withheld() {
            let slot = escape_literal(&options.slot());
            let advance = format!("SELECT pg_replication_slot_advance({slot}, '{end}')");
            session.queries.lock().await.long_query(&advance).await?;
        }
        Ok(())
    }
}

impl SlotSession<'_> {
    async fn receive(
        &self,
        connection: &mut DatabaseConnection,
        stored: CommitMark,
        feedback: &mut SlotFeedback,
        stopping: &watch::Sender<bool>,
    ) -> OutboxResult<()> {
        let keys = self.setup.table.key_columns().map(|column| column.name.as_str());
        let keys = self.options.deletes.then(|| keys.collect());
        let mut decoder =
            SlotDecoder::new(self.options, keys, stored, self.setup.table.partition_key());
        let sender_timeout = match self.setup.server.sender_timeout_ms {
            0 => 10 * SILENCE_MIN,
            milliseconds => Duration::from_millis(milliseconds),
        };
        let mut ticks = interval(STATUS_INTERVAL_MAX.min(sender_timeout / 4));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut released = self.released.subscribe();
        let mut kept = self.kept_wal.lock().await;
        let begin = Instant::now();
        let mut heard = begin;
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
                    self.report(connection, feedback, kept.release(wal.end), false).await?;
                    if wal.is_last {
                        return connection.close().await;
                    }
                }
                _ = ticks.tick() => {
                    if is_reading && heard.elapsed() > SILENCE_MIN.max(sender_timeout) {
                        return Err(connection.silence());
                    }
                    let end = kept.release(released.borrow().end);
                    self.report(connection, feedback, end, is_reading).await?;
                    if feedback.withheld().is_some() && begin.elapsed() >= PAUSE_INTERVAL {
                        self.decoded.send_modify(|rows| rows.is_last = true);
                    }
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
            while let Some(message) = connection.buffered_message()? {
                is_asked |= matches!(message, SlotMessage::Keepalive { wants_reply: true, .. });
                decoder.decode(message, rows);
            }
            Ok(())
        };
        let mut outcome = Ok(());
        self.decoded.send_modify(|rows| outcome = decode_all(rows));
        outcome?;
        if is_asked {
            let received = self.decoded.borrow().end.mark.lsn;
            connection.send(&receipt(received, false)).await?;
        }
        Ok(())
    }

    async fn report(
        &self,
        connection: &mut DatabaseConnection,
        feedback: &mut SlotFeedback,
        released: Lsn,
        wants_reply: bool,
    ) -> OutboxResult<()> {
        let received = self.decoded.borrow().end.mark.lsn;
        let mut messages = feedback.release(released, lists_relay(&self.standby_names.borrow()));
        messages.extend(receipt(received, wants_reply));
        connection.send(&messages).await
    }

    /// Waits until the standbys have the WAL up to a mark.
    async fn pass_barrier(&self, mark: CommitMark, sink: &mut RelaySink<'_>) -> OutboxResult<()> {
        if let Some(names) = Box::pin(self.barrier.pass(mark, sink)).await? {
            self.standby_names.send_replace(names);
        }
        Ok(())
    }

    async fn append(&self, sink: &mut RelaySink<'_>) -> OutboxResult<()> {
        let has_work = |rows: &DecodedRows| rows.bytes > 0 || rows.fault.is_some() || rows.is_last;
        sink.report().await?;
        loop {
            let is_idle = timeout(IDLE_INTERVAL, until(&self.decoded, has_work)).await.is_err();
            let mut rows = DecodedRows::default();
            self.decoded.send_modify(|decoded| rows = decoded.take());
            self.pass_barrier(rows.end.mark, sink).await?;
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
        // A standby must not get the slot's new position without these deletions.
        if !keys.literals.is_empty() && !self.standby_names.borrow().is_empty() {
            self.barrier.commit().await?;
        }
        Ok(())
    }

    async fn inspect(&self, mut inspector: SessionInspector<'_>) -> OutboxResult<()> {
        loop {
            tokio::select! {
                biased;
                () = until(&self.released, |wal| wal.is_last) => return Ok(()),
                () = delay(INSPECT_INTERVAL) => {}
            }
            let setup = Box::pin(inspector.inspect()).await?;
            self.standby_names.send_replace(setup.server.replicas.synchronous_names);
        }
    }
}

/// Waits until a shared value meets a condition.
pub(crate) async fn until<T>(shared: &watch::Sender<T>, condition: impl FnMut(&T) -> bool) {
    drop(shared.subscribe().wait_for(condition).await);
}
