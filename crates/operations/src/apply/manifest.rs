//! The file of `ottla apply` and `ottla export`, and the state that it declares.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ottla_client::failure::Failure;
use ottla_client::quotas::{EntityParts, entity_text};
use ottla_model::{AclBinding, NamespaceName};
use serde::{Deserialize, Serialize};
use serde_yaml_ng::Mapping;

use super::aliases::DeclaredAlias;
use super::document::{ApplyDocument, documents};
use super::entries::stored_topic;
pub use super::entries::{AclEntry, DeclaredTopic, DeclaredUser, QuotaEntry, UserEntry};
use super::events::switch;
use super::lists::{DeclaredList, ReadList};
use super::namespaces::{DeclaredNamespace, NamespaceManifest};
use super::resource::{Resource, ResourceEntry, Resources};
use super::schemas::{DeclaredSchemas, SchemaEntry};
use super::strimzi::{StrimziResources, resources_in, title};

/// One document. A kind without a list is not managed by it. `lists` refuses unknown keys.
#[derive(Default, Deserialize, Serialize)]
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
    /// The lists of features, in an export.
    #[serde(flatten, skip_deserializing)]
    pub(super) exported_lists: Mapping,
    /// The same in a document that was read.
    #[serde(skip)]
    pub(super) read_lists: Vec<ReadList>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) aliases: Option<Vec<DeclaredAlias>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) namespaces: Option<Vec<NamespaceManifest>>,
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
    /// The kinds that features add, and their lists by key.
    pub(super) resources: Resources,
    pub(super) lists: BTreeMap<&'static str, DeclaredList>,
    pub(super) aliases: Option<BTreeMap<String, DeclaredAlias>>,
    pub(super) namespaces: Option<BTreeMap<NamespaceName, DeclaredNamespace>>,
    /// The files that `schemas` names.
    pub(super) schema_files: Vec<PathBuf>,
    pub(super) strimzi: StrimziResources,
}

/// A list of the core that a feature's entries can add to.
#[derive(Clone, Copy, Debug)]
pub enum PrunedKind {
    /// `acls`
    Acls,
    /// `quotas`
    Quotas,
    /// `schemas`
    Schemas,
}

impl Declared {
    /// No content yet. The files may have the lists of these features.
    pub fn new(resources: Resources) -> Self {
        Self { resources, ..Self::default() }
    }

    /// The checked entries of a feature, by name. `None`: no file has that list.
    pub fn list<E: ResourceEntry>(&self) -> Option<&BTreeMap<String, E::Declared>> {
        let entries = self.lists.get(E::KEY)?.entries.as_ref()?;
        Some(entries.downcast_ref().expect("a key has one kind of entries"))
    }

    /// Whether a plan needs the schema registry.
    pub fn needs_any_registry(&self, prunes: bool) -> bool {
        self.needs_registry(prunes) || self.nested().any(|inner| inner.needs_registry(prunes))
    }

    /// Whether a plan needs an admin listener.
    pub fn needs_admin(&self, prunes: bool) -> bool {
        self.planned_resources(prunes).next().is_some()
            || self.aliases.as_ref().is_some_and(|aliases| prunes || !aliases.is_empty())
            || self.namespaces.as_ref().is_some_and(|namespaces| prunes || !namespaces.is_empty())
    }

    /// The lists inside its namespaces.
    pub(super) fn nested(&self) -> impl Iterator<Item = &Self> {
        self.namespaces.iter().flat_map(BTreeMap::values).map(|namespace| &namespace.contents)
    }

    /// Whether `topics` has an entry of this name.
    pub fn has_topic(&self, name: &str) -> bool {
        self.topics.as_ref().is_some_and(|topics| topics.contains_key(name))
    }

    /// Whether the files create a topic, as an entry of `topics` or with the entry of a feature.
    pub fn creates_topic(&self, topic: &str) -> bool {
        self.has_topic(topic)
            || self.resources.iter().any(|resource| resource.creates_topic(self, topic))
    }

    /// Whether `aliases` has an entry of this name.
    pub fn has_alias(&self, name: &str) -> bool {
        self.aliases.as_ref().is_some_and(|aliases| aliases.contains_key(name))
    }

