//! Microsoft's emulator of Azure Blob Storage: Azurite, with one container.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use tokio::process::Command;
use tokio::time::Instant;

use crate::process::{Process, output};
use crate::{Scratch, ports, root, tool};

const READY_WITHIN: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(200);

/// Its only account, which is always the same.
pub const ACCOUNT: &str = "devstoreaccount1";
/// The account's key, which everybody knows.
pub const KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";
/// The container that exists when the server is up.
pub const CONTAINER: &str = "ottla";

/// A running server.
#[derive(Debug)]
pub struct Azurite {
    port: u16,
    /// Ends with this.
    _process: Process,
}

impl Azurite {
    /// Starts one with an empty container.
    pub async fn start_new(scratch: &Scratch) -> Result<Self> {
        let (folder, log) = (scratch.path().join("azurite"), scratch.path().join("azurite.log"));
        let port = ports::free()?;
        let process = start(&folder, &log, port).await?;
        Ok(Self { port, _process: process })
    }

    /// The endpoint of its account.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}/{ACCOUNT}", self.port)
    }
}

async fn start(folder: &Path, log: &Path, port: u16) -> Result<Process> {
    let mut command = Command::new(tool("azurite/node_modules/.bin/azurite-blob")?);
    command.args(["--blobHost", "127.0.0.1", "--blobPort", &port.to_string()]);
    command.args(["--skipApiVersionCheck", "--disableTelemetry", "--silent", "--location"]);
    command.arg(folder);
    let mut process = Process::start("azurite", command, log)?;
    let begin = Instant::now();
    while !has_container(port).await? {
        process.check_running()?;
        ensure!(begin.elapsed() < READY_WITHIN, "Azurite is not ready");
        delay(READY_POLL).await;
    }
    Ok(process)
}

/// Creates the container, unless it exists.
async fn has_container(port: u16) -> Result<bool> {
    let mut create = Command::new("node");
    create.arg(root().join("tests/tools/azurite/create-container.js"));
    create.args([&port.to_string(), CONTAINER]);
    Ok(output(create, b"", READY_WITHIN).await?.status.success())
}
