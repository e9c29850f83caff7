//! An emulator of Google Cloud Storage (`tests/clients/go/google-storage`), with one bucket in a folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::Instant;

use crate::process::Process;
use crate::{Scratch, ports, tool};

const READY_WITHIN: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(50);

/// The bucket that exists when the server is up.
pub const BUCKET: &str = "ottla";
/// A service account that sends no token.
pub const SERVICE_ACCOUNT: &str =
    r#"{"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true}"#;

/// A running server.
#[derive(Debug)]
pub struct GoogleStorage {
    folder: PathBuf,
    log: PathBuf,
    port: u16,
    process: Process,
}

impl GoogleStorage {
    /// Starts one with an empty bucket.
    pub async fn start_new(scratch: &Scratch) -> Result<Self> {
        let (folder, log) = (scratch.path().join("gcs"), scratch.path().join("gcs.log"));
        fs::create_dir_all(folder.join(BUCKET))?;
        let port = ports::free()?;
        let process = start(&folder, &log, port).await?;
        Ok(Self { folder, log, port, process })
    }

    /// The endpoint for clients.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// `kill -9`, and starts it again on the same port.
    pub async fn restart(&mut self) -> Result<()> {
        self.process.kill().await?;
        self.process = start(&self.folder, &self.log, self.port).await?;
        Ok(())
    }
}

async fn start(folder: &Path, log: &Path, port: u16) -> Result<Process> {
    let mut command = Command::new(tool("bin/google-storage")?);
    command.arg(port.to_string()).arg(folder);
    let mut process = Process::start("google-storage", command, log)?;
    let begin = Instant::now();
    while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
        process.check_running()?;
        ensure!(
            begin.elapsed() < READY_WITHIN,
            "the emulator of Google Cloud Storage is not ready"
        );
        delay(READY_POLL).await;
    }
    Ok(process)
}
