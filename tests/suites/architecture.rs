//! Rules about the workspace that the compiler does not keep: how long a file may be, how many fields a struct may have,
//! who may open a socket or start a task. Lengths of functions and numbers of arguments are kept by clippy (`clippy.toml`).

mod decision_index;
mod dependencies;
mod doc_links;
mod reading_order;
mod vocabulary;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

/// A file that is longer holds more than one idea.
const LINES_MAX: usize = 500;

#[test]
fn files_hold_one_idea() -> Result<()> {
    let mut long = Vec::new();
    for path in sources()? {
        let lines = std::fs::read_to_string(root().join(&path))?.lines().count();
        if lines > LINES_MAX {
            long.push(format!("{}: {lines} lines", path.display()));
        }
    }
    ensure!(long.is_empty(), "longer than {LINES_MAX} lines:\n{}", long.join("\n"));
    Ok(())
}

/// I-NODISK. Objects in a directory are the affair of `object-io`.
#[test]
fn a_broker_writes_no_file() -> Result<()> {
    let folders = [
        "broker/src",
        "storage/src",
        "crates/wire/src",
        "crates/service",
        "crates/groups",
        "crates/jobs",
    ];
    no_product_source(&folders, &["std::fs", "tokio::fs"], &[])
}

#[test]
fn only_env_opens_sockets() -> Result<()> {
    let folders = ["broker/src", "storage/src", "control-plane/src", "crates"];
    no_product_source(&folders, &["tokio::net", "std::net::Tcp", "std::net::Udp"], &[])
}

/// A task or thread that panics is missed: `VitalTasks` starts it, or a `JoinSet` of its owner.
#[test]
fn no_task_is_started_where_nobody_misses_it() -> Result<()> {
    let folders = ["broker/src", "storage/src", "control-plane/src", "crates"];
    let starts = ["tokio::spawn(", "task::spawn(", "thread::spawn(", "thread::Builder"];
    let missed_otherwise = [
        // Waits for a lock that would block a start; the start continues without it.
        "control-plane/src/checkpoint/tree.rs",
        // Ends with the operation it belongs to.
        "crates/object-io/src/backend/file/gate.rs",
        // Its end closes the instance, and a close joins it.
        "crates/library/src/instance.rs",
        // A fixture of tests, whose requests fail without it.
        "crates/testing/route-kit/src/memory_broker.rs",
        // Before there is a node, and after.
        "crates/cli-kit/src/output.rs",
        // Reads standard input, which may never end, until the command ends.
        "crates/ottla/src/cli/topic/produce.rs",
        "crates/ottla/src/run/mod.rs",
        "crates/telemetry/src/logs/mod.rs",
    ];
    no_product_source(&folders, &starts, &missed_otherwise)
}

/// A `select!` without an order draws one, which no seed repeats, and which hides what starves.
#[test]
fn every_select_has_an_order() -> Result<()> {
    for path in sources()? {
        let place = path.to_string_lossy();
        if is_test(&place) || place.starts_with("benches") {
            continue;
        }
        let source = std::fs::read_to_string(root().join(&path))?;
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for after in product.split("select! {\n").skip(1) {
            let mut lines = after.lines().map(str::trim).filter(|line| !line.starts_with("//"));
            ensure!(lines.next() == Some("biased;"), "{place}: a select! without `biased`");
        }
    }
    Ok(())
}

/// The most fields of a struct. One with more hides a concept that wants a name.
const FIELDS_MAX: usize = 15;

/// Structs with more fields. The list only gets shorter, but for messages whose fields Kafka defines.
const FIELDS_EXCEPTIONS: &[&str] = &[
    "crates/wire/src/messages/streams.rs: StreamsGroupHeartbeatRequest has 17",
    "crates/wire/src/messages/streams.rs: StreamsGroupHeartbeatResponse has 16",
    "tests/src/torture/report.rs: Counts has 17",
];

#[test]
fn structs_hold_one_concept() -> Result<()> {
    let mut large = Vec::new();
    for path in sources()? {
        let source = std::fs::read_to_string(root().join(&path))?;
        for (name, fields) in structs(&source) {
            if fields > FIELDS_MAX {
                large.push(format!("{}: {name} has {fields}", path.display()));
            }
        }
    }
    large.sort();
    ensure!(large == FIELDS_EXCEPTIONS, "more than {FIELDS_MAX} fields:\n{}", large.join("\n"));
    Ok(())
}

/// The structs of a formatted source with the number of their fields.
fn structs(source: &str) -> Vec<(&str, usize)> {
    let mut found = Vec::new();
    let mut lines = source.lines();
    while let Some(line) = lines.next() {
        let indent = line.len() - line.trim_start().len();
        let Some((before, name)) = line.split_once("struct ") else { continue };
        let is_item = before.trim().is_empty() || before.trim_start().starts_with("pub");
        if !is_item || !line.ends_with('{') {
            continue;
        }
        let end = format!("{}}}", &line[..indent]);
        let is_field = |line: &&str| {
            let text = line.trim_start();
            line.len() - text.len() == indent + 4
                && !text.starts_with("//")
                && !text.starts_with('#')
                && text.contains(": ")
        };
        let fields = lines.by_ref().take_while(|line| *line != end).filter(is_field).count();
        let name = name.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        found.push((name, fields));
    }
    found
}

/// No source of the product below these folders says one of these things, but for the `except`ed
/// files, which do; `env` may.
fn no_product_source(folders: &[&str], words: &[&str], except: &[&str]) -> Result<()> {
    let mut looked_at = 0;
    for path in sources()? {
        let place = path.to_string_lossy();
        let of_product = !is_test(&place)
            && !place.starts_with("crates/env/")
            && !place.starts_with("crates/testing/sim/src/nodes/");
        if !of_product || !folders.iter().any(|folder| place.starts_with(folder)) {
            continue;
        }
        looked_at += 1;
        let source = std::fs::read_to_string(root().join(&path))?;
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let said = words.iter().find(|word| product.contains(**word));
        match except.contains(&place.as_ref()) {
            true => ensure!(said.is_some(), "{place} is no exception any more"),
            false => ensure!(said.is_none(), "{place}: {}", said.copied().unwrap_or_default()),
        }
    }
    ensure!(looked_at > 50, "only {looked_at} sources found");
    Ok(())
}

#[test]
fn no_module_is_called_after_nothing() -> Result<()> {
    const NAMELESS: [&str; 4] = ["util", "utils", "common", "misc"];
    for path in sources()? {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        ensure!(!NAMELESS.contains(&stem.as_ref()), "{}: what is it about?", path.display());
    }
    Ok(())
}

/// The simulator and the fuzzer follow the rules of the product, although their folder is `testing`.
fn is_test(place: &str) -> bool {
    place.trim_start_matches("crates/testing/").contains("test")
}

/// Rust files in the checkout, the folders of builds left out.
fn sources() -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for folder in ["crates", "broker", "control-plane", "storage", "tests", "benches"] {
        walk(&root().join(folder), "rs", &mut found)?;
    }
    ensure!(found.len() > 50, "only {} sources found", found.len());
    Ok(found)
}

fn walk(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        // Two modules have the name of a build's folder.
        let is_build = path.ends_with("target") && !path.join("mod.rs").exists();
        if path.is_dir() && !is_build {
            walk(&path, ending, found)?;
        } else if path.extension().is_some_and(|extension| extension == ending) {
            found.push(path.strip_prefix(root()).unwrap_or(&path).to_owned());
        }
    }
    Ok(())
}
