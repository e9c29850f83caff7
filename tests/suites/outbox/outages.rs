//! A relay beside outages, a successor, and an idle table.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::process::run;
use ottla_tests::short_or;
use ottla_tests::wait::SOON;
use serde_json::Value;

use super::OutboxRig;

#[tokio::test]
async fn a_relay_waits_out_both_ends_and_yields_to_its_successor() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("outages", &["wal_sender_timeout=2s"]).await?;
    let mut relay = rig.relay(&["--delete"]);
    relay.start().await?;
    let slot = "SELECT active_pid, confirmed_flush_lsn FROM pg_replication_slots";

    rig.server.kill().await?;
    let before = rig.database.sql(slot).await?;
    rig.insert(&["a"]).await?;
    delay(Duration::from_secs(short_or(3, 90))).await;
    assert_eq!(rig.database.sql(slot).await?, before);
    assert_eq!(rig.database.sql("SELECT count(*) FROM outbox").await?, "1\n");
    // The shutdown does not wait for a confirmation.
    rig.database.restart().await?;
    rig.server.start().await?;
    rig.insert(&["b"]).await?;
    rig.expect(&["a", "b"]).await?;

    let mut successor = rig.relay(&["--delete"]);
    successor.start().await?;
    relay.until_failed("has taken over").await?;
    rig.insert(&["c"]).await?;
    rig.expect(&["a", "b", "c"]).await?;
    rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;
    successor.stop().await?;
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn an_idle_relay_releases_wal_and_notices_a_recreated_table() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("idle", &[]).await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    rig.database.sql("CREATE TABLE other AS SELECT generate_series(1, 100000)").await?;
    let end = rig.database.sql("SELECT pg_current_wal_lsn()").await?;
    let has_passed =
        format!("SELECT confirmed_flush_lsn >= '{}' FROM pg_replication_slots", end.trim());
    rig.database.until_true(&has_passed).await?;
    let mut status = relay.command("status")?;
    status.args(["-o", "json"]);
    let status: Value = serde_json::from_str(&run(status, SOON).await?)?;
    assert_eq!(status["items"][0]["active"], true);
    assert!(status["items"][0]["lag_bytes"].as_u64().is_some_and(|lag| lag < 1 << 20), "{status}");

    // An advanced slot is no gap.
    relay.kill().await?;
    relay.start().await?;
    rig.database.sql(&format!("DROP TABLE outbox; {}", ottla_tests::relay::OUTBOX_TABLE)).await?;
    relay.until_failed("lacks the table").await?;
    rig.done();
    Ok(())
}
