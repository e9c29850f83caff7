//! Scripts as an operator types them, with the binary under test as `ottla`.

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use crate::ottla::binary;
use crate::process;
use crate::wait::SOON;

/// A shell that inherits no variable, and ends at the script's first failure.
pub fn shell(script: &str) -> Result<Command> {
    let programs = binary()?.parent().context("no folder")?.display().to_string();
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).env_clear().env("PATH", format!("{programs}:/usr/bin:/bin"));
    Ok(shell)
}

/// Runs a shell that must end with this code. Returns its output, and after a failure its errors.
pub async fn exits_with(shell: Command, code: i32) -> Result<String> {
    let script = shell.as_std().get_args().last().unwrap_or_default().display().to_string();
    let ended = process::output(shell, b"", SOON).await?;
    let output = String::from_utf8(ended.stdout)?;
    let errors = String::from_utf8(ended.stderr)?;
    ensure!(ended.status.code() == Some(code), "{script}: {}\n{output}{errors}", ended.status);
    Ok(if code == 0 { output } else { errors })
}
