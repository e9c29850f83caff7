//! A relay stops where it cannot prove that no row is missing.

use std::fs;
use std::path::Path;

use anyhow::Result;
use ottla_tests::postgres::Postgres;
use ottla_tests::process::run;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::SOON;
use tokio::process::Command;

use super::OutboxRig;
use super::set_up::refusal;

/// Makes `to` a copy of `from`, with its owners.
async fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    let mut copy = Command::new("cp");
    copy.arg("-a").args([from, to]);
    run(copy, SOON).await.map(drop)
}

#[tokio::test]
async fn a_slot_or_a_table_that_is_not_the_known_one_stops_the_relay() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("slots", &["max_slot_wal_keep_size=0"]).await?;
    let database = &rig.database;
    let mut relay = rig.relay(&[]);
    relay.start().await?;

    // None of these may fence the running relay.
    let elsewhere = Postgres::start(&rig.scratch).await?;
    elsewhere.sql(OUTBOX_TABLE).await?;
    let mut misled = OutboxRelay::new(&rig.scratch, &elsewhere.url(), &rig.server.bootstrap(), &[]);
    misled.start_refused("another PostgreSQL server").await?;
    database.sql("CREATE TABLE second (LIKE outbox)").await?;
    rig.relay(&["--table=second"]).start_refused("needs its own --name").await?;
    rig.relay(&["--slot=mistyped"]).start_refused("has vanished").await?;
    rig.insert(&["a"]).await?;
    rig.expect(&["a"]).await?;
    relay.stop().await?;

    rig.insert(&["missed"]).await?;
    database
        .sql("SELECT pg_replication_slot_advance('ottla_outbox', pg_current_wal_lsn())")
        .await?;
    relay.start_refused("beyond the position").await?;
    database.sql("SELECT pg_drop_replication_slot('ottla_outbox')").await?;
    relay.start_refused("has vanished").await?;
    database.sql("SELECT pg_create_logical_replication_slot('ottla_outbox', 'pgoutput')").await?;
    relay.start_refused("beyond the position").await?;

    let mut adopter =
        rig.relay(&["--name=new", "--slot=ottla_outbox", "--publication=ottla_outbox"]);
    adopter.start_refused("--adopt-slot").await?;
    rig.insert(&["b"]).await?;
    adopter.flags.push("--adopt-slot".to_owned());
    adopter.start().await?;
    rig.expect(&["a", "b"]).await?;
    adopter.stop().await?;

    database.sql("ALTER PUBLICATION ottla_outbox DROP TABLE outbox").await?;
    adopter.start_refused("lacks the table").await?;
    database.sql("ALTER PUBLICATION ottla_outbox ADD TABLE outbox").await?;
    adopter.start_refused("publication ottla_outbox was changed").await?;
    for _ in 0..2 {
        database.sql("SELECT pg_switch_wal(); CHECKPOINT").await?;
    }
    adopter.start_refused("is invalidated").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_promotion_is_followed_and_an_older_copy_of_the_database_is_refused() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("timelines", &[]).await?;
    let backup = rig.scratch.path().join("backup");
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    relay.stop().await?;
    rig.database.stop().await?;
    rig.database.write_file("standby.signal", "")?;
    rig.database.restart().await?;
    relay.start_refused("is a standby").await?;
    rig.database.sql("SELECT pg_promote()").await?;
    rig.database.stop().await?;
    copy_folder(rig.database.data(), &backup).await?;
    rig.database.restart().await?;
    relay.start().await?;
    rig.insert(&["a", "b", "c"]).await?;
    rig.expect(&["a", "b", "c"]).await?;
    relay.stop().await?;

    rig.database.stop().await?;
    copy_folder(&backup, rig.database.data()).await?;
    rig.database.restart().await?;
    // This row has an LSN that the relay has passed.
    rig.insert(&["restored"]).await?;
    relay.start_refused("the database was restored").await?;
    rig.database.sql("CREATE TABLE filler AS SELECT generate_series(1, 10000)").await?;
    relay.start_refused("the database was restored").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn other_rows_at_the_same_lsns_are_neither_skipped_nor_deleted() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("same-lsns", &[]).await?;
    let backup = rig.scratch.path().join("backup");
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    relay.stop().await?;
    rig.database.stop().await?;
    copy_folder(rig.database.data(), &backup).await?;
    rig.database.restart().await?;
    rig.insert(&["lost"]).await?;
    relay.start().await?;
    rig.expect(&["lost"]).await?;
    relay.stop().await?;

    rig.database.stop().await?;
    copy_folder(&backup, rig.database.data()).await?;
    rig.database.restart().await?;
    rig.insert(&["anew"]).await?;
    rig.database.sql("CREATE TABLE filler AS SELECT generate_series(1, 10000)").await?;
    relay.flags.push("--delete".to_owned());
    refusal(&relay, &["the database was restored"]).await?;
    relay.start_refused("the database was restored").await?;
    assert_eq!(rig.database.sql("SELECT aggregateid FROM outbox").await?, "anew\n");
    rig.done();
    Ok(())
}

