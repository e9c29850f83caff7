//! The configs of topics, brokers, groups and subscriptions to metrics.
//!
//! Each resource of a request has its own result. `crate::configs` has the values and checks of each kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_authorizer::AuditEntry;
use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::{REPLICAS, TopicWork};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{ConfigsRefusal, OpError, ShareConfigs, TopicCommands as _};
use ottla_env::compiled_once;
use ottla_format::command::ChangeTopicConfigs;
use ottla_groups::configs::{STREAMS_RACK_AWARE_TAGS, StoredConfigs};
use ottla_model::{ResourceType, TopicName};
use tokio::time::Instant;

use super::aliases::configs_under_name;
use super::change_turns::ChangeTurns;
use super::entity_configs::NamedEntity;
use super::group_configs::{group_of, shown_configs};
use super::namespaces::is_shown_in_namespaces;
use super::repeated::repeated;
use super::resolver::{AclOperation, Resolver, check_changeable};
use super::topics::wait_for;
use super::{Access, Caller, Service, TopicKey};
use crate::configs::edits::{self, ConfigEdit};
use crate::configs::entity::EntityChange;
use crate::configs::topic::{self, ASSIGNMENTS_FROM, TopicChange};
use crate::configs::values::{ConfigChanges, DescribedConfig};
use crate::configs::{broker, client_metrics, entity, group};
use crate::context::Context;
use crate::late_requests::deadlines::{has_passed, retry};
use crate::limits;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// A kind of resource, by Kafka's number. One without configs fails its part of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceKind(pub i8);

impl ResourceKind {
    /// A topic.
    pub const TOPIC: Self = Self(2);
    /// A broker by its id, or all brokers with an empty name.
    pub const BROKER: Self = Self(4);
    /// The loggers of a broker. They are listed, and have no configs.
    pub const BROKER_LOGGER: Self = Self(8);
    /// A subscription to metrics of clients.
    pub const CLIENT_METRICS: Self = Self(16);
    /// A group.
    pub const GROUP: Self = Self(32);
}

/// A resource that has configs, as a caller names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource<'a> {
    /// Its kind.
    pub kind: ResourceKind,
    /// Its name.
    pub name: &'a str,
}

impl ConfigResource<'_> {
    /// Changes with the same key follow each other. All resources but topics and groups are one record of the state.
    fn change_key(&self) -> Option<&str> {
        matches!(self.kind, ResourceKind::TOPIC | ResourceKind::GROUP).then_some(self.name)
    }

    /// The default of a config that is a list, of a resource other than a topic.
    fn list_default(&self, config: &str) -> Option<&'static str> {
        match self.kind {
            ResourceKind::BROKER => broker::list_default(config),
            ResourceKind::CLIENT_METRICS if client_metrics::is_list(config) => Some(""),
            ResourceKind::GROUP if config == STREAMS_RACK_AWARE_TAGS => Some(""),
            _ => None,
        }
    }

    fn authorize(&self, access: Access<'_>, operation: AclOperation) -> Result<(), ServiceError> {
        let allowed = match self.kind {
            ResourceKind::TOPIC => access.require(operation, ResourceType::Topic, self.name),
            ResourceKind::GROUP => access.require(operation, ResourceType::Group, self.name),
            ResourceKind::BROKER if operation == AclOperation::DescribeConfigs => {
                access.namespace(operation)
            }
            _ => access.cluster(operation),
        };
        allowed.map_err(ServiceError::explained)
    }
}

/// The effect of edits on the configs that they do not name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherConfigs {
    /// They stay, also when two callers change a topic at once. A resource that is named twice is refused.
    Kept,
    /// They return to their defaults. Every edit sets a value.
    Reset,
}

/// Describes the configs of the resources of one request without waiting. A front end can reserve memory between the
/// read of the configs and their description, which is far longer.
pub struct ConfigReader<'a> {
    context: &'a Context,
    /// Its denials are audited already.
    resolver: Resolver<'a>,
    protections: broker::NodeProtections<'a>,
    /// The configs that are set for everything but topics.
    set: Result<StoredConfigs, Kind>,
}

