//! A relay on a primary with a standby.

use anyhow::{Result, ensure};
use ottla_tests::postgres::Postgres;
use ottla_tests::process::{Process, run};
use ottla_tests::relay::OutboxRelay;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{http, ports};

use super::set_up::{refused_by_all, warnings};
use super::{OutboxRig, insert_order};

/// The settings with which a standby copies failover slots.
const COPYING: [&str; 2] = ["sync_replication_slots=on", "hot_standby_feedback=on"];

/// The server processes whose commits wait for a standby.
const WAITING: &str = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// A role with the least rights. It cannot see the positions in `pg_stat_replication`.
const ROLE: &str = "CREATE ROLE relay LOGIN REPLICATION; GRANT SELECT, DELETE ON outbox TO relay;
    CREATE PUBLICATION ottla_outbox FOR TABLE outbox WITH (publish = 'insert')";

async fn configure(database: &Postgres, name: &str, value: &str) -> Result<()> {
    database.sql(&format!("ALTER SYSTEM SET {name} = '{value}'")).await?;
    database.sql("SELECT pg_reload_conf()").await?;
    database.until_true(&format!("SELECT current_setting('{name}') = '{value}'")).await
}

/// A relay with that role, whose URL has the standby first.
fn relay_of_both(rig: &OutboxRig, standby: &Postgres, flags: &[&str]) -> OutboxRelay {
    let url = format!(
        "postgres://relay@127.0.0.1:{},127.0.0.1:{}/postgres?target_session_attrs=read-write",
        standby.port(),
        rig.database.port()
    );
    OutboxRelay::new(&rig.scratch, &url, &rig.server.bootstrap(), flags)
}

/// Starts an insert whose commit waits, and waits until the relay's own commit waits too.
async fn insert_unacknowledged(rig: &OutboxRig, key: &str) -> Result<Process> {
    let mut client = rig.database.client("psql")?;
    client.args(["-X", "-c", &insert_order(key)]);
    let writer = Process::start("psql", client, &rig.scratch.path().join("writer.log"))?;
    rig.database.until_true(&format!("SELECT count(DISTINCT usename) = 2 {WAITING}")).await?;
    Ok(writer)
}

async fn until_probed(port: u16, path: &str, status: u16, text: &str) -> Result<()> {
    let wait = Wait::new("an answer of the relay's listener", SOON);
    loop {
        match http::get(port, path).await {
            Ok((found, body)) if found == status && body.contains(text) => return Ok(()),
            other => wait.pause().await.map_err(|error| error.context(format!("{other:?}")))?,
        }
    }
}

