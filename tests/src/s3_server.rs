//! An S3 server over a folder: versitygw or MinIO.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::process::Process;
use crate::versitygw::{ACCESS_KEY, BUCKET, SECRET_KEY};
use crate::wait::Wait;
use crate::{Scratch, http, ports, tool};

const READY_WITHIN: Duration = Duration::from_secs(120);

/// The program that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum S3Software {
    /// versitygw, which keeps each object as a plain file.
    Versitygw,
    /// MinIO, which takes more of the machine.
    Minio,
}

/// A running S3 server, with the bucket and the credentials of [`crate::versitygw`].
#[derive(Debug)]
pub struct S3Server {
    software: S3Software,
    keeps_alive: bool,
    folder: PathBuf,
    log: PathBuf,
    port: u16,
    process: Process,
}

impl S3Server {
    /// Starts versitygw with an empty bucket.
    pub async fn start_new(scratch: &Scratch) -> Result<Self> {
        Self::start(scratch, S3Software::Versitygw).await
    }

    /// The same, whose connections carry several requests, as those of a cloud's store.
    pub async fn start_keeping_alive(scratch: &Scratch) -> Result<Self> {
        Self::start_with(scratch, S3Software::Versitygw, true).await
    }

    /// Starts this software with an empty bucket.
    pub async fn start(scratch: &Scratch, software: S3Software) -> Result<Self> {
        Self::start_with(scratch, software, false).await
    }

    async fn start_with(
        scratch: &Scratch,
        software: S3Software,
        keeps_alive: bool,
    ) -> Result<Self> {
        let folder = scratch.path().join("s3");
        // A bucket is a folder of its folder.
        fs::create_dir_all(folder.join(BUCKET))?;
        let log = scratch.path().join(format!("{}.log", software.name()));
        let port = ports::free()?;
        let process = software.start(&folder, &log, port, keeps_alive).await?;
        Ok(Self { software, keeps_alive, folder, log, port, process })
    }

    /// `kill -9`, and starts it again on the same port.
    pub async fn restart(&mut self) -> Result<()> {
        if self.process.id().is_ok() {
            self.process.kill().await?;
        }
        self.process =
            self.software.start(&self.folder, &self.log, self.port, self.keeps_alive).await?;
        Ok(())
    }

    /// `kill -9`; [`S3Server::restart`] starts it again.
    pub async fn kill(&mut self) -> Result<()> {
        self.process.kill().await
    }

    /// Its process.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// The address of its listener.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port))
    }

    /// The endpoint for S3 clients.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }
}

impl S3Software {
    /// The name of its program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Versitygw => "versitygw",
            Self::Minio => "minio",
        }
    }

    async fn start(
        self,
        folder: &Path,
        log: &Path,
        port: u16,
        keeps_alive: bool,
    ) -> Result<Process> {
        let mut command = Command::new(tool(&format!("bin/{}", self.name()))?);
        let address = format!("127.0.0.1:{port}");
        match self {
            Self::Versitygw => {
                command.args(keeps_alive.then_some("--keep-alive"));
                command.args(["--port", &address, "--quiet", "posix"]);
                command.env("ROOT_ACCESS_KEY", ACCESS_KEY).env("ROOT_SECRET_KEY", SECRET_KEY);
            }
            Self::Minio => {
                command.args(["server", "--quiet", "--address", &address]);
                command.env("MINIO_ROOT_USER", ACCESS_KEY).env("MINIO_ROOT_PASSWORD", SECRET_KEY);
                // No web console, which would take another port; no look for a newer version.
                command.env("MINIO_BROWSER", "off").env("MINIO_UPDATE", "off");
            }
        }
        command.arg(folder);
        let mut process = Process::start(self.name(), command, log)?;
        let wait = Wait::new("the S3 server to be ready", READY_WITHIN);
        while !self.is_ready(port).await {
            process.check_running()?;
            wait.pause().await?;
        }
        Ok(process)
    }

    async fn is_ready(self, port: u16) -> bool {
        match self {
            Self::Versitygw => TcpStream::connect(("127.0.0.1", port)).await.is_ok(),
            Self::Minio => matches!(http::get(port, "/minio/health/ready").await, Ok((200, _))),
        }
    }
}
