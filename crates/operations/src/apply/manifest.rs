//! The file of `ottla apply` and `ottla export`, and the state that it declares.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ottla_client::acls::principal;
use ottla_client::credentials::secrets::read_secret_file;
use ottla_client::quotas::{EntityParts, assignment, entity_parts, entity_text};
use ottla_client::topic_changes::without_unit;
use ottla_control_api::topic_configs;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, NamespaceName, PatternType, ResourceType,
    ScramMechanism,
};
use ottla_pipelines::PipelineDefinition;
use ottla_sasl::limits::{ITERATIONS_MAX, ITERATIONS_MIN};
use serde::{Deserialize, Serialize};

use super::aliases::DeclaredAlias;
use super::document::{ApplyDocument, documents, whole_number};
use super::events::switch;
use super::links::{DeclaredLink, LinkEntry};
use super::namespaces::{DeclaredNamespace, NamespaceManifest};
use super::pipelines::PipelineEntry;
use super::schemas::{DeclaredSchemas, SchemaEntry};
use super::strimzi::{StrimziResources, resources_in, title};

const NOTHING_DECLARED: &str = "expected a list of topics, users, acls, quotas, schemas, links, \
                                pipelines, aliases or namespaces, or a KafkaTopic or KafkaUser; see `ottla export`";

/// One document. A kind without a list is not managed by it.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The switch of `__ottla_events`.
    #[serde(default, deserialize_with = "switch", skip_serializing_if = "Option::is_none")]
    pub(super) events: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) topics: Option<Vec<DeclaredTopic>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) users: Option<Vec<UserEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) acls: Option<Vec<AclEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) quotas: Option<Vec<QuotaEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) schemas: Option<Vec<SchemaEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) links: Option<Vec<LinkEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) pipelines: Option<Vec<PipelineEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) aliases: Option<Vec<DeclaredAlias>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) namespaces: Option<Vec<NamespaceManifest>>,
}

/// A topic.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct DeclaredTopic {
    pub name: String,
    #[serde(default, deserialize_with = "whole_number")]
    pub partitions: Option<i32>,
    /// Applies when the topic is created.
    #[serde(default, deserialize_with = "whole_number")]
    pub replication_factor: Option<i16>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
}

/// A user. Without a password it must exist, and stays as it is.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct UserEntry {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    #[serde(default)]
    pub mechanisms: Vec<String>,
    #[serde(default, deserialize_with = "whole_number")]
    pub iterations: Option<u32>,
}

/// The ACLs of one principal on one resource.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct AclEntry {
    pub principal: String,
    pub permission: Option<String>,
    pub host: Option<String>,
    pub resource_type: String,
    pub resource_name: Option<String>,
    pub pattern_type: Option<String>,
    pub operations: Vec<String>,
}

/// The quotas of one entity.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct QuotaEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    /// The parts of the entity that stand for everybody without a quota of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default: Vec<String>,
    pub limits: BTreeMap<String, String>,
}

/// A declared user. It has no `Debug`, because of its password.
pub struct DeclaredUser {
    pub password: Option<String>,
    /// The Secret with the password of a KafkaUser.
    pub secret: Option<String>,
    /// Empty: both, or those that the user has.
    pub mechanisms: Vec<ScramMechanism>,
    pub iterations: Option<u32>,
}

/// The content of all files, in the forms that brokers store. `None`: no file has that kind.
#[derive(Default)]
pub struct Declared {
    pub(super) events: Option<bool>,
    pub(super) topics: Option<BTreeMap<String, DeclaredTopic>>,
    pub(super) users: Option<BTreeMap<String, DeclaredUser>>,
    pub(super) acls: Option<BTreeSet<AclBinding>>,
    pub(super) quotas: Option<BTreeMap<EntityParts, BTreeMap<String, f64>>>,
    pub(super) schemas: Option<DeclaredSchemas>,
    pub(super) links: Option<BTreeMap<String, DeclaredLink>>,
    pub(super) pipelines: Option<BTreeMap<String, PipelineDefinition>>,
    pub(super) aliases: Option<BTreeMap<String, DeclaredAlias>>,
    pub(super) namespaces: Option<BTreeMap<NamespaceName, DeclaredNamespace>>,
    /// The files that `schemas` names.
    pub(super) schema_files: Vec<PathBuf>,
    pub(super) strimzi: StrimziResources,
}

