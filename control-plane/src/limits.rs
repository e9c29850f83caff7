//! Every bound of this crate, with its reason. Bounds that decide what a command does are in
//! [`crate::state::semantics`]: those are the same on every node.

pub use ottla_archive::limits::*;

pub use ottla_state::limits::{
    DIRTY_KEYS_MAX, EXTENT_PAGE_INLINE_BYTES_MAX, EXTENT_PAGE_MAX, OFFSETS_TOPIC_BYTES_MAX,
    OLD_OFFSETS_MAX, RETENTION_PARTITIONS, TOPIC_STORAGE_MAX,
};

/// How many producer states are kept for the whole of
/// [`PRODUCER_EXPIRY_MS`](crate::state::semantics::PRODUCER_EXPIRY_MS), over all partitions: about
/// half a GiB, or fewer on a small controller. When there are more, those of [`PRODUCERS_CROWDED_MS`] without use go.
pub const PRODUCERS_KEPT_MAX: u64 = 1_000_000;

/// How long a producer's state outlives its last batch at least, however many there are, in
/// milliseconds. No client repeats a batch after so long: `delivery.timeout.ms` is two minutes
/// unless set, and five where clients have another default.
pub const PRODUCERS_CROWDED_MS: i64 = 15 * 60 * 1_000;

/// How long a group's offsets outlive its last member and commit, unless a setting says otherwise:
/// Kafka's default of `offsets.retention.minutes`.
pub const OFFSETS_RETENTION: std::time::Duration = std::time::Duration::from_secs(7 * 86_400);

const _: () = assert!(
    OFFSETS_TOPIC_BYTES_MAX
        + ottla_control_api::OFFSETS_TOPIC_READS_MAX
            * (ottla_format::limits::OFFSET_METADATA_BYTES_MAX + 1_024)
        < ottla_rpc::MESSAGE_BYTES_MAX,
    "a page fits a message"
);

// A committed offset takes 20 bytes of its command at least: the topic's id, and four fields.
const _: () = assert!(
    (COMMAND_BYTES_MAX / 20) as i64 <= ottla_control_api::OFFSETS_PER_MS,
    "the offsets of a millisecond suffice for the longest command"
);

/// Length at which a segment of the Raft log is closed. A purge removes whole segments, so a snapshot
/// frees disk space in steps of this size.
pub const SEGMENT_BYTES: u64 = 64 * 1024 * 1024;

/// The highest position of a log, which a log of a GB a second reaches in a century. A file whose name
/// says more is damaged. Sums of positions below it never overflow.
pub const LOG_POSITION_MAX: u64 = 1 << 62;

/// Bytes of recent entries that the log keeps in memory. Most entries are read right after their
/// append, to be applied or sent to a peer. Older ones are read from disk.
pub const LOG_CACHE_BYTES: usize = 16 * 1024 * 1024;

/// The zeros behind a short write that makes a segment longer: some hundred small commits, and a millisecond of a slow disk.
pub const LOG_ZEROS_BYTES: u64 = 256 * 1024;

/// The longest write that is followed by them.
pub const LOG_SHORT_WRITE_BYTES: usize = 32 * 1024;

/// Writes that may wait for the log's writer. openraft has few in flight; a full queue makes it wait.
pub const LOG_QUEUE: usize = 1_024;

/// Writes that one sync makes durable together, at most: bounds the memory of a batch.
pub const LOG_BATCH_WRITES: usize = 256;

/// How long the log must be idle before it writes a frame that marks what is synced. Long enough to
/// cost nothing under load, short enough that few crashes leave an unmarked tail.
pub const LOG_IDLE: std::time::Duration = std::time::Duration::from_millis(100);

/// How long a start waits for the lock of the data directory: a process that was killed holds it
/// until its last write has returned.
pub const LOCK_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(1);

/// The pause between two attempts to lock it.
pub const LOCK_PAUSE: std::time::Duration = std::time::Duration::from_millis(20);

/// Files that the control plane has open at the same time: the data directory and its lock; the log's
/// directory, its segment and its vote; the snapshots' directory, a snapshot written and one read; two
/// of the checkpoint. As many again for segments, from which old entries are read.
pub const OPEN_FILES_MAX: u64 = 20;

/// The checkpoint's page cache. It is written often and read once per start.
pub const CHECKPOINT_CACHE_BYTES: u64 = 16 * 1024 * 1024;

