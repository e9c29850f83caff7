//! Mistyped and contradictory flags, and the checks that find what would stop a relay.

use anyhow::{Result, ensure};

use super::set_up::{refusal, refused_by_all, warnings};
use super::{OutboxRig, insert_order};

#[tokio::test]
async fn a_mistyped_or_contradictory_flag_neither_repeats_nor_skips_a_row() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    let rig = OutboxRig::start_tool("flags", "postgres-18", &[]).await?;
    let database = &rig.database;
    rig.insert(&["a"]).await?;
    refused_by_all(&mut rig.relay(&["--adopt-slot"]), "no slot ottla_outbox to adopt").await?;
    database.sql("SELECT pg_create_logical_replication_slot('other', 'pgoutput')").await?;
    rig.insert(&["b"]).await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;

    refused_by_all(&mut rig.relay(&["--slot=other"]), "pass --slot=ottla_outbox").await?;
    rig.relay(&["--name=outbx"]).start_refused("pass --name=outbox").await?;
    relay.stop().await?;
    // As after `--delete`, the table no longer shows what the first relay has done.
    database.sql("DELETE FROM outbox").await?;
    refused_by_all(&mut rig.relay(&["--name=outbx"]), "pass --name=outbox").await?;

    // The publication is newer than the row `b` in that slot.
    let adoption = ["--name=new", "--slot=other", "--publication=ottla_outbox", "--topic=new"];
    let mut adopter =
        rig.relay(&[&adoption[..], &["--adopt-slot", "--existing-rows=relay"]].concat());
    refused_by_all(&mut adopter, "omit one of the two").await?;
    adopter.flags.pop();
    refused_by_all(&mut adopter, "skipped loading publication").await?;

    // A source may move to a copy of its slot.
    database.sql("SELECT pg_copy_logical_replication_slot('ottla_outbox', 'copy')").await?;
    database.sql("SELECT pg_drop_replication_slot('ottla_outbox')").await?;
    let mut moved = rig.relay(&["--slot=copy"]);
    moved.start().await?;
    rig.insert(&["c"]).await?;
    rig.expect(&["a", "b", "c"]).await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn an_interrupted_first_start_keeps_its_slot_and_its_id_column() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("early-interruption", &[]).await?;
    let database = &rig.database;
    let old = "ALTER TABLE outbox ADD number serial;
        INSERT INTO outbox (aggregateid, aggregatetype) VALUES ('a', NULL), ('b', 'order'), ('c', NULL)";
    database.sql(old).await?;
    let mut relay = rig.relay(&["--id-column=number"]);
    refused_by_all(&mut relay, "is NULL").await?;
    // Only the slot has the first of these rows.
    let deleted = "DELETE FROM outbox WHERE aggregateid = 'deleted'";
    database.sql(&format!("{} {deleted}", insert_order("deleted"))).await?;
    rig.insert(&["new"]).await?;
    let correct = |key: &str| {
        format!("UPDATE outbox SET aggregatetype = 'order' WHERE aggregateid = '{key}'")
    };
    database.sql(&correct("a")).await?;
    relay.start_refused("is NULL").await?;
    rig.expect(&["a", "b"]).await?;
    database.sql(&correct("c")).await?;
    refused_by_all(&mut rig.relay(&[]), "interrupted after 2 of the 3 rows").await?;
    relay.start().await?;
    rig.expect(&["a", "b", "c", "deleted", "new"]).await?;

    relay.stop().await?;
    database.sql("INSERT INTO outbox (aggregatetype) VALUES ('narrow')").await?;
    rig.create_topic("outbox.event.narrow", &[("cleanup.policy", "compact")]).await?;
    refusal(&relay, &["lacks a key"]).await?;
    database.sql("INSERT INTO outbox (aggregatetype, payload) VALUES ('order', to_jsonb(repeat('x', 1200000)))").await?;
    refusal(&relay, &["exceeds the max.message.bytes"]).await?;
    database.sql("INSERT INTO outbox (aggregatetype) VALUES ('a b')").await?;
    refusal(&relay, &["outbox.event.a b"]).await?;
    relay.flags.push("--dead-letter-topic=dead".to_owned());
    ensure!(warnings(&relay).await?.is_empty());
    rig.done();
    Ok(())
}

#[tokio::test]
async fn another_id_column_does_not_repeat_the_rows_of_an_unchanged_table() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("id-column", &[]).await?;
    let old = "ALTER TABLE outbox ADD number serial;
        INSERT INTO outbox (aggregateid, aggregatetype) VALUES ('a', 'order'), ('b', NULL)";
    rig.database.sql(old).await?;
    rig.relay(&["--id-column=number"]).start_refused("is NULL").await?;
    rig.relay(&["--dead-letter-topic=dead"]).start_refused("interrupted after 1 of the 2").await?;
    rig.relay(&["--id-column=number", "--dead-letter-topic=dead"]).start().await?;
    rig.expect(&["a"]).await?;
    rig.done();
    Ok(())
}
