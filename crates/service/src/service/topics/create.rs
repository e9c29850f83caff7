//! The creation of topics, on request and automatically.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_authorizer::AuditEntry;
use ottla_control_api::names::ClientTopic;
use ottla_control_api::topic_configs::{self, REPLICAS, REPLICAS_DECLARED, TopicWork};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{CallErrorKind, ControlPlane, OpError, TopicCommands as _};
use ottla_env::{Random, compiled_once};
use ottla_format::command::{CreateTopic, CreateTopicRefusal, ReplicaAssignment};
use ottla_model::{BrokerId, ResourceType, TopicId, TopicName};
use tokio::time::Instant;
use uuid::Uuid;

use super::assignments::{check_new_replicas, fitting_config};
use super::room::PartitionRoom;
use super::{
    TopicChangeOptions, TopicResults, change_deadline, change_each, refuse_repeated, wait_for,
};
use crate::configs::topic::{ASSIGNMENTS_FROM, check_level, has_level};
use crate::context::Context;
use crate::late_requests::FencedControl;
use crate::late_requests::deadlines::retry;
use crate::limits;
use crate::routing::placement::Placement;
use crate::routing::placement::assignment::config_text;
use crate::service::canary::check_canary_creation;
use crate::service::cluster_topics::check_not_reserved;
use crate::service::resolver::Resolver;
use crate::service::{AclOperation, Caller, Service, TopicKey, is_internal};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// A topic to create.
#[derive(Clone, Debug)]
pub struct NewTopic<'a> {
    /// Its name.
    pub name: &'a str,
    /// The number of its partitions; `None` for the default, and with `assignments`.
    pub partitions: Option<i32>,
    /// The replication factor that tools see; `None` for the default, and with `assignments`.
    pub replication_factor: Option<i16>,
    /// The brokers that clients see for each partition; empty when the cluster chooses them.
    pub assignments: Vec<(i32, Vec<BrokerId>)>,
    /// Its own configs.
    pub configs: Vec<(&'a str, Option<&'a str>)>,
}

/// A topic that was created, or passed its validation.
#[derive(Clone, Debug)]
pub struct CreatedTopic {
    /// Its id; zero when it was only validated.
    pub id: TopicId,
    /// The number of its partitions.
    pub partitions: i32,
    /// The replication factor that tools see.
    pub replication_factor: i16,
    /// Its own configs, as they are stored.
    pub configs: BTreeMap<String, String>,
    /// Whether the caller may describe its configs. Otherwise it sees only the id.
    pub is_described: bool,
}

impl Service {
    /// Creates topics.
    #[compiled_once]
    pub async fn create_topics(
        &self,
        caller: &Caller,
        requested: Vec<NewTopic<'_>>,
        options: TopicChangeOptions,
    ) -> TopicResults<CreatedTopic> {
        let deadline = change_deadline(options.timeout);
        let resolver = self.resolver(caller).or_namespace(AclOperation::Create);
        let (mut results, others) = refuse_repeated(&requested, |topic| topic.name);
        let (allowed, denied): (Vec<_>, Vec<_>) = others
            .into_iter()
            .partition(|at| resolver.authorize(AclOperation::Create, requested[*at].name).is_ok());
        // Another broker may have deleted it a moment ago.
        let caught_up = match allowed.iter().any(|at| exists(resolver, requested[*at].name)) {
            true => self.catch_up_for_change(deadline).await,
            false => Ok(()),
        };
        let validation = options.validate_only.then(|| PartitionRoom::of(self, caller));
        let create =
            |at: usize| self.create_topic(caller, &requested[at], validation.as_ref(), deadline);
        results.extend(change_each(allowed, caught_up, deadline, create).await);
        let denial = ServiceError::fixed(Kind::TopicDenied, "Authorization failed.");
        results.extend(denied.into_iter().map(|at| (at, Err(denial.clone()))));
        results
    }

