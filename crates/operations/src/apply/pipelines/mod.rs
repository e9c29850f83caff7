//! The changes of the pipelines in one namespace, and the topics that belong to them.
//!
//! A pipeline creates its own topics, so no file has to declare them, and `--prune` keeps them while the pipeline stays.

mod entry;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topics::TopicPlacement;
use ottla_model::counted;
use ottla_pipelines::{PipelineChange, PipelineDefinition, PipelineNames, PipelineStatus};
use serde_json::{Value, json};

pub use self::entry::PipelineEntry;
use super::links::TopicsOfLinks;
use super::manifest::{Declared, DeclaredTopic, Manifest};
use super::plan::PlanLine;
use crate::pipelines::PipelineClient;

/// One change of a pipeline.
pub enum PipelinePlanStep<'a> {
    Apply { definition: &'a PipelineDefinition, action: &'static str, details: Vec<String> },
    Delete { name: String, detail: String },
}

/// The changes of the pipelines in one namespace.
#[derive(Default)]
pub struct PipelinePlan<'a> {
    pub deletions: Vec<PipelinePlanStep<'a>>,
    pub additions: Vec<PipelinePlanStep<'a>>,
    pub errors: Vec<String>,
}

impl<'a> PipelinePlan<'a> {
    /// Compares the declared pipelines with the present ones. `client` and `admin` are within their namespace.
    pub async fn new(
        client: &mut ClusterClient,
        admin: NodeClient,
        declared: &'a Declared,
        prunes: bool,
    ) -> Result<Self, Failure> {
        let mut plan = Self::default();
        let Some(wanted) = &declared.pipelines else { return Ok(plan) };
        let pipelines = PipelineClient::new(admin);
        let present = pipelines.list().await?;
        for definition in in_order_of_creation(declared) {
            let name = &definition.name;
            plan.errors.extend(loop_through_alias(definition, declared));
            for topic in undeclared_topics(definition, declared) {
                let reason = match TopicPlacement::read(client, topic).await {
                    Err(failure) if failure.is_timeout() => return Err(failure),
                    Err(failure) => failure.to_string(),
                    Ok(_) if prunes && is_pruned(client, declared, topic).await? => {
                        "declare it, or --prune deletes it".to_owned()
                    }
                    Ok(_) => continue,
                };
                plan.errors.push(format!("pipeline {name} needs topic {topic}: {reason}"));
            }
            let old = present.iter().find(|old| old.definition.name == *name);
            match pipelines.apply(definition, true).await {
                Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
                Err(failure) => plan.errors.push(format!("pipeline {name}: {failure}")),
                Ok(applied) if applied.change == PipelineChange::Unchanged => {}
                Ok(_) => plan.additions.push(PipelinePlanStep::towards(definition, old)),
            }
        }
        let is_deleted =
            |old: &&PipelineStatus| prunes && !wanted.contains_key(&old.definition.name);
        plan.deletions.extend(present.iter().filter(is_deleted).map(PipelinePlanStep::deletion));
        Ok(plan)
    }

    /// The pipelines of a namespace that the plan creates, with the checks that need no broker.
    pub fn in_new_namespace(declared: &'a Declared) -> Self {
        let mut plan = Self::default();
        for definition in in_order_of_creation(declared) {
            let name = &definition.name;
            plan.errors.extend(loop_through_alias(definition, declared));
            let missing = undeclared_topics(definition, declared).into_iter();
            plan.errors.extend(missing.map(|topic| format!("pipeline {name} needs topic {topic}")));
            plan.additions.push(PipelinePlanStep::towards(definition, None));
        }
        plan
    }
}

impl<'a> PipelinePlanStep<'a> {
    fn towards(definition: &'a PipelineDefinition, old: Option<&PipelineStatus>) -> Self {
        let Some(old) = old else {
            let stages = counted(definition.stages.len(), "stage");
            let details = vec![format!("{stages} on topic {}", definition.source)];
            return Self::Apply { definition, action: "create", details };
        };
        let details = match old.definition == *definition {
            true => vec!["its owner, or its missing topics".to_owned()],
            false => differences(&old.definition, definition),
        };
        Self::Apply { definition, action: "update", details }
    }

    fn deletion(old: &PipelineStatus) -> Self {
        let counts = old.counts;
        let unfinished = counts.running.saturating_add(counts.queued).saturating_add(counts.failed);
        let detail = format!("with {}", counted(unfinished, "unfinished instance"));
        Self::Delete { name: old.definition.name.clone(), detail }
    }

