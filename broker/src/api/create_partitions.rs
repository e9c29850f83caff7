//! CreatePartitions (key 37), versions 0–3.
//!
//! Grows topics to a new number of partitions, in one command each. The response follows when this
//! broker's view shows all of them. A manual assignment says which brokers clients see for the new partitions.
//! Every topic of the request has its own result.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions. v3: quotas.
//!
//! Sources: Kafka's `CreatePartitionsRequest.json`, `ReplicationControlManager.createPartitions`.

use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_partitions_response::{
    CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use kafka_protocol::messages::{ApiKey, TopicName as WireName};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{OpError, retry};
use ottla_format::command::CreatePartitions;
use tokio::time::Instant;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError};
use crate::request::ErrorCodes;
use crate::service::assignments::{assign, check_replicas};
use crate::service::repeated::repeated;
use crate::{limits, topics};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::CreatePartitions, start: |request| Box::pin(request.respond(handle)) };

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    _version: i16,
    mut request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let deadline = topics::change_deadline(request.timeout_ms);
    let twice = repeated(request.topics.iter().map(|topic| topic.name.clone()));
    request.topics.retain(|topic| !twice.contains(&topic.name));
    let duplicate = ApiError::new(Kafka::InvalidRequest, "Duplicate topic name.");
    let mut results = Vec::with_capacity(request.topics.len());
    results.extend(twice.into_iter().map(|name| result(name, Err(duplicate.clone()))));
    let is_missing = request.topics.iter().any(|one| topics::lacks(&context.view, &one.name, []));
    topics::catch_up(context, is_missing).await;
    for (at, topic) in request.topics.into_iter().enumerate() {
        let grown = if at >= limits::TOPICS_PER_REQUEST_MAX {
            Err(ApiError::new(Kafka::InvalidRequest, "too many topics in one request"))
        } else {
            match check(context, connection, &topic) {
                Ok(found) if !request.validate_only => {
                    let grown = grow(context, &found, topic.count, deadline).await;
                    match topic.assignments {
                        Some(assignments) if grown.is_ok() && Instant::now() < deadline => {
                            let first = found.partitions;
                            let brokers = assignments.into_iter().map(|one| one.broker_ids);
                            let brokers = (first..).zip(brokers).collect();
                            // A preference. The partitions exist, so an error would mislead.
                            let _ = assign(context, &topic.name, brokers).await;
                            Ok(())
                        }
                        _ => grown,
                    }
                }
                checked => checked.map(drop),
            }
        };
        results.push(result(topic.name, grown));
    }
    CreatePartitionsResponse::default().with_results(results)
}

impl ErrorCodes for CreatePartitionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|element| count(element.error_code));
    }
}

fn result(name: WireName, grown: Result<(), ApiError>) -> CreatePartitionsTopicResult {
    let result = CreatePartitionsTopicResult::default().with_name(name);
    match grown {
        Ok(()) => result,
        Err(error) => result.with_error_code(error.code()).with_error_message(error.text()),
    }
}

/// Returns the topic when the request is valid.
fn check(
    context: &Context,
    connection: &ConnectionInfo,
    requested: &CreatePartitionsTopic,
) -> Result<Arc<TopicInfo>, ApiError> {
    let topic = topics::by_name(&context.view, &requested.name)?;
    topics::check_changeable(&topic)?;
    let (current, total) = (topic.partitions, requested.count);
    let refuse = |message: String| Err(ApiError::new(Kafka::InvalidPartitions, message));
    if total == current {
        return refuse(format!("Topic already has {current} partition(s)."));
    }
    if total < current {
        return refuse(format!(
            "The topic {} currently has {current} partition(s); {total} would not be an increase.",
            topic.name
        ));
    }
    if total > limits::PARTITIONS_PER_TOPIC_MAX {
        return refuse(format!("at most {} partitions", limits::PARTITIONS_PER_TOPIC_MAX));
    }
    let Some(assignments) = &requested.assignments else { return Ok(topic) };
    let (added, given) = ((total - current) as usize, assignments.len());
    if given != added {
        let message = format!(
            "Attempted to add {added} additional partition(s), but only {given} assignment(s) were \
             specified."
        );
        return Err(ApiError::new(Kafka::InvalidReplicaAssignment, message));
    }
    let placement = context.placement(&connection.listener);
    let factor = assignments.first().map(|first| first.broker_ids.len());
    for assignment in assignments {
        check_replicas(&placement, &assignment.broker_ids, factor)?;
    }
    Ok(topic)
}

async fn grow(
    context: &Context,
    topic: &TopicInfo,
    total: i32,
    deadline: Instant,
) -> Result<(), ApiError> {
    let command = CreatePartitions { topic: topic.id, total };
    let create = || context.control.create_partitions(command);
    match retry(&context.random, Some(deadline), create).await {
        Ok(()) => {}
        Err(OpError::Refused(refusal)) => return Err(errors::create_partitions(refusal)),
        Err(OpError::Call(error)) => {
            return Err(ApiError::new(errors::call(&error), error.to_string()));
        }
    }
    let look = || match context.view.topic(topic.id) {
        Some(now) if now.partitions < total => None,
        // Grown, or deleted since: both end the wait.
        _ => Some(()),
    };
    let grown = topics::wait_for(&context.view, deadline, look).await;
    grown.ok_or_else(|| Kafka::RequestTimedOut.into())
}