    /// Creates a topic that the caller may create, or only validates it.
    async fn create_topic(
        &self,
        caller: &Caller,
        topic: &NewTopic<'_>,
        validation: Option<&PartitionRoom>,
        deadline: Instant,
    ) -> Result<CreatedTopic, ServiceError> {
        let (context, resolver) = (&*self.context, self.resolver(caller));
        let name = resolver.access.scope().topic_name(topic.name)?;
        if exists(resolver, topic.name) {
            let message = format!("Topic '{}' already exists.", topic.name);
            return Err(ServiceError::new(Kind::TopicExists, message));
        }
        check_not_reserved(topic.name)?;
        let placement = context.placement(&caller.listener);
        let (partitions, replication_factor) = match topic.assignments.is_empty() {
            true => size(context, topic)?,
            false => assigned_size(&placement, topic)?,
        };
        let given = topic.configs.iter().copied();
        let refuse = |message| ServiceError::new(Kind::InvalidConfig, message);
        let mut configs = topic_configs::check(given).map_err(refuse)?;
        if configs.contains_key(REPLICAS) {
            configs.insert(REPLICAS_DECLARED.to_owned(), true.to_string());
        }
        Box::pin(self.own_new_topic(caller, &name, &mut configs)).await?;
        topic_configs::check_together(&configs).map_err(refuse)?;
        check_level(context, &configs).await?;
        self.check_topic_guarantees(caller, &Default::default(), &configs).await?;
        Box::pin(self.check_table_expiry(caller, topic.name, &configs)).await?;
        check_canary_creation(resolver.access, topic.name)?;
        let listed = placement.replicas().list_length(replication_factor.unsigned_abs().into());
        let listed = i16::try_from(listed).unwrap_or(i16::MAX);
        let is_described = resolver.permits(AclOperation::DescribeConfigs, topic.name);
        let created = |id, configs| CreatedTopic {
            id,
            partitions,
            replication_factor: listed,
            configs,
            is_described,
        };
        if let Some(room) = validation {
            check_collision(resolver, &name)?;
            room.reserve(partitions)?;
            return Ok(created(TopicId::ZERO, configs));
        }
        self.admit_partitions(caller, partitions)?;
        let mut lists: ReplicaAssignment = topic.assignments.iter().cloned().collect();
        if !lists.is_empty() && !has_level(context, ASSIGNMENTS_FROM).await? {
            // A topic can do without one that is too long for a config.
            if let Ok(config) = fitting_config(config_text(&lists)) {
                configs.insert(REPLICAS.to_owned(), config);
                configs.remove(REPLICAS_DECLARED);
            }
            lists.clear();
        }
        let id = TopicId(random_uuid(&context.random).as_u128());
        let command = CreateTopic { id, name, partitions, replication_factor, configs };
        let control = self.control_for(resolver.access.caller());
        let topic = store(context, &control, resolver, command, deadline).await?;
        self.store_assignment(resolver.access.caller(), id, lists).await.map_err(|error| {
            let message = format!(
                "the topic exists, but its assignment may be missing; reassign it: {}",
                error.message()
            );
            ServiceError::new(error.kind, message)
        })?;
        Ok(created(id, topic.configs.clone()))
    }
}

/// Whether a topic that the caller may create exists.
fn exists(resolver: Resolver<'_>, name: &str) -> bool {
    !resolver.granted().lacks(AclOperation::Create, TopicKey::Name(name))
}

/// Checks a name against the topics that the caller sees. The control plane applies the same rule to all topics.
fn check_collision(resolver: Resolver<'_>, name: &TopicName) -> Result<(), ServiceError> {
    if !name.as_str().contains(['.', '_']) {
        return Ok(());
    }
    let topics = resolver.all_topics(AclOperation::Describe);
    match topics.iter().find(|other| !is_internal(other) && name.collides_with(other.used_name())) {
        Some(other) => Err(collision(other.name.as_str())),
        None => Ok(()),
    }
}

fn collision(other: &str) -> ServiceError {
    let message = format!("the name collides with {other}: they differ only by '.' and '_'");
    ServiceError::new(Kind::InvalidTopic, message)
}

/// Number of partitions and replication factor.
fn size(context: &Context, topic: &NewTopic<'_>) -> Result<(i32, i16), ServiceError> {
    let partitions = topic.partitions.unwrap_or(context.options.num_partitions);
    if !(1..=limits::PARTITIONS_PER_TOPIC_MAX).contains(&partitions) {
        let most = limits::PARTITIONS_PER_TOPIC_MAX;
        let message = format!("Number of partitions must be from 1 to {most}");
        return Err(ServiceError::new(Kind::InvalidPartitions, message));
    }
    let replication_factor =
        topic.replication_factor.unwrap_or(context.options.default_replication_factor);
    if replication_factor < 1 {
        let message = "Replication factor must be larger than 0, or -1 for the default";
        return Err(ServiceError::new(Kind::InvalidReplicationFactor, message));
    }
    Ok((partitions, replication_factor))
}

