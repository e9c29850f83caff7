//! Namespaces in a manifest: their limits, and the lists inside them.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_client::admin::NodeClient;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::namespaces::NamespaceRow;
use ottla_client::registry::RegistryClient;
use ottla_control_api::namespace_limits;
use ottla_model::NamespaceName;
use serde::{Deserialize, Serialize};

use super::aliases::DeclaredAlias;
use super::lists::ReadList;
use super::manifest::{AclEntry, Declared, DeclaredTopic, Manifest, QuotaEntry, UserEntry};
use super::plan::PlanLine;
use super::resource::{ResourcePhase, Resources};
use super::schemas::SchemaEntry;
use super::{export, export_schemas};

/// A namespace. As in a document, a kind without a list is not managed. Several entries of one name add up.
#[derive(Deserialize, Serialize)]
pub struct NamespaceManifest {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    limits: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topics: Option<Vec<DeclaredTopic>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    aliases: Option<Vec<DeclaredAlias>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    users: Option<Vec<UserEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acls: Option<Vec<AclEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quotas: Option<Vec<QuotaEntry>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schemas: Option<Vec<SchemaEntry>>,
    #[serde(flatten, skip_deserializing)]
    exported_lists: serde_yaml_ng::Mapping,
    #[serde(skip)]
    pub(super) read_lists: Vec<ReadList>,
}

/// All entries of one namespace.
#[derive(Default)]
pub struct DeclaredNamespace {
    /// As they are stored.
    pub limits: Option<BTreeMap<String, String>>,
    pub contents: Declared,
}

/// One change of a namespace itself.
#[derive(Debug, PartialEq, Eq)]
pub enum NamespacePlanStep {
    Create {
        name: NamespaceName,
        limits: BTreeMap<String, String>,
    },
    SetLimits {
        name: NamespaceName,
        before: BTreeMap<String, String>,
        changes: BTreeMap<String, Option<String>>,
    },
    Delete {
        namespace: NamespaceRow,
        contents: String,
    },
}

impl NamespaceManifest {
    /// Adds it to the declared namespaces. The files that it names are relative to `directory`.
    pub fn add_to(
        self,
        all: &mut BTreeMap<NamespaceName, DeclaredNamespace>,
        resources: &Resources,
        directory: &Path,
    ) -> Result<(), String> {
        let Self {
            name, limits, topics, aliases, users, acls, quotas, schemas, read_lists, ..
        } = self;
        let name = NamespaceName::new(&name).map_err(|error| error.to_string())?;
        let contents = Manifest {
            topics,
            aliases,
            users,
            acls,
            quotas,
            schemas,
            read_lists,
            ..Manifest::default()
        };
        if name.is_default() && !contents.is_empty() {
            return Err("default has only limits here; its lists stand at the top".to_owned());
        }
        let declared = all.entry(name).or_insert_with(|| DeclaredNamespace {
            limits: None,
            contents: Declared::new(resources.clone()),
        });
        if let Some(limits) = limits
            && declared.limits.replace(namespace_limits::check(&limits)?).is_some()
        {
            return Err("the limits of this namespace are declared twice; keep one entry".into());
        }
        declared.contents.add(contents, directory)
    }

    fn new(row: NamespaceRow, contents: Manifest) -> Self {
        let Manifest { topics, aliases, users, acls, quotas, schemas, exported_lists, .. } =
            contents;
        let limits = Some(row.limits);
        Self {
            name: row.name,
            limits,
            topics,
            aliases,
            users,
            acls,
            quotas,
            schemas,
            exported_lists,
            read_lists: Vec::new(),
        }
    }
}

impl DeclaredNamespace {
    /// The change that gives the namespace its limits. Only `prunes` removes one.
    pub fn step(
        &self,
        name: &NamespaceName,
        present: Option<&NamespaceRow>,
        prunes: bool,
    ) -> Result<Option<NamespacePlanStep>, String> {
        let name = name.clone();
        let Some(present) = present else {
            let limits = self.limits.clone().unwrap_or_default();
            return Ok(Some(NamespacePlanStep::Create { name, limits }));
        };
        if present.is_deleting {
            return Err(format!("namespace {name} is being deleted; retry when it is gone"));
        }
        let Some(wanted) = &self.limits else { return Ok(None) };
        let before = present.limits.clone();
        let mut after = if prunes { BTreeMap::new() } else { before.clone() };
        after.extend(wanted.clone());
        namespace_limits::check(&after).map_err(|reason| format!("namespace {name}: {reason}"))?;
        let changed = before.keys().chain(after.keys());
        let changed = changed.filter(|limit| before.get(*limit) != after.get(*limit));
        let changes: BTreeMap<_, _> =
            changed.map(|limit| (limit.clone(), after.get(limit).cloned())).collect();
        Ok((!changes.is_empty()).then_some(NamespacePlanStep::SetLimits { name, before, changes }))
    }
}

