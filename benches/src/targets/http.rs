//! The measures of the schema registry and the REST API. They have no rival: each compares two paths of one node.

use super::Target::{self, AtLeast, AtMost};
use super::{CPU, Measure, WALL, measure};

const REQUESTS: &str = "requests per CPU second";

/// `GET /` of the registry.
pub const EMPTY_ROUTE: Measure = measure("Registry: an empty route", REQUESTS, Target::None);
/// A thousand schemas of 2 KB in turn.
pub const LOOK_UP: Measure = measure("Registry: a schema by id", REQUESTS, Target::None);
/// The ratio of the two.
pub const LOOK_UP_RATIO: Measure = measure("Registry: by id ÷ empty route", "ratio", AtLeast(0.5));
/// Each with a subject of its own, and acknowledged once it is archived.
pub const REGISTRATIONS: Measure = measure("Registry: registrations", "schemas/s", Target::None);
/// One node with all roles, after each schema was read by id.
pub const SCHEMAS_MEMORY: Measure =
    measure("Memory with 100,000 schemas of 2 KB", "MB", AtMost(400.0));

/// Records of 1 KiB from librdkafka.
pub const KAFKA_PORT: [Measure; 2] = [
    measure("Produce at the Kafka port", WALL, Target::None),
    measure("Produce at the Kafka port", CPU, Target::None),
];
/// The same records in base64, by their decoded size.
pub const REST_PORT: [Measure; 2] = [
    measure("Produce at the REST port, binary", WALL, Target::None),
    measure("Produce at the REST port, binary", CPU, Target::None),
];
/// The ratio of the two per CPU second.
pub const REST_RATIO: Measure = measure("Produce: REST ÷ Kafka port", "ratio", AtLeast(0.25));

/// Avro records of 16 fields, with the whole cost of their produce.
pub const VALIDATION: [(&str, Measure); 3] = [
    ("none", measure("Produce Avro, validation none", CPU, Target::None)),
    ("id", measure("Produce Avro, validation id", CPU, Target::None)),
    ("full", measure("Produce Avro, validation full", CPU, Target::None)),
];
/// The CPU time that `full` adds to `none`.
pub const VALIDATION_ALONE: Measure = measure("Full validation of Avro alone", CPU, AtLeast(100.0));
