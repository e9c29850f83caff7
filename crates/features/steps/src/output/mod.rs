//! An output: each record of a step is stored once, however often the engine repeats the step.
//!
//! A write is one transaction, which also stores the count and the digest of its step so far. A repeated step discards
//! that many records. So a crash leaves whole writes, and the repetition appends the rest. A step without writes costs
//! nothing, and no transaction is open between two writes.
//!
//! After a failed or cancelled write the output has no producer. The next one reads the documents, which are the only truth.

mod written;

use std::fmt;
use std::time::Duration;

use ottla_library::owned::{self, OwnedOutcome, ProgressUnit};
use ottla_library::ranges::{self, RangeFetcher, RangeTopic};
use ottla_library::{Error, ErrorKind, Ottla, Producer, ProducerOptions, Record, Result};
use tokio::time::Instant;

use self::written::{OFFERED_KEY, WrittenSteps};
use crate::config::StepOutputConfig;
use crate::documents::{StepDocument, TOPICS_KEY, step_key};
use crate::limits::{ATTEMPTS_MAX, STEPS_MAX, THROTTLE_BLAME_FACTOR};
use crate::store::{ALIAS_LOST, EndpointName, EndpointStore};
use crate::tally::RecordTally;

/// A sign that the engine is not deterministic. It is also logged. The stored records stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepWarning {
    /// The discarded records differ from those that were written for this step before.
    Differs(u64),
    /// This step has ended with fewer records than before.
    Fewer(u64),
    /// This step has more records than before. They are dropped, because a later step is written.
    Dropped(u64),
}

impl fmt::Display for StepWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Differs(step) => write!(f, "step {step} has other records than before"),
            Self::Fewer(step) => write!(f, "step {step} has fewer records than before"),
            Self::Dropped(step) => write!(
                f,
                "step {step} has more records than before; they are dropped, because a later \
                 step is written"
            ),
        }
    }
}

/// The result of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepReceipt {
    /// The records that it has stored, which are its last ones.
    pub appended: usize,
    /// The others.
    pub discarded: usize,
    /// Its warnings.
    pub warnings: Vec<StepWarning>,
}

/// The step that the engine is writing, with its records since the last `start_step`.
#[derive(Clone, Copy, Debug)]
struct CurrentStep {
    step: u64,
    tally: RecordTally,
    /// It has ended with fewer records than before. The flag outlasts the stored count, which an expiry removes.
    has_ended_short: bool,
}

/// The course of a write that has failed.
#[derive(Clone, Copy)]
struct WritePace {
    elapsed: Duration,
    throttled: Duration,
    /// Whether it has reached its commit.
    is_sent: bool,
}

/// Writes numbered steps to a topic. Its readers need `read_committed`. Any operation may be cancelled and repeated.
pub struct StepOutput {
    store: EndpointStore,
    written: WrittenSteps,
    current: Option<CurrentStep>,
    producer: Option<Producer>,
    options: ProducerOptions,
    transaction_timeout: Duration,
    topic: RangeTopic,
    fetcher: RangeFetcher,
    changes: Vec<String>,
    ottla: Ottla,
}

impl StepOutput {
    pub(crate) async fn open(
        ottla: &Ottla,
        endpoint: EndpointName,
        config: StepOutputConfig,
    ) -> Result<Self> {
        let options = ProducerOptions::transactional(&*endpoint.name)
            .compression(config.codec)
            .transaction_timeout(config.transaction_timeout);
        let mut store = EndpointStore::new(ottla, endpoint.clone());
        let mut fetcher = RangeFetcher::new(ottla, &config.topic);
        let mut producer = None;
        for _ in 0..ATTEMPTS_MAX {
            let documents = store.read_any().await?;
            let topic = fetcher.topic(&config.topic, documents.is_none()).await?;
            let mut written = WrittenSteps::default();
            let mut changes = Vec::new();
            if let Some(documents) = &documents {
                written = WrittenSteps::decode(&endpoint, documents)?;
                changes = compare(&endpoint, &endpoint.decode(documents, TOPICS_KEY)?, &topic)?;
            }
            if producer.is_none() {
                // It aborts the predecessor's write. One that has committed meanwhile causes a conflict.
                producer = Some(ottla.producer_with(options.clone()).await?);
            }
            let change = store.change_with_head(written.first..written.first);
            store.report.unit = ProgressUnit::Steps;
            let change = store.reporting(change.put(TOPICS_KEY, topic.encode()), written.end());
            if store.apply(&change).await? {
                changes.iter().for_each(|change| tracing::info!("{endpoint}: {change}"));
                return Ok(Self {
                    store,
                    written,
                    current: None,
                    producer,
                    options,
                    transaction_timeout: config.transaction_timeout,
                    topic,
                    fetcher,
                    changes,
                    ottla: ottla.clone(),
                });
            }
        }
        Err(endpoint.contended())
    }

