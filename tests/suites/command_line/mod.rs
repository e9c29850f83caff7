//! The command line as one tool: its examples, its spellings, its errors and its progress.

mod conventions;
mod cost;
mod examples;
mod machine;
mod manual;

use anyhow::{Result, ensure};
use ottla_tests::ottla::binary;
use ottla_tests::process;
use ottla_tests::wait::SOON;
use tokio::process::Command;

/// The binary with these words. They must name a target.
fn ottla(line: &str) -> Result<Command> {
    let mut command = Command::new(binary()?);
    command.args(line.split_whitespace()).env_clear();
    Ok(command)
}

/// Runs a command that must end with this code; returns its standard output and error.
async fn run(line: &str, code: i32) -> Result<(String, String)> {
    let ended = process::output(ottla(line)?, b"", SOON).await?;
    let (output, errors) = (String::from_utf8(ended.stdout)?, String::from_utf8(ended.stderr)?);
    ensure!(ended.status.code() == Some(code), "ottla {line}: {}\n{output}{errors}", ended.status);
    Ok((output, errors))
}
