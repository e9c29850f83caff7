//! The bounds of this crate, each with its reason.

use std::time::Duration;

/// Log lines of one call site per [`LINES_PERIOD`], because clients can cause any number. These
/// lines show the client and the reason; further ones are only counted.
pub const LINES_PER_CALL_SITE_MAX: u32 = 10;

/// See [`LINES_PER_CALL_SITE_MAX`].
pub const LINES_PERIOD: Duration = Duration::from_secs(10);

/// The time between two reports of dropped lines. It is long enough that the limit per call site
/// suppresses none.
pub const DROPPED_REPORT_INTERVAL: Duration = Duration::from_secs(1);

const _: () = assert!(
    DROPPED_REPORT_INTERVAL.as_millis() * LINES_PER_CALL_SITE_MAX as u128
        >= LINES_PERIOD.as_millis()
);

/// Characters of a message and of each value. Clients choose some values; paths and error messages
/// of stores are shorter.
pub const VALUE_CHARS_MAX: usize = 600;

/// Characters of the detail of a fault. With the summary it fits the message of a log line.
pub const FAULT_DETAIL_CHARS_MAX: usize = VALUE_CHARS_MAX - 100;

/// Lines that wait for the reader of standard error: those of a healthy node for minutes, or of a
/// burst from all call sites.
pub const LINES_WAITING_MAX: usize = 4_096;

/// Bytes of the waiting lines.
pub const LINES_WAITING_BYTES_MAX: usize = 4 << 20;

/// Bytes of the waiting audit lines of changes: some 50,000, or five requests with the most ACLs.
pub const AUDIT_CHANGES_WAITING_BYTES_MAX: usize = 16 << 20;

/// Memory of the metrics that Kafka clients push, in all. The clients of one address get half of it.
pub const CLIENT_VALUES_BYTES_MAX: usize = 16 << 20;

/// The same of one client: some 2,000 values.
pub const CLIENT_VALUES_OF_ONE_MAX: usize = 1 << 20;

/// Clients that push metrics to this process.
pub const CLIENT_VALUES_CLIENTS_MAX: usize = 2_000;

/// The time that an ending process waits for the reader of its last lines.
pub const FLUSH_MAX: Duration = Duration::from_secs(1);

/// The latest log lines that a process keeps for debug bundles: some thousands.
pub const RECENT_LINES_BYTES_MAX: usize = 512 << 10;

/// The length of a log filter that is set at run time.
pub const FILTER_BYTES_MAX: usize = 1_000;

/// The life of such a filter. A forgotten `trace` fills disks.
pub const FILTER_TIME_MAX: Duration = Duration::from_secs(86_400);
