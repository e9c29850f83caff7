//! The reads and the transactions of a pipeline, on the service of a broker.
//!
//! | Module | Task |
//! | --- | --- |
//! | this one | a caller's access to one pipeline: its documents and its topics |
//! | `writer` | the takeover of the transactional id, and its transactions |
//! | `group_offsets` | the offsets of a stage's consumer group |
//! | `reader` | committed records by offset |
//! | `read_memory`, `decoding` | the memory of an engine's fetch; records within that memory |

mod decoding;
mod group_offsets;
mod read_memory;
mod reader;
mod writer;

use ottla_control_api::PartitionBounds;
use ottla_control_api::topic_configs::SchemaValidation;
use ottla_model::NamespaceName;
use ottla_service::owned::OwnedDocuments;
use ottla_service::{Caller, ClientTopic, Service, ServiceErrorKind, TopicKey};

pub(crate) use self::read_memory::round_memory;
pub(crate) use self::reader::{InputPosition, LogFetchError, LogReader, ReadReservation};
pub(crate) use self::writer::{PipelineWriter, RoundFailure};
use crate::error::{PipelineError, PipelineResult};
use crate::judge::TargetTopic;
use crate::stored::{PipelineDocuments, RUNNING_PARTITION, STATE_PARTITIONS};
use ottla_format::owned::PipelineNames;

const START_ANEW: &str = "run `ottla pipeline delete`, and then apply the pipeline again";

/// One pipeline, for one caller.
#[derive(Clone, Copy)]
pub(crate) struct PipelineAccess<'a> {
    pub service: &'a Service,
    pub caller: &'a Caller,
    pub names: PipelineNames<'a>,
}

