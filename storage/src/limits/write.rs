//! Bounds of the write path.

use std::time::Duration;

// ---- Sealing -----------------------------------------------------------------------------------

/// The longest wait of a batch for its buffer to be sealed, unless its topic says otherwise (`ottla.linger.ms`). Four
/// objects a second and broker keep request costs near a dollar a day.
pub const LINGER_DEFAULT: Duration = Duration::from_millis(250);

/// A buffer of this size is sealed. Large enough that a PUT's fixed cost is small beside its bytes; small enough to
/// be one plain PUT that takes well below a second.
pub const OBJECT_BYTES_DEFAULT: usize = 8 << 20;

/// A buffer with this many batches is sealed, however small they are. One command must carry all of them, at up to
/// some 100 bytes each, and be applied in tens of milliseconds.
pub const OBJECT_BATCHES_MAX: usize = 4 * COMMIT_BATCHES_MAX;

/// Early seals are at least this far apart: a store without request prices is not driven into one object per batch.
pub const SEAL_INTERVAL_MIN: Duration = Duration::from_millis(2);

/// While an object is being uploaded, early seals are this far apart, and batches that arrive meanwhile go together.
/// At full load that makes objects of megabytes, whose fixed costs (two syncs, a commit) are small beside their
/// bytes. At low load the upload ends long before.
pub const SEAL_INTERVAL_UPLOADING: Duration = Duration::from_millis(10);

/// Early seals per second on a store that charges: 8 PUT/s are about $100 a month and broker.
pub const PUT_RATE_CHARGED: f64 = 8.0;

/// The part of a token that the seal of a lone request uses. A producer that waits for each response then gets up to 16
/// of them in a second: more than S3 answers one after the other.
pub const LONE_REQUEST_TOKENS: f64 = 0.5;

/// Early seals that can be saved up in quiet times, on a store that charges: two seconds' worth.
pub const PUT_BURST_CHARGED: f64 = 16.0;

/// Early seals per second on a store that does not charge: each object still costs a commit and a few file
/// operations.
pub const PUT_RATE_FREE: f64 = 400.0;

/// Early seals that can be saved up on a store that does not charge.
pub const PUT_BURST_FREE: f64 = 16.0;

/// A connection with this many produce requests in flight sends no more until one is answered: the default of Kafka's
/// `max.in.flight.requests.per.connection`.
pub const PIPELINE_FULL: u32 = 5;

/// While uploads are running, smaller buffers are not sealed because their producers wait for responses or for
/// memory: they would multiply objects and free next to nothing.
pub const SEAL_BYTES_WORTHWHILE: usize = 1 << 20;

// ---- The inline route --------------------------------------------------------------------------

/// An inline flush up to this size costs less than a PUT: so many bytes between zones have the price of one.
pub const INLINE_FLUSH_BYTES_SMALL: usize = 50_000;

/// Small flushes save up at most this many bytes for larger ones: a quarter of a second at [`INLINE_SMALL_RATE_MAX`].
pub const INLINE_BURST_BYTES_MAX: usize = 512 << 10;

/// The inline bytes per second of a broker's producers that are not known to wait. It carries one untuned Java producer of
/// 10,000 small records a second.
pub const INLINE_SMALL_RATE_MAX: u64 = 2 << 20;

/// Bytes that wait for the next inline flush, and so the largest one: two batches of Kafka's default maximum fit. Later
/// batches go into an object.
pub const INLINE_QUEUE_BYTES_MAX: usize = 3 << 20;

/// One part in this many of the inline queue and of the inline budget is kept for `low-latency` topics.
pub const INLINE_RESERVED_PARTS: usize = 8;

/// The inline budget is divided anew after this time. Its rates are per second.
pub const INLINE_PERIOD: Duration = Duration::from_secs(1);

/// A connection that has sent more than this multiple of its share in a period writes only objects in the next one.
pub const INLINE_HEAVY_FACTOR: u64 = 2;

/// After a declined flush, all batches go into objects for this time.
pub const INLINE_PAUSE: Duration = Duration::from_secs(1);

// ---- Uploading ---------------------------------------------------------------------------------

/// Concurrent uploads. 16 × 8 MiB at 200 ms each are 640 MB/s, more than a broker's network.
pub const UPLOADS_DEFAULT: usize = 16;

