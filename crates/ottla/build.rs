//! Sets `OTTLA_COMMIT` for `ottla version` and `ottla_build_info`.
//!
//! The variable of the same name takes precedence, for builds from sources without `.git`.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=OTTLA_COMMIT");
    let named = env::var("OTTLA_COMMIT").ok().filter(|commit| !commit.trim().is_empty());
    let commit = named.or_else(checked_out).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=OTTLA_COMMIT={}", commit.trim());
}

/// The commit of this checkout.
fn checked_out() -> Option<String> {
    // Sources that were unpacked inside another repository must not report its commit.
    if !Path::new("../../.git").exists() {
        return None;
    }
    // The reflog changes with every commit. Cargo would rerun this at every build for a missing file.
    for name in ["HEAD", "logs/HEAD"] {
        let file = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
