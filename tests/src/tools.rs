//! The tools that `tests/tools/install.sh` installs, by the names that it uses.
//!
//! A test declares its tools in [`crate::isolate`], and may use no others. Programs that are no tests use any.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::{env, fs};

use anyhow::{Context, Result, ensure};

use crate::server::is_against_kafka;
use crate::{root, short_or};

/// The tools of the one test in this process.
static DECLARED: OnceLock<&[&str]> = OnceLock::new();

/// `.tools` in the checkout, unless `OTTLA_TOOLS` names another folder.
pub(crate) fn folder() -> PathBuf {
    root().join(env::var_os("OTTLA_TOOLS").unwrap_or_else(|| ".tools".into()))
}

/// Restricts this process to these tools.
pub(crate) fn declare(tools: &'static [&'static str]) -> Result<()> {
    DECLARED.set(tools).ok().context("a test declares its tools once")
}

/// One line for each of these tools that the system cannot have, with the reason and the remedy.
///
/// Fails for a tool whose installation was never tried: that is no reason to skip a test.
pub(crate) fn missing(tools: &[&str]) -> Result<Vec<String>> {
    let folder = folder();
    let describe = |name: &&str| {
        let record = fs::read_to_string(folder.join("missing").join(name)).unwrap_or_default();
        let (reason, remedy) = record.trim_end().split_once('\n').with_context(|| {
            format!("{name} is not installed: run tests/tools/install.sh {name}")
        })?;
        Ok(format!("{name} is missing: {reason}. To get it: {remedy}."))
    };
    tools.iter().filter(|name| !folder.join("stamps").join(name).exists()).map(describe).collect()
}

/// An installed program or folder, by its path below `.tools`.
///
/// Fails when it is missing, and in a test that does not declare its tool.
pub fn tool(path: &str) -> Result<PathBuf> {
    let name = owner(path);
    // These modes replace the server or the store of many tests.
    let is_of_mode =
        (name == "kafka" && is_against_kafka()) || (name == "versitygw" && short_or(false, true));
    ensure!(
        is_of_mode || DECLARED.get().is_none_or(|declared| declared.contains(&name)),
        "the test uses {path} without declaring it: add \"{name}\" to its isolate! line"
    );
    let tool = folder().join(path);
    ensure!(tool.exists(), "{} is missing: run tests/tools/install.sh {name}", tool.display());
    Ok(tool)
}

/// The tool that installs a path.
fn owner(path: &str) -> &str {
    match path.strip_prefix("bin/") {
        Some("rsyslogd") => "rsyslog",
        Some(program) if program.starts_with("client-") || program == "google-storage" => "go",
        Some(program) => program,
        None => path.split_once('/').map_or(path, |(folder, _)| folder),
    }
}
