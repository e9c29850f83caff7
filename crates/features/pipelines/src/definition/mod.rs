//! The definition of a pipeline, as its user declares it.

mod check;
mod graph;
#[cfg(test)]
pub(crate) mod tests;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::graph::StageGraph;
use ottla_format::owned::PipelineNames;

/// Stages of work on each record of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PipelineDefinition {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// The topic whose committed records start instances. It cannot change.
    pub source: String,
    /// Only records of these event types start an instance. Empty: all records.
    #[serde(default)]
    pub event_types: Vec<String>,
    /// The first record of a new pipeline.
    #[serde(default)]
    pub start: PipelineStart,
    /// The form of the source record's value in a task.
    #[serde(default)]
    pub format: PipelineFormat,
    /// The most instances that run at once. Further records wait in the source.
    #[serde(default = "default_max_running")]
    pub max_running: u32,
    /// Its stages, in any order.
    pub stages: Vec<StageDefinition>,
}

/// The first record of a new pipeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PipelineStart {
    /// The oldest one that the source has.
    #[default]
    Earliest,
    /// The first one after the pipeline's creation.
    Latest,
}

/// The form of the source record's value in a task. A value that it cannot express is sent as `valueBase64`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PipelineFormat {
    /// `value` is the record's JSON.
    #[default]
    Json,
    /// `value` is a string with the record's UTF-8.
    String,
    /// Always `valueBase64`.
    Binary,
}

/// One piece of work in each instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StageDefinition {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// The stages that complete before it.
    #[serde(default)]
    pub after: Vec<String>,
    /// The outputs that its tasks have: `STAGE.OUTPUT`, or `STAGE` for all of a stage. They also complete before it.
    #[serde(default)]
    pub dependencies: Vec<String>,
    /// The outputs of each result: all of them, and no others.
    #[serde(default)]
    pub outputs: Vec<StageOutput>,
    /// The attempts after the first one.
    #[serde(default = "default_retries")]
    pub retries: u32,
    /// The pause before the first retry, in milliseconds. It doubles with each further one.
    #[serde(default = "default_backoff_ms")]
    pub backoff_ms: u64,
    /// The longest pause, unless `backoffMs` is longer.
    #[serde(default = "default_max_backoff_ms")]
    pub max_backoff_ms: u64,
    /// An attempt fails when a worker has had its task for this many milliseconds.
    #[serde(default = "default_timeout_ms")]
    pub timeout_ms: u64,
    /// The least partitions of its task topic, which bound the workers of a consumer group.
    #[serde(default = "default_partitions")]
    pub partitions: u32,
}

/// A value that a stage returns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StageOutput {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// An existing topic that gets it. Without one, the pipeline creates `pipeline.PIPELINE.STAGE.out.NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Only dependent stages get it, and no topic.
    #[serde(default)]
    pub internal: bool,
}

impl PipelineDefinition {
    /// A pipeline with the default settings.
    pub fn new(name: &str, source: &str, stages: Vec<StageDefinition>) -> Self {
        Self {
            name: name.to_owned(),
            source: source.to_owned(),
            event_types: Vec::new(),
            start: PipelineStart::default(),
            format: PipelineFormat::default(),
            max_running: default_max_running(),
            stages,
        }
    }

    /// The names of its topics and groups.
    pub fn names(&self) -> PipelineNames<'_> {
        PipelineNames(&self.name)
    }
}

impl StageDefinition {
    /// A stage with the default settings, and without conditions and outputs.
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            after: Vec::new(),
            dependencies: Vec::new(),
            outputs: Vec::new(),
            retries: default_retries(),
            backoff_ms: default_backoff_ms(),
            max_backoff_ms: default_max_backoff_ms(),
            timeout_ms: default_timeout_ms(),
            partitions: default_partitions(),
        }
    }

    /// The stages that complete before it, by `after` or by `dependencies`. Each is named once.
    pub fn predecessors(&self) -> Vec<&str> {
        let depended = self.dependencies.iter().map(|text| split_dependency(text).0);
        let mut names: Vec<&str> = self.after.iter().map(String::as_str).chain(depended).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The pause after an attempt has failed. The first attempt is 1.
    pub(crate) fn backoff_after_ms(&self, attempt: u32) -> u64 {
        let factor = 2_u64.saturating_pow(attempt.saturating_sub(1));
        self.backoff_ms.saturating_mul(factor).min(self.max_backoff_ms.max(self.backoff_ms))
    }
}

impl StageOutput {
    /// An output with a topic of its own.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), topic: None, internal: false }
    }

    /// The topic that gets it; `None` for an internal one.
    pub fn topic_name(&self, names: PipelineNames<'_>, stage: &str) -> Option<String> {
        let named = || self.topic.clone().unwrap_or_else(|| names.output_topic(stage, &self.name));
        (!self.internal).then(named)
    }
}

/// The stage of a dependency, and its output if it names one.
fn split_dependency(text: &str) -> (&str, Option<&str>) {
    text.split_once('.').map_or((text, None), |(stage, output)| (stage, Some(output)))
}

fn default_max_running() -> u32 {
    10_000
}

fn default_retries() -> u32 {
    3
}

fn default_backoff_ms() -> u64 {
    1_000
}

fn default_max_backoff_ms() -> u64 {
    60_000
}

fn default_timeout_ms() -> u64 {
    300_000
}

fn default_partitions() -> u32 {
    4
}
