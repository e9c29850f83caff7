//! Carrying out the plan of one merge.

use ottla_control_api::{MergeAssignment, PlannedExtent, PlannedWork, retry};
use ottla_env::{compiled_once, spawn_blocking};
use ottla_format::command::{CompactedPartition, FinishMerge};
use ottla_jobs::JobProgress;
use ottla_model::{JobOutput, Offset};
use tokio::time::Instant;

use super::editor::{BatchEdit, BatchEditor};
use super::input::Inputs;
use super::outputs::OpenOutputs;
use super::uploads::OutputUploads;
use super::{MergeError, MergeLease, MergeParts, joined};
use crate::limits::{
    COMPACTION_OUTPUTS_BYTES_MAX, EXTENT_GROWTH_BYTES_MAX, KEY_MAP_BYTES, MERGE_COMMIT_TIME,
    MERGE_OUTPUTS_BYTES, MERGE_WINDOW_WORTHWHILE, MERGE_WINDOWS_BYTES,
};

/// Carries out merges. See the module's essay.
#[derive(Debug)]
pub struct Merger {
    pub(super) parts: MergeParts,
    pub(crate) key_map_bytes: usize,
    pub(super) progress: JobProgress,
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
    /// Batches that stay as they are, although they may have records to remove: they are malformed or too large.
    pub opaque_batches: u64,
}

impl Merger {
    /// A merger; nothing runs until it is called.
    pub fn new(parts: MergeParts) -> Self {
        Self {
            key_map_bytes: KEY_MAP_BYTES.at(parts.memory),
            parts,
            progress: JobProgress::default(),
        }
    }

    /// The most objects that it reads side by side with requests of a good size.
    pub fn inputs_max(&self) -> usize {
        MERGE_WINDOWS_BYTES.at(self.parts.memory) / MERGE_WINDOW_WORTHWHILE
    }

    /// Reads the planned extents, and commits objects in their place.
    ///
    /// # Errors
    /// When it ended early. What was committed before stays.
    #[compiled_once]
    pub async fn merge(
        &self,
        assigned: &MergeAssignment,
        lease: &mut MergeLease,
    ) -> Result<MergeResult, MergeError> {
        let mut uploads = OutputUploads::new(self);
        self.start(assigned, lease, &mut uploads).await?;
        uploads.finish().await
    }

    /// The same up to the start of the last upload. Key compaction runs to its end.
    pub(super) async fn start(
        &self,
        assigned: &MergeAssignment,
        lease: &mut MergeLease,
        uploads: &mut OutputUploads,
    ) -> Result<(), MergeError> {
        match assigned.plan.work() {
            PlannedWork::Merge => self.rewrite(assigned, lease, uploads).await,
            PlannedWork::WriteIndex => {
                // Commits follow the order of the outputs.
                uploads.finish().await?;
                Box::pin(self.write_index(assigned, lease)).await
            }
            PlannedWork::OpenIndex => {
                uploads.begin_merge(0);
                Box::pin(self.open_indexes(&assigned.plan, lease)).await
            }
        }
    }

    async fn rewrite(
        &self,
        assigned: &MergeAssignment,
        lease: &mut MergeLease,
        uploads: &mut OutputUploads,
    ) -> Result<(), MergeError> {
        let (mut editor, first) = (BatchEditor::default(), lease.next);
        let mut extents = assigned.plan.extents.clone();
        let mut room = MERGE_OUTPUTS_BYTES.at(self.parts.memory);
        let is_compaction = !assigned.compactions.is_empty();
        if is_compaction {
            // The keys take their memory from the outputs.
            uploads.finish().await?;
            Box::pin(self.note_keys(assigned, &mut editor)).await?;
            room = COMPACTION_OUTPUTS_BYTES_MAX.min(room - editor.key_bytes());
            let end = |planned: &PlannedExtent| {
                Some(editor.cleaners.get(&planned.partition)?.progress.clean_until)
            };
            extents.retain(|planned| Some(planned.base_offset) < end(planned));
        }
        let outputs = OpenOutputs::new((&assigned.plan, assigned.is_large), lease, uploads, room);
        let copied = Box::pin(self.copy((assigned, &extents), &mut editor, outputs)).await;
        if let Err(MergeError::Input { .. } | MergeError::Read(_)) = copied {
            // The outputs in flight are sound, and a retry need not write them again.
            uploads.finish().await?;
        }
        copied?;
        uploads.committed.replaced += extents.len() as u64;
        uploads.committed.opaque_batches += editor.opaque_batches;
        let metrics = &self.parts.metrics.merge;
        metrics.opaque_batches.add(editor.opaque_batches);
        if is_compaction {
            uploads.finish().await?;
            self.finish(
                lease,
                first,
                editor.cleaners.values().map(|cleaner| cleaner.progress).collect(),
            )
            .await?;
            metrics
                .compacted_bytes
                .add(extents.iter().map(|planned| u64::from(planned.length)).sum());
        }
        Ok(())
    }

