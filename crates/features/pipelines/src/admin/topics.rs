//! The topics and the groups that belong to a pipeline.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::topic_configs::HOLD_MAX;
use ottla_format::owned::PipelineNames;
use ottla_model::{AclOperation, Offset, ResourceType, TopicId};
use ottla_service::records::is_transient;
use ottla_service::{
    ConfigEdit, ConfigResource, EditKind, NewPartitions, NewTopic, OtherConfigs, ResourceKind,
    ServiceErrorKind, TopicChangeOptions, TopicDeletion, TopicKey,
};
use tokio::time::Instant;

use crate::definition::PipelineDefinition;
use crate::error::{PipelineError, PipelineErrorKind, PipelineResult};
use crate::limits::{READ_PAUSE, RECORD_BYTES_MAX, REQUEST_TIMEOUT};
use crate::log::{PipelineAccess, check_own};
use crate::stored::{PipelineDocuments, STATE_PARTITIONS};

type TopicConfigs = &'static [(&'static str, &'static str)];

/// Most records are replaced within seconds, so it is compacted often. A scan must end before its tombstones go.
const STATE_CONFIGS: TopicConfigs = &[
    ("cleanup.policy", "compact"),
    ("segment.ms", "600000"),
    ("segment.bytes", "268435456"),
    ("delete.retention.ms", "3600000"),
];

/// The engine's hold keeps unread results for a century.
const RESULT_CONFIGS: TopicConfigs =
    &[("cleanup.policy", "delete"), ("retention.ms", "3600000"), (HOLD_MAX, "3153600000000")];

/// Tasks, outputs and the history have the cluster's retention.
const OTHER_CONFIGS: TopicConfigs = &[("cleanup.policy", "delete")];

/// A topic of a pipeline that does not exist, or has too few partitions.
pub(super) struct OwnTopic {
    name: String,
    partitions: i32,
    configs: TopicConfigs,
    /// The stage whose tasks it has.
    stage: Option<String>,
    exists: bool,
}

/// Checks a right, and names it in the error.
pub(super) fn require(
    access: PipelineAccess<'_>,
    operation: AclOperation,
    kind: ResourceType,
    name: &str,
) -> PipelineResult<()> {
    access.service.access(access.caller).require(operation, kind, name).map_err(|denial| {
        PipelineError {
            kind: PipelineErrorKind::Service(denial),
            message: format!("this needs {operation} on {kind} {name}"),
        }
    })
}

/// The topics that a definition and the stored versions lack.
pub(super) async fn missing(
    access: PipelineAccess<'_>,
    definition: &PipelineDefinition,
    stored: Option<&PipelineDocuments>,
) -> PipelineResult<Vec<OwnTopic>> {
    let names = access.names;
    let topic = |name, partitions, configs| OwnTopic {
        name,
        partitions,
        configs,
        stage: None,
        exists: false,
    };
    let mut topics = vec![
        topic(names.state_topic(), STATE_PARTITIONS, STATE_CONFIGS),
        topic(names.history_topic(), 1, OTHER_CONFIGS),
    ];
    let earlier = stored.into_iter().flat_map(|documents| documents.versions.values());
    for stage in
        definition.stages.iter().chain(earlier.flat_map(|version| &version.definition.stages))
    {
        let tasks =
            topic(names.task_topic(&stage.name), stage.partitions.cast_signed(), OTHER_CONFIGS);
        topics.push(OwnTopic { stage: Some(stage.name.clone()), ..tasks });
        topics.push(topic(names.result_topic(&stage.name), 1, RESULT_CONFIGS));
        for output in stage.outputs.iter().filter(|output| output.topic.is_none()) {
            topics.extend(
                output.topic_name(names, &stage.name).map(|name| topic(name, 1, OTHER_CONFIGS)),
            );
        }
    }
    topics.sort_by(|first, second| first.name.cmp(&second.name));
    topics.dedup_by(|later, first| later.name == first.name);
    let all: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let found = access.find_topics(&all).await?;
    found.iter().flatten().try_for_each(check_own)?;
    let lacking = topics.into_iter().zip(found).filter_map(|(topic, found)| {
        let is_short = found.as_ref().is_none_or(|found| found.partitions < topic.partitions);
        is_short.then_some(OwnTopic { exists: found.is_some(), ..topic })
    });
    Ok(lacking.collect())
}

