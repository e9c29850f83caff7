//! The life of a relay: one session after the other, until a fault or a stop.

use futures_util::future::LocalBoxFuture;
use ottla_env::delay;
use ottla_library::Ottla;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::barrier::StandbyBarrier;
use crate::error::{OutboxError, OutboxErrorKind, OutboxResult};
use crate::first_start::{ExistingReader, FirstStart};
use crate::history::{
    check_origin, check_replay, check_slot, check_timeline, origin_on, read_origin, read_position,
};
use crate::limits::{IDLE_INTERVAL, REPORT_TIME_MAX, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN, STOP_MAX};
use crate::memo::RelayMemo;
use crate::monitor::RelayMonitor;
use crate::options::RelayOptions;
use crate::partitions::check_partitions;
use crate::position::{CommitMark, RelayPosition, TableOrigin};
use crate::postgres::{
    ChosenServer, ConnectionPurpose, DatabaseConnection, connect, connect_to_primary,
    escape_identifier,
};
use crate::rivals::{check_new_name, check_own_slot};
use crate::setup::DatabaseSetup;
use crate::sink::{RelaySink, patiently};
use crate::stream::{OpenSlot, until};
use crate::warnings::warnings_of;

/// Relays the table until `stop` completes. Outages of the database and of the cluster are waited out.
///
/// # Errors
/// When a person must act: for a fault of the set-up, a gap in the WAL, a row that cannot be produced, or a successor.
pub async fn run_relay(
    ottla: &Ottla,
    options: &RelayOptions,
    monitor: &RelayMonitor,
    stop: impl Future<Output = ()>,
) -> OutboxResult<()> {
    options.check()?;
    let stopping = watch::Sender::new(false);
    let mut relay = TableRelay { ottla, options, monitor, sink: None, has_connected: false };
    let mut sessions = relay.boxed_run(&stopping);
    tokio::select! {
        biased;
        () = stop => stopping.send_replace(true),
        outcome = &mut sessions => return outcome,
    };
    timeout(STOP_MAX, sessions).await.unwrap_or_else(|_| {
        tracing::warn!(
            "stopping before the last rows are confirmed; the next start continues them"
        );
        Ok(())
    })
}

struct TableRelay<'a> {
    ottla: &'a Ottla,
    options: &'a RelayOptions,
    monitor: &'a RelayMonitor,
    /// It outlives a session: opening it again would fence a successor.
    sink: Option<RelaySink<'a>>,
    has_connected: bool,
}

