//! The clients of a drill: librdkafka, with the zone in the client id.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Result;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord};
use rdkafka::{ClientConfig, Message as _};

/// The topics of the load: one for each route.
pub const TOPICS: [&str; 2] = ["orders", "clicks"];

/// A client in a thread, until it is dropped.
pub struct Workload(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

pub fn client_config(bootstrap: &str, zone: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("client.id", format!("shop,ottla_az={zone}"));
    config.set("reconnect.backoff.max.ms", "500").set("topic.metadata.refresh.interval.ms", "2000");
    config
}

impl Workload {
    pub fn producer(bootstrap: &str, zone: &str) -> Result<Self> {
        let producer: BaseProducer =
            client_config(bootstrap, zone).set("linger.ms", "100").create()?;
        Ok(Self::repeat(move || {
            for (topic, partition) in TOPICS.into_iter().flat_map(|topic| [(topic, 0), (topic, 1)])
            {
                // The queue fills in an outage.
                let _ = producer.send(
                    BaseRecord::<(), _>::to(topic).partition(partition).payload(&[b'x'; 200]),
                );
            }
            producer.poll(Duration::ZERO);
        }))
    }

    /// A member of `billing`. It gets no further in a partition after the record `poison`.
    pub fn consumer(bootstrap: &str) -> Result<Self> {
        let mut config = client_config(bootstrap, "a");
        config
            .set("group.id", "billing")
            .set("auto.offset.reset", "earliest")
            .set("heartbeat.interval.ms", "500");
        let consumer: BaseConsumer = config
            .set("enable.auto.offset.store", "false")
            .set("auto.commit.interval.ms", "300")
            .create()?;
        consumer.subscribe(&TOPICS)?;
        let mut stuck = None;
        Ok(Self::repeat(move || {
            while let Some(Ok(record)) = consumer.poll(Duration::from_millis(1)) {
                let partition = Some((record.topic().to_owned(), record.partition()));
                if record.payload() == Some(b"poison") {
                    stuck = partition;
                } else if stuck != partition {
                    // A rebalance may have taken the partition.
                    let _ = consumer.store_offset_from_message(&record);
                }
            }
        }))
    }

    fn repeat(mut step: impl FnMut() + Send + 'static) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout)
            {
                step();
            }
        });
        Self(Some((stop, thread)))
    }

    /// Waits until the client has closed.
    pub fn stop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            thread.join().expect("the client does not panic");
        }
    }
}