/// Creates and grows topics, or only checks that the caller may and that they fit the limits together.
pub(super) async fn create(
    access: PipelineAccess<'_>,
    topics: &[OwnTopic],
    validate_only: bool,
) -> PipelineResult<()> {
    let PipelineAccess { service, caller, .. } = access;
    let options = TopicChangeOptions { validate_only, ..TopicChangeOptions::default() };
    let bytes_max = RECORD_BYTES_MAX.to_string();
    let (short, absent): (Vec<&OwnTopic>, Vec<&OwnTopic>) =
        topics.iter().partition(|topic| topic.exists);
    let mut new_topics = Vec::new();
    for topic in &absent {
        let mut configs = vec![("max.message.bytes", Some(bytes_max.as_str()))];
        configs.extend(topic.configs.iter().map(|(name, value)| (*name, Some(*value))));
        let partitions = Some(topic.partitions);
        new_topics.push(NewTopic {
            name: &topic.name,
            partitions,
            replication_factor: None,
            assignments: Vec::new(),
            configs,
        });
    }
    for (index, created) in service.create_topics(caller, new_topics, options).await {
        if let Some(error) =
            created.err().filter(|error| error.kind != ServiceErrorKind::TopicExists)
        {
            return Err(PipelineError::during(
                &format!("create the topic {}", absent[index].name),
                error,
            ));
        }
    }
    let grown = short.iter().map(|topic| NewPartitions {
        name: &topic.name,
        count: topic.partitions,
        assignments: None,
    });
    for (index, added) in service.add_partitions(caller, grown.collect(), options).await {
        added.map_err(|error| {
            PipelineError::during(&format!("add partitions to {}", short[index].name), error)
        })?;
    }
    Ok(())
}

/// Deletes the topics that did not exist before a refused creation, as far as the caller may.
pub(super) async fn remove_new(access: PipelineAccess<'_>, topics: &[OwnTopic]) {
    let new = topics.iter().filter(|topic| !topic.exists);
    let deletions = new.map(|topic| TopicDeletion { name: Some(&topic.name), id: TopicId::ZERO });
    access.service.delete_topics(access.caller, deletions.collect(), Duration::ZERO).await;
}

/// Creates and grows topics, and lets the groups of each stage begin with its first task.
pub(super) async fn prepare(
    access: PipelineAccess<'_>,
    definition: &PipelineDefinition,
    topics: &[OwnTopic],
) -> PipelineResult<()> {
    Box::pin(create(access, topics, false)).await?;
    let names = access.names;
    let mut stages: Vec<&str> = definition.stages.iter().map(|stage| stage.name.as_str()).collect();
    stages.extend(topics.iter().filter_map(|topic| topic.stage.as_deref()));
    stages.sort_unstable();
    stages.dedup();
    let queues: Vec<String> = stages.iter().map(|stage| names.share_group(stage)).collect();
    configure_queues(access, &queues, EditKind::SET).await?;
    for stage in stages {
        Box::pin(start_consumers(access, stage)).await?;
    }
    Ok(())
}

async fn configure_queues(
    access: PipelineAccess<'_>,
    groups: &[String],
    kind: EditKind,
) -> PipelineResult<()> {
    let mut changes = Vec::new();
    for name in groups {
        let edits = PipelineNames::QUEUE_CONFIGS.iter().map(|&(name, value)| ConfigEdit {
            name,
            kind,
            value: Some(value),
        });
        changes.push((ConfigResource { kind: ResourceKind::GROUP, name }, edits.collect()));
    }
    let results =
        Box::pin(access.service.alter_configs(access.caller, changes, OtherConfigs::Kept, false))
            .await;
    for (group, result) in groups.iter().zip(results) {
        result.map_err(|error| {
            PipelineError::during(&format!("configure the group {group}"), error)
        })?;
    }
    Ok(())
}

/// Commits the offset 0 in the partitions that have no tasks yet. At a broker of 0.4.0, consumers otherwise begin at the end.
async fn start_consumers(access: PipelineAccess<'_>, stage: &str) -> PipelineResult<()> {
    let (_, bounds) = access.bounds(&access.names.task_topic(stage)).await?;
    let empty = (0..).zip(bounds).filter(|(_, bounds)| bounds.high_watermark == Offset::ZERO);
    let offsets: BTreeMap<i32, i64> = empty.map(|(partition, _)| (partition, 0)).collect();
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    while !offsets.is_empty() {
        let Err(error) = access.commit_task_offsets(stage, offsets.clone(), None).await else {
            break;
        };
        match error.kind {
            PipelineErrorKind::Service(kind) if is_transient(kind) && Instant::now() < deadline => {
            }
            // The group has members.
            PipelineErrorKind::Service(kind @ ServiceErrorKind::Group(_))
                if !is_transient(kind) =>
            {
                break;
            }
            _ => return Err(error),
        }
        ottla_env::delay(READ_PAUSE).await;
    }
    Ok(())
}

