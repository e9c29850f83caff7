//! The bounds of this crate, each with its reason.

use std::time::Duration;

/// The period of the limits on lines of denials.
pub const DENIALS_PERIOD: Duration = Duration::from_secs(10);

/// Lines for the denials of one principal per [`DENIALS_PERIOD`]. Clients that merely lack a right stay below it.
/// Further denials are only counted, so one principal cannot hide those of another.
pub const DENIALS_PER_PRINCIPAL_MAX: u32 = 1_000;

/// Lines for the denials of all principals per [`DENIALS_PERIOD`]. It also bounds the table of principals.
pub const DENIALS_MAX: u32 = 10 * DENIALS_PER_PRINCIPAL_MAX;

/// Characters of one text in an audit line. Clients choose most texts; legal topic names are much shorter.
pub const AUDIT_TEXT_CHARS_MAX: usize = 1_024;

/// Configs in one audit line: more than a topic, group or broker has.
pub const AUDIT_CONFIGS_MAX: usize = 128;

/// The allowed queries that a node remembers. With their names, they take at most 2.5 MiB.
pub const RECENT_QUERIES_MAX: usize = 4_096;

/// The longest principal and resource name of such a query, together.
pub const RECENT_NAME_BYTES_MAX: usize = 512;