/// The changes in one atomic batch of the checkpoint. sled holds about 7 KB for each until the batch ends.
pub const CHECKPOINT_BATCH_CHANGES_MAX: usize = 4_096;

/// The changes whose garbage one collection frees, at least. It takes 512 allocations, and a change leaves a few.
pub const CHECKPOINT_CHANGES_PER_COLLECTION: usize = 32;

/// A checkpoint is written anew when its files are larger than the state in memory by this much. Small
/// states never reach it, a large one every quarter of an hour under full load.
pub const CHECKPOINT_SPARE_BYTES: u64 = 64 * 1024 * 1024;

/// How long the checkpoint's writer rests after a write. A restart replays this time of the
/// log, and that of one write, unless many inline records are written.
pub const CHECKPOINT_INTERVAL_MS: u64 = 3_000;

/// The writer rests at least this many times as long as its last write took, so that a large or slow
/// checkpoint never uses more than a small share of the disk.
pub const CHECKPOINT_REST_FACTOR: u32 = 4;

/// Entries applied under one hold of the state's lock: bounds how long a reader waits for a copy.
pub const APPLY_GROUP: usize = 64;

/// Bytes of changes that a controller keeps for brokers that continue a watch. At 10,000 changed
/// partitions a second and 250 bytes each these are the last 25 seconds.
pub const RECENT_CHANGES_BYTES_MAX: usize = 64 << 20;

/// The time for which they are kept: several sessions of a broker. One that was away for longer reads the whole view.
pub const RECENT_CHANGES_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(60);

/// Size of an entry among them besides its changes, with the object that they refer to.
pub const RECENT_ENTRY_BYTES: usize = 256;

/// Changes that may wait for the reader of a watch: about a megabyte. One that is further behind reads
/// the recent changes.
pub const WATCH_QUEUE: usize = 4_096;

/// A reader that is behind gets the recent changes in events of about this size.
pub const WATCH_EVENT_BYTES: usize = 1 << 20;

/// A reader without changes is told how far the state is after this time.
pub const WATCH_PROGRESS: std::time::Duration = std::time::Duration::from_millis(500);

/// Proposals that may wait to be handed to Raft. Callers beyond it are told to come back.
pub const PROPOSALS_WAITING: usize = 4_096;

/// A snapshot that is not there after this is asked for again.
pub const SNAPSHOT_ASKED_AGAIN: std::time::Duration = std::time::Duration::from_millis(500);

/// The age from which a count of a namespace's entries is repeated before a command relies on it. Open transactions and
/// share partitions grow without the leader's notice.
pub const NAMESPACE_COUNT_AGE_MAX: std::time::Duration = std::time::Duration::from_secs(10);

/// The same for the memory of a namespace that uses less than half of its share. The observer counts more often, so
/// its commands do not wait.
pub const ROOMY_COUNT_AGE_MAX: std::time::Duration = std::time::Duration::from_secs(60);

/// The time for which a refusal by a share of memory stays in the leader's reports.
pub const SHARE_REFUSAL_REPORTED: std::time::Duration = std::time::Duration::from_secs(300);

/// A count that takes longer, with some 100,000 entries, is followed by a pause.
pub const NAMESPACE_COUNT_CHEAP: std::time::Duration = std::time::Duration::from_millis(10);

/// That pause, as a multiple of the count. A tenant at its limit cannot keep the leader counting.
pub const NAMESPACE_COUNT_PAUSE_FACTOR: u32 = 9;

/// The oldest count of stored bytes that a broker gets. A namespace exceeds its limit by the records of about twice that.
pub const STORED_BYTES_AGE_MAX: std::time::Duration = std::time::Duration::from_millis(500);

/// A broker's report about namespaces counts for this time: six of its intervals.
pub const NAMESPACE_REPORT_LIFE: std::time::Duration = std::time::Duration::from_secs(3);

/// The longest time that a client's command waits at the leader before it is proposed. Clients can give up after a
/// few seconds.
pub const COMMAND_HELD_MAX: std::time::Duration = std::time::Duration::from_secs(1);

/// How long a controller that is about to lead holds commands for its term: several times the syncs and round trips of a
/// hand-over.
pub const ELECTION_HOLD_MAX: std::time::Duration = std::time::Duration::from_millis(200);

/// How long a call waits for its answer. A healthy control plane answers within a few
/// milliseconds; after this the outcome is unknown, and callers find out by repeating the call.
pub const CALL_DEADLINE: std::time::Duration = std::time::Duration::from_secs(10);

