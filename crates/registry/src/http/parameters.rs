//! The parameters that many routes share, and their descriptions.

use ottla_http_server::{HttpRequest, HttpResult, HttpRoute};
use ottla_schemas::{Schema, SchemaFormat, SchemaKey};
use serde_json::json;

use crate::subject::{SubjectName, SubjectPrefix};
use crate::version::{SubjectVersion, VersionSelector, Visibility};
use crate::{FoundSchema, Registry, RegistryError, RegistryErrorKind, SchemaContent};

/// The context of the path's prefix, or the default one.
pub(super) fn context(request: &HttpRequest) -> HttpResult<SubjectName> {
    Ok(SubjectName::of_context(request.optional_parameter("context").unwrap_or_default())?)
}

/// The subject in the path. A route without one is about the context.
pub(super) fn subject(request: &HttpRequest) -> HttpResult<SubjectName> {
    Ok(context(request)?.parse_relative(request.parameter("subject"))?)
}

/// The subject in the query, which selects the context of an id.
pub(super) fn subject_hint(request: &HttpRequest) -> HttpResult<SubjectName> {
    Ok(context(request)?.parse_relative(&request.query_value("subject").unwrap_or_default())?)
}

pub(super) fn prefix(request: &HttpRequest, default: &str) -> HttpResult<SubjectPrefix> {
    let text = request.query_value("subjectPrefix");
    Ok(SubjectPrefix::parse(&context(request)?, text.as_deref().unwrap_or(default))?)
}

pub(super) fn version(request: &HttpRequest) -> HttpResult<VersionSelector> {
    Ok(request.parameter("version").parse()?)
}

pub(super) fn visibility(request: &HttpRequest) -> Visibility {
    if request.flag("deletedOnly") {
        Visibility::Deleted
    } else if request.flag("deleted") {
        Visibility::All
    } else {
        Visibility::Live
    }
}

/// The part of a list that a request asks for.
pub(super) struct ListWindow {
    pub offset: usize,
    pub limit: usize,
}

impl ListWindow {
    /// A limit below 1 is none.
    pub fn of(request: &HttpRequest) -> HttpResult<Self> {
        let positive = |name| -> HttpResult<Option<usize>> {
            let number = request.parsed_query::<i64>(name)?.filter(|number| *number > 0);
            Ok(number.and_then(|number| usize::try_from(number).ok()))
        };
        Ok(Self {
            offset: positive("offset")?.unwrap_or(0),
            limit: positive("limit")?.unwrap_or(usize::MAX),
        })
    }

    pub fn cut<T>(&self, rows: impl IntoIterator<Item = T>) -> Vec<T> {
        rows.into_iter().skip(self.offset).take(self.limit).collect()
    }
}

/// Writes a schema in another form than the stored one.
type SchemaRendering = fn(&Schema) -> Option<String>;

/// The form that the parameter `format` asks for, if the schema has it. Clients ask for one form whatever the type of
/// the schema, so any other value gives the stored text, as in Confluent's registry.
fn rendering(request: &HttpRequest, format: SchemaFormat) -> Option<SchemaRendering> {
    match (format, request.query_value("format")?.as_str()) {
        (SchemaFormat::Protobuf, "serialized") => Some(Schema::serialized),
        (SchemaFormat::Protobuf, "ignore_extensions") => Some(Schema::text_without_extensions),
        (SchemaFormat::Avro, "resolved") => Some(Schema::resolved_text),
        _ => None,
    }
}

/// The text in the form that the request asks for; `None` for the stored one.
pub(super) async fn formatted_text(
    registry: &Registry,
    request: &HttpRequest,
    found: &FoundSchema,
) -> HttpResult<Option<String>> {
    let Some(render) = rendering(request, found.schema.format) else { return Ok(None) };
    let call = registry.call(request.caller());
    // A descriptor only names its imports.
    if found.schema.format == SchemaFormat::Avro {
        call.require_references(found).await?;
    }
    let schema = call.parsed(found).await?;
    let text = registry.service().work_for(request.caller(), move || render(&schema)).await;
    let too_large =
        || RegistryError::invalid_schema("in this format, it exceeds the limits of a schema");
    Ok(Some(text.ok_or_else(too_large)?))
}

