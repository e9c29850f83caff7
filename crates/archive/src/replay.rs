//! Rebuilds the control plane's state from its archive.

use std::io;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_format::archive::ArchivePiece;
use ottla_format::codec::{DecodeError, check_feature_level};
use ottla_format::command::{Command, CommandBody, CommandReply};
use ottla_format::raft_entry::{AppliedPosition, Entry, EntryContent, Membership};
use ottla_model::{AppliedIndex, ArchiveLine, ClusterId, HostPort, MemberAddress, TimestampMs};
use ottla_object_io::keys::{self, ArchivedSnapshot};
use ottla_object_io::{DamagedReads, Store, get_decoded};
use ottla_state::State;

use super::{ArchiveError, ArchiveListing};
use crate::limits::ARCHIVE_READS_AT_ONCE;
use crate::replay_tail::ReplayTail;
use crate::snapshot::{SnapshotError, load_bytes};

/// The state at the end of an archive.
#[derive(Debug)]
pub struct ArchivedState {
    /// The line that was read.
    pub line: ArchiveLine,
    /// A line that no restore has used yet.
    pub unused_line: ArchiveLine,
    /// The snapshot from which the state was rebuilt. `None`: from the first entry on.
    pub snapshot: Option<AppliedIndex>,
    /// The newer snapshots that cannot be read, with the reasons.
    pub damaged: Vec<String>,
    /// The last entry in them.
    pub damaged_up_to: Option<AppliedIndex>,
    /// The pieces of the log that were applied.
    pub pieces: u64,
    /// See [`ArchiveListing::log_written`].
    pub written: TimestampMs,
    /// See [`ArchiveListing::line_begin`].
    pub line_begin: Option<TimestampMs>,
    /// The index behind the last entry.
    pub next: u64,
    /// The index behind the last piece of the log. It is smaller than `next` when the snapshot is ahead of the log.
    pub next_piece: u64,
    /// The addresses of the controllers in the last membership.
    pub controllers: Vec<HostPort>,
    /// The newest state in which no extent is staged. It can be from before the last entry.
    pub state: State,
    /// The state after the last entry, if that has staged extents.
    ahead: Option<Box<State>>,
    tail: ReplayTail,
}

/// Reads the newest line of a cluster's archive: the newest snapshot that can be read, and the log behind
/// it.
///
/// # Errors
/// When there is no archive, when an entry is missing, or when an object cannot be read.
pub async fn read_archive(
    store: &dyn Store,
    cluster: ClusterId,
) -> Result<ArchivedState, ArchiveError> {
    read_listed(store, cluster, &ArchiveListing::read(store, cluster).await?).await
}

/// Reads the archive as it was at a time of the store's clock.
///
/// # Errors
/// As [`read_archive`], and when the archive does not reach back so far.
pub async fn read_archive_at(
    store: &dyn Store,
    cluster: ClusterId,
    time: TimestampMs,
) -> Result<ArchivedState, ArchiveError> {
    let listing = ArchiveListing::read(store, cluster).await?;
    let begin = listing.begin().ok_or(ArchiveError::Empty(cluster))?;
    if time < begin {
        return Err(ArchiveError::TooOld { begin });
    }
    read_listed(store, cluster, &listing.at(time)).await
}

pub(crate) async fn read_listed(
    store: &dyn Store,
    cluster: ClusterId,
    listing: &ArchiveListing,
) -> Result<ArchivedState, ArchiveError> {
    let line = listing.newest_line().ok_or(ArchiveError::Empty(cluster))?;
    let mut before = None;
    loop {
        let mut archived = read_newest_snapshot(store, cluster, (listing, line), before).await?;
        let firsts = listing.pieces_from(line, archived.next);
        let pieces = firsts.into_iter().map(|first| read_piece(store, cluster, line, first));
        let mut pieces = stream::iter(pieces).buffered(ARCHIVE_READS_AT_ONCE);
        while let Some(piece) = pieces.try_next().await? {
            archived.replay(piece)?;
        }
        match archived.return_to_whole() {
            // A copy of a bucket can have a snapshot without the pieces that were written before it.
            Err(error)
                if listing
                    .snapshots(line)
                    .all(|other| Some(other.applied) >= archived.snapshot) =>
            {
                return Err(error);
            }
            Err(_) => before = archived.snapshot,
            Ok(()) => return Ok(archived),
        }
    }
}