/// The setting changes under a relay that streams, as it does under Patroni when the last standby leaves.
async fn relay_is_no_standby(tool: &str) -> Result<()> {
    let rig = OutboxRig::start_tool(&format!("wildcard-{tool}"), tool, &[]).await?;
    let database = &rig.database;
    database.sql(ROLE).await?;
    let mut standby = database.start_standby(&rig.scratch, "standby", &[]).await?;
    let mut relay = relay_of_both(&rig, &standby, &[]);
    ensure!(warnings(&relay).await?.contains("before a standby has them"));
    relay.start().await?;
    let is_confirmed = async |key: &str| {
        let end = database.sql("SELECT pg_current_wal_lsn()").await?;
        rig.insert(&[key]).await?;
        let slot = "FROM pg_replication_slots WHERE slot_name = 'ottla_outbox'";
        anyhow::Ok(format!("SELECT confirmed_flush_lsn > '{}' {slot}", end.trim()))
    };
    database.until_true(&is_confirmed("a").await?).await?;
    // PostgreSQL chooses no connection without a flushed position as its standby.
    let is_passed_over =
        "SELECT flush_lsn IS NULL FROM pg_stat_replication WHERE usename = 'relay'";
    database.until_true(is_passed_over).await?;

    configure(database, "synchronous_standby_names", "*").await?;
    ensure!(warnings(&relay).await?.contains("synchronous_standby_names is '*'"));
    let has_advanced = is_confirmed("b").await?;
    rig.expect(&["a", "b"]).await?;
    standby.stop().await?;
    let mut writer = insert_unacknowledged(&rig, "c").await?;
    // A cancelled wait is no acknowledgement.
    let own_commit = format!("{WAITING} AND usename = 'relay'");
    database.sql(&format!("SELECT pg_cancel_backend(pid) {own_commit}")).await?;
    relay.until_logged("canceling wait").await?;
    database.until_true(&format!("SELECT count(*) = 1 {own_commit}")).await?;
    rig.expect(&["a", "b"]).await?;
    writer.check_running()?;

    standby.restart().await?;
    rig.expect(&["a", "b", "c"]).await?;
    relay.stop().await?;
    assert_eq!(database.sql(&has_advanced).await?, "t\n");
    drop(standby);
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_relay_neither_replaces_nor_overtakes_a_synchronous_standby() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    relay_is_no_standby("postgres-18").await
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_relay_neither_replaces_nor_overtakes_a_synchronous_standby_of_version_15() -> Result<()>
{
    ottla_tests::isolate!(Light, "postgres-15");
    relay_is_no_standby("postgres-15").await
}

#[tokio::test]
async fn each_row_arrives_once_across_a_promotion() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    let mut rig = OutboxRig::start_tool("promotion", "postgres-18", &[]).await?;
    rig.database.sql(ROLE).await?;
    // It is no failover slot, like that of an earlier release.
    rig.database
        .sql("SELECT pg_create_logical_replication_slot('ottla_outbox', 'pgoutput')")
        .await?;
    let mut standby = rig.database.start_standby(&rig.scratch, "standby", &[]).await?;
    configure(&rig.database, "synchronous_standby_names", "standby").await?;
    let port = ports::free()?;
    let listen = format!("--monitoring-listen=127.0.0.1:{port}");
    let mut relay = relay_of_both(&rig, &standby, &["--adopt-slot", "--delete", &listen]);
    ensure!(warnings(&relay).await?.contains("set hot_standby_feedback, sync_replication_slots"));
    relay.start().await?;
    standby.settings = COPYING.map(str::to_owned).into();
    standby.restart().await?;

    // The copy lasts once the slot has passed the standby's own horizon.
    let mut keys = Vec::new();
    let wait = Wait::new("a copy of the slot", SOON);
    while !warnings(&relay).await?.is_empty() {
        keys.push("early");
        rig.insert(&["early"]).await?;
        rig.database.sql("SELECT pg_log_standby_snapshot()").await?;
        wait.pause().await?;
    }
    rig.insert(&["a"]).await?;
    keys.push("a");
    rig.expect(&keys).await?;
    until_probed(port, "/readyz", 200, "ok").await?;

    standby.stop().await?;
    let _writer = insert_unacknowledged(&rig, "lost").await?;
    rig.database.kill().await?;
    until_probed(port, "/readyz", 503, "does not stream").await?;
    until_probed(port, "/livez", 200, "ok").await?;
    standby.restart().await?;
    relay.until_logged("is a standby").await?;
    standby.sql("SELECT pg_promote()").await?;
    standby.sql(&insert_order("b")).await?;
    keys.push("b");
    rig.expect(&keys).await?;
    standby.until_true("SELECT count(*) = 0 FROM outbox").await?;
    let rows = format!("\nottla_outbox_rows_total {}\n", keys.len());
    until_probed(port, "/metrics", 200, &rows).await?;
    drop(standby);
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_relay_leaves_a_former_primary_that_still_runs() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    let rig = OutboxRig::start_tool("two-primaries", "postgres-18", &[]).await?;
    rig.database.sql(ROLE).await?;
    let standby = rig.database.start_standby(&rig.scratch, "standby", &COPYING).await?;
    configure(&rig.database, "synchronized_standby_slots", "standby").await?;
    let mut relay = relay_of_both(&rig, &standby, &[]);
    relay.start().await?;
    rig.insert(&["a"]).await?;
    rig.expect(&["a"]).await?;
    standby.until_true("SELECT count(*) = 1 FROM pg_replication_slots WHERE NOT temporary").await?;
    standby.sql("SELECT pg_promote()").await?;
    rig.insert(&["lost"]).await?;
    standby.sql(&insert_order("b")).await?;
    rig.expect(&["a", "b"]).await?;
    drop(standby);
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn version_15_is_warned_of_and_a_promotion_without_the_slot_stops_the_relay() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-15");
    let mut rig = OutboxRig::start_tool("promotion-15", "postgres-15", &[]).await?;
    rig.database.sql(ROLE).await?;
    let standby = rig.database.start_standby(&rig.scratch, "standby", &[]).await?;
    configure(&rig.database, "synchronous_standby_names", "standby").await?;
    let mut relay = relay_of_both(&rig, &standby, &[]);
    ensure!(warnings(&relay).await?.contains("does not survive a failover"));
    relay.start().await?;
    rig.database.kill().await?;
    standby.sql("SELECT pg_promote()").await?;
    relay.until_failed("has vanished").await?;
    refused_by_all(&mut relay, "has vanished").await?;
    drop(standby);
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_listed_relay_releases_wal_and_reports_its_wait_for_the_standby() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    let rig = OutboxRig::start_tool("listed", "postgres-18", &[]).await?;
    rig.database.sql(ROLE).await?;
    let mut standby = rig.database.start_standby(&rig.scratch, "standby", &[]).await?;
    configure(&rig.database, "synchronous_standby_names", "ANY 1 (*)").await?;
    let port = ports::free()?;
    let mut relay =
        relay_of_both(&rig, &standby, &[&format!("--monitoring-listen=127.0.0.1:{port}")]);
    relay.start().await?;
    let end = rig.database.sql("SELECT pg_current_wal_lsn()").await?;
    rig.insert(&["a"]).await?;
    let has_passed =
        format!("SELECT max(confirmed_flush_lsn) > '{}' FROM pg_replication_slots", end.trim());
    let patience = Wait::new("a pause of the stream", 4 * SOON);
    while let Err(error) = rig.database.until_true(&has_passed).await {
        patience.pause().await.map_err(|late| late.context(error))?;
    }
    standby.stop().await?;
    let _writer = insert_unacknowledged(&rig, "b").await?;
    until_probed(port, "/readyz", 503, "synchronous standby").await?;
    standby.restart().await?;
    rig.expect(&["a", "b"]).await?;
    until_probed(port, "/readyz", 200, "ok").await?;
    let mut status = relay.command("status")?;
    status.args(["-o", "json"]);
    ensure!(run(status, SOON).await?.contains("synchronous_standby_names"));
    drop(standby);
    rig.done();
    Ok(())
}
