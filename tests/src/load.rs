//! Producers that continue through kills and keep a history of every attempt.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProducerId};
use ottla_env::{Random, delay};
use tokio::task::JoinHandle;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};

use crate::history::{Attempt, AttemptOutcome, ProducerKind};
use crate::payload;
use crate::progress::{Progress, StopOnDrop};
use crate::raw::{RawClient, next_broker, version};
use crate::topic::{self, ProducerSequence};
use crate::wait::{SOON, Wait};

/// Back-off before the next attempt on a server that does not respond.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// After [`Load::stop`], producers that retry have this long to be acknowledged.
pub const FINISH_WITHIN: Duration = SOON;
/// Kafka's DUPLICATE_SEQUENCE_NUMBER: stored before.
const STORED_BEFORE: i16 = 46;
/// REQUEST_TIMED_OUT, NOT_CONTROLLER: there is no producer id at present.
const NO_IDENTITY_YET: [i16; 2] = [7, 41];
/// INVALID_PRODUCER_EPOCH, UNKNOWN_PRODUCER_ID: a resend cannot help.
const FATAL: [i16; 2] = [47, 59];
/// The default of [`LoadOptions::attempts_max`]: a minute of refusals, at least.
pub const ATTEMPTS_MAX: u32 = (SOON.as_millis() / RETRY_PAUSE.as_millis()) as u32;
/// Records of a batch, at most.
const RECORDS_MAX: u64 = 12;
/// The timestamp of every record.
const TIMESTAMP: i64 = 1_700_000_000_000;

/// Options of the producers.
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// Pause between two batches of a producer.
    pub pace: Duration,
    /// Bytes that pad a value, at most.
    pub padding_max: u64,
    /// Time for a connection or a response; after it the server counts as gone.
    pub response_timeout: Duration,
    /// After [`Load::stop`], producers that retry have this long to be acknowledged.
    pub finish_within: Duration,
    /// Attempts of a batch, at most; more mean that it is stuck.
    pub attempts_max: u32,
}

impl Default for LoadOptions {
    /// Producers without pauses.
    fn default() -> Self {
        Self {
            pace: Duration::ZERO,
            padding_max: 600,
            response_timeout: SOON,
            finish_within: FINISH_WITHIN,
            attempts_max: ATTEMPTS_MAX,
        }
    }
}

impl LoadOptions {
    /// Small batches with short pauses. Six such producers stay within a broker's inline budget.
    pub fn small() -> Self {
        Self { pace: Duration::from_millis(5), padding_max: 60, ..Self::default() }
    }

    /// About a third of the batches are too large to go inline, unless their producer waits.
    pub fn mixed() -> Self {
        Self { pace: Duration::from_millis(30), padding_max: 12_000, ..Self::default() }
    }
}

/// Running producers. They send no new batch after this is dropped.
#[derive(Debug)]
pub struct Load {
    stop: StopOnDrop,
    tasks: Vec<JoinHandle<Result<Vec<Attempt>>>>,
    /// The acknowledged batches of each producer.
    acknowledged: Vec<Progress>,
    options: LoadOptions,
}

impl Load {
    /// One producer per kind in the list; producer n writes to partition n of the topic.
    pub fn start(bootstrap: &str, topic: &str, kinds: &[ProducerKind], seed: u64) -> Self {
        Self::start_with(bootstrap, topic, kinds, seed, LoadOptions::default())
    }

    /// The same with options.
    pub fn start_with(
        bootstrap: &str,
        topic: &str,
        kinds: &[ProducerKind],
        seed: u64,
        options: LoadOptions,
    ) -> Self {
        let stop = StopOnDrop::default();
        let acknowledged: Vec<Progress> = kinds.iter().map(|_| Progress::default()).collect();
        let tasks = kinds
            .iter()
            .enumerate()
            .map(|(number, &kind)| {
                let producer = Producer {
                    bootstrap: bootstrap.to_owned(),
                    topic: topic.to_owned(),
                    number: number as u32,
                    kind,
                    options,
                    random: Random::seeded(seed.wrapping_add(number as u64)),
                    stop: stop.flag(),
                    acknowledged: acknowledged[number].clone(),
                    identity: None,
                    next_batch: 0,
                    next_sequence: 0,
                    window: VecDeque::new(),
                    history: Vec::new(),
                };
                tokio::spawn(producer.run())
            })
            .collect();
        Self { stop, tasks, acknowledged, options }
    }

