//! Carrying out the plan of one merge.

use ottla_control_api::{MergePlan, retry};
use ottla_env::delay;
use ottla_format::command::{CommitMerge, MergeOutcome};
use ottla_format::object::ObjectHeader;
use ottla_model::{Attempt, ObjectName, ObjectOrigin};
use ottla_object_io::{Payload, StoreError, keys};
use tokio::time::Instant;

use super::input::Inputs;
use super::output::MergedObject;
use super::{MergeError, MergeLease, MergeParts, is_damage};
use crate::limits::{MERGE_COMMIT_TIME, MERGE_UPLOAD_ATTEMPTS, UPLOAD_PAUSE_FIRST};

/// Carries out merges. See the module's essay.
#[derive(Debug)]
pub struct Merger {
    pub(super) parts: MergeParts,
}

/// What a merge has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MergeResult {
    /// Objects that were read.
    pub inputs: u64,
    /// Objects that were committed.
    pub outputs: u64,
    /// Bytes of records that were written.
    pub bytes: u64,
    /// Extents that were replaced.
    pub replaced: u64,
    /// Extents that stand in their place.
    pub extents: u64,
}

impl Merger {
    /// A merger; nothing runs until it is called.
    pub fn new(parts: MergeParts) -> Self {
        Self { parts }
    }

    /// Reads the planned extents, and commits objects with the same records.
    ///
    /// # Errors
    /// When it ended early. What was committed before stays.
    pub async fn merge(
        &self,
        plan: &MergePlan,
        lease: &mut MergeLease,
    ) -> Result<MergeResult, MergeError> {
        let mut inputs =
            Inputs::new(&self.parts.store, self.parts.cluster, plan, self.parts.memory);
        inputs.read_time_indexes().await.map_err(MergeError::Read)?;
        self.rewrite(plan, lease, Some(inputs)).await
    }

    /// Gives up the records of the planned extents, which are lost: commits objects whose batches cover
    /// the same offsets and have no records. Consumers continue behind them.
    ///
    /// # Errors
    /// When it ended early. What was committed before stays.
    pub async fn give_up(
        &self,
        plan: &MergePlan,
        lease: &mut MergeLease,
    ) -> Result<MergeResult, MergeError> {
        self.rewrite(plan, lease, None).await
    }

    /// Commits objects with the planned extents. Without inputs, their records are left out.
    async fn rewrite(
        &self,
        plan: &MergePlan,
        lease: &mut MergeLease,
        mut inputs: Option<Inputs<'_>>,
    ) -> Result<MergeResult, MergeError> {
        let mut result = MergeResult { inputs: plan.inputs.len() as u64, ..Default::default() };
        let mut output: Option<(ObjectOrigin, MergedObject)> = None;
        for planned in &plan.extents {
            if let Some((origin, full)) = output.take_if(|(_, object)| object.is_full()) {
                self.commit(plan, lease, origin, full, &mut result).await?;
            }
            let (_, object) = output.get_or_insert_with(|| self.begin(lease));
            let failed = |reason| MergeError::of_input(plan, planned, reason);
            let pushed = match &mut inputs {
                Some(inputs) => {
                    let bytes = inputs.read(planned).await.map_err(|error| {
                        if is_damage(&error) {
                            failed(error.to_string())
                        } else {
                            MergeError::Read(error)
                        }
                    })?;
                    object.push(planned, &bytes, inputs.time_index(planned))
                }
                None => object.push_without_records(planned),
            };
            pushed.map_err(failed)?;
            result.replaced += 1;
        }
        if let Some((origin, last)) = output.filter(|(_, object)| !object.is_empty()) {
            self.commit(plan, lease, origin, last, &mut result).await?;
        }
        Ok(result)
    }

    pub(super) fn begin(&self, lease: &mut MergeLease) -> (ObjectOrigin, MergedObject) {
        let output = lease.take_output();
        let origin = ObjectOrigin::Merged { job: lease.job, nonce: lease.nonce, output };
        let header = ObjectHeader { cluster: self.parts.cluster, origin };
        (origin, MergedObject::new(&header))
    }

    /// Uploads an object and has the state refer to it.
    pub(super) async fn commit(
        &self,
        plan: &MergePlan,
        lease: &MergeLease,
        origin: ObjectOrigin,
        object: MergedObject,
        result: &mut MergeResult,
    ) -> Result<(), MergeError> {
        let bytes = object.bytes();
        let inputs = plan.inputs.iter().map(|input| input.id).collect();
        let uploaded = self.upload_output(lease, origin, object).await?;
        let command = CommitMerge { level: plan.level, inputs, ..uploaded };
        let committed = self.commit_extents(command).await?;
        result.outputs += 1;
        result.bytes += bytes;
        result.extents += committed;
        let metrics = &self.parts.metrics.merge;
        metrics.objects.with(["written"]).inc();
        metrics.bytes.add(bytes);
        Ok(())
    }

    /// Uploads an object. Returns its commit, at level 0 and without inputs.
    pub(super) async fn upload_output(
        &self,
        lease: &MergeLease,
        origin: ObjectOrigin,
        object: MergedObject,
    ) -> Result<CommitMerge, MergeError> {
        let ObjectOrigin::Merged { output, .. } = origin else {
            unreachable!("an output begins with the origin of a job");
        };
        let (payload, extents) = object.finish();
        let size = payload.length;
        let attempt = self.upload(origin, payload).await.map_err(MergeError::Output)?;
        Ok(CommitMerge {
            lease: lease.epoch,
            output,
            attempt,
            size,
            level: 0,
            inputs: Vec::new(),
            extents,
        })
    }

    /// Returns the number of extents that are in use.
    async fn commit_extents(&self, command: CommitMerge) -> Result<u64, MergeError> {
        let written = command.extents.len() as u64;
        let MergeParts { control, random, .. } = &self.parts;
        let deadline = Instant::now() + MERGE_COMMIT_TIME;
        let commit = || control.commit_merge(command.clone());
        Ok(match retry(random, Some(deadline), commit).await? {
            MergeOutcome::Committed { extents } => u64::from(extents),
            // The reply to an earlier call was lost.
            MergeOutcome::DecidedEarlier => written,
        })
    }

    /// Writes an object, under a new key for each attempt.
    async fn upload(&self, origin: ObjectOrigin, payload: Payload) -> Result<Attempt, StoreError> {
        let MergeParts { store, cluster, random, .. } = &self.parts;
        let mut attempt = Attempt(0);
        loop {
            let key = keys::object(*cluster, &ObjectName { origin, attempt });
            let error = match store.put(&key, payload.clone()).await {
                Ok(done) if done.bytes == payload.length => return Ok(attempt),
                Ok(done) => {
                    let reason =
                        format!("the store holds {} of {} bytes", done.bytes, payload.length);
                    StoreError::Corrupt { key, reason }
                }
                Err(error) => error,
            };
            tracing::warn!(%error, "a merged object upload attempt failed");
            if attempt.0 + 1 >= MERGE_UPLOAD_ATTEMPTS {
                return Err(error);
            }
            delay(random.jitter(UPLOAD_PAUSE_FIRST * (1 << attempt.0))).await;
            attempt = Attempt(attempt.0 + 1);
        }
    }
}
