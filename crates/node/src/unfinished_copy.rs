//! The note in the store of a new cluster whose objects are being copied.
//!
//! The copy takes as long as its bytes need, and can be cut off. The note has the new cluster's id, so that a
//! repetition finds the objects that are there already. The marker of the cluster takes its place at the end:
//! a server refuses a store with the note alone.

use bytes::Bytes;
use ottla_model::{ClusterId, TimestampMs};
use ottla_object_io::{Store, StoreError, StoreErrorKind, get_decoded, keys};

/// The key of the note.
const KEY: &str = keys::UNFINISHED_COPY;

/// Its first line.
const HEADING: &str = "ottla unfinished restore 1";

/// A failed read or write of an [`UnfinishedCopy`].
#[derive(Debug, thiserror::Error)]
pub enum UnfinishedCopyError {
    /// The store failed.
    #[error("cannot access the restore marker '{KEY}'")]
    Store(#[from] StoreError),
    /// The object under the note's key is something else.
    #[error("the object '{KEY}' is not a valid restore marker: choose another bucket or prefix")]
    Damaged,
    /// Another restore wrote its note first.
    #[error(
        "another process is restoring a cluster into the same object store: wait for it to \
         finish, or choose another bucket or prefix"
    )]
    Conflict,
}

/// An unfinished copy of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnfinishedCopy {
    /// The new cluster.
    pub cluster: ClusterId,
    /// The old one.
    pub of: ClusterId,
    /// The time of the state that is copied.
    pub at: TimestampMs,
}

impl UnfinishedCopy {
    /// Reads the note, if there is one.
    pub async fn read(store: &dyn Store) -> Result<Option<Self>, UnfinishedCopyError> {
        let decode = |bytes: Bytes| {
            let text = std::str::from_utf8(&bytes).ok();
            text.and_then(Self::parse).ok_or(UnfinishedCopyError::Damaged)
        };
        match get_decoded(store, KEY, decode).await {
            Ok(note) => Ok(Some(note)),
            Err(UnfinishedCopyError::Store(error)) if error.kind() == StoreErrorKind::NotFound => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Writes the note.
    ///
    /// # Errors
    /// When the store does not answer, or another process was faster: its copy is of another cluster.
    pub async fn write(self, store: &dyn Store) -> Result<(), UnfinishedCopyError> {
        let Self { cluster, of, at } = self;
        let text = format!("{HEADING}\ncluster {cluster}\nof {of}\nat {}\n", at.0);
        store.put_if_absent(KEY, Bytes::from(text)).await?;
        if Self::read(store).await? != Some(self) {
            return Err(UnfinishedCopyError::Conflict);
        }
        Ok(())
    }

    /// Deletes the note. It can be repeated.
    pub async fn delete(store: &dyn Store) -> Result<(), UnfinishedCopyError> {
        Ok(store.delete(KEY).await?)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        if lines.next() != Some(HEADING) {
            return None;
        }
        let cluster = ClusterId::parse(lines.next()?.strip_prefix("cluster ")?)?;
        let of = ClusterId::parse(lines.next()?.strip_prefix("of ")?)?;
        let at = TimestampMs(lines.next()?.strip_prefix("at ")?.parse().ok()?);
        Some(Self { cluster, of, at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_note_stays_until_it_is_deleted() {
        let store = ottla_object_io::memory();
        let note =
            |id| UnfinishedCopy { cluster: ClusterId(id), of: ClusterId(1), at: TimestampMs(5) };
        assert_eq!(UnfinishedCopy::read(&*store).await.unwrap(), None);
        note(2).write(&*store).await.unwrap();
        let refused = note(3).write(&*store).await.unwrap_err().to_string();
        assert!(refused.contains("another process"), "{refused}");
        assert_eq!(UnfinishedCopy::read(&*store).await.unwrap(), Some(note(2)));
        UnfinishedCopy::delete(&*store).await.unwrap();
        assert_eq!(UnfinishedCopy::read(&*store).await.unwrap(), None);
        store.put_if_absent(KEY, Bytes::from_static(b"hello")).await.unwrap();
        assert!(UnfinishedCopy::read(&*store).await.is_err());
    }
}