impl Declared {
    /// Whether a plan needs the schema registry.
    pub fn needs_any_registry(&self, prunes: bool) -> bool {
        self.needs_registry(prunes) || self.nested().any(|inner| inner.needs_registry(prunes))
    }

    /// Whether a plan needs an admin listener.
    pub fn needs_admin(&self, prunes: bool) -> bool {
        self.needs_links(prunes)
            || self.needs_pipelines(prunes)
            || self.aliases.as_ref().is_some_and(|aliases| prunes || !aliases.is_empty())
            || self.namespaces.as_ref().is_some_and(|namespaces| prunes || !namespaces.is_empty())
    }

    /// The lists inside its namespaces.
    pub(super) fn nested(&self) -> impl Iterator<Item = &Self> {
        self.namespaces.iter().flat_map(BTreeMap::values).map(|namespace| &namespace.contents)
    }

    pub(super) fn has_topic(&self, name: &str) -> bool {
        self.topics.as_ref().is_some_and(|topics| topics.contains_key(name))
    }

    pub(super) fn has_link(&self, name: &str) -> bool {
        self.links.as_ref().is_some_and(|links| links.contains_key(name))
    }

    pub(super) fn has_lists(&self) -> bool {
        let Self { topics, users, acls, quotas, schemas, links, aliases, namespaces, .. } = self;
        self.pipelines.is_some()
            || !matches!(
                (topics, users, acls, quotas, schemas, links, aliases, namespaces),
                (None, None, None, None, None, None, None, None)
            )
    }

    /// Whether its own schemas need the registry.
    pub(super) fn needs_registry(&self, prunes: bool) -> bool {
        self.schemas.as_ref().is_some_and(|schemas| prunes || !schemas.entries.is_empty())
    }

    /// Whether its links need an admin listener.
    pub(super) fn needs_links(&self, prunes: bool) -> bool {
        self.links.as_ref().is_some_and(|links| prunes || !links.is_empty())
    }

    /// Whether its own pipelines need an admin listener.
    pub(super) fn needs_pipelines(&self, prunes: bool) -> bool {
        self.pipelines.as_ref().is_some_and(|pipelines| prunes || !pipelines.is_empty())
    }

    /// Adds the documents of a file. The files that they name are relative to its `directory`.
    pub(super) fn add_text(&mut self, text: &str, directory: &Path) -> Result<(), String> {
        // A file without a comment or an anchor may have been truncated.
        let mut is_empty =
            !text.lines().any(|line| line.starts_with('#') || line.starts_with("x-"));
        for document in documents(text)? {
            match document {
                ApplyDocument::Own(manifest) => {
                    is_empty &= manifest.is_empty();
                    self.add(manifest, directory)?;
                }
                ApplyDocument::Resource(document) => {
                    is_empty = false;
                    for resource in resources_in(&document) {
                        let manifest = self.strimzi.add(resource);
                        let added = manifest.and_then(|manifest| self.add(manifest, directory));
                        added.map_err(|reason| format!("{}: {reason}", title(resource)))?;
                    }
                }
            }
        }
        if is_empty { Err(NOTHING_DECLARED.to_owned()) } else { Ok(()) }
    }

