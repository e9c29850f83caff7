//! The Go tests of the driver for Sarama.

use anyhow::{Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{process, tool};
use tokio::process::Command;

#[tokio::test]
async fn the_driver_closes_its_producer_only_after_all_retries() -> Result<()> {
    ottla_tests::isolate!(Light, "go");
    let mut tests = Command::new(tool("bin/client-sarama-tests")?);
    tests.arg("-test.v");
    let printed = process::run(tests, SOON).await?;
    ensure!(printed.contains("--- PASS"), "{printed}");
    Ok(())
}
