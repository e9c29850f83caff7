//! Writing and opening index objects. Neither reads a record.

use ottla_control_api::{MergeAssignment, MergePlan, PlannedExtent, retry};
use ottla_format::command::{CommitMerge, ListedExtent, MergedExtent, OpenIndex, OpenedList};
use ottla_format::object::{ExtentIndexEncoder, IndexedObject, ObjectHeader};
use ottla_model::{ObjectId, ObjectOrigin};
use ottla_object_io::{Payload, ReadCause, StoreError};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::input::classify;
use super::uploads::upload;
use super::{MergeError, MergeLease, MergeParts, Merger};
use crate::index_object::IndexObject;
use crate::limits::{MERGE_COMMIT_TIME, OPENED_EXTENTS_MAX};

impl Merger {
    /// Commits an index object that lists the planned extents. The lease has no other upload in flight.
    pub(super) async fn write_index(
        &self,
        assigned: &MergeAssignment,
        lease: &mut MergeLease,
    ) -> Result<(), MergeError> {
        let MergeParts { control, random, metrics, cluster, .. } = &self.parts;
        let plan = &assigned.plan;
        let objects = plan.inputs.iter();
        let objects: Vec<IndexedObject> = objects
            .map(|object| IndexedObject { id: object.id, name: object.name, size: object.size })
            .collect();
        let mut encoder = ExtentIndexEncoder::new(&objects);
        let mut extents = Vec::new();
        for (indexed, planned) in assigned.indexed_extents() {
            let list: Vec<ListedExtent> =
                planned.iter().map(|extent| plan.listed(extent)).collect();
            extents.push(MergedExtent { position: encoder.push(&list), ..indexed });
        }
        if extents.is_empty() {
            return Ok(());
        }
        let output = lease.take_output();
        let origin = ObjectOrigin::Merged { job: lease.job, nonce: lease.nonce, output };
        let payload = Payload::from(encoder.finish(&ObjectHeader { cluster: *cluster, origin }));
        let size = payload.length;
        let uploaded =
            upload(&self.parts, &self.progress, origin, payload, &Semaphore::new(1)).await;
        let command = CommitMerge {
            lease: lease.epoch,
            output,
            attempt: uploaded.map_err(MergeError::Output)?,
            size,
            level: plan.level,
            inputs: objects.iter().map(|object| object.id).collect(),
            extents,
        };
        let deadline = Instant::now() + MERGE_COMMIT_TIME;
        retry(random, Some(deadline), || control.commit_merge(lease.job, command.clone())).await?;
        metrics.merge.index_objects.with(["written"]).inc();
        Ok(())
    }

    /// Replaces the indexed extents of a plan by those that they list.
    pub(super) async fn open_indexes(
        &self,
        plan: &MergePlan,
        lease: &MergeLease,
    ) -> Result<(), MergeError> {
        let MergeParts { store, cluster, .. } = &self.parts;
        for (input, object) in (0..).zip(&plan.inputs) {
            let own = plan.extents.iter().filter(|extent| extent.input == input);
            let own: Vec<&PlannedExtent> = own.filter(|extent| extent.is_indexed()).collect();
            if own.is_empty() {
                continue;
            }
            let index = IndexObject::read(&**store, *cluster, object, ReadCause::Merge).await;
            match index.and_then(|index| lists_of(&index, plan, &own)) {
                Ok(lists) => self.open_index(object.id, lists, lease).await?,
                Err(error) => return Err(classify(&**store, object.id, error).await),
            }
        }
        Ok(())
    }

    /// Replaces extents of an index object by these lists.
    ///
    /// # Errors
    /// When it ended early. The lists that were committed before stay.
    pub async fn open_index(
        &self,
        index: ObjectId,
        lists: Vec<OpenedList>,
        lease: &MergeLease,
    ) -> Result<(), MergeError> {
        let MergeParts { control, random, metrics, .. } = &self.parts;
        let mut rest = lists.into_iter().peekable();
        while rest.peek().is_some() {
            let mut lists = Vec::new();
            let mut extents = 0;
            while let Some(list) = rest.next_if(|_| extents < OPENED_EXTENTS_MAX) {
                extents += list.extents.len();
                lists.push(list);
            }
            self.progress.note();
            let command = OpenIndex { job: lease.job, lease: lease.epoch, index, lists };
            let deadline = Instant::now() + MERGE_COMMIT_TIME;
            retry(random, Some(deadline), || control.open_index(command.clone())).await?;
        }
        metrics.merge.index_objects.with(["opened"]).inc();
        Ok(())
    }
}

fn lists_of(
    index: &IndexObject,
    plan: &MergePlan,
    indexed: &[&PlannedExtent],
) -> Result<Vec<OpenedList>, StoreError> {
    let extents =
        indexed.iter().filter_map(|planned| Some((planned.partition, plan.extent(planned)?)));
    extents
        .map(|(partition, extent)| Ok(OpenedList { partition, extents: index.list(&extent)? }))
        .collect()
}
