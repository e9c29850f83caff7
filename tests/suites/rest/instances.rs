//! Consumer instances on one broker, beside a Kafka consumer and through a stop. `crates/features/rest` tests their routes.

use anyhow::{Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, topic};
use rdkafka::Message;
use rdkafka::consumer::Consumer;
use serde_json::json;

use super::{create_instance, kafka, numbers, poll, produce_numbers, start, subscribe};

#[tokio::test]
async fn an_instance_hands_its_position_to_its_successor() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-instances")?;
    let mut server = start(&scratch).await?;
    let rest = server.rest();
    topic::create(&server.bootstrap(), "one", 1).await?;
    produce_numbers(&rest, "one", 0..10, 1).await?;
    a_kafka_consumer_continues_behind_a_commit(&server).await?;
    a_vanished_client_skips_nothing(&server).await?;

    let instance = create_instance(&rest, "stopped", "a", json!({})).await?;
    subscribe(&rest, &instance, "one").await?;
    poll(&rest, &instance, 10).await?;
    produce_numbers(&rest, "one", 10..11, 1).await?;
    poll(&rest, &instance, 1).await?;
    server.stop().await?;
    server.start().await?;
    rest.get(&format!("{instance}/records")).await?.error(40403)?;
    let successor = create_instance(&rest, "stopped", "b", json!({})).await?;
    produce_numbers(&rest, "one", 11..12, 1).await?;
    subscribe(&rest, &successor, "one").await?;
    let first = rest.get(&format!("{successor}/records")).await?.json(200)?;
    ensure!(
        numbers(&first) == [10, 11],
        "the stop has committed the last poll, or not left the group: {first}"
    );
    scratch.done();
    Ok(())
}

async fn a_kafka_consumer_continues_behind_a_commit(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    let instance =
        create_instance(&rest, "manual", "a", json!({"auto.commit.enable": "false"})).await?;
    subscribe(&rest, &instance, "one").await?;
    poll(&rest, &instance, 10).await?;
    let last_read = json!({"offsets": [{"topic": "one", "partition": 0, "offset": 6}]});
    rest.post(&format!("{instance}/offsets"), &last_read).await?.json(200)?;
    rest.delete(&instance).await?.json(204)?;
    let successor = kafka::consumer(server, "manual")?;
    successor.subscribe(&["one"])?;
    ensure!(kafka::next(&successor)?.offset() == 7);
    Ok(())
}

async fn a_vanished_client_skips_nothing(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    topic::create(&server.bootstrap(), "late", 1).await?;
    let instance = create_instance(&rest, "late", "a", json!({})).await?;
    subscribe(&rest, &instance, "late").await?;
    let mut waiting = rest.connect().await?;
    waiting.send_head("GET", &format!("{instance}/records?timeout=60000"), Some(0)).await?;
    drop(waiting);
    // It waits for its turn, or ends the poll.
    rest.get(&format!("{instance}/assignments")).await?.json(200)?;
    produce_numbers(&rest, "late", 0..1, 1).await?;
    ensure!(numbers(&poll(&rest, &instance, 1).await?) == [0]);
    Ok(())
}