    /// Whether this step gives its pipeline a topic of this name.
    pub fn creates(&self, topic: &str) -> bool {
        matches!(self, Self::Apply { definition, .. } if creates(definition, topic))
    }

    /// Its lines in a plan.
    pub fn lines(&self) -> Vec<PlanLine> {
        let line = |action, name: &String, detail: &String| PlanLine {
            action,
            kind: "pipeline",
            name: name.clone(),
            detail: detail.clone(),
        };
        match self {
            Self::Apply { definition, action, details } => {
                details.iter().map(|detail| line(*action, &definition.name, detail)).collect()
            }
            Self::Delete { name, detail } => vec![line("delete", name, detail)],
        }
    }

    /// Makes the change. `admin` is within the pipeline's namespace.
    pub async fn run(&self, admin: NodeClient) -> Result<(), Failure> {
        let pipelines = PipelineClient::new(admin);
        match self {
            Self::Apply { definition, .. } => pipelines.apply(definition, false).await.map(drop),
            Self::Delete { name, .. } => pipelines.delete(name).await,
        }
    }
}

/// Whether `--prune` deletes an existing topic or alias that the files do not declare.
async fn is_pruned(
    client: &mut ClusterClient,
    declared: &Declared,
    topic: &str,
) -> Result<bool, Failure> {
    let name = topic.to_owned();
    let found = TopicsOfLinks::read(client, &[&name], |link| declared.has_link(link)).await?;
    if found.aliases.contains(topic) {
        return Ok(declared.aliases.is_some());
    }
    Ok(declared.topics.is_some() && found.mirrors.is_empty() && found.switched.is_empty())
}

/// The topics that a pipeline reads or writes, and does not create.
fn foreign_topics(definition: &PipelineDefinition) -> BTreeSet<&str> {
    let outputs = definition.stages.iter().flat_map(|stage| &stage.outputs);
    outputs.filter_map(|output| output.topic.as_deref()).chain([&*definition.source]).collect()
}

/// Whether a pipeline creates this topic.
fn creates(definition: &PipelineDefinition, topic: &str) -> bool {
    let names = definition.names();
    let mut own = vec![names.state_topic(), names.history_topic()];
    for stage in &definition.stages {
        own.extend([names.task_topic(&stage.name), names.result_topic(&stage.name)]);
        let outputs = stage.outputs.iter().filter(|output| output.topic.is_none());
        own.extend(outputs.filter_map(|output| output.topic_name(names, &stage.name)));
    }
    own.iter().any(|name| name == topic)
}

impl Declared {
    /// Whether the files create a topic, as an entry of `topics` or with a pipeline.
    pub(super) fn creates_topic(&self, topic: &str) -> bool {
        let owner = PipelineNames::of_resource(topic)
            .and_then(|names| self.pipelines.as_ref()?.get(names.0));
        self.has_topic(topic) || owner.is_some_and(|owner| creates(owner, topic))
    }

    /// The topic of this namespace that a name leads to, by the declared aliases.
    fn behind_alias<'a>(&'a self, name: &'a str) -> &'a str {
        let alias = self.aliases.as_ref().and_then(|aliases| aliases.get(name));
        alias.filter(|alias| alias.from.is_none()).map_or(name, |alias| &alias.topic)
    }
}

/// The topics that a pipeline needs, and that neither the files nor their pipelines create.
fn undeclared_topics<'a>(definition: &'a PipelineDefinition, declared: &Declared) -> Vec<&'a str> {
    let is_declared = |topic: &str| {
        declared.creates_topic(topic)
            || declared.aliases.as_ref().is_some_and(|aliases| aliases.contains_key(topic))
    };
    foreign_topics(definition).into_iter().filter(|topic| !is_declared(topic)).collect()
}

/// The error for an output that declared aliases make the source. A broker finds it only once they exist.
fn loop_through_alias(definition: &PipelineDefinition, declared: &Declared) -> Option<String> {
    let PipelineDefinition { name, source, stages, .. } = definition;
    let mut topics = stages.iter().flat_map(|stage| {
        stage.outputs.iter().filter_map(|output| output.topic_name(definition.names(), &stage.name))
    });
    let read = declared.behind_alias(source);
    let output = topics.find(|topic| declared.behind_alias(topic) == read)?;
    Some(format!(
        "pipeline {name}: {output} and the source {source} are one topic, so each instance would start another one"
    ))
}

