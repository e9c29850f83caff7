//! The content of a batch of dead letters.
//!
//! Letters share an uncompressed batch within the `max.message.bytes` of their topic. One that does not fit there is
//! alone in a compressed batch. That may exceed the limit if its record came in a batch within it: a letter has more
//! headers, and its producer may have compressed better.

use std::ops::Range;

use ottla_format::state::{DeadCause, DeliveryRange, DeliveryState};
use ottla_model::Offset;
use ottla_wire::batch::builder::BatchBuilder;
use ottla_wire::batch::{Compression, parse_head};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};

use crate::share::limits::{
    LETTER_COMPRESSION_LEVEL, LETTER_GROWTH_MAX, LETTER_HEADERS_MAX, LETTER_ORIGIN_BYTES_MAX,
    LETTER_SOURCE_BYTES_MAX, LETTERS_BYTES, LETTERS_MAX,
};

/// The values of the headers that all letters of a batch share.
#[derive(Debug)]
pub(super) struct LetterOrigin {
    pub topic: String,
    pub partition: String,
    pub group: String,
}

/// The reason why a letter that should be a copy lacks something.
#[derive(Clone, Copy, Debug)]
pub(super) enum Omission {
    Deleted,
    TooLarge,
    /// It lacks only the headers beyond [`LETTER_HEADERS_MAX`].
    Headers,
}

impl Omission {
    fn name(self) -> &'static str {
        match self {
            Self::Deleted => "deleted",
            Self::TooLarge => "too-large",
            Self::Headers => "too-many-headers",
        }
    }
}

/// The batch in which a record is stored.
#[derive(Clone, Copy)]
struct SourceBatch {
    bytes: usize,
    codec: Compression,
}

/// The letters of one batch, while it is built.
pub(super) struct LetterBatch {
    origin: LetterOrigin,
    /// The records without a letter, the first one last.
    left: Vec<DeliveryRange>,
    /// The limit of the dead-letter topic.
    bytes_max: usize,
    is_full: bool,
    pub builder: BatchBuilder,
    pub offsets: Vec<Range<Offset>>,
    pub count: usize,
}

impl LetterBatch {
    pub fn new(origin: LetterOrigin, dead: &[DeliveryRange], bytes_max: usize) -> Self {
        Self {
            origin,
            left: dead.iter().rev().cloned().collect(),
            bytes_max,
            is_full: false,
            builder: BatchBuilder::default(),
            offsets: Vec::new(),
            count: 0,
        }
    }

    /// The record whose letter comes next, unless the batch is full.
    pub fn next(&self) -> Option<Offset> {
        self.left.last().filter(|_| !self.is_full).map(|range| range.offsets.start)
    }

    /// Whether every record has its letter.
    pub fn is_complete(&self) -> bool {
        self.left.is_empty()
    }

    /// Adds letters without content for the records below `end`.
    pub fn add_bare(&mut self, end: Offset, omission: Option<Omission>) {
        while self.next().is_some_and(|offset| offset < end) {
            self.push(FetchedRecord::default(), omission, None);
        }
    }

    /// Adds copies of the records below `end`, from their stored batch.
    pub fn add_copies(&mut self, end: Offset, stored: &[u8]) {
        if stored.is_empty() {
            return self.add_bare(end, Some(Omission::Deleted));
        }
        let plain = match PlainBatch::within(
            stored,
            LETTER_SOURCE_BYTES_MAX,
            &mut Scratch::default(),
        ) {
            Ok(plain) => plain,
            Err(error) => {
                tracing::warn!(origin = ?self.origin, %end, %error, "cannot copy a batch into dead letters");
                return self.add_bare(end, Some(Omission::TooLarge));
            }
        };
        let codec = parse_head(stored).and_then(|header| header.compression());
        let source = SourceBatch { bytes: stored.len(), codec: codec.unwrap_or(Compression::None) };
        let mut records = plain.records_within(LETTER_HEADERS_MAX + 1).flatten().peekable();
        while let Some(offset) = self.next().filter(|offset| *offset < end) {
            while records.next_if(|record| record.offset < offset.0).is_some() {}
            let Some(mut record) = records.next_if(|record| record.offset == offset.0) else {
                self.add_bare(offset.plus(1), Some(Omission::Deleted));
                continue;
            };
            let omission = (record.headers.len() > LETTER_HEADERS_MAX).then_some(Omission::Headers);
            record.headers.truncate(LETTER_HEADERS_MAX);
            self.push(record, omission, Some(source));
            if self.count == 0 {
                tracing::warn!(origin = ?self.origin, %offset, "a dead letter exceeds max.message.bytes; omitting its content");
                self.push(FetchedRecord::default(), Some(Omission::TooLarge), None);
            }
        }
    }

    /// Adds the next letter. If it does not fit, the batch is full.
    fn push(
        &mut self,
        content: FetchedRecord<'_>,
        omission: Option<Omission>,
        source: Option<SourceBatch>,
    ) {
        let range = self.left.last_mut().expect("the caller has found a next record");
        let at = range.offsets.start;
        let offset = at.0.to_string();
        let count = range.count.to_string();
        let message = match range.state {
            DeliveryState::Dead(DeadCause::Rejected) => "Offset rejected by client.",
            _ => "Offset delivery count exceeded the threshold.",
        };
        let headers: [(&str, &str); 6] = [
            ("__dlq.errors.topic", &self.origin.topic),
            ("__dlq.errors.partition", &self.origin.partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", &self.origin.group),
            ("__dlq.errors.delivery.count", &count),
            ("__dlq.errors.message", message),
        ];
        let omitted = omission.map(|omission| ("__dlq.errors.content.omitted", omission.name()));
        let headers = headers.into_iter().chain(omitted);
        let mut letter = content;
        // A producer must not forge an origin.
        letter.headers.retain(|(name, _)| !name.starts_with(b"__dlq.errors."));
        letter
            .headers
            .extend(headers.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))));

        let is_first = self.count == 0;
        let bytes_max = if is_first { self.bytes_max } else { self.bytes_max.min(LETTERS_BYTES) };
        self.is_full = !self.builder.push(&letter, bytes_max);
        if self.is_full {
            let source = source.filter(|_| is_first);
            let Some(alone) = source.and_then(|source| lone_letter(&letter, source, bytes_max))
            else {
                return;
            };
            self.builder = alone;
        }
        range.offsets.start = at.plus(1);
        self.left.pop_if(|range| range.offsets.is_empty());
        self.count += 1;
        self.is_full |= self.count == LETTERS_MAX;
        match self.offsets.last_mut() {
            Some(last) if last.end == at => last.end = at.plus(1),
            _ => self.offsets.push(at..at.plus(1)),
        }
    }
}

/// The batch of a letter that exceeds `bytes_max` without compression, if it may be stored.
fn lone_letter(
    letter: &FetchedRecord<'_>,
    source: SourceBatch,
    bytes_max: usize,
) -> Option<BatchBuilder> {
    let would_be_accepted = source.bytes <= bytes_max;
    let codec = match source.codec {
        Compression::None if !would_be_accepted => Compression::Gzip,
        codec => codec,
    };
    let mut plain = BatchBuilder::default();
    plain.push(letter, usize::MAX);
    let packed = plain.compressed(codec, LETTER_COMPRESSION_LEVEL).ok()?;
    let room =
        if would_be_accepted { bytes_max.saturating_mul(LETTER_GROWTH_MAX) } else { bytes_max };
    (packed.bytes() <= room.saturating_add(LETTER_ORIGIN_BYTES_MAX)).then_some(packed)
}
