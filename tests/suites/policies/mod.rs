//! The policies of topics: tags, partitions that grow with the load, and storage classes by age.

mod growth;
mod storage_classes;
mod tags;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, script, topic};

/// Runs a script against a node. Returns whether it succeeded, with its output and its errors.
async fn shell(node: &Ottla, script: &str) -> Result<(bool, String)> {
    let mut shell = script::shell(script)?;
    shell.env("OTTLA_ADMIN", format!("127.0.0.1:{}", node.admin_port()));
    let ended = process::output(shell, b"", SOON).await?;
    Ok((ended.status.success(), String::from_utf8([ended.stdout, ended.stderr].concat())?))
}

async fn run(node: &Ottla, script: &str) -> Result<String> {
    let (has_succeeded, printed) = shell(node, script).await?;
    ensure!(has_succeeded, "{script}:\n{printed}");
    Ok(printed)
}

async fn refused(node: &Ottla, script: &str, reason: &str) -> Result<()> {
    let (has_succeeded, printed) = shell(node, script).await?;
    ensure!(!has_succeeded && printed.contains(reason), "{script}:\n{printed}");
    Ok(())
}

/// The first example of a page.
fn example(page: &str) -> Result<&str> {
    page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next()).context("no example")
}
