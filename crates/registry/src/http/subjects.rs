//! The routes under `/subjects` and `/compatibility`.

use axum::http::StatusCode;
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable};
use schemars::JsonSchema;
use serde::Serialize;

use super::parameters::{self, ListWindow, SharedParameters};
use crate::limits::REQUEST_BYTES_MAX;
use crate::{
    LookUpOptions, NewSchema, RegisterOptions, Registry, RegistryErrorKind, SchemaDeletion,
    SubjectVersion,
};

/// The result of a check.
#[derive(Serialize, JsonSchema)]
struct CompatibilityVerdict {
    /// Whether the subject would accept the schema.
    is_compatible: bool,
    /// The reasons, if the request is verbose.
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<String>>,
}

pub(super) fn add_routes(table: &mut RouteTable<Registry>) {
    add_reads(table);
    let route = HttpRoute::post(
        "/subjects/{subject}/versions",
        "registerSchema",
        "Registers a schema, unless a live version has it.",
    );
    table.add(
        route
            .with_subject()
            .with_normalize()
            .with_format()
            .body::<NewSchema>()
            .returns::<SubjectVersion>(),
        register,
    );
    let route = HttpRoute::post(
        "/subjects/{subject}",
        "lookUpSchema",
        "Returns the version that has a schema.",
    );
    let route = route.with_subject().with_normalize().with_format().with_deleted();
    table.add(route.body::<NewSchema>().returns::<SubjectVersion>(), look_up);

    let deleting = |route: HttpRoute| {
        route.query_parameter::<bool>("permanent", "Removes what is soft-deleted already.")
    };
    let route = HttpRoute::delete(
        "/subjects/{subject}",
        "deleteSubject",
        "Deletes all versions of a subject.",
    );
    table.add(deleting(route).with_subject().returns::<Vec<i32>>(), delete_subject);
    let route = HttpRoute::delete(
        "/subjects/{subject}/versions/{version}",
        "deleteVersion",
        "Deletes one version.",
    );
    table.add(deleting(route).with_version().returns::<i32>(), delete_version);

    let checking = |route: HttpRoute| {
        let route = route.with_normalize().query_parameter::<bool>("verbose", "Adds the reasons.");
        route.body::<NewSchema>().returns::<CompatibilityVerdict>()
    };
    let route = HttpRoute::post(
        "/compatibility/subjects/{subject}/versions",
        "checkSchema",
        "Checks a schema as a registration would.",
    );
    table.add(checking(route).with_subject(), check);
    let route = HttpRoute::post(
        "/compatibility/subjects/{subject}/versions/{version}",
        "checkSchemaAgainstVersion",
        "Checks a schema against one version.",
    );
    table.add(checking(route).with_version(), check);
}

fn add_reads(table: &mut RouteTable<Registry>) {
    let listing = |route: HttpRoute| {
        route
            .with_deleted()
            .with_window()
            .query_parameter::<bool>("deletedOnly", "Lists only what is soft-deleted.")
    };
    let route = HttpRoute::get("/subjects", "listSubjects", "Lists the subjects.")
        .query_parameter::<String>(
            "subjectPrefix",
            "The beginning of their names; by default :*:, for all contexts.",
        );
    table.add(listing(route).returns::<Vec<String>>(), subjects);
    let route = HttpRoute::get(
        "/subjects/{subject}/versions",
        "listVersions",
        "Lists the versions of a subject.",
    )
    .query_parameter::<bool>("deletedAsNegative", "Negates the numbers of soft-deleted versions.");
    table.add(listing(route).with_subject().returns::<Vec<i32>>(), versions);
    let route = HttpRoute::get(
        "/subjects/{subject}/versions/{version}",
        "getVersion",
        "Returns a version.",
    );
    table.add(
        route
            .with_version()
            .with_deleted()
            .with_format()
            .with_reference_format()
            .returns::<SubjectVersion>(),
        version,
    );
    let route = HttpRoute::get(
        "/subjects/{subject}/versions/{version}/schema",
        "getVersionText",
        "Returns only the text of a version.",
    );
    table.add(
        route.with_version().with_deleted().with_format().returns_text("The schema."),
        version_text,
    );
    let route = HttpRoute::get(
        "/subjects/{subject}/versions/{version}/referencedby",
        "listReferrers",
        "Lists the ids of the schemas that refer to a version.",
    );
    table.add(route.with_version().with_window().returns::<Vec<i32>>(), referrers);
    let route = HttpRoute::get(
        "/subjects/{subject}/metadata",
        "getVersionByMetadata",
        "Returns the newest version with some properties.",
    )
    .query_parameter::<String>("key", "The name of a property; may be repeated.")
    .query_parameter::<String>("value", "Its value.");
    table.add(
        route.with_subject().with_deleted().with_format().returns::<SubjectVersion>(),
        by_metadata,
    );
}

