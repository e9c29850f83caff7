//! Readers without a group: they read a topic from its begin, and its successor after its deletion. They name no
//! zone, so they move between the brokers of all zones.

use std::io;

use ottla_model::{Offset, TopicId};

use super::client::{Client, PARTITIONS, TOPIC};
use super::fetch::{Positions, fetch, skip_to_log_start};
use super::leaders::connect_to_leaders;

/// Readers have numbers from this one on, and members of the group lower ones.
pub const FIRST_READER: u64 = 1 << 32;

/// See the module.
pub struct Reader {
    client: Client,
    number: u64,
    topic: &'static str,
    /// The topic that is being read.
    reading: Option<(TopicId, Positions)>,
}

impl Reader {
    pub fn new(client: Client, topic: &'static str) -> Self {
        let number = FIRST_READER + client.next_send();
        Self { client: client.without_zone(), number, topic, reading: None }
    }

    /// Reads until consumers must stop.
    pub async fn run(mut self) {
        let _running = self.client.count();
        while let Err(error) = self.serve_connection().await {
            self.client.trace.note(format_args!("reader of {}: {error}", self.topic));
            self.client.pause(500).await;
        }
    }

    async fn serve_connection(&mut self) -> io::Result<()> {
        let mut connection = self.client.connect().await?;
        let topic = self.client.topic(&mut connection, self.topic).await?;
        let from_begin = || (topic, (0..PARTITIONS).map(|index| (index, Offset(0))).collect());
        let reading = self.reading.take().filter(|(id, _)| *id == topic);
        let (_, positions) = self.reading.insert(reading.unwrap_or_else(from_begin));
        if self.topic == TOPIC && self.client.loses_records() {
            skip_to_log_start(&mut connection, positions).await?;
        }
        let mut leaders =
            connect_to_leaders(&self.client, connection, topic, 0..PARTITIONS).await?;
        while !self.client.may_consumers_stop() {
            fetch((&self.client, self.number), &mut leaders, topic, positions).await?;
            self.client.rest(200).await;
            self.client.stay(0.2)?;
        }
        Ok(())
    }
}
