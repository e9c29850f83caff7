//! The files of the manual, and its workers as processes.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use ottla_tests::cluster::Cluster;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, jvm, tool};
use tokio::process::Command;

const PAGE: &str = include_str!("../../../docs/pipeline-workers.md");

/// The code block of the page whose first line names this file.
pub fn shown_file(name: &str) -> Result<&'static str> {
    let blocks = PAGE.split("```").skip(1).step_by(2);
    let mut files = blocks.filter_map(|block| Some(block.split_once('\n')?.1));
    let found = files.find(|file| file.lines().next().is_some_and(|line| line.ends_with(name)));
    found.with_context(|| format!("the page shows no {name}"))
}

/// A running worker.
pub struct Worker {
    file: PathBuf,
    address: String,
    process: Process,
}

impl Worker {
    /// Starts the worker in a file of the page. One that speaks HTTP stays with the broker at this place in the list.
    pub fn start(scratch: &Scratch, cluster: &Cluster, name: &str, broker: usize) -> Result<Self> {
        let file = scratch.path().join(name);
        std::fs::write(&file, shown_file(name)?)?;
        let is_http = name.ends_with(".mjs");
        let address =
            if is_http { cluster.brokers[broker].rest().url() } else { cluster.bootstrap() };
        let process = spawn(&file, &address)?;
        Ok(Self { file, address, process })
    }

    /// Fails if it has ended by itself.
    pub fn check_running(&mut self) -> Result<()> {
        self.process.check_running()
    }

    /// `kill -9`, and a new process.
    pub async fn replace(&mut self) -> Result<()> {
        self.process.check_running()?;
        self.process.kill().await?;
        self.process = spawn(&self.file, &self.address)?;
        Ok(())
    }
}

fn spawn(file: &Path, address: &str) -> Result<Process> {
    let mut command = match file.extension().and_then(|extension| extension.to_str()) {
        Some("py") => Command::new(tool("python/bin/python")?),
        Some("java") => jvm::command("java/jars")?,
        Some("mjs") => Command::new("node"),
        _ => bail!("no program runs {}", file.display()),
    };
    command.arg(file).arg(address);
    Process::start(&file.display().to_string(), command, &file.with_extension("log"))
}
