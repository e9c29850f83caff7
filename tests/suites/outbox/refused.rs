//! Rows that cannot be produced.

use anyhow::{Context, Result};
use ottla_tests::wait::{SOON, Wait};

use super::{OutboxRig, header, insert_order, key};

fn insert_into(aggregate: &str, key: &str, payload: &str) -> String {
    format!(
        "INSERT INTO outbox (aggregatetype, aggregateid, payload) \
         VALUES ({aggregate}, '{key}', to_jsonb({payload}::text));"
    )
}

#[tokio::test]
async fn a_row_that_cannot_be_produced_stops_the_relay_or_becomes_a_dead_letter() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("refused", &[]).await?;
    rig.create_topic("dead", &[]).await?;
    rig.create_topic("narrow", &[("max.message.bytes", "1000")]).await?;
    let mut relay = rig.relay(&["--delete"]);
    relay.start().await?;
    let rows = [
        insert_order("a"),
        insert_into("'order'", "large", "repeat('x', 1200000)"),
        insert_order("b"),
        insert_into("'no topic'", "illegal", "'1'"),
        insert_into("NULL", "null", "'2'"),
        insert_order("c"),
    ];
    rig.database.sql(&rows.concat()).await?;
    relay.until_failed("--dead-letter-topic").await?;
    rig.relay(&["--dead-letter-topic=narrow"]).start_refused("dead letter is refused too").await?;
    rig.expect(&["a"]).await?;
    assert_eq!(
        rig.database.sql("SELECT count(*) FROM outbox WHERE aggregateid <> 'a'").await?,
        "5\n"
    );

    relay.flags.push("--dead-letter-topic=dead".to_owned());
    relay.start().await?;
    rig.expect(&["a", "b", "c"]).await?;
    let letters = rig.read("dead", 7).await?;
    let (parts, others) = letters.split_at(5);
    let value: Vec<u8> =
        parts.iter().flat_map(|part| part.value.clone().unwrap_or_default()).collect();
    assert!(value == format!("\"{}\"", "x".repeat(1_200_000)).as_bytes());
    assert_eq!(header(&parts[4], "ottla.part").as_deref(), Some("5/5"));
    assert_eq!(header(&parts[0], "ottla.topic").as_deref(), Some(super::ORDERS));
    assert_eq!(others.iter().map(key).collect::<Vec<_>>(), ["illegal", "null"]);
    assert!(header(&others[0], "ottla.error").unwrap().contains("outbox.event.no topic"));
    rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn an_interrupted_first_start_continues_unless_relayed_rows_have_lost_their_place()
-> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("first-start", &[]).await?;
    let rows = [insert_order("a"), insert_into("NULL", "null", "'1'"), insert_order("b")];
    rig.database.sql(&rows.concat()).await?;
    let mut relay = rig.relay(&[]);
    relay.start_refused("is NULL").await?;
    rig.database.sql(&format!("BEGIN; SAVEPOINT s; {} COMMIT", insert_order("new"))).await?;

    rig.database.sql("UPDATE outbox SET type = 'Seen' WHERE aggregateid = 'a'").await?;
    relay.start_refused("interrupted after 1 of the 3 rows").await?;
    relay.flags.push("--existing-rows=skip".to_owned());
    relay.start().await?;
    rig.expect(&["a", "new"]).await?;
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_first_start_that_has_lost_its_place_repeats_its_rows_on_request() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("repeat", &[]).await?;
    let rows = [insert_order("a"), insert_into("NULL", "b", "'1'"), insert_order("c")];
    rig.database.sql(&rows.concat()).await?;
    let mut relay = rig.relay(&["--delete"]);
    relay.start_refused("is NULL").await?;
    rig.database.sql("UPDATE outbox SET aggregatetype = 'order'").await?;
    rig.insert(&["new"]).await?;
    relay.start_refused("--existing-rows repeat").await?;
    relay.flags.push("--existing-rows=repeat".to_owned());
    relay.start().await?;
    rig.expect(&["a", "a", "b", "c", "new"]).await?;
    rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_dead_letter_that_a_quota_delays_beyond_one_transaction_arrives_in_several() -> Result<()>
{
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("letter-quota", &[]).await?;
    rig.create_topic("dead", &[]).await?;
    rig.server.ask("quota set --name user=ANONYMOUS producer_byte_rate=20KiB").await?;
    let mut relay = rig.relay(&["--dead-letter-topic=dead", "--timeout=5m"]);
    relay.start().await?;
    rig.database.sql(&insert_into("'no topic'", "large", "repeat('x', 2500000)")).await?;
    rig.insert(&["a"]).await?;
    let patience = Wait::new("parts in several appends", 5 * SOON);
    while let Err(error) = relay.until_logged("one part of a dead letter at a time").await {
        patience.pause().await.context(error)?;
    }
    rig.server.ask("quota set --name user=ANONYMOUS producer_byte_rate=1GiB").await?;
    rig.expect(&["a"]).await?;
    let parts = rig.read("dead", 10).await?;
    let numbers: Vec<_> = parts.iter().filter_map(|part| header(part, "ottla.part")).collect();
    assert_eq!(numbers, (1..=10).map(|part| format!("{part}/10")).collect::<Vec<_>>());
    rig.done();
    Ok(())
}

