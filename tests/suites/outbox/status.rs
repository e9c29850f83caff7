//! The status that a relay leaves in the cluster.

use anyhow::{Result, ensure};

use super::OutboxRig;
use crate::job_status::{until_finding, until_job, watchful};

#[tokio::test]
async fn the_cluster_knows_the_dead_letters_of_a_relay_its_failure_and_its_end() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("status", &[]).await?;
    rig.server.stop().await?;
    rig.server = watchful(rig.server);
    rig.server.start().await?;
    rig.create_topic("dead", &[]).await?;
    let mut relay = rig.relay(&["--dead-letter-topic=dead"]);
    relay.start().await?;
    let unfit = "INSERT INTO outbox (aggregatetype, aggregateid, type, payload) VALUES ('a b', 'k', 'T', '{}')";
    rig.database.sql(unfit).await?;
    rig.insert(&["a", "b"]).await?;
    let job = until_job(&rig.server, "outbox", |job| job["losses"]["rejected"] == 1).await?;
    ensure!(job["state"] == "running" && job["progress"]["lag"].is_u64(), "{job}");

    rig.database.kill().await?;
    let job = until_job(&rig.server, "outbox", |job| job["state"] == "failing").await?;
    ensure!(job["progress"]["lag"].is_null(), "{job}");
    rig.database.restart().await?;
    let job = until_job(&rig.server, "outbox", |job| job["state"] == "running").await?;
    ensure!(job["losses"]["rejected"] == 1, "{job}");
    until_finding(&rig.server, "job_failing", false).await?;

    relay.kill().await?;
    let job = until_job(&rig.server, "outbox", |job| job["state"] == "failing").await?;
    ensure!(job["error"].to_string().contains("stopped reporting"), "{job}");
    ensure!(job["progress"]["lag"].is_null(), "{job}");
    until_finding(&rig.server, "job_failing", true).await?;
    rig.done();
    Ok(())
}
