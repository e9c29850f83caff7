//! A PostgreSQL server with logical decoding, for the connector that reads its changes.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use anyhow::Result;
use ottla_tests::process::{Process, run};
use ottla_tests::{Scratch, ports, tool};
use tokio::process::Command;

use super::until;

/// The user that a server started by root runs as: PostgreSQL refuses root. Linux calls it `nobody`.
const NOBODY: u32 = 65_534;
/// Time of a command, at most.
const WITHIN: Duration = Duration::from_secs(60);

/// A running server. Dropping it ends it and removes its data.
#[derive(Debug)]
pub struct Postgres {
    port: u16,
    data: PathBuf,
    _process: Process,
}

impl Postgres {
    /// Makes a database and starts its server.
    pub async fn start(scratch: &Scratch) -> Result<Self> {
        let is_root = fs::metadata("/proc/self")?.uid() == 0;
        // The checkout may be in a folder that only root can open. A system's own PostgreSQL is outside.
        let programs = tool("postgres/bin")?.canonicalize()?;
        let program = |name: &str| {
            let mut command = Command::new(programs.join(name));
            if is_root {
                command.uid(NOBODY).gid(NOBODY);
            }
            command
        };
        let port = ports::free()?;
        let data = env::temp_dir().join(format!("ottla-postgres-{port}"));
        fs::create_dir(&data)?;
        if is_root {
            chown(&data, Some(NOBODY), Some(NOBODY))?;
        }
        let mut create = program("initdb");
        create.args(["--username=postgres", "--auth=trust", "--no-sync", "--pgdata"]).arg(&data);
        create.current_dir(&data);
        run(create, WITHIN).await?;
        let mut serve = program("postgres");
        serve.arg("-D").arg(&data).arg("-k").arg(&data).args(["-p", &port.to_string()]);
        serve.args(["-c", "wal_level=logical", "-c", "fsync=off"]).current_dir(&data);
        let process = Process::start("postgres", serve, &scratch.path().join("postgres.log"))?;
        let server = Self { port, data, _process: process };
        until(async || server.sql("SELECT 1").await, |answer| answer.trim() == "1").await?;
        Ok(server)
    }

    /// The port on 127.0.0.1. The user `postgres` needs no password.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Runs statements; returns what they select.
    pub async fn sql(&self, statements: &str) -> Result<String> {
        let mut client = Command::new(tool("postgres/bin/psql")?);
        client.args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-U", "postgres"]);
        client.args(["-v", "ON_ERROR_STOP=1", "-qtA", "-c", statements]);
        run(client, WITHIN).await
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // The server is killed after this: what it still writes is little.
        let _ = fs::remove_dir_all(&self.data);
    }
}
