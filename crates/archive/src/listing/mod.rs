//! The content of an archive by its keys: which line is the newest, where a restore begins, and what no
//! restore needs any more.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_format::archive::ARCHIVE_HEADER_BYTES;
use ottla_model::{AppliedIndex, ArchiveLine, ClusterId, TimestampMs};
use ottla_object_io::keys::{self, ArchivedSnapshot};
use ottla_object_io::{ListedObject, Store, StoreError};

use crate::limits::{
    ARCHIVE_OLDER_SNAPSHOTS, ARCHIVE_SNAPSHOTS_KEPT, ARCHIVE_TAIL_BYTES_MAX, ARCHIVE_TAIL_SCALE_MAX,
};

/// The keys of an archive.
#[derive(Clone, Debug, Default)]
pub struct ArchiveListing {
    /// The pieces of the log, by their line and first entry.
    pieces: BTreeMap<(ArchiveLine, u64), ListedPiece>,
    snapshots: BTreeMap<ArchivedSnapshot, ListedParts>,
}

#[derive(Clone, Copy, Debug)]
struct ListedPiece {
    bytes: u64,
    /// The store's time of the write.
    written: TimestampMs,
}

impl ListedPiece {
    /// Whether it has no entries, and so ends its line.
    fn is_end(&self) -> bool {
        self.bytes == ARCHIVE_HEADER_BYTES as u64
    }
}

/// The parts that a snapshot has, with the store's times of their writes, and their bytes.
#[derive(Clone, Debug, Default)]
struct ListedParts(BTreeMap<u32, TimestampMs>, u64);

impl ListedParts {
    /// The time of the last write.
    fn written(&self) -> TimestampMs {
        self.0.values().max().copied().unwrap_or_default()
    }
}

/// The archived log behind the newest archived snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogTail {
    /// Its pieces.
    pub pieces: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The bytes of that snapshot.
    pub snapshot_bytes: u64,
}

impl LogTail {
    /// Whether a restore should find a newer snapshot: the tail has `pieces_max` pieces, or many bytes. Both bounds
    /// grow with the snapshot, so that the cost of the archive follows the rate of change.
    pub fn is_long(&self, pieces_max: u64) -> bool {
        let scale = (self.snapshot_bytes / ARCHIVE_TAIL_BYTES_MAX).clamp(1, ARCHIVE_TAIL_SCALE_MAX);
        self.pieces / scale >= pieces_max
            || self.bytes >= ARCHIVE_TAIL_BYTES_MAX.max(self.snapshot_bytes)
    }
}

