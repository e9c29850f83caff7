//! The bounds of the admin listener.

use std::time::Duration;

use ottla_monitor::limits::{LEADER_ANSWER_TIME_MAX, NODE_REPORT_TIME_MAX, ROLL_CALL_TIME_MAX};

/// Concurrent connections to the admin listener. A scraper and a few probes need one each. Beyond
/// the limit the oldest connection is closed, so idle connections keep no probe out.
pub const ADMIN_CONNECTIONS_MAX: usize = 64;

/// The life of a connection to the admin listener, which carries one request. The default timeout
/// of a Prometheus scrape is 10 s.
pub const ADMIN_CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// The request line and the headers of a request. A bearer token has a few KiB.
pub const ADMIN_HEAD_BYTES_MAX: usize = 32 << 10;

/// Concurrent tunnels to controllers. A command needs two for each controller.
pub const TUNNELS_MAX: usize = 64;

/// The life of a tunnel. A command that runs longer connects again, and so presents its credential again.
pub const TUNNEL_TIME_MAX: Duration = Duration::from_secs(3_600);

/// The pause after a failed accept on the admin listener.
pub const ADMIN_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

// A request without a leader and with a hanging node still gets its response.
const _: () = assert!(
    LEADER_ANSWER_TIME_MAX.as_secs() + NODE_REPORT_TIME_MAX.as_secs()
        < ADMIN_CONNECTION_TIME_MAX.as_secs()
        && ROLL_CALL_TIME_MAX.as_secs() <= NODE_REPORT_TIME_MAX.as_secs()
);

/// The time for an operation of the API, so that its error still fits into the connection's life.
pub const OPERATION_TIME_MAX: Duration = Duration::from_secs(9);

/// The time for an operation on links, by which its connection lives longer. It may ask a distant source about
/// thousands of topics, and a promotion watches that source for some seconds. The deletion of a namespace has it too,
/// and so have the changes of pipelines and the searches for their instances.
pub const LONG_OPERATION_TIME_MAX: Duration = Duration::from_secs(120);

/// Concurrent operations that list topics, groups or clients, or read records. Findings need no turn.
pub const OPERATION_TURNS: usize = 4;

/// Concurrent requests to the OpenID provider, which strangers can cause.
pub const LOGIN_TURNS: usize = 4;

/// The body of a request: the offsets of more than ten thousand partitions.
pub const BODY_BYTES_MAX: usize = 4 << 20;

/// The body of a request without a credential.
pub const OPEN_BODY_BYTES_MAX: usize = 16 << 10;

/// The life of a session of the console: a shift.
pub const SESSION_TIME_MAX: Duration = Duration::from_secs(8 * 3_600);

/// The sessions of one user. A further login ends the oldest.
pub const USER_SESSIONS_MAX: usize = 32;

/// The sessions of one node.
pub const SESSIONS_MAX: usize = 10_000;

/// The interval at which a tunnel or a running read compares its login with the present credentials.
pub const CREDENTIAL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The longest wait of a request for its user's quotas. One that would wait longer is refused with 429.
pub const QUOTA_WAIT_MAX: Duration = Duration::from_secs(2);

/// The same for request time, whose pause is at most a second whatever the debt. Parallel requests would all wait that
/// second, and then run.
pub const REQUEST_QUOTA_WAIT_MAX: Duration = Duration::from_millis(900);

/// A page of a cut ends with the topic that reaches this number of partitions. Each takes up to 40 bytes.
pub const CUT_PAGE_PARTITIONS: usize = 50_000;

/// The topics of such a page. Each takes up to 400 bytes, and a command reads 16 MiB.
pub const CUT_PAGE_TOPICS: usize = 15_000;

/// The names of each kind in the description of a namespace, which can have 200,000 topics.
pub const NAMESPACE_NAMES_MAX: usize = 1_000;

/// The wait for the use and the cost of a namespace. Its description is complete without them.
pub const NAMESPACE_FIGURES_TIME_MAX: Duration = Duration::from_secs(2);

/// The attempts to acknowledge the losses of a job. The observer changes their count at most once in each observation.
pub const ACKNOWLEDGEMENT_ATTEMPTS_MAX: usize = 5;
