//! The bounds of pipelines, each with its reason.

use std::time::Duration;

/// Three such names and a namespace fit the name of a topic.
pub const NAME_BYTES_MAX: usize = 48;

/// Each stage has two topics and two groups, and a place in each record of an instance.
pub const STAGES_MAX: usize = 32;

/// The stages of all versions. Each keeps its topics and its counts, and the engine can hold each result topic.
pub const STAGE_NAMES_MAX: usize = 128;

/// The outputs of one stage.
pub const OUTPUTS_MAX: usize = 16;

/// The event types of a filter, which each source record is compared with.
pub const EVENT_TYPES_MAX: usize = 64;

/// A definition as JSON. With [`VERSIONS_MAX`], they use half of the room of a transactional id.
pub const DEFINITION_BYTES_MAX: usize = 32 << 10;

/// The versions that instances have at once.
pub const VERSIONS_MAX: usize = 128;

/// The running instances of a pipeline. Its engine keeps each in memory.
pub const RUNNING_MAX: u32 = 1_000_000;

/// The retried instances that wait for room. They are in memory too.
pub const QUEUED_MAX: u64 = 100_000;

/// Each partition of a task topic can cost a batch and a marker in each commit.
pub const TASK_PARTITIONS_MAX: u32 = 256;

/// The retries of a stage. Unbounded ones would hide a task that can never succeed.
pub const RETRIES_MAX: u32 = 10_000;

/// A shorter time-out would end before a result can be stored.
pub const TIMEOUT_MS_MIN: u64 = 100;

/// The longest time-out or back-off: a year. Sums of times stay far from an overflow.
pub const WAIT_MS_MAX: u64 = 365 * 24 * 3_600_000;

/// `max.message.bytes` of a pipeline's own topics: the most that the REST API reads.
pub const RECORD_BYTES_MAX: usize = 8 << 20;

/// Covers the header of a batch, and the lengths and deltas of one record in it.
pub const RECORD_OVERHEAD_BYTES: usize = 128;

/// A batch with several records. It fits the inline route, and the default fetch of every client.
pub const BATCH_BYTES: usize = 1_000_000;

/// A round takes no more work once it writes this much. It bounds the memory, and the delay of the next round.
pub const ROUND_BYTES: usize = 8 << 20;

/// Under a quota, a round writes what that allows in this time. So progress is steady, and a lost round wastes little.
pub const ROUND_QUOTA_TIME: Duration = Duration::from_secs(2);

/// The decisions of a round, also of those that write nothing.
pub const ROUND_DECISIONS_MAX: usize = 50_000;

/// The engine yields its thread after so many decisions.
pub const DECISIONS_PER_TURN: usize = 256;

/// A round that has written something ends after so many reads of payloads.
pub const ROUND_READS_MAX: usize = 8;

/// The bytes of one partition in a fetch, and those of the whole fetch.
pub const PARTITION_FETCH_BYTES: i32 = 1 << 20;
pub const FETCH_BYTES: usize = 4 << 20;

/// A fetch decodes no further batch once its records have this much memory.
pub const DECODED_BYTES: usize = 16 << 20;

/// One batch after its decompression, and its records in memory.
pub const PLAIN_BATCH_BYTES_MAX: usize = 128 << 20;
pub const DECODED_BATCH_BYTES_MAX: usize = 2 * PLAIN_BATCH_BYTES_MAX;

/// The memory of the smallest records for each byte of their batch, without compression.
pub const RECORDS_PER_BATCH_BYTE: usize = 24;

/// A source record is written about twice: as a payload, and in a task.
pub const WRITES_PER_READ: usize = 2;

/// A written record is in memory twice: in its open batch, and in the finished one.
pub const WRITTEN_COPIES: usize = 2;

/// The memory of a round grows in such steps, so that few decisions touch the node's budget.
pub const ROUND_MEMORY_STEP: usize = 64 << 10;

/// The headers of a record that are read.
pub const HEADERS_MAX: usize = 10_000;

/// A smaller fetch without compression is decoded on the engine's thread, which saves a hand-over.
pub const DECODED_IN_PLACE_BYTES: usize = 256 << 10;

/// Between two rounds, payloads may have all of the first number that the budget allows, or half of what it allows, up to the
/// second. An engine reads the others back from the state topic.
pub const PAYLOAD_CACHE_BYTES: usize = 16 << 20;
pub const PAYLOAD_CACHE_BYTES_MAX: usize = 256 << 20;

/// The part of those that payloads from such reads keep, although written ones need it: a few fetches.
pub const READ_PAYLOAD_BYTES: usize = 4 << 20;

/// A longer key of a source record is cached only with its payload.
pub const CACHED_KEY_BYTES_MAX: usize = 256;

/// The size of the filter of failed instances. With all its bits, one in 5,000 other instances passes it.
pub const FILTER_BITS_PER_INSTANCE: u64 = 64;
pub const FAILED_FILTER_BITS_MIN: u64 = 1 << 16;
pub const FAILED_FILTER_BITS_MAX: u64 = 1 << 25;

/// The instances that one scan of the failed ones looks for. Each record has a few KiB at most.
pub const LATE_INSTANCES_MAX: usize = 2_000;