    /// The topic of this namespace that a name leads to, by the declared aliases.
    pub fn behind_alias<'a>(&'a self, name: &'a str) -> &'a str {
        let alias = self.aliases.as_ref().and_then(|aliases| aliases.get(name));
        alias.filter(|alias| alias.from.is_none()).map_or(name, |alias| &alias.topic)
    }

    /// Whether the files have a list of this kind, even an empty one. `--prune` deletes only such kinds.
    pub fn manages(&self, kind: PrunedKind) -> bool {
        match kind {
            PrunedKind::Acls => self.acls.is_some(),
            PrunedKind::Quotas => self.quotas.is_some(),
            PrunedKind::Schemas => self.schemas.is_some(),
        }
    }

    pub(super) fn has_mirror_writer(&self, name: &str) -> bool {
        self.resources.iter().any(|resource| resource.declares_mirror_writer(self, name))
    }

    pub(super) fn has_lists(&self) -> bool {
        let Self { topics, users, acls, quotas, schemas, aliases, namespaces, .. } = self;
        !self.lists.is_empty()
            || !matches!(
                (topics, users, acls, quotas, schemas, aliases, namespaces),
                (None, None, None, None, None, None, None)
            )
    }

    /// Whether its own schemas need the registry.
    pub(super) fn needs_registry(&self, prunes: bool) -> bool {
        self.schemas.as_ref().is_some_and(|schemas| prunes || !schemas.entries.is_empty())
    }

    /// The kinds of features whose own lists need an admin listener, because a plan may have changes for them.
    pub(super) fn planned_resources(
        &self,
        prunes: bool,
    ) -> impl Iterator<Item = &'static dyn Resource> {
        self.resources.iter().copied().filter(move |resource| {
            self.lists.get(resource.key()).is_some_and(|list| prunes || list.count > 0)
        })
    }

    fn nothing_declared(&self) -> String {
        let keys: String =
            self.resources.iter().map(|resource| format!("{}, ", resource.key())).collect();
        format!(
            "expected a list of topics, users, acls, quotas, schemas, {keys}aliases or namespaces, or a KafkaTopic or KafkaUser; see `ottla export`"
        )
    }

    /// Adds the documents of a file. The files that they name are relative to its `directory`.
    pub fn add_text(&mut self, text: &str, directory: &Path) -> Result<(), String> {
        // A file without a comment or an anchor may have been truncated.
        let mut is_empty =
            !text.lines().any(|line| line.starts_with('#') || line.starts_with("x-"));
        for document in documents(text, &self.resources)? {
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
        if is_empty { Err(self.nothing_declared()) } else { Ok(()) }
    }

    pub(super) fn add(&mut self, manifest: Manifest, directory: &Path) -> Result<(), String> {
        let Manifest {
            events,
            topics,
            users,
            acls,
            quotas,
            schemas,
            read_lists,
            exported_lists: _,
            aliases,
            namespaces,
        } = manifest;
        if events.is_some_and(|is_on| self.events.replace(is_on).is_some()) {
            return Err("events is declared twice; keep one key".to_owned());
        }
        add_all("namespaces", namespaces, &mut self.namespaces, |all, entry| {
            entry.add_to(all, &self.resources, directory)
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
        for ReadList { key, entries, .. } in read_lists {
            entries.add_to(self.lists.entry(key).or_default(), directory)?;
        }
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
        if is_declared { Ok(()) } else { Err(self.nothing_declared()) }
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
    /// The names of its topics.
    pub fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topics.iter().flatten().map(|topic| topic.name.as_str())
    }

    /// Removes the other topics, which the entry of a feature creates.
    pub fn retain_topics(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.topics.iter_mut().for_each(|topics| topics.retain(|topic| is_kept(&topic.name)));
    }

    /// Adds the list of a feature, unless it is empty.
    pub fn set_list<E: ResourceEntry + Serialize>(&mut self, entries: &[E]) -> Result<(), Failure> {
        if !entries.is_empty() {
            let list = serde_yaml_ng::to_value(entries).map_err(Failure::new)?;
            self.exported_lists.insert(E::KEY.into(), list);
        }
        Ok(())
    }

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
                aliases: None,
                namespaces: None,
                ..
            }
        ) && self.read_lists.is_empty()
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

pub(super) fn insert_once<K: Ord, V>(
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