impl ConfigReader<'_> {
    /// The configs of a mirror that a topic has. Only a request that names them shows them.
    pub fn describe_mirror(&self, resource: ConfigResource<'_>) -> Vec<DescribedConfig> {
        let topic = (resource.kind == ResourceKind::TOPIC).then(|| {
            self.resolver.quiet().legal_topic(AclOperation::DescribeConfigs, resource.name)
        });
        let own = topic.into_iter().flatten().filter(|topic| !topic.is_shared());
        own.flat_map(|topic| topic::describe_mirror(&topic)).collect()
    }

    /// The value for all brokers that a broker's own value hides, with its source: a further synonym.
    pub fn hidden_value(&self, config: &DescribedConfig) -> Option<(String, i8)> {
        broker::hidden_value(&self.set.as_ref().ok()?.entities, config)
    }

    /// All configs of a resource, also those that were never set.
    pub fn describe(
        &self,
        resource: ConfigResource<'_>,
    ) -> Result<Vec<DescribedConfig>, ServiceError> {
        let operation = AclOperation::DescribeConfigs;
        resource.authorize(self.resolver.access, operation)?;
        if resource.kind == ResourceKind::TOPIC {
            let topic = self.resolver.granted().legal_topic(operation, resource.name)?;
            return Ok(configs_under_name(&topic, topic::describe(self.context, &topic)));
        }
        let set = || self.set.as_ref().map_err(|kind| *kind);
        if resource.kind == ResourceKind::GROUP {
            let scope = self.resolver.access.scope();
            let id = group_of(&scope, resource.name)?;
            let stored = set()?.of_group(&id);
            let own = stored.own.map(|own| shown_configs(&scope, own));
            return Ok(group::describe(self.context, ShareConfigs { own: own.as_ref(), ..stored }));
        }
        match NamedEntity::of(resource)? {
            NamedEntity::Broker(name) => {
                let mut configs =
                    broker::describe(self.context, self.protections, &set()?.entities, name)?;
                if !self.resolver.access.scope().is_root() {
                    configs.retain(|config| is_shown_in_namespaces(&config.name));
                }
                Ok(configs)
            }
            NamedEntity::ClientMetrics(name) => client_metrics::describe(&set()?.entities, name),
        }
    }
}

