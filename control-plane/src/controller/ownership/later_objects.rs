//! The check that a bucket has the objects that were committed after its newest claim.
//!
//! Only the controller that wrote a later claim knows of it. Every other leader recognises an older copy of the bucket
//! by a run of objects that it lacks. A copy that replaced the bucket of a busy cluster has objects on both sides of
//! that run: those from before it was taken, and those that brokers uploaded into it.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ottla_model::{ClusterId, ObjectId, ObjectName};
use ottla_object_io::{ReadCause, Store, StoreError, StoreErrorKind, keys};

use crate::limits::MISSING_RUN_OBJECTS;
use crate::state::State;

/// The newest live object, if the store lacks a run of those from the number `from` on. `None` for `from`: the bucket
/// has no claim.
pub(crate) async fn find_missing_run(
    store: &dyn Store,
    state: &State,
    from: Option<ObjectId>,
) -> Result<Option<ObjectId>, StoreError> {
    let later = state.objects().after(from.and_then(|from| from.0.checked_sub(1)).map(ObjectId));
    let live = later.filter(|(_, object)| object.references > 0);
    let (ids, names): (Vec<ObjectId>, Vec<ObjectName>) =
        live.map(|(id, object)| (id, object.name)).unzip();
    let last = names.len().saturating_sub(MISSING_RUN_OBJECTS);
    // A lifecycle rule that has deleted the claims has deleted the older objects too.
    let starts = if from.is_some() { BTreeSet::from([0, last / 2, last]) } else { [last].into() };
    let mut runs = Vec::new();
    for start in starts {
        runs.push(lacks_first(store, state.cluster(), &names[start..]));
    }
    let is_missing = try_join_all(runs).await?.contains(&true);
    Ok(ids.last().copied().filter(|_| is_missing))
}

/// Whether the store lacks each of the first objects.
async fn lacks_first(
    store: &dyn Store,
    cluster: ClusterId,
    names: &[ObjectName],
) -> Result<bool, StoreError> {
    // A few objects are read several times: one wrong answer must not end the controller.
    for name in names.iter().cycle().take(MISSING_RUN_OBJECTS) {
        if has_object(store, &keys::object(cluster, name)).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the store has an object, whole or damaged.
pub(crate) async fn has_object(store: &dyn Store, key: &str) -> Result<bool, StoreError> {
    match store.get_range(key, 0..1, ReadCause::Inspect).await {
        Ok(_) | Err(StoreError::Corrupt { .. }) => Ok(true),
        Err(error) if error.kind() == StoreErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
