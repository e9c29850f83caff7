//! More partitions for a topic.

use ottla_control_api::names::ClientTopic;
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{ControlPlane, OpError};
use ottla_env::compiled_once;
use ottla_format::command::{CreatePartitions, ReplicaAssignment};
use ottla_model::{BrokerId, ResourceType};
use tokio::time::Instant;

use super::assignments::check_new_replicas;
use super::room::PartitionRoom;
use super::{
    TopicChangeOptions, TopicResults, change_deadline, change_each, refuse_repeated, wait_for,
};
use crate::configs::topic::{ASSIGNMENTS_FROM, has_level};
use crate::context::Context;
use crate::late_requests::deadlines::retry;
use crate::limits;
use crate::routing::placement::Placement;
use crate::routing::placement::assignment::ANY_BROKER;
use crate::service::mirrors::refused_by_mirror;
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
    #[compiled_once]
    pub async fn add_partitions(
        &self,
        caller: &Caller,
        requested: Vec<NewPartitions<'_>>,
        options: TopicChangeOptions,
    ) -> TopicResults<()> {
        let deadline = change_deadline(options.timeout);
        let (mut results, others) = refuse_repeated(&requested, |topic| topic.name);
        let caught_up = self.catch_up_for_change(deadline).await;
        let validation = options.validate_only.then(|| PartitionRoom::of(self, caller));
        let grow =
            |at: usize| self.grow_topic(caller, &requested[at], validation.as_ref(), deadline);
        results.extend(change_each(others, caught_up, deadline, grow).await);
        results
    }

    async fn grow_topic(
        &self,
        caller: &Caller,
        requested: &NewPartitions<'_>,
        validation: Option<&PartitionRoom>,
        deadline: Instant,
    ) -> Result<(), ServiceError> {
        let topic = check(self, caller, requested)?;
        let lists = new_lists(&self.context.placement(&caller.listener), &topic, requested)?;
        if let Some(room) = validation {
            return room.reserve(requested.count - topic.partitions);
        }
        self.admit_partitions(caller, requested.count - topic.partitions)?;
        let resolver = self.resolver(caller).granted();
        let entry = resolver.access.audit("CreatePartitions", ResourceType::Topic, requested.name);
        let entry = entry.with("before", topic.partitions).with("after", requested.count);
        let control = self.control_for(resolver.access.caller());
        let grown = grow(&self.context, &control, &topic, requested.count, deadline).await;
        entry.finish(&grown);
        grown?;
        let Err(error) = self.assign(resolver, &topic, lists).await else { return Ok(()) };
        // A topic can do without lists that are too long for a config.
        if error.kind == Kind::PolicyViolation
            && !has_level(&self.context, ASSIGNMENTS_FROM).await?
        {
            return Ok(());
        }
        let message = format!(
            "the partitions exist, but their assignment may be missing; reassign them: {}",
            error.message()
        );
        Err(ServiceError::new(error.kind, message))
    }
}

/// Returns the topic when it can grow to the requested count.
fn check(
    service: &Service,
    caller: &Caller,
    requested: &NewPartitions<'_>,
) -> Result<ClientTopic, ServiceError> {
    let topic =
        service.resolver(caller).topic(AclOperation::Alter, TopicKey::Name(requested.name))?;
    check_changeable(&topic)?;
    if topic.settings.is_mirrored {
        return Err(refused_by_mirror(&topic));
    }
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
    Ok(topic)
}

/// The lists to store for the new partitions. They are as long as that of the first partition, as in Kafka.
pub(super) fn new_lists(
    placement: &Placement,
    topic: &TopicInfo,
    requested: &NewPartitions<'_>,
) -> Result<ReplicaAssignment, ServiceError> {
    let (brokers, ranked) = (placement.replicas(), placement.topic(topic));
    let (indexes, factor) = (topic.partitions..requested.count, ranked.replicas(0, "").count());
    let Some(assignments) = &requested.assignments else {
        let (is_declared, counted) =
            (factor == ranked.default_length(), vec![ANY_BROKER; brokers.list_length(factor)]);
        return Ok(indexes
            .filter(|_| !is_declared)
            .map(|index| (index, counted.clone()))
            .collect());
    };
    let (added, given) = (indexes.len(), assignments.len());
    if given != added {
        let message = format!(
            "Attempted to add {added} additional partition(s), but only {given} assignment(s) were \
             specified."
        );
        return Err(ServiceError::new(Kind::InvalidAssignment, message));
    }
    let lists = indexes.zip(assignments).map(|(index, replicas)| {
        let replicas = brokers.padded(replicas, factor);
        check_new_replicas(brokers, index, &replicas, Some(factor))?;
        Ok((index, replicas))
    });
    lists.collect()
}

pub(super) async fn grow(
    context: &Context,
    control: &dyn ControlPlane,
    topic: &TopicInfo,
    total: i32,
    deadline: Instant,
) -> Result<(), ServiceError> {
    let command = CreatePartitions { topic: topic.id, total };
    let create = || control.create_partitions(command);
    match retry(&context.random, deadline, create).await {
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
