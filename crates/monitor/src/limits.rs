//! The bounds of reports and observations.

use std::time::Duration;

/// The time for the leader's answers to one request. An election is over by then.
pub const LEADER_ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// The time for a node's report about itself, with its probe of the store.
pub const NODE_REPORT_TIME_MAX: Duration = Duration::from_secs(3);

/// The time for a controller to say who it is, after a call has found no leader.
pub const ROLL_CALL_TIME_MAX: Duration = Duration::from_secs(2);

/// Entries that a voter may lack while it keeps up: those in flight under load.
pub const MISSING_ENTRIES_MAX: u64 = 10_000;

/// The time for the leader's list of nodes, before a relayed request goes to the known ones.
pub const NODE_LIST_TIME_MAX: Duration = Duration::from_secs(2);

/// The pause between two looks of a controller at whether it leads.
pub const LEADERSHIP_POLL: Duration = Duration::from_millis(500);

/// The time for one observation. A leader that is cut off reports its last one for no longer.
pub const OBSERVATION_TIME_MAX: Duration = Duration::from_secs(15);

/// The wait of a request for a new leader's first observation.
pub const FIRST_OBSERVATION_WAIT: Duration = Duration::from_secs(2);

/// The committed offsets that an observation holds: about 100 MB.
pub const OBSERVED_OFFSETS_MAX: usize = 1_000_000;

/// The groups with lag for which one observation reads the progress of a share group.
pub const SHARE_QUERIES_MAX: usize = 1_000;

/// The points of a plot: an hour at the default interval.
pub const HISTORY_POINTS_MAX: usize = 360;

/// The groups with such a plot: 12 MB.
pub const PLOTTED_GROUPS_MAX: usize = 1_000;

/// The bytes that end a page of topics or groups between nodes.
pub const PAGE_BYTES: usize = 1 << 20;

/// The clients that one broker lists, the busiest first.
pub const LISTED_CLIENTS_MAX: usize = 5_000;

/// The clients that one broker names for findings.
pub const NOTABLE_CLIENTS_MAX: usize = 100;

/// The failures of clients, and the unstable groups, that one broker names for findings.
pub const NOTABLE_FAILURES_MAX: usize = 200;

/// The observer's findings with one id, the worst first.
pub const FINDINGS_PER_ID_MAX: usize = 20;

/// The lines of evidence in one finding.
pub const EVIDENCE_MAX: usize = 5;

/// The time for one push of metrics. Nothing is queued: the next push has newer values.
pub const PUSH_TIME_MAX: Duration = Duration::from_secs(10);

/// The series of one OTLP request. Collectors accept 4 MiB.
pub const OTLP_SERIES_MAX: usize = 5_000;

/// Bytes of an OTLP response that are read for its rejected points.
pub const OTLP_RESPONSE_BYTES_MAX: usize = 4 << 20;

/// Bytes of a refusal that are read for its reason. A proxy's page of errors has a few thousand.
pub const OTLP_REASON_BYTES_MAX: usize = 16 << 10;

/// A StatsD datagram that an Ethernet frame holds.
pub const DATAGRAM_BYTES_MAX: usize = 1_432;

/// A tag with a longer value has no series: a client chooses it, and every series repeats it.
pub const TAG_LABEL_BYTES_MAX: usize = 512;

/// A namespace other than `default` has at most one in so many of the tags with series.
pub const TAG_SERIES_SHARE: usize = 4;

/// The time beyond `monitoring.stall_time` for which a job may stand still. A worker reports every ten seconds, and the
/// observer looks as often.
pub const JOB_STALL_GRACE: Duration = Duration::from_secs(20);

/// A job is behind when input has waited so much longer than it usually does.
pub const JOB_LAG_GRACE: Duration = Duration::from_secs(300);

/// The time for which a stored job may be without a node. A worker backs off for a minute after failures.
pub const JOB_UNASSIGNED_TIME: Duration = Duration::from_secs(90);

/// The rejected records in a row from which a job is rejecting its input. Fewer are stray records.
pub const REJECTED_STREAK_MIN: u64 = 3;

/// The stored text about a job's last loss.
pub const JOB_LOSS_BYTES_MAX: usize = 500;

/// The deleted jobs of one namespace whose losses are stored. Further losses are reported only while their job exists.
pub const DELETED_JOBS_MAX: usize = 1_000;

/// The ledgers of one namespace that one observation writes. With the longest names they have 1 MiB.
pub const LEDGER_WRITES_MAX: usize = 200;

/// The namespaces whose ledgers are written at a time.
pub const LEDGER_COMMANDS_AT_ONCE: usize = 16;

/// The part of an observation's time that those writes may take.
pub const LEDGER_WRITE_TIME_MAX: Duration = Duration::from_secs(3);

/// The ranges of documents in one query.
pub const DOCUMENT_READS_MAX: usize = 500;

/// A job with a longer name has no series: a client chooses it, and every series repeats it.
pub const JOB_LABEL_BYTES_MAX: usize = 512;
