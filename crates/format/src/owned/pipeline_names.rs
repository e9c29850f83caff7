//! The names of a pipeline's topics, groups and transactional id. All begin with `pipeline.NAME.`, so that one prefixed
//! ACL covers them. The names of pipelines and stages have no dot.
//!
//! Every broker guards a pipeline's documents and its state topic by these names, whatever features it runs.

/// The kind of a pipeline's job, and of its documents.
pub const PIPELINE_KIND: &str = "pipeline";

const PREFIX: &str = "pipeline.";
const ENGINE_SUFFIX: &str = ".engine";

/// The names that belong to the pipeline of this name.
#[derive(Clone, Copy, Debug)]
pub struct PipelineNames<'a>(pub &'a str);

impl<'a> PipelineNames<'a> {
    /// The configs of a stage's share group, with which it gets each committed task.
    pub const QUEUE_CONFIGS: &'static [(&'static str, &'static str)] =
        &[("share.auto.offset.reset", "earliest"), ("share.isolation.level", "read_committed")];

    /// The pipeline that a topic or a group would belong to, by its name.
    pub fn of_resource(name: &'a str) -> Option<Self> {
        Some(Self(name.strip_prefix(PREFIX)?.split_once('.')?.0))
    }

    /// The pipeline whose state, history, tasks or results a topic has, by its name. No output may go there.
    pub fn of_reserved_topic(topic: &'a str) -> Option<Self> {
        let parts: Vec<&str> = topic.strip_prefix(PREFIX)?.split('.').collect();
        match parts[..] {
            [name, "state" | "history"] | [name, _, "tasks" | "results"] => Some(Self(name)),
            _ => None,
        }
    }

    /// The pipeline of an engine's transactional id.
    pub fn of_transactional_id(id: &'a str) -> Option<Self> {
        Some(Self(id.strip_prefix(PREFIX)?.strip_suffix(ENGINE_SUFFIX)?))
    }

    /// The pipeline whose running instances a topic would have, by its name.
    pub fn of_state_topic(topic: &'a str) -> Option<Self> {
        Some(Self(topic.strip_prefix(PREFIX)?.strip_suffix(".state")?))
    }

    /// The pipeline of a stage's consumer group, by the group's name.
    pub fn of_consumer_group(group: &'a str) -> Option<Self> {
        Self::of_stage(group.strip_suffix(".workers")?)
    }

    /// The pipeline of a stage's share group, by the group's name.
    pub fn of_share_group(group: &'a str) -> Option<Self> {
        Self::of_stage(group.strip_suffix(".queue")?)
    }

    fn of_stage(prefix: &'a str) -> Option<Self> {
        let (name, stage) = prefix.strip_prefix(PREFIX)?.split_once('.')?;
        (!stage.contains('.')).then_some(Self(name))
    }

    /// The beginning of all its names.
    pub fn prefix(self) -> String {
        format!("{PREFIX}{}.", self.0)
    }

    /// The id under which its engine writes. The rights on it are those on the pipeline.
    pub fn transactional_id(self) -> String {
        format!("{PREFIX}{}{ENGINE_SUFFIX}", self.0)
    }

    /// The compacted topic of the running and the failed instances, with their payloads.
    pub fn state_topic(self) -> String {
        self.prefix() + "state"
    }

    /// The topic of the completed instances.
    pub fn history_topic(self) -> String {
        self.prefix() + "history"
    }

    /// The topic that the workers of a stage read.
    pub fn task_topic(self, stage: &str) -> String {
        format!("{}{stage}.tasks", self.prefix())
    }

    /// The topic that they write.
    pub fn result_topic(self, stage: &str) -> String {
        format!("{}{stage}.results", self.prefix())
    }

    /// The topic of an output that names none.
    pub fn output_topic(self, stage: &str, output: &str) -> String {
        format!("{}{stage}.out.{output}", self.prefix())
    }

    /// The consumer group of a stage's workers.
    pub fn consumer_group(self, stage: &str) -> String {
        format!("{}{stage}.workers", self.prefix())
    }

    /// Their share group, which is also their queue in the REST API.
    pub fn share_group(self, stage: &str) -> String {
        format!("{}{stage}.queue", self.prefix())
    }
}
