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
pub const SWEEP_ACCOUNTS_MIN: usize = 64;

/// The time between two measurements of the rates of namespaces.
pub const RATE_TICK: Duration = Duration::from_millis(250);

/// The weight of a tick in a measured rate. The average covers about a second, which evens out large requests.
pub const RATE_TICK_WEIGHT: f64 = 0.25;

/// A shared rate is in use for this time after its last byte. Starved clients send nothing for a while.
pub const RATE_IN_USE: Duration = Duration::from_secs(5);

/// A grant counts for this time, which outlasts an election. Without one, a broker has an equal part of a rate.
pub const RATE_GRANT_LIFE: Duration = Duration::from_secs(5);

/// A guarantee is met from this part of it on.
pub const GUARANTEE_MET: f64 = 0.95;

/// The guaranteed topics that are remembered for one connection, and the time for which they are.
pub const CHANNEL_GUARANTEES_MAX: usize = 16;
/// See [`CHANNEL_GUARANTEES_MAX`].
pub const CHANNEL_GUARANTEE_LIFE: Duration = Duration::from_secs(30);

/// The timers of one tick that measure the lateness of the serving threads.
pub const LATENESS_PROBES: u32 = 10;

/// The mean lateness from which the threads count as overloaded. Idle ones are a millisecond late.
pub const OVERLOAD_LATENESS: Duration = Duration::from_millis(5);

/// The mean wait of a ready task for its thread from which they count as overloaded too. A request waits several times.
pub const OVERLOAD_THREAD_WAIT: Duration = Duration::from_millis(1);

/// The mean wait of compressed batches for their check from which produces count as overloaded: some hundred checks.
/// Those run off the serving threads, and a connection has one at a time, so neither threads nor memory show their queue.
pub const OVERLOAD_CHECK_WAIT: Duration = Duration::from_millis(20);

/// The factor of the spare rate for each tick of overload: it halves in two seconds.
pub const SPARE_DECREASE: f64 = 0.9;

/// The factor for each other tick: it doubles in six seconds.
pub const SPARE_INCREASE: f64 = 1.03;

/// Clients without a guarantee keep this part of the highest rate that they had during an overload. The overload may
/// have another cause, such as a neighbour on the machine.
pub const SPARE_PART_OF_PEAK_MIN: f64 = 0.25;

/// They keep this part of a stated capacity, even if the guarantees exceed it.
pub const SPARE_PART_OF_CAPACITY_MIN: f64 = 0.05;

/// Fewer bytes per second than these overload no broker, and are not throttled for it.
pub const OVERLOADING_RATE_MIN: f64 = 4e6;
