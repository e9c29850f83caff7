//! Tables that change while rows wait for the relay.

use anyhow::Result;

use super::{ORDERS, OutboxRig, header};

/// A statement that waits for a row of `pg_locks`.
fn await_lock(condition: &str) -> String {
    format!(
        "DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE {condition}) \
         LOOP PERFORM pg_sleep(0.05); END LOOP; END $$;"
    )
}

/// The condition for the lock by which a numbered transaction shows that it is open.
fn is_open(number: u32) -> String {
    format!("locktype = 'advisory' AND objid = {number}")
}

/// The condition for a lock that waits for that transaction.
fn is_blocked_by(number: u32) -> String {
    format!(
        "NOT granted AND pg_blocking_pids(pid) && ARRAY(SELECT pid FROM pg_locks WHERE {})",
        is_open(number)
    )
}

#[tokio::test]
async fn a_row_behind_a_first_start_has_the_columns_of_its_own_time() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("altered-columns", &[]).await?;
    let old = "ALTER TABLE outbox DROP id, ADD id serial PRIMARY KEY, ADD amount int DEFAULT 1000;
        INSERT INTO outbox (aggregateid, aggregatetype) VALUES ('a', 'order'), ('b', NULL)";
    rig.database.sql(old).await?;
    let mut relay = rig.relay(&["--header=amount", "--delete"]);
    relay.start_refused("is NULL").await?;
    rig.insert(&["new"]).await?;
    let change = "UPDATE outbox SET aggregatetype = 'order';
        ALTER TABLE outbox ALTER amount TYPE real, ALTER payload TYPE text, DROP type";
    rig.database.sql(change).await?;
    relay.start().await?;
    rig.expect(&["a", "b", "new"]).await?;
    let new = &rig.read(ORDERS, 3).await?[2];
    assert_eq!(new.value.as_deref(), Some(&br#"{"total": 1}"#[..]));
    assert_eq!(header(new, "amount").as_deref(), Some("1000"));
    assert_eq!(header(new, "type").as_deref(), Some("Placed"));
    rig.done();
    Ok(())
}

/// The creation of a slot waits for two generations of transactions. The third is open in its snapshot.
#[tokio::test]
async fn a_rewrite_just_behind_the_slots_snapshot_hides_no_row() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("altered-snapshot", &[]).await?;
    rig.insert(&["old"]).await?;
    let transaction = async |number: u32, begin: &str, work: &str, end: &str| {
        let open =
            format!("SELECT txid_current(); {work}; SELECT pg_advisory_xact_lock({number});");
        rig.database
            .sql(&format!("BEGIN; {} {open} {} COMMIT", await_lock(begin), await_lock(end)))
            .await
    };
    let rewrite = "ALTER TABLE outbox ALTER payload TYPE text";
    let mut relay = rig.relay(&[]);
    tokio::try_join!(
        async { transaction(1, "true", "", &is_open(2)).await },
        async { transaction(2, &is_blocked_by(1), "", &is_open(3)).await },
        async { transaction(3, &is_blocked_by(2), rewrite, &is_blocked_by(3)).await },
        async {
            let is_first_open = format!("SELECT count(*) > 0 FROM pg_locks WHERE {}", is_open(1));
            rig.database.until_true(&is_first_open).await?;
            relay.start().await
        },
    )?;
    rig.insert(&["new"]).await?;
    rig.expect(&["old", "new"]).await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_domain_over_bytea_passes_as_bytes_whenever_it_exists() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("altered-domain", &[]).await?;
    let insert_as = |domain: &str, base: &str| {
        format!(
            "CREATE DOMAIN {domain} AS {base}; ALTER TABLE outbox DROP payload, ADD payload {domain};
             INSERT INTO outbox (aggregatetype, payload) VALUES ('order', '{domain}')"
        )
    };
    let mut relay = rig.relay(&[]);
    rig.database.sql(&insert_as("early", "bytea")).await?;
    relay.start().await?;
    rig.database.sql(&insert_as("late", "early")).await?;
    rig.read(ORDERS, 2).await?;
    relay.stop().await?;
    rig.database.sql(&insert_as("gone", "bytea")).await?;
    rig.database.sql("ALTER TABLE outbox ALTER payload TYPE bytea; DROP DOMAIN gone").await?;
    relay.start().await?;
    let records = rig.read(ORDERS, 3).await?;
    let values: Vec<_> = records.into_iter().filter_map(|record| record.value).collect();
    assert_eq!(values, ["early", "late", "gone"]);
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_deletion_leaves_the_row_of_a_table_that_has_begun_to_inherit() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("altered-heir", &[]).await?;
    let mut relay = rig.relay(&["--delete"]);
    relay.start().await?;
    let rows = "BEGIN; CREATE TABLE heir () INHERITS (outbox);
        INSERT INTO heir (aggregatetype) VALUES ('order'); INSERT INTO outbox TABLE heir; COMMIT";
    rig.database.sql(rows).await?;
    relay.until_failed("other tables inherit").await?;
    assert_eq!(rig.database.sql("SELECT count(*) FROM heir").await?, "1\n");
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_changed_id_stops_an_interrupted_first_start_instead_of_doubling_its_row() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("altered-id", &[]).await?;
    let old = "ALTER TABLE outbox DROP id, ADD id serial PRIMARY KEY;
        INSERT INTO outbox (aggregateid, aggregatetype) VALUES ('a', 'order'), ('b', NULL)";
    rig.database.sql(old).await?;
    let mut relay = rig.relay(&[]);
    relay.start_refused("is NULL").await?;
    rig.insert(&["new"]).await?;
    rig.database.sql("UPDATE outbox SET aggregatetype = 'order'").await?;
    for id in [1, 3] {
        rig.database.sql(&format!("UPDATE outbox SET id = 100 WHERE id = {id}")).await?;
        relay.start_refused("interrupted after 1 of the 2 rows").await?;
        rig.database.sql(&format!("UPDATE outbox SET id = {id} WHERE id = 100")).await?;
    }
    relay.start().await?;
    rig.expect(&["a", "b", "new"]).await?;
    rig.done();
    Ok(())
}
