//! Merges in the process of a command. No compactor merges meanwhile.

use std::collections::BTreeSet;

use ottla_control_api::{AssignMerge, MergeMode, PlanMerge, PlannedWork};
use ottla_format::command::ReleaseLease;
use ottla_model::{BrokerAuthor, JobId, ObjectId};
use ottla_storage::merge::{MergeError, MergeLease, MergeResult, move_all};

use super::MergeRun;
use crate::access::{ClusterAccess, bytes_of_plan};
use crate::error::OperationError;
use crate::lease::take_lease;
use crate::progress;

/// See the module.
pub(super) struct LocalMerges<'a> {
    access: &'a ClusterAccess,
    lease: MergeLease,
    unreadable: BTreeSet<ObjectId>,
    /// Several ranges of a pass read the same object.
    inputs: BTreeSet<ObjectId>,
    total: MergeResult,
    index_objects: u64,
    /// The errors about objects that were left out.
    failures: Vec<String>,
}

impl<'a> LocalMerges<'a> {
    pub async fn begin(
        access: &'a ClusterAccess,
        author: BrokerAuthor,
    ) -> Result<Self, OperationError> {
        let acquire =
            async || Ok(MergeLease::acquire(&*access.control, author, &access.random).await?);
        let lease = take_lease(access, JobId::MERGE, acquire).await?;
        let (unreadable, inputs, total, failures) = Default::default();
        Ok(Self { access, lease, unreadable, inputs, total, index_objects: 0, failures })
    }

    /// Does all work of a mode in the objects that exist now. Brokers write faster than small merges end.
    pub async fn run(&mut self, mode: MergeMode) -> Result<(), OperationError> {
        let (access, merger) = (self.access, self.access.merger());
        let before = access.control.merge_overview().await?.next_object;
        loop {
            let objects = PlanMerge { before, except: self.unreadable.iter().copied().collect() };
            let inputs_max = Some(merger.inputs_max());
            let request = AssignMerge { inputs_max, ..self.lease.request(objects, mode.clone()) };
            let assigned = access.control.assign_merge(request).await;
            let assigned = assigned.map_err(MergeError::from)?;
            if !assigned.has_more {
                return Ok(());
            }
            let merging = Box::pin(merger.merge(&assigned, &mut self.lease));
            match progress::reading(&access.metrics, bytes_of_plan(&assigned.plan), merging).await {
                Ok(_) if assigned.plan.work() != PlannedWork::Merge => self.index_objects += 1,
                Ok(merged) => {
                    self.inputs.extend(assigned.plan.inputs.iter().map(|input| input.id));
                    self.total.outputs += merged.outputs;
                    self.total.bytes += merged.bytes;
                    self.total.opaque_batches += merged.opaque_batches;
                }
                Err(error @ MergeError::Input { number, .. }) => {
                    self.failures.push(error.to_string());
                    self.unreadable.insert(number);
                }
                Err(MergeError::ClassRefused { class, topic, reason, .. }) => {
                    let known =
                        access.topics().await?.into_iter().find(|known| known.topic == topic);
                    let name = known.map(|known| known.name.to_string());
                    return Err(MergeError::ClassRefused { class, topic, name, reason }.into());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// A line for each part of the work that was left undone.
    pub fn into_failures(mut self) -> Vec<String> {
        if let count @ 1.. = self.total.opaque_batches {
            self.failures.push(format!(
                "{count} batches are malformed or too large to rewrite, and keep all their records: trim past them"
            ));
        }
        self.failures
    }

    pub fn result(&self) -> MergeRun {
        MergeRun {
            merged_objects: self.inputs.len() as u64,
            new_objects: self.total.outputs,
            bytes: self.total.bytes,
            index_objects: self.index_objects,
        }
    }
}

/// Moves the inline records into objects. The change of the lease also fences a move in flight, whose object may have deleted records.
pub(super) async fn move_inline(
    access: &ClusterAccess,
    author: BrokerAuthor,
) -> Result<(), OperationError> {
    progress::begin("moving inline records");
    let control = &*access.control;
    control.settle_staged().await?;
    let acquire =
        async || Ok(MergeLease::acquire_of(JobId::MOVE, control, author, &access.random).await?);
    let mut lease = take_lease(access, JobId::MOVE, acquire).await?;
    move_all(&access.merger(), control, &mut lease).await?;
    Ok(control.release_lease(ReleaseLease { job: lease.job, lease: lease.epoch }).await?)
}
