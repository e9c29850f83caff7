//! The entries of the log in memory: log id and place of every entry that was not purged, and the
//! newest entries themselves. Plain values; the log's handle keeps them behind a lock.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use ottla_format::command::{Command, CommandBody};
use ottla_format::raft_entry::{Entry, EntryContent, LogId};

use super::FrameLocation;
use super::recovery::RecoveredLog;

/// An entry with its decoded command, if that is at hand: it is not decoded again to be applied.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// The entry.
    pub entry: Entry,
    /// Its command, decoded.
    pub command: Option<Arc<Command>>,
}

/// An entry in memory, or its place on disk.
#[derive(Clone, Debug)]
pub enum EntryLocation {
    /// In memory.
    Cached(Arc<LogEntry>),
    /// In this frame.
    OnDisk(FrameLocation),
}

impl EntryLocation {
    /// About the length of the entry's encoding.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Cached(entry) => 32 + encoded_bytes(entry),
            Self::OnDisk(frame) => frame.length as usize,
        }
    }
}

#[derive(Debug)]
struct TableEntry {
    id: LogId,
    /// Tells an entry from a later one of the same index.
    serial: u64,
    /// `None` until the entry is written.
    frame: Option<FrameLocation>,
    /// Always present until the entry is written.
    cached: Option<Arc<LogEntry>>,
}

/// See the module.
#[derive(Debug)]
pub struct EntryTable {
    entries: VecDeque<TableEntry>,
    purged: Option<LogId>,
    next_serial: u64,
    cached_bytes: usize,
    cache_bytes_max: usize,
    /// No entry with a lower log index is cached.
    first_cached: u64,
}

impl EntryTable {
    /// The entries of a log that was just read.
    pub fn new(recovered: &RecoveredLog, cache_bytes_max: usize) -> Self {
        let entries = recovered.entries.iter().map(|entry| TableEntry {
            id: entry.id,
            serial: 0,
            frame: Some(entry.frame),
            cached: None,
        });
        Self {
            entries: entries.collect(),
            purged: recovered.purged,
            next_serial: 1,
            cached_bytes: 0,
            cache_bytes_max,
            first_cached: recovered.entries.back().map_or(0, |entry| entry.id.index + 1),
        }
    }

    /// The last purged entry.
    pub fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// The last entry, or the last purged one when there is none.
    pub fn last(&self) -> Option<LogId> {
        self.entries.back().map(|entry| entry.id).or(self.purged)
    }

    /// The log ids from an index on, that of the last purged entry included.
    pub fn ids(&self, from: u64) -> Vec<LogId> {
        let first = self.entries.front().map_or(0, |entry| entry.id.index);
        let skipped = from.saturating_sub(first).min(self.entries.len() as u64) as usize;
        let purged = self.purged.filter(|purged| purged.index >= from);
        purged.into_iter().chain(self.entries.range(skipped..).map(|entry| entry.id)).collect()
    }

    /// Number of entries.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// The log id of the entry at `index`.
    pub fn id(&self, index: u64) -> Option<LogId> {
        let first = self.entries.front()?.id.index;
        self.entries.get(usize::try_from(index.checked_sub(first)?).ok()?).map(|entry| entry.id)
    }

    /// Appends an entry and returns its serial, or the defect of its log id.
    pub fn push(&mut self, entry: Arc<LogEntry>) -> Result<u64, String> {
        let id = entry.entry.id;
        let last = self.last();
        if last.is_some_and(|last| last.index + 1 != id.index || last > id) {
            let last = last.map_or(String::new(), |last| last.to_string());
            return Err(format!("entry {id} cannot follow entry {last}"));
        }
        let serial = self.next_serial;
        self.next_serial += 1;
        self.cached_bytes += memory_bytes(&entry);
        self.entries.push_back(TableEntry { id, serial, frame: None, cached: Some(entry) });
        Ok(serial)
    }

