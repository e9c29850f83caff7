//! The operations of a registry's API. A subject may have a context, as in `:.test:orders-value`.

use std::collections::BTreeSet;

use bytes::Bytes;
use hyper::Method;
use ottla_env::compiled_once;
use ottla_schemas::SchemaKey;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::documents::{RemoteSchema, RemoteVerdict, RemoteVersion, VersionChoice};
use super::{RegistryClient, RegistryFailure};
use crate::failure::Failure;
use crate::http::percent_encoded;

/// The settings of a subject, a context or a registry, by the keys that a change has.
pub type RemoteConfig = Map<String, Value>;

type RegistryOutcome<T> = Result<T, RegistryFailure>;

/// Whether a read sees soft-deleted subjects and versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteVisibility {
    /// It does not.
    Live,
    /// It does.
    WithDeleted,
}

impl RemoteVisibility {
    fn query(self) -> &'static str {
        if self == Self::Live { "deleted=false" } else { "deleted=true" }
    }
}

#[derive(Serialize, Deserialize)]
struct RemoteId {
    id: i32,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RemoteMaxId {
    max_id: Option<i32>,
}

#[derive(Deserialize)]
struct RemoteMode {
    mode: String,
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", percent_encoded(subject))
}

/// The path of `config` or `mode`. An empty scope is the registry itself.
fn scope_path(setting: &str, scope: &str) -> String {
    let slash = if scope.is_empty() { "" } else { "/" };
    format!("/{setting}{slash}{}", percent_encoded(scope))
}

/// `None` in place of the registry's 404.
fn found<T>(outcome: RegistryOutcome<T>) -> RegistryOutcome<Option<T>> {
    match outcome {
        Err(refused) if refused.failure.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}

/// The same for a part of the API that older registries lack.
fn if_supported<T>(outcome: RegistryOutcome<T>) -> RegistryOutcome<Option<T>> {
    match outcome {
        Err(refused) if matches!(refused.status, Some(404 | 405)) => Ok(None),
        other => other.map(Some),
    }
}

impl RegistryClient {
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> RegistryOutcome<T> {
        Box::pin(self.call(Method::GET, path, Bytes::new())).await
    }

    async fn write<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> RegistryOutcome<T> {
        let body = serde_json::to_vec(body).map_err(Failure::new)?;
        Box::pin(self.call(method, path, body.into())).await
    }

    /// Returns whether there was something to delete.
    async fn remove(&self, path: &str) -> RegistryOutcome<bool> {
        let outcome = Box::pin(self.call::<IgnoredAny>(Method::DELETE, path, Bytes::new())).await;
        Ok(found(outcome)?.is_some())
    }

    /// The prefixes of the contexts other than the default one, such as `:.test:`.
    #[compiled_once]
    pub async fn context_prefixes(&self) -> RegistryOutcome<Vec<String>> {
        let names: Vec<String> = if_supported(self.get("/contexts").await)?.unwrap_or_default();
        Ok(names.into_iter().filter(|name| name != ".").map(|name| format!(":{name}:")).collect())
    }

    /// The subjects of all contexts.
    #[compiled_once]
    pub async fn subjects(
        &self,
        visibility: RemoteVisibility,
    ) -> RegistryOutcome<BTreeSet<String>> {
        let path = format!("/subjects?{}", visibility.query());
        let mut subjects: BTreeSet<String> = self.get(&path).await?;
        // Some registries list only the default context, unless a prefix names another.
        for prefix in self.context_prefixes().await? {
            let path = format!("{path}&subjectPrefix={}", percent_encoded(&prefix));
            subjects.extend(self.get::<Vec<String>>(&path).await?);
        }
        Ok(subjects)
    }

    /// The numbers of a subject's versions. An unknown subject has none.
    #[compiled_once]
    pub async fn versions(
        &self,
        subject: &str,
        visibility: RemoteVisibility,
    ) -> RegistryOutcome<BTreeSet<i32>> {
        let path = format!("{}/versions?{}", subject_path(subject), visibility.query());
        Ok(found(self.get(&path).await)?.unwrap_or_default())
    }

    /// One version of a subject.
    #[compiled_once]
    pub async fn version(
        &self,
        subject: &str,
        version: VersionChoice,
        visibility: RemoteVisibility,
    ) -> RegistryOutcome<RemoteVersion> {
        self.get(&format!("{}/versions/{version}?{}", subject_path(subject), visibility.query()))
            .await
    }

    /// The versions of a subject itself. Its other routes answer for its alias, if it has one.
    #[compiled_once]
    pub async fn own_versions(
        &self,
        subject: &str,
        visibility: RemoteVisibility,
    ) -> RegistryOutcome<Vec<RemoteVersion>> {
        let path =
            format!("/schemas?subjectPrefix={}&{}", percent_encoded(subject), visibility.query());
        let mut versions: Vec<RemoteVersion> = self.get(&path).await?;
        versions.retain(|version| version.subject == subject);
        Ok(versions)
    }

    /// The highest id that the context of a version has assigned, if the registry reports it.
    pub async fn last_id(&self, beside: &RemoteVersion) -> RegistryOutcome<Option<i32>> {
        let subject = percent_encoded(&beside.subject);
        let path = format!("/schemas/ids/{}?fetchMaxId=true&subject={subject}", beside.id);
        Ok(found(self.get::<RemoteMaxId>(&path).await)?.and_then(|schema| schema.max_id))
    }

    /// The subjects that use an id in a context, named by its prefix. `None` if the registry does not tell them.
    pub async fn subjects_of(
        &self,
        id: i32,
        context: &str,
    ) -> RegistryOutcome<Option<Vec<String>>> {
        let scope = if context.is_empty() {
            String::new()
        } else {
            format!("&subject={}", percent_encoded(context))
        };
        if_supported(self.get(&format!("/schemas/ids/{id}/subjects?deleted=true{scope}")).await)
    }

    /// Keeps the new ids of a context, named by its prefix, above an id. Only Ottla's registry can.
    pub async fn raise_last_id(&self, context: &str, id: i32) -> RegistryOutcome<()> {
        let path = format!(
            "/last-id/{}",
            percent_encoded(if context.is_empty() { ":.:" } else { context })
        );
        if_supported(self.write::<IgnoredAny>(Method::PUT, &path, &RemoteId { id }).await).map(drop)
    }

    /// The compatibility level of a subject, also an inherited one.
    #[compiled_once]
    pub async fn effective_level(&self, subject: &str) -> RegistryOutcome<Option<String>> {
        let path = format!("{}?defaultToGlobal=true", scope_path("config", subject));
        let config: RemoteConfig = found(self.get(&path).await)?.unwrap_or_default();
        Ok(config.get("compatibilityLevel").and_then(|level| level.as_str()).map(str::to_owned))
    }

    /// The schema with an id or a GUID. `subject` selects the context of an id.
    #[compiled_once]
    pub async fn schema(
        &self,
        key: SchemaKey,
        subject: Option<&str>,
    ) -> RegistryOutcome<RemoteSchema> {
        let query = subject.map(|subject| format!("?subject={}", percent_encoded(subject)));
        let path = match key {
            SchemaKey::Id(id) => format!("/schemas/ids/{id}{}", query.unwrap_or_default()),
            SchemaKey::Guid(guid) => format!("/schemas/guids/{}", uuid::Uuid::from_bytes(guid)),
        };
        self.get(&path).await
    }

    /// The live version of a subject that has this schema.
    #[compiled_once]
    pub async fn look_up(
        &self,
        subject: &str,
        schema: &RemoteSchema,
        normalize: bool,
    ) -> RegistryOutcome<Option<RemoteVersion>> {
        let query = if normalize { "?normalize=true" } else { "" };
        found(self.write(Method::POST, &format!("{}{query}", subject_path(subject)), schema).await)
    }

    /// Registers a schema, and returns its id.
    pub async fn register(
        &self,
        subject: &str,
        schema: &RemoteSchema,
        normalize: bool,
    ) -> RegistryOutcome<i32> {
        let query = if normalize { "?normalize=true" } else { "" };
        let path = format!("{}/versions{query}", subject_path(subject));
        Ok(self.write::<RemoteId>(Method::POST, &path, schema).await?.id)
    }

    /// Registers a version with its number, id and GUID. The subject must be in the mode IMPORT.
    pub async fn import(&self, version: &RemoteVersion) -> RegistryOutcome<()> {
        let path = format!("{}/versions", subject_path(&version.subject));
        self.write::<RemoteId>(Method::POST, &path, version).await.map(drop)
    }

    /// Checks a schema against one version, or else as a registration would.
    #[compiled_once]
    pub async fn check(
        &self,
        subject: &str,
        schema: &RemoteSchema,
        version: Option<VersionChoice>,
    ) -> RegistryOutcome<RemoteVerdict> {
        let version = version.map(|version| format!("/{version}")).unwrap_or_default();
        let path =
            format!("/compatibility{}/versions{version}?verbose=true", subject_path(subject));
        self.write(Method::POST, &path, schema).await
    }

    /// Deletes one version, or all. A permanent deletion needs a soft one first.
    /// Returns whether there was something to delete.
    #[compiled_once]
    pub async fn delete(
        &self,
        subject: &str,
        version: Option<i32>,
        is_permanent: bool,
    ) -> RegistryOutcome<bool> {
        let version = version.map(|version| format!("/versions/{version}")).unwrap_or_default();
        self.remove(&format!("{}{version}?permanent={is_permanent}", subject_path(subject))).await
    }

    /// The own settings of a subject or a context's prefix. An empty `scope` is the registry.
    #[compiled_once]
    pub async fn config(&self, scope: &str) -> RegistryOutcome<RemoteConfig> {
        let mut config: RemoteConfig =
            found(self.get(&scope_path("config", scope)).await)?.unwrap_or_default();
        config.retain(|_, value| !value.is_null());
        if let Some(level) = config.remove("compatibilityLevel") {
            config.insert("compatibility".to_owned(), level);
        }
        Ok(config)
    }

    /// Sets these settings, and keeps the others.
    pub async fn set_config(&self, scope: &str, config: &RemoteConfig) -> RegistryOutcome<()> {
        self.write::<IgnoredAny>(Method::PUT, &scope_path("config", scope), config).await.map(drop)
    }

    /// Removes all own settings of a scope.
    #[compiled_once]
    pub async fn delete_config(&self, scope: &str) -> RegistryOutcome<()> {
        self.remove(&scope_path("config", scope)).await.map(drop)
    }

    /// The own mode of a scope, such as `READONLY`.
    #[compiled_once]
    pub async fn mode(&self, scope: &str) -> RegistryOutcome<Option<String>> {
        let mode: Option<RemoteMode> = if_supported(self.get(&scope_path("mode", scope)).await)?;
        Ok(mode.map(|mode| mode.mode))
    }

    /// Sets or removes the own mode of a scope, also of one that has versions.
    #[compiled_once]
    pub async fn set_mode(&self, scope: &str, mode: Option<&str>) -> RegistryOutcome<()> {
        let path = scope_path("mode", scope);
        let Some(mode) = mode else { return self.remove(&path).await.map(drop) };
        let path = format!("{path}?force=true");
        self.write::<IgnoredAny>(Method::PUT, &path, &json!({ "mode": mode })).await.map(drop)
    }
}
