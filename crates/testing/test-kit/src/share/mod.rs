//! The workload of share groups in the simulation and the torture: workers that accept, release, reject, freeze and crash.

mod history;
pub mod requests;
mod worker;

pub use history::DeliveryHistory;
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
pub use worker::{QueueWorker, ShareLink};

const LOCK_MS: u64 = 3_000;
/// Kafka's default.
const DELIVERY_LIMIT: i16 = 5;

/// The requests that configure the workers' group, in their order.
pub fn configuration(group: &str, letter_topic: &str) -> [IncrementalAlterConfigsRequest; 2] {
    let lock_ms = &*LOCK_MS.to_string();
    let own = [
        ("share.auto.offset.reset", "earliest"),
        ("share.record.lock.duration.ms", lock_ms),
        ("share.partition.max.record.locks", "100"),
        ("errors.deadletterqueue.topic.name", letter_topic),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    [
        requests::configure(None, &[("group.share.min.record.lock.duration.ms", lock_ms)]),
        requests::configure(Some(group), &own),
    ]
}
