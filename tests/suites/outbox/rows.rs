//! The rows that are relayed, their order, their records, and their deletion.

use anyhow::{Result, ensure};
use ottla_tests::short_or;

use super::{ORDERS, OutboxRig, header, insert_order, key};

#[tokio::test]
async fn rows_arrive_in_commit_order_and_not_in_the_order_of_their_ids() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("order", &["max_prepared_transactions=1"]).await?;
    let database = &rig.database;
    database.sql("ALTER TABLE outbox DROP id, ADD id bigserial PRIMARY KEY").await?;
    rig.insert(&["old 1", "old 2"]).await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;

    database.sql(&format!("BEGIN; {} PREPARE TRANSACTION 'slow'", insert_order("slow"))).await?;
    rig.insert(&["fast"]).await?;
    database.sql(&format!("BEGIN; {} ROLLBACK", insert_order("rolled back"))).await?;
    rig.expect(&["old 1", "old 2", "fast"]).await?;
    relay.kill().await?;
    database.sql("COMMIT PREPARED 'slow'").await?;
    let transient = format!(
        "BEGIN; {} SAVEPOINT s; {} ROLLBACK TO s; DELETE FROM outbox; COMMIT",
        insert_order("deleted"),
        insert_order("undone")
    );
    database.sql(&transient).await?;
    relay.start().await?;
    rig.expect(&["old 1", "old 2", "fast", "slow", "deleted"]).await?;

    let records = rig.read(ORDERS, 5).await?;
    let ids: Vec<String> = records.iter().filter_map(|record| header(record, "id")).collect();
    assert_eq!(ids, ["1", "2", "4", "3", "6"]);
    for record in &records {
        assert_eq!(header(record, "type").as_deref(), Some("Placed"));
        assert_eq!(record.value.as_deref(), Some(&br#"{"total": 1}"#[..]));
    }
    let end = database.sql("SELECT pg_current_wal_lsn()").await?;
    rig.insert(&["last"]).await?;
    rig.read(ORDERS, 6).await?;
    relay.stop().await?;
    let is_confirmed =
        format!("SELECT confirmed_flush_lsn > '{}' FROM pg_replication_slots", end.trim());
    assert_eq!(database.sql(&is_confirmed).await?, "t\n");
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_partitioned_table_with_other_columns_is_relayed_and_emptied() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("columns", &[]).await?;
    let table = r#""My Shop"."Out'box""#;
    let create = format!(
        r#"CREATE SCHEMA "My Shop"; CREATE DOMAIN blob AS bytea;
        CREATE TABLE {table} ("Event Id" text, day date, "Key" int, kind text, body blob, trace json,
          PRIMARY KEY ("Event Id", day)) PARTITION BY RANGE (day);
        CREATE TABLE early PARTITION OF {table} FOR VALUES FROM (MINVALUE) TO ('2027-01-01');
        CREATE TABLE late PARTITION OF {table} DEFAULT;
        INSERT INTO {table} VALUES ('old', '2026-01-01', 1, 'a', '\x00ff', '[1,  2]')"#
    );
    rig.database.sql(&create).await?;
    rig.create_topic("events.a", &[]).await?;
    let columns =
        ["--id-column=Event Id", "--key-column=Key", "--type-column=kind", "--payload-column=body"];
    let others =
        ["--table", table, "--topic=events.{kind}", "--header=trace:traceparent,day", "--delete"];
    let mut relay = rig.relay(&[&columns[..], &others].concat());
    relay.start().await?;
    let insert = format!(
        r"INSERT INTO {table} VALUES ('it''s \', '2027-02-02', 2, 'a', '\x00ff', '[1,  2]');
        ALTER TABLE {table} ADD later int;
        INSERT INTO {table} VALUES ('null', '2026-02-02', NULL, 'a', NULL, NULL)"
    );
    rig.database.sql(&insert).await?;

    let records = rig.read("events.a", 3).await?;
    assert_eq!(records.iter().map(key).collect::<Vec<_>>(), ["1", "2", ""]);
    for record in &records[..2] {
        assert_eq!(record.value.as_deref(), Some(&[0, 0xff][..]));
        assert_eq!(header(record, "traceparent").as_deref(), Some("[1,  2]"));
        assert_eq!(header(record, "type").as_deref(), Some("a"));
    }
    assert_eq!(header(&records[1], "id").as_deref(), Some(r"it's \"));
    assert_eq!(header(&records[1], "day").as_deref(), Some("2027-02-02"));
    assert_eq!((&records[2].key, &records[2].value), (&None, &None));
    rig.database.until_true(&format!("SELECT count(*) = 0 FROM {table}")).await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn deletion_continues_after_a_failure_and_spares_the_skipped_rows() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("delete", &[]).await?;
    rig.insert(&["skipped"]).await?;
    // It refuses every deletion, so the relay ends between its append and the confirmation.
    let guard = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''guarded''; END';
        CREATE TRIGGER guard BEFORE DELETE ON outbox FOR EACH ROW EXECUTE FUNCTION refuse()";
    rig.database.sql(guard).await?;
    let mut relay = rig.relay(&["--delete", "--existing-rows=skip"]);
    relay.start().await?;
    rig.insert(&["a", "b"]).await?;
    relay.until_failed("guarded; --delete").await?;

    rig.database.sql("DROP TRIGGER guard ON outbox").await?;
    relay.start().await?;
    rig.database.until_true("SELECT array_agg(aggregateid) = '{skipped}' FROM outbox").await?;
    rig.expect(&["a", "b"]).await?;
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_huge_transaction_passes_in_bounded_memory_and_through_a_kill() -> Result<()> {
    ottla_tests::isolate!(Heavy, "postgres");
    const ROW_BYTES: usize = 100_000;
    let count: usize = short_or(1_000, 10_000);
    let rig = OutboxRig::start("huge", &[]).await?;
    rig.database.sql("ALTER TABLE outbox ALTER payload TYPE text").await?;
    let mut relay = rig.relay(&[]);
    relay.start().await?;
    let idle = relay.process()?.peak_resident_bytes()?;
    let insert = format!(
        "INSERT INTO outbox (aggregatetype, aggregateid, payload) \
         SELECT 'order', number, repeat('x', {ROW_BYTES}) FROM generate_series(1, {count}) number"
    );
    rig.database.sql(&insert).await?;

    let mut reader = ottla::connect(&rig.server.bootstrap())
        .await?
        .reader(ORDERS, ottla::Start::Earliest)
        .await?;
    let wait = ottla_tests::wait::Wait::new("a huge transaction", 5 * ottla_tests::wait::SOON);
    let mut seen = 0;
    while seen < count {
        let records = reader.poll(super::POLL).await?;
        if records.is_empty() {
            wait.pause().await?;
        } else if seen == 0 {
            relay.kill().await?;
            relay.start().await?;
        }
        for record in records {
            seen += 1;
            assert_eq!(key(&record), seen.to_string());
        }
    }
    let growth = relay.process()?.peak_resident_bytes()?.saturating_sub(idle);
    ensure!(growth < 64 << 20, "the relay has grown by {growth} bytes");
    rig.done();
    Ok(())
}