impl ArchiveListing {
    /// Lists a cluster's archive, with two requests and one more per thousand objects.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn read(store: &dyn Store, cluster: ClusterId) -> Result<Self, StoreError> {
        let log = store.list(&keys::archived_log_folder(cluster)).await?;
        let snapshots = store.list(&keys::archived_snapshot_folder(cluster)).await?;
        Ok(Self::new(cluster, &log, &snapshots))
    }

    /// Lists its snapshots alone.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn read_snapshots(store: &dyn Store, cluster: ClusterId) -> Result<Self, StoreError> {
        Ok(Self::new(cluster, &[], &store.list(&keys::archived_snapshot_folder(cluster)).await?))
    }

    fn new(cluster: ClusterId, log: &[ListedObject], snapshots: &[ListedObject]) -> Self {
        let piece = |object: &ListedObject| {
            let listed =
                ListedPiece { bytes: object.size, written: TimestampMs(object.modified_ms) };
            Some((keys::archived_log_at(cluster, &object.key)?, listed))
        };
        let mut listing =
            Self { pieces: log.iter().filter_map(piece).collect(), snapshots: BTreeMap::new() };
        for object in snapshots {
            let Some((snapshot, part)) = keys::archived_snapshot_at(cluster, &object.key) else {
                continue;
            };
            let listed = listing.snapshots.entry(snapshot).or_default();
            listed.0.insert(part, TimestampMs(object.modified_ms));
            listed.1 = listed.1.saturating_add(object.size);
        }
        listing
    }

    /// The archive as it was at a time of the store's clock, less what was removed since.
    pub fn at(mut self, time: TimestampMs) -> Self {
        self.pieces.retain(|_, piece| piece.written <= time);
        self.snapshots.retain(|_, listed| listed.written() <= time);
        self
    }

    /// The earliest time for which [`Self::at`] has a state.
    pub fn begin(&self) -> Option<TimestampMs> {
        let first = self.pieces.get(&(ArchiveLine(0), 0)).map(|piece| piece.written);
        self.complete().filter_map(|snapshot| self.written_at(snapshot)).chain(first).min()
    }

    /// When the newest object was written, by the store's clock.
    pub fn written(&self) -> TimestampMs {
        let pieces = self.pieces.values().map(|piece| piece.written);
        let snapshots = self.snapshots.values().map(ListedParts::written);
        pieces.chain(snapshots).max().unwrap_or_default()
    }

    /// The time in which so many of the last pieces were written. `None`: there are fewer.
    pub fn time_of_last(&self, pieces: usize) -> Option<Duration> {
        let first = self.pieces.values().nth_back(pieces.checked_sub(1)?)?;
        let ms = self.written().0.saturating_sub(first.written.0);
        Some(Duration::from_millis(ms.cast_unsigned()))
    }

    /// When a line began, as far as the archive still shows it: the time of its oldest object, by the store's clock.
    /// Whatever was written in a time that was given up is older. `None` for the first line: nothing was given up before
    /// it.
    pub fn line_begin(&self, line: ArchiveLine) -> Option<TimestampMs> {
        if line == ArchiveLine(0) {
            return None;
        }
        let pieces = self.pieces.range((line, 0)..=(line, u64::MAX));
        let snapshots = self.snapshots.iter().filter(|(snapshot, _)| snapshot.line == line);
        let parts = snapshots.flat_map(|(_, listed)| listed.0.values().copied());
        pieces.map(|(_, piece)| piece.written).chain(parts).min()
    }

    /// When the log of a line was last archived, by the store's clock; without a log, when its newest snapshot was.
    /// Whatever a state from this line lacks is newer. The piece that ends a line has no entries, and does not
    /// count.
    pub fn log_written(&self, line: ArchiveLine) -> TimestampMs {
        let mut pieces = self.pieces.range((line, 0)..=(line, u64::MAX)).map(|(_, piece)| piece);
        let last = pieces.rfind(|piece| !piece.is_end());
        let newest = || self.snapshots(line).next().and_then(|newest| self.written_at(newest));
        last.map(|piece| piece.written).or_else(newest).unwrap_or_default()
    }

    /// The newest line from which the control plane can be rebuilt. A restore that was cut off leaves a
    /// line without a complete snapshot, which does not count.
    pub fn newest_line(&self) -> Option<ArchiveLine> {
        let with_snapshot = self.complete().map(|snapshot| snapshot.line).next_back();
        let first = self.pieces.keys().next().map(|(line, _)| *line);
        with_snapshot.or(first.filter(|line| *line == ArchiveLine(0)))
    }

    /// The line for the next restore: nothing has its number yet.
    pub fn unused_line(&self) -> ArchiveLine {
        let of_pieces = self.pieces.keys().next_back().map(|(line, _)| line.0);
        let of_snapshots = self.snapshots.keys().next_back().map(|snapshot| snapshot.line.0);
        ArchiveLine(of_pieces.max(of_snapshots).map_or(0, |line| line.saturating_add(1)))
    }

    /// The complete snapshots of a line, the newest first.
    pub fn snapshots(&self, line: ArchiveLine) -> impl Iterator<Item = &ArchivedSnapshot> {
        self.complete().filter(move |snapshot| snapshot.line == line).rev()
    }

    /// The first entry of the last piece of a line.
    pub fn last_piece(&self, line: ArchiveLine) -> Option<u64> {
        self.pieces_of(line).next_back()
    }

    /// The first entry of the piece that has the entry `index`, unless the log has a gap there.
    pub fn piece_with(&self, line: ArchiveLine, index: u64) -> Option<u64> {
        self.pieces.range((line, 0)..=(line, index)).next_back().map(|((_, first), _)| *first)
    }

    /// The pieces that have the entry `next` or later ones, by their first entries.
    pub fn pieces_from(&self, line: ArchiveLine, next: u64) -> Vec<u64> {
        let with_next = self.pieces_of(line).take_while(|first| *first <= next).last();
        self.pieces_of(line).filter(|first| Some(*first) >= with_next).collect()
    }

    /// The log that a restore reads after the newest snapshot of a line.
    pub fn tail(&self, line: ArchiveLine) -> LogTail {
        self.tail_from(line, self.snapshots(line).next().map_or(0, |newest| newest.applied.0 + 1))
    }

    /// The log that a restore reads after a snapshot, from the entry `next` on.
    pub fn tail_from(&self, line: ArchiveLine, next: u64) -> LogTail {
        let firsts = self.pieces_from(line, next);
        let pieces = firsts.iter().filter_map(|first| self.pieces.get(&(line, *first)));
        let snapshot_bytes =
            self.snapshots(line).next().map_or(0, |newest| self.snapshots[newest].1);
        LogTail {
            pieces: firsts.len() as u64,
            bytes: pieces.map(|piece| piece.bytes).sum(),
            snapshot_bytes,
        }
    }

    /// The earliest entry or state in the archive; 0 while an older line has more than the pieces that end it.
    pub fn start(&self, line: ArchiveLine) -> AppliedIndex {
        let pieces = self.pieces.iter().filter(|(_, piece)| !piece.is_end());
        let states = self.snapshots.keys().map(|snapshot| (snapshot.line, snapshot.applied.0));
        let earliest = pieces.map(|(key, _)| *key).chain(states).min();
        AppliedIndex(earliest.filter(|(of, _)| *of == line).map_or(0, |(_, index)| index))
    }

    /// The lines before this one that have no end, each with its last piece. An accepted loss leaves such a line.
    pub fn open_earlier_lines(&self, line: ArchiveLine) -> Vec<(ArchiveLine, u64)> {
        let mut open = Vec::new();
        let mut before = line;
        while let Some((key, piece)) = self.pieces.range(..(before, 0)).next_back() {
            open.extend((!piece.is_end()).then_some(*key));
            before = key.0;
        }
        open
    }

    /// Whether there is such a line, and a restore does not need it any more.
    pub fn has_open_earlier_line(&self, line: ArchiveLine) -> bool {
        self.snapshots(line).next().is_some() && !self.open_earlier_lines(line).is_empty()
    }

    /// When the newest snapshot of a line was written, or else the first piece, by the store's clock.
    pub fn renewed(&self, line: ArchiveLine) -> Option<TimestampMs> {
        self.snapshots(line)
            .next()
            .and_then(|newest| self.written_at(newest))
            .or_else(|| self.begin())
    }

    /// The keys that no restore needs, once the controllers of `line` lead the cluster. For the time `kept`
    /// before the last write, the archive has every state of the cluster.
    pub fn unneeded(&self, cluster: ClusterId, line: ArchiveLine, kept: Duration) -> Vec<String> {
        let oldest = self.oldest_needed(line, kept);
        let snapshots = self.snapshots.keys();
        let older = snapshots.filter(|snapshot| oldest.is_some_and(|oldest| *snapshot < oldest));
        let parts = older.flat_map(|snapshot| self.parts(cluster, snapshot));
        let next_needed = oldest.map(|oldest| oldest.applied.0 + 1);
        let followed = self.pieces.iter().zip(self.pieces.keys().skip(1));
        // The ends of older lines stay: a leader of that time may still run, and continue at one of them.
        let pieces = followed.filter(|(((of, _), piece), (next_of, next))| {
            let is_older = |needed| *of < line || (*of == line && *next <= needed);
            of == next_of && !piece.is_end() && next_needed.is_some_and(is_older)
        });
        parts
            .chain(pieces.map(|(((of, first), _), _)| keys::archived_log(cluster, *of, *first)))
            .collect()
    }

    /// The snapshots before the newest complete one that are older than it by at least `kept`.
    pub fn expired_snapshots(&self, kept: Duration) -> impl Iterator<Item = &ArchivedSnapshot> {
        let newest = self.complete().next_back();
        let written = newest.and_then(|newest| self.written_at(newest));
        let since = written.map(|time| TimestampMs(time.0.saturating_sub(as_ms(kept))));
        self.snapshots
            .keys()
            .filter(move |old| Some(*old) < newest && self.written_at(old) <= since)
    }

    /// The keys of the parts that a snapshot has.
    pub fn parts(&self, cluster: ClusterId, snapshot: &ArchivedSnapshot) -> Vec<String> {
        let listed = self.snapshots.get(snapshot).into_iter().flat_map(|listed| listed.0.keys());
        listed.map(|part| keys::archived_snapshot(cluster, snapshot, *part)).collect()
    }

    /// The oldest snapshot of a line that a restore of a state from the time `kept` needs.
    fn oldest_needed(&self, line: ArchiveLine, kept: Duration) -> Option<&ArchivedSnapshot> {
        let since = Some(TimestampMs(self.written().0.saturating_sub(as_ms(kept))));
        let mut older = self.snapshots(line).skip(ARCHIVE_SNAPSHOTS_KEPT - 1);
        older.find(|snapshot| self.written_at(snapshot) <= since)
    }

    /// The snapshots in the time `kept` that were written shortly after another one: a restore finds their states
    /// without them, where the log leads there. The newest do not count.
    pub fn crowded(&self, line: ArchiveLine, kept: Duration) -> Vec<&ArchivedSnapshot> {
        let oldest = self.oldest_needed(line, kept);
        let apart_ms = as_ms(kept) / i64::from(ARCHIVE_OLDER_SNAPSHOTS);
        let older = self.snapshots(line).skip(ARCHIVE_SNAPSHOTS_KEPT);
        let mut older: Vec<_> = older.take_while(|snapshot| Some(*snapshot) >= oldest).collect();
        older.reverse();
        let mut last = i64::MIN;
        older.retain(|snapshot| {
            let written = self.written_at(snapshot).unwrap_or_default().0;
            let is_close = written < last.saturating_add(apart_ms);
            last = if is_close { last } else { written };
            is_close
        });
        older
    }

    fn complete(&self) -> impl DoubleEndedIterator<Item = &ArchivedSnapshot> {
        let is_complete = |(snapshot, listed): &(&ArchivedSnapshot, &ListedParts)| {
            listed.0.len() == snapshot.parts as usize
        };
        self.snapshots.iter().filter(is_complete).map(|(snapshot, _)| snapshot)
    }

    fn written_at(&self, snapshot: &ArchivedSnapshot) -> Option<TimestampMs> {
        self.snapshots.get(snapshot).map(ListedParts::written)
    }

    fn pieces_of(&self, line: ArchiveLine) -> impl DoubleEndedIterator<Item = u64> {
        self.pieces.range((line, 0)..=(line, u64::MAX)).map(|((_, first), _)| *first)
    }
}

fn as_ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
