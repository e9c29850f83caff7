//! The bounds of schema validation.

use std::time::Duration;

/// The different schemas in the batches of one request for one topic. Each may cost queries.
pub const NAMED_SCHEMAS_MAX: usize = 256;

/// The memory of those schemas after parsing.
pub const PARSED_BYTES_MAX: usize = 128 << 20;

/// A record of a compressed batch, which is in memory as a whole. Kafka's default limit is 1 MiB.
pub const RECORD_BYTES_MAX: usize = 32 << 20;

/// The headers of a record. In memory, one takes 16 times its shortest length.
pub const HEADERS_MAX: usize = 100_000;

/// The characters of the reason for one record. A response may name thousands of records.
pub const REASON_CHARS_MAX: usize = 500;

/// The time for which a broker relies on the subjects of a topic. Reading them costs three queries.
pub const SUBJECTS_TRUST_TIME: Duration = Duration::from_secs(1);

/// The topics whose subjects a broker remembers.
pub const REMEMBERED_TOPICS_MAX: usize = 10_000;
