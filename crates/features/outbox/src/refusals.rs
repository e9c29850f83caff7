//! The records of an append, in which dead letters replace the refused ones. It has no I/O.
//!
//! A broker names all records of a batch that lack a key or break a schema. The refusal of a topic or of a size also
//! decides the fate of other records. So one failed attempt usually finds all refusals.

use std::collections::BTreeMap;

use ottla_library::{ErrorKind, Record, SourceRecord};

use crate::error::{OutboxError, OutboxResult};
use crate::limits::DEAD_LETTER_PART_BYTES;
use crate::mapping::{dead_letter, is_dead_letter, row_name};
use crate::options::RelayOptions;
use crate::position::{ends_row, position_of_part};

/// The header of a dead letter that names the topic which has refused it.
const TOPIC_HEADER: &str = "ottla.topic";

/// The header of a part of a dead letter, such as `2/5`.
const PART_HEADER: &str = "ottla.part";

// Error codes of Kafka.
const MESSAGE_TOO_LARGE: i16 = 10;
const INVALID_TOPIC: i16 = 17;

/// The indexes of refused records, each with its reason.
pub(crate) type RefusalReasons = BTreeMap<usize, String>;

/// The records that Ottla lacks, in their order.
pub(crate) struct UnsentRows<'a> {
    options: &'a RelayOptions,
    records: Vec<SourceRecord>,
    /// The row behind them can be neither produced nor replaced.
    fault: Option<OutboxError>,
}

impl<'a> UnsentRows<'a> {
    pub fn new(options: &'a RelayOptions, records: Vec<SourceRecord>) -> Self {
        Self { options, records, fault: None }
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The first records: `count` of them, and the rest of a dead letter's parts. One append stores all parts or none.
    pub fn first(&self, count: usize) -> &[SourceRecord] {
        let last = (count.saturating_sub(1)..self.records.len())
            .find(|index| ends_row(&self.records[*index].position));
        &self.records[..last.map_or(self.records.len(), |last| last + 1)]
    }

    pub fn remove_first(&mut self, count: usize) {
        self.records.drain(..count);
    }

    /// Replaces the records that have a reason, and those that would meet the error of the record `index` too. Returns
    /// the number of records up to the last replacement.
    pub fn refuse(
        &mut self,
        error: &ottla_library::Error,
        index: usize,
        mut reasons: RefusalReasons,
    ) -> usize {
        let refused = &self.records[index];
        let reason = reasons.get(&index).cloned().unwrap_or_default();
        let is_of_topic = matches!(error.kind(), ErrorKind::Denied | ErrorKind::NotFound)
            || error.kafka_code() == Some(INVALID_TOPIC);
        let is_of_size = error.kafka_code() == Some(MESSAGE_TOO_LARGE);
        let refused_bytes = encoded_bytes(&refused.record);
        for (at, other) in self.records.iter().enumerate() {
            if other.topic == refused.topic && is_of_topic {
                reasons.entry(at).or_insert_with(|| reason.clone());
            } else if other.topic == refused.topic && is_of_size {
                let bytes = encoded_bytes(&other.record);
                if bytes >= refused_bytes {
                    let topic = &other.topic;
                    let too_large =
                        || format!("topic {topic}: {bytes} bytes exceed its max.message.bytes");
                    reasons.entry(at).or_insert_with(too_large);
                }
            }
        }
        self.replace(&reasons)
    }

    fn replace(&mut self, reasons: &RefusalReasons) -> usize {
        let mut replaced_end = 0;
        for (index, record) in std::mem::take(&mut self.records).into_iter().enumerate() {
            let Some(reason) = reasons.get(&index) else {
                self.records.push(record);
                continue;
            };
            match self.replacement(record, reason) {
                Ok(letters) => self.records.extend(letters),
                Err(fault) => {
                    while self.records.pop_if(|last| !ends_row(&last.position)).is_some() {}
                    self.fault = Some(fault);
                    return self.records.len();
                }
            }
            replaced_end = self.records.len();
        }
        replaced_end
    }

    /// The dead letter of a row, or the parts of a dead letter.
    fn replacement(&self, refused: SourceRecord, reason: &str) -> OutboxResult<Vec<SourceRecord>> {
        if !is_dead_letter(self.options, &refused) {
            let record = refused.record.with_header(TOPIC_HEADER, refused.topic.to_string());
            return Ok(vec![dead_letter(self.options, refused.position, record, reason)?]);
        }
        let parts = parts_of(&refused);
        if parts.len() > 1 {
            return Ok(parts);
        }
        Err(OutboxError::fault(format!(
            "{} cannot be produced, and its dead letter is refused too: {reason}; all earlier rows \
             are relayed. Correct topic {}, and start again",
            row_name(&refused.record),
            refused.topic
        )))
    }

    /// Fails if a row behind the records is left.
    pub fn finish(self) -> OutboxResult<()> {
        self.fault.map_or(Ok(()), Err)
    }
}

/// A dead letter with its value in pieces.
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

/// The bytes of a record's key, value and headers in a batch, with their lengths.
fn encoded_bytes(record: &Record) -> usize {
    let varint = |number: usize| (2 * number + 1).ilog2() as usize / 7 + 1;
    let field = |bytes: Option<&[u8]>| bytes.map_or(1, |bytes| varint(bytes.len()) + bytes.len());
    let headers = record.headers.iter();
    let headers = headers.map(|(name, value)| field(Some(&name[..])) + field(value.as_deref()));
    let own = field(record.key.as_deref()) + field(record.value.as_deref());
    own + varint(record.headers.len()) + headers.sum::<usize>()
}
