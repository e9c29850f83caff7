//! Manual assignments of partitions to brokers. Every broker serves every partition, so an assignment
//! decides what clients see: which broker they use, and which ones tools show as replicas (see
//! [`crate::routing::placement`]). It is checked as Kafka checks it: a tool that names brokers of another cluster
//! learns of that. Shared by CreateTopics, CreatePartitions and AlterPartitionReassignments.
//!
//! Below feature level 9 an assignment is kept in the config `ottla.replicas`, which clients do not see.
//!
//! Source: `ReplicationControlManager.validateManualPartitionAssignment`.

use ottla_control_api::names::ClientTopic;
use ottla_control_api::topic_configs::{REPLICAS, REPLICAS_DECLARED};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{OpError, TopicCommands as _};
use ottla_env::compiled_once;
use ottla_format::command::{AssignRefusal, AssignReplicas, ReplicaAssignment};
use ottla_format::limits::CONFIG_VALUE_BYTES_MAX;
use ottla_model::{BrokerId, ResourceType, TopicId};
use tokio::time::Instant;

use crate::configs::topic::{ASSIGNMENTS_FROM, TopicChange, has_level};
use crate::late_requests::deadlines::{retry, timeout_at};
use crate::limits;
use crate::routing::placement::assignment::{ChosenReplicas, config_text};
use crate::routing::placement::{Placement, RankedBrokers};
use crate::service::change_turns::ChangeTurns;
use crate::service::resolver::Resolver;
use crate::service::{AclOperation, Caller, PartitionsOf, Service, TopicKey, partition_of};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The text of every partition that does not exist. The response has the name of the topic once.
const NOT_FOUND: &str = "Unable to find the partition.";

/// Checks the brokers of a new partition. `factor` is their number in the partitions before it.
pub(super) fn check_new_replicas(
    brokers: &RankedBrokers,
    index: i32,
    replicas: &[BrokerId],
    factor: Option<usize>,
) -> Result<(), ServiceError> {
    check_replicas(replicas, |id| brokers.knows(id) || brokers.is_placeholder(id))?;
    let message = match factor {
        Some(factor) if factor != replicas.len() => format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is \
             not consistent with previous partitions, which have {factor} replica(s).",
            replicas.len()
        ),
        _ if !replicas.iter().any(|broker| brokers.serves(*broker)) => format!(
            "All brokers specified in the manual partition assignment for partition {index} are \
             fenced or in controlled shutdown."
        ),
        _ => return Ok(()),
    };
    Err(ServiceError::new(Kind::InvalidAssignment, message))
}

/// Checks that a list has brokers, each of them once, and only known ones.
fn check_replicas(
    replicas: &[BrokerId],
    is_known: impl Fn(BrokerId) -> bool,
) -> Result<(), ServiceError> {
    let refuse = |what: String| {
        let message = format!("The manual partition assignment includes {what}.");
        Err(ServiceError::new(Kind::InvalidAssignment, message))
    };
    if replicas.is_empty() {
        return refuse("an empty replica list".to_owned());
    }
    let mut sorted = replicas.to_vec();
    sorted.sort_unstable();
    for (at, broker) in sorted.iter().enumerate() {
        if !is_known(*broker) {
            return refuse(format!("broker {broker}, but no such broker is registered"));
        }
        if at > 0 && sorted[at - 1] == *broker {
            return refuse(format!("the broker {broker} more than once"));
        }
    }
    Ok(())
}

/// Checks the length of an assignment that is kept as a config.
pub(super) fn fitting_config(config: String) -> Result<String, ServiceError> {
    if config.len() <= CONFIG_VALUE_BYTES_MAX {
        return Ok(config);
    }
    let message = format!(
        "the topic's assignment would have {} bytes, and below feature level {} the limit is \
         {CONFIG_VALUE_BYTES_MAX}: run `ottla cluster upgrade finalize`",
        config.len(),
        ASSIGNMENTS_FROM.0
    );
    Err(ServiceError::new(Kind::PolicyViolation, message))
}

impl Service {
    /// Assigns partitions to brokers, with one command for each topic. `None` cancels a reassignment, of which none is
    /// ever in progress. `keeps_factor` refuses another number of replicas.
    #[compiled_once]
    pub async fn reassign_partitions(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, Option<Vec<BrokerId>>>>,
        keeps_factor: bool,
    ) -> Result<Vec<Vec<Result<(), ServiceError>>>, Kind> {
        let resolver = self.resolver(caller).for_cluster(AclOperation::Alter)?;
        let caught_up = self.catch_up_for_change(Instant::now() + limits::CHANGE_WAIT_MAX).await;
        caught_up.map_err(|error| error.kind)?;
        let reassign = |at: usize| self.reassign_topic(resolver, &requested[at], keeps_factor);
        let topic = |at: usize| requested[at].topic;
        let results = ChangeTurns::new().in_slices(requested.len(), topic, reassign).await;
        let results = requested.iter().zip(results).map(|(named, result)| {
            result.unwrap_or_else(|error| vec![Err(error); named.partitions.len()])
        });
        Ok(results.collect())
    }

