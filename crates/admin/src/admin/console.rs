//! The files of the console, from `console/` of this crate and of each feature. They are served as written, and hold no data.

use std::borrow::Cow;

use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse as _, Response};

use super::feature::{AdminFeature, ConsoleEntry, ConsoleFile, ConsolePlace};
use crate::console_files;

/// Only the console's own files run, and Trusted Types turn every way from a string to markup into an error.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// The module through which the console finds the pages of features. `features.d.ts` has its types.
const FEATURES_MODULE: &str = "features.js";

const FILES: &[ConsoleFile] = console_files![
    "index.html",
    "icon.svg",
    "style.css",
    "main.js",
    "api.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "format.js",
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
    "pages/dependents.js",
    "pages/records.js",
    "pages/record-rows.js",
    "pages/produce.js",
    "pages/brokers.js",
    "pages/schemas.js",
    "pages/schema-forms.js",
    "pages/groups.js",
    "pages/reset.js",
    "pages/namespaces.js",
    "pages/aliases.js",
    "pages/jobs.js",
    "pages/clients.js",
    "pages/storage.js",
    "pages/security.js",
    "pages/security-forms.js",
];

pub(super) fn file(path: &str, features: &[AdminFeature]) -> Option<Response> {
    let name = if path == "/" { "index.html" } else { path.strip_prefix("/console/")? };
    let mut files = FILES.iter().chain(features.iter().flat_map(|feature| feature.console_files));
    let content = match name {
        FEATURES_MODULE => Cow::Owned(features_module(features)),
        _ => Cow::Borrowed(files.find(|file| file.name == name)?.content),
    };
    let kind = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(protected(([(header::CONTENT_TYPE, kind)], content).into_response()))
}

fn features_module(features: &[AdminFeature]) -> String {
    use ConsolePlace::{ClusterPage, NamespacePage, TopicPanel};
    let entries = || features.iter().flat_map(|feature| feature.console_entries);
    let import = |ConsoleEntry { file, function, .. }: &ConsoleEntry| {
        format!("import {{ {function} }} from './{file}'\n")
    };
    let functions = |places: &[ConsolePlace]| {
        let found = entries().filter(|entry| places.contains(&entry.place));
        found.map(|entry| entry.function).collect::<Vec<_>>().join(", ")
    };
    let mut module: String = entries().map(import).collect();
    module += &format!(
        "export const clusterPages = {{ {} }}\n",
        functions(&[ClusterPage, NamespacePage])
    );
    module += &format!("export const namespacePages = {{ {} }}\n", functions(&[NamespacePage]));
    module + &format!("export const topicPanels = [{}]\n", functions(&[TopicPanel]))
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
