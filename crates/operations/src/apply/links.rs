//! Links in a manifest, and the topics that belong to them.
//!
//! A link decides the partitions and configs of its mirrors, so a plan neither creates, changes nor deletes one. Their
//! entries apply after a switch. The switched topics of a declared link are not pruned either.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::secrets::read_secret_file;
use ottla_client::credentials::{ClientOptions, SecretPrompts};
use ottla_client::failure::Failure;
use ottla_client::topics::{DESCRIBE_CONFIGS_VERSION, TOPIC_RESOURCE};
use ottla_config::{ByteSize, parse_size, parse_switch};
use ottla_control_api::MirrorConfigs;
use ottla_links::reports::{LinkSummary, LinkedTopicState, PlannedAction};
use ottla_links::{LinkDefinition, LinkSettings};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::aliases::ALIAS_OF_CONFIG;
use super::manifest::Declared;
use super::plan::PlanStep;
use super::present::Present;
use crate::limits::MIRROR_CONFIG_TOPICS_MAX;
use crate::links::LinkClient;

/// A link. Without a file of client options, one that exists with these settings keeps its own.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct LinkEntry {
    pub name: String,
    source: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_config_file: Option<PathBuf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    topics: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exclude_topics: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    groups: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exclude_groups: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    prefix: String,
    #[serde(deserialize_with = "switch")]
    acls: bool,
    #[serde(deserialize_with = "switch")]
    quotas: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_registry: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<String>,
}

/// A declared link. It has no `Debug`, because of its credentials.
pub struct DeclaredLink {
    definition: LinkDefinition,
    has_options: bool,
}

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

/// The changes of links.
#[derive(Default)]
pub struct LinkChanges {
    pub additions: Vec<PlanStep>,
    pub deletions: Vec<PlanStep>,
    pub errors: Vec<String>,
    pub notes: Vec<String>,
    /// The topics that the declared links are going to create.
    pub pending: BTreeSet<String>,
    /// A link that begins to copy schemas with their ids into the contexts of the source.
    pub importer: Option<String>,
}

/// Reads the secrets in files, and asks nobody.
struct ManifestSecrets;

impl SecretPrompts for ManifestSecrets {
    fn read(&self, path: &Path, _: &str) -> Result<String, Failure> {
        read_secret_file(path)
    }

    fn ask(&self, _: &str) -> Option<Result<String, Failure>> {
        Some(Err(Failure::new("sourceConfigFile has a user without a password")))
    }
}

pub fn switch<'de, D: Deserializer<'de>>(parser: D) -> Result<bool, D::Error> {
    parse_switch(&String::deserialize(parser)?)
        .ok_or_else(|| D::Error::custom("expected true or false"))
}

impl LinkEntry {
    /// The file of client options is relative to `directory`.
    pub fn declared(self, directory: &Path) -> Result<DeclaredLink, String> {
        if self.name.is_empty() || self.source.is_empty() {
            return Err("a link needs a name and a source".to_owned());
        }
        let read = |file| ClientOptions::read(&directory.join(file))?.portable(&ManifestSecrets);
        let client = self.source_config_file.map(read).transpose();
        let client = client.map_err(|failure| failure.to_string())?;
        let rate = self.rate.as_deref().map(parse_size).transpose()?;
        let settings = LinkSettings {
            source: self.source,
            topics: self.topics,
            exclude_topics: self.exclude_topics,
            groups: self.groups,
            exclude_groups: self.exclude_groups,
            prefix: self.prefix,
            acls: self.acls,
            quotas: self.quotas,
            schema_registry: self.schema_registry,
            rate: rate.map(|rate| rate.0),
        };
        let has_options = client.is_some();
        let client = client.unwrap_or_default();
        let definition = LinkDefinition { name: self.name, settings, client };
        Ok(DeclaredLink { definition, has_options })
    }
}

