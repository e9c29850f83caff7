//! CreateTopics (key 19), versions 2–7.
//!
//! Creates topics one by one. The response follows when this broker's view shows all of them. Any
//! replication factor is accepted, kept and shown to tools, while the object store does the
//! replication. A manual assignment says which brokers clients see. Configs are checked by name and type
//! (see [`topic_configs`]).
//!
//! - v1: validate_only. v2: throttle time. v3: throttled clients are answered at once.
//! - v4: −1 for partitions and replication factor means the default (KIP-464).
//! - v5: configs in the response (KIP-525), flexible versions. v6: THROTTLING_QUOTA_EXCEEDED.
//! - v7: the topic id in the response (KIP-516).
//!
//! Sources: Kafka's `CreateTopicsRequest.json`, `ReplicationControlManager.createTopics`.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use kafka_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult, CreateTopicsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::topic_configs::{self, REPLICAS, TOPIC_CONFIGS};
use ottla_format::command::{CreateTopic, CreateTopicRefusal};
use ottla_model::{TopicId, TopicName};
use tokio::time::Instant;
use uuid::Uuid;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError};
use crate::request::ErrorCodes;
use crate::routing::placement::Placement;
use crate::service::assignments::{assignment_config, check_replicas};
use crate::service::configs::InheritedConfigs;
use crate::service::repeated::repeated;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::CreateTopics, start: |request| Box::pin(request.respond(handle)) };

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    _version: i16,
    mut request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let deadline = topics::change_deadline(request.timeout_ms);
    let twice = repeated(request.topics.iter().map(|topic| topic.name.clone()));
    request.topics.retain(|topic| !twice.contains(&topic.name));
    let duplicate = ApiError::new(Kafka::InvalidRequest, "Duplicate topic name.");
    let mut results = Vec::with_capacity(request.topics.len());
    results.extend(twice.into_iter().map(|name| refused(&duplicate).with_name(name)));
    // Another broker may have deleted it a moment ago.
    let exists = request.topics.iter().any(|one| topics::by_name(&context.view, &one.name).is_ok());
    topics::catch_up(context, exists).await;
    for (at, topic) in request.topics.into_iter().enumerate() {
        let name = topic.name.clone();
        let created = if at >= limits::TOPICS_PER_REQUEST_MAX {
            Err(ApiError::new(Kafka::InvalidRequest, "too many topics in one request"))
        } else {
            // The checks of many topics do not delay the other connections of this thread.
            tokio::task::yield_now().await;
            create(context, connection, topic, (request.validate_only, deadline)).await
        };
        let result = match created {
            Ok(created) => created.result(&InheritedConfigs::of(context)),
            Err(error) => refused(&error),
        };
        results.push(result.with_name(name));
    }
    CreateTopicsResponse::default().with_topics(results)
}

impl ErrorCodes for CreateTopicsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.topics.iter().for_each(|element| count(element.error_code));
    }
}

fn refused(error: &ApiError) -> CreatableTopicResult {
    let message = error.text().unwrap_or_else(|| StrBytes::from(error.kafka.to_string()));
    CreatableTopicResult::default()
        .with_error_code(error.code())
        .with_error_message(Some(message))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
}

/// A topic that was created, or passed its validation.
struct CreatedTopic {
    id: TopicId,
    partitions: i32,
    replication_factor: i16,
    configs: BTreeMap<String, String>,
}

