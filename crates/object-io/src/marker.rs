//! The marker object: a bucket belongs to one cluster.
//!
//! Two clusters in one bucket would delete each other's objects. The first cluster writes its id
//! under [`keys::MARKER`] with a create-once write. Every later start reads the marker and refuses
//! that of another cluster. After a write with an unknown outcome, a read shows the owner.
//!
//! The marker is the oldest object of a bucket, so a lifecycle rule can delete it. The keys of the other objects
//! name their cluster, too. Only that cluster claims such a bucket, and [`repair_marker`] replaces a damaged marker.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_env::{Random, delay};
use ottla_model::ClusterId;
use thiserror::Error;

use crate::limits::{MARKER_ATTEMPTS_MAX, READ_PAUSE_FIRST};
use crate::{FolderListing, ListedObject, Store, StoreError, StoreErrorKind, get_decoded, keys};

/// The first line of a marker. A later version may add lines.
const HEADING: &str = "ottla bucket marker 1";

/// The reason why a bucket cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ClaimError {
    /// The marker is another cluster's; without a marker, the objects are.
    #[error(
        "the object store belongs to another cluster: its marker '{}' or its objects name cluster \
         {owner}, this cluster is {cluster}; use another bucket or prefix. If that cluster has lost \
         its controllers' disks, run `ottla controller restore` with an empty --data-dir",
        keys::MARKER
    )]
    Foreign {
        /// The owner.
        owner: ClusterId,
        /// This cluster.
        cluster: ClusterId,
    },
    /// The object under the marker's key is not a marker.
    #[error(
        "the object '{key}' is not an Ottla marker: {0}; if this is the cluster's own object store, \
         `ottla fsck --repair` writes the marker again",
        key = keys::MARKER
    )]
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

/// The cluster of a bucket: that of its marker, or of its objects when the marker is lost or damaged. `None`: the
/// bucket has no marker, and not the objects of exactly one cluster.
///
/// # Errors
/// When the store does not answer, or neither a damaged marker nor the objects name a cluster.
pub async fn bucket_cluster(store: &dyn Store) -> Result<Option<ClusterId>, ClaimError> {
    let marked = match bucket_owner(store).await {
        Ok(Some(owner)) if has_heights(store, owner).await? => return Ok(Some(owner)),
        Err(error @ ClaimError::Store(_)) => return Err(error),
        marked => marked,
    };
    // A backup has only an archive, and a copy that is not complete has its note.
    let (users, is_unfinished) = clusters_in(store, &["wal", "merged", "height"]).await?;
    match users.first() {
        Some(only) if users.len() == 1 && !is_unfinished => Ok(Some(*only)),
        _ => marked,
    }
}

/// Writes a lost or damaged marker again. Returns whether it did. It can be repeated.
///
/// # Errors
/// When the objects in the bucket are not this cluster's, or the store does not answer.
pub async fn repair_marker(
    store: &dyn Store,
    cluster: ClusterId,
    random: &Random,
) -> Result<bool, ClaimError> {
    match bucket_owner(store).await {
        Ok(Some(owner)) if owner == cluster => return Ok(false),
        Err(error @ ClaimError::Store(_)) => return Err(error),
        _ => {}
    }
    match bucket_cluster(store).await? {
        Some(owner) if owner == cluster => {}
        Some(owner) => return Err(ClaimError::Foreign { owner, cluster }),
        None => return Err(StoreError::NotFound { key: keys::MARKER.to_owned() }.into()),
    }
    store.delete(keys::MARKER).await?;
    claim_bucket(store, cluster, random).await.map(|()| true)
}

