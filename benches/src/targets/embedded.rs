//! The measures of the library. Its rival is Spring's embedded Kafka.

use super::Target::{self, AtLeast, AtMost, WithinKafka};
use super::{Measure, WALL, measure};

/// Start, topic, produce, join and poll. Ottla's time includes the start of its process, and Spring's not that of its JVM.
pub const FIRST_RECORD: Measure =
    measure("Embedded: from nothing to the first record in a group", "ms", WithinKafka(1.0 / 30.0));
/// Resident memory at that moment. For Ottla that of the whole process.
pub const ADDED_MEMORY: Measure =
    measure("Embedded: memory added to the host", "MiB", AtMost(40.0));

/// In process, at the Kafka port of the same instance, and the ratio of the two.
pub const PRODUCE: [Measure; 3] = [
    measure("Embedded: produce in process", WALL, Target::None),
    measure("Embedded: produce at the Kafka port", WALL, Target::None),
    measure("Embedded: produce, in process ÷ port", "ratio", AtLeast(1.0)),
];
/// The same for a reader.
pub const READ: [Measure; 3] = [
    measure("Embedded: read in process", WALL, Target::None),
    measure("Embedded: read at the Kafka port", WALL, Target::None),
    measure("Embedded: read, in process ÷ port", "ratio", AtLeast(1.0)),
];
