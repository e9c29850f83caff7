//! The routes under `/schemas`: schemas by id and by GUID.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::StatusCode;
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable};
use ottla_schemas::{SchemaFormat, SchemaKey};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use uuid::Uuid;

use super::parameters::{self, ListWindow, SharedParameters};
use crate::call::SchemaSearch;
use crate::content::json_of;
use crate::store::values::StoredSchema;
use crate::{
    FoundSchema, Registry, RegistryCall, RegistryErrorKind, SchemaContent, SchemaListing,
    SchemaUse, SubjectName, SubjectVersion,
};

/// The fields of a response that depend on the request.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct SchemaOrigin<'a> {
    /// A subject that has the schema.
    #[schemars(with = "String")]
    subject: &'a SubjectName,
    /// Its version.
    version: i32,
    /// The time of that registration, in milliseconds since 1970.
    ts: i64,
    /// Whether that version is soft-deleted.
    deleted: bool,
    /// The highest id of the context, if it was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<i64>,
}

/// A schema with one of its versions.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "describes a response that is joined from two JSON objects")]
struct SchemaById<'a> {
    #[serde(flatten)]
    origin: SchemaOrigin<'a>,
    /// Unique in all contexts.
    guid: String,
    #[serde(flatten)]
    content: SchemaContent,
}

/// A version that has a schema.
#[derive(Serialize, JsonSchema)]
struct SubjectAndVersion {
    subject: String,
    version: i32,
}

/// An id of a GUID.
#[derive(Serialize, JsonSchema)]
struct ContextAndId {
    context: String,
    id: i32,
}

