//! Commands act on the cluster that was meant, however it is named.

mod backup_page;
mod copies;
mod several_controllers;

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::process;
use tokio::process::Command;

/// Time of a command, at most.
const RUN_WITHIN: Duration = Duration::from_secs(60);

/// An operator's shell: a working directory, and perhaps `OTTLA_ADMIN`.
#[derive(Clone, Copy)]
struct Shell<'a> {
    directory: &'a Path,
    admin: Option<&'a str>,
}

impl<'a> Shell<'a> {
    fn new(directory: &'a Path) -> Self {
        Self { directory, admin: None }
    }

    fn command(self, line: &str) -> Result<Command> {
        let mut command = Command::new(binary()?);
        command.args(line.split_whitespace()).env_clear().current_dir(self.directory);
        command.envs(self.admin.map(|admin| ("OTTLA_ADMIN", admin)));
        Ok(command)
    }

    /// Runs a command that must end with this code; returns its standard output and error.
    async fn run(self, line: &str, input: &str, code: i32) -> Result<(String, String)> {
        let ended = process::output(self.command(line)?, input.as_bytes(), RUN_WITHIN).await?;
        let (output, errors) = (String::from_utf8(ended.stdout)?, String::from_utf8(ended.stderr)?);
        ensure!(
            ended.status.code() == Some(code),
            "ottla {line}: {}\n{output}{errors}",
            ended.status
        );
        Ok((output, errors))
    }

    /// The output of a command that succeeds.
    async fn ask(self, line: &str) -> Result<String> {
        Ok(self.run(line, "", 0).await?.0)
    }

    /// Runs a command that changes something; returns the target that it prints.
    async fn change(self, line: &str) -> Result<String> {
        let (_, errors) = self.run(line, "", 0).await?;
        let target = errors.lines().find(|line| line.starts_with("target: cluster "));
        ensure!(target.is_some(), "ottla {line} printed no target: {errors}");
        Ok(target.unwrap_or_default().to_owned())
    }

    /// Runs a command that must fail for this reason.
    async fn refuses(self, line: &str, reason: &str) -> Result<()> {
        let (_, errors) = self.run(line, "", 1).await?;
        ensure!(errors.contains(reason), "ottla {line}: no {reason:?} in {errors}");
        Ok(())
    }

    async fn is_paused(self, job: &str, target: &str) -> Result<bool> {
        Ok(self.ask(&format!("{job} status {target}")).await?.contains("(paused)"))
    }
}

fn admin_of(node: &Ottla) -> String {
    format!("127.0.0.1:{}", node.admin_port())
}

fn data_dir_of(node: &Ottla) -> String {
    format!("--data-dir {}", node.data().display())
}

async fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(from).arg(to);
    process::run(copy, RUN_WITHIN).await.map(drop)
}
