//! The measures of the outbox relay. Its rival is Debezium, between the same database and the same node.

use super::Target::{self, TimesKafka, WithinKafka};
use super::{Measure, measure};

/// A backlog of rows with 256 bytes of JSON, until the last is readable.
pub const RATE: Measure = measure("Outbox: relay a backlog", "rows/s", TimesKafka(2.0));
/// The same by the processor time of the relay, or of Connect's JVM.
pub const RATE_PER_CORE: Measure =
    measure("Outbox: relay a backlog", "rows per CPU second", Target::None);
/// The peak of that process.
pub const RELAY_MEMORY: Measure = measure("Outbox: memory of the relay", "MiB", WithinKafka(0.1));