/// Reads the piece of a line that begins with the entry `first`.
pub async fn read_piece(
    store: &dyn Store,
    cluster: ClusterId,
    line: ArchiveLine,
    first: u64,
) -> Result<ArchivePiece, ArchiveError> {
    let key = keys::archived_log(cluster, line, first);
    let decode = |bytes: Bytes| match ArchivePiece::decode(&bytes) {
        Ok(piece) if (piece.cluster, piece.line, piece.first) == (cluster, line, first) => {
            Ok(piece)
        }
        Ok(_) => Err(ArchiveError::Misplaced(key.clone())),
        Err(source) => Err(ArchiveError::Damaged { key: key.clone(), source }),
    };
    get_decoded(store, &key, decode).await
}

/// The state of the newest snapshot that can be read, if any `before` an entry; that of a new cluster when there was none yet.
async fn read_newest_snapshot(
    store: &dyn Store,
    cluster: ClusterId,
    (listing, line): (&ArchiveListing, ArchiveLine),
    before: Option<AppliedIndex>,
) -> Result<ArchivedState, ArchiveError> {
    let mut archived = ArchivedState {
        unused_line: listing.unused_line(),
        written: listing.log_written(line),
        line_begin: listing.line_begin(line),
        ..ArchivedState::before_first_entry(cluster, line)
    };
    let mut last_error = None;
    let is_early = |snapshot: &&ArchivedSnapshot| before.is_none_or(|end| snapshot.applied < end);
    for snapshot in listing.snapshots(line).filter(is_early) {
        match read_snapshot(store, cluster, snapshot).await {
            Ok((state, membership)) => {
                archived.controllers = addresses(&membership);
                archived.next = state.applied().0 + 1;
                archived.next_piece = archived.next;
                archived.snapshot = Some(state.applied());
                archived.state = state;
                return Ok(archived);
            }
            Err(error @ (ArchiveError::Store(_) | ArchiveError::Files(_))) => return Err(error),
            Err(error) => {
                archived.damaged.push(error.to_string());
                archived.damaged_up_to = archived.damaged_up_to.max(Some(snapshot.applied));
                last_error = Some(error);
            }
        }
    }
    match last_error {
        // Its log begins behind a snapshot. Without one the cluster would look new and empty.
        Some(error) if line != ArchiveLine(0) => Err(error),
        // The log of a new cluster is whole until it has two snapshots.
        _ => Ok(archived),
    }
}

/// Reads a snapshot. Bytes can be damaged on their way, so a damaged one is read again.
pub(super) async fn read_snapshot(
    store: &dyn Store,
    cluster: ClusterId,
    snapshot: &ArchivedSnapshot,
) -> Result<(State, Membership), ArchiveError> {
    let key = keys::archived_snapshot(cluster, snapshot, 0);
    let mut damaged = DamagedReads::default();
    loop {
        let mut bytes = Vec::new();
        for part in 0..snapshot.parts {
            let part = store.get(&keys::archived_snapshot(cluster, snapshot, part)).await?;
            bytes.extend_from_slice(&part);
        }
        let checksum = DamagedReads::checksum(&bytes);
        let read = decode_snapshot(bytes, cluster, snapshot).await;
        let is_damaged =
            matches!(read, Err(ArchiveError::Snapshot(_) | ArchiveError::Misplaced(_)));
        if !is_damaged || damaged.confirm(&key, Some(checksum))? {
            return read;
        }
    }
}

