//! The bounds of the commands about topics and groups, each with its reason.

use std::time::Duration;

/// The time in which a request is repeated, unless `--timeout` sets another. It covers the election of a controller,
/// and the session of a broker that died.
pub const RETRY_TIME_DEFAULT: Duration = Duration::from_secs(30);

/// The first pause before a retry. Each further one is twice as long.
pub const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest pause before a retry.
pub const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The time after which a command says why it is retrying. A change of leaders takes less.
pub const RETRY_SILENCE_MAX: Duration = Duration::from_secs(3);

/// The time that a broker has for a change or a write, in milliseconds. Its answer arrives before the client's own
/// timeout.
pub const CHANGE_TIMEOUT_MS: i32 = 25_000;

/// Partitions of one request for offsets. A look-up by time reads a block for each of them.
pub const LOOKUP_PARTITIONS_MAX: usize = 1_000;

/// Partitions of one offset commit. A broker accepts 4 MiB, and counts about 100 bytes for each.
pub const COMMIT_PARTITIONS_MAX: usize = 20_000;

/// Groups of one request. A broker reads them one by one, and has five seconds for all.
pub const REQUEST_GROUPS_MAX: usize = 200;

/// The time that a broker waits for records.
pub const FETCH_WAIT: Duration = Duration::from_millis(500);

/// Bytes of records in the response to a fetch, unless its first batch has more.
pub const FETCH_BYTES: i32 = 8 << 20;

/// The interval at which a consumer looks for new partitions.
pub const LAYOUT_INTERVAL: Duration = Duration::from_secs(5);

/// Bytes of printed records that are written at once.
pub const OUTPUT_BYTES: usize = 64 << 10;

/// Bytes of the records that `consume --last` keeps, to sort those of several partitions.
pub const LAST_RECORDS_BYTES_MAX: usize = 256 << 20;

/// The time that a line waits for others, so that the lines of a file share requests.
pub const LINGER: Duration = Duration::from_millis(5);

/// Bytes of records in a produce request, unless one record has more, or the topic accepts less.
pub const PRODUCE_BYTES: usize = 512 << 10;

/// Bytes of one read of standard input.
pub const INPUT_BLOCK_BYTES: usize = 64 << 10;

/// Reads of standard input that wait for a request. A pipe may deliver each line as one.
pub const INPUT_BLOCKS_MAX: usize = 1_024;

/// The time that `group lag` spends on the owners of partitions, which only coordinators know.
pub const OWNERS_TIME_MAX: Duration = Duration::from_secs(10);

/// The time that `group lag` spends on the timestamps of unread records, which come from the object store.
pub const AGES_TIME_MAX: Duration = Duration::from_secs(20);

/// The first bytes of each partition that are fetched for a timestamp. Longer batches raise it.
pub const AGE_FETCH_BYTES_MIN: i32 = 16 << 10;

/// Partitions of one such fetch.
pub const AGE_PARTITIONS_MAX: usize = (FETCH_BYTES / AGE_FETCH_BYTES_MIN) as usize;

/// Rows of a plan above its question. `--dry-run` shows all.
pub const QUESTION_ROWS_MAX: usize = 20;

/// A time that is further ahead is in the future; a nearer one may come from another clock.
pub const CLOCK_SKEW_MS_MAX: i64 = 60_000;

/// Bytes of an HTTP answer. A report of a thousand nodes has a quarter of a megabyte.
pub const HTTP_ANSWER_BYTES_MAX: usize = 16 << 20;

/// The first bytes of an HTTP answer that are kept to name the service behind a wrong port.
pub const HTTP_HEAD_BYTES: usize = 512;

/// Bytes of a properties file, a key store or a secret. Java's store of all public authorities has a fifth of a MiB.
pub const CREDENTIAL_FILE_BYTES_MAX: u64 = 4 << 20;

/// Bytes of a profile's name, which is part of a file's.
pub const PROFILE_NAME_BYTES_MAX: usize = 100;

/// The time that a token endpoint has for its answer.
pub const TOKEN_ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// The time in which the connections of a command share an access token.
pub const TOKEN_REUSE_MAX: Duration = Duration::from_secs(60);

/// The part of a SASL session after which the next request authenticates again. Java's client takes 85 to 95 percent.
pub const SESSION_USED_PERCENT: u32 = 80;

