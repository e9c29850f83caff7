//! CloudEvents, with Python's SDK on both sides.

use anyhow::{Result, ensure};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, tool, topic};
use tokio::process::Command;

use super::start;

#[tokio::test]
async fn events_pass_between_http_and_a_kafka_client() -> Result<()> {
    ottla_tests::isolate!(Light, "python");
    let scratch = Scratch::new("rest-events")?;
    let server = start(&scratch).await?;
    let rest = server.rest();
    for name in ["from-http", "from-kafka"] {
        topic::create(&server.bootstrap(), name, 1).await?;
    }
    let mut python = Command::new(tool("python/bin/python")?);
    python.arg("-B").arg(root().join("tests/clients/python/cloud_events.py"));
    python.arg(rest.address().to_string()).arg(server.bootstrap());
    let report = process::run(python, 2 * SOON).await?;
    ensure!(report.trim() == "24 events to Kafka, 8 events in 3 modes to HTTP", "{report}");
    scratch.done();
    Ok(())
}
