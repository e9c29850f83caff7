//! The changes of the pipelines in one namespace, and the topics that belong to them.
//!
//! A pipeline creates its own topics, so no file has to declare them, and `--prune` keeps them while the pipeline stays.

mod entry;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_client::topics::TopicPlacement;
use ottla_model::counted;
use ottla_operations::apply::{
    Declared, DeclaredTopic, DocumentKeys, Manifest, PlanLine, ReadList, Resource, ResourceChange,
    ResourceEntry as _, ResourcePhase, ResourcePlan, ResourceSurvey, is_pruned,
};
use serde_json::{Value, json};
use serde_yaml_ng::{Deserializer, Mapping};

use self::entry::PipelineEntry;
use super::client::PipelineClient;
use crate::{PipelineChange, PipelineDefinition, PipelineNames, PipelineStatus};

pub struct PipelineResource;

/// One change of a pipeline.
enum PipelinePlanStep {
    Apply { definition: Box<PipelineDefinition>, action: &'static str, details: Vec<String> },
    Delete { name: String, detail: String },
}

#[async_trait(?Send)]
impl Resource for PipelineResource {
    fn key(&self) -> &'static str {
        PipelineEntry::KEY
    }

    fn phase(&self) -> ResourcePhase {
        ResourcePhase::AroundTopics
    }

    fn read(
        &self,
        keys: &DocumentKeys,
        document: Deserializer<'_>,
    ) -> Result<Vec<ReadList>, serde_yaml_ng::Error> {
        keys.read::<PipelineEntry>(document)
    }

    fn rewrite(&self, entry: &mut Mapping) {
        entry::rewrite(entry);
    }

    async fn plan(&self, survey: ResourceSurvey<'_>) -> Result<ResourcePlan, Failure> {
        let ResourceSurvey { client, admin, declared, prunes, .. } = survey;
        let mut plan = ResourcePlan::default();
        let Some(wanted) = declared.list::<PipelineEntry>() else { return Ok(plan) };
        let pipelines = PipelineClient::new(admin.clone());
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
                Ok(_) => plan.additions.push(Box::new(PipelinePlanStep::towards(definition, old))),
            }
        }
        let is_deleted =
            |old: &&PipelineStatus| prunes && !wanted.contains_key(&old.definition.name);
        for old in present.iter().filter(is_deleted) {
            plan.deletions.push(Box::new(PipelinePlanStep::deletion(old)));
        }
        Ok(plan)
    }

    fn plan_in_new_namespace(&self, declared: &Declared) -> ResourcePlan {
        let mut plan = ResourcePlan::default();
        for definition in in_order_of_creation(declared) {
            let name = &definition.name;
            plan.errors.extend(loop_through_alias(definition, declared));
            let missing = undeclared_topics(definition, declared).into_iter();
            plan.errors.extend(missing.map(|topic| format!("pipeline {name} needs topic {topic}")));
            plan.additions.push(Box::new(PipelinePlanStep::towards(definition, None)));
        }
        plan
    }

    fn creates_topic(&self, declared: &Declared, topic: &str) -> bool {
        let owner = PipelineNames::of_resource(topic)
            .and_then(|names| declared.list::<PipelineEntry>()?.get(names.0));
        owner.is_some_and(|owner| creates(owner, topic))
    }

    /// The topics tell whether a pipeline exists, so a file without pipelines needs no admin listener.
    fn keeps_topic(
        &self,
        declared: &Declared,
        topic: &str,
        present: &BTreeMap<String, DeclaredTopic>,
    ) -> bool {
        let Some(names) = PipelineNames::of_resource(topic) else { return false };
        let exists = present.contains_key(&names.state_topic())
            && present.contains_key(&names.history_topic());
        match declared.list::<PipelineEntry>() {
            Some(wanted) if wanted.contains_key(names.0) => true,
            // The deletion of the pipeline leaves only its outputs.
            Some(_) => exists && !is_output_topic(topic),
            None => exists,
        }
    }

    fn may_have_entries(&self, manifest: &Manifest) -> bool {
        manifest.topic_names().any(|topic| PipelineNames::of_resource(topic).is_some())
    }

    /// The pipelines stand in place of their topics. Those of outputs stay.
    async fn export(&self, admin: NodeClient, manifest: &mut Manifest) -> Result<(), Failure> {
        let present = PipelineClient::new(admin).list().await?;
        let names: BTreeSet<&str> = present.iter().map(|status| &*status.definition.name).collect();
        manifest.retain_topics(|topic| {
            let owner = PipelineNames::of_resource(topic);
            is_output_topic(topic) || owner.is_none_or(|owner| !names.contains(owner.0))
        });
        let entries: Vec<PipelineEntry> =
            present.into_iter().map(|status| status.definition.into()).collect();
        manifest.set_list(&entries)
    }
}

impl PipelinePlanStep {
    fn towards(definition: &PipelineDefinition, old: Option<&PipelineStatus>) -> Self {
        let definition = Box::new(definition.clone());
        let Some(old) = old else {
            let stages = counted(definition.stages.len(), "stage");
            let details = vec![format!("{stages} on topic {}", definition.source)];
            return Self::Apply { definition, action: "create", details };
        };
        let details = match old.definition == *definition {
            true => vec!["its owner, or its missing topics".to_owned()],
            false => differences(&old.definition, &definition),
        };
        Self::Apply { definition, action: "update", details }
    }

    fn deletion(old: &PipelineStatus) -> Self {
        let counts = old.counts;
        let unfinished = counts.running.saturating_add(counts.queued).saturating_add(counts.failed);
        let detail = format!("with {}", counted(unfinished, "unfinished instance"));
        Self::Delete { name: old.definition.name.clone(), detail }
    }
}

#[async_trait(?Send)]
impl ResourceChange for PipelinePlanStep {
    fn creates_topic(&self, topic: &str) -> bool {
        matches!(self, Self::Apply { definition, .. } if creates(definition, topic))
    }

    fn lines(&self) -> Vec<PlanLine> {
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

    async fn run(&self, admin: &NodeClient) -> Result<(), Failure> {
        let pipelines = PipelineClient::new(admin.clone());
        match self {
            Self::Apply { definition, .. } => pipelines.apply(definition, false).await.map(drop),
            Self::Delete { name, .. } => pipelines.delete(name).await,
        }
    }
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

/// The topics that a pipeline needs, and that neither the files nor their pipelines create.
fn undeclared_topics<'a>(definition: &'a PipelineDefinition, declared: &Declared) -> Vec<&'a str> {
    let is_declared = |topic: &str| declared.creates_topic(topic) || declared.has_alias(topic);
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
    let Some(wanted) = declared.list::<PipelineEntry>() else { return Vec::new() };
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