/// How long a start waits, without an entry being applied, for this node to lead and to have applied
/// its log. How long the whole log takes is up to the disk: it has no bound.
pub const START_PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

/// How long a snapshot that was asked for may take to be written and read back.
pub const SNAPSHOT_DEADLINE: std::time::Duration = std::time::Duration::from_secs(60);

/// Terms that are skipped when a loss is accepted: more elections than the lost time can have had. A restore begins a
/// range of 2^32 terms.
pub const TERMS_AFTER_LOSS: u64 = 1 << 20;

/// How long a broker's session lasts without being renewed, unless a setting says otherwise.
pub const SESSION: std::time::Duration = std::time::Duration::from_secs(9);

/// The housekeeper's step: sessions end at most this late.
pub const HOUSEKEEPING_STEP: std::time::Duration = std::time::Duration::from_millis(500);

/// A step that comes this much late means that the process was frozen or starved: sessions are
/// granted anew, and the pause does not count as time.
pub const HOUSEKEEPING_LATE: std::time::Duration = std::time::Duration::from_secs(1);

/// The part of a session after which its broker is silent, in percent. Earlier releases renew after a third.
pub const SESSION_SILENCE_PERCENT: u32 = 45;

/// Silent brokers that the leader tries to connect to at the same time.
pub const GONE_BROKERS_ASKED_MAX: usize = 64;

/// How long such an attempt waits. A machine that is there answers much sooner, whoever listens.
pub const GONE_BROKER_ANSWER: std::time::Duration = std::time::Duration::from_secs(1);

/// A fence that was proposed and not applied is proposed again after this.
pub const FENCE_RETRY: std::time::Duration = std::time::Duration::from_secs(2);

/// How far the time in the log may lag behind replicated time, before a tick moves it on. A node
/// that is killed while it is idle finds its time this much behind. A tick costs an entry of some
/// fifty bytes and a sync, 430 KB a day, and no request to the object store.
pub const TICK_INTERVAL: std::time::Duration = std::time::Duration::from_secs(10);

/// The gain of a catch-up is recorded in steps of this many milliseconds. An ordinary restart gains less, and
/// so costs no entry.
pub const CATCH_UP_RECORDED_MS: i64 = 5_000;

/// A difference between the wall clock and replicated time that is worth a line in the log, in
/// milliseconds.
pub const CLOCK_STEP_REPORTED_MS: i64 = 1_000;

/// The least gap between the wall clock and replicated time that a leader has confirmed, in milliseconds. An election
/// in an idle cluster can leave one of a [`TICK_INTERVAL`], which is caught up within as long.
pub const TIME_GAP_MS_MIN: i64 = 10_000;

/// How far a witness's time may be behind a clock that it agrees with, in milliseconds. Stores date objects in whole
/// seconds, and their answers take time.
pub const STORE_TIME_LAG_MS: i64 = 3_000;

/// The longest wait of a commit for the verdict about a gap. The commit needs a claim anyway, and the verdict one
/// request more.
pub const VERDICT_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(2);

/// The pause before the witnesses of a gap are asked again, when none has answered.
pub const WITNESS_RETRY: std::time::Duration = std::time::Duration::from_secs(1);

/// The longest gap that makes records older on the word of one machine's clock, in milliseconds: a long holiday.
pub const OWN_CLOCK_DOWNTIME_MS_MAX: i64 = 30 * 86_400_000;

/// The longest step of timestamps on the word of one machine's clock, in milliseconds. Beyond a year, a wrong clock is
/// more likely than a stop.
pub const OWN_CLOCK_STEP_MS_MAX: i64 = 365 * 86_400_000;

/// How long after the time that a setting names a start may step time to the wall clock: long enough
/// for every node to be restarted with it, short enough that a setting left behind does no harm.
pub const CLOCK_STEP_ACCEPTED_FOR: std::time::Duration = std::time::Duration::from_secs(86_400);

/// Entries after which a snapshot is written, unless a setting says otherwise; a segment's weight asks
/// for one too. Bounds the replay after a lost checkpoint to a few seconds.
pub const SNAPSHOT_ENTRIES: u64 = 200_000;

/// How long opening the checkpoint waits until sled has released a tree that was just closed. Its
/// threads need milliseconds. One that panicked may never release it, and then the tree is rebuilt.
pub const CHECKPOINT_CLOSE_MS_MAX: u64 = 2_000;

/// The longest command, encoded. The largest ones are commits of many objects, at some 40 bytes per
/// record batch. A message between controllers holds one with all that is around it.
pub const COMMAND_BYTES_MAX: usize = 15 * 1024 * 1024;