/// The id of the state topic, for a new pipeline. `None`: it does not exist, or still lacks partitions.
pub(super) async fn unused_state(access: PipelineAccess<'_>) -> PipelineResult<Option<TopicId>> {
    let name = access.names.state_topic();
    let (topic, bounds) = match access.bounds(&name).await {
        Err(error) if error.kind == PipelineErrorKind::NotFound => return Ok(None),
        found => found?,
    };
    let is_empty = bounds.iter().all(|bounds| bounds.high_watermark == Offset::ZERO);
    let is_lasting = topic.settings.keys_required && !topic.settings.is_deletable;
    if is_empty && is_lasting {
        return Ok((bounds.len() >= STATE_PARTITIONS as usize).then_some(topic.id));
    }
    Err(PipelineError::conflict(format!(
        "the topic {name} has records or configs from another use: delete it, or choose another name"
    )))
}

/// The topics that end with a pipeline. The state is first: without it, no engine can continue.
fn deleted_topics(access: PipelineAccess<'_>, documents: &PipelineDocuments) -> Vec<String> {
    let names = access.names;
    let stages = documents.progress.stages.iter();
    let of_stages =
        stages.flat_map(|stage| [names.task_topic(&stage.name), names.result_topic(&stage.name)]);
    [names.state_topic(), names.history_topic()].into_iter().chain(of_stages).collect()
}

/// Checks all topics before the first is deleted: the instances end with that one.
pub(super) async fn check_deletable(
    access: PipelineAccess<'_>,
    documents: &PipelineDocuments,
) -> PipelineResult<()> {
    let PipelineAccess { service, caller, .. } = access;
    let may_delete_all = service.access(caller).quiet().namespace(AclOperation::Delete).is_ok();
    for name in deleted_topics(access, documents) {
        if !may_delete_all {
            require(access, AclOperation::Delete, ResourceType::Topic, &name)?;
        }
        let checked = service.check_unaliased(caller, &name).await;
        checked
            .map_err(|error| PipelineError::during(&format!("delete the topic {name}"), error))?;
    }
    Ok(())
}

/// An existing topic that ends with its pipeline.
pub(super) struct DeletedTopic {
    name: String,
    /// `None`: the caller may delete it by its right on the namespace, but not describe it.
    id: Option<TopicId>,
}

/// Those of these topics that exist now.
pub(super) async fn find_deleted(
    access: PipelineAccess<'_>,
    documents: &PipelineDocuments,
) -> Vec<DeletedTopic> {
    let names = deleted_topics(access, documents);
    let keys = names.iter().map(|name| TopicKey::Name(name)).collect();
    let found = Box::pin(access.service.describe_topics(access.caller, keys, false)).await;
    let mut topics = Vec::new();
    for (name, found) in names.into_iter().zip(found) {
        if !matches!(found, Err(ServiceErrorKind::UnknownTopic)) {
            topics.push(DeletedTopic { name, id: found.ok().map(|topic| topic.client_id()) });
        }
    }
    topics
}

pub(super) async fn delete(
    access: PipelineAccess<'_>,
    topics: &[DeletedTopic],
) -> PipelineResult<()> {
    use ServiceErrorKind::{UnknownTopic, UnknownTopicId};
    let deletions = topics.iter().map(|topic| match topic.id {
        Some(id) => TopicDeletion { name: None, id },
        None => TopicDeletion { name: Some(&topic.name), id: TopicId::ZERO },
    });
    let deleting = access.service.delete_topics(access.caller, deletions.collect(), Duration::ZERO);
    for (index, deleted) in Box::pin(deleting).await {
        if let Some(error) =
            deleted.err().filter(|error| !matches!(error.kind, UnknownTopic | UnknownTopicId))
        {
            let step = format!("delete the topic {}", topics[index].name);
            return Err(PipelineError::during(&step, error));
        }
    }
    Ok(())
}

/// Deletes the groups of the stages, as far as they have no members and the caller may.
pub(super) async fn delete_groups(access: PipelineAccess<'_>, documents: &PipelineDocuments) {
    let PipelineAccess { service, caller, names } = access;
    let stages = || documents.progress.stages.iter().map(|stage| stage.name.as_str());
    let queues: Vec<String> = stages().map(|stage| names.share_group(stage)).collect();
    let groups = stages().map(|stage| names.consumer_group(stage)).chain(queues.clone());
    let groups = groups.map(|group| group.as_str().into()).collect();
    Box::pin(service.groups(caller).delete_groups(groups)).await;
    if let Err(error) = configure_queues(access, &queues, EditKind::DELETE).await {
        tracing::debug!(%error, "the groups of a deleted pipeline keep their configs");
    }
}
