//! Reads one split: each of its committed records once, or an error.

use std::collections::VecDeque;

use ottla_format::cut::SplitPiece;
use ottla_storage::read::IsolationLevel;
use ottla_wire::cut_filter::{CutFilter, NextFetch};
use ottla_wire::fetched_batches::FetchedBatches;
use tokio::time::Instant;
use uuid::Uuid;

use crate::error::{Error, ErrorKind, Result};
use crate::handle::Ottla;
use crate::limits::SPLIT_FETCH_PARTITIONS;
use crate::link::{Link, LinkTarget, Retries};
use crate::record::{PartitionKey, RecordDecoder, StoredRecord};
use crate::source::{FetchedPart, RecordSource};
use crate::split::Split;

/// Reads the records of a split. Those of one partition are in order.
pub struct SplitReader {
    source: RecordSource,
    unread: VecDeque<PieceCursor>,
    ottla: Ottla,
}

/// The position in one piece.
struct PieceCursor {
    key: PartitionKey,
    position: i64,
    end: i64,
    filter: CutFilter,
}

impl Ottla {
    /// A reader of a split. On a [read-only](crate::Options::read_only) instance it needs no broker.
    ///
    /// # Errors
    /// When the split is of another cluster.
    pub fn split_reader(&self, split: &Split) -> Result<SplitReader> {
        let Split(split) = split;
        if split.cluster != self.cluster_id() {
            return Err(Error::invalid(format!(
                "the split is of cluster {}, and this is cluster {}: open its bucket",
                split.cluster,
                self.cluster_id()
            )));
        }
        let topic = split.pieces.first().map_or("", |piece| &piece.topic);
        let link = Link::new(self.instance(), LinkTarget::Leader(topic.into()));
        let mut unread: VecDeque<_> = split.pieces.iter().map(PieceCursor::new).collect();
        unread.retain(PieceCursor::has_more);
        let source = RecordSource { link, isolation: IsolationLevel::ReadCommitted };
        Ok(SplitReader { source, unread, ottla: self.clone() })
    }
}

impl SplitReader {
    /// Returns the next records, and `None` after the last. A call that fails or is cancelled skips no record.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when records of the split or their topic are deleted.
    pub async fn read(&mut self) -> Result<Option<Vec<StoredRecord>>> {
        let ottla = self.ottla.clone();
        let instance = ottla.instance();
        let read = async {
            while !self.unread.is_empty() {
                let mut retries = Retries::new(instance.timeout);
                let records = loop {
                    match self.step().await {
                        Ok(records) => break records,
                        Err(error) => {
                            self.source.link.disconnect();
                            retries.pause(error).await?;
                        }
                    }
                };
                if !records.is_empty() {
                    return Ok(Some(records));
                }
            }
            Ok(None)
        };
        instance.run(read).await
    }

    /// Fetches the first pieces once. It fails unless one of them advances.
    async fn step(&mut self) -> Result<Vec<StoredRecord>> {
        let count = self.unread.len().min(SPLIT_FETCH_PARTITIONS);
        let mut pieces: Vec<&mut PieceCursor> = self.unread.iter_mut().take(count).collect();
        let is_committed = pieces.iter().any(|piece| piece.next_fetch().is_committed);
        pieces.retain(|piece| piece.next_fetch().is_committed == is_committed);
        self.source.isolation = match is_committed {
            true => IsolationLevel::ReadCommitted,
            false => IsolationLevel::ReadUncommitted,
        };
        let wanted: Vec<_> =
            pieces.iter().map(|piece| (piece.key.clone(), piece.next_fetch().offset)).collect();
        let parts = self.source.fetch(&wanted, Instant::now()).await?;
        let mut decoder = RecordDecoder::default();
        let mut failure = None;
        let mut has_advanced = false;
        for (piece, part) in pieces.iter_mut().zip(parts) {
            let before = (piece.next_fetch(), piece.filter.is_scanning());
            failure = failure.or(piece.accept(part, &mut decoder).err());
            has_advanced |= before != (piece.next_fetch(), piece.filter.is_scanning());
        }
        if !has_advanced && failure.is_none() {
            if !is_committed {
                let (key, offset) = &wanted[0];
                let message = format!("{key} ends at offset {offset}, before the split does");
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            for piece in pieces {
                piece.filter.pass_open_transaction(piece.position);
            }
        }
        let mut first: Vec<PieceCursor> = self.unread.drain(..count).collect();
        first.retain(PieceCursor::has_more);
        first.into_iter().rev().for_each(|piece| self.unread.push_front(piece));
        // The next step meets the failure again.
        failure.filter(|_| decoder.records.is_empty()).map_or(Ok(decoder.records), Err)
    }
}

impl PieceCursor {
    fn new(piece: &SplitPiece) -> Self {
        let key = PartitionKey {
            topic_id: Uuid::from_u128(piece.partition.topic.0),
            index: piece.partition.index.0,
            topic: piece.topic.as_str().into(),
        };
        let filter = CutFilter::new(piece.earlier.clone(), Some(piece.later.clone()), piece.end.0);
        Self { key, position: piece.start.0, end: piece.end.0, filter }
    }

    fn has_more(&self) -> bool {
        self.position < self.end
    }

    fn next_fetch(&self) -> NextFetch {
        self.filter.next_fetch(self.position)
    }

    fn accept(&mut self, part: FetchedPart, decoder: &mut RecordDecoder) -> Result<()> {
        let key = &self.key;
        let missing = match part {
            FetchedPart::Batches(batches) if self.filter.is_scanning() => {
                return self.filter.scan(&batches.bytes).map_err(|error| key.damage(&error));
            }
            FetchedPart::Batches(batches) => return self.decode(&batches, decoder),
            FetchedPart::DeletedUntil(_) | FetchedPart::OutOfRange => format!(
                "{key}: offset {} of the split is deleted; a cut with a hold keeps its records",
                self.next_fetch().offset
            ),
            FetchedPart::Failed(error) if error.kind() == ErrorKind::NotFound => format!(
                "{key}: the topic of the split was deleted; a new one of that name lacks its records"
            ),
            FetchedPart::Failed(error) => return Err(error),
        };
        Err(Error::new(ErrorKind::NotFound, missing))
    }

    /// Adds the records of the piece, and moves the position behind them.
    fn decode(&mut self, batches: &FetchedBatches, decoder: &mut RecordDecoder) -> Result<()> {
        for batch in batches.iter() {
            if decoder.is_full() || !self.has_more() {
                break;
            }
            let batch = batch.map_err(|error| self.key.damage(&error))?;
            if batch.is_visible() && self.filter.admits(&batch.header) {
                let wanted = self.position..self.end;
                let before = decoder.records.len();
                let added =
                    decoder.add(&self.key, batch.bytes, |at| wanted.contains(&at).then_some(0));
                added.inspect_err(|_| decoder.records.truncate(before))?;
            }
            self.position = batch.end().max(self.position);
        }
        Ok(())
    }
}
