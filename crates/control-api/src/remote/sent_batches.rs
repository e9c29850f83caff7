//! The batches of this node's last inline flushes. Its watch gets their extents without the bytes, which would otherwise
//! travel back to the node that has just sent them.
//!
//! An extent whose batch is forgotten is left out of its change, with those before it. The view then has a gap, and its
//! readers ask the leader.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::CommitInline;
use ottla_format::limits::COMMAND_WINDOW;
use ottla_model::{BrokerAuthor, BrokerId, ObjectSeq};
use parking_lot::Mutex;

use super::limits::{SENT_BYTES_MAX, SENT_FLUSHES_MAX};
use crate::view::{ExtentBytes, FlushPlace, WatchEvent};

/// The batches of the last flushes. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct SentBatches(Arc<Mutex<SentFlushes>>);

#[derive(Debug, Default)]
struct SentFlushes {
    /// The oldest first.
    flushes: VecDeque<SentFlush>,
    bytes: usize,
}

#[derive(Debug)]
struct SentFlush {
    id: (BrokerAuthor, ObjectSeq),
    batches: Vec<Arc<[u8]>>,
    bytes: usize,
}

impl SentBatches {
    /// Remembers a flush, unless it is a repetition or a reference.
    pub fn add(&self, flush: &CommitInline) {
        let id = (flush.author, flush.seq);
        let mut sent = self.0.lock();
        let is_repeated = sent.flushes.iter().rev().take(COMMAND_WINDOW).any(|last| last.id == id);
        if is_repeated || flush.staged_batches() > 0 {
            return;
        }
        let batches =
            flush.batches.iter().filter_map(|batch| batch.bytes.carried().cloned()).collect();
        let bytes = flush.record_bytes();
        sent.flushes.push_back(SentFlush { id, batches, bytes });
        sent.bytes += bytes;
        while sent.bytes > SENT_BYTES_MAX || sent.flushes.len() > SENT_FLUSHES_MAX {
            sent.bytes -= sent.flushes.pop_front().map_or(0, |oldest| oldest.bytes);
        }
    }

    /// Puts the bytes back into an event.
    pub fn complete(&self, event: WatchEvent) -> WatchEvent {
        with_flushed(event, |place, bytes| match bytes.is_empty() {
            true => self.find(place).map(ExtentBytes::Inline),
            false => Some(ExtentBytes::Flushed(place, bytes.clone())),
        })
    }

    fn find(&self, place: FlushPlace) -> Option<Bytes> {
        let sent = self.0.lock();
        let flush = sent.flushes.iter().rfind(|flush| flush.id == (place.author, place.seq))?;
        flush.batches.get(place.index as usize).cloned().map(Bytes::from_owner)
    }
}

/// An event without the bytes that its reader has sent.
pub(super) fn without_bytes_of(reader: BrokerId, event: WatchEvent) -> WatchEvent {
    with_flushed(event, |place, bytes| {
        let kept = if place.author.broker == reader { Bytes::new() } else { bytes.clone() };
        Some(ExtentBytes::Flushed(place, kept))
    })
}

/// Replaces the bytes of flushed extents. One that gets none is left out, with those before it in its change.
fn with_flushed(
    event: WatchEvent,
    replace: impl Fn(FlushPlace, &Bytes) -> Option<ExtentBytes>,
) -> WatchEvent {
    event.with_bytes(
        |bytes| matches!(bytes, ExtentBytes::Flushed(..)),
        |bytes| match bytes {
            ExtentBytes::Flushed(place, bytes) => replace(*place, bytes),
            _ => None,
        },
    )
}

#[cfg(test)]
mod tests {
    use ottla_format::command::InlineBatch;
    use ottla_model::{
        AppliedIndex, BrokerEpoch, ExtentFlags, Offset, PartitionId, PartitionIndex, TimestampMs,
        TopicId,
    };

    use super::*;
    use crate::codec::TransportMessage as _;
    use crate::view::{Change, Extent};

    const WRITER: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(7) };
    const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
    const LENGTH: usize = 100_000;

    fn flush(seq: u8) -> CommitInline {
        let batch = InlineBatch {
            partition: PARTITION,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(0),
            producer: None,
            transaction: None,
            bytes: vec![seq; LENGTH].into(),
        };
        CommitInline {
            author: WRITER,
            seq: ObjectSeq(seq.into()),
            follows: 0,
            batches: vec![batch],
            holders: Vec::new(),
        }
    }

    /// The change of flushes whose numbers are their offsets.
    fn event(seqs: &[u8]) -> WatchEvent {
        let extent = |seq: &u8| {
            let place = FlushPlace { author: WRITER, seq: ObjectSeq((*seq).into()), index: 0 };
            Arc::new(Extent {
                base_offset: Offset((*seq).into()),
                last_offset: Offset((*seq).into()),
                max_timestamp: TimestampMs(0),
                flags: ExtentFlags::NONE,
                bytes: ExtentBytes::Flushed(place, vec![*seq; LENGTH].into()),
            })
        };
        let extents = seqs.iter().map(extent).collect();
        let change =
            Change::Partition { partition: PARTITION, bounds: Default::default(), extents };
        WatchEvent::Changes { applied: AppliedIndex(9), changes: [change].into() }
    }

    /// The length of an event on its way to a reader, and the event that this reader then has.
    fn received(reader: i32, sent: &SentBatches, seqs: &[u8]) -> (usize, WatchEvent) {
        let encoded = without_bytes_of(BrokerId(reader), event(seqs)).encode();
        (encoded.len(), sent.complete(WatchEvent::decode(&encoded).unwrap()))
    }

    #[test]
    fn only_other_nodes_get_the_bytes_and_all_have_the_same_event() {
        let sent = SentBatches::default();
        sent.add(&flush(1));
        sent.add(&CommitInline { batches: Vec::new(), ..flush(1) });
        let (short, of_writer) = received(1, &sent, &[1]);
        let (long, of_other) = received(2, &SentBatches::default(), &[1]);
        assert!(short < 100 && long > LENGTH, "{short} and {long} bytes");
        assert_eq!(of_writer, of_other);
    }

    #[test]
    fn a_forgotten_batch_leaves_a_gap_before_the_later_ones() {
        let sent = SentBatches::default();
        (0..=100).for_each(|seq| sent.add(&flush(seq)));
        let expected = received(2, &sent, &[100]).1;
        assert_eq!(received(1, &sent, &[99, 0, 100]).1, expected);
    }
}
