//! `ottla cluster health`, `/readyz` and the log under injected faults, and after their end.

mod operation;
mod quorum;
mod store;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{http, process};
use serde_json::Value;
use tokio::process::Command;

/// The exit code of `ottla cluster health` when something is wrong.
const UNHEALTHY: i32 = 10;

/// The end of a command.
#[derive(Debug)]
struct Printed {
    code: Option<i32>,
    output: String,
    errors: String,
}

/// Runs a command against the admin listener of a node.
async fn run(node: &Ottla, command: &str) -> Result<Printed> {
    run_at(node.admin_port(), command).await
}

async fn run_at(port: u16, command: &str) -> Result<Printed> {
    let mut ottla = Command::new(binary()?);
    ottla.args(command.split(' ')).args(["--admin", &format!("127.0.0.1:{port}")]);
    let ended = process::output(ottla, b"", SOON).await?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok(Printed {
        code: ended.status.code(),
        output: text(&ended.stdout),
        errors: text(&ended.stderr),
    })
}

/// Waits for a finding with this id about this node. Returns its line, with the remedy.
async fn until_found(asked: &Ottla, id: &str, node: Option<usize>) -> Result<String> {
    let wait = Wait::new("a finding", SOON);
    loop {
        let printed = run(asked, "cluster health -o json").await?;
        let output: Value = serde_json::from_str(&printed.output)?;
        let findings = output["findings"].as_array().context("the output has no findings")?;
        let is_it = |one: &&Value| one["id"] == id && one["node"] == Value::from(node);
        if let Some(found) = findings.iter().find(is_it) {
            let text = |key: &str| found[key].as_str().unwrap_or_default();
            let line = format!("{}; {}", text("message"), text("remedy"));
            let is_printed = printed.errors.contains(&format!("ottla: {line}\n"));
            ensure!(printed.code == Some(UNHEALTHY) && is_printed, "{printed:?}");
            return Ok(line);
        }
        wait.pause()
            .await
            .with_context(|| format!("no {id} of {node:?} in:\n{}", printed.errors))?;
    }
}

async fn until_healthy(asked: &Ottla) -> Result<()> {
    let printed = run(asked, "cluster health --wait=45").await?;
    ensure!(printed.code == Some(0) && printed.output == "healthy\n", "{printed:?}");
    Ok(())
}

/// The status and the body of `/readyz`.
async fn readiness(node: &Ottla) -> Result<(u16, String)> {
    http::get(node.admin_port(), "/readyz").await
}
