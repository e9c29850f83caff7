//! The verified batches of an input, with final headers.

use bytes::Bytes;
use ottla_control_api::PlannedExtent;
use ottla_format::object::{BATCH_CRC_FROM, TimeIndex};
use ottla_model::{BytePosition, ExtentFlags, Offset, ProducerId, TimestampMs};
use ottla_wire::batch::{self, BATCH_HEADER_BYTES, BatchHeader, patched_header};

use super::outcomes::{Outcomes, TransactionOutcome};

/// A batch as consumers get it.
pub(super) struct FinalBatch {
    pub head: [u8; BATCH_HEADER_BYTES],
    pub records: Bytes,
    pub outcome: TransactionOutcome,
    /// The largest timestamp of its part: its extent, or an entry of a time index. Its header does not tell, because
    /// producers may write anything there.
    pub max_timestamp: TimestampMs,
    /// It is the first batch of that part.
    pub begins_part: bool,
}

impl FinalBatch {
    /// A batch that covers offsets and has no records; `None` when there are too many.
    pub fn without_records(
        first: Offset,
        last: Offset,
        max_timestamp: TimestampMs,
    ) -> Option<Self> {
        let (head, outcome) =
            (batch::without_records(first, last, max_timestamp)?, TransactionOutcome::Committed);
        Some(Self { head, records: Bytes::new(), outcome, max_timestamp, begins_part: true })
    }

    pub fn header(&self) -> BatchHeader {
        batch::parse_head(&self.head).expect("a final header is verified or written here")
    }

    pub fn last_offset(&self) -> Offset {
        let header = self.header();
        Offset(header.base_offset).plus(header.last_offset_delta.into())
    }
}

/// The batches of an extent with final headers: base offset, leader epoch, and the append time where the
/// log assigned one. Everything else stays as it was sent. `index` is the time index of its object, if that has one.
///
/// # Errors
/// When a checksum is wrong, or the batches do not have the offsets of the extent.
pub(super) fn final_batches(
    planned: &PlannedExtent,
    mut rest: Bytes,
    index: Option<&TimeIndex>,
    outcomes: Outcomes<'_>,
) -> Result<Vec<FinalBatch>, String> {
    let has_final_headers = planned.flags.contains(ExtentFlags::FINAL_HEADERS);
    let has_append_time = planned.flags.contains(ExtentFlags::LOG_APPEND_TIME);
    let (mut next, mut position) = (planned.base_offset, planned.position);
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let stored = batch::parse_head(&rest).map_err(|error| error.to_string())?;
        let length = stored.length as usize;
        if length > rest.len() || stored.last_offset_delta < 0 {
            return Err(format!("invalid batch length of {length} bytes at offset {next}"));
        }
        let batch = rest.split_to(length);
        let computed =
            ottla_format::checksum::crc32c_of(batch.get(BATCH_CRC_FROM..).unwrap_or_default());
        if computed != stored.crc {
            return Err(format!("checksum {computed:08x} instead of {:08x}", stored.crc));
        }
        let base = if has_final_headers { Offset(stored.base_offset) } else { next };
        let last = Offset(base.0.saturating_add(stored.last_offset_delta.into()));
        let is_unsound = has_final_headers && !stored.has_sound_offset(Some(next));
        if is_unsound || base < next || last > planned.last_offset {
            return Err(format!(
                "a batch covers offsets {base} to {last}, but the next offset is {next}"
            ));
        }
        let time = (has_append_time && !has_final_headers).then_some(planned.max_timestamp);
        let is_undecided =
            stored.is_transactional() && planned.flags.contains(ExtentFlags::TRANSACTIONAL);
        let part = index.and_then(|index| index.covering(position));
        batches.push(FinalBatch {
            head: patched_header(&batch, base, time).map_err(|error| error.to_string())?,
            records: batch.slice(BATCH_HEADER_BYTES..),
            outcome: match stored.aborted_from(base).map_err(|error| error.to_string())? {
                Some(first) => TransactionOutcome::Aborted(first),
                None if is_undecided => outcomes.of_batch(ProducerId(stored.producer_id), base),
                None => TransactionOutcome::Committed,
            },
            max_timestamp: part.map_or(planned.max_timestamp, |part| {
                part.max_timestamp.min(planned.max_timestamp)
            }),
            begins_part: position == planned.position
                || part.is_some_and(|part| part.position == position),
        });
        (next, position) = (last.plus(1), BytePosition(position.0 + length as u64));
    }
    if batches.is_empty() || (next != planned.last_offset.plus(1) && !has_final_headers) {
        return Err(format!("the stored range ends before offset {next}"));
    }
    Ok(batches)
}
