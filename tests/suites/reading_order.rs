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
            "session",
            "listener",
            "connection",
            "forwarding",
            "api",
            "request",
            "errors",
            "service",
            "security",
            "configs",
            "share",
            "service_error",
            "context",
            "cluster_settings",
            "inline_terms",
            "budgets",
            "fetch_sessions",
            "pushed_metrics",
            "group",
            "partition_reader",
            "offsets_topic",
            "routing",
            "late_requests",
            "pauses",
            "producer_ids",
            "denied_sequences",
            "record_check",
            "client_work",
            "name_pattern",
            "registration",
            "session_status",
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
            "checkpoint",
            "snapshot",
            "raft_log",
            "node_identity",
            "vote",
            "marker",
            "object",
            "raft_entry",
            "state",
            "command",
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

/// The lines of code of the broker's sources outside of its tests, by the path below `broker/src`.
fn broker_code() -> Result<Vec<(PathBuf, String)>> {
    let mut code = Vec::new();
    for path in sources()? {
        let Ok(place) = path.strip_prefix("broker/src") else { continue };
        if !place.to_string_lossy().contains("test") {
            let source = std::fs::read_to_string(root().join(&path))?;
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let lines = product.lines().map(str::trim).filter(|line| !line.starts_with("//"));
            code.push((place.to_owned(), lines.collect()));
        }
    }
    ensure!(code.iter().any(|(place, _)| place.starts_with("service")), "no service layer");
    Ok(code)
}

/// The reading order keeps `errors`, which has Kafka's codes, out of these modules as well.
#[test]
fn the_service_layer_knows_no_kafka_message() -> Result<()> {
    let layer = ["service", "service_error.rs", "caller.rs", "configs", "security", "routing"];
    for (place, code) in broker_code()? {
        if layer.iter().any(|module| place.starts_with(module)) {
            for kafka in ["kafka_protocol", "fetch_response", ".kafka()", ".code()"] {
                ensure!(!code.contains(kafka), "{} uses {kafka}", place.display());
            }
        }
    }
    Ok(())
}

/// Authorization needs one place. A group's coordinator matches stored subscriptions with the rights of each member.
#[test]
fn only_the_resolver_finds_topics_by_name_or_lists_them() -> Result<()> {
    for (place, code) in broker_code()? {
        if place == Path::new("service/resolver.rs") || place.starts_with("group") {
            continue;
        }
        let by_name = [".topic_by_name(", ".by_name(", "view.topics()", "offsets_topic::named("];
        // An operation may wait until the view shows its change of a topic that it has resolved.
        let by_id = place.starts_with("api").then_some("view.topic(");
        for lookup in by_name.into_iter().chain(by_id) {
            ensure!(!code.contains(lookup), "{} uses {lookup}", place.display());
        }
    }
    Ok(())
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