pub(super) fn add_routes(table: &mut RouteTable<Registry>) {
    let by_id = |path, name, summary| {
        HttpRoute::get(path, name, summary)
            .parameter::<i32>("id", "The id of a schema.")
            .example("id", json!(1))
            .query_parameter::<String>(
                "subject",
                "A subject or a context, in which the id is searched first.",
            )
    };
    let by_guid = |path, name, summary| {
        let schema = json!({"type": "string", "format": "uuid"});
        HttpRoute::get(path, name, summary).parameter_schema(
            "guid",
            "The GUID of a schema.",
            schema,
        )
    };
    let route = by_id("/schemas/ids/{id}", "getSchema", "Returns the schema with an id.")
        .query_parameter::<bool>("fetchMaxId", "Adds the highest id of the context.");
    table.add(route.with_format().with_reference_format().returns::<SchemaById<'_>>(), schema);
    let route =
        by_id("/schemas/ids/{id}/schema", "getSchemaText", "Returns only the text of a schema.");
    table.add(route.with_format().returns_text("The schema."), schema_text);
    let route = by_id(
        "/schemas/ids/{id}/subjects",
        "listSubjectsOfSchema",
        "Lists the subjects that have a schema.",
    );
    table.add(route.with_deleted().with_window().returns::<Vec<String>>(), subjects);
    let route = by_id(
        "/schemas/ids/{id}/versions",
        "listVersionsOfSchema",
        "Lists the versions that have a schema.",
    );
    table.add(route.with_deleted().with_window().returns::<Vec<SubjectAndVersion>>(), versions);
    let route =
        by_guid("/schemas/guids/{guid}", "getSchemaByGuid", "Returns the schema with a GUID.");
    table.add(route.with_format().with_reference_format().returns::<SchemaById<'_>>(), schema);
    let route = by_guid(
        "/schemas/guids/{guid}/ids",
        "listIdsOfGuid",
        "Lists the ids of a GUID in all contexts.",
    );
    table.add(route.returns::<Vec<ContextAndId>>(), ids);
    let route = HttpRoute::get("/schemas", "listSchemas", "Lists the versions of many subjects.")
        .query_parameter::<String>(
            "subjectPrefix",
            "The beginning of their names; :*: for all contexts.",
        )
        .query_parameter::<bool>("latestOnly", "Only the latest version of each subject.")
        .query_parameter::<bool>("aliases", "Also the subjects that have an alias with the prefix.")
        .query_parameter::<String>("ruleType", "Only the schemas with a rule of this type.");
    table.add(route.with_deleted().with_window().returns::<Vec<SubjectVersion>>(), list);
    let route = HttpRoute::get("/schemas/types", "listSchemaTypes", "Lists the formats.");
    table.add(route.returns::<Vec<String>>(), types);
}

fn guid(request: &HttpRequest) -> HttpResult<Uuid> {
    let unknown =
        |_| RegistryErrorKind::UnknownSchema.saying("Schema not found: the GUID is no UUID");
    Ok(Uuid::try_parse(request.parameter("guid")).map_err(unknown)?)
}

async fn find(
    call: &RegistryCall<'_>,
    request: &HttpRequest,
    hint: &SubjectName,
) -> HttpResult<Arc<FoundSchema>> {
    let key = match request.optional_parameter("guid") {
        Some(_) => SchemaKey::Guid(guid(request)?.into_bytes()),
        None => SchemaKey::Id(request.parsed_parameter("id")?),
    };
    let found = call.by_key(key, Some(hint)).await?;
    if matches!(key, SchemaKey::Id(_)) {
        call.check_namespace(&found, hint)?;
    }
    Ok(found)
}

async fn schema(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let call = registry.call(request.caller());
    let hint = parameters::subject_hint(&request)?;
    let found = find(&call, &request, &hint).await?;
    let denied =
        || RegistryErrorKind::Denied.saying("the right to read this schema was just revoked");
    let used = call.shown_use(&found, Some(&hint)).ok_or_else(denied)?;
    let max_id = match request.flag("fetchMaxId") {
        true => Some(call.last_id(&found.context).await?),
        false => None,
    };
    let SchemaUse { subject, version, ts, is_deleted } = used;
    let origin = SchemaOrigin { subject, version: *version, ts: *ts, deleted: *is_deleted, max_id };
    parameters::check_find_tags(&request, &found.schema)?;
    let text = parameters::formatted_text(&registry, &request, &found).await?;
    let is_qualified = parameters::qualifies_references(&request);
    let content = if text.is_some() || is_qualified {
        let mut content = found.schema.clone();
        content.text = text.unwrap_or(content.text);
        if is_qualified {
            parameters::qualify_references(&mut content, &found.context)?;
        }
        StoredSchema { guid: found.guid, content }.json().into()
    } else {
        found.json.clone()
    };
    // The cached JSON saves escaping the text for each request.
    let mut body = json_of(&origin);
    body.pop();
    body.push(b',');
    body.extend_from_slice(&content[1..]);
    Ok(request.respond(StatusCode::OK, body))
}

async fn schema_text(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let call = registry.call(request.caller());
    let found = find(&call, &request, &parameters::subject_hint(&request)?).await?;
    let text = parameters::formatted_text(&registry, &request, &found).await?;
    Ok(request.respond(StatusCode::OK, text.unwrap_or_else(|| found.schema.text.clone())))
}

async fn uses(registry: &Registry, request: &HttpRequest) -> HttpResult<Vec<SchemaUse>> {
    let call = registry.call(request.caller());
    let found = find(&call, request, &parameters::subject_hint(request)?).await?;
    let mut uses = call.uses(&found).await?;
    let visibility = parameters::visibility(request);
    uses.retain(|used| visibility.shows(used.is_deleted));
    Ok(uses)
}

async fn subjects(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let uses = uses(&registry, &request).await?;
    let subjects: BTreeSet<&SubjectName> = uses.iter().map(|used| &used.subject).collect();
    Ok(request.json(&ListWindow::of(&request)?.cut(subjects)))
}

async fn versions(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let row = |used: SchemaUse| SubjectAndVersion {
        subject: used.subject.to_string(),
        version: used.version,
    };
    let rows = uses(&registry, &request).await?.into_iter().map(row);
    Ok(request.json(&ListWindow::of(&request)?.cut(rows)))
}

async fn ids(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let found = registry.call(request.caller()).with_guid(guid(&request)?).await?;
    let row = |found: &FoundSchema| ContextAndId {
        context: format!(".{}", found.context.context()),
        id: found.id,
    };
    Ok(request.json(&found.iter().map(row).collect::<Vec<_>>()))
}

async fn list(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let ListWindow { offset, limit } = ListWindow::of(&request)?;
    let listing = SchemaListing {
        prefix: parameters::prefix(&request, "")?,
        visibility: parameters::visibility(&request),
        is_latest_only: request.flag("latestOnly"),
        offset,
        limit,
    };
    let search = SchemaSearch {
        rule_type: request.query_value("ruleType").filter(|name| !name.is_empty()),
        follows_aliases: request.flag("aliases"),
    };
    Ok(request.json(&registry.call(request.caller()).search(&listing, &search).await?))
}

async fn types(_: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    Ok(request.json(
        &[SchemaFormat::Json, SchemaFormat::Protobuf, SchemaFormat::Avro].map(SchemaFormat::name),
    ))
}