/// The ended attempts in a partition whose results a judge still expects. Each duplicate result is compared with them.
pub const ABANDONED_TASKS_MAX: usize = 32;

/// A time-out that has ended without an engine gets this much more, once. It covers the reconnection of a producer.
pub const OUTAGE_GRACE_MS: i64 = 15_000;

/// The wait for the results of tasks that a member has committed as it left. Its producer may still be sending them.
pub const RETURN_GRACE_MS: i64 = 5_000;

/// The strikes of a partition at which its tasks are taken back: three lost members that have answered nothing. Once a stage
/// is isolated, two suffice.
pub const STRIKES_MAX: u32 = 6;
pub const ISOLATED_STRIKES_MAX: u32 = 4;

/// The lost members that fail the attempt of an isolated task. The first may still have read from the earlier offsets.
pub const LOST_MEMBERS_PER_ATTEMPT: u8 = 2;

/// The tasks that are taken back from a lost member. After a false alarm, a worker may get each of them twice.
pub const RECALLED_TASKS_MAX: usize = 2_000;

/// The first of those are written one at a time. Each costs a round trip through a worker.
pub const SUSPECTS_MAX: usize = 32;

/// An isolation ends when the stage may have so many unanswered tasks.
pub const ISOLATION_WINDOW_MAX: usize = 1_024;

/// The members lost in a row from which a stage has a finding. A deployment replaces the member of a partition once.
pub const REPORTED_LOST_MEMBERS: u32 = 2;

/// The memory of an instance in the engine's maps, without its record.
pub const INSTANCE_OVERHEAD_BYTES: usize = 300;

/// The expected memory of an instance that a round starts, with its record.
pub const NEW_INSTANCE_BYTES: usize = INSTANCE_OVERHEAD_BYTES + 100;

/// The instances that an engine runs although the node's budget for jobs has no memory for them, so that none stands still.
/// Those of the most pipelines that a cluster can have need about 20 MiB.
pub const RUNNING_GUARANTEED: u64 = 100;

/// A start reads at most this many offsets, and [`RECOVERY_OFFSETS_PER_INSTANCE`] for each running instance. The engine
/// writes an older record again.
pub const RECOVERY_OFFSETS_MIN: i64 = 50_000;
pub const RECOVERY_OFFSETS_PER_INSTANCE: i64 = 3;

/// The events of an instance: two for each stage, and as many for failures.
pub const EVENTS_MAX: usize = 4 * STAGES_MAX;

/// The events that keep their reason, and the bytes of a reason.
pub const EVENT_DETAILS_MAX: usize = 4;
pub const REASON_BYTES_MAX: usize = 500;

/// The instances of a page by default, and at most.
pub const PAGE_INSTANCES: usize = 100;
pub const PAGE_INSTANCES_MAX: usize = 1_000;

/// The instances of one retry or discard, which is one transaction.
pub const HANDLED_INSTANCES_MAX: usize = 10_000;

/// The retries and discards that a broker works on at a time. Each scans the state topic, and holds some tens of MiB.
pub const HANDLING_TURNS: usize = 4;

/// The instances that a scan keeps, and their bytes.
pub const SCAN_INSTANCES_MAX: usize = 50_000;
pub const SCAN_BYTES_MAX: usize = 32 << 20;

/// The search for a completed instance reads so many offsets at a time, and at most.
pub const HISTORY_WINDOW_OFFSETS: i64 = 20_000;
pub const HISTORY_SEARCH_OFFSETS_MAX: i64 = 5_000_000;

/// The pause between two requests for the lease, and before a fenced engine starts again.
pub const JOB_INTERVAL: Duration = Duration::from_millis(500);

/// The pause between two looks at the lease, the documents and the groups of the workers.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The groups of a stage without tasks are in one of so many looks. Only the count of its workers needs them.
pub const IDLE_STAGE_LOOKS: u64 = 4;

/// An engine fails once it is fenced this often without any progress. Each change by an operator fences it once.
pub const FRUITLESS_SESSIONS_MAX: u32 = 3;

/// The least time between two checkpoints of the job.
pub const HEALTH_INTERVAL: Duration = Duration::from_secs(2);

/// The longest wait of a fetch while instances run, and while none does. Findings about workers apply after it.
pub const BUSY_WAIT: Duration = Duration::from_millis(200);
pub const IDLE_WAIT: Duration = Duration::from_secs(1);

/// The least time between two moves of the holds, which cost a document for each topic.
pub const HOLD_INTERVAL: Duration = Duration::from_secs(5);

/// The wait of another writer for an administrator, who may have died, and the pause between its looks.
pub const ADMINISTRATOR_WAIT: Duration = Duration::from_secs(20);
pub const TAKEOVER_PAUSE: Duration = Duration::from_millis(100);

/// The attempts of an administrator who is fenced by another writer.
pub const TAKEOVER_ATTEMPTS_MAX: usize = 5;

/// The open transaction of a dead engine blocks readers at most this long. Its successor aborts it at once.
pub const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// The wait for the outcome of a write or a read. It covers an election.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause before a read is repeated.
pub const READ_PAUSE: Duration = Duration::from_millis(100);

/// The results whose outputs a topic has rejected, which an engine remembers for its next start.
pub const REJECTED_RESULTS_MAX: usize = 10_000;
