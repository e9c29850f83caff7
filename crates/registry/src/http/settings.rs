//! The routes under `/config`, `/mode` and `/contexts`. Without a subject, a setting is that of the context.

use axum::http::StatusCode;
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable, no_content};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::parameters::{self, ListWindow, SharedParameters};
use crate::limits::REQUEST_BYTES_MAX;
use crate::{
    CompatibilityLevel, Registry, RegistryErrorKind, RegistryMode, SettingSource, SubjectConfig,
    SubjectName,
};

/// The fields to set. A null removes its field. The level has another name here than in a config that is read.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ConfigChange {
    /// The compatibility level.
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<String>,
    #[serde(flatten)]
    others: SubjectConfig,
}

/// A change, and its JSON, which tells a null from an absent field.
#[derive(Deserialize)]
struct ConfigRequest {
    #[serde(flatten)]
    fields: Map<String, Value>,
    #[serde(flatten)]
    change: ConfigChange,
}

/// A mode.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ModeBody<M> {
    /// READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.
    mode: M,
}

/// The highest id that another registry has assigned.
#[derive(Serialize, Deserialize, JsonSchema)]
struct LastIdBody {
    id: i32,
}

pub(super) fn add_routes(table: &mut RouteTable<Registry>) {
    let of_subject = |route: HttpRoute| {
        route
            .with_subject()
            .query_parameter::<bool>("defaultToGlobal", "Falls back to the context's setting.")
    };
    let route = HttpRoute::get("/config", "getConfig", "Returns the config of the context.");
    table.add(route.returns::<SubjectConfig>(), config);
    let route =
        HttpRoute::get("/config/{subject}", "getSubjectConfig", "Returns the config of a subject.");
    table.add(of_subject(route).returns::<SubjectConfig>(), config);
    for route in [
        HttpRoute::put("/config", "changeConfig", "Sets fields of the context's config."),
        HttpRoute::put(
            "/config/{subject}",
            "changeSubjectConfig",
            "Sets fields of a subject's config.",
        )
        .with_subject(),
    ] {
        table.add(route.body::<ConfigChange>().returns::<ConfigChange>(), change_config);
    }
    for route in [
        HttpRoute::delete(
            "/config",
            "deleteConfig",
            "Removes the context's config, and returns it.",
        ),
        HttpRoute::delete(
            "/config/{subject}",
            "deleteSubjectConfig",
            "Removes a subject's config, and returns it.",
        )
        .with_subject(),
    ] {
        table.add(route.returns::<SubjectConfig>(), delete_config);
    }

    let route = HttpRoute::get("/mode", "getMode", "Returns the mode of the context.");
    table.add(route.returns::<ModeBody<RegistryMode>>(), mode);
    let route =
        HttpRoute::get("/mode/{subject}", "getSubjectMode", "Returns the mode of a subject.");
    table.add(of_subject(route).returns::<ModeBody<RegistryMode>>(), mode);
    for route in [
        HttpRoute::put("/mode", "changeMode", "Sets the mode of the context."),
        HttpRoute::put("/mode/{subject}", "changeSubjectMode", "Sets the mode of a subject.")
            .with_subject(),
    ] {
        let route =
            route.query_parameter::<bool>("force", "Allows IMPORT beside existing versions.");
        table
            .add(route.body::<ModeBody<String>>().returns::<ModeBody<RegistryMode>>(), change_mode);
    }
    for route in [
        HttpRoute::delete("/mode", "deleteMode", "Removes the context's mode, and returns it."),
        HttpRoute::delete(
            "/mode/{subject}",
            "deleteSubjectMode",
            "Removes a subject's mode, and returns it.",
        )
        .with_subject(),
    ] {
        let route = route.query_parameter::<bool>(
            "recursive",
            "For a context, also removes the modes of its subjects.",
        );
        table.add(route.returns::<ModeBody<RegistryMode>>(), delete_mode);
    }

    add_context_routes(table);
}