/// The same from a manual assignment.
fn assigned_size(placement: &Placement, topic: &NewTopic<'_>) -> Result<(i32, i16), ServiceError> {
    for (is_given, name) in [
        (topic.replication_factor.is_some(), "replication factor"),
        (topic.partitions.is_some(), "numPartitions"),
    ] {
        if is_given {
            let message = format!(
                "A manual partition assignment was specified, but {name} was not set to -1."
            );
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
    }
    let refuse = |message: String| Err(ServiceError::new(Kind::InvalidAssignment, message));
    let mut indexes = BTreeSet::new();
    let mut factor = None;
    for (index, brokers) in &topic.assignments {
        if !indexes.insert(*index) {
            return refuse(format!(
                "Found multiple manual partition assignments for partition {index}"
            ));
        }
        check_new_replicas(placement.replicas(), *index, brokers, factor)?;
        factor = Some(brokers.len());
    }
    let count = i32::try_from(indexes.len()).unwrap_or(i32::MAX);
    if count > limits::PARTITIONS_PER_TOPIC_MAX {
        return refuse(format!(
            "a topic can have at most {} partitions",
            limits::PARTITIONS_PER_TOPIC_MAX
        ));
    }
    if indexes.into_iter().ne(0..count) {
        return refuse("partitions should be a consecutive 0-based integer sequence".to_owned());
    }
    // No more replicas than brokers: each is named once.
    Ok((count, factor.and_then(|factor| i16::try_from(factor).ok()).unwrap_or(i16::MAX)))
}

/// Creates a topic and waits until the view shows it.
async fn store(
    context: &Context,
    control: &dyn ControlPlane,
    resolver: Resolver<'_>,
    command: CreateTopic,
    deadline: Instant,
) -> Result<Arc<TopicInfo>, ServiceError> {
    let entry = audit(resolver, &command);
    let create = || control.create_topic(command.clone());
    let created = retry(&context.random, deadline, create).await;
    entry.finish(&created);
    let id = match created {
        Ok(id) => id,
        Err(OpError::Refused(CreateTopicRefusal::Collides(ref other)))
            if let Some(other) =
                resolver.access.scope().shown(ResourceType::Topic, other.as_str())
                && resolver.permits(AclOperation::Describe, other) =>
        {
            return Err(collision(other));
        }
        Err(OpError::Refused(refusal)) => return Err(refusal.into()),
        Err(OpError::Call(error)) => {
            return Err(error.into());
        }
    };
    let topic = wait_for(&context.view, deadline, || context.view.topic(id)).await;
    topic.ok_or_else(|| Kind::TimedOut.into())
}

fn audit(resolver: Resolver<'_>, command: &CreateTopic) -> AuditEntry {
    let shown = command.configs.iter().filter(|(name, _)| !TopicWork::is_hidden_config(name));
    let configs = shown.map(|(name, value)| (name, Some(value)));
    let entry = resolver.access.of_stored().audit(
        "CreateTopics",
        ResourceType::Topic,
        command.name.as_str(),
    );
    entry.with("partitions", command.partitions).with_configs("configs", configs)
}

/// Topics in which Kafka keeps records of its own. An ordinary topic with such a name would tell monitoring tools
/// that there are no such records.
const INTERNAL_TO_KAFKA: [&str; 2] = ["__transaction_state", "__share_group_state"];

/// Creates a topic with the defaults because a client asks for it, unless it was created meanwhile.
/// The caller may create it. No call begins after `deadline`.
pub(super) async fn create_automatically(
    context: &Context,
    control: FencedControl,
    resolver: Resolver<'_>,
    name: TopicName,
    deadline: Instant,
) -> Result<ClientTopic, ServiceError> {
    if INTERNAL_TO_KAFKA.contains(&name.as_str()) || check_not_reserved(name.as_str()).is_err() {
        return Err(Kind::UnknownTopic.into());
    }
    let scope = resolver.access.scope();
    let name = scope.topic_name(name.as_str())?;
    let deadline = deadline.min(Instant::now() + limits::CHANGE_WAIT_MAX);
    let command = CreateTopic {
        id: TopicId(random_uuid(&context.random).as_u128()),
        name,
        partitions: context.options.num_partitions,
        replication_factor: context.options.default_replication_factor,
        configs: Default::default(),
    };
    let entry = audit(resolver, &command).with("automatic", true);
    let create = || control.create_topic(command.clone());
    let created = retry(&context.random, deadline, create).await;
    match &created {
        Err(OpError::Refused(CreateTopicRefusal::Exists(_) | CreateTopicRefusal::Alias)) => {
            entry.discard()
        }
        _ => entry.finish(&created),
    }
    let id = match created {
        Ok(id) | Err(OpError::Refused(CreateTopicRefusal::Exists(id))) => id,
        // This broker knows the alias in a moment.
        Err(OpError::Refused(CreateTopicRefusal::Alias)) => return Err(Kind::UnknownTopic.into()),
        Err(OpError::Refused(refusal)) => return Err(refusal.into()),
        // The client repeats its Metadata request on this code.
        Err(OpError::Call(error)) => match error.kind() {
            CallErrorKind::Unsupported => return Err(Kind::of_change(&error).into()),
            CallErrorKind::Internal => return Err(Kind::Internal.into()),
            _ => return Err(Kind::UnknownTopic.into()),
        },
    };
    let topic = wait_for(&context.view, deadline, || context.view.topic(id)).await;
    topic.and_then(|topic| scope.topic(topic)).ok_or_else(|| Kind::UnknownTopic.into())
}

/// An id as Kafka's: a random UUID (version 4), which is never the reserved "no id".
pub fn random_uuid(random: &Random) -> Uuid {
    uuid::Builder::from_random_bytes(random.u128().to_be_bytes()).into_uuid()
}
