//! A PostgreSQL server with logical decoding.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::{env, fs};

use anyhow::{Context, Result};
use tokio::process::Command;

use crate::process::{Process, run, send_signal};
use crate::wait::{SOON, Wait};
use crate::{Scratch, ports, tool};

/// The user that a server started by root runs as: PostgreSQL refuses root. Linux calls it `nobody`.
const NOBODY: u32 = 65_534;

/// A killed server leaves its writes in the page cache, and no shared memory outside its folder.
const SETTINGS: [&str; 5] = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "wal_level=logical",
    "fsync=off",
    "dynamic_shared_memory_type=mmap",
];

/// A server with its data. Dropping it ends it and removes the data.
#[derive(Debug)]
pub struct Postgres {
    port: u16,
    data: PathBuf,
    programs: PathBuf,
    log: PathBuf,
    is_root: bool,
    /// The settings of its next start beside the usual ones, as `name=value`.
    pub settings: Vec<String>,
    process: Option<Process>,
}

impl Postgres {
    /// Makes a database and starts its server.
    pub async fn start(scratch: &Scratch) -> Result<Self> {
        Self::start_with(scratch, &[]).await
    }

    /// The same with settings, as `name=value`.
    pub async fn start_with(scratch: &Scratch, settings: &[&str]) -> Result<Self> {
        Self::start_tool(scratch, "postgres", settings).await
    }

    /// The same with the programs of a tool, such as `postgres-18`.
    pub async fn start_tool(scratch: &Scratch, name: &str, settings: &[&str]) -> Result<Self> {
        let programs = tool(&format!("{name}/bin"))?.canonicalize()?;
        let mut server = Self::without_data(scratch, programs, settings)?;
        let mut create = server.program("initdb");
        create.args([
            "--username=postgres",
            "--auth=trust",
            "--encoding=UTF8",
            "--no-locale",
            "--no-sync",
        ]);
        run(create, SOON).await?;
        server.restart().await?;
        Ok(server)
    }

    /// Starts a standby of this server. Its name is also that of its physical slot.
    pub async fn start_standby(
        &self,
        scratch: &Scratch,
        name: &str,
        settings: &[&str],
    ) -> Result<Self> {
        let mut standby = Self::without_data(scratch, self.programs.clone(), settings)?;
        let mut copy = standby.program("pg_basebackup");
        copy.args(["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--create-slot"]);
        copy.args(["--slot", name, "--dbname", &format!("{}?application_name={name}", self.url())]);
        copy.arg("--pgdata").arg(&standby.data);
        run(copy, SOON).await?;
        standby.restart().await?;
        Ok(standby)
    }

    fn without_data(scratch: &Scratch, programs: PathBuf, settings: &[&str]) -> Result<Self> {
        let port = ports::free()?;
        let server = Self {
            port,
            // The checkout may be in a folder that only root can open. A system's own PostgreSQL is outside.
            data: env::temp_dir().join(format!("ottla-postgres-{}-{port}", std::process::id())),
            programs,
            log: scratch.path().join(format!("postgres-{port}.log")),
            is_root: fs::metadata("/proc/self")?.uid() == 0,
            settings: settings.iter().map(|setting| setting.to_string()).collect(),
            process: None,
        };
        fs::create_dir(&server.data)?;
        fs::set_permissions(&server.data, fs::Permissions::from_mode(0o700))?;
        server.hand_over(&server.data)?;
        Ok(server)
    }

    /// The port on 127.0.0.1. The user `postgres` needs no password.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The URL of that user, for the database `postgres`.
    pub fn url(&self) -> String {
        format!("postgres://postgres@127.0.0.1:{}/postgres", self.port)
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Writes a file into the data directory, which only the server can read.
    pub fn write_file(&self, name: &str, content: &str) -> Result<()> {
        let path = self.data.join(name);
        fs::write(&path, content)?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        self.hand_over(&path)
    }

    /// A client program such as `psql` or `pgbench`, whose variables name this server.
    pub fn client(&self, program: &str) -> Result<Command> {
        let mut client = Command::new(self.programs.join(program));
        client.env_clear().env("PGHOST", "127.0.0.1").env("PGPORT", self.port.to_string());
        client.env("PGUSER", "postgres").env("PGDATABASE", "postgres");
        Ok(client)
    }

    /// Runs statements in one transaction; returns what they select.
    pub async fn sql(&self, statements: &str) -> Result<String> {
        let mut client = self.client("psql")?;
        client.args(["-v", "ON_ERROR_STOP=1", "-XqtA", "-c", statements]);
        run(client, SOON).await
    }

    /// Repeats a query until it selects `true`.
    pub async fn until_true(&self, query: &str) -> Result<()> {
        let wait = Wait::new("a condition in the database", SOON);
        loop {
            match self.sql(query).await {
                Ok(answer) if answer == "t\n" => return Ok(()),
                other => wait.pause().await.with_context(|| format!("{query}: {other:?}"))?,
            }
        }
    }

    /// `kill -9` of the server and of all its processes.
    pub async fn kill(&mut self) -> Result<()> {
        let mut process = self.process.take().context("PostgreSQL does not run")?;
        // A frozen server neither starts nor reaps a child, so these ids stay theirs.
        process.signal("STOP").await?;
        let id = process.id()?;
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children"))?;
        send_signal(children.trim(), "KILL").await?;
        process.kill().await
    }

    /// Its fast shutdown.
    pub async fn stop(&mut self) -> Result<()> {
        let mut process = self.process.take().context("PostgreSQL does not run")?;
        process.signal("INT").await?;
        process.wait(SOON).await.map(drop)
    }

    /// Starts it again on the same port, after a stop if it runs.
    pub async fn restart(&mut self) -> Result<()> {
        if self.process.is_some() {
            self.stop().await?;
        }
        let wait = Wait::new("the start of PostgreSQL", SOON);
        loop {
            // It refuses to start while a killed process still has its memory.
            if self.process.as_mut().is_none_or(|process| process.check_running().is_err()) {
                let mut serve = self.program("postgres");
                serve.args(["-p", &self.port.to_string()]);
                for setting in SETTINGS.into_iter().chain(self.settings.iter().map(String::as_str))
                {
                    serve.args(["-c", setting]);
                }
                self.process = Some(Process::start("postgres", serve, &self.log)?);
            }
            match self.sql("SELECT 1").await {
                Ok(_) => return Ok(()),
                Err(error) => wait.pause().await.context(error)?,
            }
        }
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new(self.programs.join(name));
        command.env("PGDATA", &self.data).current_dir(&self.data);
        if self.is_root {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn hand_over(&self, path: &Path) -> Result<()> {
        if self.is_root {
            chown(path, Some(NOBODY), Some(NOBODY))?;
        }
        Ok(())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Unlike a kill, this frees the server's segment of System V memory.
        if let Some(id) = self.process.as_ref().and_then(|process| process.id().ok()) {
            let mut quit = std::process::Command::new("sh");
            let wait = "for _ in $(seq 500); do [ -e postmaster.pid ] && sleep 0.01 || break; done";
            quit.args(["-c", &format!("kill -s QUIT {id}; {wait}")]).current_dir(&self.data);
            let _ = quit.stderr(Stdio::null()).status();
        }
        let _ = fs::remove_dir_all(&self.data);
    }
}