impl<'a> TableRelay<'a> {
    /// A boxed future is compiled only here, and not in each crate that awaits it.
    fn boxed_run<'b>(
        &'b mut self,
        stopping: &'b watch::Sender<bool>,
    ) -> LocalBoxFuture<'b, OutboxResult<()>> {
        Box::pin(self.run(stopping))
    }

    async fn run(&mut self, stopping: &watch::Sender<bool>) -> OutboxResult<()> {
        let begin = Instant::now();
        let mut pause = RETRY_PAUSE_MIN;
        let mut reported: Option<Instant> = None;
        loop {
            let session_begin = Instant::now();
            let error = match Box::pin(self.session(stopping)).await {
                Ok(()) if *stopping.borrow() => return Ok(()),
                // The session has paused to release WAL.
                Ok(()) => continue,
                Err(error) => error,
            };
            self.monitor.note_failure();
            let is_patient = self.has_connected || begin.elapsed() < self.options.start_timeout;
            match error.kind() {
                OutboxErrorKind::Transient if is_patient => {
                    if reported.is_none_or(|time| time.elapsed() >= IDLE_INTERVAL) {
                        self.report_failure(&error).await;
                        reported = Some(Instant::now());
                    }
                }
                OutboxErrorKind::Stale => self.sink = None,
                OutboxErrorKind::Fenced => return Err(self.explain_fence(error).await),
                _ => {
                    self.report_failure(&error).await;
                    return Err(error);
                }
            }
            if session_begin.elapsed() > RETRY_PAUSE_MAX {
                pause = RETRY_PAUSE_MIN;
            }
            tracing::warn!("{error}; trying again");
            tokio::select! {
                biased;
                () = until(stopping, |is_stopping| *is_stopping) => return Ok(()),
                () = delay(pause) => pause = RETRY_PAUSE_MAX.min(2 * pause),
            }
        }
    }

    /// A relay that has not opened its source reports nothing, since that would fence the one that runs.
    async fn report_failure(&mut self, error: &OutboxError) {
        if let Some(sink) = &mut self.sink {
            let outcome = timeout(REPORT_TIME_MAX, Box::pin(sink.report_failure(error))).await;
            tracing::debug!(?outcome, "reported the failure to the cluster");
        }
    }

    async fn explain_fence(&self, error: OutboxError) -> OutboxError {
        match self.ottla.describe_source(&self.options.name).await {
            Ok(Some(_)) => error.with_advice("another relay with this --name has taken over"),
            Ok(None) => error.with_advice(&format!(
                "slot {} still retains WAL: start with --adopt-slot to continue where it is, or drop it",
                self.options.slot()
            )),
            Err(_) => error,
        }
    }

    async fn session(&mut self, stopping: &watch::Sender<bool>) -> OutboxResult<()> {
        let slot = tokio::select! {
            biased;
            () = until(stopping, |is_stopping| *is_stopping) => return Ok(()),
            slot = Box::pin(self.open_slot()) => slot?,
        };
        let table = &slot.setup.table.name;
        tracing::info!("relaying {table} of {} from {}", slot.queries.place(), slot.start.mark.lsn);
        self.monitor.note_stream();
        let sink = self.sink.as_mut().expect("an open slot has a sink");
        slot.relay(self.ottla, self.options, sink, stopping).await
    }

    async fn open_slot(&mut self) -> OutboxResult<OpenSlot> {
        loop {
            if let Some(slot) = Box::pin(self.connect_to_slot()).await? {
                return Ok(slot);
            }
        }
    }

    /// `None` after a first start, whose connection must not stream. Its server process has cached the table's present
    /// columns, and would decode older rows with those.
    async fn connect_to_slot(&mut self) -> OutboxResult<Option<OpenSlot>> {
        let ottla = self.ottla;
        let options = self.options;
        let ChosenServer { address, mut queries, timeline } =
            connect_to_primary(&options.database).await?;
        if timeline == 0 && self.has_connected {
            return Err(OutboxError::transient(format!("{address} is a standby now")));
        }
        let setup = DatabaseSetup::inspect(&mut queries, options).await?;
        let mut replication = connect(&address, ConnectionPurpose::Replication).await?;
        self.has_connected = true;
        let server = read_origin(&mut replication, &setup).await?;
        let sink = Box::pin(self.own_source(&server, &setup)).await?;
        let stored = sink.position()?;

        let setup = take_slot(&mut queries, stored.as_ref(), options).await?;
        sink.monitor.note_setup(&setup, warnings_of(&setup, options));
        let origin = origin_on(server, &setup);
        if let Some(stored) = &stored {
            check_origin(&stored.origin, &origin, options)?;
            check_timeline(&mut replication, stored, &origin, options).await?;
        }
        if let Some((stored, slot)) = stored.as_ref().zip(setup.slot.as_ref()) {
            check_replay(&mut queries, stored, &origin, slot.confirmed, options).await?;
        }
        renew_memo(&mut queries, &setup, sink, options).await?;
        enable_failover(&mut replication, &setup, options).await?;
        let barrier = StandbyBarrier::open(&address, options).await?;
        if stored.as_ref().is_none_or(|stored| stored.mark.lsn.0 == 0) {
            let reader = ExistingReader {
                options,
                setup: &setup,
                queries: &mut queries,
                replication: &mut replication,
            };
            let first = FirstStart { ottla, origin, reader, barrier: &barrier, sink };
            Box::pin(first.complete(stored)).await?;
            // The next connection may need its place among the WAL senders.
            timeout(STOP_MAX, replication.close()).await.map_err(|_| replication.silence())??;
            return Ok(None);
        }

        let publication = escape_identifier(&options.publication()).replace('\'', "''");
        let start = format!(
            "START_REPLICATION SLOT \"{}\" LOGICAL 0/0 (proto_version '1', publication_names '{publication}')",
            options.slot()
        );
        replication.query(&start).await?;
        // Nobody else can move the slot from now on.
        let setup = DatabaseSetup::inspect(&mut queries, options).await?;
        let stored = sink.position()?.unwrap_or_default();
        check_slot(Some(&stored), &setup, options)?;
        let mark =
            CommitMark::before(setup.slot.as_ref().map(|slot| slot.confirmed).unwrap_or_default());
        let start = RelayPosition { mark, origin, ..stored };
        Ok(Some(OpenSlot { queries, replication, barrier, setup, start }))
    }

    /// Opens the source, or checks that it is still this relay's.
    async fn own_source(
        &mut self,
        origin: &TableOrigin,
        setup: &DatabaseSetup,
    ) -> OutboxResult<&mut RelaySink<'a>> {
        let options = self.options;
        let sink = match self.sink.take() {
            Some(mut sink) => {
                sink.resume().await?;
                sink
            }
            None => {
                // A relay with wrong flags must not fence the one with the right ones.
                let source =
                    patiently(async || self.ottla.describe_source(&options.name).await).await?;
                let position = source.as_ref().and_then(|source| source.position.as_ref());
                if let Some(stored) = read_position(position, options)? {
                    check_origin(&stored.origin, origin, options)?;
                    if setup.slot.is_none() {
                        check_slot(Some(&stored), setup, options)?;
                    }
                    let memo = source.and_then(|source| RelayMemo::decode(&source.note));
                    check_own_slot(&stored, memo.as_ref(), setup, options)?;
                } else {
                    check_slot(None, setup, options)?;
                    check_new_name(self.ottla, setup, origin, options).await?;
                }
                RelaySink::open(self.ottla, options, self.monitor).await?
            }
        };
        Ok(self.sink.insert(sink))
    }
}