impl PipelineAccess<'_> {
    /// The documents whose keys begin with a prefix.
    pub async fn read_owned(self, prefix: &str) -> PipelineResult<OwnedDocuments> {
        let id = self.names.transactional_id();
        let read = Box::pin(self.service.read_owned(self.caller, &id, prefix)).await;
        read.map_err(|error| PipelineError::during(&format!("read the documents of {id}"), error))
    }

    /// The documents of a pipeline that must exist.
    pub async fn documents(self) -> PipelineResult<PipelineDocuments> {
        PipelineDocuments::decode(&self.read_owned("").await?)?.ok_or_else(|| self.unknown())
    }

    pub fn unknown(self) -> PipelineError {
        let name = self.names.0;
        PipelineError::not_found(format!(
            "no pipeline has the name {name}: see `ottla pipeline list`"
        ))
    }

    /// A topic, if it exists.
    pub async fn find_topic(self, name: &str) -> PipelineResult<Option<ClientTopic>> {
        Ok(self.find_topics(&[name]).await?.pop().flatten())
    }

    /// The same for several.
    pub async fn find_topics(self, names: &[&str]) -> PipelineResult<Vec<Option<ClientTopic>>> {
        let keys = names.iter().copied().map(TopicKey::Name).collect();
        let found = Box::pin(self.service.describe_topics(self.caller, keys, false)).await;
        let topic = |(name, found): (&&str, Result<ClientTopic, ServiceErrorKind>)| match found {
            Ok(topic) => Ok(Some(topic)),
            Err(ServiceErrorKind::UnknownTopic) => Ok(None),
            Err(kind) => Err(PipelineError::during(&format!("describe the topic {name}"), kind)),
        };
        names.iter().zip(found).map(topic).collect()
    }

    /// A topic that must exist, with the offsets of its partitions.
    pub async fn bounds(self, name: &str) -> PipelineResult<(ClientTopic, Vec<PartitionBounds>)> {
        match Box::pin(self.service.topic_overview(self.caller, name)).await {
            Ok((topic, partitions)) => {
                Ok((topic, partitions.into_iter().map(|(bounds, _)| bounds).collect()))
            }
            Err(error) if error.kind == ServiceErrorKind::UnknownTopic => Err(self.missing(name)),
            Err(error) => Err(PipelineError::during(&format!("describe the topic {name}"), error)),
        }
    }

    /// The same for the state topic, which must be the one that the documents name.
    pub async fn state(
        self,
        documents: &PipelineDocuments,
    ) -> PipelineResult<(ClientTopic, Vec<PartitionBounds>)> {
        let name = self.names.state_topic();
        match self.bounds(&name).await {
            Ok((topic, bounds)) if topic.id == documents.progress.state_topic => {
                assert!(bounds.len() >= STATE_PARTITIONS as usize, "a topic never shrinks");
                let start = bounds[RUNNING_PARTITION as usize].log_start.0;
                if topic.settings.is_deletable && start > documents.progress.floor {
                    return Err(PipelineError::conflict(format!(
                        "the cleanup.policy of the topic {name} has deleted instances: {START_ANEW}"
                    )));
                }
                Ok((topic, bounds))
            }
            Err(error) if error.kind != crate::PipelineErrorKind::NotFound => Err(error),
            _ => Err(PipelineError::conflict(format!(
                "the topic {name} was deleted with the instances in it: {START_ANEW}"
            ))),
        }
    }

    /// A topic that exists, as a target of writes.
    pub async fn target(self, topic: &ClientTopic) -> PipelineResult<TargetTopic> {
        let name = topic.name.to_string();
        let writable = Box::pin(self.service.topic_to_write(self.caller, &name)).await;
        let (_, bytes_max) = writable
            .map_err(|kind| PipelineError::during(&format!("write the topic {name}"), kind))?;
        if topic.settings.is_mirrored {
            return Err(PipelineError::conflict(format!(
                "only its link can write the topic {name}"
            )));
        }
        Ok(TargetTopic {
            id: topic.client_id(),
            partitions: topic.partitions,
            bytes_max,
            needs_keys: topic.settings.keys_required,
            is_validated: topic.settings.schema_validation != SchemaValidation::None,
            name,
        })
    }

    /// Checks the topic behind the name of the source, which may be an alias.
    pub fn check_source(self, source: &ClientTopic) -> Result<(), String> {
        if ottla_service::is_internal(source) {
            return Err("the records of an internal topic cannot be held".to_owned());
        }
        let stored = local_name(source);
        if !source.is_shared() && stored.starts_with(&self.names.prefix()) {
            return Err(format!(
                "{} is an alias of the pipeline's own topic {stored}",
                source.name
            ));
        }
        Ok(())
    }

    pub fn missing(self, topic: &str) -> PipelineError {
        let remedy = match topic.starts_with(&self.names.prefix()) {
            true => "apply the pipeline again",
            false => "create it",
        };
        PipelineError::not_found(format!("the topic {topic} does not exist: {remedy}"))
    }
}

/// Refuses an alias under the name of the state, the history, tasks or results. It could lead to the source.
pub(crate) fn check_own(topic: &ClientTopic) -> PipelineResult<()> {
    let name = topic.name.as_str();
    if topic.is_alias() && PipelineNames::of_reserved_topic(name).is_some() {
        return Err(PipelineError::conflict(format!(
            "{name} is an alias, and the pipeline needs a topic of that name: delete the alias, and apply the pipeline"
        )));
    }
    Ok(())
}

/// Checks the topic behind the name that an output has, which may be an alias.
pub(crate) fn check_output(topic: &ClientTopic) -> Result<(), String> {
    let name = &topic.name;
    if ottla_service::is_internal(topic) {
        return Err(format!("{name} is an internal topic"));
    }
    match PipelineNames::of_reserved_topic(local_name(topic)).filter(|_| !topic.is_shared()) {
        Some(owner) => Err(format!("{name} is a topic of the pipeline {}: name another", owner.0)),
        None => Ok(()),
    }
}

/// Checks that the source is not this topic of an output under another name.
pub(crate) fn check_no_loop(source: &ClientTopic, output: &ClientTopic) -> Result<(), String> {
    if source.id != output.id {
        return Ok(());
    }
    Err(format!(
        "{} and the source {} are one topic, so each instance would start another one",
        output.name, source.name
    ))
}

/// The name of a topic in its namespace, also behind an alias.
fn local_name(topic: &ClientTopic) -> &str {
    NamespaceName::split(topic.stored_name().as_str()).1
}