    /// Writes the remaining records of these extents.
    async fn copy(
        &self,
        (assigned, extents): (&MergeAssignment, &[PlannedExtent]),
        editor: &mut BatchEditor,
        mut outputs: OpenOutputs<'_>,
    ) -> Result<(), MergeError> {
        let mut inputs = Inputs::new(&self.parts, &assigned.plan, extents).after(outputs.uploads());
        let can_share = inputs.can_be_shared(extents);
        let is_compaction = editor.keys.is_some();
        // Key compaction sees the time of each record.
        if !is_compaction {
            inputs.read_time_indexes().await?;
        }
        for planned in extents {
            let (partition, layout, mut rest) =
                (planned.partition, assigned.layout(planned.partition), *planned);
            let log_start = assigned.log_starts.get(&partition).copied().unwrap_or(Offset::ZERO);
            let object = outputs.for_extent(planned, layout.retention_class).await?;
            editor.growth_left = EXTENT_GROWTH_BYTES_MAX;
            while let Some((mut slice, mut batches)) = inputs.next_slice(&mut rest).await? {
                self.progress.note();
                let is_edited =
                    is_compaction || layout.codec.is_some() || slice.base_offset < log_start;
                object.shares_batches = can_share && !is_edited;
                if is_edited {
                    let edit = BatchEdit { partition, log_start, layout };
                    let edit_all = move |editor: &mut BatchEditor| {
                        batches.into_iter().filter_map(|batch| editor.edit(&edit, batch)).collect()
                    };
                    batches = off_thread(editor, edit_all).await?;
                    // An opaque batch can still begin below the log start.
                    let first = batches
                        .first()
                        .map_or(log_start, |batch| Offset(batch.header().base_offset));
                    slice.base_offset = slice.base_offset.max(log_start.min(first));
                }
                object.append(slice, batches, &layout);
            }
        }
        outputs.close_all().await
    }

    /// Decides all outputs of a lease, and reports the key compaction that began with the output `first`.
    pub(super) async fn finish(
        &self,
        lease: &MergeLease,
        first: JobOutput,
        compacted: Vec<CompactedPartition>,
    ) -> Result<(), MergeError> {
        let Some(last) = lease.next.0.checked_sub(1).map(JobOutput) else { return Ok(()) };
        let command = FinishMerge { job: lease.job, lease: lease.epoch, first, last, compacted };
        let (MergeParts { control, random, .. }, deadline) =
            (&self.parts, Instant::now() + MERGE_COMMIT_TIME);
        Ok(retry(random, Some(deadline), || control.finish_merge(command.clone())).await?)
    }
}

/// Runs the editor off the threads that serve clients.
pub(super) async fn off_thread<T: Send + 'static>(
    editor: &mut BatchEditor,
    work: impl FnOnce(&mut BatchEditor) -> T + Send + 'static,
) -> Result<T, MergeError> {
    let (mut moved, result);
    moved = std::mem::take(editor);
    (result, *editor) = joined(spawn_blocking(move || (work(&mut moved), moved)).await)?;
    Ok(result)
}
