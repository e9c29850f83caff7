//! The bounds of this crate.

use std::time::Duration;

/// The body of a produce, and one object of a streamed produce: a dozen records of Kafka's default maximum, in base64.
pub const PRODUCE_BYTES_MAX: usize = 16 << 20;

/// The body of any other request. The longest lists of partitions and receipts fit.
pub const REQUEST_BYTES_MAX: usize = 2 << 20;

/// The records of one produce. An empty one has 3 bytes in the body, and 200 in memory.
pub const RECORDS_PER_PRODUCE_MAX: usize = 100_000;

/// The records of a batch in v3. The outcome of each has some hundred bytes. Confluent's proxy takes 10 by default.
pub const BATCH_ENTRIES_MAX: usize = 10_000;

/// The id of such a record, as in Confluent's proxy.
pub const BATCH_ENTRY_ID_BYTES_MAX: usize = 80;

/// The bytes that schemas encode for one produce, or one part of a stream. Their defaults can multiply a short record.
pub const ENCODED_BYTES_MAX: usize = 2 * PRODUCE_BYTES_MAX;

/// The headers of a record that is written, and the attributes of an event.
pub const WRITTEN_HEADERS_MAX: usize = 1_000;

/// The bytes of a batch, unless one record has more, or the topic accepts less.
pub const BATCH_BYTES: usize = 512 << 10;

/// The bytes of batches that are appended at once, unless one has more.
pub const ROUND_BYTES: usize = 2 << 20;

/// More data is converted off the serving threads. This much takes less time than the change of threads may.
pub const INLINE_WORK_BYTES_MAX: usize = 64 << 10;

/// The parts of a streamed produce that wait for their storage. Records that arrive meanwhile share the next part.
pub const STREAM_PARTS_IN_FLIGHT: usize = 8;

/// A part of a streamed produce takes no further object after these bytes.
pub const STREAM_PART_BYTES: usize = 1 << 20;

/// The objects of such a part. Their responses wait for the client, and may be far longer than they are.
pub const STREAM_PART_RECORDS: usize = 2_048;

/// The connections whose producers are remembered. A further one never takes the inline route by its habits.
pub const PRODUCER_CHANNELS_MAX: usize = 10_000;

/// The time after its last produce at which such a connection is forgotten.
pub const PRODUCER_CHANNEL_IDLE: Duration = Duration::from_secs(15);

/// The JSON of the records in one response, unless its first record has more.
pub const PAGE_BYTES_MAX: usize = 4 << 20;

/// The stored bytes that are fetched for one response, unless its first batch has more.
pub const FETCH_BYTES: usize = 1 << 20;

/// A page reserves this many bytes for each fetched one: for compression, base64 and the names of fields.
pub const PAGE_GROWTH: usize = 16;

/// The same for a reader that names its `max_bytes`, up to twice those. Repetitive records compress this well.
pub const ASKED_PAGE_GROWTH: usize = 4_096;

/// A page reserves these bytes besides.
pub const PAGE_BYTES_MIN: usize = 256 << 10;

/// The smallest budget of all pages. One client may hold half of it.
pub const PAGES_BYTES_MIN: usize = 8 * PAGE_BYTES_MAX;

/// With more than one in so many bytes of that budget in use, a page has only [`PAGE_BYTES_MIN`].
pub const PRESSED_PAGES_SHARE: usize = 8;

/// The wait for that budget.
pub const PAGE_MEMORY_WAIT: Duration = Duration::from_secs(10);

/// The stored length of a record that is read: eight times Kafka's default maximum.
pub const READ_RECORD_BYTES_MAX: usize = 8 << 20;

/// The JSON of such a record. It passes between brokers in one message.
pub const RECORD_JSON_BYTES_MAX: usize = 12 << 20;

/// The headers of such a record. A compressed batch could have so many that they fill the memory.
pub const READ_HEADERS_MAX: usize = 100_000;

/// The different schemas of one page. Bytes that only look like ids would each cost a look-up.
pub const SCHEMAS_PER_PAGE_MAX: usize = 500;

/// The pieces in which a response is handed to its connection. The last one shows that it was delivered.
pub const RESPONSE_PIECE_BYTES: usize = 64 << 10;

/// The longest wait for records. Load balancers close a silent connection after about this time.
pub const POLL_WAIT_MAX: Duration = Duration::from_secs(60);