impl Service {
    /// Reads the configs of these resources from the control plane, as far as this broker does not have them.
    #[compiled_once]
    pub async fn read_configs<'a>(
        &'a self,
        caller: &'a Caller,
        resources: Vec<ConfigResource<'_>>,
    ) -> ConfigReader<'a> {
        let (context, resolver) = (&*self.context, self.resolver(caller));
        let (mut allowed, operation) = (resources, AclOperation::DescribeConfigs);
        allowed.retain(|resource| resource.authorize(resolver.access, operation).is_ok());
        let has = |kind| allowed.iter().any(|resource| resource.kind == kind);
        let set = if has(ResourceKind::GROUP) {
            self.current_configs().await
        } else if has(ResourceKind::BROKER) || has(ResourceKind::CLIENT_METRICS) {
            let entities = entity::set_configs(context).await.map(Arc::new);
            entities.map(|entities| StoredConfigs { entities, tables: None })
        } else {
            Ok(StoredConfigs::default())
        };
        let is_missing = allowed.iter().any(|one| lacks(resolver, operation, *one));
        if allowed.iter().any(|resource| resource.kind == ResourceKind::TOPIC) {
            resolver.refresh(is_missing).await;
        }
        let protections = broker::NodeProtections {
            authorizer: self.security().authorizer.as_ref().map(|one| one.options()),
            session_max: self.security().authenticator.as_ref().and_then(|one| one.session_max()),
        };
        ConfigReader { context, resolver: resolver.quiet(), protections, set }
    }

    /// The resources of these kinds, with their names: groups and subscriptions that have configs, brokers, topics. As
    /// in Kafka, the right to describe the cluster's configs shows all of them.
    #[compiled_once]
    pub async fn list_config_resources(
        &self,
        caller: &Caller,
        kinds: &[ResourceKind],
    ) -> Result<Vec<(ResourceKind, String)>, Kind> {
        let resolver = self.resolver(caller).for_namespace(AclOperation::DescribeConfigs)?;
        let mut resources = Vec::new();
        if kinds.contains(&ResourceKind::GROUP) || kinds.contains(&ResourceKind::CLIENT_METRICS) {
            let set = self.current_configs().await?;
            let groups = set.groups();
            let scope = resolver.access.scope();
            let groups =
                groups.iter().filter_map(|id| scope.shown(ResourceType::Group, id.as_str()));
            let groups = groups.map(|name| (ResourceKind::GROUP, name));
            let subscriptions = client_metrics::names(&set.entities)
                .filter(|_| scope.is_root())
                .map(|name| (ResourceKind::CLIENT_METRICS, name));
            let wanted = groups.chain(subscriptions).filter(|(kind, _)| kinds.contains(kind));
            resources.extend(wanted.map(|(kind, name)| (kind, name.to_owned())));
        }
        let placement = self.context.placement(&caller.listener);
        for kind in [ResourceKind::BROKER_LOGGER, ResourceKind::BROKER] {
            let brokers = placement.brokers().iter().filter(|_| kinds.contains(&kind));
            resources.extend(brokers.map(|broker| (kind, broker.author.broker.to_string())));
        }
        if kinds.contains(&ResourceKind::TOPIC) {
            resolver.refresh(false).await;
            let topics = resolver.all_topics(AclOperation::Describe).into_iter();
            resources.extend(topics.map(|topic| (ResourceKind::TOPIC, topic.name.to_string())));
        }
        Ok(resources)
    }

    /// Changes the configs of resources.
    #[compiled_once]
    pub async fn alter_configs(
        &self,
        caller: &Caller,
        requested: Vec<(ConfigResource<'_>, Vec<ConfigEdit<'_>>)>,
        others: OtherConfigs,
        validate_only: bool,
    ) -> Vec<Result<(), ServiceError>> {
        let resolver = self.resolver(caller);
        let operation = AclOperation::AlterConfigs;
        let twice = &repeated(requested.iter().map(|(resource, _)| *resource));
        // A log level changes without a leader, too.
        let caught_up = if requested.iter().any(|(one, _)| one.kind == ResourceKind::TOPIC) {
            self.catch_up_for_change(Instant::now() + limits::CHANGE_WAIT_MAX).await
        } else {
            resolver.refresh(false).await;
            Ok(())
        };
        let caught_up = &caught_up;
        let action = match others {
            OtherConfigs::Kept => "IncrementalAlterConfigs",
            OtherConfigs::Reset => "AlterConfigs",
        };
        let requested = &requested;
        let edit = |at: usize| async move {
            let (resource, configs) = &requested[at];
            if others == OtherConfigs::Kept && twice.contains(resource) {
                let message = "Each resource must appear at most once.";
                return Err(ServiceError::fixed(Kind::InvalidRequest, message));
            }
            resource.authorize(resolver.access, operation)?;
            if resource.kind != ResourceKind::TOPIC {
                let compute = |set: &BTreeMap<String, String>| match others {
                    OtherConfigs::Kept => {
                        edits::entity_change(set, configs, |name| resource.list_default(name))
                    }
                    OtherConfigs::Reset => {
                        let changes = edits::replacement(set.keys().cloned(), configs)?;
                        Ok(EntityChange { changes, ..EntityChange::default() })
                    }
                };
                return self.alter_entity(caller, action, *resource, validate_only, compute).await;
            }
            caught_up.clone()?;
            let compute = |topic: &TopicInfo| {
                if others == OtherConfigs::Kept {
                    return edits::topic_change(topic, configs)?.checked(topic);
                }
                // The assignment is no config: it stays, and is not shown any more.
                let is_kept = |name: &str| name == REPLICAS || MirrorConfigs::ALL.contains(&name);
                let set = topic.configs.keys().filter(|config| !is_kept(config));
                let set = set.filter(|config| !TopicWork::is_hidden_config(config));
                let set = set.filter(|config| !topic::is_fixed_by_cluster(topic, config));
                let changes = edits::replacement(set.cloned(), configs)?;
                let mut change =
                    TopicChange { changes, ..TopicChange::default() }.checked(topic)?;
                self.keep_working_owners(topic, &mut change.changes);
                Ok(change)
            };
            self.change_topic(
                resolver.granted(),
                Some(action),
                resource.name,
                validate_only,
                compute,
            )
            .await
        };
        let key = |at: usize| requested[at].0.change_key();
        let mut results = ChangeTurns::new().in_slices(requested.len(), key, edit).await;
        if !validate_only {
            self.confirm_changes(results.iter_mut().collect(), None).await;
        }
        results
    }

    /// Changes the configs of a topic, and waits until this broker shows them. `compute` makes the checked change
    /// from the present configs, and does so again when another broker has changed them meanwhile. `action` names the
    /// change in the audit log, unless it is a part of another one.
    pub(super) async fn change_topic(
        &self,
        resolver: Resolver<'_>,
        action: Option<&'static str>,
        name: &str,
        validate_only: bool,
        compute: impl Fn(&TopicInfo) -> Result<TopicChange, ServiceError>,
    ) -> Result<(), ServiceError> {
        if name.is_empty() {
            let message = "Default topic resources are not allowed.";
            return Err(ServiceError::new(Kind::InvalidRequest, message));
        }
        TopicName::new(name)?;
        let (context, deadline) = (&*self.context, Instant::now() + limits::CHANGE_WAIT_MAX);
        loop {
            let topic = resolver.named_topic(AclOperation::AlterConfigs, name)?;
            if let Err(internal) = check_changeable(&topic)
                && !(resolver.access.scope().is_root()
                    && topic::has_level(context, ASSIGNMENTS_FROM).await?)
            {
                return Err(internal);
            }
            let mut change = compute(&topic)?;
            Box::pin(self.own_topic_change(resolver.access.caller(), &topic, &mut change)).await?;
            let after = change.applied_to(&topic);
            topic::check_level(context, &after).await?;
            Box::pin(self.check_growth_consent(&topic, &after)).await?;
            Box::pin(self.check_pipeline_state(&topic, &after)).await?;
            self.check_topic_guarantees(resolver.access.caller(), &topic.configs, &after).await?;
            let TopicChange { changes, expected } = change;
            let command = ChangeTopicConfigs { topic: topic.id, changes, expected };
            if replaces_assignment(&topic, &command) && !topic.assignment.is_empty() {
                let message =
                    "the topic has a replica assignment, whose change needs ALTER on the cluster";
                let allowed = self.access(resolver.access.caller()).cluster(AclOperation::Alter);
                allowed.map_err(|kind| ServiceError::fixed(kind, message))?;
            }
            if validate_only || command.changes.is_empty() {
                return Ok(());
            }
            let entry = action.map_or_else(AuditEntry::disabled, |action| {
                resolver.access.audit(action, ResourceType::Topic, name)
            });
            let entry = with_changes(entry, &topic.configs, &command.changes);
            let control = self.control_for(resolver.access.caller());
            let call = || control.change_configs(command.clone());
            let changed = retry(&context.random, deadline, call).await;
            match &changed {
                Err(OpError::Refused(ConfigsRefusal::Changed)) => entry.discard(),
                _ => entry.finish(&changed),
            }
            match changed {
                Ok(()) if replaces_assignment(&topic, &command) => {
                    wait_until_shown(context, &command, deadline).await?;
                    let removed = topic.assignment.keys().map(|index| (*index, Vec::new()));
                    return self
                        .store_assignment(resolver.access.caller(), topic.id, removed.collect())
                        .await;
                }
                Ok(()) => return wait_until_shown(context, &command, deadline).await,
                Err(OpError::Refused(ConfigsRefusal::UnknownTopic)) => {
                    return Err(Kind::UnknownTopic.into());
                }
                Err(OpError::Refused(ConfigsRefusal::Changed)) if !has_passed(deadline) => {
                    resolver.catch_up(true).await;
                }
                Err(OpError::Refused(ConfigsRefusal::Changed)) => {
                    return Err(Kind::TimedOut.into());
                }
                Err(OpError::Call(error)) => {
                    return Err(error.into());
                }
            }
        }
    }
}

