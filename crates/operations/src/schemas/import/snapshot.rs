//! The content of a registry, read over its API.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::failure::Failure;
use ottla_client::registry::{
    RegistryClient, RegistryFailure, RemoteConfig, RemoteVersion, RemoteVisibility, VersionChoice,
    context_prefix,
};

use crate::progress::{self, StepUnit};
use crate::schemas::concurrently;

/// The context whose settings are the defaults of all others. Registries do not list it.
const GLOBAL_CONTEXT: &str = ":.__GLOBAL:";

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaVersionKey {
    pub subject: String,
    pub version: i32,
}

pub struct SnapshotVersion {
    pub version: RemoteVersion,
    pub is_deleted: bool,
}

impl SnapshotVersion {
    /// The versions that its schema refers to.
    pub fn dependencies(&self) -> impl Iterator<Item = SchemaVersionKey> {
        self.version.content.references.iter().map(|reference| SchemaVersionKey {
            subject: reference.subject_from(&self.version.subject),
            version: reference.version,
        })
    }
}

/// The own settings of a subject, a context or the registry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ScopeSettings {
    pub config: RemoteConfig,
    pub mode: Option<String>,
}

#[derive(Default)]
pub struct RegistrySnapshot {
    pub subjects: BTreeSet<String>,
    pub versions: BTreeMap<SchemaVersionKey, SnapshotVersion>,
    /// By subject, by the prefix of a context, and by the empty name of the registry itself.
    pub settings: BTreeMap<String, ScopeSettings>,
}

impl RegistrySnapshot {
    /// Reads all that the caller may see.
    pub async fn of_source(source: &RegistryClient) -> Result<Self, Failure> {
        progress::begin("listing the subjects of the source");
        let subjects = source.subjects(RemoteVisibility::WithDeleted).await?;
        let mut scopes = subjects.clone();
        scopes.extend(source.context_prefixes().await?);
        scopes.extend([String::new(), GLOBAL_CONTEXT.to_owned()]);
        let mut snapshot = Self::read(source, subjects, &scopes, "reading the source").await?;
        // Some registries answer with the global mode for a subject without one of its own.
        let global_mode = snapshot.settings.get("").and_then(|settings| settings.mode.clone());
        for (scope, settings) in &mut snapshot.settings {
            if !scope.is_empty() && context_prefix(scope).is_empty() && settings.mode == global_mode
            {
                settings.mode = None;
            }
        }
        Ok(snapshot)
    }

    /// Reads the subjects and the scopes of this snapshot from another registry.
    pub async fn counterpart(
        &self,
        registry: &RegistryClient,
        step: &str,
    ) -> Result<Self, Failure> {
        let mut subjects = registry.subjects(RemoteVisibility::WithDeleted).await?;
        subjects.retain(|subject| self.subjects.contains(subject));
        Self::read(registry, subjects, &self.settings.keys().cloned().collect(), step).await
    }

    async fn read(
        registry: &RegistryClient,
        subjects: BTreeSet<String>,
        scopes: &BTreeSet<String>,
        step: &str,
    ) -> Result<Self, Failure> {
        progress::begin_counted(step, StepUnit::Subjects, subjects.len() as u64);
        let settings =
            concurrently(scopes.iter().map(|scope| read_settings(registry, scope))).await?;
        let settings: BTreeMap<String, ScopeSettings> =
            scopes.iter().cloned().zip(settings).collect();
        let reads = subjects.iter().map(|subject| async {
            match settings[subject].config.contains_key("alias") {
                true => read_own_versions(registry, subject).await,
                false => read_versions(registry, subject).await,
            }
        });
        let versions = concurrently(reads).await?;
        let key_of = |read: &SnapshotVersion| SchemaVersionKey {
            subject: read.version.subject.clone(),
            version: read.version.version,
        };
        let versions = versions.into_iter().flatten().map(|read| (key_of(&read), read)).collect();
        Ok(Self { subjects, versions, settings })
    }

    /// Adds the versions of the target that the source has replaced, as soft-deleted ones. A registry removes a
    /// soft-deleted version when its schema is registered again.
    pub fn add_replaced_versions(&mut self, target: &Self) {
        for (key, found) in &target.versions {
            let mut later =
                self.versions.range(key..).take_while(|(other, _)| other.subject == key.subject);
            if !self.versions.contains_key(key)
                && later.any(|(_, own)| own.version.id == found.version.id)
            {
                self.versions.insert(
                    key.clone(),
                    SnapshotVersion { version: found.version.clone(), is_deleted: true },
                );
            }
        }
    }
}

/// The versions that an alias hides. Records may still have their ids.
async fn read_own_versions(
    registry: &RegistryClient,
    subject: &str,
) -> Result<Vec<SnapshotVersion>, Failure> {
    let all = registry.own_versions(subject, RemoteVisibility::WithDeleted).await?;
    let live = registry.own_versions(subject, RemoteVisibility::Live).await?;
    let live: BTreeSet<i32> = live.iter().map(|version| version.version).collect();
    progress::advance(1);
    let with_state = |version: RemoteVersion| SnapshotVersion {
        is_deleted: !live.contains(&version.version),
        version,
    };
    Ok(all.into_iter().map(with_state).collect())
}

async fn read_versions(
    registry: &RegistryClient,
    subject: &str,
) -> Result<Vec<SnapshotVersion>, Failure> {
    // In this order, a version that is registered meanwhile does not look deleted.
    let all = registry.versions(subject, RemoteVisibility::WithDeleted).await?;
    let live = registry.versions(subject, RemoteVisibility::Live).await?;
    let mut versions = Vec::new();
    for number in all {
        match registry
            .version(subject, VersionChoice::Number(number), RemoteVisibility::WithDeleted)
            .await
        {
            // A registry may answer with the subject of this name in another context.
            Ok(version) if version.subject == subject => {
                versions.push(SnapshotVersion { version, is_deleted: !live.contains(&number) });
            }
            Err(refused) if !refused.failure.is_not_found() => return Err(refused.into()),
            _ => {}
        }
    }
    progress::advance(1);
    Ok(versions)
}

async fn read_settings(registry: &RegistryClient, scope: &str) -> Result<ScopeSettings, Failure> {
    let read = async {
        Ok::<_, RegistryFailure>(ScopeSettings {
            config: registry.config(scope).await?,
            mode: registry.mode(scope).await?,
        })
    };
    match read.await {
        // Older registries refuse the name of this context, and hosted ones the right to it.
        Err(refused) if scope == GLOBAL_CONTEXT && refused.status.is_some() => {
            Ok(ScopeSettings::default())
        }
        read => Ok(read?),
    }
}