    /// Begins a step, or begins it again. Returns a warning if the step before has ended with fewer records than it had.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when the step has expired.
    pub fn start_step(&mut self, step: u64) -> Result<Option<StepWarning>> {
        self.store.endpoint.check_number(step)?;
        self.check_unexpired(step)?;
        self.note_end_before(step);
        let begun = CurrentStep { step, tally: RecordTally::default(), has_ended_short: false };
        let ended = self.current.replace(begun);
        let short = ended.filter(|ended| ended.step < step && ended.has_ended_short);
        Ok(short.map(|ended| StepWarning::Fewer(ended.step)))
    }

    /// Writes the next records of the step, all or none. Readers see them when it returns.
    ///
    /// As many records as the step has had before are discarded. More are appended, unless a later step is written.
    ///
    /// # Errors
    /// The write then does not count. After [`ErrorKind::Unavailable`] it may be stored: repeat it, or the whole step.
    /// [`Error::refused_record`] has the index of a record that cannot be produced.
    pub async fn write(
        &mut self,
        records: impl IntoIterator<Item = Record>,
    ) -> Result<StepReceipt> {
        let records: Vec<Record> = records.into_iter().collect();
        Box::pin(self.write_all(&records)).await
    }

    /// Waits until a restore keeps all writes. An engine calls it before a checkpoint.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] when a restore has already undone some.
    pub async fn flush(&mut self) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let store = &mut self.store;
            if store.client.await_archive(&store.endpoint.name, store.version).await? {
                return Ok(());
            }
            self.reload().await?;
        }
        Err(self.store.endpoint.contended())
    }

    /// Forgets the positions of the steps before this one. They cannot be started again.
    ///
    /// If the present step is among them and has fewer records than before, that is logged now, and the next
    /// [`start_step`](Self::start_step) returns the warning.
    ///
    /// # Errors
    /// When the output is fenced.
    pub async fn expire_step(&mut self, step: u64) -> Result<()> {
        self.store.endpoint.check_number(step)?;
        self.note_end_before(step);
        for _ in 0..ATTEMPTS_MAX {
            if step <= self.written.first {
                return Ok(());
            }
            let expired = self.written.tallies.range(..step).map(|(step, _)| step_key(*step));
            let change = self.store.change_with_head(step..step);
            let change = expired.fold(change, |change, key| change.remove(&key));
            if self.store.apply(&change).await? {
                let tallies = self.written.tallies.split_off(&step);
                let offered = self.written.offered.split_off(&step);
                self.written = WrittenSteps { first: step, tallies, offered };
                return Ok(());
            }
            self.reload().await?;
        }
        Err(self.store.endpoint.contended())
    }

    /// The differences that the opening has found, each with the reason why it is compatible.
    pub fn changes(&self) -> &[String] {
        &self.changes
    }

    /// Compares the present step with its stored count, if it precedes `next` and so has ended.
    fn note_end_before(&mut self, next: u64) {
        let Some(current) = &mut self.current else { return };
        let is_short = current.tally.count < self.written.tally(current.step).count;
        if current.step < next && is_short && !current.has_ended_short {
            current.has_ended_short = true;
            let warning = StepWarning::Fewer(current.step);
            self.log(&[warning]);
        }
    }

    async fn write_all(&mut self, records: &[Record]) -> Result<StepReceipt> {
        let unstarted = || self.store.endpoint.invalid("call `start_step` before the first write");
        let before = self.current.ok_or_else(unstarted)?;
        let mut failure = self.store.endpoint.contended();
        for _ in 0..ATTEMPTS_MAX {
            let mut current = CurrentStep { has_ended_short: false, ..before };
            self.check_unexpired(current.step)?;
            let receipt = self.written.judge(&mut current, records);
            if receipt.appended > 0 {
                self.check_room(current.step)?;
                // A producer would create a deleted topic again.
                let found = self.fetcher.topic(&self.topic.name, false).await;
                self.check_topic(found)?;
                let Some(producer) = self.producer.take() else {
                    self.restart_producer().await?;
                    continue;
                };
                match self.append(producer, current, records, receipt.discarded).await {
                    Ok(true) => {}
                    Ok(false) => continue,
                    // The producer may only have expired. The documents tell.
                    Err(error) if RENEWABLE.contains(&error.kind()) => {
                        failure = error;
                        continue;
                    }
                    Err(error) => return Err(self.store.endpoint.with_remedy(error)),
                }
            }
            if receipt.warnings.contains(&StepWarning::Dropped(current.step)) {
                self.report_dropped(current).await;
            }
            self.current = Some(current);
            self.log(&receipt.warnings);
            return Ok(receipt);
        }
        Err(failure)
    }

    /// Stores the count of dropped records. If that fails, the next write stores the count.
    async fn report_dropped(&mut self, current: CurrentStep) {
        let dropped = self.written.note_dropped(current);
        if dropped == 0 {
            return;
        }
        self.store.report.lost = self.store.report.lost.saturating_add(dropped);
        let change = self.store.change().put(OFFERED_KEY, self.written.encode_offered());
        let change = self.store.reporting(change, self.written.end());
        if let Err(error) = self.store.apply(&change).await {
            tracing::debug!(%error, "cannot store the count of dropped records");
        }
    }

    /// Stores the records from `first` on with the tally of their step, and keeps the producer if that succeeds.
    /// Returns false after a conflict.
    async fn append(
        &mut self,
        mut producer: Producer,
        current: CurrentStep,
        records: &[Record],
        first: usize,
    ) -> Result<bool> {
        let change = self.store.change().put(&step_key(current.step), current.tally.encode());
        let change = self.store.reporting(change, current.step + 1);
        let began = Instant::now();
        let sent = ranges::send_from(&mut producer, &self.topic.name, records, first).await;
        let is_sent = sent.is_ok();
        // Records are sent by name, which may have passed to another topic meanwhile.
        let outcome = match sent.and_then(|topic| self.check_topic(Ok(topic))) {
            Ok(()) => owned::commit(&mut producer, &change).await,
            Err(error) => Err(error),
        };
        let pace = WritePace {
            elapsed: began.elapsed(),
            throttled: ranges::throttled(&producer),
            is_sent,
        };
        if let Some(error) = outcome.as_ref().err().and_then(|error| self.blame_quota(error, pace))
        {
            return Err(error);
        }
        match outcome {
            Ok(OwnedOutcome::Applied(version)) => {
                self.store.version = version;
                self.written.tallies.insert(current.step, current.tally);
                self.producer = Some(producer);
                Ok(true)
            }
            Err(error) if error.kind() == ErrorKind::Unavailable => Err(error),
            refused => {
                // Otherwise the topic's readers would wait for the transaction's timeout.
                drop(producer.abort().await);
                refused.map(|_| false)
            }
        }
    }

    /// Reads first, so that a fenced output leaves its successor's producer alone. Reads again behind any commit in flight.
    async fn restart_producer(&mut self) -> Result<()> {
        self.reload().await?;
        let producer = self.ottla.producer_with(self.options.clone()).await?;
        self.reload().await?;
        self.producer = Some(producer);
        Ok(())
    }

    async fn reload(&mut self) -> Result<()> {
        let documents = self.store.read_own("").await?;
        let stored = WrittenSteps::decode(&self.store.endpoint, &documents)?;
        if !stored.follow(&self.written) {
            return Err(self.store.endpoint.restored());
        }
        self.written = stored;
        self.store.version = documents.version;
        Ok(())
    }

    /// Fails unless the name still has the topic, or the alias, of the opening.
    fn check_topic(&self, found: Result<RangeTopic>) -> Result<()> {
        let RangeTopic { name, id, client_id, .. } = &self.topic;
        let message = match found {
            Ok(topic) if topic.client_id == *client_id => return Ok(()),
            Err(error) if client_id == id || error.kind() != ErrorKind::NotFound => {
                return Err(error);
            }
            Ok(topic) if client_id == id => recreated(&topic),
            _ => format!("alias {name} {ALIAS_LOST}"),
        };
        Err(self.store.endpoint.error(ErrorKind::NotFound, message))
    }

    /// The error of a write that a quota has held up, since a repetition would fail as well.
    fn blame_quota(&self, error: &Error, pace: WritePace) -> Option<Error> {
        let WritePace { elapsed, throttled, is_sent } = pace;
        let is_unanswered = error.kind() == ErrorKind::Unavailable;
        let has_expired = elapsed >= self.transaction_timeout;
        let is_late = is_unanswered || (has_expired && RENEWABLE.contains(&error.kind()));
        if !is_late || throttled * THROTTLE_BLAME_FACTOR <= elapsed {
            return None;
        }
        let cause = format!(
            "a quota such as producer_byte_rate has held the write up for {} s, and its transaction \
             timeout is {} s",
            elapsed.as_secs(),
            self.transaction_timeout.as_secs_f64()
        );
        let remedy = "divide the step into smaller writes, or raise the quota or the timeouts";
        let endpoint = &self.store.endpoint;
        Some(match has_expired && !(is_sent && is_unanswered) {
            true => endpoint.invalid(format_args!("{cause}; nothing is stored: {remedy}")),
            false => endpoint.error(error.kind(), format_args!("{error}; {cause}: {remedy}")),
        })
    }

    fn check_unexpired(&self, step: u64) -> Result<()> {
        match step < self.written.first {
            true => Err(self.store.endpoint.expired(step, self.written.first)),
            false => Ok(()),
        }
    }

    fn check_room(&self, step: u64) -> Result<()> {
        if self.written.tallies.len() < STEPS_MAX || self.written.tallies.contains_key(&step) {
            return Ok(());
        }
        Err(self.store.endpoint.invalid(format_args!(
            "it has {STEPS_MAX} unexpired steps, which is the bound: make a checkpoint, and call \
             `expire_step`"
        )))
    }

    fn log(&self, warnings: &[StepWarning]) {
        warnings.iter().for_each(|warning| tracing::warn!("{}: {warning}", self.store.endpoint));
    }
}