/// Whether a resource is a topic that this broker lacks.
fn lacks(resolver: Resolver<'_>, operation: AclOperation, resource: ConfigResource<'_>) -> bool {
    resource.kind == ResourceKind::TOPIC && resolver.lacks(operation, TopicKey::Name(resource.name))
}

/// Adds the changed configs to an audit entry, with their values before and after.
pub(super) fn with_changes(
    entry: AuditEntry,
    set: &BTreeMap<String, String>,
    changes: &ConfigChanges,
) -> AuditEntry {
    let shown = || changes.iter().filter(|(name, _)| !TopicWork::is_hidden_config(name));
    let before = shown().map(|(name, _)| (name, set.get(name)));
    let after = shown().map(|(name, value)| (name, value.as_ref()));
    entry.with_configs("before", before).with_configs("after", after)
}

/// Whether a change deletes or edits `ottla.replicas`, or gives it another value. Tools resend unchanged configs.
fn replaces_assignment(topic: &TopicInfo, command: &ChangeTopicConfigs) -> bool {
    command.changes.get(REPLICAS).is_some_and(|value| {
        value.is_none()
            || value.as_ref() != topic.configs.get(REPLICAS)
            || command.expected.contains_key(REPLICAS)
    })
}

async fn wait_until_shown(
    context: &Context,
    command: &ChangeTopicConfigs,
    deadline: Instant,
) -> Result<(), ServiceError> {
    let look = || match context.view.topic(command.topic) {
        Some(now) if !is_changed(&now, &command.changes) => None,
        // Changed, or deleted since: both end the wait.
        _ => Some(()),
    };
    let shown = wait_for(&context.view, deadline, look).await;
    shown.ok_or_else(|| Kind::TimedOut.into())
}

fn is_changed(topic: &TopicInfo, changes: &ConfigChanges) -> bool {
    changes.iter().all(|(name, value)| topic.configs.get(name) == value.as_ref())
}
