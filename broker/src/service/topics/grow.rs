//! More partitions for a topic.

use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{OpError, retry};
use ottla_format::command::CreatePartitions;
use ottla_model::BrokerId;
use tokio::time::Instant;

use super::assignments::check_replicas;
use super::{
    TOO_MANY, TopicChangeOptions, TopicResults, change_deadline, refuse_repeated, wait_for,
};
use crate::context::Context;
use crate::limits;
use crate::service::resolver::check_changeable;
use crate::service::{AclOperation, Caller, Service, TopicKey};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// A topic that grows.
#[derive(Clone, Debug)]
pub struct NewPartitions<'a> {
    /// The name of the topic.
    pub name: &'a str,
    /// The number of its partitions afterwards.
    pub count: i32,
    /// The brokers that clients see for each new partition; `None` when the cluster chooses them.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

impl Service {
    /// Grows topics to a new number of partitions, with one command each.
    pub async fn add_partitions(
        &self,
        caller: &Caller,
        requested: Vec<NewPartitions<'_>>,
        options: TopicChangeOptions,
    ) -> TopicResults<()> {
        let (resolver, deadline) = (self.resolver(caller), change_deadline(options.timeout));
        let (mut results, others) = refuse_repeated(&requested, |topic| topic.name);
        let is_missing =
            others.iter().any(|at| resolver.lacks(AclOperation::Alter, requested[*at].name));
        resolver.catch_up(is_missing).await;
        for (count, at) in others.into_iter().enumerate() {
            let grown = match count < limits::TOPICS_PER_REQUEST_MAX {
                true => {
                    self.grow_topic(caller, &requested[at], options.validate_only, deadline).await
                }
                false => Err(TOO_MANY),
            };
            results.push((at, grown));
        }
        results
    }

    async fn grow_topic(
        &self,
        caller: &Caller,
        requested: &NewPartitions<'_>,
        validate_only: bool,
        deadline: Instant,
    ) -> Result<(), ServiceError> {
        let topic = check(self, caller, requested)?;
        if validate_only {
            return Ok(());
        }
        grow(&self.context, &topic, requested.count, deadline).await?;
        if let Some(assignments) = &requested.assignments
            && Instant::now() < deadline
        {
            let brokers = (topic.partitions..).zip(assignments.clone()).collect();
            // A preference. The partitions exist, so an error would mislead.
            let _ = self.assign(caller, requested.name, brokers).await;
        }
        Ok(())
    }
}

/// Returns the topic when the request is valid.
fn check(
    service: &Service,
    caller: &Caller,
    requested: &NewPartitions<'_>,
) -> Result<Arc<TopicInfo>, ServiceError> {
    let topic =
        service.resolver(caller).topic(AclOperation::Alter, TopicKey::Name(requested.name))?;
    check_changeable(&topic)?;
    let (current, total) = (topic.partitions, requested.count);
    let refuse = |message: String| Err(ServiceError::new(Kind::InvalidPartitions, message));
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
        return refuse(format!(
            "a topic can have at most {} partitions",
            limits::PARTITIONS_PER_TOPIC_MAX
        ));
    }
    let Some(assignments) = &requested.assignments else { return Ok(topic) };
    let (added, given) = ((total - current) as usize, assignments.len());
    if given != added {
        let message = format!(
            "Attempted to add {added} additional partition(s), but only {given} assignment(s) were \
             specified."
        );
        return Err(ServiceError::new(Kind::InvalidAssignment, message));
    }
    let placement = service.context.placement(&caller.listener);
    let factor = assignments.first().map(Vec::len);
    for assignment in assignments {
        check_replicas(&placement, assignment, factor)?;
    }
    Ok(topic)
}

async fn grow(
    context: &Context,
    topic: &TopicInfo,
    total: i32,
    deadline: Instant,
) -> Result<(), ServiceError> {
    let command = CreatePartitions { topic: topic.id, total };
    let create = || context.control.create_partitions(command);
    match retry(&context.random, Some(deadline), create).await {
        Ok(()) => {}
        Err(OpError::Refused(refusal)) => return Err(refusal.into()),
        Err(OpError::Call(error)) => {
            return Err(error.into());
        }
    }
    let look = || match context.view.topic(topic.id) {
        Some(now) if now.partitions < total => None,
        // Grown, or deleted since: both end the wait.
        _ => Some(()),
    };
    let grown = wait_for(&context.view, deadline, look).await;
    grown.ok_or_else(|| Kind::TimedOut.into())
}
