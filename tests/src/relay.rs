//! `ottla outbox run` as a process.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use crate::ottla::binary;
use crate::process::Process;
use crate::wait::{SOON, Wait};
use crate::{Scratch, ports};

/// A table with Debezium's columns.
pub const OUTBOX_TABLE: &str = "CREATE TABLE outbox (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), \
    aggregatetype text, aggregateid text, type text, payload jsonb)";

/// The word that a relay logs for each stream that it begins.
const STREAMING: &str = "relaying ";

/// A relay, running or not. Dropping it kills it.
#[derive(Debug)]
pub struct OutboxRelay {
    /// The flags of its next start.
    pub flags: Vec<String>,
    /// Another binary than that of the tests.
    pub binary: Option<PathBuf>,
    log: PathBuf,
    /// The bytes of the log before its last start.
    logged_before: usize,
    process: Option<Process>,
}

impl OutboxRelay {
    /// A relay between a database's URL and some brokers.
    pub fn new(scratch: &Scratch, database: &str, bootstrap: &str, flags: &[&str]) -> Self {
        let ends = ["--database", database, "--bootstrap", bootstrap];
        Self {
            flags: ends.iter().chain(flags).map(|flag| flag.to_string()).collect(),
            binary: None,
            // A port is a number that no other relay of the test has.
            log: scratch.path().join(format!("relay-{}.log", ports::free().unwrap_or_default())),
            logged_before: 0,
            process: None,
        }
    }

    /// A command of `ottla outbox` with its flags, and without any variable.
    pub fn command(&self, verb: &str) -> Result<Command> {
        let mut command = Command::new(self.binary.clone().map_or_else(binary, Ok)?);
        command.env_clear().args(["outbox", verb]).args(&self.flags);
        Ok(command)
    }

    /// Starts the process.
    pub fn spawn(&mut self) -> Result<()> {
        self.logged_before = std::fs::read(&self.log).map_or(0, |log| log.len());
        self.process = Some(Process::start("relay", self.command("run")?, &self.log)?);
        Ok(())
    }

    /// Starts it, and waits for its stream.
    pub async fn start(&mut self) -> Result<()> {
        self.spawn()?;
        self.until_logged(STREAMING).await
    }

    /// Waits until the running process has logged a text.
    pub async fn until_logged(&mut self, text: &str) -> Result<()> {
        let wait = Wait::new("a line of the relay", SOON);
        while !self.output().contains(text) {
            self.process()?.check_running().with_context(|| self.output())?;
            wait.pause().await.with_context(|| format!("{text:?} in {}", self.output()))?;
        }
        Ok(())
    }

    /// The output since its last start.
    pub fn output(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&log[self.logged_before..]).into_owned()
    }

    /// `kill -9`. Fails if it has ended by itself.
    pub async fn kill(&mut self) -> Result<()> {
        self.process()?.check_running()?;
        self.process()?.kill().await
    }

    /// SIGTERM, which must end it with success.
    pub async fn stop(&mut self) -> Result<()> {
        self.process()?.signal("TERM").await?;
        let status = self.process()?.wait(SOON).await?;
        ensure!(status.success(), "SIGTERM ended the relay with {status}: {}", self.output());
        Ok(())
    }

    /// Waits until it fails by itself, with a text in its output.
    pub async fn until_failed(&mut self, text: &str) -> Result<()> {
        let status = self.process()?.wait(SOON).await.with_context(|| self.output())?;
        let output = self.output();
        ensure!(
            !status.success() && output.contains(text),
            "{status}, expected {text:?}: {output}"
        );
        Ok(())
    }

    /// Starts it, and expects that failure.
    pub async fn start_refused(&mut self, text: &str) -> Result<()> {
        self.spawn()?;
        self.until_failed(text).await
    }

    /// The process of its last start.
    pub fn process(&mut self) -> Result<&mut Process> {
        self.process.as_mut().context("the relay was not started")
    }
}
