//! Replaces small data files of ours by larger ones, within each partition.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};

use super::MaintenanceTerms;
use super::tiers::TierLimits;
use crate::data::{DataFile, MergeFailure, merge_files};
use crate::error::{IcebergError, IcebergErrorKind, IcebergResult};
use crate::files::OwnFileName;
use crate::limits::{
    LEAF_OVERHEAD_BYTES, MERGE_FILES_MAX, MERGE_FILES_MIN, PLANNED_MANIFEST_BYTES_MAX,
    QUIET_COMMITS, QUIET_MS, REPLAN_FILES, REQUESTS_IN_FLIGHT, REWRITTEN_ENTRIES_MAX,
    STEP_FILES_MAX, UNMERGEABLE_MAX,
};
use crate::manifest::{ListedManifest, ManifestReading};
use crate::partition::{PartitionScalar, PartitionSource};
use crate::table::{AddedFile, IcebergTable, SnapshotPlan};

#[derive(Debug, Default)]
pub(super) struct MergingMemory {
    /// The table's rows, and since when it has had so many.
    rows: Option<(u64, i64)>,
    /// The last plan, if it found nothing.
    idle: Option<IdlePlan>,
    unmergeable: BTreeSet<OwnFileName>,
}

#[derive(Clone, Copy, Debug)]
struct IdlePlan {
    files: u64,
    limits: TierLimits,
    was_quiet: bool,
}

/// The terms of the merges of one step.
#[derive(Clone, Copy)]
struct MergeStep {
    limits: TierLimits,
    is_quiet: bool,
    /// No further merge begins after this time.
    until_ms: i64,
}

/// Files that may be merged with each other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MergeableSet {
    partitioning: Vec<PartitionSource>,
    partition: Vec<PartitionScalar>,
    /// The period of their newest rows, if rows expire. New rows would keep old ones alive.
    period: Option<i64>,
}

struct SmallFile {
    name: OwnFileName,
    uri: String,
    rows: u64,
    bytes: u64,
    sequence_number: i64,
    /// Its index in the list.
    manifest: usize,
}

impl IcebergTable {
    /// True if it has merged files.
    pub(super) async fn merge_small_files(
        &mut self,
        terms: &MaintenanceTerms,
        memory: &mut MergingMemory,
    ) -> IcebergResult<bool> {
        let totals = self.totals();
        let now_ms = self.clock.now().0;
        let changed_ms = match memory.rows {
            Some((rows, since_ms)) if rows == totals.rows => since_ms,
            _ => {
                memory.idle = memory.idle.map(|idle| IdlePlan { was_quiet: false, ..idle });
                totals.last_commit_ms.unwrap_or(now_ms)
            }
        };
        memory.rows = Some((totals.rows, changed_ms.min(now_ms)));
        let is_quiet = now_ms.saturating_sub(changed_ms) >= QUIET_MS;
        let footer_bytes = self.layout.leaf_count().max(1) * LEAF_OVERHEAD_BYTES;
        let limits = TierLimits {
            target_bytes: terms.target_file_bytes.min(terms.memory_bytes as u64 / 3),
            files_max: (terms.memory_bytes / 8 / footer_bytes)
                .clamp(MERGE_FILES_MIN, MERGE_FILES_MAX),
        };
        if let Some(idle) = &mut memory.idle {
            idle.files = idle.files.min(totals.files);
            let has_grown = totals.files - idle.files >= REPLAN_FILES;
            if !has_grown && idle.limits == limits && (idle.was_quiet || !is_quiet) {
                return Ok(false);
            }
        }
        memory.idle = None;
        let manifests = self.manifests().await?;
        let sets = self.small_files(&manifests, terms, limits, memory).await?;
        let step_ms = i64::try_from(terms.step_time.as_millis()).unwrap_or(i64::MAX);
        let step = MergeStep { limits, is_quiet, until_ms: now_ms.saturating_add(step_ms) };
        let plan = self.merge_sets(&manifests, sets, step, memory).await?;
        if plan.added.is_empty() {
            memory.idle = Some(IdlePlan { files: totals.files, limits, was_quiet: is_quiet });
            return Ok(false);
        }
        self.commit(&plan).await?;
        Ok(true)
    }

