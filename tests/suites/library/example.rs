use std::time::Duration;

use ottla::{Record, Start};

fn main() -> Result<(), ottla::Error> {
    let topics = ottla::blocking::open("memory:")?;
    topics.producer()?.send("orders", [Record::new("one tea").with_key("alice")])?;
    let mut consumer = topics.consumer("billing", &["orders"], Start::Earliest)?;
    let records = consumer.poll(Duration::from_secs(30))?;
    assert_eq!(records[0].value.as_deref(), Some(&b"one tea"[..]));
    consumer.commit()?;
    topics.close()
}
