//! The example at the top of `docs/registry.md`, as typed.

use anyhow::Result;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process};
use tokio::process::Command;

use super::start;
use crate::transcript;

#[tokio::test]
async fn the_example_of_the_manual_prints_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("registry-manual")?;
    let server = start(&scratch).await?;
    let address = server.registry().address().to_string();
    let page = include_str!("../../../docs/registry.md").replace("127.0.0.1:8081", &address);
    for step in transcript::steps(&page)? {
        let mut shell = Command::new("sh");
        shell.env("NO_PROXY", "127.0.0.1").arg("-c").arg(&step.typed);
        step.check(&process::run(shell, SOON).await?)?;
    }
    scratch.done();
    Ok(())
}