/// Checks the partitions against the memo, and leaves the new memo for the next append.
async fn renew_memo(
    queries: &mut DatabaseConnection,
    setup: &DatabaseSetup,
    sink: &RelaySink<'_>,
    options: &RelayOptions,
) -> OutboxResult<()> {
    // Before the first row, the copy of the table still takes whatever the partitions have.
    let has_begun = sink.position()?.is_some_and(|stored| !stored.is_before_slot());
    let earlier = sink.sighting.borrow().memo.clone().filter(|_| has_begun);
    let memo = check_partitions(queries, &setup.table, earlier.as_ref(), options).await?;
    sink.sighting.send_modify(|sighting| sighting.memo = Some(memo));
    Ok(())
}

/// Lets standbys copy a slot that an earlier release, an earlier PostgreSQL or another program has created.
async fn enable_failover(
    replication: &mut DatabaseConnection,
    setup: &DatabaseSetup,
    options: &RelayOptions,
) -> OutboxResult<()> {
    if setup.server.has_failover_slots()
        && setup.slot.as_ref().is_some_and(|slot| !slot.is_failover)
    {
        let slot = options.slot();
        replication.query(&format!("ALTER_REPLICATION_SLOT \"{slot}\" (FAILOVER true)")).await?;
        tracing::info!("slot {slot} is a failover slot now");
    }
    Ok(())
}

/// Checks the slot, ends the connection of a fenced predecessor, and creates a missing publication.
async fn take_slot(
    queries: &mut DatabaseConnection,
    stored: Option<&RelayPosition>,
    options: &RelayOptions,
) -> OutboxResult<DatabaseSetup> {
    let setup = DatabaseSetup::inspect(queries, options).await?;
    check_slot(stored, &setup, options)?;
    let reader = setup.slot.as_ref().and_then(|slot| slot.reader);
    let is_predecessor =
        stored.is_some() && setup.slot.as_ref().is_some_and(|slot| slot.is_read_by_relay);
    if let Some(reader) = reader {
        let in_use = format!("slot {} is in use by server process {reader}", options.slot());
        let terminate = format!("SELECT pg_terminate_backend({reader}, 5000)");
        if !is_predecessor || queries.query(&terminate).await.is_err() {
            return Err(OutboxError::transient(in_use));
        }
    } else if setup.publication.is_none() {
        queries.query(&setup.table.publish(&options.publication())).await?;
    } else {
        return Ok(setup);
    }
    DatabaseSetup::inspect(queries, options).await
}
