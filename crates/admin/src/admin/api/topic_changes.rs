//! The creation, change and deletion of topics. The service layer checks the rights, and writes the audit log.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::StatusCode;
use ottla_client::topic_changes::without_unit;
use ottla_control_api::topic_configs;
use ottla_model::TopicId;
use ottla_service::{
    Caller, ConfigEdit, ConfigResource, EditKind, NewPartitions, NewTopic, OtherConfigs,
    ResourceKind, Service, ServiceError, ServiceErrorKind as Kind, TopicChangeOptions,
    TopicDeletion, TopicKey,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::{NoFields, integer};
use super::{ApiCall, ApiError, ApiResult, only};

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TopicEdit {
    /// The topic's name.
    topic: String,
    /// The number of its partitions afterwards. Not set: the present number, or the broker's default.
    #[serde(default, deserialize_with = "integer")]
    partitions: Option<i32>,
    /// Values by name; null stands for the default. Durations and sizes take units, as in `7d`.
    #[serde(default)]
    configs: BTreeMap<String, Option<String>>,
    /// Whether the change is only checked.
    #[serde(default)]
    validate_only: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicEditOutcome {
    partitions: i32,
    /// Those of the request, without units.
    configs: BTreeMap<String, Option<String>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TopicRemoval {
    /// The topic's name.
    topic: String,
    /// The id that it must have, so that a later topic of that name stays.
    id: Option<String>,
}

impl TopicEdit {
    fn plain_configs(&self) -> BTreeMap<String, Option<String>> {
        let plain = self.configs.iter().map(|(name, value)| {
            (name.clone(), value.as_deref().map(|value| without_unit(name, value)))
        });
        plain.collect()
    }
}

pub(super) async fn create_topic(call: &ApiCall, edit: TopicEdit) -> ApiResult<TopicEditOutcome> {
    let (service, caller) = call.caller()?;
    let configs = edit.plain_configs();
    let set = configs.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
    let topic = NewTopic {
        name: &edit.topic,
        partitions: edit.partitions,
        replication_factor: None,
        assignments: Vec::new(),
        configs: set.filter(|(_, value)| value.is_some()).collect(),
    };
    let options = TopicChangeOptions { validate_only: edit.validate_only, timeout: Duration::ZERO };
    let (_, created) = only(service.create_topics(&caller, vec![topic], options).await);
    Ok(TopicEditOutcome { partitions: created.map_err(refusal)?.partitions, configs })
}

/// Every part is checked before the first is changed.
pub(super) async fn alter_topic(call: &ApiCall, edit: TopicEdit) -> ApiResult<TopicEditOutcome> {
    let (service, caller) = call.caller()?;
    let name = edit.topic.as_str();
    let topic = only(service.describe_topics(&caller, vec![TopicKey::Name(name)], false).await)?;
    let configs = edit.plain_configs();
    // A broker deletes an unknown config without a word.
    let mut deleted = configs.iter().filter(|(_, value)| value.is_none());
    if let Some((unknown, _)) = deleted.find(|(name, _)| topic_configs::find(name).is_none()) {
        return Err(ApiError::invalid(format!("topics have no config {unknown:?}")));
    }
    let growth = edit.partitions.filter(|count| *count != topic.partitions);
    grow(&service, &caller, name, growth, true).await?;
    if !configs.is_empty() {
        let edits = configs.iter().map(|(name, value)| {
            let kind = if value.is_some() { EditKind::SET } else { EditKind::DELETE };
            ConfigEdit { name, kind, value: value.as_deref() }
        });
        let changes = vec![(ConfigResource { kind: ResourceKind::TOPIC, name }, edits.collect())];
        let altered =
            service.alter_configs(&caller, changes, OtherConfigs::Kept, edit.validate_only);
        only(altered.await).map_err(refusal)?;
    }
    if !edit.validate_only {
        grow(&service, &caller, name, growth, false).await.map_err(|mut error| {
            if !configs.is_empty() {
                error.message.push_str("; the configs were changed");
            }
            error
        })?;
    }
    Ok(TopicEditOutcome { partitions: growth.unwrap_or(topic.partitions), configs })
}

async fn grow(
    service: &Service,
    caller: &Caller,
    name: &str,
    count: Option<i32>,
    validate_only: bool,
) -> ApiResult<()> {
    let Some(count) = count else { return Ok(()) };
    let growth = NewPartitions { name, count, assignments: None };
    let options = TopicChangeOptions { validate_only, timeout: Duration::ZERO };
    let (_, grown) = only(service.add_partitions(caller, vec![growth], options).await);
    grown.map(drop).map_err(refusal)
}

pub(super) async fn delete_topic(call: &ApiCall, removal: TopicRemoval) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    let mut deletion = TopicDeletion { name: Some(&removal.topic), id: TopicId::ZERO };
    if let Some(id) = &removal.id {
        let (topic, _) = service.topic_overview(&caller, &removal.topic).await?;
        if topic.client_id().to_string() != *id {
            let message = "the topic of this name is another one by now; nothing was deleted";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        deletion = TopicDeletion { name: None, id: topic.client_id() };
    }
    let (_, deleted) = only(service.delete_topics(&caller, vec![deletion], Duration::ZERO).await);
    deleted.map_err(refusal)?;
    Ok(NoFields {})
}

/// A read finds no topic with an invalid name. A change says what is wrong with it.
pub(super) fn refusal(error: ServiceError) -> ApiError {
    match error.kind {
        Kind::InvalidTopic => ApiError::invalid(error.to_string()),
        _ => error.into(),
    }
}
