//! The subjects of the schema registry, and their versions.

use futures_util::{StreamExt as _, stream};
use ottla_registry::{
    RegistryCall, RegistryErrorKind, RegistryMode, RegistryResult, SchemaReference, SettingSource,
    SubjectName, SubjectPrefix, SubjectVersion, VersionSelector, Visibility,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{ApiList, ListQuery, UpTo};
use super::{ApiCall, ApiResult};

/// The subjects of a page whose latest versions are read at a time.
const CONCURRENT_READS: usize = 8;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SubjectsQuery {
    /// Only subjects with this text in their name, in any case.
    search: String,
    /// The number of subjects before the page.
    skip: usize,
    /// The most subjects of the page.
    limit: UpTo<100, 50>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ShownSubjectQuery {
    /// The subject; `:.context:name` in another context.
    subject: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ShownSchemaQuery {
    /// The subject; `:.context:name` in another context.
    subject: String,
    /// One of its versions, a soft-deleted one too. Not set: the latest.
    version: Option<i32>,
}

/// A version of a subject, without its text.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct VersionSummary {
    subject: String,
    version: i32,
    /// The id that records carry.
    id: i32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    schema_type: &'static str,
    /// The time of its registration, in milliseconds since 1970.
    timestamp: i64,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ShownSubject {
    /// The versions that are not deleted, in order.
    versions: Vec<i32>,
    /// The soft-deleted versions, whose records are still decoded.
    deleted_versions: Vec<i32>,
    /// The compatibility level in effect.
    compatibility: &'static str,
    /// Whether the subject sets that level itself.
    has_own_compatibility: bool,
    /// The mode in effect.
    mode: RegistryMode,
    /// Whether the subject sets that mode itself.
    has_own_mode: bool,
    /// Whether new schemas are normalized.
    normalize: bool,
    /// The subject that answers in place of this one.
    alias: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ShownSchema {
    #[serde(flatten)]
    summary: VersionSummary,
    guid: String,
    is_deleted: bool,
    references: Vec<SchemaReference>,
    /// The stored text.
    schema: String,
}

impl From<&SubjectVersion> for VersionSummary {
    fn from(found: &SubjectVersion) -> Self {
        Self {
            subject: found.subject.to_string(),
            version: found.version,
            id: found.id,
            schema_type: found.schema.format.name(),
            timestamp: found.ts,
        }
    }
}

pub(super) async fn list_subjects(
    call: &ApiCall,
    query: SubjectsQuery,
) -> ApiResult<ApiList<VersionSummary>> {
    let (_, caller) = call.caller()?;
    let registry = call.registry()?;
    let registry = registry.call(&caller);
    let subjects = registry.subjects(&SubjectPrefix::ALL, Visibility::Live).await?;
    let query = ListQuery { search: query.search, skip: query.skip, limit: UpTo(query.limit.0) };
    let names = query.page(subjects.iter().map(ToString::to_string), |name| [name]);
    let reads = stream::iter(names.items).map(|name| latest_version(&registry, name));
    let latest: Vec<_> = reads.buffered(CONCURRENT_READS).collect().await;
    let items = latest.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
    Ok(ApiList { items, total: names.total })
}

/// `None` if the subject was deleted after it was listed, or is an alias of a hidden or missing one.
async fn latest_version(
    registry: &RegistryCall<'_>,
    name: String,
) -> RegistryResult<Option<VersionSummary>> {
    let subject = SubjectName::parse(&name)?;
    match registry.version(&subject, VersionSelector::Latest, Visibility::Live).await {
        Ok(latest) => Ok(Some(VersionSummary { subject: name, ..VersionSummary::from(&latest) })),
        Err(error) if error.is_not_found() || error.kind == RegistryErrorKind::Denied => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) async fn get_subject(
    call: &ApiCall,
    query: ShownSubjectQuery,
) -> ApiResult<ShownSubject> {
    let (_, caller) = call.caller()?;
    let registry = call.registry()?;
    let registry = registry.call(&caller);
    let subject = SubjectName::parse(&query.subject)?;
    let mut versions = registry.versions(&subject, Visibility::All).await?;
    let deleted_versions = registry.versions(&subject, Visibility::Deleted).await?;
    versions.retain(|version| deleted_versions.binary_search(version).is_err());
    let config = registry.config(&subject, SettingSource::Inherited).await?;
    let own_config = if_set(registry.config(&subject, SettingSource::Own).await)?;
    Ok(ShownSubject {
        versions,
        deleted_versions,
        compatibility: config.level().name(),
        has_own_compatibility: own_config.is_some_and(|own| own.compatibility_level.is_some()),
        mode: registry.mode(&subject, SettingSource::Inherited).await?,
        has_own_mode: if_set(registry.mode(&subject, SettingSource::Own).await)?.is_some(),
        normalize: config.normalize.unwrap_or_default(),
        alias: config.alias,
    })
}

fn if_set<T>(setting: RegistryResult<T>) -> RegistryResult<Option<T>> {
    use RegistryErrorKind::{NoConfig, NoMode};
    match setting {
        Err(error) if matches!(error.kind, NoConfig | NoMode) => Ok(None),
        setting => setting.map(Some),
    }
}

pub(super) async fn get_schema(call: &ApiCall, query: ShownSchemaQuery) -> ApiResult<ShownSchema> {
    let (_, caller) = call.caller()?;
    let registry = call.registry()?;
    let subject = SubjectName::parse(&query.subject)?;
    let selector = query.version.map_or(VersionSelector::Latest, VersionSelector::Number);
    let visibility = if query.version.is_some() { Visibility::All } else { Visibility::Live };
    let found = registry.call(&caller).version(&subject, selector, visibility).await?;
    Ok(ShownSchema {
        summary: VersionSummary::from(&found),
        guid: found.guid,
        is_deleted: found.deleted,
        references: found.schema.references,
        schema: found.schema.text,
    })
}
