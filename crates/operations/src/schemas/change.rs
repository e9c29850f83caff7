//! The registration and the deletion of schemas.

use std::collections::BTreeSet;

use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::{RegistryClient, RemoteSchema, RemoteVisibility, VersionChoice};
use ottla_model::printable;
use serde::Serialize;

/// The version that has a registered schema.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaRegistration {
    /// Its subject.
    pub subject: String,
    /// Its number.
    pub version: i32,
    /// The schema's id.
    pub id: i32,
    /// The schema's GUID, if the registry has them.
    pub guid: Option<String>,
    /// Whether the subject lacked the schema before.
    #[serde(skip)]
    pub is_new: bool,
}

/// Registers a schema, unless a live version of the subject has it.
///
/// # Errors
/// For a schema that is invalid or incompatible.
pub async fn register_schema(
    registry: &RegistryClient,
    subject: &str,
    schema: &RemoteSchema,
    normalize: bool,
) -> Result<SchemaRegistration, Failure> {
    let before = registry.versions(subject, RemoteVisibility::Live).await?;
    let id = registry.register(subject, schema, normalize).await?;
    // The answers of older registries lack the version. It is nearly always the highest.
    for number in registry.versions(subject, RemoteVisibility::Live).await?.into_iter().rev() {
        let found = registry
            .version(subject, VersionChoice::Number(number), RemoteVisibility::WithDeleted)
            .await?;
        if found.id == id {
            let is_new = !before.contains(&number);
            return Ok(SchemaRegistration {
                subject: found.subject,
                version: number,
                id,
                guid: found.guid,
                is_new,
            });
        }
    }
    let reason = format!("the schema got the id {id}, and is no longer a version of {subject}");
    Err(Failure::new(printable(&reason)))
}

/// The versions that a deletion removes. The caller confirms them before it runs.
#[derive(Debug, Serialize)]
pub struct SubjectDeletion {
    /// Their subject.
    pub subject: String,
    /// Their numbers.
    pub versions: BTreeSet<i32>,
    /// Whether their schemas stop being readable by id.
    pub permanent: bool,
    /// `None`: the whole subject.
    #[serde(skip)]
    only: Option<i32>,
}

impl SubjectDeletion {
    /// Finds one version of a subject, or all.
    ///
    /// # Errors
    /// Of the kind `NotFound` if there is nothing to delete.
    pub async fn plan(
        registry: &RegistryClient,
        subject: &str,
        choice: Option<VersionChoice>,
        permanent: bool,
    ) -> Result<Self, Failure> {
        // The registry would answer for the other subject, and might delete that one.
        let config = registry.config(subject).await?;
        if let Some(other) = config.get("alias").and_then(|alias| alias.as_str()) {
            let reason = printable(&format!("subject {subject} is an alias of {other}"));
            let advice = "name that subject, or first remove the alias by DELETE /config/SUBJECT";
            return Err(Failure::new(reason).with_advice(advice));
        }
        let visibility =
            if permanent { RemoteVisibility::WithDeleted } else { RemoteVisibility::Live };
        let mut versions = registry.versions(subject, visibility).await?;
        match choice {
            None => {}
            Some(VersionChoice::Number(wanted)) => versions.retain(|number| *number == wanted),
            Some(VersionChoice::Latest) => {
                versions = registry
                    .versions(subject, RemoteVisibility::Live)
                    .await?
                    .pop_last()
                    .into_iter()
                    .collect();
            }
        }
        if versions.is_empty() {
            let version = choice.map(|choice| format!("version {choice} of ")).unwrap_or_default();
            let reason = printable(&format!("{version}subject {subject} does not exist"));
            return Err(Failure::new(reason).with_kind(FailureKind::NotFound));
        }
        let only = choice.and(versions.first().copied());
        Ok(Self { subject: subject.to_owned(), versions, permanent, only })
    }

    /// Deletes the versions.
    ///
    /// # Errors
    /// When the subject has changed since the plan, or another schema refers to a version.
    pub async fn run(&self, registry: &RegistryClient) -> Result<(), Failure> {
        let live = registry.versions(&self.subject, RemoteVisibility::Live).await?;
        if self.only.is_none() && !live.is_subset(&self.versions) {
            let reason = format!("subject {} has a new version; nothing was deleted", self.subject);
            return Err(Failure::new(printable(&reason)));
        }
        let was_live = registry.delete(&self.subject, self.only, false).await?;
        if !self.permanent {
            return Ok(());
        }
        match registry.delete(&self.subject, self.only, true).await {
            Err(refused) if was_live => Err(refused
                .failure
                .with_advice("the versions are soft-deleted")
                .with_kind(FailureKind::Partial)),
            deleted => Ok(deleted.map(drop)?),
        }
    }
}