    /// Checks that the caller may list the reassignments in progress, of which there are none.
    pub fn list_reassignments(&self, caller: &Caller) -> Result<(), Kind> {
        self.access(caller).namespace(AclOperation::Describe)
    }

    /// Returns the result of each partition.
    async fn reassign_topic(
        &self,
        resolver: Resolver<'_>,
        named: &PartitionsOf<&str, Option<Vec<BrokerId>>>,
        keeps_factor: bool,
    ) -> Result<Vec<Result<(), ServiceError>>, ServiceError> {
        let topic = resolver.topic(AclOperation::Alter, TopicKey::Name(named.topic));
        let topic = topic.map_err(|kind| ServiceError::fixed(kind, NOT_FOUND))?;

        let placement = self.context.placement(&resolver.access.caller().listener);
        let (mut valid, mut checked) = (ReplicaAssignment::new(), Vec::new());
        for (index, replicas) in &named.partitions {
            let replicas = replicas.as_deref();
            let replicas = check_reassignment(&placement, &topic, *index, replicas, keeps_factor);
            checked.push(replicas.map(|replicas| drop(valid.insert(*index, replicas))));
        }
        if valid.is_empty() {
            return Ok(checked);
        }
        let entry = resolver
            .access
            .audit("AlterPartitionReassignments", ResourceType::Topic, named.topic)
            .with("replicas", config_text(&valid));
        let assigned = self.assign(resolver, &topic, valid).await;
        entry.finish(&assigned);
        Ok(checked.into_iter().map(|checked| checked.and(assigned.clone())).collect())
    }

    /// Assigns partitions of a topic to brokers. Its other partitions stay as they are.
    pub(super) async fn assign(
        &self,
        resolver: Resolver<'_>,
        topic: &ClientTopic,
        lists: ReplicaAssignment,
    ) -> Result<(), ServiceError> {
        if lists.is_empty() {
            return Ok(());
        }
        if has_level(&self.context, ASSIGNMENTS_FROM).await? {
            return self.store_assignment(resolver.access.caller(), topic.id, lists).await;
        }
        let compute = |topic: &TopicInfo| {
            let config = fitting_config(ChosenReplicas::of(topic).as_config(&lists))?;
            let changes = [(REPLICAS, Some(config)), (REPLICAS_DECLARED, None)];
            Ok(TopicChange {
                changes: changes.map(|(name, value)| (name.to_owned(), value)).into(),
                expected: [(REPLICAS.to_owned(), topic.configs.get(REPLICAS).cloned())].into(),
            })
        };
        self.change_topic(resolver, None, topic.name.as_str(), false, compute).await
    }

    /// Stores lists with their topic, and waits until this broker shows them. An empty list removes that of its partition.
    pub(in crate::service) async fn store_assignment(
        &self,
        caller: &Caller,
        topic: TopicId,
        partitions: ReplicaAssignment,
    ) -> Result<(), ServiceError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let (context, command) = (&*self.context, AssignReplicas { topic, partitions });
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let control = self.control_for(caller);
        let call = || control.assign_replicas(command.clone());
        let index = retry(&context.random, deadline, call).await.map_err(|error| match error {
            OpError::Refused(AssignRefusal::UnknownTopic) => Kind::UnknownTopic.into(),
            OpError::Refused(other) => ServiceError::new(Kind::PolicyViolation, other.to_string()),
            OpError::Call(error) => ServiceError::from(error),
        })?;
        match timeout_at(deadline, context.view.reached(index)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Kind::TimedOut.into()),
        }
    }
}

/// Returns the brokers of a partition when its reassignment is valid.
fn check_reassignment(
    placement: &Placement,
    topic: &TopicInfo,
    index: i32,
    replicas: Option<&[BrokerId]>,
    keeps_factor: bool,
) -> Result<Vec<BrokerId>, ServiceError> {
    partition_of(topic, index).map_err(|kind| ServiceError::fixed(kind, NOT_FOUND))?;
    let replicas = replicas.ok_or(Kind::NoReassignment)?;
    let ranked = placement.topic(topic);
    // Tools send the present list back with one change. It may have placeholders and forgotten brokers.
    let is_listed = |id| ranked.replicas(index, "").any(|listed| listed == id);
    check_replicas(replicas, |id| placement.replicas().knows(id) || is_listed(id))?;
    let (present, wanted) = (ranked.replicas(index, "").count(), replicas.len());
    if keeps_factor && present != wanted {
        let message = format!("The replication factor is changed from {present} to {wanted}");
        return Err(ServiceError::new(Kind::InvalidReplicationFactor, message));
    }
    Ok(replicas.to_vec())
}
