//! The parameters that many routes share, and their descriptions.

use ottla_http_server::{HttpRequest, HttpResult, HttpRoute};
use serde_json::json;

use crate::subject::{SubjectName, SubjectPrefix};
use crate::version::{SubjectVersion, VersionSelector, Visibility};
use crate::{RegistryCall, SchemaContent};
use ottla_schemas::{SchemaFormat, SchemaKey};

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

/// Whether the request asks for the descriptor of a Protobuf schema.
pub(super) fn wants_descriptor(request: &HttpRequest, content: &SchemaContent) -> bool {
    content.format == SchemaFormat::Protobuf
        && request.query_value("format").as_deref() == Some("serialized")
}

/// A version in the format that the request asks for.
pub(super) async fn formatted(
    call: &RegistryCall<'_>,
    request: &HttpRequest,
    mut version: SubjectVersion,
) -> HttpResult<SubjectVersion> {
    if wants_descriptor(request, &version.schema) {
        let found = call.by_key(SchemaKey::Id(version.id), Some(&version.subject)).await?;
        version.schema.text =
            call.parsed(&found).await?.serialized().unwrap_or(version.schema.text);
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
            "With serialized, a Protobuf schema is a descriptor in base64.",
        )
    }

    fn with_normalize(self) -> Self {
        self.query_parameter::<bool>(
            "normalize",
            "Ignores the order of keys, fields and properties.",
        )
    }
}
