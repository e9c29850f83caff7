//! The documents of a pipeline's transactional id.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::PartitionBounds;
use ottla_format::wire_value::{wire_enum, wire_struct};
use ottla_model::{Principal, TopicId};
use ottla_service::owned::OwnedDocuments;

use super::decode;
use crate::definition::{PipelineDefinition, StageGraph};
use crate::error::{PipelineError, PipelineResult};
use crate::reports::{PipelineCounts, PipelineNotice};
use ottla_format::owned::PIPELINE_KIND;

pub(crate) const PROGRESS_KEY: &str = "progress";
pub(crate) const WRITER_KEY: &str = "writer";
pub(crate) const OWNER_KEY: &str = "owner";

pub(crate) fn version_key(version: u32) -> String {
    format!("version/{version}")
}

/// The last writer that has taken the transactional id over, with a random number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterMark {
    /// Any other writer fences it.
    Engine(u64),
    /// Other writers wait for it.
    Administrator(u64),
}

wire_enum!(WriterMark, "writer", {
    1 Engine(nonce),
    2 Administrator(nonce),
});

/// The positions and the counts. They change with each commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PipelineProgress {
    /// The version of new instances.
    pub version: u32,
    /// The stored versions, each with the number of its running, queued and failed instances.
    pub versions: BTreeMap<u32, u64>,
    pub state_topic: TopicId,
    /// No running instance has its last record below this offset.
    pub floor: i64,
    pub source: TopicPositions,
    pub counts: PipelineCounts,
    pub last_loss: Option<PipelineNotice>,
    /// The stages of all versions so far. The position of a stage here is its *slot*, and never changes.
    pub stages: Vec<StageProgress>,
}

wire_struct!(PipelineProgress {
    version,
    versions,
    state_topic,
    floor,
    source,
    counts,
    last_loss,
    stages
});
wire_struct!(PipelineCounts { running, queued, failed, completed, filtered, lost });
wire_struct!(PipelineNotice { time, message });

/// The next offset of each partition of a topic. Further partitions begin at 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicPositions {
    pub topic: TopicId,
    pub offsets: Vec<i64>,
}

wire_struct!(TopicPositions { topic, offsets });

impl TopicPositions {
    /// The beginning of a topic.
    pub fn new(topic: TopicId) -> Self {
        Self { topic, offsets: Vec::new() }
    }

    pub fn get(&self, partition: i32) -> i64 {
        self.offsets.get(partition as usize).copied().unwrap_or(0)
    }

    /// The stable offsets behind the positions in the present topic of that name.
    pub fn lag(&self, topic: TopicId, partitions: &[PartitionBounds]) -> u64 {
        let unread = |(partition, bounds): (i32, &PartitionBounds)| {
            let position = if topic == self.topic { self.get(partition) } else { 0 };
            (bounds.last_stable.0 - position.max(bounds.log_start.0)).max(0).unsigned_abs()
        };
        (0..).zip(partitions).map(unread).sum()
    }

    pub fn set(&mut self, partition: i32, offset: i64) {
        let index = partition as usize;
        self.offsets.resize(self.offsets.len().max(index + 1), 0);
        self.offsets[index] = offset;
    }
}

/// The position in a stage's results, and its counts as [`StageStatus`](crate::StageStatus) describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StageProgress {
    pub name: String,
    pub results: TopicPositions,
    /// The tasks without a result.
    pub issued: u64,
    pub retrying: u64,
    pub failed: u64,
    pub completed: u64,
    pub refused: u64,
    pub ignored: u64,
    pub last_refusal: Option<PipelineNotice>,
}

wire_struct!(StageProgress {
    name,
    results,
    issued,
    retrying,
    failed,
    completed,
    refused,
    ignored,
    last_refusal
});

impl PipelineProgress {
    /// That of a pipeline before its first version.
    pub fn new(state_topic: TopicId, source: TopicPositions) -> Self {
        Self {
            version: 0,
            versions: BTreeMap::new(),
            state_topic,
            floor: 0,
            source,
            counts: PipelineCounts::default(),
            last_loss: None,
            stages: Vec::new(),
        }
    }