#[tokio::test]
async fn each_change_of_the_publication_stops_the_relay_until_it_is_accepted() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("publication", &[]).await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    relay.stop().await?;
    let alter = "ALTER PUBLICATION ottla_outbox";
    rig.database.sql(&format!("CREATE TABLE other (id int); {alter} ADD TABLE other")).await?;
    rig.database.sql("VACUUM FULL FREEZE pg_publication, pg_publication_rel, outbox").await?;
    relay.start().await?;
    relay.stop().await?;

    let mut changes =
        vec![format!("{alter} SET (publish = 'update'); {alter} SET (publish = 'insert')")];
    if rig.database.sql("SHOW server_version_num").await?.trim().parse::<u32>()? >= 150_000 {
        changes.extend([
            format!("{alter} SET TABLE outbox WHERE (type = 'x'); {alter} SET TABLE outbox"),
            format!("{alter} SET TABLES IN SCHEMA public"),
            "CREATE SCHEMA aside; ALTER TABLE outbox SET SCHEMA aside; ALTER TABLE aside.outbox SET SCHEMA public".to_owned(),
        ]);
    }
    for (change, count) in changes.iter().zip(1..) {
        rig.database.sql(change).await?;
        relay.start_refused("rows may be missing").await?;
        let output = relay.output();
        let remedy = output.split(' ').find(|word| word.starts_with("--accept-publication="));
        let mut accepting = rig.relay(&[remedy.unwrap()]);
        accepting.start().await?;
        rig.insert(&["a"]).await?;
        rig.expect(&vec!["a"; count]).await?;
        accepting.stop().await?;
        relay = accepting;
    }
    rig.relay(&[]).start().await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_partition_that_was_unlogged_stops_the_relay_and_its_usual_upkeep_does_not() -> Result<()>
{
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("unlogged", &[]).await?;
    let partitioned = "ALTER TABLE outbox RENAME TO model;
        CREATE TABLE outbox (LIKE model INCLUDING DEFAULTS) PARTITION BY LIST (aggregateid);
        CREATE TABLE first PARTITION OF outbox FOR VALUES IN ('hidden')";
    rig.database.sql(partitioned).await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    relay.stop().await?;
    rig.database.sql("CREATE TABLE rest PARTITION OF outbox DEFAULT; TRUNCATE outbox").await?;
    rig.database.sql("VACUUM FULL outbox").await?;
    relay.start().await?;
    relay.stop().await?;

    rig.database.sql("ALTER TABLE first SET UNLOGGED").await?;
    rig.insert(&["hidden"]).await?;
    rig.database.sql("ALTER TABLE first SET LOGGED").await?;
    relay.start_refused("as by SET LOGGED").await?;
    let output = relay.output();
    let remedy = output.split(' ').find(|word| word.starts_with("--accept-publication="));
    let mut accepting = rig.relay(&[remedy.unwrap()]);
    accepting.start().await?;
    rig.insert(&["a"]).await?;
    rig.expect(&["a"]).await?;
    accepting.stop().await?;
    rig.database.sql("DROP TABLE first").await?;
    relay.start().await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_restore_of_ottla_to_before_the_slot_stops_the_relay() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let mut rig = OutboxRig::start("restore", &[]).await?;
    let backup = rig.scratch.path().join("backup");
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    rig.server.stop().await?;
    copy_folder(rig.server.data(), &backup).await?;
    rig.server.start().await?;
    rig.insert(&["lost"]).await?;
    rig.expect(&["lost"]).await?;
    relay.stop().await?;

    rig.server.kill().await?;
    copy_folder(&backup, rig.server.data()).await?;
    rig.server.start().await?;
    relay.start_refused("Ottla was restored").await?;
    rig.done();
    Ok(())
}