    /// The acknowledged batches of each producer.
    pub fn progress(&self) -> &[Progress] {
        &self.acknowledged
    }

    /// Waits until each producer has this many more acknowledged batches. [`Load::stop`] reports a producer that failed.
    pub async fn until_acknowledged(&self, batches: u64) -> Result<()> {
        let counts = || self.acknowledged.iter().map(Progress::count);
        let before: Vec<u64> = counts().collect();
        let wait = Wait::new("acknowledged batches of each producer", 2 * SOON);
        while counts().zip(&before).any(|(now, before)| now < before + batches)
            && !self.tasks.iter().any(JoinHandle::is_finished)
        {
            wait.pause().await?;
        }
        Ok(())
    }

    /// Waits until the producers have finished; returns their attempts.
    pub async fn stop(self) -> Result<Vec<Attempt>> {
        drop(self.stop);
        let mut history = Vec::new();
        for task in self.tasks {
            let attempts =
                timeout(self.options.finish_within, task).await.context("a producer hangs")??;
            history.extend(attempts?);
        }
        Ok(history)
    }
}

/// A batch without an outcome.
#[derive(Debug)]
struct Pending {
    number: u64,
    sequence: i32,
    attempt: u32,
    values: Vec<String>,
}

struct Producer {
    bootstrap: String,
    topic: String,
    number: u32,
    kind: ProducerKind,
    options: LoadOptions,
    random: Random,
    stop: Arc<AtomicBool>,
    acknowledged: Progress,
    identity: Option<(i64, i16)>,
    next_batch: u64,
    next_sequence: i32,
    /// Pending batches in send order. All of them are in flight on a connection, except while the
    /// window is being filled.
    window: VecDeque<Pending>,
    history: Vec<Attempt>,
}

impl Producer {
    async fn run(mut self) -> Result<Vec<Attempt>> {
        loop {
            let mut client = self.connect().await?;
            // After any end of the connection, the batches in the window have no response.
            if let Ok(()) = self.use_connection(&mut client).await? {
                return Ok(self.history);
            }
            self.record_unanswered();
            next_broker(&mut self.bootstrap);
            delay(RETRY_PAUSE).await;
        }
    }

    async fn connect(&self) -> Result<RawClient> {
        let begin = Instant::now();
        loop {
            match RawClient::connect(&self.bootstrap).await {
                Ok(client) => {
                    return Ok(client.with_response_timeout(self.options.response_timeout));
                }
                Err(error) if begin.elapsed() > self.options.response_timeout => return Err(error),
                Err(_) => delay(RETRY_PAUSE).await,
            }
        }
    }

    /// Produces until `stop` is set (`Ok(Ok)`) or until the connection breaks (`Ok(Err)`).
    async fn use_connection(&mut self, client: &mut RawClient) -> Result<Result<()>> {
        if self.kind == ProducerKind::Idempotent && self.identity.is_none() {
            let response = match client.call(version::INIT_PRODUCER_ID, &identity_request()).await {
                Ok(response) => response,
                Err(error) => return Ok(Err(error)),
            };
            let code = response.error_code;
            if NO_IDENTITY_YET.contains(&code) {
                return Ok(Err(anyhow!("InitProducerId: error {code}")));
            }
            ensure!(code == 0, "InitProducerId: error {code}");
            self.identity = Some((response.producer_id.0, response.producer_epoch));
        }
        let mut in_flight = 0;
        let mut refused = false;
        loop {
            // After a refusal nothing is sent until everything in flight has a response. The
            // remaining batches are then sent again, in order, to another broker if there is one.
            if refused && in_flight == 0 && self.bootstrap.contains(',') {
                return Ok(Err(anyhow!("refused")));
            }
            refused &= in_flight > 0;
            if !refused {
                if self.options.pace > Duration::ZERO && !self.stop.load(Ordering::SeqCst) {
                    delay(self.random.jitter(self.options.pace)).await;
                }
                self.fill();
                while in_flight < self.window.len() {
                    let request = self.request(in_flight)?;
                    in_flight += 1;
                    if let Err(error) = client.send(version::PRODUCE, &request).await {
                        return Ok(Err(error));
                    }
                }
            }
            if in_flight == 0 {
                return Ok(Ok(()));
            }
            let response = match client.receive::<ProduceRequest>().await {
                Ok(response) => response,
                // The connection is open, but no response arrives.
                Err(error) if error.is::<Elapsed>() => {
                    let batch = self.window[self.window.len() - in_flight].number;
                    let what = format!("producer {} ({:?}), batch {batch}", self.number, self.kind);
                    return Err(error.context(what));
                }
                Err(error) => return Ok(Err(error)),
            };
            let response = response
                .responses
                .first()
                .and_then(|topic| topic.partition_responses.first())
                .context("a produce response without a partition")?;
            // Batches refused since the last pause stay at the front.
            let position = self.window.len() - in_flight;
            in_flight -= 1;
            refused |=
                self.handle_response(position, response.error_code, response.base_offset).await?;
        }
    }

