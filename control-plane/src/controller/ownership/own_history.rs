//! The comparison of a controller's history with the one that its bucket records, in both directions.
//!
//! The bucket names entries: one in its newest claim, and the last one of its archive. A log that lacks one of them,
//! or has other content there, is an older copy or a clone. The data directory keeps the last claim that this node
//! wrote. A bucket whose newest claim is behind that one is an older copy itself.

use std::io;

use ottla_env::compiled_once;
use ottla_format::claim::{Claim, ClaimKind, EntryMark};
use ottla_format::command::Command;
use ottla_format::raft_entry::EntryContent;
use ottla_model::{AppliedIndex, ArchiveLine, ClusterId};
use ottla_object_io::{Store, StoreError};
use thiserror::Error;

use crate::archive::claims::ChainEnd;
use crate::archive::{ArchiveError, ArchiveListing, line_of, read_piece};
use crate::limits::ARCHIVE_PIECE_BYTES;
use crate::raft_log::RaftLog;
use crate::state::State;

/// The reason why a history does not own the bucket. Each message names the way out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Divergence {
    /// The bucket names an entry that the log lacks, or another leader of the same term.
    #[error(
        "another control plane has continued this cluster in the object store, so this data \
         directory is an older copy or a clone. If the other one runs, keep this node stopped. \
         Otherwise run `ottla controller restore` with an empty --data-dir"
    )]
    OtherHistory,
    /// A restore has ended this history.
    #[error(
        "this cluster was restored from its object store and continues elsewhere, so this data \
         directory is an older copy. If the restored controller is lost too, or the restore did \
         not finish, run `ottla controller restore` with an empty --data-dir"
    )]
    Restored,
    /// The bucket lacks what this history wrote to it.
    #[error(
        "the object store is an older copy: it lacks what this cluster has written to it. To \
         continue from that copy, run `ottla controller restore` with an empty --data-dir. \
         Otherwise set object_store.url (--object-store) to the current store. If other \
         controllers lead there, start this one again"
    )]
    OlderBucket,
    /// The bucket lacks objects that were committed after its newest claim.
    #[error(
        "the object store is an older copy, or has lost objects: it lacks recent records of this \
         cluster. To continue from that copy, run `ottla controller restore` with an empty \
         --data-dir. Otherwise set object_store.url (--object-store) to the current store. To \
         start without those records, and skip them with `ottla fsck --repair`, set \
         controller.accept_loss_up_to = {up_to}"
    )]
    MissingObjects {
        /// The number of the newest live object. It stays the same until the next commit.
        up_to: u64,
    },
}

/// The entries that a bucket names.
#[derive(Clone, Debug, Default)]
pub struct BucketMarks {
    end: ChainEnd,
    /// The last archived entry, unless the claim has ended its line.
    archived: Option<(ArchiveLine, EntryMark)>,
    /// The first line without an archive.
    unused_line: ArchiveLine,
}

impl BucketMarks {
    /// Reads them. A damaged archive names no entry: the archiver continues it from a snapshot.
    ///
    /// # Errors
    /// When the store does not answer, or a later release wrote the claim.
    pub async fn read(store: &dyn Store, cluster: ClusterId) -> Result<Self, ArchiveError> {
        let end = ChainEnd::read(store, cluster).await?;
        let listing = match ArchiveListing::read(store, cluster).await {
            // Too long to be listed.
            Err(StoreError::Invalid { .. }) => ArchiveListing::default(),
            listing => listing?,
        };
        let is_current =
            |line: &ArchiveLine| end.claim.as_ref().is_none_or(|own| own.line <= *line);
        let mut archived = None;
        if let Some(line) = listing.newest_line().filter(is_current)
            && let Some(first) = listing.last_piece(line)
        {
            archived = match read_piece(store, cluster, line, first).await {
                Ok(piece) => piece.entries.last().map(|last| (line, EntryMark::of(last))),
                Err(ArchiveError::Damaged { .. } | ArchiveError::Misplaced(_)) => None,
                Err(error) => return Err(error),
            };
        }
        Ok(Self { end, archived, unused_line: listing.unused_line() })
    }

    /// The address of the last leader that claimed the bucket.
    pub fn holder_address(&self) -> Option<&str> {
        self.end.claim.as_ref().map(|claim| claim.address.as_str())
    }

    /// The highest entry that a history of this line must have.
    pub fn height(&self, line: ArchiveLine) -> AppliedIndex {
        let claim =
            self.end.claim.iter().filter(|claim| !claim.kind.is_fence() || claim.line > line);
        let archived = self.archived.filter(|(of, _)| *of >= line).map(|(_, mark)| mark);
        let marks = claim.map(|claim| claim.entry).chain(archived);
        AppliedIndex(marks.map(|mark| mark.id.index).max().unwrap_or(0))
    }

