//! Configs as Kafka's tools see them: the source of each value, and the changes of a resource's configs.
//! Shared by DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and CreateTopics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use ottla_control_api::topic_configs::{self, LINGER, TopicConfig, TopicDefaults};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{ConfigsRefusal, OpError, retry};
use ottla_format::command::ChangeTopicConfigs;
use ottla_model::TopicName;
use tokio::time::Instant;

use crate::configs::values::{
    ConfigChanges, SOURCE_ALL_BROKERS, SOURCE_BROKER, SOURCE_DEFAULT, SOURCE_TOPIC,
};
use crate::configs::{broker, client_metrics, group};
use crate::context::Context;
use crate::errors::{self, ApiError, NamedBy};
use crate::{limits, topics};

/// Kafka's numbers for the kinds of things that have configs.
pub(crate) const RESOURCE_TOPIC: i8 = 2;
pub(crate) const RESOURCE_BROKER: i8 = 4;
pub(crate) const RESOURCE_CLIENT_METRICS: i8 = 16;
pub(crate) const RESOURCE_GROUP: i8 = 32;

/// The values that topics have without configs of their own.
pub(crate) struct InheritedConfigs {
    /// The broker's.
    linger: Duration,
    of_all_brokers: Arc<TopicDefaults>,
}

impl InheritedConfigs {
    pub fn of(context: &Context) -> Self {
        Self { linger: context.writer().linger(), of_all_brokers: context.cluster.topic_defaults() }
    }

    /// The value that a topic has without a config of its own, with its source.
    pub fn value(&self, config: &TopicConfig) -> (String, i8) {
        if let Some(value) = self.of_all_brokers.get(config.name) {
            return (value.to_owned(), SOURCE_ALL_BROKERS);
        }
        let linger = self.linger.as_millis().to_string();
        if config.name == LINGER && linger != config.default {
            return (linger, SOURCE_BROKER);
        }
        (config.default.to_owned(), SOURCE_DEFAULT)
    }

    /// The value of a topic's config, with its source. `set` has the topic's own.
    pub fn value_in(&self, set: &BTreeMap<String, String>, config: &TopicConfig) -> (String, i8) {
        match set.get(config.name) {
            Some(value) => (value.clone(), SOURCE_TOPIC),
            None => self.value(config),
        }
    }
}

/// New values of a topic's configs.
#[derive(Debug, Default)]
pub(crate) struct TopicChange {
    pub changes: ConfigChanges,
    /// The present values from which they were computed.
    pub expected: ConfigChanges,
}

/// Changes the configs of a resource, which a request names by `kind` and `name`. `topic_change` computes the change of
/// a topic: see [`change_topic`]. `other_changes` runs only for a resource of another kind.
pub(crate) async fn change_resource(
    context: &Context,
    (kind, name): (i8, &str),
    validate_only: bool,
    topic_change: impl Fn(&TopicInfo) -> Result<TopicChange, ApiError>,
    other_changes: impl Future<Output = Result<ConfigChanges, ApiError>>,
) -> Result<(), ApiError> {
    match kind {
        RESOURCE_TOPIC => change_topic(context, name, validate_only, topic_change).await,
        RESOURCE_BROKER => broker::change(context, name, other_changes.await?, validate_only).await,
        RESOURCE_CLIENT_METRICS => {
            client_metrics::change(context, name, other_changes.await?, validate_only).await
        }
        RESOURCE_GROUP => group::change(context, name, other_changes.await?, validate_only).await,
        other => Err(unknown_resource(other)),
    }
}

/// The names of the configs that are set for a resource other than a topic.
pub(crate) async fn set_names(
    context: &Context,
    (kind, name): (i8, &str),
) -> Result<Vec<String>, ApiError> {
    match kind {
        RESOURCE_BROKER => broker::set_names(context, name).await,
        RESOURCE_CLIENT_METRICS => client_metrics::set_names(context, name).await,
        RESOURCE_GROUP => group::set_names(context, name).await,
        other => Err(unknown_resource(other)),
    }
}

/// Changes the configs of a topic, and waits until this broker shows them. `compute` makes the change
/// from the present configs, and does so again when another broker has changed them meanwhile.
pub(crate) async fn change_topic(
    context: &Context,
    name: &str,
    validate_only: bool,
    compute: impl Fn(&TopicInfo) -> Result<TopicChange, ApiError>,
) -> Result<(), ApiError> {
    if name.is_empty() {
        let message = "Default topic resources are not allowed.";
        return Err(ApiError::new(Kafka::InvalidRequest, message));
    }
    TopicName::new(name).map_err(|error| errors::name(&error))?;
    let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
    loop {
        let topic = topics::named(&context.view, name)?;
        topics::check_changeable(&topic)?;
        let TopicChange { changes, expected } = compute(&topic)?;
        let changes = check(&topic, changes)?;
        if validate_only || changes.is_empty() {
            return Ok(());
        }
        let command = ChangeTopicConfigs { topic: topic.id, changes, expected };
        let call = || context.control.change_configs(command.clone());
        match retry(&context.random, Some(deadline), call).await {
            Ok(()) => return wait_until_shown(context, &command, deadline).await,
            Err(OpError::Refused(ConfigsRefusal::UnknownTopic)) => {
                return Err(errors::unknown_topic(NamedBy::Name).into());
            }
            Err(OpError::Refused(ConfigsRefusal::Changed)) if Instant::now() < deadline => {
                topics::catch_up(context, true).await;
            }
            Err(OpError::Refused(ConfigsRefusal::Changed)) => {
                return Err(Kafka::RequestTimedOut.into());
            }
            Err(OpError::Call(error)) => {
                return Err(ApiError::new(errors::call(&error), error.to_string()));
            }
        }
    }
}

/// Checks changes, and the configs that the topic would have. Returns the changes as they are stored.
fn check(topic: &TopicInfo, changes: ConfigChanges) -> Result<ConfigChanges, ApiError> {
    let refuse = |message| ApiError::new(Kafka::InvalidConfig, message);
    let set = changes.iter().filter_map(|(name, value)| Some((&**name, Some(value.as_deref()?))));
    let checked = topic_configs::check(set).map_err(refuse)?;
    let mut after = topic.configs.clone();
    after.retain(|name, _| !changes.contains_key(name));
    after.extend(checked.clone());
    topic_configs::check_together(&after).map_err(refuse)?;
    let removed = changes.into_iter().filter(|(_, value)| value.is_none());
    Ok(checked.into_iter().map(|(name, value)| (name, Some(value))).chain(removed).collect())
}

async fn wait_until_shown(
    context: &Context,
    command: &ChangeTopicConfigs,
    deadline: Instant,
) -> Result<(), ApiError> {
    let look = || match context.view.topic(command.topic) {
        Some(now) if !is_changed(&now, &command.changes) => None,
        // Changed, or deleted since: both end the wait.
        _ => Some(()),
    };
    let shown = topics::wait_for(&context.view, deadline, look).await;
    shown.ok_or_else(|| Kafka::RequestTimedOut.into())
}

fn is_changed(topic: &TopicInfo, changes: &ConfigChanges) -> bool {
    changes.iter().all(|(name, value)| topic.configs.get(name) == value.as_ref())
}

/// A request names something that has no configs here.
pub(crate) fn unknown_resource(kind: i8) -> ApiError {
    let message = format!(
        "resource type {kind}: only topics (2), brokers (4), client metrics (16) and groups (32) have configs"
    );
    ApiError::new(Kafka::InvalidRequest, message)
}