#[tokio::test]
async fn a_first_start_continues_after_its_bad_rows_are_corrected_or_deleted() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("corrected", &[]).await?;
    rig.database.sql("ALTER TABLE outbox ADD number serial").await?;
    let mut expected = Vec::new();
    for (name, id) in [("uuids", "id"), ("integers", "number")] {
        let rows = "INSERT INTO outbox (aggregateid, aggregatetype) VALUES \
            ('a', 'order'), ('b', NULL), ('c', 'order'), ('d', NULL), ('e', 'order'), ('f', NULL), ('g', 'order')";
        rig.database.sql(rows).await?;
        let mut relay = rig.relay(&["--name", name, "--id-column", id, "--delete"]);
        relay.start_refused("correct or delete it").await?;
        rig.database.sql(&format!("BEGIN; SAVEPOINT s; {} COMMIT", insert_order("new"))).await?;
        let correct = "UPDATE outbox SET aggregatetype = 'order' WHERE aggregateid IN ('b', 'new')";
        rig.database.sql(correct).await?;
        relay.start_refused("is NULL").await?;
        rig.database.sql("DELETE FROM outbox WHERE aggregateid = 'd'").await?;
        relay.start_refused("is NULL").await?;
        if id == "number" {
            rig.database.sql("DELETE FROM outbox WHERE aggregateid < 'f'").await?;
        }
        relay.flags.push("--dead-letter-topic=dead".to_owned());
        relay.start().await?;
        expected.extend(["a", "b", "c", "e", "g", "new"]);
        rig.expect(&expected).await?;
        rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;
        relay.stop().await?;
        rig.database.sql(&format!("SELECT pg_drop_replication_slot('ottla_{name}')")).await?;
    }
    rig.done();
    Ok(())
}

#[tokio::test]
async fn many_refused_rows_take_few_transactions() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("bulk", &[]).await?;
    rig.create_topic("dead", &[]).await?;
    rig.create_topic("keyed", &[("cleanup.policy", "compact")]).await?;
    rig.create_topic("narrow", &[("max.message.bytes", "2000")]).await?;
    let rows = "ALTER TABLE outbox DROP id, ADD id serial PRIMARY KEY;
        INSERT INTO outbox (aggregatetype, aggregateid)
          SELECT 'keyed', CASE WHEN number % 10 > 0 THEN number END FROM generate_series(1, 1000) number;
        INSERT INTO outbox (aggregatetype, payload)
          SELECT 'narrow', to_jsonb(repeat('x', number % 2 * 3000)) FROM generate_series(1, 100) number";
    rig.database.sql(rows).await?;
    rig.relay(&["--topic={aggregatetype}", "--dead-letter-topic=dead"]).start().await?;

    assert_eq!(rig.read("keyed", 900).await?.len(), 900);
    assert_eq!(rig.read("narrow", 50).await?.len(), 50);
    let letters = rig.read("dead", 150).await?;
    let ids = letters.iter().filter_map(|letter| header(letter, "id")?.parse::<u32>().ok());
    let refused = (10..=1000).step_by(10).chain((1001..1100).step_by(2));
    assert_eq!(ids.collect::<Vec<_>>(), refused.collect::<Vec<_>>());
    let reason = header(&letters[0], "ottla.error").unwrap();
    assert!(reason.ends_with("need a key"), "{reason}");
    // Each transaction has a marker, which takes an offset.
    let transactions = letters.windows(2).filter(|pair| pair[1].offset > pair[0].offset + 1);
    assert!(transactions.count() < 5);
    rig.done();
    Ok(())
}
