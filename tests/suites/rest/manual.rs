//! The sessions in `docs/rest.md`, as typed.

use anyhow::Result;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root};
use tokio::process::Command;

use super::start;
use crate::transcript;

#[tokio::test]
async fn the_examples_of_the_manual_print_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-manual")?;
    let server = start(&scratch).await?;
    let address = server.rest().address().to_string();
    let page =
        std::fs::read_to_string(root().join("docs/rest.md"))?.replace("127.0.0.1:8082", &address);
    for step in transcript::steps(&page)? {
        let mut shell = Command::new("sh");
        shell.env("NO_PROXY", "127.0.0.1").arg("-c").arg(&step.typed);
        step.check(&process::run(shell, SOON).await?)?;
    }
    scratch.done();
    Ok(())
}
