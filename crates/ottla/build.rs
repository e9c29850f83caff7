//! Sets `OTTLA_COMMIT` for `ottla version` and `ottla_build_info`, and links the unwinder statically.
//!
//! The variable of the same name takes precedence, for builds from sources without `.git`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// With GCC's unwinder in it, the binary needs only the C library. A linker that refuses this builds without it.
const STATIC_UNWINDER: &str = "-Wl,--whole-archive,-lgcc_eh,--no-whole-archive";

fn main() {
    if links_with(STATIC_UNWINDER) == Some(true) {
        println!("cargo::rustc-link-arg-bins={STATIC_UNWINDER}");
    }
    println!("cargo::rerun-if-env-changed=OTTLA_COMMIT");
    let named = env::var("OTTLA_COMMIT").ok().filter(|commit| !commit.trim().is_empty());
    let commit = named.or_else(checked_out).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=OTTLA_COMMIT={}", commit.trim());
}

/// Whether a program links with this argument, by the linker and the flags of this build.
fn links_with(argument: &str) -> Option<bool> {
    let folder = PathBuf::from(env::var_os("OUT_DIR")?);
    fs::write(folder.join("probe.rs"), "fn main() {}").ok()?;
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").ok()?;
    let linked = Command::new(env::var_os("RUSTC")?)
        .args(["probe.rs", "--target", &env::var("TARGET").ok()?])
        .args(flags.split('\x1f').filter(|flag| !flag.is_empty()))
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .arg(format!("-Clink-arg={argument}"))
        .current_dir(folder)
        .output();
    Some(linked.ok()?.status.success())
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