    /// Records the response to a batch of the window. Returns whether the batch has to be sent
    /// again.
    async fn handle_response(
        &mut self,
        position: usize,
        code: i16,
        base_offset: i64,
    ) -> Result<bool> {
        let outcome = match code {
            0 => AttemptOutcome::Acknowledged(base_offset),
            STORED_BEFORE if self.kind == ProducerKind::Idempotent => {
                AttemptOutcome::Acknowledged(-1)
            }
            code if FATAL.contains(&code) => bail!("producer {}: error {code}", self.number),
            code => AttemptOutcome::Refused(code),
        };
        self.record(position, outcome);
        if let AttemptOutcome::Acknowledged(_) = outcome {
            self.acknowledged.note();
            self.window.remove(position);
            return Ok(false);
        }
        self.acknowledged.note_error(format!("error {code}"));
        if self.kind == ProducerKind::Once {
            self.window.remove(position);
            delay(RETRY_PAUSE).await;
            return Ok(false);
        }
        self.prepare_retry(position);
        let Pending { number, attempt, sequence, .. } = self.window[position];
        ensure!(
            attempt < self.options.attempts_max,
            "producer {} ({:?}): batch {number} (sequence {sequence}): {outcome:?} again",
            self.number,
            self.kind
        );
        delay(RETRY_PAUSE).await;
        Ok(true)
    }

    fn fill(&mut self) {
        let size = if self.kind == ProducerKind::Retrying { 1 } else { 5 };
        while self.window.len() < size && !self.stop.load(Ordering::SeqCst) {
            let count = 1 + self.random.below(RECORDS_MAX);
            let pending = Pending {
                number: self.next_batch,
                sequence: self.next_sequence,
                attempt: 0,
                values: self.values(self.next_batch, 0, count),
            };
            self.next_batch += 1;
            self.next_sequence += count as i32;
            self.window.push_back(pending);
        }
    }

    fn values(&self, batch: u64, attempt: u32, count: u64) -> Vec<String> {
        (0..count)
            .map(|index| {
                let id = format!("{}/{}/{batch}/{attempt}/{index}", self.topic, self.number);
                payload::value(&id, self.random.below(self.options.padding_max) as usize)
            })
            .collect()
    }

    fn request(&self, position: usize) -> Result<ProduceRequest> {
        let pending = &self.window[position];
        let from = self.identity.map(|(producer_id, epoch)| ProducerSequence {
            producer_id,
            epoch,
            sequence: pending.sequence,
        });
        let batch = topic::batch(&pending.values, TIMESTAMP, from)?;
        Ok(topic::produce_request(&self.topic, self.number as i32, batch))
    }

    fn record(&mut self, position: usize, outcome: AttemptOutcome) {
        let pending = &self.window[position];
        self.history.push(Attempt {
            producer: self.number,
            kind: self.kind,
            partition: self.number as i32,
            batch: pending.number,
            values: pending.values.iter().map(|value| payload::id(value).to_owned()).collect(),
            outcome,
        });
    }

    /// Prepares the batch for its next attempt. Every attempt of a retrying producer has new
    /// values.
    fn prepare_retry(&mut self, position: usize) {
        self.window[position].attempt += 1;
        if self.kind == ProducerKind::Retrying {
            let Pending { number, attempt, ref values, .. } = self.window[position];
            let values = self.values(number, attempt, values.len() as u64);
            self.window[position].values = values;
        }
    }

    /// Records the batches that were in flight on a broken connection.
    fn record_unanswered(&mut self) {
        for position in 0..self.window.len() {
            self.record(position, AttemptOutcome::Unknown);
            self.prepare_retry(position);
        }
        if self.kind == ProducerKind::Once {
            self.window.clear();
        }
    }
}

/// Asks for a fresh producer id.
fn identity_request() -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1)
        .with_transaction_timeout_ms(60_000)
}
