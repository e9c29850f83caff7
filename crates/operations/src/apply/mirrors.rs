//! The topics that are mirrors, or were.
//!
//! A link decides the partitions and configs of its mirrors, so a plan neither creates, changes nor deletes one. Their
//! entries apply after a switch. The switched topics of a declared link are not pruned either.

use std::collections::BTreeSet;

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topics::{DESCRIBE_CONFIGS_VERSION, TOPIC_RESOURCE};
use ottla_control_api::MirrorConfigs;

use super::aliases::ALIAS_OF_CONFIG;
use super::manifest::{Declared, Manifest};
use crate::limits::MIRROR_CONFIG_TOPICS_MAX;

/// The topics that a plan leaves to links.
#[derive(Debug, Default)]
pub struct TopicsOfLinks {
    /// The mirrors, and the topics that a declared link is going to create.
    pub mirrors: BTreeSet<String>,
    /// The former mirrors of declared links.
    pub switched: BTreeSet<String>,
    /// The names that are aliases. The same request finds them, and no plan deletes one as a topic.
    pub aliases: BTreeSet<String>,
}

impl TopicsOfLinks {
    /// Finds them among these topics. A topic whose configs are hidden counts as an ordinary one.
    pub async fn read(
        client: &mut ClusterClient,
        topics: &[&String],
        is_declared_link: impl Fn(&str) -> bool,
    ) -> Result<Self, Failure> {
        let keys = [MirrorConfigs::LINK, MirrorConfigs::FORMER_LINK, ALIAS_OF_CONFIG]
            .map(StrBytes::from_static_str);
        let resource = |name: &&String| {
            DescribeConfigsResource::default()
                .with_resource_type(TOPIC_RESOURCE)
                .with_resource_name(StrBytes::from_string((*name).clone()))
                .with_configuration_keys(Some(keys.to_vec()))
        };
        let mut found = Self::default();
        for page in topics.chunks(MIRROR_CONFIG_TOPICS_MAX) {
            let resources = page.iter().map(resource).collect();
            let request = DescribeConfigsRequest::default().with_resources(resources);
            for result in client.read(DESCRIBE_CONFIGS_VERSION, &request).await?.results {
                let value_of = |key: &str| {
                    let config = result.configs.iter().find(|config| config.name.as_str() == key);
                    config?.value.as_deref().filter(|value| !value.is_empty())
                };
                if result.configs.iter().any(|config| config.name.as_str() == ALIAS_OF_CONFIG) {
                    found.aliases.insert(result.resource_name.to_string());
                } else if value_of(MirrorConfigs::LINK).is_some() {
                    found.mirrors.insert(result.resource_name.to_string());
                } else if value_of(MirrorConfigs::FORMER_LINK).is_some_and(&is_declared_link) {
                    found.switched.insert(result.resource_name.to_string());
                }
            }
        }
        Ok(found)
    }
}

/// Whether a link mirrors one of a manifest's topics.
pub async fn has_mirrors(client: &mut ClusterClient, manifest: &Manifest) -> Result<bool, Failure> {
    let names: Vec<&String> = manifest.topics.iter().flatten().map(|topic| &topic.name).collect();
    Ok(!TopicsOfLinks::read(client, &names, |_| false).await?.mirrors.is_empty())
}

/// Whether `--prune` deletes an existing topic or alias that the files do not declare.
pub async fn is_pruned(
    client: &mut ClusterClient,
    declared: &Declared,
    topic: &str,
) -> Result<bool, Failure> {
    let name = topic.to_owned();
    let found =
        TopicsOfLinks::read(client, &[&name], |link| declared.has_mirror_writer(link)).await?;
    if found.aliases.contains(topic) {
        return Ok(declared.aliases.is_some());
    }
    Ok(declared.topics.is_some() && found.mirrors.is_empty() && found.switched.is_empty())
}
