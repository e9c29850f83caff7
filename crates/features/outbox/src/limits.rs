//! The bounds of the relay, each with its reason.

use std::time::Duration;

/// The largest batch that the options may ask for. It must commit well within the time-out of an append.
pub const BATCH_BYTES_MAX: usize = 64 << 20;

/// The memory of the keys that wait for the archive before their deletion: seconds of rows at full speed.
pub const UNDELETED_BYTES_MAX: usize = 8 << 20;

/// The rows of one DELETE. It holds its locks for milliseconds.
pub const DELETE_ROWS_MAX: usize = 5_000;

/// The least time between two confirmations of the slot. Each waits for the archive.
pub const CONFIRM_PAUSE: Duration = Duration::from_secs(1);

/// The interval at which the position follows the WAL of other tables, and an idle relay reports. Each step is a write to the archive.
pub const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// The time for the report of a failure. The relay continues, or ends, without it.
pub const REPORT_TIME_MAX: Duration = Duration::from_secs(3);

/// The interval at which a running relay checks the table and the publication.
pub const INSPECT_INTERVAL: Duration = Duration::from_secs(10);

/// The retained WAL from which the relay warns. It is PostgreSQL's default of `max_wal_size`.
pub const RETAINED_WARNING_BYTES: u64 = 1 << 30;

/// The longest time between two status messages to the server. A short `wal_sender_timeout` shortens it.
pub const STATUS_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// The silence after which a stream is given up. A busy server answers within half of `wal_sender_timeout`, so a longer
/// value of that extends it.
pub const SILENCE_MIN: Duration = Duration::from_secs(60);

/// The first pause before a new session. It doubles up to [`RETRY_PAUSE_MAX`].
pub const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);

/// The longest pause.
pub const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);

/// The interval at which the log mentions a call that Ottla has not answered.
pub const WAIT_NOTICE_INTERVAL: Duration = Duration::from_secs(10);

/// The time to finish the rows in flight after a signal. Kubernetes waits for 30 seconds.
pub const STOP_MAX: Duration = Duration::from_secs(15);

/// The default time for a connection with its login.
pub const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_secs(15);

/// The time for a write, or for a query that reads little. It exceeds the session's `lock_timeout`.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The time for a query that waits for other transactions, or reads a whole table.
pub const LONG_QUERY_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// The longest message before the login has succeeded. A longer one comes from another kind of server.
pub const LOGIN_MESSAGE_BYTES_MAX: usize = 64 << 10;

/// The longest message. PostgreSQL builds each in one allocation of at most this size.
pub const MESSAGE_BYTES_MAX: usize = 1 << 30;

/// The bytes of one read from the socket.
pub const READ_BYTES: usize = 128 << 10;

/// The bytes of the value in each part of a dead letter that is too large for its topic.
pub const DEAD_LETTER_PART_BYTES: usize = 256 << 10;

/// The topic names that are shared between records, and checked only once.
pub const KNOWN_TOPICS_MAX: usize = 1_024;

/// The open transactions that a position has room for, while the rows from before the slot are relayed.
pub const STORED_XIDS_MAX: usize = 27;

/// The rows that may be inserted, and as many updated, while a first start is interrupted. Each costs up to 100 bytes.
pub const LATER_ROWS_MAX: usize = 10_000_000;

/// An append that is too large for a quota shrinks by this factor. Each such attempt can spend a minute of the quota.
pub const QUOTA_DIVISOR: usize = 4;

/// A shrunken append that ends within this time doubles again. Twice that time is far below a transaction's time-out.
pub const UNTHROTTLED_APPEND_MAX: Duration = Duration::from_secs(5);

/// PostgreSQL's longest name.
pub const NAME_BYTES_MAX: usize = 63;

/// PostgreSQL's own bound on the columns of a table.
pub(crate) const COLUMNS_MAX: usize = 1_600;

/// The time for the other hosts to answer once a primary is found. One of them may be its successor.
pub const OTHER_HOSTS_GRACE: Duration = Duration::from_secs(1);

/// The time in which a check asks a standby for its settings.
pub const STANDBY_CHECK_TIME_MAX: Duration = Duration::from_secs(5);

/// The interval at which a relay that could count as a standby ends its stream to release WAL. Each new stream decodes the
/// retained WAL again.
pub const PAUSE_INTERVAL: Duration = Duration::from_secs(60);

/// The newest partitions that a stored memo has room for. A note has 8 KiB.
pub const STORED_PARTITIONS_MAX: usize = 160;

/// The rows or messages that a check maps. The row that has stopped a relay is the first of them.
pub const REHEARSED_ROWS_MAX: u64 = 20_000;

/// The time for each query of that check. A slot may have gigabytes of WAL without a row.
pub const REHEARSAL_TIME_MAX: Duration = Duration::from_secs(5);

/// The time without a stored report after which a relay is not ready: two reports of an idle relay, and a margin.
pub const READY_SILENCE_MAX: Duration = Duration::from_secs(25);

/// The connections of the monitoring listener. Further ones wait in the backlog.
#[cfg(feature = "cli")]
pub const MONITORING_CONNECTIONS_MAX: usize = 64;

/// The time for one request to it.
#[cfg(feature = "cli")]
pub const MONITORING_TIME_MAX: Duration = Duration::from_secs(5);

/// The deleted rows of one transaction that are compared with its later inserts.
pub const DELETED_IDS_MAX: usize = 100_000;