async fn subjects(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let prefix = parameters::prefix(&request, ":*:")?;
    let subjects =
        registry.call(request.caller()).subjects(&prefix, parameters::visibility(&request)).await?;
    Ok(request.json(&ListWindow::of(&request)?.cut(subjects)))
}

async fn versions(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    let call = registry.call(request.caller());
    let visibility = parameters::visibility(&request);
    let versions = match request.flag("deletedAsNegative") {
        true => call.signed_versions(&subject, visibility).await?,
        false => call.versions(&subject, visibility).await?,
    };
    Ok(request.json(&ListWindow::of(&request)?.cut(versions)))
}

async fn read_version(registry: &Registry, request: &HttpRequest) -> HttpResult<SubjectVersion> {
    let call = registry.call(request.caller());
    let subject = parameters::subject(request)?;
    let version = call
        .version(&subject, parameters::version(request)?, parameters::visibility(request))
        .await?;
    parameters::check_find_tags(request, &version.schema)?;
    parameters::formatted(registry, request, version).await
}

async fn version(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    Ok(request.json(&read_version(&registry, &request).await?))
}

async fn version_text(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    Ok(request.respond(StatusCode::OK, read_version(&registry, &request).await?.schema.text))
}

async fn referrers(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    let ids =
        registry.call(request.caller()).referrers(&subject, parameters::version(&request)?).await?;
    Ok(request.json(&ListWindow::of(&request)?.cut(ids)))
}

async fn by_metadata(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let call = registry.call(request.caller());
    let subject = parameters::subject(&request)?;
    let properties =
        request.query_values("key").into_iter().zip(request.query_values("value")).collect();
    let version = call
        .version_with_properties(&subject, &properties, parameters::visibility(&request))
        .await?;
    Ok(request.json(&parameters::formatted(&registry, &request, version).await?))
}

async fn register(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let schema = request.read_json(REQUEST_BYTES_MAX).await?;
    let call = registry.call(request.caller());
    let options = RegisterOptions { normalize: request.flag("normalize") };
    let version = call.register(&parameters::subject(&request)?, schema, options).await?;
    Ok(request.json(&parameters::formatted(&registry, &request, version).await?))
}

async fn look_up(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let schema = request.read_json(REQUEST_BYTES_MAX).await?;
    let call = registry.call(request.caller());
    let options = LookUpOptions {
        normalize: request.flag("normalize"),
        visibility: parameters::visibility(&request),
    };
    let version = call.look_up(&parameters::subject(&request)?, schema, options).await?;
    Ok(request.json(&parameters::formatted(&registry, &request, version).await?))
}

async fn check(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let schema = request.read_json(REQUEST_BYTES_MAX).await?;
    let subject = parameters::subject(&request)?;
    let against = request.optional_parameter("version").map(str::parse).transpose()?;
    let options = RegisterOptions { normalize: request.flag("normalize") };
    let is_verbose = request.flag("verbose");
    let reasons =
        match registry.call(request.caller()).check(&subject, schema, against, options).await {
            Err(error) if is_verbose && error.kind == RegistryErrorKind::InvalidSchema => {
                vec![error.message]
            }
            reasons => reasons?,
        };
    Ok(request.json(&CompatibilityVerdict {
        is_compatible: reasons.is_empty(),
        messages: is_verbose.then_some(reasons),
    }))
}

fn deletion(request: &HttpRequest) -> SchemaDeletion {
    if request.flag("permanent") { SchemaDeletion::Permanent } else { SchemaDeletion::Soft }
}

async fn delete_subject(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    Ok(request
        .json(&registry.call(request.caller()).delete(&subject, None, deletion(&request)).await?))
}

async fn delete_version(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    let selector = Some(parameters::version(&request)?);
    let deleted =
        registry.call(request.caller()).delete(&subject, selector, deletion(&request)).await?;
    Ok(request.json(&deleted.first()))
}
