//! The marker object: a bucket belongs to one cluster.
//!
//! Two clusters in one bucket would delete each other's objects. The first cluster writes its id
//! under [`keys::MARKER`] with a create-once write. Every later start reads the marker and refuses
//! that of another cluster. Nothing rewrites it. After a write with an unknown outcome, a read
//! shows the owner.

use bytes::Bytes;
use ottla_env::{Random, delay};
use ottla_model::ClusterId;
use thiserror::Error;

use crate::limits::{MARKER_ATTEMPTS_MAX, READ_PAUSE_FIRST};
use crate::{Store, StoreError, StoreErrorKind, get_decoded, keys};

/// The first line of a marker. A later version may add lines.
const HEADING: &str = "ottla bucket marker 1";

/// The reason why a bucket cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ClaimError {
    /// The marker is another cluster's.
    #[error(
        "the object store belongs to another cluster: its marker '{}' names cluster {owner}, this \
         cluster is {cluster}; use another bucket or prefix",
        keys::MARKER
    )]
    Foreign {
        /// The owner in the marker.
        owner: ClusterId,
        /// This cluster.
        cluster: ClusterId,
    },
    /// The object under the marker's key is not a marker.
    #[error("the object '{key}' is not an Ottla marker: {0}", key = keys::MARKER)]
    NotAMarker(String),
    /// The store failed.
    #[error("the object store's marker '{key}' could not be read or written: {0}", key = keys::MARKER)]
    Store(#[from] StoreError),
}

/// Claims the bucket for a cluster: checks the marker, or writes it if there is none. Then it
/// prepares the cluster's folders. It can be repeated.
pub async fn claim_bucket(
    store: &dyn Store,
    cluster: ClusterId,
    random: &Random,
) -> Result<(), ClaimError> {
    let mut attempt = 1;
    loop {
        match claim_once(store, cluster).await {
            Err(ClaimError::Store(error))
                if attempt < MARKER_ATTEMPTS_MAX
                    && matches!(
                        error.kind(),
                        StoreErrorKind::Retry
                            | StoreErrorKind::RetryUnknown
                            | StoreErrorKind::NotFound
                    ) =>
            {
                tracing::debug!(%error, attempt, "claim bucket");
                delay(random.jitter(READ_PAUSE_FIRST * 2u32.pow(attempt))).await;
                attempt += 1;
            }
            done => return done,
        }
    }
}

/// Reads which cluster owns the bucket. `None`: the bucket has no marker.
///
/// # Errors
/// When the store does not answer, or the object under the marker's key is not a marker.
pub async fn bucket_owner(store: &dyn Store) -> Result<Option<ClusterId>, ClaimError> {
    match get_decoded(store, keys::MARKER, |marker| owner(&marker)).await {
        Err(ClaimError::Store(error)) if error.kind() == StoreErrorKind::NotFound => Ok(None),
        owner => owner.map(Some),
    }
}

async fn claim_once(store: &dyn Store, cluster: ClusterId) -> Result<(), ClaimError> {
    let body = Bytes::from(format!("{HEADING}\ncluster {cluster}\n"));
    let mut owner = bucket_owner(store).await?;
    if owner.is_none() && !store.put_if_absent(keys::MARKER, body).await? {
        // Another node was first. It may belong to this cluster.
        owner = bucket_owner(store).await?;
        if owner.is_none() {
            return Err(StoreError::NotFound { key: keys::MARKER.to_owned() }.into());
        }
    }
    if let Some(owner) = owner.filter(|owner| *owner != cluster) {
        return Err(ClaimError::Foreign { owner, cluster });
    }
    let mut folders = keys::object_folders(cluster);
    folders.extend([keys::archived_log_folder(cluster), keys::archived_snapshot_folder(cluster)]);
    Ok(store.prepare(&folders).await?)
}

/// The owner that a marker names.
fn owner(marker: &[u8]) -> Result<ClusterId, ClaimError> {
    let text = std::str::from_utf8(marker)
        .map_err(|_| ClaimError::NotAMarker("it is not text".to_owned()))?;
    let mut lines = text.lines();
    if lines.next() != Some(HEADING) {
        return Err(ClaimError::NotAMarker(format!("it does not begin with '{HEADING}'")));
    }
    let owner = lines
        .find_map(|line| line.strip_prefix("cluster "))
        .ok_or_else(|| ClaimError::NotAMarker("it names no cluster".to_owned()))?;
    let unknown = || ClaimError::NotAMarker(format!("'{owner}' is not the id of a cluster"));
    ClusterId::parse(owner).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_names_its_owner() {
        let marker = format!("{HEADING}\ncluster {}\n", ClusterId(1));
        assert_eq!(owner(marker.as_bytes()), Ok(ClusterId(1)));
        for other in [&b"hello"[..], b"\xff", format!("{HEADING}\ncluster x\n").as_bytes()] {
            assert!(matches!(owner(other), Err(ClaimError::NotAMarker(_))));
        }
    }

    #[tokio::test]
    async fn the_owner_of_a_bucket_is_read_from_its_marker() {
        let store = crate::memory();
        assert_eq!(bucket_owner(&*store).await, Ok(None));
        claim_bucket(&*store, ClusterId(7), &Random::seeded(1)).await.unwrap();
        assert_eq!(bucket_owner(&*store).await, Ok(Some(ClusterId(7))));
    }
}
