//! The last stage of a pass: patched headers in front of the stored records.

use bytes::{Bytes, BytesMut};
use ottla_model::LeaderEpoch;
use ottla_wire::batch::{patched_header, with_leader_epoch};

use super::stored_batch::StoredBatch;
use super::{FetchedRecords, ReadError};
use crate::limits::COPY_BATCH_BYTES_MAX;

/// A piece of a response while it is composed.
enum Piece {
    /// The next bytes of the copy buffer, of this length.
    Copied(usize),
    /// Stored bytes, not copied.
    Stored(Bytes),
}

/// Patches the headers of batches for a response. All headers are copied into one buffer. Small batches
/// are copied as a whole, and with `copy` all batches are.
pub(super) fn patch<'a>(
    batches: impl IntoIterator<Item = &'a StoredBatch>,
    epoch: LeaderEpoch,
    copy: bool,
) -> Result<FetchedRecords, ReadError> {
    let mut buffer = BytesMut::new();
    let mut layout: Vec<Piece> = Vec::new();
    let mut length = 0;
    for batch in batches {
        let header = patched_header(batch.bytes.head(), batch.base_offset, batch.append_time)
            .map_err(|error| ReadError::Corrupt(error.to_string()))?;
        let batch_length = batch.length();
        length += batch_length;
        buffer.extend_from_slice(&with_leader_epoch(header, epoch));
        let mut copied = header.len();
        let small = copy || batch_length < COPY_BATCH_BYTES_MAX;
        if small {
            batch.bytes.records().for_each(|piece| buffer.extend_from_slice(&piece));
            copied += batch_length - header.len();
        }
        match layout.last_mut() {
            Some(Piece::Copied(before)) => *before += copied,
            _ => layout.push(Piece::Copied(copied)),
        }
        if !small {
            layout.extend(batch.bytes.records().map(Piece::Stored));
        }
    }
    let mut buffer = buffer.freeze();
    let pieces = layout
        .into_iter()
        .map(|piece| match piece {
            Piece::Copied(length) => buffer.split_to(length),
            Piece::Stored(bytes) => bytes,
        })
        .collect();
    Ok(FetchedRecords { pieces, length, ..FetchedRecords::default() })
}