impl NamespacePlanStep {
    /// Its lines in a plan.
    pub fn lines(&self) -> Vec<PlanLine> {
        let line =
            |action, kind, name: &str, detail| PlanLine { action, kind, name: name.into(), detail };
        match self {
            Self::Create { name, limits } => {
                let limits = limits.iter().map(|(limit, value)| format!("{limit}={value}"));
                let detail = limits.collect::<Vec<_>>().join(", ");
                vec![line("create", "namespace", name.as_str(), detail)]
            }
            Self::SetLimits { name, before, changes } => {
                let shown = |value: Option<&String>| value.cloned().unwrap_or("(none)".into());
                let lines = changes.iter().map(|(limit, after)| {
                    let action = if after.is_some() { "update" } else { "delete" };
                    let old = shown(before.get(limit));
                    let detail = format!("{limit}: {old} -> {}", shown(after.as_ref()));
                    line(action, "limit", name.as_str(), detail)
                });
                lines.collect()
            }
            Self::Delete { namespace, contents } => {
                vec![line("delete", "namespace", &namespace.name, format!("with {contents}"))]
            }
        }
    }

    /// Makes the change.
    pub async fn run(&self, admin: &NodeClient) -> Result<(), Failure> {
        match self {
            Self::Create { name, limits } => admin.create_namespace(name, limits).await.map(drop),
            Self::SetLimits { name, changes, .. } => {
                admin.alter_namespace(name, changes).await.map(drop)
            }
            Self::Delete { namespace, .. } => admin.delete_namespace(namespace).await,
        }
    }
}

/// Adds the aliases of the client's namespace to a manifest. Without any, it adds no list.
pub async fn export_aliases(admin: &NodeClient, manifest: &mut Manifest) -> Result<(), Failure> {
    let rows = admin.aliases().await?;
    if let Some(topics) = &mut manifest.topics {
        // A shared topic is listed under its alias.
        topics.retain(|topic| rows.iter().all(|row| row.name != topic.name));
    }
    let aliases: Vec<_> = rows.into_iter().filter_map(DeclaredAlias::of_row).collect();
    manifest.aliases = Some(aliases).filter(|aliases| !aliases.is_empty());
    Ok(())
}

/// Adds these namespaces with their contents to an operator's manifest. `default` alone adds no list, unless it has limits.
pub async fn export_namespaces(
    client: &ClusterClient,
    admin: &NodeClient,
    registry: Option<&RegistryClient>,
    resources: &Resources,
    rows: Vec<NamespaceRow>,
    manifest: &mut Manifest,
) -> Result<(), Failure> {
    if !is_operators(&rows) {
        return Ok(());
    }
    let mut entries = Vec::new();
    for row in rows.into_iter().filter(|row| !row.is_deleting) {
        let name = NamespaceName::new(&row.name).map_err(Failure::new)?;
        if name.is_default() {
            let has_limits = !row.limits.is_empty();
            entries.extend(has_limits.then(|| NamespaceManifest::new(row, Manifest::default())));
            continue;
        }
        let mut contents = export(&mut client.within(&name).await?, None).await?;
        export_aliases(&admin.within(&name), &mut contents).await?;
        for resource in
            resources.iter().filter(|resource| resource.phase() == ResourcePhase::AroundTopics)
        {
            if resource.may_have_entries(&contents) {
                resource.export(admin.within(&name), &mut contents).await?;
            }
        }
        if let Some(registry) = registry {
            export_schemas(&registry.within(&name), &mut contents).await?;
        }
        entries.push(NamespaceManifest::new(row, contents));
    }
    manifest.namespaces = Some(entries).filter(|entries| !entries.is_empty());
    Ok(())
}

/// Whether a list of namespaces is that of an operator. A namespace's user gets only its own.
pub(super) fn is_operators(rows: &[NamespaceRow]) -> bool {
    rows.iter().any(|row| row.name == NamespaceName::default_namespace().as_str())
}
