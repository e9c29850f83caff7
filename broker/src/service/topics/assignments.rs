//! Manual assignments of partitions to brokers. Every broker serves every partition, so an assignment
//! decides what clients see: which broker they use, and which ones tools show as replicas. The topic keeps it
//! as its config `ottla.replicas` (see [`crate::routing::placement`]). It is checked as Kafka checks it: a tool that
//! names brokers of another cluster learns of that. Shared by CreateTopics, CreatePartitions and
//! AlterPartitionReassignments.
//!
//! Source: `ReplicationControlManager.validateManualPartitionAssignment`.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;
use ottla_format::limits::CONFIG_VALUE_BYTES_MAX;
use ottla_model::BrokerId;

use crate::configs::topic::TopicChange;
use crate::routing::placement::{Placement, assigned_replicas};
use crate::service::change_turns::ChangeTurns;
use crate::service::{AclOperation, Caller, PartitionsOf, Service, TopicKey, partition_of};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The text of every partition that does not exist. The response has the name of the topic once.
const NOT_FOUND: &str = "Unable to find the partition.";

/// Checks the brokers of one partition. `factor` is their number in the partitions before it.
pub(super) fn check_replicas(
    placement: &Placement,
    replicas: &[BrokerId],
    factor: Option<usize>,
) -> Result<(), ServiceError> {
    let refuse = |message: String| Err(ServiceError::new(Kind::InvalidAssignment, message));
    if replicas.is_empty() {
        return refuse(
            "The manual partition assignment includes an empty replica list.".to_owned(),
        );
    }
    let mut sorted: Vec<i32> = replicas.iter().map(|broker| broker.0).collect();
    sorted.sort_unstable();
    for (at, broker) in sorted.iter().enumerate() {
        if !placement.brokers().iter().any(|known| known.author.broker.0 == *broker) {
            return refuse(format!(
                "The manual partition assignment includes broker {broker}, but no such broker is \
                 registered."
            ));
        }
        if at > 0 && sorted[at - 1] == *broker {
            return refuse(format!(
                "The manual partition assignment includes the broker {broker} more than once."
            ));
        }
    }
    match factor {
        Some(factor) if factor != replicas.len() => refuse(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is \
             not consistent with previous partitions, which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

/// The config of a topic that has these partitions assigned, beside those in its present config.
///
/// # Errors
/// When it would be longer than a config can be.
pub(super) fn assignment_config(
    present: Option<&str>,
    assigned: impl IntoIterator<Item = (i32, Vec<BrokerId>)>,
) -> Result<String, ServiceError> {
    let mut partitions = present.map(assigned_replicas).unwrap_or_default();
    partitions.extend(assigned);
    let of_partition = |(index, brokers): (i32, Vec<BrokerId>)| {
        let brokers: String = brokers.iter().map(|broker| format!(":{broker}")).collect();
        format!("{index}{brokers}")
    };
    let partitions: Vec<String> = partitions.into_iter().map(of_partition).collect();
    let config = partitions.join(",");
    if config.len() > CONFIG_VALUE_BYTES_MAX {
        let message = format!(
            "the manual partition assignment is too large: its text form is limited to \
             {CONFIG_VALUE_BYTES_MAX} bytes, and this one has {}",
            config.len()
        );
        return Err(ServiceError::new(Kind::PolicyViolation, message));
    }
    Ok(config)
}

impl Service {
    /// Assigns partitions to brokers, with one command for each topic. `None` cancels a reassignment, of which none is
    /// ever in progress. `keeps_factor` refuses another number of replicas.
    pub async fn reassign_partitions(
        &self,
        caller: &Caller,
        requested: Vec<PartitionsOf<&str, Option<Vec<BrokerId>>>>,
        keeps_factor: bool,
    ) -> Vec<Vec<Result<(), ServiceError>>> {
        let resolver = self.resolver(caller);
        resolver.catch_up(resolver.lacks_partitions(AclOperation::Alter, &requested)).await;
        let placement = self.context.placement(&caller.listener);
        let mut results = Vec::with_capacity(requested.len());
        let mut turns = ChangeTurns::new();
        for named in requested {
            let found = turns.next().await.and_then(|()| {
                let found = resolver.topic(AclOperation::Alter, TopicKey::Name(named.topic));
                found.map_err(|kind| ServiceError::fixed(kind, NOT_FOUND))
            });
            let mut valid = BTreeMap::new();
            let checked = named.partitions.into_iter().map(|(index, replicas)| {
                let topic = found.as_ref().map_err(Clone::clone)?;
                valid.insert(
                    index,
                    check_reassignment(&placement, topic, index, replicas, keeps_factor)?,
                );
                Ok(())
            });
            let checked: Vec<Result<(), ServiceError>> = checked.collect();
            let assigned = match valid.is_empty() {
                true => Ok(()),
                false => self.assign(caller, named.topic, valid).await,
            };
            results
                .push(checked.into_iter().map(|checked| checked.and(assigned.clone())).collect());
        }
        results
    }

    /// Assigns partitions of a topic to brokers. Its other partitions stay as they are.
    pub(super) async fn assign(
        &self,
        caller: &Caller,
        topic: &str,
        partitions: BTreeMap<i32, Vec<BrokerId>>,
    ) -> Result<(), ServiceError> {
        let compute = |topic: &TopicInfo| {
            let present = topic.configs.get(REPLICAS);
            let assigned = assignment_config(present.map(String::as_str), partitions.clone())?;
            Ok(TopicChange {
                changes: [(REPLICAS.to_owned(), Some(assigned))].into(),
                expected: [(REPLICAS.to_owned(), present.cloned())].into(),
            })
        };
        self.change_topic(caller, AclOperation::Alter, topic, false, compute).await
    }
}

/// Returns the brokers of a partition when its reassignment is valid.
fn check_reassignment(
    placement: &Placement,
    topic: &TopicInfo,
    index: i32,
    replicas: Option<Vec<BrokerId>>,
    keeps_factor: bool,
) -> Result<Vec<BrokerId>, ServiceError> {
    partition_of(topic, index).map_err(|kind| ServiceError::fixed(kind, NOT_FOUND))?;
    let replicas = replicas.ok_or(Kind::NoReassignment)?;
    check_replicas(placement, &replicas, None)?;
    let (present, wanted) = (placement.topic(topic).replicas(index, "").count(), replicas.len());
    if keeps_factor && present != wanted {
        let message = format!("The replication factor is changed from {present} to {wanted}");
        return Err(ServiceError::new(Kind::InvalidReplicationFactor, message));
    }
    Ok(replicas)
}
