//! The modules of a crate can be read from the first to the last: none needs one before it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

use super::sources;

/// The modules of a crate in reading order: each may use those behind it, and none before it.
const READING_ORDER: &[(&str, &[&str])] = &[
    (
        "broker/src",
        &[
            "broker",
            "listener",
            "connection",
            "forwarding",
            "api",
            "request",
            "errors",
            "fetch_sessions",
            "limits",
        ],
    ),
    (
        "crates/service/src",
        &[
            "records",
            "running",
            "session",
            "service",
            "security",
            "configs",
            "share",
            "context",
            "producer_reports",
            "cluster_settings",
            "inline_terms",
            "budgets",
            "pushed_metrics",
            "service_error",
            "partition_reader",
            "offsets_topic",
            "routing",
            "namespace_order",
            "producer_ids",
            "denied_sequences",
            "checked_holders",
            "record_check",
            "registration",
            "late_requests",
            "client_errors",
            "injected_faults",
            "stop",
            "caller",
            "options",
            "memory_limits",
            "limits",
        ],
    ),
    (
        "crates/format/src",
        &[
            "archive",
            "claim",
            "cut",
            "owned",
            "hold",
            "point",
            "registry_document",
            "checkpoint",
            "snapshot",
            "raft_log",
            "node_identity",
            "vote",
            "journal",
            "empty_batch",
            "marker",
            "event",
            "object",
            "raft_entry",
            "state",
            "command",
            "staged",
            "stored_value",
            "wire_value",
            "codec",
            "feature_level",
            "software_version",
            "checksum",
            "limits",
            "golden",
        ],
    ),
];

#[test]
fn modules_use_only_those_behind_them() -> Result<()> {
    for (folder, order) in READING_ORDER {
        for path in sources()? {
            let Ok(place) = path.strip_prefix(folder) else { continue };
            let module = place.iter().next().map(Path::new).and_then(Path::file_stem);
            let module = module.context("a file has a name")?.to_string_lossy();
            if module == "lib" || place.to_string_lossy().contains("test") {
                continue;
            }
            let rank = |name: &str| order.iter().position(|known| *known == name);
            let own = rank(&module).with_context(|| format!("{folder}: where is {module}?"))?;
            let source = std::fs::read_to_string(root().join(&path))?;
            for used in used_modules(&source) {
                let is_behind = rank(used).is_some_and(|rank| rank >= own);
                ensure!(is_behind, "{}: {module} must not use {used}", path.display());
            }
        }
    }
    Ok(())
}

/// The lines of code of the sources below a folder, outside of their tests, by the path below it.
fn code_below(folder: &str) -> Result<Vec<(PathBuf, String)>> {
    let mut code = Vec::new();
    for path in sources()? {
        let Ok(place) = path.strip_prefix(folder) else { continue };
        if !place.to_string_lossy().contains("test") {
            let source = std::fs::read_to_string(root().join(&path))?;
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let lines = product.lines().map(str::trim).filter(|line| !line.starts_with("//"));
            code.push((place.to_owned(), lines.collect()));
        }
    }
    ensure!(code.len() > 10, "no sources in {folder}");
    Ok(code)
}

/// No source below a folder has one of these words, but for the `except`ed ones.
fn none_uses(folder: &str, words: &[&str], except: &[&str]) -> Result<()> {
    for (place, code) in code_below(folder)? {
        let used = words.iter().find(|word| code.contains(**word));
        let is_excepted = except.iter().any(|path| place.starts_with(path));
        ensure!(is_excepted || used.is_none(), "{folder}/{} uses {used:?}", place.display());
    }
    Ok(())
}

#[test]
fn the_service_layer_knows_no_kafka_message() -> Result<()> {
    none_uses(
        "crates/service/src",
        &["kafka_protocol::messages", "fetch_response", "ResponseError"],
        &[],
    )
}

/// Authorization needs one place. A group's coordinator matches stored subscriptions with the rights of each member.
#[test]
fn only_the_resolver_finds_topics_by_name_or_lists_them() -> Result<()> {
    let by_name = [".topic_by_name(", ".by_name(", "view.topics()", "offsets_topic::named("];
    none_uses("crates/service/src", &by_name, &["service/resolver.rs"])
}

/// A front end has a client's names alone. The observer's figures about topics are under the stored ones.
#[test]
fn front_ends_have_no_stored_name() -> Result<()> {
    let stored = ["TopicInfo", ".stored_name(", ".context()", "model::GroupId"];
    none_uses("broker/src", &stored, &[])?;
    none_uses("crates/admin/src", &stored, &["admin/api/topics.rs"])
}

#[test]
fn the_client_has_no_process_wide_state() -> Result<()> {
    none_uses(
        "crates/client/src",
        &["LazyLock", "thread_local!", ";static ", "}static ", "pub static "],
        &[],
    )
}

/// The modules of its own crate that a source uses outside of its tests.
fn used_modules(source: &str) -> BTreeSet<&str> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code = product.lines().filter(|line| !line.trim_start().starts_with("//"));
    let paths = code.flat_map(|line| line.split("crate::").skip(1));
    let names = paths.flat_map(|path| match path.strip_prefix('{') {
        Some(group) => group.split('}').next().unwrap_or_default().split(", ").collect(),
        None => vec![path],
    });
    names.filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next()).collect()
}
