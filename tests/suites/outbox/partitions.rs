//! Rows that move between partitions, or come and go with one.

use anyhow::{Context, Result, ensure};
use ottla_tests::relay::OutboxRelay;

use super::set_up::{refused_by_all, warnings};
use super::{OutboxRig, insert_order};

/// New rows go to the partition `fresh`.
const PARTITIONED: &str = "ALTER TABLE outbox RENAME TO model; ALTER TABLE model ADD stage int NOT NULL DEFAULT 0;
    CREATE TABLE outbox (LIKE model INCLUDING DEFAULTS, PRIMARY KEY (id, stage)) PARTITION BY LIST (stage);
    CREATE TABLE fresh PARTITION OF outbox FOR VALUES IN (0); CREATE TABLE old PARTITION OF outbox FOR VALUES IN (1)";

/// Adds the flag that the relay's error names.
fn accept(relay: &mut OutboxRelay) -> Result<()> {
    let output = relay.output();
    let flag = output.split(' ').find(|word| word.starts_with("--accept-publication="));
    relay.flags.retain(|flag| !flag.starts_with("--accept-publication="));
    relay.flags.push(flag.context("no remedy")?.to_owned());
    Ok(())
}

#[tokio::test]
async fn a_row_that_moves_to_another_partition_is_relayed_once() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("moves", &[]).await?;
    let database = &rig.database;
    database.sql(PARTITIONED).await?;
    rig.insert(&["a", "b"]).await?;
    database.sql("UPDATE outbox SET aggregatetype = NULL WHERE aggregateid = 'b'").await?;
    let mut relay = rig.relay(&[]);
    // The rows move while the first start is interrupted, and again behind it.
    relay.start_refused("is NULL").await?;
    rig.insert(&["c"]).await?;
    database
        .sql("UPDATE outbox SET stage = 1, aggregatetype = 'order' WHERE aggregateid > 'a'")
        .await?;
    relay.start().await?;
    database.sql("UPDATE outbox SET stage = 1 - stage").await?;
    let again = "WITH gone AS (DELETE FROM outbox WHERE aggregateid = 'c' RETURNING *) INSERT INTO outbox TABLE gone";
    database.sql(again).await?;
    rig.expect(&["a", "b", "c", "c"]).await?;
    relay.until_logged("deleted rows and inserted them again").await?;
    database.sql("UPDATE outbox SET stage = 1 - stage").await?;
    relay.stop().await?;
    assert_eq!(warnings(&relay).await?, "");
    relay.start().await?;
    rig.insert(&["d"]).await?;
    rig.expect(&["a", "b", "c", "c", "d"]).await?;

    // Published deletions would make each DELETE of this table fail.
    let keyless = "CREATE TABLE keyless (LIKE model) PARTITION BY LIST (stage); CREATE TABLE rest PARTITION OF keyless DEFAULT";
    database.sql(keyless).await?;
    let mut other = rig.relay(&["--name=keyless", "--table=keyless"]);
    other.start().await?;
    ensure!(other.output().contains("to another partition relays it again"));
    database.sql("DELETE FROM keyless").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn rows_that_come_or_go_with_a_partition_stop_the_relay_and_upkeep_does_not() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("attach", &[]).await?;
    let database = &rig.database;
    database
        .sql(&format!("{PARTITIONED}; {} UPDATE outbox SET stage = 1", insert_order("a")))
        .await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    relay.stop().await?;
    let table = |name: &str| format!("CREATE TABLE {name} (LIKE outbox INCLUDING DEFAULTS)");
    let attach = |name: &str, stage: u32| {
        format!("ALTER TABLE outbox ATTACH PARTITION {name} FOR VALUES IN ({stage})")
    };
    let insert = |name: &str, stage: u32| {
        format!(
            "INSERT INTO {name} (aggregatetype, aggregateid, stage) VALUES ('order', '{stage}', {stage})"
        )
    };
    for upkeep in [
        "ALTER TABLE outbox DETACH PARTITION old CONCURRENTLY".to_owned(),
        table("two"),
        table("unrelated").replace("TABLE", "UNLOGGED TABLE"),
        insert("unrelated", 9),
        format!("{}; {}", attach("two", 2), insert("outbox", 2)),
        format!("{}; {}; {}", table("three"), attach("three", 3), insert("outbox", 3)),
        format!("{}; ALTER TABLE outbox DETACH PARTITION fresh", insert("outbox", 0)),
    ] {
        database.sql(&upkeep).await?;
    }
    // No transaction id shows that this row is older than the attachment.
    let hidden = format!("SAVEPOINT s; {}; RELEASE s", insert("six", 6));
    database
        .sql(&format!("BEGIN; {}; {hidden}; {}; COMMIT", table("six"), attach("six", 6)))
        .await?;
    let born = "CREATE TABLE seven PARTITION OF outbox FOR VALUES IN (7)";
    database.sql(&format!("{born}; {}", insert("outbox", 7))).await?;
    relay.start().await?;
    rig.expect(&["a", "2", "3", "0", "7"]).await?;
    let log = relay.output();
    ensure!(log.contains("six has rows at its first check") && !log.contains("seven"), "{log}");
    relay.stop().await?;

    database.sql(&attach("old", 1)).await?;
    database
        .sql(&format!("{}; {}; {}", table("four"), insert("four", 4), attach("four", 4)))
        .await?;
    database.sql("ALTER TABLE two SET UNLOGGED").await?;
    database
        .sql(&format!("{}; ALTER TABLE outbox DETACH PARTITION two", insert("outbox", 2)))
        .await?;
    database.sql("CREATE UNLOGGED TABLE five PARTITION OF outbox FOR VALUES IN (5)").await?;
    database
        .sql(&format!("{}; ALTER TABLE outbox DETACH PARTITION five", insert("outbox", 5)))
        .await?;
    refused_by_all(&mut relay, "rows may be missing").await?;
    for finding in ["old was attached", "four was attached", "two received", "five received"] {
        ensure!(relay.output().contains(finding), "{}", relay.output());
    }
    accept(&mut relay)?;
    relay.start().await?;
    relay.stop().await?;
    rig.relay(&[]).start().await?;
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_row_that_is_inserted_during_a_concurrent_detachment_stops_the_relay() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-15", "postgres-18");
    // The role `relay` may not read the partition itself.
    for (tool, user) in [("postgres-15", "relay@"), ("postgres-18", "postgres@")] {
        let rig = OutboxRig::start_tool(&format!("detach-{tool}"), tool, &[]).await?;
        let database = &rig.database;
        let role = "CREATE ROLE relay LOGIN REPLICATION; GRANT SELECT ON outbox TO relay;
            CREATE PUBLICATION ottla_outbox FOR TABLE outbox WITH (publish_via_partition_root = true)";
        database.sql(&format!("{PARTITIONED}; {role}")).await?;
        let url = database.url().replace("postgres@", user);
        let mut relay = OutboxRelay::new(&rig.scratch, &url, &rig.server.bootstrap(), &[]);
        relay.start().await?;
        let writer = format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ; {} DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted) \
             LOOP PERFORM pg_sleep(0.05); END LOOP; END $$; {} COMMIT",
            insert_order("before"),
            insert_order("during")
        );
        tokio::try_join!(database.sql(&writer), async {
            let is_open = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
            database.until_true(is_open).await?;
            database.sql("ALTER TABLE outbox DETACH PARTITION fresh CONCURRENTLY").await
        })?;
        relay.until_failed("fresh received rows").await?;
        refused_by_all(&mut relay, "fresh received rows").await?;
        accept(&mut relay)?;
        relay.start().await?;
        rig.done();
    }
    Ok(())
}
