//! The rules of a definition. Each error begins with the path of its field.

use ottla_model::{TopicName, printable};

use super::{PipelineDefinition, StageDefinition, StageGraph, StageOutput};
use crate::error::{PipelineError, PipelineResult};
use crate::limits::{
    DEFINITION_BYTES_MAX, EVENT_TYPES_MAX, NAME_BYTES_MAX, OUTPUTS_MAX, RETRIES_MAX, RUNNING_MAX,
    STAGES_MAX, TASK_PARTITIONS_MAX, TIMEOUT_MS_MIN, WAIT_MS_MAX,
};
use ottla_format::owned::PipelineNames;

impl PipelineDefinition {
    /// Checks all that needs no cluster.
    ///
    /// # Errors
    /// For the first invalid field, unknown name or cycle. The message begins with its path.
    pub fn check(&self) -> Result<(), PipelineError> {
        Self::check_name(&self.name)?;
        self.check_topic("source", &self.source)?;
        check_range(
            "eventTypes: the count",
            self.event_types.len() as u64,
            0,
            EVENT_TYPES_MAX as u64,
        )?;
        if let Some(index) = self.event_types.iter().position(String::is_empty) {
            return Err(PipelineError::invalid(format!("eventTypes[{index}]: it is empty")));
        }
        check_range("maxRunning: it", self.max_running.into(), 1, RUNNING_MAX.into())?;
        check_range("stages: the count", self.stages.len() as u64, 1, STAGES_MAX as u64)?;
        for (index, stage) in self.stages.iter().enumerate() {
            let path = format!("stages[{index}]");
            check_identifier(&format!("{path}.name"), &stage.name)?;
            if self.stages[..index].iter().any(|earlier| earlier.name == stage.name) {
                let message = format!("{path}.name: two stages have the name {}", stage.name);
                return Err(PipelineError::invalid(message));
            }
            self.check_stage(&path, stage)?;
        }
        StageGraph::of(self)?;
        check_range(
            "the definition: its bytes",
            self.encode().len() as u64,
            0,
            DEFINITION_BYTES_MAX as u64,
        )
    }

    /// Checks the name of a pipeline.
    pub(crate) fn check_name(name: &str) -> PipelineResult<()> {
        check_identifier("name", name)
    }

    /// Its document.
    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a definition has only texts and numbers")
    }

    fn check_stage(&self, path: &str, stage: &StageDefinition) -> PipelineResult<()> {
        let check =
            |field: &str, value, min, max| check_range(&format!("{path}.{field}"), value, min, max);
        check("retries: it", stage.retries.into(), 0, RETRIES_MAX.into())?;
        check("backoff: its milliseconds", stage.backoff_ms, 0, WAIT_MS_MAX)?;
        check("maxBackoff: its milliseconds", stage.max_backoff_ms, 0, WAIT_MS_MAX)?;
        check("timeout: its milliseconds", stage.timeout_ms, TIMEOUT_MS_MIN, WAIT_MS_MAX)?;
        check("partitions: it", stage.partitions.into(), 1, TASK_PARTITIONS_MAX.into())?;
        check("outputs: the count", stage.outputs.len() as u64, 0, OUTPUTS_MAX as u64)?;
        for (index, output) in stage.outputs.iter().enumerate() {
            let path = format!("{path}.outputs[{index}]");
            self.check_output(&path, output)?;
            if stage.outputs[..index].iter().any(|earlier| earlier.name == output.name) {
                let message = format!("{path}.name: two outputs have the name {}", output.name);
                return Err(PipelineError::invalid(message));
            }
        }
        Ok(())
    }

    fn check_output(&self, path: &str, output: &StageOutput) -> PipelineResult<()> {
        check_identifier(&format!("{path}.name"), &output.name)?;
        let Some(topic) = &output.topic else { return Ok(()) };
        let path = format!("{path}.topic");
        self.check_topic(&path, topic)?;
        let reason = if output.internal {
            "an internal output has no topic: remove one of the two"
        } else if *topic == self.source {
            "it is the source, so each instance would start another one"
        } else if PipelineNames::of_reserved_topic(topic).is_some() {
            "it has the state, the history, the tasks or the results of a pipeline: name another topic"
        } else {
            return Ok(());
        };
        Err(PipelineError::invalid(format!("{path}: {reason}")))
    }

    fn check_topic(&self, path: &str, topic: &str) -> PipelineResult<()> {
        if let Err(error) = TopicName::new(topic) {
            return Err(PipelineError::invalid(format!("{path}: {error}")));
        }
        let prefix = self.names().prefix();
        if topic.starts_with(&prefix) {
            let message = format!("{path}: names that begin with {prefix} are the pipeline's own");
            return Err(PipelineError::invalid(message));
        }
        Ok(())
    }
}

fn check_identifier(path: &str, name: &str) -> PipelineResult<()> {
    let is_legal = |char: char| char.is_ascii_alphanumeric() || matches!(char, '-' | '_');
    let begins_well = name.starts_with(|char: char| char.is_ascii_alphanumeric());
    if begins_well && name.len() <= NAME_BYTES_MAX && name.chars().all(is_legal) {
        return Ok(());
    }
    Err(PipelineError::invalid(format!(
        "{path}: \"{:.60}\" is no name: use up to {NAME_BYTES_MAX} letters, digits, - and _, with a \
         letter or a digit first",
        printable(name)
    )))
}

fn check_range(subject: &str, value: u64, min: u64, max: u64) -> PipelineResult<()> {
    match (min..=max).contains(&value) {
        true => Ok(()),
        false => Err(PipelineError::invalid(format!(
            "{subject} must be from {min} to {max}, not {value}"
        ))),
    }
}
