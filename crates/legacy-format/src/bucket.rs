//! The comparison of the old state with the object store. It only reads.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use ottla_format::state::ObjectStatus;
use ottla_model::{ClusterId, ObjectName};
use ottla_object_io::{
    ClaimError, ReadCause, Store, StoreErrorKind, bucket_owner, keys, read_heights,
};

use crate::error::MigrationError;
use crate::limits::{FOLDERS_PER_LOG_LINE, LISTINGS_AT_ONCE};
use crate::state::V1State;

/// Checks that the store is the cluster's, knows no later entry than the state, and has its objects.
/// `accepted` is `controller.accept_loss_up_to`.
pub async fn check_store(
    store: &dyn Store,
    cluster: ClusterId,
    state: &V1State,
    accepted: Option<u64>,
) -> Result<(), MigrationError> {
    // Without a readable marker the objects decide: the command that repairs it needs migrated files.
    let has_marker = match bucket_owner(store).await {
        Ok(Some(owner)) if owner != cluster => {
            return Err(MigrationError::ForeignStore { owner, cluster });
        }
        Err(ClaimError::Store(error)) => return Err(MigrationError::Store(error)),
        owner => matches!(owner, Ok(Some(_))),
    };
    let last = state.applied;
    let heights = read_heights(store, cluster).await.map_err(MigrationError::Store)?;
    let height = heights.last().map_or(0, |height| height.0);
    if height > last && accepted != Some(height) {
        return Err(MigrationError::OlderCopy { last, height });
    }
    let Some((count, example)) = missing_objects(store, cluster, state).await? else {
        return Ok(());
    };
    if !has_marker {
        return Err(MigrationError::WrongStore(cluster));
    }
    if accepted != Some(last.max(height)) {
        return Err(MigrationError::MissingObjects { count, example, last });
    }
    tracing::warn!(count, example, "migrating without objects that are missing from the store");
    Ok(())
}

/// The number of live objects that the store lacks or has with another length, and one of their keys.
async fn missing_objects(
    store: &dyn Store,
    cluster: ClusterId,
    state: &V1State,
) -> Result<Option<(usize, String)>, MigrationError> {
    let live = state.objects.values().filter(|object| object.status == ObjectStatus::Live);
    let mut unseen: BTreeMap<ObjectName, u64> = live.map(|one| (one.name, one.size)).collect();
    let folder_of = |name| Some(keys::object(cluster, name).rsplit_once('/')?.0.to_owned());
    let folders: BTreeSet<String> = unseen.keys().filter_map(folder_of).collect();
    let listings: Vec<_> = folders.iter().map(|folder| store.list(folder)).collect();
    let mut listings = stream::iter(listings).buffered(LISTINGS_AT_ONCE).enumerate();
    let mut of_another_length = None;
    while let Some((at, listing)) = listings.next().await {
        if at % FOLDERS_PER_LOG_LINE == 0 {
            tracing::info!(remaining = unseen.len(), "looking for the objects in the store");
        }
        for listed in listing.map_err(MigrationError::Store)? {
            let Some(name) = keys::object_name(cluster, &listed.key) else { continue };
            match unseen.get(&name) {
                Some(size) if *size != listed.size => of_another_length = Some(listed.key),
                _ => drop(unseen.remove(&name)),
            }
        }
    }
    if let Some(key) = of_another_length {
        return Ok(Some((unseen.len(), key)));
    }
    // A listing may be incomplete. The first object that a read misses as well ends the doubt.
    while let Some((name, size)) = unseen.pop_first() {
        let key = keys::object(cluster, &name);
        match store.get_range(&key, size.saturating_sub(1)..size, ReadCause::Inspect).await {
            Ok(_) => {}
            Err(error) if error.kind() == StoreErrorKind::NotFound => {
                return Ok(Some((unseen.len() + 1, key)));
            }
            Err(error) => return Err(MigrationError::Store(error)),
        }
    }
    Ok(None)
}
