//! The relay's side of its source: appends that outlast an outage, and dead letters.
//!
//! Each append is conditional on the last position. The same row can have two positions, its own and that of the WAL behind
//! it. So the relay skips replayed rows itself, and must know the stored position exactly.

use std::pin::pin;
use std::sync::Arc;

use ottla_env::delay;
use ottla_library::owned::WorkerReport;
use ottla_library::{ErrorKind, OrderedSource, Ottla, SourcePosition, SourceRecord};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

use crate::error::{OutboxError, OutboxErrorKind, OutboxResult};
use crate::history::read_position;
use crate::kept_wal::KeptWal;
use crate::limits::{QUOTA_DIVISOR, RETRY_PAUSE_MAX, UNTHROTTLED_APPEND_MAX, WAIT_NOTICE_INTERVAL};
use crate::memo::RelayMemo;
use crate::monitor::RelayMonitor;
use crate::options::RelayOptions;
use crate::position::{CommitMark, RelayPosition, ends_row, step_behind};
use crate::refusals::{RefusalReasons, UnsentRows};
use crate::report::{DatabaseSighting, SharedSighting, prepare_report};

/// An open source.
pub(crate) struct RelaySink<'a> {
    ottla: &'a Ottla,
    options: &'a RelayOptions,
    pub monitor: &'a RelayMonitor,
    source: OrderedSource,
    /// The position of the last append that has returned. A cancelled one may have passed it.
    stored: Option<SourcePosition>,
    /// The records of one append. It shrinks under a quota.
    records_max: usize,
    /// For the report that each append stores.
    pub sighting: SharedSighting,
    /// It outlives the sessions, so that a relay which often connects again still releases WAL.
    pub kept_wal: Arc<Mutex<KeptWal>>,
}

impl<'a> RelaySink<'a> {
    /// Fences the previous relay.
    pub async fn open(
        ottla: &'a Ottla,
        options: &'a RelayOptions,
        monitor: &'a RelayMonitor,
    ) -> OutboxResult<Self> {
        let source = patiently(async || ottla.open_source(&options.name).await).await?;
        let memo = RelayMemo::decode(source.note());
        let sighting = DatabaseSighting { memo, ..DatabaseSighting::default() };
        Ok(Self {
            monitor,
            ottla,
            options,
            stored: source.position().cloned(),
            source,
            records_max: usize::MAX,
            sighting: Arc::new(watch::Sender::new(sighting)),
            kept_wal: Arc::new(Mutex::new(KeptWal::new(options.kept_wal_time))),
        })
    }

    pub fn position(&self) -> OutboxResult<Option<RelayPosition>> {
        read_position(self.stored.as_ref(), self.options)
    }

    pub fn mark(&self) -> OutboxResult<CommitMark> {
        Ok(self.position()?.map(|position| position.mark).unwrap_or_default())
    }

    /// Learns the outcome of an append that the last session has cancelled. Fails if another relay has taken over.
    pub async fn resume(&mut self) -> OutboxResult<()> {
        self.source.keep_stored_note();
        self.stored = patiently(async || self.source.append(&[]).await).await?.position;
        Ok(())
    }

    /// Stores the error that has ended a session.
    pub async fn report_failure(&mut self, error: &OutboxError) -> OutboxResult<()> {
        self.sighting.send_modify(|sighting| {
            sighting.wal_end = None;
            sighting.failure = Some(error.to_string());
        });
        self.resume().await?;
        self.report().await
    }

    /// Stores a report. Fails if another relay has taken over, or the position is not the known one.
    pub async fn report(&mut self) -> OutboxResult<()> {
        Ok(self.try_append(&[]).await?)
    }

    /// Moves the position without a record.
    pub async fn advance(&mut self, position: &RelayPosition) -> OutboxResult<()> {
        let position = position.encode();
        let report = self.prepare_report(Some(&position), &[]);
        patiently(async || self.source.advance(position.clone()).await).await?;
        self.stored = Some(position);
        self.monitor.note_report(report);
        Ok(())
    }

