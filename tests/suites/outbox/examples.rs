//! The examples of the help, and the first one of `docs/outbox.md`, run as typed.

use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::binary;
use ottla_tests::process::{Process, run};
use ottla_tests::root;
use ottla_tests::wait::{SOON, Wait};
use tokio::process::Command;

use super::{ORDERS, OutboxRig, key};

/// A shell whose variables name the rig's server and database.
fn shell(rig: &OutboxRig, line: &str) -> Result<Command> {
    let programs = binary()?.canonicalize()?;
    let path =
        format!("{}:{}", programs.parent().context("no folder")?.display(), env::var("PATH")?);
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {line}")]).env_clear().env("PATH", path);
    shell.env("OTTLA_BOOTSTRAP", rig.server.bootstrap()).env("DATABASE_URL", rig.database.url());
    shell.env("PGHOST", "127.0.0.1").env("PGPORT", rig.database.port().to_string());
    shell.env("PGUSER", "postgres");
    Ok(shell)
}

/// Runs a line. A relay runs until it streams.
async fn run_line(rig: &OutboxRig, line: &str) -> Result<()> {
    if !line.starts_with("ottla outbox run") {
        return run(shell(rig, line)?, SOON).await.map(drop);
    }
    let log = rig.scratch.path().join("example.log");
    fs::write(&log, "")?;
    let mut relay = Process::start(line, shell(rig, line)?, &log)?;
    let wait = Wait::new("the stream of an example", SOON);
    while !relay.output().contains("relaying ") {
        relay.check_running()?;
        wait.pause().await?;
    }
    relay.signal("TERM").await?;
    ensure!(relay.wait(SOON).await?.success(), "{line}: {}", relay.output());
    Ok(())
}

#[tokio::test]
async fn the_examples_of_the_page_and_of_the_help_work() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("examples", &[]).await?;
    let page = fs::read_to_string(root().join("docs/outbox.md"))?;
    let block = |language: &str| {
        let rest = page.split_once(&format!("```{language}\n")).context("no such block")?.1;
        rest.split("```").next().context("no end")
    };
    rig.database.sql(&format!("DROP TABLE outbox; {}", block("sql")?)).await?;
    for line in block("sh")?.lines() {
        run_line(&rig, line).await?;
    }
    assert_eq!(rig.read(ORDERS, 1).await?.iter().map(key).collect::<Vec<_>>(), ["42"]);

    for verb in ["", "run", "check", "status"] {
        let help = run(shell(&rig, &format!("ottla outbox {verb} --help"))?, SOON).await?;
        let (_, examples) = help.split_once("Examples:\n").context("no examples")?;
        for line in examples.lines().take_while(|line| !line.is_empty()) {
            run_line(&rig, line.trim()).await?;
        }
    }
    rig.done();
    Ok(())
}
