//! The bounds of links, each with its reason.

use std::time::Duration;

use ottla_model::FeatureLevel;

/// An object ends with the response that reaches this. With long extents it needs no merge.
pub const OBJECT_BYTES: usize = 40 << 20;

/// The longest wait of a record for its object. It is most of the lag, and bounds the PUTs of a slow link.
pub const OBJECT_LINGER: Duration = Duration::from_secs(1);

/// The full objects in flight, beside the one that grows.
pub const UPLOADS_MAX: usize = 2;

/// The records of all fetches in flight, which the source's brokers share.
pub const FETCHES_BYTES: usize = 32 << 20;

/// The least and the most records of one fetch.
pub const FETCH_BYTES: [usize; 2] = [1 << 20, 16 << 20];

/// The records of a fetch after an empty one. Its memory is reserved while the source holds it.
pub const QUIET_FETCH_BYTES: usize = 128 << 10;

/// An object of this size is uploaded at once while the node's budget for jobs has no memory for further fetches.
pub const EARLY_OBJECT_BYTES: usize = 1 << 20;

/// The records of one partition in a fetch. Kafka cuts the last batch, which is then fetched again.
pub const PARTITION_BYTES: usize = 8 << 20;

/// The decompressed bytes of one message of the formats v0 and v1. Producers have sent about 1 MiB at most.
pub const WRAPPER_BYTES_MAX: usize = 64 << 20;

/// The conversion of those formats ends at these plain bytes, for one partition in one response.
pub const CONVERTED_BYTES: usize = 8 << 20;

/// The time for which the source holds a fetch without records.
pub const FETCH_WAIT: Duration = Duration::from_millis(500);

/// The pause after a fetch that was not full. Each names all partitions of its broker.
pub const FETCH_PAUSE: Duration = Duration::from_millis(100);

/// The pause grows by this for each partition.
pub const FETCH_PAUSE_PER_PARTITION: Duration = Duration::from_micros(10);

/// The pause after an error of the source.
pub const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The time for which a source may end before its mirror. A new leader's high watermark lags for a moment.
pub const SHORTER_SOURCE_MAX: Duration = Duration::from_secs(10);

/// The interval of the look for topics and leaders, and of the copy of group offsets.
pub const FOLLOW_INTERVAL: Duration = Duration::from_secs(2);

/// The interval of the copy of configs, ACLs, quotas and schemas.
pub const SETTINGS_INTERVAL: Duration = Duration::from_secs(10);

/// The ACLs or quotas of one call to this cluster.
pub const ENTRIES_PER_CALL: usize = 1_000;

/// A command ends with the note of a copied entry that reaches this.
pub const LEDGER_COMMIT_BYTES: usize = 256 << 10;

/// The subjects that a round compares while the source has no new subject and no new id. Each costs up to five requests.
pub const SUBJECTS_PER_ROUND: usize = 10;

/// The subjects that are read or written at a time.
pub const REGISTRY_CALLS_AT_ONCE: usize = 16;

/// The passes over the schemas that wait for their references. A longer chain continues in a later round.
pub const REFERENCE_PASSES_MAX: usize = 64;

/// The time of a promotion for the ACLs, and the same for the quotas and for the schemas.
pub const LAST_EXTRAS_TIME_MAX: Duration = Duration::from_secs(25);

/// A pause lasts at least so many times as long as the work before it, so that a large source is asked less often.
pub const PAUSE_PER_WORK: u32 = 4;

/// Unchanged offsets are stored again at this interval, so that they do not expire here.
pub const OFFSETS_REFRESH: Duration = Duration::from_secs(3_600);

/// The offsets of one command, unless one group has more.
pub const OFFSETS_PER_COMMAND: usize = 10_000;

/// The topics of one request for configs. Each has about 40.
pub const TOPICS_PER_REQUEST: usize = 500;

/// The calls to this cluster, and the connections to the source, that one step uses at a time.
pub const CALLS_AT_ONCE: usize = 32;

/// The least time between two checkpoints with another lag.
pub const HEALTH_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which a measurement of the lag that has not ended makes the lag unknown.
pub const MEASURE_TIME_MAX: Duration = Duration::from_secs(15);

/// The interval of checkpoints without news. Each costs a write to the archive.
pub const IDLE_HEALTH_INTERVAL: Duration = Duration::from_secs(600);

/// The problems in a checkpoint.
pub const PROBLEMS_MAX: usize = 40;

/// The bytes of one. All fit into a checkpoint.
pub const PROBLEM_BYTES_MAX: usize = 700;

/// The time without a new record or offset after which a source is quiet.
pub const QUIET_TIME: Duration = Duration::from_secs(3);

/// The time in which a status gives up the source.
pub const STATUS_TIME_MAX: Duration = Duration::from_secs(10);

/// The partitions whose first missing record a status reads, for its age.
pub const AGED_PARTITIONS_MAX: usize = 16;

/// The time after which a step of a verification returns.
pub const VERIFY_STEP_TIME: Duration = Duration::from_secs(3);