    /// Appends records in their order, with a dead letter in the place of each that is refused.
    ///
    /// # Errors
    /// Also for a refused record without a dead-letter topic. All records before it are then stored.
    pub async fn append(&mut self, records: Vec<SourceRecord>) -> OutboxResult<()> {
        // A refusal aborts all records of an attempt. The next ends behind the last known refusal, which bounds the waste.
        let mut window = records.len();
        let mut unsent = UnsentRows::new(self.options, records);
        while !unsent.is_empty() {
            let attempt = unsent.first(window.min(self.records_max));
            let count = attempt.len();
            let begin = Instant::now();
            let Err(error) = self.try_append(attempt).await else {
                if count >= self.records_max && begin.elapsed() < UNTHROTTLED_APPEND_MAX {
                    self.records_max *= 2;
                }
                unsent.remove_first(count);
                window = 2 * count;
                continue;
            };
            match error.refused_record().filter(|index| *index < count) {
                Some(index) => {
                    let reasons = self.reasons(&error, index, &attempt[index].topic).await;
                    window = unsent.refuse(&error, index, reasons);
                }
                None if error.exceeds_quota() && count > unsent.first(1).len() => {
                    self.records_max = count.min(self.records_max).div_ceil(QUOTA_DIVISOR);
                    tracing::warn!(rows = self.records_max, "a quota asks for smaller appends");
                }
                None if error.exceeds_quota() && count > 1 => {
                    Box::pin(self.append_parts(attempt)).await?;
                    unsent.remove_first(count);
                }
                None => return Err(error.into()),
            }
        }
        unsent.finish()
    }

    /// Stores the parts of one dead letter in an append each. After an interruption, all of them are stored again.
    async fn append_parts(&mut self, parts: &[SourceRecord]) -> OutboxResult<()> {
        tracing::warn!(parts = parts.len(), "a quota asks for one part of a dead letter at a time");
        for part in parts {
            let mut part = part.clone();
            if !ends_row(&part.position) {
                part.position =
                    step_behind(self.stored.as_ref().expect("a position precedes all rows"));
            }
            self.try_append(&[part]).await?;
        }
        Ok(())
    }

    /// All known refusals of the last append, whose error names the record `index` of `topic`.
    async fn reasons(
        &mut self,
        error: &ottla_library::Error,
        index: usize,
        topic: &str,
    ) -> RefusalReasons {
        let mut reasons = self.source.take_refusals();
        let reason = reasons.entry(index).or_insert_with(|| error.to_string());
        if error.kind() == ErrorKind::Denied {
            // Kafka's protocol has one error for the lack of CREATE and of WRITE.
            let found = self.ottla.offsets(topic).await;
            *reason = match found.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                true => format!("topic {topic} does not exist, and this user may not create it"),
                false => format!("{reason}; the user needs WRITE on it"),
            };
        }
        reasons
    }

    fn prepare_report(
        &mut self,
        position: Option<&SourcePosition>,
        records: &[SourceRecord],
    ) -> WorkerReport {
        let sighting = self.sighting.borrow().clone();
        let position = position.or(self.stored.as_ref());
        prepare_report(&mut self.source, self.options, &sighting, position, records)
    }

    async fn try_append(&mut self, records: &[SourceRecord]) -> ottla_library::Result<()> {
        let report = self.prepare_report(records.last().map(|last| &last.position), records);
        patiently(async || self.source.append_if(self.stored.as_ref(), records).await).await?;
        self.monitor.note_report(report);
        if let Some(last) = records.last() {
            self.stored = Some(last.position.clone());
        }
        Ok(())
    }
}

/// Waits until a restore of Ottla would keep the rows up to `mark`, which have been appended.
pub(crate) async fn until_archived(
    ottla: &Ottla,
    options: &RelayOptions,
    mark: CommitMark,
) -> OutboxResult<()> {
    let archived = patiently(async || ottla.archived_source_position(&options.name).await).await?;
    if read_position(archived.as_ref(), options)?.is_some_and(|archived| archived.mark >= mark) {
        return Ok(());
    }
    let message = format!("the position of source {} has moved back", options.name);
    Err(OutboxError::new(OutboxErrorKind::Stale, message))
}

/// Repeats a call for as long as the cluster does not answer.
pub(crate) async fn patiently<T>(
    mut call: impl AsyncFnMut() -> ottla_library::Result<T>,
) -> ottla_library::Result<T> {
    loop {
        let begin = Instant::now();
        let mut running = pin!(call());
        let outcome = loop {
            match timeout(WAIT_NOTICE_INTERVAL, &mut running).await {
                Ok(outcome) => break outcome,
                Err(_) => tracing::warn!("waiting for Ottla for {} s", begin.elapsed().as_secs()),
            }
        };
        match outcome {
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                tracing::warn!("waiting for Ottla: {error}");
                delay(RETRY_PAUSE_MAX).await;
            }
            outcome => return outcome,
        }
    }
}