    pub(super) fn add(&mut self, manifest: Manifest, directory: &Path) -> Result<(), String> {
        let Manifest {
            events,
            topics,
            users,
            acls,
            quotas,
            schemas,
            links,
            pipelines,
            aliases,
            namespaces,
        } = manifest;
        if events.is_some_and(|is_on| self.events.replace(is_on).is_some()) {
            return Err("events is declared twice; keep one key".to_owned());
        }
        add_all("namespaces", namespaces, &mut self.namespaces, |all, entry| {
            entry.add_to(all, directory)
        })?;
        add_all("aliases", aliases, &mut self.aliases, |all, entry| {
            insert_once(all, entry.name.clone(), entry.checked()?, Clone::clone)
        })?;
        let schema_files = schemas.iter().flatten().filter_map(|entry| entry.schema_file.as_ref());
        self.schema_files.extend(schema_files.map(|file| directory.join(file)));
        add_all("schemas", schemas, &mut self.schemas, |all, entry| all.add(entry, directory))?;
        add_all("topics", topics, &mut self.topics, |all, entry| {
            insert_once(all, entry.name.clone(), stored_topic(entry), Clone::clone)
        })?;
        add_all("users", users, &mut self.users, |all, entry| {
            insert_once(all, entry.name.clone(), entry.declared(directory)?, Clone::clone)
        })?;
        add_all("links", links, &mut self.links, |all, entry| {
            insert_once(all, entry.name.clone(), entry.declared(directory)?, Clone::clone)
        })?;
        add_all("pipelines", pipelines, &mut self.pipelines, |all, entry| {
            insert_once(all, entry.name.clone(), entry.declared()?, Clone::clone)
        })?;
        add_all("acls", acls, &mut self.acls, |all, entry| {
            entry.bindings().map(|acls| all.extend(acls))
        })?;
        add_all("quotas", quotas, &mut self.quotas, |all, entry| {
            insert_once(all, entry.entity()?, entry.values()?, entity_text)
        })
    }

    /// Checks the files against each other, and gives each KafkaUser its password. It follows the last file.
    pub(super) fn complete(&mut self) -> Result<(), String> {
        self.check_names()?;
        for (name, namespace) in self.namespaces.iter().flatten() {
            namespace.contents.check_names().map_err(|why| format!("namespace {name}: {why}"))?;
        }
        for (name, user) in self.users.iter_mut().flatten() {
            if let Some(secret) = self.strimzi.secret_of(name) {
                user.secret = Some(secret.to_owned());
                user.password = self.strimzi.password_of(name)?;
            }
        }
        let is_declared = self.has_lists() || self.events.is_some();
        if is_declared { Ok(()) } else { Err(NOTHING_DECLARED.to_owned()) }
    }

    fn check_names(&self) -> Result<(), String> {
        let mut aliases = self.aliases.iter().flat_map(BTreeMap::keys);
        if let Some(name) = aliases.find(|name| self.has_topic(name)) {
            return Err(format!("{name} is declared as a topic and as an alias; keep one entry"));
        }
        check_collisions(self.topics.iter().flat_map(BTreeMap::keys))
    }
}

impl Manifest {
    pub(super) fn is_empty(&self) -> bool {
        matches!(
            self,
            Self {
                events: None,
                topics: None,
                users: None,
                acls: None,
                quotas: None,
                schemas: None,
                links: None,
                pipelines: None,
                aliases: None,
                namespaces: None
            }
        )
    }
}

/// Brokers validate each new topic by itself, and would refuse the second of such a pair only after the first is created.
fn check_collisions<'a>(names: impl Iterator<Item = &'a String>) -> Result<(), String> {
    let mut folded = BTreeMap::new();
    for name in names {
        if let Some(other) = folded.insert(name.replace('.', "_"), name) {
            return Err(format!(
                "topics: {other} and {name} differ only by '.' and '_'; rename one"
            ));
        }
    }
    Ok(())
}

/// Adds the entries of a kind, and names the place of an error.
fn add_all<Entry, All: Default>(
    kind: &str,
    entries: Option<Vec<Entry>>,
    all: &mut Option<All>,
    add: impl Fn(&mut All, Entry) -> Result<(), String>,
) -> Result<(), String> {
    let Some(entries) = entries else { return Ok(()) };
    let all = all.get_or_insert_default();
    let mut entries = entries.into_iter().enumerate();
    entries
        .try_for_each(|(at, entry)| add(all, entry).map_err(|why| format!("{kind}[{at}]: {why}")))
}

fn insert_once<K: Ord, V>(
    all: &mut BTreeMap<K, V>,
    key: K,
    value: V,
    show: impl Fn(&K) -> String,
) -> Result<(), String> {
    let name = show(&key);
    match all.insert(key, value) {
        None => Ok(()),
        Some(_) => Err(format!("{name} is declared twice; keep one entry")),
    }
}