/// The longest time of an upload, from the seal of its buffer. A third of Kafka clients' 30 s request time-out: room
/// for the abandon and, unless the batches had to wait, for a second try by the client.
pub const UPLOAD_TIME_DEFAULT: Duration = Duration::from_secs(10);

/// An upload ends when its oldest batch has been in the buffer for this time. Kafka's clients wait for 30 s, and
/// after 24 s they are told "may or may not be stored" ([`TICKET_TIMEOUT_PERCENT`]). The rest is for the abandon:
/// then the answer is certain.
pub const UPLOAD_AGE_MAX: Duration = Duration::from_secs(20);

/// An upload has at least this much time, even when its batches already waited long for a slot: enough for one full
/// attempt, unless the store has become slow.
pub const UPLOAD_TIME_MIN: Duration = Duration::from_secs(1);

/// Attempts of one object, whatever the time left.
pub const UPLOAD_ATTEMPTS_MAX: u32 = 32;

/// Concurrent attempts of one object: the first and two hedges.
pub const UPLOAD_ATTEMPTS_AT_ONCE: usize = 3;

/// The pause before the second attempt; doubled for each further one, with jitter. A shorter one asks a refusing
/// store more than twice for each write that it accepts. A longer one leaves some of its capacity unused.
pub const UPLOAD_PAUSE_FIRST: Duration = Duration::from_millis(100);

/// The longest pause between attempts: the end of an outage is noticed within a second.
pub const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Recent PUT times that the hedge delay is computed from.
pub const PUT_TIMES_KEPT: usize = 128;

/// The hedge delay until enough PUTs were seen: five times the usual p99 of S3.
pub const HEDGE_DELAY_INITIAL: Duration = Duration::from_secs(1);

/// The shortest hedge delay: scheduling noise on a fast store is not slowness.
pub const HEDGE_DELAY_MIN: Duration = Duration::from_millis(200);

/// A PUT that takes longer than this gets a hedge, however slow the recent ones were.
pub const HEDGE_DELAY_MAX: Duration = Duration::from_secs(3);

/// Each upload earns this part of a hedge. When the whole store is slow, hedges add at most a tenth to its load.
pub const HEDGE_TOKENS_PER_UPLOAD: f64 = 0.1;

/// Hedges that can be saved up.
pub const HEDGE_TOKENS_MAX: f64 = 10.0;

// ---- Committing --------------------------------------------------------------------------------

/// Sealed objects that are not decided. Above it nothing is sealed: without a control plane, further uploads would
/// only fill the bucket.
pub const OBJECTS_UNDECIDED_MAX: usize = 1024;

/// Commit and abandon commands in flight. The next command meanwhile collects more objects.
pub const COMMITS_IN_FLIGHT_MAX: usize = 8;

/// Objects in one commit.
pub const COMMIT_OBJECTS_MAX: usize = 64;

/// Batches in one commit, unless its only object has more: a log entry of at most a few megabytes.
pub const COMMIT_BATCHES_MAX: usize = 16_384;

/// A commit or abandon without a reply after this time has an unknown outcome and is repeated. A hung call must not
/// block a broker; a leader change takes about three seconds.
pub const COMMIT_TIME_MAX: Duration = Duration::from_secs(5);

/// A writer whose commits have failed for this long refuses new batches. An election and the wait for the last leader's
/// lease take less together.
pub const COMMITS_STALLED_AFTER: Duration = Duration::from_secs(10);

/// An upload that takes this long may have met a stall of the store, after which the leader must claim the bucket again.
/// Its commit would wait there, where nobody notices that a batch expires. A commit without objects precedes it.
pub const UPLOAD_SLOW: Duration = Duration::from_secs(1);

/// A writer that has waited this long for a call may have been frozen, while its clients have left.
pub const WRITER_SILENCE: Duration = Duration::from_secs(1);

/// It then hands nothing over for this time, in which the connections notice that.
pub const WRITER_SETTLE: Duration = Duration::from_millis(10);

// ---- Outcomes ----------------------------------------------------------------------------------

/// The part of a request's time-out after which it is answered "may or may not be stored", in percent. The response
/// must reach the client before it gives up by itself.
pub const TICKET_TIMEOUT_PERCENT: u32 = 80;

/// No request is answered "may or may not be stored" before this and the linger of its batches have passed, however
/// short its time-out. A PUT that was hedged as late as [`HEDGE_DELAY_MAX`] has two seconds to end and be committed.
/// Half of the time that clients wait at least by themselves (10 s).
pub const TICKET_TIMEOUT_MIN: Duration = Duration::from_secs(5);

