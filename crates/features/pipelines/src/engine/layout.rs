//! The topics of a session.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::MirrorConfigs;
use ottla_model::{AclOperation, ResourceType, TopicId};
use ottla_service::{ClientTopic, ServiceErrorKind};

use crate::error::{PipelineError, PipelineResult};
use crate::judge::{HISTORY_TARGET, STATE_TARGET, TargetTopics};
use crate::log::{PipelineAccess, check_no_loop, check_output, check_own};
use crate::stored::{PipelineDocuments, TopicPositions};
use ottla_format::owned::PipelineNames;

/// A topic that an engine reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InputTopic {
    pub name: String,
    /// The id of the topic, also behind an alias.
    pub stored_id: TopicId,
    /// The id that the engine sees.
    pub id: TopicId,
    pub partitions: i32,
}

/// All topics of the stored versions, with the rights on them checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct EngineLayout {
    /// Or the reason why it cannot be read. Running instances continue without it.
    pub source: Result<InputTopic, String>,
    /// By slot.
    pub results: BTreeMap<usize, InputTopic>,
    pub targets: TargetTopics,
}

impl EngineLayout {
    pub async fn find(
        access: PipelineAccess<'_>,
        documents: &PipelineDocuments,
    ) -> PipelineResult<Self> {
        let names = access.names;
        let mut written = vec![names.state_topic(), names.history_topic()];
        const { assert!(STATE_TARGET == 0 && HISTORY_TARGET == 1) };
        let mut position_of = |name: String| {
            written.iter().position(|known| *known == name).unwrap_or_else(|| {
                written.push(name);
                written.len() - 1
            })
        };
        let mut targets = TargetTopics::default();
        let mut slots = BTreeSet::new();
        for (number, version) in &documents.versions {
            let mut of_version = Vec::new();
            for (stage, slot) in version.definition.stages.iter().zip(&version.slots) {
                slots.insert(*slot);
                targets.tasks.insert(*slot, position_of(names.task_topic(&stage.name)));
                let topics =
                    stage.outputs.iter().map(|output| output.topic_name(names, &stage.name));
                of_version.push(topics.map(|topic| topic.map(&mut position_of)).collect());
            }
            targets.outputs.insert(*number, of_version);
        }
        let read: Vec<String> = slots
            .iter()
            .map(|slot| names.result_topic(&documents.progress.stages[*slot].name))
            .collect();
        let all: Vec<&str> = written.iter().chain(&read).map(String::as_str).collect();
        let found = access.find_topics(&all).await?;
        found.iter().flatten().try_for_each(check_own)?;
        let mut found = found.into_iter();
        let mut outputs = Vec::new();
        for name in &written {
            let topic = found.next().flatten().ok_or_else(|| access.missing(name))?;
            targets.topics.push(access.target(&topic).await?);
            // An alias can lead to another topic than it did when the pipeline was applied.
            if PipelineNames::of_reserved_topic(name).is_none() {
                check_output(&topic).map_err(PipelineError::conflict)?;
                outputs.push(topic);
            }
        }
        let mut results = BTreeMap::new();
        for (slot, name) in slots.into_iter().zip(&read) {
            results.insert(slot, readable(access, name, found.next().flatten())?);
        }
        let source = Box::pin(find_source(access, documents, &outputs)).await;
        Ok(Self { source: source.map_err(|error| error.message), results, targets })
    }
}

async fn find_source(
    access: PipelineAccess<'_>,
    documents: &PipelineDocuments,
    outputs: &[ClientTopic],
) -> PipelineResult<InputTopic> {
    let name = &documents.present().definition.source;
    let topic = access.find_topic(name).await?;
    if let Some(source) = &topic {
        access.check_source(source).map_err(PipelineError::conflict)?;
        for output in outputs {
            check_no_loop(source, output).map_err(PipelineError::conflict)?;
        }
        check_no_topic_left(access, source, &documents.progress.source).await?;
        check_not_copied_again(source, &documents.progress.source)?;
    }
    readable(access, name, topic)
}

/// A pipeline has positions in one topic, and keeps them while that exists: an alias can return to it.
async fn check_no_topic_left(
    access: PipelineAccess<'_>,
    source: &ClientTopic,
    read: &TopicPositions,
) -> PipelineResult<()> {
    if source.id == read.topic {
        return Ok(());
    }
    let earlier = access.service.growth().partitions(read.topic).await;
    let earlier =
        earlier.map_err(|error| PipelineError::during("find the earlier source", error.kind))?;
    if earlier.is_empty() {
        return Ok(());
    }
    Err(PipelineError::conflict(format!(
        "the source {} leads to another topic than before: make it an alias of the earlier one to continue there; to \
         read the new one, let the instances end, delete the pipeline, and apply it again",
        source.name
    )))
}

/// A new topic is read from its beginning. A mirror begins with the records of the topic that it has replaced.
fn check_not_copied_again(source: &ClientTopic, read: &TopicPositions) -> PipelineResult<()> {
    let is_new_mirror =
        source.id != read.topic && source.configs.contains_key(MirrorConfigs::SOURCE);
    if is_new_mirror && read.offsets.iter().any(|offset| *offset > 0) {
        return Err(PipelineError::conflict(format!(
            "a link has replaced the source {} by a mirror, whose first records have had their instances: let those \
             end, delete the pipeline, and apply it again with `start: latest`",
            source.name
        )));
    }
    Ok(())
}

fn readable(
    access: PipelineAccess<'_>,
    name: &str,
    topic: Option<ClientTopic>,
) -> PipelineResult<InputTopic> {
    let topic = topic.ok_or_else(|| access.missing(name))?;
    if !access.service.permits(access.caller, AclOperation::Read, ResourceType::Topic, name) {
        return Err(PipelineError::during(
            &format!("read the topic {name}"),
            ServiceErrorKind::TopicDenied,
        ));
    }
    Ok(InputTopic {
        name: name.to_owned(),
        stored_id: topic.id,
        id: topic.client_id(),
        partitions: topic.partitions,
    })
}