/// Checks that a cluster may use the bucket, and writes nothing. Returns whether the bucket has its marker.
///
/// # Errors
/// When the marker or, without one, the objects are another cluster's. Those of [`bucket_owner`].
pub async fn check_bucket(store: &dyn Store, cluster: ClusterId) -> Result<bool, ClaimError> {
    let marked = bucket_owner(store).await?;
    let mut owner = marked;
    if marked.is_none() && !has_heights(store, cluster).await? {
        let (users, _) = clusters_in(store, &["wal", "merged", "archive"]).await?;
        owner = users.into_iter().find(|user| *user != cluster);
    }
    match owner {
        Some(owner) if owner != cluster => Err(ClaimError::Foreign { owner, cluster }),
        _ => Ok(marked.is_some()),
    }
}

/// Whether a cluster has run on the bucket.
async fn has_heights(store: &dyn Store, cluster: ClusterId) -> Result<bool, StoreError> {
    Ok(!store.list(&keys::height_folder(cluster)).await?.is_empty())
}

/// The clusters that have objects in these areas, and whether the bucket has the note of an unfinished copy.
async fn clusters_in(
    store: &dyn Store,
    areas: &[&str],
) -> Result<(BTreeSet<ClusterId>, bool), StoreError> {
    let mut is_unfinished = false;
    let clusters =
        FolderListing::new(store, [String::new()]).collect(|ListedObject { key, .. }| {
            is_unfinished |= key == keys::UNFINISHED_COPY;
            ClusterId::parse(key.split_once('/')?.0).filter(|_| areas.contains(&keys::area(&key)))
        });
    Ok((clusters.await?, is_unfinished))
}

async fn claim_once(store: &dyn Store, cluster: ClusterId) -> Result<(), ClaimError> {
    let body = Bytes::from(format!("{HEADING}\ncluster {cluster}\n"));
    let mut owner = check_bucket(store, cluster).await?.then_some(cluster);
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

    /// A bucket of cluster 7 with an object, whose marker has this content.
    async fn used_bucket(marker: Option<String>) -> std::sync::Arc<dyn Store> {
        let store = crate::memory();
        let object = format!("{}/wal/00/object", ClusterId(7));
        store.put_if_absent(&object, Bytes::from_static(b"records")).await.unwrap();
        if let Some(marker) = marker {
            store.put_if_absent(keys::MARKER, marker.into()).await.unwrap();
        }
        store
    }

    #[tokio::test]
    async fn only_the_cluster_of_the_objects_claims_a_bucket_without_a_marker() {
        let (store, random) = (used_bucket(None).await, Random::seeded(1));
        let (owner, cluster) = (ClusterId(7), ClusterId(8));
        let refused = claim_bucket(&*store, cluster, &random).await;
        assert_eq!(refused, Err(ClaimError::Foreign { owner, cluster }));
        claim_bucket(&*store, owner, &random).await.unwrap();
        assert_eq!(bucket_owner(&*store).await, Ok(Some(owner)));
    }

    #[tokio::test]
    async fn a_lost_or_damaged_marker_is_repaired_for_the_cluster_of_the_objects() {
        let (owner, random) = (ClusterId(7), Random::seeded(1));
        let flipped = format!("{HEADING}\ncluster {}\n", ClusterId(6));
        for marker in [None, Some("noise".to_owned()), Some(flipped)] {
            let store = used_bucket(marker).await;
            assert_eq!(bucket_cluster(&*store).await, Ok(Some(owner)));
            repair_marker(&*store, ClusterId(8), &random).await.unwrap_err();
            assert_eq!(repair_marker(&*store, owner, &random).await, Ok(true));
            assert_eq!(repair_marker(&*store, owner, &random).await, Ok(false));
        }
        repair_marker(&*crate::memory(), owner, &random).await.unwrap_err();
    }

    #[tokio::test]
    async fn the_owner_of_a_bucket_is_read_from_its_marker() {
        let store = crate::memory();
        assert_eq!(bucket_owner(&*store).await, Ok(None));
        claim_bucket(&*store, ClusterId(7), &Random::seeded(1)).await.unwrap();
        assert_eq!(bucket_owner(&*store).await, Ok(Some(ClusterId(7))));
    }
}