    /// Notes where an entry was written, unless it was replaced or purged meanwhile.
    pub fn set_frame(&mut self, index: u64, serial: u64, frame: FrameLocation) {
        if let Some(entry) = self.get_mut(index)
            && entry.serial == serial
        {
            entry.frame = Some(frame);
        }
    }

    /// Drops written entries from memory, oldest first, until the rest fits the bound.
    pub fn shrink_cache(&mut self) {
        while self.cached_bytes > self.cache_bytes_max {
            let first = self.entries.front().map_or(0, |entry| entry.id.index);
            let index = self.first_cached.max(first);
            let Some(entry) = self.get_mut(index) else { break };
            if entry.frame.is_none() {
                break;
            }
            let freed = entry.cached.take().map_or(0, |entry| memory_bytes(&entry));
            self.cached_bytes -= freed;
            self.first_cached = index + 1;
        }
    }

    /// Removes the entries after `after`.
    pub fn truncate_after(&mut self, after: Option<LogId>) {
        let keep_below = after.map_or(0, |after| after.index + 1);
        while self.last_index().is_some_and(|last| last >= keep_below) {
            let removed = self.entries.pop_back();
            self.uncount(removed);
        }
        self.first_cached = self.first_cached.min(keep_below);
    }

    /// Removes the entries up to `upto`.
    pub fn purge(&mut self, upto: LogId) {
        while self.entries.front().is_some_and(|entry| entry.id.index <= upto.index) {
            let removed = self.entries.pop_front();
            self.uncount(removed);
        }
        self.purged = self.purged.max(Some(upto));
    }

    /// The places of the entries of a range. Indexes that the log does not hold are left out at both
    /// ends.
    pub fn locate(&self, range: Range<u64>) -> Vec<EntryLocation> {
        let first = self.entries.front().map_or(0, |entry| entry.id.index);
        let from = range.start.saturating_sub(first).min(self.entries.len() as u64) as usize;
        let to = range.end.saturating_sub(first).min(self.entries.len() as u64) as usize;
        let location = |entry: &TableEntry| match &entry.cached {
            Some(cached) => Some(EntryLocation::Cached(cached.clone())),
            None => entry.frame.map(EntryLocation::OnDisk),
        };
        self.entries.range(from..to.max(from)).filter_map(location).collect()
    }

    fn last_index(&self) -> Option<u64> {
        self.entries.back().map(|entry| entry.id.index)
    }

    fn uncount(&mut self, removed: Option<TableEntry>) {
        if let Some(cached) = removed.and_then(|entry| entry.cached) {
            self.cached_bytes -= memory_bytes(&cached);
        }
    }

    fn get_mut(&mut self, index: u64) -> Option<&mut TableEntry> {
        let first = self.entries.front()?.id.index;
        self.entries.get_mut(usize::try_from(index.checked_sub(first)?).ok()?)
    }
}

fn encoded_bytes(entry: &LogEntry) -> usize {
    match &entry.entry.payload {
        EntryContent::Command(bytes) => bytes.len(),
        _ => 0,
    }
}

/// The memory of a cached entry: a flat share and its command, encoded and, if at hand, decoded.
fn memory_bytes(entry: &LogEntry) -> usize {
    let encoded = encoded_bytes(entry);
    128 + encoded + entry.command.as_ref().map_or(0, |command| decoded_bytes(command, encoded))
}