impl From<LinkSummary> for LinkEntry {
    fn from(LinkSummary { name, settings, .. }: LinkSummary) -> Self {
        Self {
            name,
            source: settings.source,
            source_config_file: None,
            topics: settings.topics,
            exclude_topics: settings.exclude_topics,
            groups: settings.groups,
            exclude_groups: settings.exclude_groups,
            prefix: settings.prefix,
            acls: settings.acls,
            quotas: settings.quotas,
            schema_registry: settings.schema_registry,
            rate: settings.rate.map(|rate| ByteSize(rate).to_string()),
        }
    }
}

impl LinkChanges {
    /// Compares the declared links with those of the cluster. The source of a new or changed link must answer.
    pub async fn plan(
        client: &LinkClient,
        declared: &Declared,
        present: &Present,
        prunes: bool,
    ) -> Result<Self, Failure> {
        let mut changes = Self::default();
        let Some(wanted) = &declared.links else { return Ok(changes) };
        let existing = client.list().await?;
        let mut declared_topics = declared.topics.iter().flat_map(BTreeMap::keys);
        let creates_topics = declared_topics.any(|name| !present.topics.contains_key(name));
        for (name, link) in wanted {
            let old = existing.iter().find(|old| old.name == *name);
            match changes.add(client, link, old, creates_topics).await {
                Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
                Err(failure) => changes.errors.push(format!("link {name}: {failure}")),
                Ok(()) => {}
            }
            let settings = &link.definition.settings;
            let has_rules = (settings.acls && declared.acls.is_some())
                || (settings.quotas && declared.quotas.is_some());
            if prunes && settings.schema_registry.is_some() && declared.schemas.is_some() {
                changes.notes.push(format!(
                    "link {name} copies schemas; declare those too, or --prune soft-deletes them"
                ));
            }
            if prunes && has_rules {
                changes.notes.push(format!(
                    "link {name} copies ACLs or quotas; declare those too, or --prune deletes them"
                ));
            }
        }
        let others = existing.into_iter().filter(|old| prunes && !wanted.contains_key(&old.name));
        let deletion = |old: LinkSummary| PlanStep::DeleteLink(client.clone(), old.name);
        changes.deletions = others.map(deletion).collect();
        Ok(changes)
    }

    async fn add(
        &mut self,
        client: &LinkClient,
        DeclaredLink { definition, has_options }: &DeclaredLink,
        old: Option<&LinkSummary>,
        creates_topics: bool,
    ) -> Result<(), Failure> {
        let name = &definition.name;
        let has_settings = old.is_some_and(|old| old.settings == definition.settings);
        if has_settings && (!has_options || client.exists(definition).await?) {
            if creates_topics {
                let topics = client.status(name).await?.topics.into_iter();
                let pending = topics.filter(|topic| topic.state == LinkedTopicState::Pending);
                self.pending.extend(pending.map(|topic| topic.name));
            }
            return Ok(());
        }
        let plan = client.plan(definition).await?;
        self.notes.extend(plan.warnings.iter().map(|warning| format!("link {name}: {warning}")));
        for topic in plan.topics {
            match topic.action {
                PlannedAction::Create => drop(self.pending.insert(topic.name)),
                PlannedAction::Conflict | PlannedAction::Reverse => self.notes.push(format!(
                    "link {name} cannot copy topic {}; see `ottla link plan`",
                    topic.name
                )),
                PlannedAction::Continue | PlannedAction::Skip => {}
            }
        }
        let imports = |settings: &LinkSettings| {
            settings.schema_registry.is_some() && settings.prefix.is_empty()
        };
        if imports(&definition.settings) && !old.is_some_and(|old| imports(&old.settings)) {
            self.importer = Some(name.clone());
        }
        let definition = Box::new(definition.clone());
        let is_new = old.is_none();
        self.additions.push(PlanStep::SetLink { client: client.clone(), definition, is_new });
        Ok(())
    }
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
