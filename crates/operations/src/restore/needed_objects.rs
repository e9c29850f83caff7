//! The objects that a state needs: which of them another store lacks, and their copies there.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt, stream};
use ottla_control_plane::state::State;
use ottla_format::state::ObjectStatus;
use ottla_model::{ClusterId, ObjectId, ObjectName, TopicId, TopicName};
use ottla_object_io::{FolderListing, ListedObject, ObjectCopier, Store, StoreErrorKind, keys};

use super::error::RestoreError;
use crate::progress::{self, StepUnit};

/// Objects that are copied at the same time: 550 MiB with full ones and 2 GiB with large ones, when they pass this process.
const COPIES_AT_ONCE: usize = 8;

/// Folders that are listed at the same time. The cluster is down while a restore lists hundreds of them.
const LISTINGS_AT_ONCE: usize = 16;

/// An object with records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeededObject {
    /// Its number in the state.
    pub id: ObjectId,
    /// Its name.
    pub name: ObjectName,
    /// Its length.
    pub bytes: u64,
}

/// The progress of the copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyProgress {
    /// Objects that are in the new store.
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The objects among them that the store copied by itself.
    pub by_service: u64,
    /// All objects.
    pub objects_needed: u64,
    /// Their bytes.
    pub bytes_needed: u64,
}

/// The objects with records of a state.
pub fn needed_objects(state: &State) -> Vec<NeededObject> {
    let live = state.objects().iter().filter(|(_, object)| object.status == ObjectStatus::Live);
    live.map(|(id, object)| NeededObject { id, name: object.name, bytes: object.size }).collect()
}

/// Parts objects into those that a cluster's store has, and others.
///
/// # Errors
/// When the store does not answer.
pub async fn find_objects(
    (store, cluster): (&dyn Store, ClusterId),
    needed: Vec<NeededObject>,
) -> Result<(Vec<NeededObject>, Vec<NeededObject>), RestoreError> {
    let listed = list_objects(store, cluster).await?;
    let is_listed = |object: &NeededObject| {
        listed.get(&object.name).is_some_and(|entry| entry.size == object.bytes)
    };
    Ok(needed.into_iter().partition(is_listed))
}

/// All objects in a cluster's store.
///
/// # Errors
/// When the store does not answer.
pub async fn list_objects(
    store: &dyn Store,
    cluster: ClusterId,
) -> Result<BTreeMap<ObjectName, ListedObject>, RestoreError> {
    let mut listed = BTreeMap::new();
    let folders = keys::object_folders(cluster).into_iter();
    progress::begin_counted("listing the bucket", StepUnit::Folders, folders.len() as u64);
    let listings =
        folders.map(|folder| FolderListing::new(store, [folder]).collect::<_, Vec<_>>(Some));
    let mut listings = stream::iter(listings).buffered(LISTINGS_AT_ONCE);
    while let Some(entries) = listings.next().await {
        let entries = entries.map_err(|error| RestoreError::Store("list the objects", error))?;
        let named = |entry: ListedObject| Some((keys::object_name(cluster, &entry.key)?, entry));
        listed.extend(entries.into_iter().filter_map(named));
        progress::advance(1);
    }
    progress::begin("comparing the objects with the metadata");
    Ok(listed)
}

/// Copies objects from one cluster's folders into another's, and returns those that were missing. `copied` hears of
/// each copy, and whether the store made it by itself. An object is taken from `objects` when its copy begins.
///
/// # Errors
/// When an object cannot be read or written.
pub async fn copy_objects(
    copier: &ObjectCopier,
    (from, to): (ClusterId, ClusterId),
    objects: impl IntoIterator<Item = NeededObject>,
    mut copied: impl FnMut(&NeededObject, bool),
) -> Result<Vec<NeededObject>, RestoreError> {
    // After a failure the running copies finish: a cancelled one can leave an object that nothing has verified.
    let has_failed = AtomicBool::new(false);
    let unless_failed =
        |object: NeededObject| (!has_failed.load(Ordering::Relaxed)).then_some(object);
    let copies = objects.into_iter().map_while(unless_failed).map(|object| async move {
        let (old, new) = (keys::object(from, &object.name), keys::object(to, &object.name));
        (object, copier.copy(&old, &new, object.bytes).await)
    });
    let mut copies = stream::iter(copies).buffer_unordered(COPIES_AT_ONCE);
    let (mut missing, mut failure) = (Vec::new(), None);
    while let Some((object, done)) = copies.next().await {
        match done {
            Ok(by_service) => copied(&object, by_service),
            Err(error) if error.kind() == StoreErrorKind::NotFound => missing.push(object),
            Err(error) => {
                has_failed.store(true, Ordering::Relaxed);
                failure.get_or_insert(RestoreError::Store("copy an object", error));
            }
        }
    }
    failure.map_or(Ok(missing), Err)
}

/// The records in objects: a line for each partition and object, as many as `max`.
pub fn records_in(state: &State, objects: &[NeededObject], max: usize) -> Vec<String> {
    let objects: Vec<ObjectId> = objects.iter().take(max).map(|object| object.id).collect();
    let plan = state.extents_and_indexes_in(&objects);
    let topics = state.view([]).topics;
    let names: BTreeMap<TopicId, &TopicName> =
        topics.iter().map(|topic| (topic.id, &topic.name)).collect();
    let line = |extent: &ottla_control_api::PlannedExtent| {
        let object = plan.inputs.get(extent.input as usize)?;
        let topic = names.get(&extent.partition.topic)?;
        let records = format!(
            "records {} to {} of {topic}-{}",
            extent.base_offset, extent.last_offset, extent.partition.index
        );
        let name = object.name;
        Some(match (extent.is_indexed(), objects.contains(&object.id)) {
            (false, _) => format!("{records} in {name}"),
            (true, true) => {
                format!("the lists of {records} (their index object {name} can be rebuilt)")
            }
            (true, false) => {
                format!("some or none of the {records} (listed by {name})")
            }
        })
    };
    plan.extents.iter().filter_map(line).take(max).collect()
}
