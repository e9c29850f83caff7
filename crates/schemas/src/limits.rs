//! The limits that all formats share, each with its reason.

/// The size of one schema's text. Generated schemas reach a few hundred kilobytes.
pub const SCHEMA_BYTES_MAX: usize = 4 << 20;

/// The nesting of arrays and objects in JSON text. A nested Avro record needs up to four levels.
/// Recursion over a tree of this depth fits a thread's stack of 2 MiB.
pub const JSON_DEPTH_MAX: usize = 256;

/// The values in one JSON text. A record of 1 MiB has half as many at most. In a tree, a value of
/// two bytes takes about a hundred.
pub const JSON_VALUES_MAX: usize = 1_000_000;

/// The characters of one JSON number. Arithmetic on longer ones takes quadratic time.
pub const JSON_NUMBER_CHARS_MAX: usize = 1000;

/// The steps of one parse or one compatibility check: about a second.
pub const SCHEMA_STEPS_MAX: u64 = 10_000_000;

/// The steps that any payload may take. Values of no bytes, such as nulls, cost steps too.
pub const PAYLOAD_STEPS_BASE: u64 = 100_000;

/// The further steps for each byte of a payload. Alternatives in a schema visit a value repeatedly.
pub const PAYLOAD_STEPS_PER_BYTE: u64 = 64;

/// The further steps for each byte of a payload that is converted. The schema adds the names and
/// defaults of absent fields, so a message of two bytes can become hundreds of values.
pub const CONVERSION_STEPS_PER_BYTE: u64 = 256;

/// The nesting of values in a binary payload. Only a recursive schema reaches it.
pub const PAYLOAD_DEPTH_MAX: usize = 200;

/// The size of one decoded or encoded payload. Field names and defaults multiply the input's size.
pub const CONVERTED_BYTES_MAX: usize = 64 << 20;

/// The incompatibilities that one check reports. A person reads the first few.
pub const INCOMPATIBILITIES_MAX: usize = 100;

/// The characters of a user's value that an error message quotes.
pub const QUOTED_CHARS_MAX: usize = 80;

/// The segments of a path that a message shows. A path through recursive types can be very long.
pub const PATH_SEGMENTS_MAX: usize = 32;

/// The message indexes of one Protobuf record: one for each level of nested messages.
pub const MESSAGE_INDEXES_MAX: usize = 100;
