//! A program that was written against a release keeps working.
//!
//! `tests/fixtures/interfaces/` has a folder for each release, and its README says how to add one. Each test describes
//! one interface as it is now, and compares it with the same description in every folder. Additions pass.
//!
//! | Module | Task |
//! | --- | --- |
//! | `names` | commands, flags, settings, metrics and Kafka's APIs |
//! | `output` | the JSON that commands print, and the plans of `ottla apply` |
//! | `routes` | the OpenAPI files |
//! | `statuses` | the users that each route admits |
//! | `chart` | the values of the Helm chart |
//! | `listing`, `schema` | the two comparisons: of names with their types, and of JSON schemas |

mod chart;
mod listing;
mod names;
mod output;
mod routes;
mod schema;
mod statuses;

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla_tests::root;

const FIXTURES: &str = "tests/fixtures/interfaces";

/// The variable that names a release whose missing files are written.
const SAVE: &str = "OTTLA_SAVE_INTERFACES";

/// Compares the present text of a file with that of each release.
///
/// `breaks` gets the released text and then the present one, and returns a line for each incompatible change.
fn check(
    file: &str,
    present: &str,
    breaks: impl Fn(&str, &str) -> Result<Vec<String>>,
) -> Result<()> {
    if let Some(release) = env::var_os(SAVE) {
        let path = root().join(FIXTURES).join(release).join(file);
        if !path.exists() {
            fs::create_dir_all(path.parent().context("no folder")?)?;
            fs::write(path, present)?;
        }
    }
    // A release lacks the files of interfaces that came after it.
    let paths = releases()?.into_iter().map(|folder| folder.join(file));
    let paths: Vec<PathBuf> = paths.filter(|path| path.exists()).collect();
    ensure!(!paths.is_empty(), "no release in {FIXTURES} has {file}");
    let mut report = String::new();
    for path in paths {
        let found = breaks(&fs::read_to_string(&path)?, present)?;
        if !found.is_empty() {
            report.push_str(&format!("\n{}:\n  {}", path.display(), found.join("\n  ")));
        }
    }
    ensure!(report.is_empty(), "these changes break programs of users:{report}");
    Ok(())
}

/// The folders of the releases.
fn releases() -> Result<Vec<PathBuf>> {
    let mut folders = Vec::new();
    for entry in fs::read_dir(root().join(FIXTURES))? {
        folders.push(entry?.path());
    }
    folders.retain(|path| path.is_dir());
    folders.sort();
    Ok(folders)
}

/// A file of the checkout.
fn read(path: &str) -> Result<String> {
    fs::read_to_string(root().join(path)).with_context(|| format!("read {path}"))
}
