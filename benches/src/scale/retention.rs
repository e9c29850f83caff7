//! The cost of retention for a leader: the program `retention_speed` in `examples/`, which needs no servers.
//!
//! The wish: 100,000 partitions looked at in a minute for at most 5 % of a core, and a million extents trimmed
//! per second, at any depth.
//!
//! The figures are those of the state alone. In a cluster each trim is also an entry of the replicated log.

use std::time::Duration;

use anyhow::Result;
use ottla_benches::machine::beside_this_program;
use ottla_tests::process;
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(300);

/// See the module.
pub async fn run() -> Result<()> {
    let program = beside_this_program("examples/retention_speed")?;
    println!("\n{}", process::run(Command::new(program), TIMEOUT).await?);
    Ok(())
}