const _: () = assert!(TICKET_TIMEOUT_MIN.as_millis() > HEDGE_DELAY_MAX.as_millis());
const _: () = assert!(TICKET_TIMEOUT_MIN.as_millis() < UPLOAD_TIME_DEFAULT.as_millis());
const _: () = assert!(UPLOAD_TIME_DEFAULT.as_millis() < UPLOAD_AGE_MAX.as_millis());

/// A client that closes its connection this long after a request has given it up. One that closes earlier did not
/// mean to wait.
pub const GIVEN_UP_AFTER: Duration = Duration::from_secs(1);

/// The producers, each in a partition, of which a writer remembers that they have raised their epoch: 1 MB.
pub const NEWER_EPOCHS_MAX: usize = 16_384;

/// Failed producers that are remembered. A full budget of batches, each of another producer, all failing, is a
/// quarter million. Beyond it the oldest is forgotten.
pub const FAILED_PRODUCERS_MAX: usize = 262_144;

/// A failed producer is remembered this long. Clients keep a batch for less (120 s in Java, 300 s in librdkafka), so
/// nothing sent before the failure can still arrive.
pub const FAILED_PRODUCERS_KEPT: Duration = Duration::from_secs(360);

/// The time between two questions to the control plane about producers that are refused. Clients repeat a batch after
/// a tenth of a second to a second.
pub const REFUSED_PRODUCERS_INTERVAL: Duration = Duration::from_millis(500);

/// Producers of one question: 64 KiB.
pub const REFUSED_PRODUCERS_ASKED_MAX: usize = 2_048;

// ---- Memory ------------------------------------------------------------------------------------

/// Bytes accepted but not acknowledged. With 10 s of upload time, it bridges a store that stalls at 25 MB/s of
/// produce. A broker's memory is planned with it.
pub const BUDGET_BYTES_DEFAULT: usize = 256 << 20;

/// A client address reserves at most one part in this many.
pub const CLIENT_SHARE: usize = 4;

/// The most that the clients of a namespace other than `default` hold together, of a budget or of some turns. The remaining
/// quarter is enough for the largest share of another client.
pub const fn namespace_share(total: usize) -> usize {
    total - total / CLIENT_SHARE
}

/// The memory of a batch besides its bytes, until its outcome is sent: its parts in buffer and commit, ticket,
/// reference counts. Measured near 400 bytes; rounded up generously, because allocators do.
pub const BATCH_OVERHEAD_BYTES: usize = 1024;

const _: () = assert!(COMMIT_OBJECTS_MAX <= OBJECTS_UNDECIDED_MAX);
const _: () = assert!(SEAL_INTERVAL_MIN.as_nanos() <= SEAL_INTERVAL_UPLOADING.as_nanos());
const _: () = assert!(UPLOADS_DEFAULT <= OBJECTS_UNDECIDED_MAX);
const _: () = assert!(TICKET_TIMEOUT_PERCENT < 100);
const _: () = assert!(
    UPLOADS_DEFAULT * OBJECT_BYTES_DEFAULT <= BUDGET_BYTES_DEFAULT,
    "all upload slots can be filled"
);

// ---- Staging -----------------------------------------------------------------------------------

/// Staged batches are uploaded after this time without a call of the leader.
pub const STAGED_AGE_MAX: Duration = Duration::from_millis(1_500);

/// No flush is staged while so many uploads of staged batches are unfinished.
pub const STAGED_UPLOADS_MAX: usize = 16;

/// The archive waits for the uploads of staged batches before its own PUT. With slower ones, it would soon be so far behind
/// that flushes are declined.
pub const STAGED_UPLOAD_SLOW: Duration = Duration::from_millis(450);

/// After so many slow or failed uploads in a row, flushes go into the Raft log for [`STAGING_PAUSE`].
pub const STAGED_UPLOADS_SLOW_MAX: u32 = 3;

/// See [`STAGED_UPLOADS_SLOW_MAX`].
pub const STAGING_PAUSE: Duration = Duration::from_secs(10);

/// The commit of an upload is repeated for this time. The leader has put its batches into the log by then.
pub const STAGED_COMMIT_TIME_MAX: Duration = Duration::from_secs(10);