impl fmt::Debug for StepOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StepOutput").field(&self.store.endpoint.name).finish()
    }
}

/// The errors of a transaction that a new producer may not meet.
const RENEWABLE: [ErrorKind; 3] = [ErrorKind::Fenced, ErrorKind::Abort, ErrorKind::Other];

fn recreated(topic: &RangeTopic) -> String {
    format!(
        "topic {} was deleted and created again, or is an alias of another topic now, so it lacks \
         the written steps; name the earlier topic, or delete the output to begin anew",
        topic.name
    )
}

/// The compatible differences between the stored topic and that of the config.
fn compare(
    endpoint: &EndpointName,
    stored: &RangeTopic,
    topic: &RangeTopic,
) -> Result<Vec<String>> {
    let RangeTopic { name, partitions, .. } = topic;
    if stored.id != topic.id && stored.name == *name {
        return Err(endpoint.incompatible(recreated(topic)));
    }
    if stored.id != topic.id {
        return Err(endpoint.incompatible(format_args!(
            "they are in topic {}, and not in {name}; give the output another name",
            stored.name
        )));
    }
    let mut changes = Vec::new();
    if stored.name != *name {
        changes.push(format!("topic {} is now named {name}: it is the same topic", stored.name));
    }
    if stored.partitions != *partitions {
        changes.push(format!(
            "topic {name} has {partitions} partitions instead of {}: steps are counted across \
             partitions, but a key may move to another one",
            stored.partitions
        ));
    }
    Ok(changes)
}
