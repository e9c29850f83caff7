//! Manual assignments of partitions to brokers. Every broker serves every partition, so an assignment
//! decides what clients see: which broker they use, and which ones tools show as replicas. The topic keeps it
//! as its config `ottla.replicas` (see [`crate::routing::placement`]). It is checked as Kafka checks it: a tool that
//! names brokers of another cluster learns of that. Shared by CreateTopics, CreatePartitions and
//! AlterPartitionReassignments.
//!
//! Source: `ReplicationControlManager.validateManualPartitionAssignment`.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::BrokerId;
use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;
use ottla_format::limits::CONFIG_VALUE_BYTES_MAX;

use super::configs::{TopicChange, change_topic};
use crate::context::Context;
use crate::errors::ApiError;
use crate::routing::placement::{Placement, assigned_replicas};

/// Checks the brokers of one partition. `factor` is their number in the partitions before it.
pub(crate) fn check_replicas(
    placement: &Placement,
    replicas: &[BrokerId],
    factor: Option<usize>,
) -> Result<(), ApiError> {
    let refuse = |message: String| Err(ApiError::new(Kafka::InvalidReplicaAssignment, message));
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
pub(crate) fn assignment_config(
    present: Option<&str>,
    assigned: impl IntoIterator<Item = (i32, Vec<BrokerId>)>,
) -> Result<String, ApiError> {
    let mut partitions = present.map(assigned_replicas).unwrap_or_default();
    for (index, brokers) in assigned {
        partitions
            .insert(index, brokers.iter().map(|broker| ottla_model::BrokerId(broker.0)).collect());
    }
    let of_partition = |(index, brokers): (i32, Vec<ottla_model::BrokerId>)| {
        let brokers: String = brokers.iter().map(|broker| format!(":{broker}")).collect();
        format!("{index}{brokers}")
    };
    let partitions: Vec<String> = partitions.into_iter().map(of_partition).collect();
    let config = partitions.join(",");
    if config.len() > CONFIG_VALUE_BYTES_MAX {
        let message = format!(
            "the manual assignment of a topic is kept as a text of at most {CONFIG_VALUE_BYTES_MAX} bytes, and \
             this one has {}",
            config.len()
        );
        return Err(ApiError::new(Kafka::PolicyViolation, message));
    }
    Ok(config)
}

/// Assigns partitions of a topic to brokers. Its other partitions stay as they are.
pub(crate) async fn assign(
    context: &Context,
    topic: &str,
    partitions: BTreeMap<i32, Vec<BrokerId>>,
) -> Result<(), ApiError> {
    let compute = |topic: &TopicInfo| {
        let present = topic.configs.get(REPLICAS);
        let assigned = assignment_config(present.map(String::as_str), partitions.clone())?;
        Ok(TopicChange {
            changes: [(REPLICAS.to_owned(), Some(assigned))].into(),
            expected: [(REPLICAS.to_owned(), present.cloned())].into(),
        })
    };
    change_topic(context, topic, false, compute).await
}