/// Messages of one SASL exchange. SCRAM and a refused token have two.
pub const SASL_MESSAGES_MAX: usize = 4;

/// ACLs that one request creates or deletes.
pub const REQUEST_ACLS_MAX: usize = 500;

/// Listeners that refuse a command's credentials before it gives up. Each broker repeats the same few listeners.
pub const DENYING_LISTENERS_MAX: usize = 3;

/// Headers of a record that are read. A record of a mebibyte has room for half as many. A compressed one may have a
/// hundred times more, each of which takes memory.
pub const RECORD_HEADERS_MAX: usize = 1_000_000;

/// The time for a port to answer in the expected protocol, before it is asked in the others.
pub const PROBE_OF_EXPECTED_WITHIN: Duration = Duration::from_secs(1);

/// The time for a port to answer in any protocol. A silent one delays its error by this much.
pub const PROBE_WITHIN: Duration = Duration::from_secs(3);

/// The part of an answer that a probe reads. A node's metrics name Ottla in their first lines.
pub const PROBE_ANSWER_BYTES_MAX: u64 = 64 << 10;

/// The time that a schema registry has for an answer. A change waits for the archive in the object store.
pub const REGISTRY_ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// Bytes of a registry's answer. The names of half a million subjects fit.
pub const REGISTRY_ANSWER_BYTES_MAX: usize = 64 << 20;

/// The part of a registry's refusal that an error repeats. It may list a hundred incompatibilities.
pub const REGISTRY_REASON_CHARS_MAX: usize = 4_000;

/// Requests to one registry that are in flight at once, and the connections that are kept for them.
pub const REGISTRY_REQUESTS_MAX: usize = 16;

/// The schemas that one schema refers to, also through others. Ottla's registry accepts fewer.
pub const REFERENCED_SCHEMAS_MAX: usize = 10_000;

/// Bytes of those schemas together.
pub const REFERENCED_BYTES_MAX: usize = 64 << 20;

/// Records that wait for their schemas. The rest of a larger fetch is fetched again.
pub const UNDECODED_BYTES_MAX: usize = 64 << 20;

/// The parsed schemas that a consumer keeps. Beyond this it forgets all of them.
pub const CACHED_SCHEMA_BYTES_MAX: usize = 64 << 20;

/// The time in which a consumer does not ask again for a schema that it has failed to read.
pub const SCHEMA_FAILURE_REUSE: Duration = Duration::from_secs(10);

/// The undecoded records that get a warning. Usually one reason holds for a whole topic.
pub const DECODE_WARNINGS_MAX: usize = 20;

/// The topics whose tags one request reads. Each may have several of 1 KiB.
pub const TAG_LOOKUP_TOPICS_MAX: usize = 1_000;

/// The items of a page that a command asks an admin listener for. Each has at most a few KiB.
pub const API_PAGE_ITEMS: usize = 2_000;

/// The attempts to enter a namespace. A broker learns of a new one a moment after its creation.
pub const NAMESPACE_ATTEMPTS: usize = 4;

/// The pause between two of them.
pub const NAMESPACE_PAUSE: Duration = Duration::from_millis(250);

/// The wait for the deletion of a namespace: a little longer than a node works on it.
pub const NAMESPACE_DELETION_WITHIN: Duration = Duration::from_secs(125);

/// The search for the streams groups that read a topic. It is for a warning, so a frozen broker must not delay a command.
pub const STREAMS_GROUPS_SEARCH_MAX: Duration = Duration::from_secs(5);

/// The group ids among which a probe looks for one of each broker. One broker in a million is missed.
pub const PROBED_GROUPS_PER_BROKER: usize = 16;

/// The same in all, which fits one request.
pub const PROBED_GROUPS_MAX: usize = 5_000;

/// The rounds in which a coordinator must fail, and the pause between them. A group moves within a second.
pub const PROBE_ROUNDS: u32 = 3;

/// See [`PROBE_ROUNDS`].
pub const PROBE_PAUSE: Duration = Duration::from_millis(700);

/// The time for a node's answer to a long operation. The node gives up after two minutes, and says why.
pub const LONG_ANSWER_WITHIN: Duration = Duration::from_secs(130);
