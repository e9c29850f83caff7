//! The example at the top of `docs/registry.md`, as typed.

use anyhow::{Context, Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process};
use tokio::process::Command;

use super::start;

#[tokio::test]
async fn the_example_of_the_manual_prints_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-manual")?;
    let server = start(&scratch).await?;
    let address = server.registry().address().to_string();
    let page = include_str!("../../../docs/registry.md");
    let example = page.split("```").nth(1).context("no example")?;
    let steps: Vec<&str> = example.split("\n$ ").skip(1).collect();
    ensure!(!steps.is_empty());
    for step in steps {
        let (typed, shown) = step.split_once('\n').context("no output")?;
        let mut shell = Command::new("sh");
        shell.env("NO_PROXY", "127.0.0.1").arg("-c").arg(typed.replace("127.0.0.1:8081", &address));
        let printed = process::run(shell, SOON).await?;
        ensure!(printed.starts_with(shown.trim_end().trim_end_matches('…')), "{typed}: {printed}");
    }
    scratch.done();
    Ok(())
}