async fn decode_snapshot(
    bytes: Vec<u8>,
    cluster: ClusterId,
    snapshot: &ArchivedSnapshot,
) -> Result<(State, Membership), ArchiveError> {
    let key = keys::archived_snapshot(cluster, snapshot, 0);
    let loading = ottla_env::spawn_blocking(move || load_bytes(&key, bytes, cluster)).await;
    let (info, state) = loading.map_err(io::Error::other)??;
    let position = AppliedPosition::decode(&info.meta)
        .map_err(|source| SnapshotError::Damaged { file: info.name.clone(), source })?;
    if position.last.map(|last| last.index) != Some(snapshot.applied.0) {
        return Err(ArchiveError::Misplaced(info.name));
    }
    Ok((state, position.membership))
}

fn addresses(membership: &Membership) -> Vec<HostPort> {
    let members = membership.members.values().filter_map(|text| text.parse::<MemberAddress>().ok());
    members.map(|member| member.address).collect()
}

impl ArchivedState {
    pub(crate) fn before_first_entry(cluster: ClusterId, line: ArchiveLine) -> Self {
        Self {
            line,
            unused_line: line,
            snapshot: None,
            damaged: Vec::new(),
            damaged_up_to: None,
            pieces: 0,
            written: TimestampMs::default(),
            line_begin: None,
            next: 0,
            next_piece: 0,
            controllers: Vec::new(),
            state: State::new(cluster),
            ahead: None,
            tail: ReplayTail::default(),
        }
    }

    /// Whether a snapshot that cannot be read has a newer state, because the log behind this one ends too early. A
    /// backup has no log.
    pub fn is_outdated(&self) -> bool {
        self.damaged_up_to.is_some_and(|AppliedIndex(last)| self.next <= last)
    }

    /// Applies the entries of the next piece. Those that the state has already are skipped.
    ///
    /// # Errors
    /// When entries are missing before it, or one cannot be applied by this version.
    pub fn apply(&mut self, piece: ArchivePiece) -> Result<(), ArchiveError> {
        let replayed = self.replay(piece);
        self.return_to_whole().and(replayed)
    }

    /// Goes back to the newest whole state.
    fn return_to_whole(&mut self) -> Result<(), ArchiveError> {
        let Some(oldest) = self.state.oldest_staged() else { return Ok(()) };
        let whole = self.tail.whole_before(oldest).ok_or(ArchiveError::NotWhole(oldest.0))?;
        self.ahead = Some(Box::new(std::mem::replace(&mut self.state, whole)));
        Ok(())
    }

    /// Applies a piece to the state after the last entry, and stays at its end.
    fn replay(&mut self, piece: ArchivePiece) -> Result<(), ArchiveError> {
        if let Some(ahead) = self.ahead.take() {
            self.state = *ahead;
        }
        if piece.first > self.next {
            return Err(ArchiveError::Gap { missing: self.next, found: piece.first });
        }
        self.pieces += 1;
        self.next_piece = piece.end();
        let (line, first) = (piece.line, piece.first);
        let next = self.next;
        for entry in piece.entries.iter().skip_while(|entry| entry.id.index < next) {
            self.apply_entry(entry).map_err(|source| {
                let key = keys::archived_log(self.state.cluster(), line, first);
                ArchiveError::Damaged { key, source }
            })?;
        }
        self.tail.end_piece(&self.state);
        Ok(())
    }

    /// Applies a command that the archive does not have, with the state's time.
    pub fn append(&mut self, body: CommandBody) -> CommandReply {
        let index = AppliedIndex(self.next);
        self.next += 1;
        self.state.apply(index, &Command { time: self.state.time(), body }).reply
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<(), DecodeError> {
        let index = AppliedIndex(entry.id.index);
        let command = match &entry.payload {
            EntryContent::Blank => None,
            EntryContent::Membership(membership) => {
                self.controllers = addresses(membership);
                None
            }
            EntryContent::Command(bytes) => {
                let command = Command::decode(bytes)?;
                if let CommandBody::RaiseFeatureLevel { to } = command.body {
                    check_feature_level(to)?;
                }
                Some(command)
            }
        };
        self.tail.apply(&mut self.state, index, command);
        self.next = entry.id.index + 1;
        Ok(())
    }
}
