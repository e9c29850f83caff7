//! The sessions in `docs/rest.md`, as typed.

use anyhow::{Context, Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root};
use tokio::process::Command;

use super::start;

/// Whether a text is the shown one, in which `…` stands for anything.
fn matches(printed: &str, shown: &str) -> bool {
    match shown.split_once('…') {
        None => printed == shown,
        Some((start, rest)) => printed.strip_prefix(start).is_some_and(|printed| {
            (0..=printed.len()).filter_map(|at| printed.get(at..)).any(|tail| matches(tail, rest))
        }),
    }
}

#[tokio::test]
async fn the_examples_of_the_manual_print_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-manual")?;
    let server = start(&scratch).await?;
    let address = server.rest().address().to_string();
    let page =
        std::fs::read_to_string(root().join("docs/rest.md"))?.replace("127.0.0.1:8082", &address);
    let sessions = page.split("```").filter_map(|block| block.strip_prefix("console"));
    let steps: Vec<&str> = sessions.flat_map(|session| session.split("\n$ ").skip(1)).collect();
    ensure!(steps.len() > 2);
    for step in steps {
        let joined = format!("{}\n", step.replace("\\\n", ""));
        let (typed, shown) = joined.split_once('\n').context("no line")?;
        let mut shell = Command::new("sh");
        shell.env("NO_PROXY", "127.0.0.1").arg("-c").arg(typed);
        let printed = process::run(shell, SOON).await?;
        ensure!(matches(printed.trim(), shown.trim()), "{typed}: {printed}");
    }
    scratch.done();
    Ok(())
}