/// The wait of an instance's poll without a `timeout`, as in Confluent's proxy.
pub const POLL_WAIT_DEFAULT: Duration = Duration::from_secs(1);

/// The pause before a step is repeated after a passing error.
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The time in which a request repeats such steps. It covers an election, and the session of a broker that has died.
pub const RETRY_TIME: Duration = Duration::from_secs(20);

/// The records of a read by offset without a `count`.
pub const READ_COUNT_DEFAULT: usize = 100;

/// The partitions of one tail. The id of an event names them all, and proxies accept headers of 8 KiB.
pub const TAIL_PARTITIONS_MAX: usize = 512;

/// A quiet tail sends a comment and looks for new partitions at this interval.
pub const TAIL_KEEP_ALIVE: Duration = Duration::from_secs(10);

/// The instances of one broker. Each has a task and a heartbeat every second.
pub const INSTANCES_MAX: usize = 2_048;

/// Those of one user that has logged in.
pub const USER_INSTANCES_MAX: usize = 512;

/// An instance without a request for this time is deleted, as in Confluent's proxy.
pub const INSTANCE_IDLE_MAX: Duration = Duration::from_secs(300);

/// The name of an instance: as long as a topic's.
pub const INSTANCE_NAME_BYTES_MAX: usize = 249;

/// The name of a group, and a pattern of topics.
pub const INSTANCE_TEXT_BYTES_MAX: usize = 1_024;

/// The requests that wait for one instance. A client sends one at a time.
pub const INSTANCE_REQUESTS_MAX: usize = 4;

/// The topics of a subscription, of a queue's fetch or of a source's append. A pattern may match more.
pub const TOPICS_MAX: usize = 256;

/// The partitions in a request to an instance.
pub const PARTITIONS_MAX: usize = 4_096;

/// The interval of an instance's heartbeats. It is below the group's, so that a new member gets partitions soon.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The interval at which an instance checks the login that has created it. Each request checks it, too.
pub const LOGIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// After a subscription, polls wait this long for partitions, whatever their `timeout`. Other instances need two heartbeats.
pub const ASSIGNMENT_WAIT: Duration = Duration::from_secs(3);

/// The time that a request waits for the fate of the previous poll's response. Then its records count as not delivered.
pub const DELIVERY_WAIT: Duration = Duration::from_secs(5);

/// The time that a stop gives instances to commit and leave.
pub const INSTANCES_STOP_MAX: Duration = Duration::from_secs(3);

/// The time in which another broker says whether it has an instance.
pub const LOCATE_TIMEOUT: Duration = Duration::from_secs(2);

/// The time in which it answers a request: the longest poll, and the steps around it.
pub const FORWARD_TIMEOUT: Duration = Duration::from_secs(120);

/// The instances of other brokers whose owners are remembered. A forgotten one costs a call to each broker.
pub const KNOWN_OWNERS_MAX: usize = 16_384;

/// The records of a queue's fetch without `max_records`.
pub const QUEUE_RECORDS_DEFAULT: u32 = 10;

/// The most records of such a fetch.
pub const QUEUE_RECORDS_MAX: u32 = 500;

/// The JSON of a locked record beside its content: its receipt and its delivery count.
pub const QUEUE_RECORD_OVERHEAD_BYTES: usize = 160;

/// The further attempts of a fetch whose wait is over, when other workers have locked all that its response could hold.
pub const QUEUE_OUTBID_RETRIES: u32 = 3;

/// The acknowledgements of one request: those of several fetches.
pub const ACKNOWLEDGEMENTS_MAX: usize = 2_000;

/// The operations of such a request that run at once.
pub const ACKNOWLEDGEMENTS_AT_ONCE: usize = 64;

/// The body of an administrative request: ten thousand ACLs.
pub const ADMIN_BODY_BYTES_MAX: usize = 4 << 20;

/// A list of v3, which has no pages: 100,000 partitions, or the configs of 2,000 topics.
pub const ADMIN_LIST_BYTES_MAX: usize = 64 << 20;

/// The time in which another broker describes its configs. It asks the controllers for those that are set.
pub const PEER_CONFIGS_TIMEOUT: Duration = Duration::from_secs(15);

const _: () = assert!(RECORD_JSON_BYTES_MAX + (1 << 20) < ottla_rpc::MESSAGE_BYTES_MAX);
const _: () = assert!(READ_RECORD_BYTES_MAX / 3 * 4 < RECORD_JSON_BYTES_MAX);
