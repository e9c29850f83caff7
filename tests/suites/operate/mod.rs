//! The tools of an operator: `doctor`, alerts, runbooks, dashboards, pushed metrics and the console.

mod client_faults;
mod commands;
mod console;
mod drills;
mod prometheus;
mod push;
mod site;
mod workload;

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::ottla::binary;
use ottla_tests::wait::SOON;
use tokio::process::Command;
use tokio::time::Instant;

/// Looks until the result is wanted, for a minute. A failure has the last result.
async fn until<T: Debug>(
    awaited: &str,
    look: impl AsyncFn() -> Result<T>,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    until_within(SOON, awaited, look, is_wanted).await
}

async fn until_within<T: Debug>(
    bound: Duration,
    awaited: &str,
    look: impl AsyncFn() -> Result<T>,
    is_wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    let began = Instant::now();
    loop {
        let seen = look().await;
        ensure!(began.elapsed() < bound, "timed out waiting for {awaited}: {seen:#?}");
        if seen.as_ref().is_ok_and(&is_wanted) {
            return seen;
        }
        ottla_env::delay(Duration::from_millis(400)).await;
    }
}

/// A script as an operator types it, with `ottla` aimed at an admin port. It ends at its first failure.
fn shell(admin_port: u16, script: &str) -> Result<Command> {
    let mut shell = Command::new("bash");
    shell.args(["-euc", &format!("ottla() {{ \"$0\" \"$@\"; }}\n{script}")]).arg(binary()?);
    shell
        .env("OTTLA_ADMIN", format!("127.0.0.1:{admin_port}"))
        .env("AWS_EC2_METADATA_DISABLED", "true");
    Ok(shell)
}