/// The batches of each side in one comparison.
pub const VERIFY_BYTES: usize = 4 << 20;

/// The decompressed bytes of one side in a comparison, unless one batch has more.
pub const VERIFY_PLAIN_BYTES: usize = 32 << 20;

/// The keys that a check for missing tombstones holds, in about 16 MiB. More take further passes.
pub const CHECKED_KEYS_MAX: usize = 500_000;

/// The memory of one of those keys.
pub const CHECKED_KEY_BYTES: usize = 32;

/// The memory of one comparison in that check.
pub const CHECK_STEP_BYTES: usize = 2 * VERIFY_BYTES + VERIFY_PLAIN_BYTES;

/// The time for which that check waits until a mirror has the source's records. Then it is the turn of another topic.
pub const CHECK_WAIT_MAX: Duration = Duration::from_secs(10);

/// The differences that one step of a verification describes.
pub const DIFFERENCES_MAX: usize = 20;

/// The bytes of a link's name.
pub const NAME_BYTES_MAX: usize = 100;

/// The memory of the patterns of one kind.
pub const PATTERNS_BYTES_MAX: usize = 4 << 20;

/// The least rate limit, in bytes per second.
pub const RATE_MIN: u64 = 1_024;

/// Concurrent operations on links that ask a source. A step of a verification holds some tens of MiB.
pub const LINK_TURNS: usize = 8;

/// The time for which a link may be without a broker. A lease of a minute ends first, and a busy broker asks later.
pub const LINK_UNASSIGNED_MAX: Duration = Duration::from_secs(90);

/// The gaps of the source that a checkpoint describes. All gaps are counted.
pub const GAPS_MAX: usize = 8;

/// From this level on, mirrors have generations, links have parts, and the log start can follow.
pub const SAFE_SWITCHES_FROM: FeatureLevel = FeatureLevel(16);

/// The longest pause that a quota of the source can ask for at a time.
pub const THROTTLE_MAX: Duration = Duration::from_secs(60);

/// The groups of one round trip. As single requests, they fit into the buffers of a connection.
pub const GROUPS_PER_REQUEST: usize = 200;

/// The time by which Kafka's marker in one partition can follow the offsets of the same transaction. It covers the
/// election of a coordinator.
pub const LATE_MARKER_MAX: Duration = Duration::from_secs(20);

/// The interval at which waiting offsets look at the ends of the mirrors.
pub const STAGE_LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// The time after which waiting offsets are a problem.
pub const STAGE_WAIT_REPORTED: Duration = Duration::from_secs(300);

/// The names of groups in a checkpoint or in a line of a report.
pub const NAME_SAMPLE_BYTES_MAX: usize = 600;

/// The time for which records wait for a registry that fails.
pub const SCHEMA_WAIT_MAX: Duration = Duration::from_secs(10);

/// The new ids of a context whose subjects are looked up singly. After more, all subjects are compared.
pub const NEW_IDS_MAX: i32 = 100;

/// The leader epochs that a switch skips. A client ignores metadata with a lower epoch than the source has shown it.
pub const EPOCHS_SKIPPED: i32 = 1 << 16;

/// The time after which a switch continues although it has not skipped the ids of schemas.
pub const ID_SKIP_TIME_MAX: Duration = Duration::from_secs(15);

/// The time for which a failover asks a source for its report, after the topics are writable.
pub const LAST_LOOK_TIME_MAX: Duration = Duration::from_secs(3);

/// A link that copies this much is spread over the brokers. Below it, further objects would cost more than they gain.
pub const BUSY_BYTES_PER_SECOND: f64 = (2 << 20) as f64;

/// The time for which a link stays spread after it was last that busy.
pub const SPREAD_KEPT_TIME: Duration = Duration::from_secs(600);

/// The brokers that copy one link.
pub const SLICES_MAX: usize = 32;

/// The partitions whose offsets a verification reads at a time, unless one topic has more.
pub const VERIFY_PAGE_PARTITIONS: usize = 10_000;

/// The partitions whose first records a verification reads with one fetch.
pub const VERIFY_FETCH_PARTITIONS: usize = 500;

/// The records that only the source has, and whose keys a verification looks for further on.
pub const VERIFY_KEYS_MAX: usize = 5_000;

/// The records of a point that wait for its other partitions. With more, the markers are copied as they come.
pub const POINT_OBJECT_BYTES: usize = 32 << 20;

/// The same for the time for which a marker waits.
pub const POINT_WAIT_MAX: Duration = Duration::from_secs(30);

/// The time until markers wait for points again. Each point that is given up is fetched twice.
pub const GATE_OPEN_MIN: Duration = Duration::from_secs(20);

/// The documents of a point in one command. It is below the bound of a change of one transactional id.
pub const POINT_COMMAND_BYTES: usize = 3 << 20;

/// The pages of a point. They have room for twice the documents that a cluster can store.
pub const POINT_PAGES_MAX: usize = 128;
