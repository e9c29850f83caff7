//! The bounds of this crate.

use std::time::Duration;

/// The memory that TLS adds to a connection: its keys, one incomplete record and one decrypted record.
pub const CONNECTION_BYTES: usize = 48 << 10;

/// The bytes that one write encrypts, and that wait for a slow reader. With their headers they fit into one
/// segment of 64 KiB; a few bytes more would cost a second segment.
pub(crate) const WRITE_BYTES_MAX: usize = 63 << 10;

/// The smallest buffer of a reader that receives records itself. A smaller one would cost many system calls.
pub(crate) const READ_IN_PLACE_BYTES_MIN: usize = 4 << 10;

/// The size of a PEM file. A list of 100,000 revoked certificates has 5 MiB.
pub(crate) const FILE_BYTES_MAX: u64 = 16 << 20;

/// The time between two readings of the files. With [`RELOAD_SETTLE`], a revocation takes less than a second.
pub(crate) const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// The time for which changed files must stay the same. A chain that is cut between two certificates looks valid.
pub(crate) const RELOAD_SETTLE: Duration = Duration::from_millis(250);

/// The longest sleep before a certificate's expiry. The wall clock may jump meanwhile.
pub(crate) const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The time that a peer has for its part of a handshake, by default.
pub(crate) const HANDSHAKE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The bytes of a client's handshake without certificates. A hello with a post-quantum key has 2 KiB, and may be
/// sent twice.
pub(crate) const HANDSHAKE_BYTES_MAX: usize = 8 << 10;

/// The bytes of a client's handshake with a chain of certificates; Java has the same bound.
pub(crate) const HANDSHAKE_WITH_CHAIN_BYTES_MAX: usize = 32 << 10;

/// The bytes of a server's handshake, which may name many authorities.
pub(crate) const SERVER_HANDSHAKE_BYTES_MAX: usize = 128 << 10;

/// The records of a handshake. Each costs a turn on another thread, and ordinary handshakes have at most ten.
pub(crate) const HANDSHAKE_RECORDS_MAX: usize = 32;

/// The time that a refused client has to read the alert. Closing with unread bytes resets the connection.
pub(crate) const ALERT_LINGER: Duration = Duration::from_secs(1);

/// Handshakes per second of one address, by default: a quarter of a core with an RSA key of 2,048 bits.
pub(crate) const HANDSHAKE_RATE_DEFAULT: u32 = 250;

/// The time for which an address keeps its unused rate. At the default rate, 1,000 clients start at once.
pub(crate) const HANDSHAKE_BURST: Duration = Duration::from_secs(4);

/// The longest wait for an address' rate. Clients abandon a connection after 10 to 30 seconds.
pub(crate) const HANDSHAKE_RATE_WAIT_MAX: Duration = Duration::from_secs(10);

/// The longest wait for a turn to compute.
pub(crate) const HANDSHAKE_TURN_WAIT_MAX: Duration = Duration::from_secs(30);

/// The number of remembered addresses from which idle ones are forgotten.
pub(crate) const ADDRESSES_PRUNED_FROM: usize = 1024;

/// The authorities that a server names to a client. Java refuses a message above 32 KiB.
pub(crate) const AUTHORITY_HINTS_MAX: usize = 64;