    /// The line in which a history of the line `own` continues after an accepted loss. No other history has used it.
    pub fn line_after_loss(&self, own: ArchiveLine) -> ArchiveLine {
        match &self.end.claim {
            // The acceptance was cut off, or another controller is at it.
            Some(claim) if claim.kind == ClaimKind::Loss && claim.line >= own => claim.line,
            claim => {
                let used = claim.as_ref().map_or(own, |claim| claim.line.max(own));
                ArchiveLine(used.0.saturating_add(1)).max(self.unused_line)
            }
        }
    }
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryComparison {
    /// The line of the controller's history.
    pub line: ArchiveLine,
    /// The highest entry that the bucket has seen. For an older bucket, the highest that it should have seen.
    pub height: AppliedIndex,
    /// `None`: the history continues that of the bucket.
    pub divergence: Option<Divergence>,
}

/// A controller's log, with a state that the log continues.
#[derive(Clone, Debug)]
pub struct OwnHistory {
    pub(crate) log: RaftLog,
    pub(crate) state: State,
    /// The last claim that this node wrote.
    pub(crate) last_claim: Option<Claim>,
}

impl OwnHistory {
    /// Compares it with a bucket.
    ///
    /// # Errors
    /// When the log cannot be read.
    #[compiled_once]
    pub async fn compare(&self, marks: &BucketMarks) -> io::Result<HistoryComparison> {
        let compared = self.compare_as(line_of(&self.state), marks).await?;
        if compared.divergence.is_none() {
            return Ok(compared);
        }
        // The rest of the log may accept a loss.
        self.compare_as(line_of(&self.state_at_end().await?), marks).await
    }

    /// The state behind the last entry of the log, committed or not.
    ///
    /// # Errors
    /// When the log cannot be read.
    #[compiled_once]
    pub async fn state_at_end(&self) -> io::Result<State> {
        let mut state = self.state.clone();
        let end = self.log.ends().1.map_or(0, |last| last.index + 1);
        while state.applied().0 + 1 < end {
            let next = state.applied().0 + 1;
            let entries = self.log.read_up_to(next..end, ARCHIVE_PIECE_BYTES).await?;
            if entries.first().is_none_or(|first| first.entry.id.index != next) {
                break;
            }
            for entry in entries.iter().map(|logged| &logged.entry) {
                let index = AppliedIndex(entry.id.index);
                match &entry.payload {
                    EntryContent::Blank | EntryContent::Membership(_) => state.skip_to(index),
                    EntryContent::Command(bytes) => {
                        state.apply(index, &Command::decode(bytes).map_err(io::Error::other)?);
                    }
                }
            }
        }
        Ok(state)
    }

    async fn compare_as(
        &self,
        line: ArchiveLine,
        marks: &BucketMarks,
    ) -> io::Result<HistoryComparison> {
        let mut divergence = match &marks.end.clone().with_own(self.last_claim.as_ref()).claim {
            Some(claim) => self.compare_claim(line, claim).await?,
            None => None,
        };
        if let Some((of, mark)) = marks.archived.filter(|(of, _)| *of >= line)
            && !self.has(line, (of, mark)).await?
        {
            divergence = divergence.or(Some(Divergence::OtherHistory));
        }
        let mut height = marks.height(line);
        if let (Some(Divergence::OlderBucket), Some(own)) = (divergence, &self.last_claim) {
            height = height.max(AppliedIndex(own.entry.id.index));
        }
        Ok(HistoryComparison { line, height, divergence })
    }

    /// Compares it, as a history of `line`, with the bucket's newest claim.
    pub(crate) async fn compare_claim(
        &self,
        line: ArchiveLine,
        claim: &Claim,
    ) -> io::Result<Option<Divergence>> {
        let progress = |claim: &Claim| (claim.line, claim.entry.id.index);
        let is_continued = match claim.kind.is_fence() {
            true => line >= claim.line,
            false => self.has(line, (claim.line, claim.entry)).await?,
        };
        Ok(if !is_continued && claim.kind == ClaimKind::Restore {
            Some(Divergence::Restored)
        } else if !is_continued {
            Some(Divergence::OtherHistory)
        } else if self.last_claim.as_ref().is_some_and(|own| progress(own) > progress(claim)) {
            Some(Divergence::OlderBucket)
        } else {
            None
        })
    }

    /// Whether this leader knows that no claim followed this one: it wrote the claim, and no other node has led since.
    pub(crate) fn knows_as_last(&self, claim: &Claim) -> bool {
        let mut since = self.log.ids(claim.entry.id.index);
        since.retain(|id| id.term >= claim.term);
        self.last_claim.as_ref().is_some_and(|own| own.holder == claim.holder)
            && self.log.ends().0.is_none_or(|purged| purged.term <= claim.term)
            && since.iter().all(|id| id.node == since[0].node)
    }

    /// Whether the log has an entry of the line `of`. For a purged one, only lines and terms can tell.
    async fn has(
        &self,
        line: ArchiveLine,
        (of, mark): (ArchiveLine, EntryMark),
    ) -> io::Result<bool> {
        let index = mark.id.index;
        Ok(match self.log.read(index..index.saturating_add(1)).await?.first() {
            Some(own) if mark.crc.is_some() => EntryMark::of(&own.entry) == mark,
            Some(own) => own.entry.id == mark.id,
            None => self.log.ends().0.is_some_and(|purged| {
                purged.index >= index && (line, purged.term) >= (of, mark.id.term)
            }),
        })
    }
}
