//! The warnings and errors of the node in this process, in `node.log` of the test's folder.

use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::{Context, Result};
use ottla_tests::Scratch;
use tracing_subscriber::filter::LevelFilter;

static PATH: OnceLock<PathBuf> = OnceLock::new();

/// Captures the log from now on. A test calls it once.
pub fn capture(scratch: &Scratch) -> Result<()> {
    let path = scratch.path().join("node.log");
    let file = File::create(&path)?;
    PATH.set(path).ok().context("the log is captured already")?;
    let subscriber = tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_ansi(false);
    subscriber.with_writer(file).init();
    Ok(())
}

/// The number of lines that contain all of these parts.
pub fn lines_with(parts: &[&str]) -> Result<usize> {
    let captured = fs::read(PATH.get().context("the log is not captured")?)?;
    let captured = String::from_utf8_lossy(&captured);
    Ok(captured.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count())
}
