//! A client that deletes a topic again and again. It often creates the next one of that name at once,
//! while batches for the deleted one are in flight. Otherwise the other clients create it.

use std::io;

use kafka_protocol::messages::DeleteTopicsRequest;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;

use super::client::{Client, SHORT_LIVED, topic_name};

/// The longest life of a topic.
const LIFE_MS_MAX: u64 = 8_000;

/// Deletes [`SHORT_LIVED`] until producers must stop.
pub async fn run(client: Client) {
    let _running = client.count();
    while !client.may_producers_stop() {
        client.pause(LIFE_MS_MAX).await;
        if let Err(error) = delete(&client).await {
            client.trace.note(format_args!("deleter: {error}"));
        }
    }
}

async fn delete(client: &Client) -> io::Result<()> {
    let mut connection = client.connect().await?;
    let topic = DeleteTopicState::default().with_name(Some(topic_name(SHORT_LIVED)));
    let request = DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    let response = connection.call(6, &request).await?;
    let codes: Vec<i16> = response.responses.iter().map(|topic| topic.error_code).collect();
    client.trace.note(format_args!("deleted: {codes:?}"));
    if client.random.chance(0.7) {
        client.forget_topic(SHORT_LIVED);
        client.topic(&mut connection, SHORT_LIVED).await?;
    }
    Ok(())
}