/// Each pipeline follows those that create its topics.
fn in_order_of_creation(declared: &Declared) -> Vec<&PipelineDefinition> {
    let Some(wanted) = &declared.pipelines else { return Vec::new() };
    let mut left: BTreeSet<&str> = wanted.keys().map(String::as_str).collect();
    let mut ordered = Vec::new();
    while let Some(first) = left.first().copied() {
        let is_ready = |name: &&str| {
            let topics = foreign_topics(&wanted[*name]).into_iter();
            let topics = topics.map(|topic| declared.behind_alias(topic));
            !topics.filter_map(PipelineNames::of_resource).any(|owner| left.contains(owner.0))
        };
        let next = left.iter().copied().find(is_ready).unwrap_or(first);
        left.remove(next);
        ordered.push(&wanted[next]);
    }
    ordered
}

/// A line for each changed key, and for each added or removed stage.
fn differences(old: &PipelineDefinition, new: &PipelineDefinition) -> Vec<String> {
    let before = json!(PipelineEntry::from(old.clone()));
    let after = json!(PipelineEntry::from(new.clone()));
    let mut lines = changed_keys("", &before, &after);
    for (index, stage) in new.stages.iter().enumerate() {
        let place = format!("stage {}: ", stage.name);
        match old.stages.iter().position(|earlier| earlier.name == stage.name) {
            Some(earlier) => {
                let earlier = &before["stages"][earlier];
                lines.extend(changed_keys(&place, earlier, &after["stages"][index]));
            }
            None => lines.push(format!("{place}added")),
        }
    }
    let names = |definition: &PipelineDefinition| -> BTreeSet<String> {
        definition.stages.iter().map(|stage| stage.name.clone()).collect()
    };
    lines.extend(names(old).difference(&names(new)).map(|name| format!("stage {name}: removed")));
    if lines.is_empty() {
        lines.push("the order of its stages".to_owned());
    }
    lines
}

fn changed_keys(place: &str, before: &Value, after: &Value) -> Vec<String> {
    let objects = [before, after].into_iter().filter_map(Value::as_object);
    let keys: BTreeSet<&str> =
        objects.flat_map(|object| object.keys()).map(String::as_str).collect();
    let shown = |value: &Value| match value {
        Value::Null => "(default)".to_owned(),
        other => other.to_string().replace('"', ""),
    };
    let changed = keys.into_iter().filter(|key| *key != "stages" && before[*key] != after[*key]);
    let line =
        |key: &str| format!("{place}{key}: {} -> {}", shown(&before[key]), shown(&after[key]));
    changed.map(line).collect()
}

/// Whether a topic has the name that a pipeline gives to that of an output.
fn is_output_topic(topic: &str) -> bool {
    topic.split('.').nth(3) == Some("out")
}

/// Whether `--prune` leaves an undeclared topic to its pipeline. The topics tell whether that exists, so a file without
/// pipelines needs no admin listener.
pub fn is_left_to_pipeline(
    topic: &str,
    declared: &Declared,
    present: &BTreeMap<String, DeclaredTopic>,
) -> bool {
    let Some(names) = PipelineNames::of_resource(topic) else { return false };
    let exists =
        present.contains_key(&names.state_topic()) && present.contains_key(&names.history_topic());
    match &declared.pipelines {
        Some(wanted) if wanted.contains_key(names.0) => true,
        // The deletion of the pipeline leaves only its outputs.
        Some(_) => exists && !is_output_topic(topic),
        None => exists,
    }
}

impl Manifest {
    /// Whether one of its topics may belong to a pipeline. A cluster without one is not asked for its pipelines.
    pub fn has_pipeline_topics(&self) -> bool {
        self.topics.iter().flatten().any(|topic| PipelineNames::of_resource(&topic.name).is_some())
    }
}

/// Adds the pipelines of the client's namespace to a manifest, in place of their topics. Those of outputs stay.
pub async fn export_pipelines(admin: NodeClient, manifest: &mut Manifest) -> Result<(), Failure> {
    let present = PipelineClient::new(admin).list().await?;
    let names: BTreeSet<&str> = present.iter().map(|status| &*status.definition.name).collect();
    if let Some(topics) = &mut manifest.topics {
        topics.retain(|topic| {
            let owner = PipelineNames::of_resource(&topic.name);
            is_output_topic(&topic.name) || owner.is_none_or(|owner| !names.contains(owner.0))
        });
    }
    let entries: Vec<PipelineEntry> =
        present.into_iter().map(|status| status.definition.into()).collect();
    manifest.pipelines = Some(entries).filter(|entries| !entries.is_empty());
    Ok(())
}