/// The topic with its configs as brokers store them. The broker judges those that this release does not accept.
fn stored_topic(mut topic: DeclaredTopic) -> DeclaredTopic {
    for (name, value) in &mut topic.configs {
        *value = without_unit(name, value);
        let stored = topic_configs::check([(name.as_str(), Some(value.as_str()))]).ok();
        if let Some(stored) = stored.and_then(|stored| stored.into_values().next()) {
            *value = stored;
        }
    }
    topic
}

/// The value of this name among all.
fn one_of<T: std::fmt::Display>(
    key: &str,
    name: &str,
    all: &[T],
    of_name: fn(&str) -> Option<T>,
) -> Result<T, String> {
    of_name(name).ok_or_else(|| {
        let all: Vec<String> = all.iter().map(T::to_string).collect();
        format!("{key} has {name:?}; expected one of {}", all.join(", "))
    })
}

impl UserEntry {
    fn declared(&self, directory: &Path) -> Result<DeclaredUser, String> {
        if self.name.is_empty() || self.name.starts_with("User:") {
            return Err("name must be a user's name, without User:".to_owned());
        }
        if self.iterations.is_some_and(|count| !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&count))
        {
            return Err(format!("iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}"));
        }
        let mechanism = |name: &String| {
            one_of("mechanisms", name, ScramMechanism::ALL, ScramMechanism::of_name)
        };
        let mechanisms = self.mechanisms.iter().map(mechanism).collect::<Result<_, _>>()?;
        let path =
            self.password_file.as_ref().map(|file| Path::new(".").join(directory).join(file));
        let password = path.map(|path| read_secret_file(&path)).transpose();
        let password = password.map_err(|failure| failure.to_string())?;
        Ok(DeclaredUser { password, secret: None, mechanisms, iterations: self.iterations })
    }
}

impl AclEntry {
    fn bindings(&self) -> Result<Vec<AclBinding>, String> {
        let kind =
            one_of("resourceType", &self.resource_type, ResourceType::ALL, ResourceType::of_name)?;
        let name = match (&self.resource_name, kind) {
            (Some(name), _) => name.as_str().into(),
            (None, ResourceType::Cluster) => AclResource::CLUSTER_NAME.into(),
            (None, _) => return Err("resourceName is missing; '*' stands for all".to_owned()),
        };
        let pattern = self.pattern_type.as_deref().unwrap_or("literal");
        let pattern = one_of("patternType", pattern, PatternType::ALL, PatternType::of_name)?;
        let permission = self.permission.as_deref().unwrap_or("allow");
        let permission =
            one_of("permission", permission, AclPermission::ALL, AclPermission::of_name)?;
        let principal = principal(&self.principal).map_err(|failure| failure.to_string())?;
        if self.operations.is_empty() {
            return Err("operations is empty; list some, such as read or all".to_owned());
        }
        let binding = |operation: &String| {
            Ok(AclBinding {
                resource: AclResource { kind, pattern, name: Clone::clone(&name) },
                principal: principal.clone(),
                host: self.host.as_deref().unwrap_or(AclBinding::WILDCARD).into(),
                operation: one_of(
                    "operations",
                    operation,
                    AclOperation::ALL,
                    AclOperation::of_name,
                )?,
                permission,
            })
        };
        self.operations.iter().map(binding).collect()
    }
}

impl QuotaEntry {
    fn entity(&self) -> Result<EntityParts, String> {
        let named = [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)];
        let name =
            named.iter().filter_map(|(kind, name)| Some(format!("{kind}={}", name.as_ref()?)));
        let default = self.default.iter().map(|kind| kind.replace("clientId", "client-id"));
        let parts = entity_parts(&Vec::from_iter(name), &Vec::from_iter(default));
        parts.ok().filter(|parts| !parts.is_empty()).ok_or_else(|| {
            "name each of user, clientId and ip at most once, as a key or in the list default"
                .into()
        })
    }

    fn values(&self) -> Result<BTreeMap<String, f64>, String> {
        let values = self.limits.iter().map(|(name, value)| assignment(&format!("{name}={value}")));
        values.collect::<Result<_, _>>().map_err(|failure| failure.to_string())
    }
}
