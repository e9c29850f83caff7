//! A pipeline as a file spells it: with durations, and without its defaults.

use std::path::Path;
use std::time::Duration;

use ottla_config::{parse_duration, show_duration};
use ottla_operations::apply::{
    ResourceEntry, drop_extensions, entries_of, split_words, switch, whole_number,
};
use serde::{Deserialize, Serialize};
use serde_yaml_ng::{Mapping, Value};

use crate::{PipelineDefinition, PipelineFormat, PipelineStart, StageDefinition, StageOutput};

/// A pipeline.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PipelineEntry {
    pub name: String,
    source: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    event_types: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<PipelineStart>,
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<PipelineFormat>,
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    max_running: Option<u32>,
    stages: Vec<StageEntry>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StageEntry {
    name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    after: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    dependencies: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    outputs: Vec<OutputEntry>,
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    retries: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backoff: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_backoff: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<String>,
    #[serde(default, deserialize_with = "whole_number", skip_serializing_if = "Option::is_none")]
    partitions: Option<u32>,
}

/// A file may have only its name; [`rewrite`] expands that.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct OutputEntry {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(default, deserialize_with = "switch", skip_serializing_if = "std::ops::Not::not")]
    internal: bool,
}

/// Turns texts into lists of words, and expands an output that is only a name.
pub fn rewrite(pipeline: &mut Mapping) {
    split_words(pipeline, &["eventTypes"]);
    for stage in entries_of(pipeline.get_mut("stages")) {
        drop_extensions(stage);
        split_words(stage, &["after", "dependencies", "outputs"]);
        let outputs = stage.get_mut("outputs").and_then(Value::as_sequence_mut);
        for output in outputs.into_iter().flatten().filter(|output| !output.is_mapping()) {
            *output = Mapping::from_iter([("name".into(), output.clone())]).into();
        }
    }
}

impl ResourceEntry for PipelineEntry {
    const KEY: &'static str = "pipelines";

    type Declared = PipelineDefinition;

    fn name(&self) -> &str {
        &self.name
    }

    /// An error begins with the path of its field.
    fn declared(self, _: &Path) -> Result<PipelineDefinition, String> {
        let mut stages = Vec::new();
        for (index, stage) in self.stages.into_iter().enumerate() {
            stages.push(stage.declared().map_err(|reason| format!("stages[{index}].{reason}"))?);
        }
        let mut definition = PipelineDefinition::new(&self.name, &self.source, stages);
        definition.event_types = self.event_types;
        definition.start = self.start.unwrap_or(definition.start);
        definition.format = self.format.unwrap_or(definition.format);
        definition.max_running = self.max_running.unwrap_or(definition.max_running);
        definition.check().map_err(|error| error.message)?;
        Ok(definition)
    }
}

impl StageEntry {
    fn declared(self) -> Result<StageDefinition, String> {
        let default = StageDefinition::new(&self.name);
        let output = |OutputEntry { name, topic, internal }| StageOutput { name, topic, internal };
        Ok(StageDefinition {
            name: self.name,
            after: self.after,
            dependencies: self.dependencies,
            outputs: self.outputs.into_iter().map(output).collect(),
            retries: self.retries.unwrap_or(default.retries),
            backoff_ms: milliseconds("backoff", self.backoff)?.unwrap_or(default.backoff_ms),
            max_backoff_ms: milliseconds("maxBackoff", self.max_backoff)?
                .unwrap_or(default.max_backoff_ms),
            timeout_ms: milliseconds("timeout", self.timeout)?.unwrap_or(default.timeout_ms),
            partitions: self.partitions.unwrap_or(default.partitions),
        })
    }
}

impl From<PipelineDefinition> for PipelineEntry {
    fn from(definition: PipelineDefinition) -> Self {
        let default = PipelineDefinition::new("", "", Vec::new());
        Self {
            name: definition.name,
            source: definition.source,
            event_types: definition.event_types,
            start: unless_default(definition.start, &default.start),
            format: unless_default(definition.format, &default.format),
            max_running: unless_default(definition.max_running, &default.max_running),
            stages: definition.stages.into_iter().map(StageEntry::from).collect(),
        }
    }
}

impl From<StageDefinition> for StageEntry {
    fn from(stage: StageDefinition) -> Self {
        let default = StageDefinition::new("");
        let output = |StageOutput { name, topic, internal }| OutputEntry { name, topic, internal };
        let shown = |ms| show_duration(Duration::from_millis(ms));
        Self {
            name: stage.name,
            after: stage.after,
            dependencies: stage.dependencies,
            outputs: stage.outputs.into_iter().map(output).collect(),
            retries: unless_default(stage.retries, &default.retries),
            backoff: unless_default(stage.backoff_ms, &default.backoff_ms).map(shown),
            max_backoff: unless_default(stage.max_backoff_ms, &default.max_backoff_ms).map(shown),
            timeout: unless_default(stage.timeout_ms, &default.timeout_ms).map(shown),
            partitions: unless_default(stage.partitions, &default.partitions),
        }
    }
}

fn milliseconds(key: &str, text: Option<String>) -> Result<Option<u64>, String> {
    let Some(text) = text else { return Ok(None) };
    let duration = parse_duration(&text).map_err(|reason| format!("{key}: {reason}"))?;
    Ok(Some(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
}

fn unless_default<T: PartialEq>(value: T, default: &T) -> Option<T> {
    (value != *default).then_some(value)
}
