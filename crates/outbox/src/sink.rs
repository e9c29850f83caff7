//! The relay's side of its source: appends that outlast an outage, and dead letters.
//!
//! Each append is conditional on the last position. The same row can have two positions, its own and that of the WAL behind
//! it. So the relay skips replayed rows itself, and must know the stored position exactly.

use ottla_env::delay;
use ottla_library::{ErrorKind, OrderedSource, Ottla, SourcePosition, SourceRecord};

use crate::error::{OutboxError, OutboxErrorKind, OutboxResult};
use crate::history::read_position;
use crate::limits::{DEAD_LETTER_PART_BYTES, RETRY_PAUSE_MAX};
use crate::mapping::{ERROR_HEADER, dead_letter, row_name};
use crate::options::RelayOptions;
use crate::position::{CommitMark, RelayPosition, position_of_part};

/// The header of a dead letter that names the topic which has refused it.
const TOPIC_HEADER: &str = "ottla.topic";

/// The header of a part of a dead letter, such as `2/5`.
const PART_HEADER: &str = "ottla.part";

/// An open source.
pub(crate) struct RelaySink<'a> {
    options: &'a RelayOptions,
    source: OrderedSource,
    /// The position of the last append that has returned. A cancelled one may have passed it.
    stored: Option<SourcePosition>,
}

impl<'a> RelaySink<'a> {
    /// Fences the previous relay.
    pub async fn open(ottla: &Ottla, options: &'a RelayOptions) -> OutboxResult<Self> {
        let source = patiently(async || ottla.open_source(&options.name).await).await?;
        Ok(Self { options, stored: source.position().cloned(), source })
    }

    pub fn position(&self) -> OutboxResult<Option<RelayPosition>> {
        read_position(self.stored.as_ref(), self.options)
    }

    pub fn mark(&self) -> OutboxResult<CommitMark> {
        Ok(self.position()?.map(|position| position.mark).unwrap_or_default())
    }

    /// Learns the outcome of an append that the last session has cancelled. Fails if another relay has taken over.
    pub async fn resume(&mut self) -> OutboxResult<()> {
        self.stored = patiently(async || self.source.append(&[]).await).await?.position;
        Ok(())
    }

    /// Fails if another relay has taken over, or the position is not the known one.
    pub async fn check_owner(&mut self) -> OutboxResult<()> {
        Ok(self.try_append(&[]).await?)
    }

    /// Moves the position without a record.
    pub async fn advance(&mut self, position: &RelayPosition) -> OutboxResult<()> {
        let position = position.encode();
        patiently(async || self.source.advance(position.clone()).await).await?;
        self.stored = Some(position);
        Ok(())
    }

    /// Appends records in their order, with a dead letter in the place of each that is refused.
    ///
    /// # Errors
    /// Also for a refused record without a dead-letter topic. All records before it are then stored.
    pub async fn append(&mut self, mut records: &[SourceRecord]) -> OutboxResult<()> {
        // A refusal aborts all records of an attempt. Short attempts after it keep many refusals cheap.
        let mut window = records.len();
        while !records.is_empty() {
            let (attempt, rest) = records.split_at(window.min(records.len()));
            let Err(error) = self.try_append(attempt).await else {
                records = rest;
                window = 2 * attempt.len();
                continue;
            };
            match error.refused_record().filter(|index| *index < attempt.len()) {
                Some(0) => {
                    self.append_dead_letter(&records[0], &error).await?;
                    records = &records[1..];
                    window = 1;
                }
                Some(index) => window = index,
                None => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn append_dead_letter(
        &mut self,
        refused: &SourceRecord,
        reason: &ottla_library::Error,
    ) -> OutboxResult<()> {
        let is_dead_letter = self.options.dead_letter_topic.as_deref() == Some(&*refused.topic)
            && refused.record.headers.last().is_some_and(|(name, _)| name == ERROR_HEADER);
        let letter = match is_dead_letter {
            true => refused.clone(),
            false => {
                let record =
                    refused.record.clone().with_header(TOPIC_HEADER, refused.topic.to_string());
                dead_letter(self.options, refused.position.clone(), record, &reason.to_string())?
            }
        };
        let mut outcome = self.try_append(std::slice::from_ref(&letter)).await;
        let parts = parts_of(&letter);
        if parts.len() > 1 && outcome.as_ref().is_err_and(|error| error.refused_record().is_some())
        {
            outcome = self.try_append(&parts).await;
        }
        outcome.map_err(|error| match error.refused_record() {
            Some(_) => OutboxError::fault(format!(
                "{} cannot be produced, and its dead letter is refused too: {error}; all earlier rows \
                 are relayed. Correct topic {}, and start again",
                row_name(&letter.record),
                letter.topic
            )),
            None => error.into(),
        })
    }

    async fn try_append(&mut self, records: &[SourceRecord]) -> ottla_library::Result<()> {
        patiently(async || self.source.append_if(self.stored.as_ref(), records).await).await?;
        if let Some(last) = records.last() {
            self.stored = Some(last.position.clone());
        }
        Ok(())
    }
}

/// A dead letter with its value in pieces. One append stores all of them or none.
fn parts_of(letter: &SourceRecord) -> Vec<SourceRecord> {
    let value = letter.record.value.clone().unwrap_or_default();
    let count = value.len().div_ceil(DEAD_LETTER_PART_BYTES);
    let part = |(index, piece): (usize, &[u8])| {
        let mut record =
            letter.record.clone().with_header(PART_HEADER, format!("{}/{count}", index + 1));
        record.value = Some(value.slice_ref(piece));
        // Without a key, the parts could reach several partitions.
        record.partition = record.key.is_none().then_some(0);
        let position = match index + 1 == count {
            true => letter.position.clone(),
            false => position_of_part(&letter.position, index as u16),
        };
        SourceRecord::new(position, letter.topic.clone(), record)
    };
    value.chunks(DEAD_LETTER_PART_BYTES).enumerate().map(part).collect()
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
        match call().await {
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                tracing::warn!("waiting for Ottla: {error}");
                delay(RETRY_PAUSE_MAX).await;
            }
            outcome => return outcome,
        }
    }
}