    async fn small_files(
        &self,
        manifests: &[ListedManifest],
        terms: &MaintenanceTerms,
        limits: TierLimits,
        memory: &MergingMemory,
    ) -> IcebergResult<BTreeMap<MergeableSet, Vec<SmallFile>>> {
        let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // A merge would bring deleted rows back.
        if manifests.iter().any(|listed| listed.has_deletes && listed.live_files() > 0) {
            return Ok(sets);
        }
        let time_column = terms.expiry.as_ref().and_then(|expiry| self.expiry_column(expiry));
        // A power of two, so that it stays the same from plan to plan.
        let period_bits = terms.expiry.as_ref().map_or(0, |expiry| {
            let retention =
                self.clock.now().0.saturating_mul(1000).saturating_sub(expiry.before_micros);
            (retention / 4).max(1).ilog2()
        });
        let mut read_bytes = 0_u64;
        for (manifest, listed) in manifests.iter().enumerate() {
            let Some(typed) = self.rewritable_spec(listed) else { continue };
            if read_bytes > PLANNED_MANIFEST_BYTES_MAX {
                break;
            }
            read_bytes = read_bytes.saturating_add(listed.length);
            let partitioning: Vec<_> = (typed.spec.fields.iter())
                .map(|field| PartitionSource {
                    column: field.source_id,
                    transform: field.transform.clone(),
                })
                .collect();
            let reading = ManifestReading { spec: Some(typed), kinds: None, time_column };
            for entry in self.read_manifest(listed, reading).await? {
                let Some(name) = OwnFileName::parse(&entry.uri) else { continue };
                if !limits.is_small(entry.bytes)
                    || memory.unmergeable.contains(&name)
                    || self.folder.path_of(&entry.uri) != Some(&name.path())
                {
                    continue;
                }
                let set = MergeableSet {
                    partitioning: partitioning.clone(),
                    partition: entry.partition,
                    period: entry.newest_time.map(|newest| newest >> period_bits),
                };
                sets.entry(set).or_default().push(SmallFile {
                    name,
                    uri: entry.uri,
                    rows: entry.rows,
                    bytes: entry.bytes,
                    sequence_number: entry.sequence_number,
                    manifest,
                });
            }
        }
        Ok(sets)
    }

    /// Writes merged files until the step has done its share, and returns their commit.
    async fn merge_sets(
        &self,
        manifests: &[ListedManifest],
        sets: BTreeMap<MergeableSet, Vec<SmallFile>>,
        MergeStep { limits, is_quiet, until_ms }: MergeStep,
        memory: &mut MergingMemory,
    ) -> IcebergResult<SnapshotPlan> {
        let quiet_before = self.metadata().last_sequence_number.saturating_sub(QUIET_COMMITS);
        let mut plan = SnapshotPlan::default();
        let mut bytes = 0;
        let mut rewritten_entries = 0;
        for (set, mut files) in sets {
            files.sort_by_key(|file| file.sequence_number);
            let is_quiet =
                is_quiet || files.iter().all(|file| file.sequence_number <= quiet_before);
            let sizes: Vec<u64> = files.iter().map(|file| file.bytes).collect();
            for run in limits.runs(&sizes, is_quiet) {
                let inputs = &files[run];
                let mut file = self.merge_run(inputs, memory).await?;
                file.partitioning.clone_from(&set.partitioning);
                file.partition.clone_from(&set.partition);
                let sequence_number = inputs.last().map(|input| input.sequence_number);
                plan.added.push(AddedFile { file, sequence_number });
                for input in inputs {
                    bytes += input.bytes;
                    plan.removed.insert(input.uri.clone());
                    let listed = &manifests[input.manifest];
                    if plan.rewritten.insert(listed.uri.clone()) {
                        rewritten_entries += listed.live_files();
                    }
                }
                if bytes >= limits.target_bytes
                    || plan.removed.len() >= STEP_FILES_MAX
                    || rewritten_entries >= REWRITTEN_ENTRIES_MAX
                    || self.clock.now().0 >= until_ms
                {
                    return Ok(plan);
                }
            }
        }
        Ok(plan)
    }

    async fn merge_run(
        &self,
        inputs: &[SmallFile],
        memory: &mut MergingMemory,
    ) -> IcebergResult<DataFile> {
        let mut give_up = |input: &SmallFile, cause: &dyn std::fmt::Display| {
            if memory.unmergeable.len() < UNMERGEABLE_MAX {
                memory.unmergeable.insert(input.name);
            }
            IcebergError::invalid(format!("cannot merge {}: {cause}", input.uri))
        };
        let paths: Vec<String> = inputs.iter().map(|input| input.name.path()).collect();
        let reads: Vec<_> = (paths.iter().zip(inputs))
            .map(|(path, input)| self.folder.read_data(path, input.bytes))
            .collect();
        let mut results = stream::iter(reads).buffered(REQUESTS_IN_FLIGHT);
        let mut contents = Vec::new();
        while let Some(result) = results.next().await {
            match result {
                Ok(content) => contents.push(content),
                Err(error) if error.kind != IcebergErrorKind::Invalid => return Err(error),
                Err(error) => return Err(give_up(&inputs[contents.len()], &error)),
            }
        }
        let layout = self.layout.clone();
        let rows = inputs.iter().map(|input| input.rows).fold(0, u64::saturating_add);
        match ottla_env::spawn_blocking(move || merge_files(&layout, contents)).await {
            Ok(Ok(encoded)) if encoded.file.rows == rows => self.upload_file(encoded).await,
            Ok(Ok(_)) => {
                Err(give_up(&inputs[0], &"the manifests count other rows than the files have"))
            }
            Ok(Err(MergeFailure { input, cause })) => {
                Err(give_up(&inputs[input.unwrap_or(0)], &cause))
            }
            Err(error) if error.is_panic() => Err(give_up(&inputs[0], &error)),
            Err(error) => Err(IcebergError::unavailable(error)),
        }
    }
}