const _: () = assert!(
    COMMAND_BYTES_MAX + 64 * 1024 <= ottla_rpc::MESSAGE_BYTES_MAX,
    "a follower gets every entry in one message"
);

/// Bytes of entries in one append to a follower, unless the first is larger: a few milliseconds of a
/// link between zones, so that heartbeats on the same connection come in time.
pub const APPEND_BYTES_MAX: usize = 1024 * 1024;

/// Entries in one append to a follower. The bytes bound all but the smallest.
pub const APPEND_ENTRIES_MAX: u64 = 4_096;

/// Bytes of appends that a follower has not answered, beyond which the leader sends it no further one.
pub const APPEND_WINDOW_BYTES: usize = 8 * 1024 * 1024;

/// The number of those appends. Later entries then share one.
pub const APPENDS_IN_FLIGHT_MAX: usize = 32;

/// Early replies that wait for one broker. It has eight commands in flight at most, and the leader answers them all too.
pub const EARLY_REPLIES_WAITING: usize = 64;

/// How long a follower may take to receive and sync entries, before they are sent to it again.
pub const APPEND_DEADLINE: std::time::Duration = std::time::Duration::from_secs(2);

/// The interval of a leader's heartbeats.
pub const HEARTBEAT_INTERVAL: std::time::Duration = std::time::Duration::from_millis(200);

/// How long a controller waits before it asks for votes: a random time between these two, after the
/// leader's lease, which lasts as long as the second. So a dead leader has a successor after 1.6 to 2
/// seconds, and the rest of 3 seconds is for two syncs of votes and one of an entry. A vote may take
/// the first of the two: a disk whose syncs take half a second still elects.
pub const ELECTION_TIMEOUT_MIN: std::time::Duration = std::time::Duration::from_millis(600);
/// See [`ELECTION_TIMEOUT_MIN`].
pub const ELECTION_TIMEOUT_MAX: std::time::Duration = std::time::Duration::from_millis(1_000);

/// A leader without a majority is silent for this time, and then sends for as long. A follower that still hears it would
/// never vote, although the others may need that vote. The time covers the follower's lease and an election.
pub const QUORUM_LOSS_SILENCE: std::time::Duration = std::time::Duration::from_secs(3);

/// Bytes of a snapshot in one message.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;

/// How long a follower may take to receive and write them.
pub const SNAPSHOT_CHUNK_DEADLINE: std::time::Duration = std::time::Duration::from_secs(5);

/// How long a leader waits for an installation, before it asks again: the follower reads, writes and
/// reads back the whole state.
pub const SNAPSHOT_INSTALL_DEADLINE: std::time::Duration = std::time::Duration::from_secs(30);

/// The pause after a piece of a snapshot was not received.
pub const SNAPSHOT_RETRY: std::time::Duration = std::time::Duration::from_millis(200);

/// A transfer without progress for this long is given up, and its snapshot released. Longer than any
/// installation of a large state.
pub const SNAPSHOT_PATIENCE: std::time::Duration = std::time::Duration::from_secs(300);

pub use ottla_control_api::quorum::{MEMBER_SILENT, QUORUM_DEADLINE, QUORUM_REDIRECTS_MAX};

/// The pause before a controller asks again for a leader to catch up with.
pub const READ_INDEX_PAUSE: std::time::Duration = std::time::Duration::from_millis(100);

/// Entries that a learner may lack when it begins to vote: less than a second of a busy log.
pub const PROMOTED_LAG_MAX: u64 = 10_000;

/// How long a leader that stops waits for its successor.
pub const TRANSFER_DEADLINE: std::time::Duration = std::time::Duration::from_secs(2);

/// The time in which a leader without a successor can finish the archive itself, before it tries another hand-over.
pub const TRANSFER_RETRY_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);

/// How long a listed controller may take to introduce itself at a first start.
pub const INTRODUCTION_DEADLINE: std::time::Duration = std::time::Duration::from_secs(1);

/// The pause before it is asked again.
pub const INTRODUCTION_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);

/// The pause before a controller asks the leader to add it, or to note its new address.
pub const JOIN_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);

/// The interval of the lines that say for whom a first start waits.
pub const WAITING_REPORTED: std::time::Duration = std::time::Duration::from_secs(10);

/// The pause after a leader could not write the first commands of its term.
pub const TERM_RETRY: std::time::Duration = std::time::Duration::from_millis(500);

