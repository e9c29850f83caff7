//! The configs of the source's topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_client::kafka::text;
use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::LINGER;

use super::SourceCluster;
use crate::error::LinkResult;
use crate::limits::TOPICS_PER_REQUEST;

/// Kafka's numbers for a topic as a resource, and for a config that the topic itself has.
const TOPIC: i8 = 2;
const SET_ON_TOPIC: i8 = 1;

/// The configs of one topic.
#[derive(Clone, Debug, Default)]
pub struct SourceConfigs {
    /// The effective values.
    pub values: BTreeMap<String, String>,
    /// The names of those that are no defaults of its brokers.
    pub own: BTreeSet<String>,
    /// Whether the link lacks the right to see them.
    pub is_denied: bool,
}

impl SourceConfigs {
    /// Whether they are those of another Ottla.
    pub fn is_of_ottla(&self) -> bool {
        self.values.contains_key(LINGER)
    }
}

impl SourceCluster {
    /// The configs of these topics, without those that do not exist any more.
    pub async fn configs(
        &mut self,
        topics: &[Arc<str>],
    ) -> LinkResult<BTreeMap<String, SourceConfigs>> {
        let mut all = BTreeMap::new();
        for page in topics.chunks(TOPICS_PER_REQUEST) {
            self.add_configs(page, None, &mut all).await?;
            let is_ottla =
                page.iter().filter_map(|name| all.get(&**name)).any(SourceConfigs::is_of_ottla);
            if is_ottla {
                self.add_configs(page, Some(&MirrorConfigs::ALL), &mut all).await?;
            }
        }
        Ok(all)
    }

    async fn add_configs(
        &mut self,
        topics: &[Arc<str>],
        names: Option<&[&str]>,
        all: &mut BTreeMap<String, SourceConfigs>,
    ) -> LinkResult<()> {
        let resource = |topic: &Arc<str>| {
            DescribeConfigsResource::default()
                .with_resource_type(TOPIC)
                .with_resource_name(text(topic))
                .with_configuration_keys(
                    names.map(|names| names.iter().map(|one| text(one)).collect()),
                )
        };
        let request =
            DescribeConfigsRequest::default().with_resources(topics.iter().map(resource).collect());
        for result in self.call(None, 1..=4, &request).await?.results {
            let is_denied = result.error_code == ResponseError::TopicAuthorizationFailed.code();
            if result.error_code != 0 && !is_denied {
                all.remove(result.resource_name.as_str());
                continue;
            }
            let topic = result.resource_name.to_string();
            let configs = match names {
                None => Some(all.entry(topic).or_default()),
                Some(_) => all.get_mut(&topic),
            };
            let Some(configs) = configs else { continue };
            configs.is_denied = is_denied;
            for config in result.configs {
                let Some(value) = config.value else { continue };
                configs.own.extend(
                    (config.config_source == SET_ON_TOPIC).then(|| config.name.to_string()),
                );
                configs.values.insert(config.name.to_string(), value.to_string());
            }
        }
        Ok(())
    }
}
