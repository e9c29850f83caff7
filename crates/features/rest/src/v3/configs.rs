//! The configs of a topic, of a broker, and of all brokers together. The three have the same operations.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ottla_control_api::BrokerInfo;
use ottla_control_api::topic_configs::{self, TopicConfig};
use ottla_http_server::{HttpResponse, HttpResult, HttpRoute, no_content};
use ottla_service::configs::topic::name_of_brokers;
use ottla_service::configs::values::STRING;
use ottla_service::{
    ConfigEdit, ConfigResource, DescribedConfig, EditKind, NewTopic, OtherConfigs, ResourceKind,
    ServiceErrorKind, TopicChangeOptions, is_internal, is_virtual,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::{V3Call, V3Routes, not_found, only};
use super::clusters::with_broker_id;
use super::config_values::{ShownConfig, sorted};
use super::peer_configs;
use super::resource::{ResourceHead, ResourceList};

/// A config of a topic, of a broker or of the cluster.
#[derive(Serialize, JsonSchema)]
struct OwnedConfigResource {
    #[serde(flatten)]
    head: ResourceHead,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    broker_id: Option<i32>,
    /// `BROKER`, in a config of the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    config_type: Option<&'static str>,
    #[serde(flatten)]
    config: ShownConfig,
}

/// The new value of a config.
#[derive(Deserialize, JsonSchema)]
struct ConfigValueBody {
    #[serde(default, deserialize_with = "crate::scalars::optional_text")]
    #[schemars(extend("type" = ["string", "number", "boolean", "null"]))]
    value: Option<String>,
}

/// Changes of configs, which apply together or not at all.
#[derive(Deserialize, JsonSchema)]
struct ConfigBatchBody {
    data: Vec<ConfigChangeBody>,
    /// Checks the changes, and makes none.
    validate_only: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
struct ConfigChangeBody {
    name: String,
    #[serde(default, deserialize_with = "crate::scalars::optional_text")]
    #[schemars(extend("type" = ["string", "number", "boolean", "null"]))]
    value: Option<String>,
    /// The default is `SET`.
    operation: Option<ConfigChangeVerb>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
enum ConfigChangeVerb {
    Set,
    Delete,
}

/// Adds the five operations of one kind of owner. `$typed` describes the parameters of its path.
macro_rules! config_routes {
    ($routes:ident, $path:literal, $owner:literal, $typed:expr) => {
        let all = in_cluster!($path);
        let named = in_cluster!($path, "/{name}");
        let route = HttpRoute::get(all, concat!("v3List", $owner, "Configs"), "Lists configs.");
        $routes.add($typed(route).returns::<ResourceList<OwnedConfigResource>>(), list);
        let route = HttpRoute::get(named, concat!("v3Get", $owner, "Config"), "Reads a config.");
        $routes.add($typed(route).returns::<OwnedConfigResource>(), get);
        let changing = |route: HttpRoute| $typed(route).returns_nothing(StatusCode::NO_CONTENT);
        let route = HttpRoute::put(named, concat!("v3Set", $owner, "Config"), "Sets a config.");
        $routes.add(changing(route).body::<ConfigValueBody>(), set);
        let id = concat!("v3Reset", $owner, "Config");
        let route = HttpRoute::delete(named, id, "Returns a config to its default.");
        $routes.add(changing(route), reset);
        let id = concat!("v3Alter", $owner, "Configs");
        let route = HttpRoute::post(in_cluster!($path, ":alter"), id, "Changes several configs.");
        $routes.add(changing(route).body::<ConfigBatchBody>(), alter);
    };
}

pub(super) fn add_routes(routes: &mut V3Routes) {
    config_routes!(routes, "/topics/{topic_name}/configs", "Topic", std::convert::identity);
    config_routes!(routes, "/brokers/{broker_id}/configs", "Broker", with_broker_id);
    config_routes!(routes, "/broker-configs", "Cluster", std::convert::identity);
    let listing = |path, id, summary| {
        HttpRoute::get(path, id, summary).returns::<ResourceList<OwnedConfigResource>>()
    };
    let summary = "Lists the configs of all topics.";
    let route = listing(in_cluster!("/topics/-/configs"), "v3ListAllTopicConfigs", summary);
    routes.add(route, list_of_all_topics);
    let summary = "Lists the configs that requests have set, for each broker.";
    let route = listing(in_cluster!("/brokers/-/configs"), "v3ListAllBrokerConfigs", summary);
    routes.add(route, list_of_all_brokers);
    let path = in_cluster!("/topics/{topic_name}/default-configs");
    let summary = "Lists the configs that a new topic of this name would have.";
    routes.add(listing(path, "v3ListDefaultTopicConfigs", summary), list_defaults);
}

enum ConfigOwner {
    Topic(String),
    Broker(BrokerInfo),
    Cluster,
}

impl ConfigOwner {
    fn in_path(call: &V3Call) -> HttpResult<Self> {
        if let Some(topic) = call.request.optional_parameter("topic_name") {
            return Ok(Self::Topic(topic.to_owned()));
        }
        match call.request.optional_parameter("broker_id") {
            Some(_) => Ok(Self::Broker(call.broker()?)),
            None => Ok(Self::Cluster),
        }
    }

    fn kind(&self) -> ResourceKind {
        match self {
            Self::Topic(_) => ResourceKind::TOPIC,
            Self::Broker(_) | Self::Cluster => ResourceKind::BROKER,
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Topic(name) => name.clone(),
            Self::Broker(broker) => broker.author.broker.to_string(),
            Self::Cluster => String::new(),
        }
    }

    /// By name.
    async fn configs(&self, call: &V3Call) -> HttpResult<Vec<ShownConfig>> {
        if let Self::Broker(broker) = self
            && broker.author.broker != call.service.options().node_id
            && !is_virtual(broker.author.broker)
        {
            return peer_configs::ask(&call.service, call.caller(), broker).await;
        }
        let resource = ConfigResource { kind: self.kind(), name: &self.name() };
        let reader = call.service.read_configs(call.caller(), vec![resource]).await;
        Ok(sorted(reader.describe(resource)?))
    }

    fn resource(&self, call: &V3Call, config: ShownConfig) -> OwnedConfigResource {
        let below = |collection| call.cluster.child(collection, self.name());
        let (kind, place) = match self {
            Self::Topic(_) => ("KafkaTopicConfig", below("topics").child("configs", &config.name)),
            Self::Broker(_) => {
                ("KafkaBrokerConfig", below("brokers").child("configs", &config.name))
            }
            Self::Cluster => {
                ("KafkaClusterConfig", call.cluster.child("broker-configs", &config.name))
            }
        };
        OwnedConfigResource {
            head: call.head(kind, place),
            topic_name: matches!(self, Self::Topic(_)).then(|| self.name()),
            broker_id: match self {
                Self::Broker(broker) => Some(broker.author.broker.0),
                _ => None,
            },
            config_type: matches!(self, Self::Cluster).then_some("BROKER"),
            config,
        }
    }

    fn list(&self, call: &V3Call, configs: Vec<ShownConfig>) -> HttpResult<HttpResponse> {
        let kind = match self {
            Self::Topic(_) => "KafkaTopicConfigList",
            Self::Broker(_) => "KafkaBrokerConfigList",
            Self::Cluster => "KafkaClusterConfigList",
        };
        call.list(kind, configs.into_iter().map(|config| self.resource(call, config)))
    }
}

async fn list(call: V3Call) -> HttpResult<HttpResponse> {
    let owner = ConfigOwner::in_path(&call)?;
    let configs = owner.configs(&call).await?;
    owner.list(&call, configs)
}

async fn get(call: V3Call) -> HttpResult<HttpResponse> {
    let owner = ConfigOwner::in_path(&call)?;
    let name = call.request.parameter("name");
    let found = owner.configs(&call).await?.into_iter().find(|config| config.name == name);
    let config =
        found.ok_or_else(|| not_found(format!("the config {name:?} is unknown or not set")))?;
    call.json(&owner.resource(&call, config))
}

async fn set(mut call: V3Call) -> HttpResult<HttpResponse> {
    let body: ConfigValueBody = call.body().await?;
    let name = call.request.parameter("name");
    let edit = ConfigEdit { name, kind: EditKind::SET, value: body.value.as_deref() };
    change(&call, vec![edit], false).await
}

async fn reset(call: V3Call) -> HttpResult<HttpResponse> {
    let name = call.request.parameter("name");
    change(&call, vec![ConfigEdit { name, kind: EditKind::DELETE, value: None }], false).await
}

async fn alter(mut call: V3Call) -> HttpResult<HttpResponse> {
    let body: ConfigBatchBody = call.body().await?;
    let edits = body.data.iter().map(|change| {
        let is_deletion = change.operation == Some(ConfigChangeVerb::Delete);
        let kind = if is_deletion { EditKind::DELETE } else { EditKind::SET };
        ConfigEdit { name: &change.name, kind, value: change.value.as_deref() }
    });
    let edits = edits.collect();
    change(&call, edits, body.validate_only.unwrap_or(false)).await
}

async fn change(
    call: &V3Call,
    edits: Vec<ConfigEdit<'_>>,
    validate_only: bool,
) -> HttpResult<HttpResponse> {
    let owner = ConfigOwner::in_path(call)?;
    if owner.kind() == ResourceKind::TOPIC
        && let Some(edit) = edits.iter().find(|edit| topic_configs::find(edit.name).is_none())
    {
        return Err(not_found(format!("topics have no config {:?}", edit.name)));
    }
    let name = owner.name();
    let changes = vec![(ConfigResource { kind: owner.kind(), name: &name }, edits)];
    let service = &call.service;
    only(service.alter_configs(call.caller(), changes, OtherConfigs::Kept, validate_only).await)?;
    Ok(no_content())
}

/// Omits the topics whose configs the caller may not see.
async fn list_of_all_topics(call: V3Call) -> HttpResult<HttpResponse> {
    let topics = call.service.list_topics(call.caller()).await;
    let reader = call.service.read_configs(call.caller(), Vec::new()).await;
    let all = topics.iter().filter(|topic| !is_internal(topic)).flat_map(|topic| {
        let resource = ConfigResource { kind: ResourceKind::TOPIC, name: topic.name.as_str() };
        let owner = ConfigOwner::Topic(topic.name.to_string());
        let configs = sorted(reader.describe(resource).unwrap_or_default());
        configs.into_iter().map(|config| owner.resource(&call, config)).collect::<Vec<_>>()
    });
    call.list("KafkaTopicConfigList", all)
}

async fn list_of_all_brokers(call: V3Call) -> HttpResult<HttpResponse> {
    let mut all = Vec::new();
    for broker in call.brokers() {
        let owner = ConfigOwner::Broker(broker);
        let set = owner.configs(&call).await?.into_iter().filter(ShownConfig::is_dynamic);
        all.extend(set.map(|config| owner.resource(&call, config)));
    }
    call.list("KafkaBrokerConfigList", all)
}

/// Needs the rights of a creation, and a name that is free.
async fn list_defaults(call: V3Call) -> HttpResult<HttpResponse> {
    let name = call.request.parameter("topic_name");
    let topic = NewTopic {
        name,
        partitions: None,
        replication_factor: None,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let options = TopicChangeOptions { validate_only: true, ..TopicChangeOptions::default() };
    let topic = only(call.service.create_topics(call.caller(), vec![topic], options).await).1?;
    if !topic.is_described {
        return Err(ServiceErrorKind::TopicDenied.into());
    }
    let inherited = call.service.inherited_configs();
    let default = |config: &TopicConfig| {
        let (value, source) = inherited.value(name, config);
        DescribedConfig {
            name: config.name.into(),
            inherited: Some((value.clone(), source)),
            value,
            source,
            name_of_brokers: name_of_brokers(config.name),
            value_type: STRING,
            documentation: config.doc,
        }
    };
    let configs = sorted(topic_configs::shown(&BTreeMap::new()).map(default));
    ConfigOwner::Topic(name.to_owned()).list(&call, configs)
}