/// How long a condemned object stays in the bucket: twice as long as any broker can go on reading
/// from it. Counted in replicated time.
pub const CONDEMNED_DELAY: std::time::Duration = std::time::Duration::from_secs(600);

const _: () = assert!(
    CONDEMNED_DELAY.as_millis() >= 2 * ottla_control_api::REFERENCE_LIFE_MAX.as_millis(),
    "I-LIVE: no cached reference outlives its object"
);

/// Bytes of entries in a piece of the archived log, unless the first entry is larger. A leader that is
/// behind by more writes several, one after the other.
pub const ARCHIVE_PIECE_BYTES: usize = 8 * 1024 * 1024;

/// Pieces behind the newest archived snapshot after which another one is written: three quarters of an hour of
/// steady work, and some ten seconds of a restore.
pub const ARCHIVE_TAIL_PIECES_MAX: u64 = 3_600;

/// Snapshots within `ottla.purge.deadline.ms`, at least. An inline record leaves the archive with the third or fourth.
pub const ARCHIVE_RENEWALS_PER_DEADLINE: i64 = 6;

/// Pieces in the time for which the archive has every state: 69 hours with one each 750 ms, which is more than a
/// weekend. That is a third of what a listing can hold, so there is room for older lines and for deletes that are late.
pub const ARCHIVE_PIECES_KEPT_MAX: u32 = 333_000;

/// Indexes that a restore skips: more entries than a cluster writes before it notices that it was replaced.
/// So every older data directory ends below the restored log, and is known by it.
pub const ARCHIVE_INDEXES_SKIPPED: u64 = 1 << 32;

/// The longest pause before the archiver repeats a request that failed.
pub const ARCHIVE_RETRY_MAX: std::time::Duration = std::time::Duration::from_secs(10);

/// How long a controller that stops archives entries that no client relies on: a slow request, and little
/// of the time that a stop may take.
pub const ARCHIVE_LAST_MAX: std::time::Duration = std::time::Duration::from_secs(2);

/// The pause before a controller that stops asks the leader again for the end of the archive.
pub const ARCHIVE_END_POLL: std::time::Duration = std::time::Duration::from_millis(50);

/// The pause before each of its listings of the archive. A leader usually answers sooner.
pub const ARCHIVE_END_LISTING_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);

/// How long a follower that stops waits for the entries that its own broker has acknowledged last.
pub const STOP_CATCH_UP_MAX: std::time::Duration = std::time::Duration::from_millis(500);

/// An archive that has lacked entries for this long, and whose last write failed, is a fault.
pub const ARCHIVE_BEHIND_REPORTED: std::time::Duration = std::time::Duration::from_secs(5);

/// While inline records are written, an archive that is behind by this time is shipped at once, whatever its interval.
pub const INLINE_LAG_HURRIED: std::time::Duration = std::time::Duration::from_secs(1);

/// No inline flush is stored while the archive is behind by this time: its usual interval, and a slow write.
pub const INLINE_LAG_MAX: std::time::Duration = std::time::Duration::from_secs(2);

/// No object is committed while the archive is behind by this time and may lack an inline flush. A new leader claims the
/// bucket and catches up in less.
pub const UNARCHIVED_INLINE_MAX: std::time::Duration = std::time::Duration::from_secs(10);

/// The shortest pause of the archiver after a failure, when commits wait for it.
pub const ARCHIVE_RETRY_MIN: std::time::Duration = std::time::Duration::from_millis(100);

/// On a slow store a lease lasts this many times as long as a claim takes, so that renewals come in time.
pub const CLAIM_LEASE_WRITES: u32 = 6;

/// After the first slow read, a lease lasts this many times as long as that read: for the write and the listing of its
/// claim, and for the read and the write of the next one.
pub const CLAIM_LEASE_READS: u32 = 4;

/// The interval at which a leader checks whether a claim is due.
pub const CLAIM_STEP: std::time::Duration = std::time::Duration::from_millis(250);

/// A request for a claim is hedged after this time, or after that of a whole claim on a slow store.
pub const CLAIM_HEDGE_AFTER: std::time::Duration = std::time::Duration::from_millis(500);

/// How long the release of a claim at the end of a term, or the deletion of old claims, may take. Neither is needed.
pub const CLAIM_RELEASE_MAX: std::time::Duration = std::time::Duration::from_secs(1);

