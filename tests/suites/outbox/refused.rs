//! Rows that cannot be produced.

use anyhow::Result;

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
async fn an_interrupted_first_start_continues_unless_its_rows_have_changed() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("first-start", &[]).await?;
    let rows = [insert_order("a"), insert_into("NULL", "null", "'1'"), insert_order("b")];
    rig.database.sql(&rows.concat()).await?;
    let mut relay = rig.relay(&[]);
    relay.start_refused("is NULL").await?;
    let mut other = rig.relay(&["--name=other", "--topic=other.{aggregatetype}"]);
    other.start_refused("is NULL").await?;
    rig.database.sql(&format!("BEGIN; SAVEPOINT s; {} COMMIT", insert_order("new"))).await?;

    relay.flags.extend(["--delete", "--dead-letter-topic=dead"].map(str::to_owned));
    relay.start().await?;
    rig.expect(&["a", "b", "new"]).await?;
    rig.database.until_true("SELECT count(*) = 0 FROM outbox").await?;

    other.start_refused("interrupted after 1 of the 3 rows").await?;
    other.flags.push("--existing-rows=skip".to_owned());
    other.start().await?;
    assert_eq!(rig.read("other.order", 2).await?.iter().map(key).collect::<Vec<_>>(), ["a", "new"]);
    rig.done();
    Ok(())
}