    /// Makes a definition the next version, and gives its new stages their slots.
    pub fn add_version(&mut self, definition: &PipelineDefinition) {
        self.version += 1;
        self.versions.insert(self.version, 0);
        for stage in &definition.stages {
            if self.slot(&stage.name).is_none() {
                self.stages.push(StageProgress {
                    name: stage.name.clone(),
                    results: TopicPositions::new(TopicId::ZERO),
                    issued: 0,
                    retrying: 0,
                    failed: 0,
                    completed: 0,
                    refused: 0,
                    ignored: 0,
                    last_refusal: None,
                });
            }
        }
    }

    /// Forgets the earlier versions without instances, and returns them.
    pub fn remove_unused_versions(&mut self) -> Vec<u32> {
        let present = self.version;
        let unused = self.versions.extract_if(..present, |_, instances| *instances == 0);
        unused.map(|(version, _)| version).collect()
    }

    /// An instance no longer needs its version.
    pub fn release_version(&mut self, version: u32) {
        self.versions
            .entry(version)
            .and_modify(|instances| *instances = instances.saturating_sub(1));
    }

    pub fn slot(&self, stage: &str) -> Option<usize> {
        self.stages.iter().position(|known| known.name == stage)
    }
}

/// One version, ready for use.
#[derive(Debug)]
pub(crate) struct PipelineVersion {
    pub definition: PipelineDefinition,
    pub graph: StageGraph,
    /// The slot of each stage.
    pub slots: Vec<usize>,
}

impl PipelineVersion {
    pub fn new(
        definition: PipelineDefinition,
        progress: &PipelineProgress,
    ) -> PipelineResult<Self> {
        definition.check()?;
        let slots: Option<Vec<usize>> =
            definition.stages.iter().map(|stage| progress.slot(&stage.name)).collect();
        let slots = slots.ok_or_else(|| damaged("a stage has no counts"))?;
        Ok(Self { graph: StageGraph::of(&definition)?, definition, slots })
    }
}

/// The documents of a pipeline at one moment.
#[derive(Clone, Debug)]
pub(crate) struct PipelineDocuments {
    pub progress: PipelineProgress,
    pub versions: BTreeMap<u32, Arc<PipelineVersion>>,
    /// The user that has applied the present version. `None` for a pipeline that an earlier release has applied.
    pub owner: Option<Principal>,
}

impl PipelineDocuments {
    /// `None` if the id has no pipeline.
    pub fn decode(owned: &OwnedDocuments) -> PipelineResult<Option<Self>> {
        if !owned.version.exists() {
            return Ok(None);
        }
        if *owned.kind != *PIPELINE_KIND {
            let message = "the pipeline's transactional id has another use: choose another name";
            return Err(PipelineError::conflict(message));
        }
        let progress = owned.get(PROGRESS_KEY).ok_or_else(|| damaged("it has no progress"))?;
        let progress: PipelineProgress = decode(progress, "progress")?;
        let mut versions = BTreeMap::new();
        for number in progress.versions.keys().chain([&progress.version]) {
            let json =
                owned.get(&version_key(*number)).ok_or_else(|| damaged("a version is missing"))?;
            let definition = serde_json::from_slice(json).map_err(|error| {
                damaged(&format!("version {number} may be from a later release: {error}"))
            })?;
            versions.insert(*number, Arc::new(PipelineVersion::new(definition, &progress)?));
        }
        let owner = owned.get(OWNER_KEY).map(|owner| decode(owner, "owner")).transpose()?;
        Ok(Some(Self { progress, versions, owner }))
    }

    /// Whether an engine may run these definitions with the rights of this user.
    pub fn may_run_as(&self, user: &Principal) -> bool {
        self.owner.as_ref().is_none_or(|owner| owner == user)
    }

    /// The version of new instances.
    pub fn present(&self) -> &Arc<PipelineVersion> {
        &self.versions[&self.progress.version]
    }

    /// Whether a stored version has the stage of a slot.
    pub fn uses(&self, slot: usize) -> bool {
        self.versions.values().any(|version| version.slots.contains(&slot))
    }
}

fn damaged(reason: &str) -> PipelineError {
    PipelineError::conflict(format!("cannot read the stored pipeline: {reason}"))
}
