//! The list `links` in the files of `ottla apply`.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::secrets::read_secret_file;
use ottla_client::credentials::{ClientOptions, SecretPrompts};
use ottla_client::failure::Failure;
use ottla_config::{ByteSize, parse_size};
use ottla_operations::apply::{
    Declared, DocumentKeys, Manifest, PlanLine, PrunedKind, ReadList, Resource, ResourceChange,
    ResourceEntry, ResourcePhase, ResourcePlan, ResourceSurvey, has_mirrors, split_words, switch,
};
use serde::{Deserialize, Serialize};
use serde_yaml_ng::{Deserializer, Mapping};

use super::client::LinkClient;
use crate::reports::{CreateLinkOptions, LinkSummary, LinkedTopicState, PlannedAction};
use crate::{LinkDefinition, LinkSettings};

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
    #[serde(deserialize_with = "switch", skip_serializing_if = "std::ops::Not::not")]
    log_start: bool,
}

/// A declared link. It has no `Debug`, because of its credentials.
pub struct DeclaredLink {
    definition: LinkDefinition,
    has_options: bool,
}

pub struct LinkResource;

/// One change of a link.
enum LinkChange {
    Set { definition: Box<LinkDefinition>, is_new: bool },
    Delete(String),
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

impl ResourceEntry for LinkEntry {
    const KEY: &'static str = "links";

    type Declared = DeclaredLink;

    fn name(&self) -> &str {
        &self.name
    }

    fn declared(self, directory: &Path) -> Result<DeclaredLink, String> {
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
            log_start: self.log_start,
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
            log_start: settings.log_start,
        }
    }
}

#[async_trait(?Send)]
impl Resource for LinkResource {
    fn key(&self) -> &'static str {
        LinkEntry::KEY
    }

    fn phase(&self) -> ResourcePhase {
        ResourcePhase::AmongTopics
    }

    fn read(
        &self,
        keys: &DocumentKeys,
        document: Deserializer<'_>,
    ) -> Result<Vec<ReadList>, serde_yaml_ng::Error> {
        keys.read::<LinkEntry>(document)
    }

    fn rewrite(&self, entry: &mut Mapping) {
        split_words(entry, &["source"]);
    }

    fn declares_mirror_writer(&self, declared: &Declared, writer: &str) -> bool {
        declared.list::<LinkEntry>().is_some_and(|links| links.contains_key(writer))
    }

    /// The source of a new or changed link must answer.
    async fn plan(&self, survey: ResourceSurvey<'_>) -> Result<ResourcePlan, Failure> {
        let ResourceSurvey { admin, declared, prunes, may_lack_topics, .. } = survey;
        let mut changes = ResourcePlan::default();
        let Some(wanted) = declared.list::<LinkEntry>() else { return Ok(changes) };
        let client = LinkClient::new(admin.clone());
        let existing = client.list().await?;
        for (name, link) in wanted {
            let old = existing.iter().find(|old| old.name == *name);
            match link.compare(&client, old, may_lack_topics, &mut changes).await {
                Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
                Err(failure) => changes.errors.push(format!("link {name}: {failure}")),
                Ok(()) => {}
            }
            let settings = &link.definition.settings;
            let has_rules = (settings.acls && declared.manages(PrunedKind::Acls))
                || (settings.quotas && declared.manages(PrunedKind::Quotas));
            if prunes && settings.schema_registry.is_some() && declared.manages(PrunedKind::Schemas)
            {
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
        for old in others {
            changes.deletions.push(Box::new(LinkChange::Delete(old.name)));
        }
        Ok(changes)
    }

    /// The entries have no client options.
    async fn export(&self, admin: NodeClient, manifest: &mut Manifest) -> Result<(), Failure> {
        let links = LinkClient::new(admin).list().await?;
        manifest.set_list(&links.into_iter().map(LinkEntry::from).collect::<Vec<_>>())
    }

    /// The user of a namespace may list no links, and has none.
    async fn is_missed(
        &self,
        client: &mut ClusterClient,
        manifest: &Manifest,
        failure: &Failure,
    ) -> Result<bool, Failure> {
        Ok(!(failure.is_denied() || failure.is_not_found())
            || has_mirrors(client, manifest).await?)
    }
}

impl DeclaredLink {
    /// Adds the change that leads to this link from the one with its name.
    async fn compare(
        &self,
        client: &LinkClient,
        old: Option<&LinkSummary>,
        may_lack_topics: bool,
        changes: &mut ResourcePlan,
    ) -> Result<(), Failure> {
        let Self { definition, has_options } = self;
        let name = &definition.name;
        let has_settings = old.is_some_and(|old| old.settings == definition.settings);
        if has_settings && (!has_options || client.exists(definition).await?) {
            if may_lack_topics {
                let topics = client.status(name).await?.topics.into_iter();
                let pending = topics.filter(|topic| topic.state == LinkedTopicState::Pending);
                changes.pending_mirrors.extend(pending.map(|topic| topic.name));
            }
            return Ok(());
        }
        let plan = client.plan(definition).await?;
        changes.notes.extend(plan.warnings.iter().map(|warning| format!("link {name}: {warning}")));
        for topic in plan.topics {
            match topic.action {
                PlannedAction::Create => drop(changes.pending_mirrors.insert(topic.name)),
                PlannedAction::Conflict | PlannedAction::Reverse => changes.notes.push(format!(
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
            changes.schema_importer = Some(name.clone());
        }
        let definition = Box::new(definition.clone());
        let is_new = old.is_none();
        changes.additions.push(Box::new(LinkChange::Set { definition, is_new }));
        Ok(())
    }
}

#[async_trait(?Send)]
impl ResourceChange for LinkChange {
    fn lines(&self) -> Vec<PlanLine> {
        let line = |action, name: &String, detail| PlanLine {
            action,
            kind: "link",
            name: name.clone(),
            detail,
        };
        vec![match self {
            Self::Set { definition, is_new } => {
                let action = if *is_new { "create" } else { "update" };
                line(
                    action,
                    &definition.name,
                    format!("from {}", definition.settings.source.join(",")),
                )
            }
            Self::Delete(name) => line("delete", name, "its mirrors stay read-only".to_owned()),
        }]
    }

    async fn run(&self, admin: &NodeClient) -> Result<(), Failure> {
        let client = LinkClient::new(admin.clone());
        match self {
            Self::Set { definition, is_new } => {
                let options = CreateLinkOptions { replace: !is_new, reverse: false };
                client.create(definition, options).await.map(drop)
            }
            Self::Delete(name) => client.delete(name).await.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_its_entry_and_a_namespace_has_no_links() {
        for (text, expected) in [
            ("links: [{name: a}]", "links[0]: a link needs a name and a source"),
            ("links: [{name: a, source: b, acls: maybe}]", "expected true or false"),
            (
                "links: [{name: a, source: b, sourceConfigFile: missing}]",
                "links[0]: /missing: cannot",
            ),
            ("links:\n- name: a\n  sorce: b", "links[0]: unknown field `sorce`"),
            ("links:\n- name: a\n  sorce: b", "at line 3"),
            (
                "links: [{name: a, source: b}, {name: a, source: c}]",
                "links[1]: a is declared twice",
            ),
            ("namespaces: [{name: a, links: []}]", "namespaces[0]: unknown field `links`"),
        ] {
            let mut declared = Declared::new([&LinkResource as &dyn Resource].into());
            let error = declared.add_text(text, Path::new("/")).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
