//! Samples of the commands about staged batches.

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let bytes = BatchBytes::Staged { length: 16_000, checksum: 0xfeed_beef };
    let staged = InlineBatch { bytes, ..inline_batch(partition(0xa, 0), Some(40)) };
    let uploaded = |index, base_offset, position| UploadedBatch {
        partition: partition(0xa, index),
        base_offset: Offset(base_offset),
        position: BytePosition(position),
    };
    let unstaged =
        |bytes| UnstagedBatch { partition: partition(0xa, 0), base_offset: Offset(40), bytes };
    timed(vec![
        CommandBody::CommitInline(CommitInline {
            author: author(1, 300),
            seq: ObjectSeq(200),
            follows: 0,
            batches: vec![staged, inline_batch(partition(0xb, 3), None)],
            holders: vec![7, u64::MAX],
        }),
        CommandBody::CommitUpload(CommitUpload {
            author: author(1, 300),
            last_flush: ObjectSeq(200),
            attempt: Attempt(1),
            size: 48_200,
            batches: vec![uploaded(0, 40, 60), uploaded(0, 50, 16_060), uploaded(1, 0, 32_060)],
        }),
        CommandBody::UnstageBatches(vec![
            unstaged(Some(b"a record batch"[..].into())),
            unstaged(None),
        ]),
    ])
}
