//! The saved samples: one JSON file for each case, in `target/bench`.
//!
//! A case replaces its own file and leaves the others, so several invocations add up to one set of
//! results. Samples of different invocations never share a median.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result};
use ottla_benches::machine;
use ottla_tests::process;
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::report::Report;
use crate::{Bench, RECORDS, RUNS};

/// Below the root of the checkout.
const FOLDER: &str = "target/bench";
/// Time of a program that prints one line, at most.
const PRINTED_WITHIN: Duration = Duration::from_secs(10);

/// The samples of a case, and their origin.
#[derive(Debug, Serialize, Deserialize)]
pub struct CaseResult {
    pub case: String,
    pub provenance: Provenance,
    /// The duration of all runs.
    pub seconds: f64,
    pub report: Report,
}

/// The circumstances of an invocation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    pub machine: String,
    /// In UTC.
    pub date: String,
    /// The output of `ottla version` of the binary under test, with its commit.
    pub version: String,
    /// The variables before the command, as `NAME=value`: sizes other than the defaults.
    pub variables: Vec<String>,
    /// The names of the settings that the servers inherited from the environment.
    pub inherited_settings: Vec<String>,
    /// Whether the clients were built without optimisation.
    pub is_debug_build: bool,
}

impl Provenance {
    /// That of this invocation.
    pub async fn of(bench: &Bench) -> Result<Self> {
        let mut date = Command::new("date");
        date.args(["-u", "+%F"]);
        let mut version = Command::new(ottla_tests::ottla::binary()?);
        version.arg("version");
        let sizes = [("RUNS", bench.runs, RUNS), ("RECORDS", bench.records, RECORDS)];
        let changed = sizes.into_iter().filter(|(_, size, default)| size != default);
        let names = env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
        Ok(Self {
            machine: machine::description(),
            date: process::run(date, PRINTED_WITHIN).await?.trim().to_owned(),
            version: process::run(version, PRINTED_WITHIN).await?.trim().to_owned(),
            variables: changed
                .map(|(name, size, _)| format!("OTTLA_BENCH_{name}={size}"))
                .collect(),
            inherited_settings: names.filter(|name| name.starts_with("OTTLA__")).collect(),
            is_debug_build: cfg!(debug_assertions),
        })
    }

    /// The command that measures these cases again.
    pub fn command(&self, cases: &[&str]) -> String {
        let variables: String = self.variables.iter().map(|set| format!("{set} ")).collect();
        format!("{variables}make bench CASES=\"{}\"", cases.join(" "))
    }
}

impl CaseResult {
    /// Replaces the saved result of its case.
    pub fn save(&self, root: &Path) -> Result<()> {
        fs::create_dir_all(root.join(FOLDER))?;
        let path = root.join(FOLDER).join(format!("{}.json", self.case));
        let json = serde_json::to_vec_pretty(self)?;
        fs::write(&path, json).with_context(|| format!("write {}", path.display()))
    }
}

/// All saved results, by the name of their case.
pub fn load(root: &Path) -> Result<Vec<CaseResult>> {
    let folder = root.join(FOLDER);
    let mut results: Vec<CaseResult> = Vec::new();
    if !folder.exists() {
        return Ok(results);
    }
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let result = serde_json::from_slice(&fs::read(&path)?);
            results.push(result.with_context(|| format!("read {}", path.display()))?);
        }
    }
    results.sort_by(|a, b| a.case.cmp(&b.case));
    Ok(results)
}
