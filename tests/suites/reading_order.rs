//! The modules of a crate can be read from the first to the last: none needs one before it.

use std::collections::BTreeSet;
use std::path::Path;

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
            "api",
            "request",
            "service",
            "security",
            "configs",
            "topics",
            "errors",
            "context",
            "cluster_settings",
            "budgets",
            "fetch_sessions",
            "pushed_metrics",
            "group",
            "partition_reader",
            "offsets_topic",
            "routing",
            "producer_ids",
            "record_check",
            "registration",
            "caller",
            "options",
            "limits",
        ],
    ),
    (
        "crates/format/src",
        &[
            "archive",
            "checkpoint",
            "snapshot",
            "raft_log",
            "node_identity",
            "vote",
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