async fn create(
    context: &Context,
    connection: &ConnectionInfo,
    topic: CreatableTopic,
    (validate_only, deadline): (bool, Instant),
) -> Result<CreatedTopic, ApiError> {
    let name = TopicName::new(&topic.name).map_err(|error| errors::name(&error))?;
    if topics::by_name(&context.view, name.as_str()).is_ok() {
        let message = format!("Topic '{name}' already exists.");
        return Err(ApiError::new(Kafka::TopicAlreadyExists, message));
    }
    let (partitions, replication_factor) = match topic.assignments.is_empty() {
        true => size(context, &topic)?,
        false => assigned_size(&context.placement(&connection.listener), &topic)?,
    };
    let given = topic.configs.iter().map(|c| (c.name.as_str(), c.value.as_deref()));
    let refuse = |message| ApiError::new(Kafka::InvalidConfig, message);
    let mut configs = topic_configs::check(given).map_err(refuse)?;
    topic_configs::check_together(&configs).map_err(refuse)?;
    if !topic.assignments.is_empty() {
        let assigned = topic.assignments.iter().map(|a| (a.partition_index, a.broker_ids.clone()));
        // It is a preference: a topic can do without one that is too long to be kept.
        if let Ok(assigned) = assignment_config(None, assigned) {
            configs.insert(REPLICAS.to_owned(), assigned);
        }
    }
    if validate_only {
        // The control plane applies the same rule when it creates a topic.
        if let Some(other) =
            context.view.topics().iter().find(|other| name.collides_with(&other.name))
        {
            return Err(errors::create_topic(&CreateTopicRefusal::Collides(other.name.clone())));
        }
        return Ok(CreatedTopic { id: TopicId::ZERO, partitions, replication_factor, configs });
    }
    let id = topics::random_id(context);
    let command = CreateTopic { id, name, partitions, replication_factor, configs };
    let topic = topics::create(context, command, deadline).await?;
    Ok(CreatedTopic { id, partitions, replication_factor, configs: topic.configs.clone() })
}

/// Number of partitions and replication factor.
fn size(context: &Context, topic: &CreatableTopic) -> Result<(i32, i16), ApiError> {
    let partitions = match topic.num_partitions {
        -1 => context.options.num_partitions,
        given => given,
    };
    if !(1..=limits::PARTITIONS_PER_TOPIC_MAX).contains(&partitions) {
        let most = limits::PARTITIONS_PER_TOPIC_MAX;
        let message = format!("Number of partitions must be from 1 to {most}, or -1");
        return Err(ApiError::new(Kafka::InvalidPartitions, message));
    }
    let replication_factor = match topic.replication_factor {
        -1 => context.options.default_replication_factor,
        given => given,
    };
    if replication_factor < 1 {
        let message = "Replication factor must be larger than 0, or -1 for the default";
        return Err(ApiError::new(Kafka::InvalidReplicationFactor, message));
    }
    Ok((partitions, replication_factor))
}

/// The same from a manual assignment.
fn assigned_size(placement: &Placement, topic: &CreatableTopic) -> Result<(i32, i16), ApiError> {
    for (given, name) in [
        (i32::from(topic.replication_factor), "replication factor"),
        (topic.num_partitions, "numPartitions"),
    ] {
        if given != -1 {
            let message = format!(
                "A manual partition assignment was specified, but {name} was not set to -1."
            );
            return Err(ApiError::new(Kafka::InvalidRequest, message));
        }
    }
    let refuse = |message: String| Err(ApiError::new(Kafka::InvalidReplicaAssignment, message));
    let mut indexes = BTreeSet::new();
    let mut factor = None;
    for assignment in &topic.assignments {
        let index = assignment.partition_index;
        if !indexes.insert(index) {
            return refuse(format!(
                "Found multiple manual partition assignments for partition {index}"
            ));
        }
        check_replicas(placement, &assignment.broker_ids, factor)?;
        factor = Some(assignment.broker_ids.len());
    }
    let count = i32::try_from(indexes.len()).unwrap_or(i32::MAX);
    if count > limits::PARTITIONS_PER_TOPIC_MAX {
        return refuse(format!("at most {} partitions", limits::PARTITIONS_PER_TOPIC_MAX));
    }
    if indexes.into_iter().ne(0..count) {
        return refuse("partitions should be a consecutive 0-based integer sequence".to_owned());
    }
    // No more replicas than brokers: each is named once.
    Ok((count, factor.and_then(|factor| i16::try_from(factor).ok()).unwrap_or(i16::MAX)))
}

impl CreatedTopic {
    fn result(self, inherited: &InheritedConfigs) -> CreatableTopicResult {
        let configs = TOPIC_CONFIGS.iter().map(|config| {
            let (value, source) = inherited.value_in(&self.configs, config);
            CreatableTopicConfigs::default()
                .with_name(StrBytes::from_static_str(config.name))
                .with_value(Some(StrBytes::from(value)))
                .with_config_source(source)
        });
        CreatableTopicResult::default()
            .with_error_message(None)
            .with_topic_id(Uuid::from_u128(self.id.0))
            .with_num_partitions(self.partitions)
            .with_replication_factor(self.replication_factor)
            .with_configs(Some(configs.collect()))
    }
}
