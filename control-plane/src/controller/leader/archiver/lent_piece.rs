//! The start of an archiver behind the piece that the leader before has named in its
//! [loan](crate::controller::ownership::lease_loan).
//!
//! A listing of a day's archive takes many seconds, and inline flushes are declined once the archive is two seconds
//! behind. The named piece takes one read. It also shows that this node's store is the lender's. If the lender has written
//! further pieces, the conditional writes find them one by one.

use ottla_env::delay;
use parking_lot::Mutex;

use super::Archiver;
use crate::archive::{ArchiveError, LogTail};
use crate::limits::ARCHIVE_RETRY_MAX;

impl Archiver {
    /// The index behind the named piece. `None`: there is no loan any more, or the piece cannot be read.
    pub(super) async fn end_of_lent_piece(&self) -> Result<Option<u64>, ArchiveError> {
        let has_loan = self.gate.proof.borrow().extension.borrowed.is_some();
        let named = self.gate.lent_piece.filter(|place| place.line == self.writer.line);
        let Some(place) = named.filter(|_| has_loan && self.gate.may_commit()) else {
            return Ok(None);
        };
        let piece = match self.writer.read_piece(place.first).await {
            Ok(piece) => piece,
            Err(error) => {
                tracing::debug!(%error, "the last leader's piece is not read; listing the archive");
                return Ok(None);
            }
        };
        self.check_own(&piece).await?;
        self.has_lent_piece.send_replace(true);
        Ok(Some(piece.end()))
    }

    /// Whether the next piece needs no claim of this term.
    pub(super) fn may_write_under_loan(&self) -> bool {
        *self.has_lent_piece.borrow() && self.gate.may_commit()
    }

    /// Makes the listing that such a start has left out. Returns only when somebody else continues the cluster.
    pub(super) async fn list_behind_lent_piece(&self, tail: &Mutex<LogTail>) -> ArchiveError {
        // The sender lives as long as this archiver.
        drop(self.has_lent_piece.subscribe().wait_for(|has_piece| *has_piece).await);
        loop {
            match self.list(tail).await {
                Ok(_) => break,
                Err(error @ ArchiveError::Continued(_)) => return error,
                Err(error) => tracing::warn!(%error, "cannot list the archive; retrying"),
            }
            delay(ARCHIVE_RETRY_MAX).await;
        }
        std::future::pending().await
    }
}