fn add_context_routes(table: &mut RouteTable<Registry>) {
    let route = HttpRoute::put(
        "/last-id/{name}",
        "raiseLastId",
        "Keeps the new ids of a context above an id.",
    );
    table.add(route.body::<LastIdBody>().returns::<LastIdBody>(), raise_last_id);
    let route = HttpRoute::get("/contexts", "listContexts", "Lists the contexts.")
        .query_parameter::<String>("contextPrefix", "The beginning of their names.");
    table.add(route.with_window().returns::<Vec<String>>(), contexts);
    let route = HttpRoute::delete(
        "/contexts/{name}",
        "deleteContext",
        "Deletes a context without versions.",
    );
    table.add(route.returns_nothing(StatusCode::NO_CONTENT), delete_context);
}

fn source(request: &HttpRequest) -> SettingSource {
    match request.flag("defaultToGlobal") || request.optional_parameter("subject").is_none() {
        true => SettingSource::Inherited,
        false => SettingSource::Own,
    }
}

async fn config(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    Ok(request.json(&registry.call(request.caller()).config(&subject, source(&request)).await?))
}

async fn change_config(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let ConfigRequest { fields, change } = request.read_json(REQUEST_BYTES_MAX).await?;
    if fields.get("aliasForDeks").is_some_and(|alias| !alias.is_null() && alias != "") {
        let text = "aliasForDeks is not supported: this registry has no encryption keys";
        return Err(RegistryErrorKind::InvalidConfig.saying(text).into());
    }
    let is_null = |name: &str| fields.get(name).is_some_and(Value::is_null);
    let is_removed =
        |name: &&str| is_null(name) || (*name == "compatibilityLevel" && is_null("compatibility"));
    let removed: Vec<&str> = SubjectConfig::FIELDS.into_iter().filter(is_removed).collect();
    let level = change.compatibility.as_deref().map(CompatibilityLevel::parse).transpose()?;
    let compatibility_level = level.or(change.others.compatibility_level);
    let mut config = SubjectConfig { compatibility_level, ..change.others.clone() };
    config.compatibility_policy.iter_mut().for_each(|name| name.make_ascii_uppercase());
    let subject = parameters::subject(&request)?;
    registry.call(request.caller()).change_config_without(&subject, config, &removed).await?;
    Ok(request.json(&change))
}

async fn delete_config(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    Ok(request.json(&registry.call(request.caller()).change_config(&subject, None).await?))
}

async fn mode(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    let mode = registry.call(request.caller()).mode(&subject, source(&request)).await?;
    Ok(request.json(&ModeBody { mode }))
}

async fn change_mode(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let body: ModeBody<Option<String>> = request.read_json(REQUEST_BYTES_MAX).await?;
    let mode = RegistryMode::parse(&body.mode.unwrap_or_default())?;
    let subject = parameters::subject(&request)?;
    registry
        .call(request.caller())
        .change_mode(&subject, Some(mode), request.flag("force"))
        .await?;
    Ok(request.json(&ModeBody { mode }))
}

async fn delete_mode(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let subject = parameters::subject(&request)?;
    let call = registry.call(request.caller());
    if subject.is_context() && request.flag("recursive") {
        call.remove_modes_in(&subject).await?;
    }
    let mode = call.change_mode(&subject, None, false).await?;
    Ok(request.json(&ModeBody { mode }))
}

async fn contexts(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let contexts = registry.call(request.caller()).contexts().await?;
    let names = contexts.iter().map(|context| format!(".{}", context.context()));
    let prefix = request.query_value("contextPrefix").unwrap_or_default();
    let names = names.filter(|name| name.starts_with(&prefix));
    Ok(request.json(&ListWindow::of(&request)?.cut(names)))
}

async fn raise_last_id(registry: Registry, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let body: LastIdBody = request.read_json(REQUEST_BYTES_MAX).await?;
    let context = SubjectName::of_context(request.parameter("name"))?;
    registry.call(request.caller()).raise_last_id(&context, body.id).await?;
    Ok(request.json(&body))
}

async fn delete_context(registry: Registry, request: HttpRequest) -> HttpResult<HttpResponse> {
    let context = SubjectName::of_context(request.parameter("name"))?;
    registry.call(request.caller()).delete_context(&context).await?;
    Ok(no_content())
}
