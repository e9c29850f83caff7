//! The subjects of a registry, and the versions of a subject.

use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::{RegistryClient, RemoteVisibility, VersionChoice};
use ottla_model::printable;
use serde::Serialize;

use super::concurrently;

/// A subject with its highest version.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SubjectRow {
    /// Its name, with its context.
    pub subject: String,
    /// The type of the highest version.
    pub schema_type: String,
    /// The numbers of its versions.
    pub versions: Vec<i32>,
    /// The id of the highest version.
    pub id: i32,
    /// Its own level. `None`: it has that of its context.
    pub compatibility: Option<String>,
    /// Whether all of its versions are soft-deleted.
    pub deleted: bool,
}

/// One version of a subject.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SubjectVersionRow {
    /// Its subject.
    pub subject: String,
    /// Its number.
    pub version: i32,
    /// The schema's id.
    pub id: i32,
    /// The schema's GUID, if the registry has them.
    pub guid: Option<String>,
    /// The schema's type.
    pub schema_type: String,
    /// Whether it is soft-deleted.
    pub deleted: bool,
}

/// The subjects whose names begin with `prefix`.
pub async fn list_subjects(
    registry: &RegistryClient,
    prefix: &str,
    visibility: RemoteVisibility,
) -> Result<Vec<SubjectRow>, Failure> {
    let live = registry.subjects(RemoteVisibility::Live).await?;
    let shown = match visibility {
        RemoteVisibility::Live => live.clone(),
        RemoteVisibility::WithDeleted => registry.subjects(visibility).await?,
    };
    let wanted = shown.iter().filter(|subject| subject.starts_with(prefix));
    let rows =
        wanted.map(|subject| subject_row(registry, subject, visibility, !live.contains(subject)));
    Ok(concurrently(rows).await?.into_iter().flatten().collect())
}

/// `None`: the subject was deleted meanwhile.
async fn subject_row(
    registry: &RegistryClient,
    subject: &str,
    visibility: RemoteVisibility,
    deleted: bool,
) -> Result<Option<SubjectRow>, Failure> {
    let versions = registry.versions(subject, visibility).await?;
    let Some(highest) = versions.last().copied() else { return Ok(None) };
    let highest = registry
        .version(subject, VersionChoice::Number(highest), RemoteVisibility::WithDeleted)
        .await?;
    let config = registry.config(subject).await?;
    Ok(Some(SubjectRow {
        subject: subject.to_owned(),
        schema_type: highest.content.schema_type,
        versions: versions.into_iter().collect(),
        id: highest.id,
        compatibility: config
            .get("compatibility")
            .and_then(|level| level.as_str())
            .map(str::to_owned),
        deleted,
    }))
}

/// The versions of a subject.
///
/// # Errors
/// Of the kind `NotFound` if it has none.
pub async fn list_versions(
    registry: &RegistryClient,
    subject: &str,
    visibility: RemoteVisibility,
) -> Result<Vec<SubjectVersionRow>, Failure> {
    let live = &registry.versions(subject, RemoteVisibility::Live).await?;
    let shown = registry.versions(subject, visibility).await?;
    if shown.is_empty() {
        let reason = format!("subject {subject} does not exist; see `ottla schema list --deleted`");
        return Err(Failure::new(printable(&reason)).with_kind(FailureKind::NotFound));
    }
    let rows = shown.into_iter().map(|number| async move {
        let found = registry
            .version(subject, VersionChoice::Number(number), RemoteVisibility::WithDeleted)
            .await?;
        Ok(SubjectVersionRow {
            subject: found.subject,
            version: number,
            id: found.id,
            guid: found.guid,
            schema_type: found.content.schema_type,
            deleted: !live.contains(&number),
        })
    });
    concurrently(rows).await
}