/// Failed claims in a row that are a fault, and end a start. Their pauses outlast a refusal of two seconds.
pub const CLAIM_FAILURES_MAX: u32 = 12;

/// How long a call waits for a lease, or for the archive of its partitions: three requests of a slow store.
pub const PROOF_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(2);

/// How long the proof of a node's store waits for a fresh claim: less than a caller waits for an answer.
pub const FRESH_CLAIM_WAIT_MAX: std::time::Duration = std::time::Duration::from_millis(2_500);

/// How long the proof of a store waits for the leader's claim: an election, a lease of another owner and a hand-over.
pub const STORE_PROOF_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(30);

/// How long the original of a copied data directory has to answer. A start waits this long for an address that is gone.
pub const ORIGINAL_ANSWER_MAX: std::time::Duration = std::time::Duration::from_secs(1);

/// The longest pause after the first of these attempts. It doubles for each further one.
pub const HEIGHT_PAUSE_FIRST: std::time::Duration = std::time::Duration::from_millis(100);

/// Attempts of a start to write the cluster's height to the store. With their pauses they outlast a
/// refusal of one and a half seconds. A store that refuses writes for longer could not serve either.
pub const HEIGHT_ATTEMPTS_MAX: u32 = 6;

/// A leader whose commits have waited for a claim for this long hands leadership over.
pub const HAND_OVER_AFTER: std::time::Duration = std::time::Duration::from_secs(4);

/// The time between two such hand-overs of a process. When no controller reaches the store, leadership comes to rest.
pub const HAND_OVER_INTERVAL_MIN: std::time::Duration = std::time::Duration::from_secs(60);

/// Consecutive live objects that must all be missing before a new leader calls its bucket an older copy.
pub const MISSING_RUN_OBJECTS: usize = 4;

/// Uploads of a broker that another history may have acknowledged under its last lease: more than a broker writes
/// in that time.
pub const DOUBTED_UPLOADS: u64 = 10_000;

/// Broker epochs with such uploads that a claim lists; the oldest go first. Some ten kilobytes.
pub const DOUBTED_BROKERS_MAX: usize = 1_024;

/// After this pause a command has a later millisecond than all before it, also while replicated time runs at half speed.
pub const NEXT_MILLISECOND: std::time::Duration = std::time::Duration::from_millis(2);

/// A client sees spare ids for this time after it last needed them: three periodic refreshes of librdkafka's metadata.
pub const SPARE_IDS_KEPT: std::time::Duration = std::time::Duration::from_secs(15 * 60);

/// The most clients that see spare ids. Each takes about 100 bytes on the leader.
pub const SPARE_ID_CLIENTS_MAX: usize = 50_000;

/// So many bytes of inline flushes count as one towards the next snapshot. They are quick to replay, and leave nothing in
/// the state. Only the size of the log bounds them: a GiB between two snapshots.
pub const INLINE_BYTES_PER_WEIGHT: u64 = 16;

/// On a disk with less room they count in full. The log reaches back two snapshots.
pub const LONG_LOG_SPACE_MIN: u64 = 3 * INLINE_BYTES_PER_WEIGHT * SEGMENT_BYTES;

/// The checkpoint rests while the state has more inline bytes. They would leave it a second later.
pub const CHECKPOINT_INLINE_BYTES_MAX: u64 = 1 << 20;

/// Inline bytes after which the archive is shipped at once: most of a piece, whose entries are still in memory.
pub const INLINE_BYTES_HURRIED: u64 = 6 << 20;

/// Inline bytes that are proposed and not applied. Other commands wait behind them, for a tenth of a second at most.
pub const INLINE_IN_FLIGHT_BYTES_MAX: u64 = 8 << 20;

/// How long a controller waits for the entry that a query of extents names.
pub const APPLIED_WAIT_MAX: std::time::Duration = std::time::Duration::from_millis(200);

/// A leader keeps its lease for this time after a broker has reported producers: more than two of its reports.
pub const PRODUCERS_EXPECTED_FOR: std::time::Duration = std::time::Duration::from_secs(8);

/// How long each step of the loan of a lease may take. Without the loan, the successor waits for its own claim.
pub const LOAN_STEP_MAX: std::time::Duration = std::time::Duration::from_millis(500);

/// The most keys of one question about spare ids.
pub const SPARE_ID_KEYS_MAX: usize = 64;

/// How long the commit of a job waits for a new leader's look at its upload. The job then repeats it.
pub const JOB_CHECK_WAIT_MAX: std::time::Duration = std::time::Duration::from_millis(10);
