//! The bounds of quotas. A duration stands for the amount that the quota allows in that time.

use std::time::Duration;

/// The unused quota that an account keeps. It covers the round trip and the timer of a client that pauses.
pub const CREDIT_MAX: Duration = Duration::from_millis(250);

/// The debt at which throttling begins. With [`CREDIT_MAX`], a burst of one second passes: a tenth of ten seconds.
pub const DEBT_TOLERATED: Duration = Duration::from_millis(750);

/// The time without debt after which an account tolerates a burst again.
pub const RECOVERY: Duration = Duration::from_secs(2);

/// The largest deposit of an account of bytes. At most [`RECOVERY`], so that a client below its quota never pays two.
pub const DEPOSIT_MAX: Duration = RECOVERY;

/// The largest debt: one request cannot lock a tenant out for days.
pub const DEBT_MAX: Duration = Duration::from_secs(3_600);

/// The largest debt of `request_percentage`, about Kafka's eleven windows. The measured time includes preemption.
pub const REQUEST_DEBT_MAX: Duration = Duration::from_secs(10);

/// The longest pause for `request_percentage`, as in Kafka. Heartbeats pause, too.
pub const REQUEST_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The longest wait of a request with a response; then its connection is closed. Clients give up after 30 s by default.
/// A queue of requests that they have given up would use all of the quota, and acknowledge nothing.
pub const QUOTA_WAIT_MAX: Duration = Duration::from_secs(25);

/// The longest wait of a new connection (KIP-612). One that would wait longer is closed.
pub const CONNECTION_WAIT_MAX: Duration = Duration::from_secs(1);

/// The most records of one fetch response, unless its first batch is longer.
pub const FETCH_SLICE: Duration = Duration::from_millis(500);

/// The most that the waiting fetches of one account read together, unless their batches are longer.
pub const FETCH_ROUND: Duration = Duration::from_secs(5);

/// The expected length of a connection's first fetch response: the default of clients for one partition.
pub const FIRST_FETCH_BYTES: usize = 1 << 20;

/// The most that a request of unknown cost is expected to use: about a read from the store. The first fetches of
/// idle consumers are this far apart.
pub const UNKNOWN_COST_MAX: Duration = Duration::from_millis(50);

/// The expected cost of running requests beyond which the next one waits for their actual cost.
pub const EXPECTED_COST_MAX: Duration = Duration::from_millis(25);

/// The accounts without a connection that a sweep keeps, those with the largest debts. Each takes at most a kilobyte
/// besides its user's name. A forgotten debt gives a client no more than a new client id does.
pub const UNUSED_ACCOUNTS_MAX: usize = 10_000;

/// The least number of new accounts between two sweeps.
pub const SWEEP_ACCOUNTS_MIN: usize = 1_000;