/// Whether the subjects of references are to be written with their contexts.
pub(super) fn qualifies_references(request: &HttpRequest) -> bool {
    request
        .query_value("referenceFormat")
        .is_some_and(|name| name.eq_ignore_ascii_case("qualified"))
}

/// Adds its context to the subject of each reference of a schema in `context`.
pub(super) fn qualify_references(
    content: &mut SchemaContent,
    context: &SubjectName,
) -> HttpResult<()> {
    for reference in
        content.references.iter_mut().filter(|reference| !reference.subject.starts_with(":."))
    {
        reference.subject = context.parse_relative(&reference.subject)?.to_string();
    }
    Ok(())
}

/// Refuses `findTags` for a schema that has tags. For any other, the response is complete without them.
pub(super) fn check_find_tags(request: &HttpRequest, content: &SchemaContent) -> HttpResult<()> {
    if request.query_value("findTags").is_some_and(|tag| !tag.is_empty())
        && content.has_inline_tags()
    {
        let text = "findTags is not supported: read the tags from the text of the schema";
        return Err(RegistryErrorKind::NotPermitted.saying(text).into());
    }
    Ok(())
}

/// A version in the form that the request asks for.
pub(super) async fn formatted(
    registry: &Registry,
    request: &HttpRequest,
    mut version: SubjectVersion,
) -> HttpResult<SubjectVersion> {
    if rendering(request, version.schema.format).is_some() {
        let call = registry.call(request.caller());
        let found = call.by_key(SchemaKey::Id(version.id), Some(&version.subject)).await?;
        let text = formatted_text(registry, request, &found).await?;
        version.schema.text = text.unwrap_or(version.schema.text);
    }
    if qualifies_references(request) {
        qualify_references(&mut version.schema, &version.subject)?;
    }
    Ok(version)
}

/// Declares shared parameters on a route.
pub(super) trait SharedParameters {
    fn with_subject(self) -> Self;
    fn with_version(self) -> Self;
    fn with_deleted(self) -> Self;
    fn with_window(self) -> Self;
    fn with_format(self) -> Self;
    fn with_reference_format(self) -> Self;
    fn with_normalize(self) -> Self;
}

impl SharedParameters for HttpRoute {
    fn with_subject(self) -> Self {
        self.parameter::<String>("subject", "A subject: NAME, or :.CONTEXT:NAME.")
            .example("subject", json!("orders-value"))
    }

    fn with_version(self) -> Self {
        let schema = json!({"type": "string", "pattern": "^(latest|-1|[1-9][0-9]{0,8})$"});
        self.with_subject()
            .parameter_schema("version", "A version, or latest.", schema)
            .example("version", json!("1"))
    }

    fn with_deleted(self) -> Self {
        self.query_parameter::<bool>("deleted", "Includes soft-deleted versions.")
    }

    fn with_window(self) -> Self {
        self.query_parameter::<i32>("offset", "The rows to skip.")
            .query_parameter::<i32>("limit", "The most rows; all by default.")
    }

    fn with_format(self) -> Self {
        self.query_parameter::<String>(
            "format",
            "serialized: a Protobuf descriptor in base64. ignore_extensions: Protobuf without extensions. \
             resolved: Avro with its references inside.",
        )
    }

    fn with_reference_format(self) -> Self {
        self.query_parameter::<String>(
            "referenceFormat",
            "qualified: the subjects of references have their contexts.",
        )
    }

    fn with_normalize(self) -> Self {
        self.query_parameter::<bool>(
            "normalize",
            "Ignores the order of keys, fields and properties.",
        )
    }
}
