//! Clients that name their zone exchange no record with brokers of another one: no Produce or Fetch request goes there.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::process::run;
use ottla_tests::{Scratch, kcat, topic};
use tokio::process::Command;

use super::ZONES;

const TOPIC: &str = "of-all-zones";
/// Without zones, some of them would be led elsewhere.
const PARTITIONS: i32 = 8;
/// Records that each zone writes.
const RECORDS: usize = 1_000;
/// Bytes between zones of the four clients, at most. They are requests for versions and metadata, with their responses:
/// about a kilobyte each time. A metadata response names the brokers of all zones, and librdkafka connects to any of them
/// while it has no connection.
const METADATA_BYTES_MAX: f64 = 10_000.0;
const WITHIN: Duration = Duration::from_secs(60);

/// kcat as a client of a zone, which knows the broker there to begin with.
fn kcat(bootstrap: &str, zone: &str) -> Result<Command> {
    let mut command = kcat::command()?;
    command.args(["-b", bootstrap, "-t", TOPIC, "-X", &format!("client.id=kcat,zone={zone}")]);
    Ok(command)
}

/// In each zone a client writes to all partitions and reads all of them, what the other zones wrote included.
pub async fn write_and_read_in_zones(scratch: &Scratch, cluster: &Cluster) -> Result<()> {
    topic::create(&cluster.bootstrap(), TOPIC, PARTITIONS).await?;
    let lines = scratch.path().join("lines.txt");
    fs::write(&lines, "a record\n".repeat(RECORDS))?;
    for (zone, broker) in ZONES.iter().zip(&cluster.brokers) {
        let mut produce = kcat(&broker.bootstrap(), zone)?;
        produce.args(["-P", "-l"]).arg(&lines);
        run(produce, WITHIN).await?;
    }
    let (mut same, mut cross, mut misplaced) = (0.0, 0.0, 0.0);
    for (zone, broker) in ZONES.iter().zip(&cluster.brokers) {
        let mut consume = kcat(&broker.bootstrap(), zone)?;
        consume.args(["-C", "-q", "-o", "beginning", "-e"]);
        let read = run(consume, WITHIN).await?.lines().count();
        ensure!(read == ZONES.len() * RECORDS, "{read} records in zone {zone}");

        let scrape = broker.scrape().await?;
        misplaced += scrape.sum("ottla_kafka_misplaced_requests_total", &[]);
        for bytes in ["ottla_kafka_received_bytes_total", "ottla_kafka_sent_bytes_total"] {
            same += scrape.sum(bytes, &[("locality", "same")]);
            cross += scrape.sum(bytes, &[("locality", "cross")]);
        }
    }
    ensure!(misplaced == 0.0, "{misplaced} requests for records went to another zone");
    // Not 0: librdkafka asks any broker for metadata. `zone_cache.rs` has clients that do not, and 0.
    ensure!(cross < METADATA_BYTES_MAX, "{cross} bytes between zones, {same} within them");
    Ok(())
}