/// The memory of a decoded command. A batch of a commit is ten times as large as its encoding, and
/// nearly all commands of a log are commits.
fn decoded_bytes(command: &Command, encoded: usize) -> usize {
    let body = match &command.body {
        CommandBody::CommitObjects(commit) => {
            let batches = commit.objects.iter().map(|object| size_of_val(&object.batches[..]));
            size_of_val(&commit.objects[..]) + batches.sum::<usize>()
        }
        _ => encoded,
    };
    size_of::<Command>() + body
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_format::command::{CommitBatch, CommitObject, CommitObjects};
    use ottla_model::{
        Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ObjectSeq, PartitionId,
        PartitionIndex, TimestampMs, TopicId,
    };

    use super::*;

    fn entry(term: u64, index: u64) -> Arc<LogEntry> {
        let payload = EntryContent::Command(Bytes::from(vec![0; 100]));
        let id = LogId { term, node: 1, index };
        Arc::new(LogEntry { entry: Entry { id, payload }, command: None })
    }

    fn cached(table: &EntryTable) -> Vec<bool> {
        let entries = table.locate(0..100);
        entries.iter().map(|entry| matches!(entry, EntryLocation::Cached(_))).collect()
    }

    #[test]
    fn the_cache_drops_the_oldest_written_entries_only() {
        let mut table = EntryTable::new(&RecoveredLog::default(), 500);
        let serials: Vec<u64> = (0..4).map(|i| table.push(entry(1, i)).unwrap()).collect();
        table.shrink_cache();
        assert_eq!(cached(&table), [true; 4]);
        table.set_frame(0, serials[0], FrameLocation { position: 44, length: 50 });
        table.set_frame(1, serials[1], FrameLocation { position: 94, length: 50 });
        table.shrink_cache();
        assert_eq!(cached(&table), [false, false, true, true]);
    }

    #[test]
    fn a_decoded_commit_counts_with_all_its_batches() {
        let batch = CommitBatch {
            partition: PartitionId { topic: TopicId(1), index: PartitionIndex(0) },
            position: BytePosition(64),
            length: 100,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(0),
            producer: None,
            transaction: None,
        };
        let object = CommitObject {
            seq: ObjectSeq(0),
            attempt: Attempt(0),
            size: 0,
            batches: vec![batch; 50],
        };
        let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
        let commit = CommitObjects { author, frontier: ObjectSeq(0), objects: vec![object] };
        let body = CommandBody::CommitObjects(commit);
        let command = Some(Arc::new(Command { time: TimestampMs(0), body }));
        let with_command = LogEntry { command, ..(*entry(1, 0)).clone() };
        let more = memory_bytes(&with_command) - memory_bytes(&entry(1, 0));
        assert!(more >= 50 * size_of::<CommitBatch>(), "{more} bytes");
    }

    #[test]
    fn the_late_write_of_a_replaced_entry_is_ignored() {
        let mut table = EntryTable::new(&RecoveredLog::default(), 0);
        let old = table.push(entry(1, 0)).unwrap();
        table.truncate_after(None);
        table.push(entry(2, 0)).unwrap();
        table.set_frame(0, old, FrameLocation { position: 44, length: 50 });
        table.shrink_cache();
        assert_eq!(cached(&table), [true]);
    }

    #[test]
    fn log_ids_begin_with_the_last_purged_one() {
        let mut table = EntryTable::new(&RecoveredLog::default(), 0);
        for index in 0..5 {
            table.push(entry(1, index)).unwrap();
        }
        table.purge(LogId { term: 1, node: 1, index: 1 });
        let indexes = |from| table.ids(from).iter().map(|id| id.index).collect::<Vec<_>>();
        assert_eq!(indexes(0), [1, 2, 3, 4]);
        assert_eq!(indexes(3), [3, 4]);
        assert!(table.ids(9).is_empty());
    }

    #[test]
    fn entries_must_follow_each_other() {
        let mut table = EntryTable::new(&RecoveredLog::default(), 0);
        table.push(entry(2, 5)).unwrap();
        assert!(table.push(entry(2, 7)).is_err());
        assert!(table.push(entry(1, 6)).is_err());
        table.purge(LogId { term: 3, node: 1, index: 9 });
        assert_eq!(table.last().unwrap().index, 9);
        assert!(table.push(entry(3, 10)).is_ok());
        assert_eq!(table.locate(0..100).len(), 1);
    }
}
