//! The files of the console, from `console/` of this crate. They are served as written, and hold no data.

use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse as _, Response};

/// Only the console's own files run, and Trusted Types turn every way from a string to markup into an error.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! embedded {
    ($($name:literal,)+) => {
        &[$(($name, include_str!(concat!("../../console/", $name))),)+]
    };
}

const FILES: &[(&str, &str)] = embedded![
    "index.html",
    "icon.svg",
    "style.css",
    "main.js",
    "api.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "format.js",
    "graph.js",
    "list.js",
    "login.js",
    "plot.js",
    "position.js",
    "reader.js",
    "scope.js",
    "pages/overview.js",
    "pages/topics.js",
    "pages/topic-forms.js",
    "pages/configs.js",
    "pages/records.js",
    "pages/record-rows.js",
    "pages/produce.js",
    "pages/brokers.js",
    "pages/schemas.js",
    "pages/groups.js",
    "pages/reset.js",
    "pages/links.js",
    "pages/pipelines.js",
    "pages/instances.js",
    "pages/namespaces.js",
    "pages/aliases.js",
    "pages/table.js",
    "pages/clients.js",
    "pages/storage.js",
    "pages/security.js",
    "pages/security-forms.js",
];

pub(super) fn file(path: &str) -> Option<Response> {
    let name = if path == "/" { "index.html" } else { path.strip_prefix("/console/")? };
    let (_, content) = FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(protected(([(header::CONTENT_TYPE, kind)], *content).into_response()))
}

/// Adds the headers that keep a response from running, being framed, or staying in a cache.
pub(super) fn protected(mut response: Response) -> Response {
    let headers = [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    response
        .headers_mut()
        .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
