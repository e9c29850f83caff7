//! Bounds of the view, the caches and the read path.

use std::time::Duration;

use super::OBJECT_BYTES_DEFAULT;

// ---- The view ----------------------------------------------------------------------------------

/// Shards of the view's partitions, each with a lock: more than a broker has cores.
pub const VIEW_SHARDS: usize = 64;

/// Extents that the view keeps of one partition. They cover half a second of a store that takes 400 objects a second,
/// and a minute of one that takes four.
pub const RECENT_EXTENTS_PER_PARTITION: usize = 256;

/// Extents that the view keeps over all partitions: 26 MB at about 200 bytes each.
pub const RECENT_EXTENTS_MAX: usize = 131_072;

/// Bytes that the extents of the view hold by value, over all partitions: as much as the extents themselves take.
/// Fetches that are further behind query the control plane.
pub const RECENT_EXTENTS_INLINE_BYTES_MAX: usize = 32 << 20;

/// Older extents that the view keeps from the answers of controllers: 13 MB, and four of the longest answers.
pub const KEPT_EXTENTS_MAX: usize = 65_536;

/// The time for which it keeps them. Their consumer then finds the objects of merges that have happened meanwhile.
pub const KEPT_PAGE_LIFE: Duration = Duration::from_secs(30);

const _: () = assert!(KEPT_PAGE_LIFE.as_secs() <= super::RECENT_EXTENT_LIFE.as_secs());

/// Size of a recent extent in the view, with its share of its object's description. For the metric.
pub const VIEW_EXTENT_BYTES: usize = 200;

/// The view forgets a partition that no client has fetched for this time, or for twice as long.
pub const PARTITION_UNUSED_AFTER: Duration = Duration::from_secs(300);

const _: () = assert!(
    PARTITION_UNUSED_AFTER.as_secs() >= 10 * LEADER_QUERY_TIME_MAX.as_secs(),
    "I-FWD: no reply is older than what the view has forgotten"
);

/// Size of a partition in use in the view, without its extents. For the metric.
pub const VIEW_PARTITION_BYTES: usize = 160;

/// Size of a topic in the view with its names and settings. For the metric.
pub const VIEW_TOPIC_BYTES: usize = 512;

// ---- Damaged reads -----------------------------------------------------------------------------

/// Reads of an extent that fail in the same way before the client gets the error. The second one shows whether the
/// first was an accident.
pub const SAME_READS_MAX: u32 = 2;

/// The same when each read brings other wrong bytes. A network that damages one read in three damages as many in a
/// row once in two hundred fetches.
pub const DIFFERENT_READS_MAX: u32 = 5;

// ---- The read cache ----------------------------------------------------------------------------

/// Bytes of the read cache, unless set otherwise. A consumer of many partitions that catches up needs two fetches'
/// worth at once. A fifth of the cache has room for two such consumers.
pub const CACHE_BYTES_DEFAULT: usize = 256 << 20;

/// The part of the cache that belongs to catch-up reads, in percent. It holds what is read ahead for several streams
/// of older data, and never costs the tail anything.
pub const CACHE_CATCH_UP_PERCENT: usize = 20;

/// Catch-up never evicts a younger entry of the tail. Consumers at the tail are seconds behind at most.
pub const TAIL_KEPT_MIN: Duration = Duration::from_secs(10);

/// Completely served reads that the cache keeps from a store without request prices. A reader a little behind finds
/// them. Beyond that, new reads reuse their memory, which saves a third of the CPU of a replay.
pub const SERVED_BYTES_KEPT: usize = 32 << 20;

/// The smallest read from the store. The price of one request equals that of transferring about this many bytes.
pub const BLOCK_BYTES: u64 = 1 << 20;

/// Blocks in one request. Longer reads are split into several requests that run at the same time.
pub const BLOCKS_PER_READ_MAX: u64 = 8;

/// Blocks in one request for a merged object. A reader of old records waits for bytes and pays for requests, and 16 MiB
/// still take well below a second.
pub const MERGED_BLOCKS_PER_READ_MAX: u64 = 16;

/// Blocks at the end of a merged object that join the window before them. An object ends with the extent that passes
/// 64 MiB, so its last block or two would have a request of their own.
pub const OBJECT_REST_BLOCKS_MAX: u64 = 2;

/// The objects of so many requests count as being read. A consumer of many partitions reads some six at a time.
pub const LAST_REQUESTS: usize = 64;

/// Blocks in flight that requests have added to those that were asked for: four of the longest requests. Twice as many
/// saved no request. Further requests are as long as they need to be.
pub const EXTRA_BLOCKS_MAX: usize = 64;

/// Merged objects whose requested blocks are remembered, about a kilobyte each: more than the default cache has blocks.
pub const REQUESTED_OBJECTS_MAX: usize = 512;

/// The time for which they are remembered. Requests of a later reader grow again.
pub const REQUESTS_REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// Blocks in one request to a store that does not charge for requests. Reads of this length are as fast from a
/// directory, and a write waits a quarter as long behind one.
pub const FREE_BLOCKS_PER_READ_MAX: u64 = 2;

/// Written pieces below this size are joined when they enter the cache. A small piece may be a slice of a
/// connection's whole read buffer and would keep it in memory. Copying it costs less.
pub const WRITTEN_PIECE_BYTES_MIN: usize = 16 << 10;

/// Size of a cache entry besides its bytes: keys, reference counts, list entries.
pub const CACHE_ENTRY_OVERHEAD_BYTES: usize = 256;

/// The same for a part of a block, which shares nothing with others.
pub const CACHE_PART_OVERHEAD_BYTES: usize = 640;

/// Verified ranges that a block remembers. Touching ranges become one, so a block that is read in order has one. A
/// block read in more pieces is partly verified again.
pub const VERIFIED_RANGES_MAX: usize = 64;

/// A read counts as completely served when all but one part in this many went into responses. The rest is the
/// object's header or footer.
pub const UNSERVED_SHARE_MAX: u64 = 16;

// ---- The cache of a zone -----------------------------------------------------------------------

/// Consecutive blocks with the same owner. An object of the default size has one owner, which reads it with as few
/// requests as a lone broker does.
pub const OWNED_BLOCKS: u64 = 16;

/// An owner accepts a request within this time, or it is gone. It answers at once, before it reads anything.
pub const OWNER_ANSWER_TIME_MAX: Duration = Duration::from_millis(500);

/// Time until all requested blocks are there. Ten times what a store takes for them in 99 of 100 requests. Two reads
/// of a fetch, each followed by one from the store, end within the request time-out of Kafka's clients.
pub const OWNER_READ_TIME_MAX: Duration = Duration::from_secs(2);

/// Time that an owner has for loading blocks. Then it refuses the request: the store is slow, or others hold all its
/// room. It is healthy, and its answer arrives before [`OWNER_READ_TIME_MAX`].
pub const OWNER_LOAD_TIME_MAX: Duration = Duration::from_millis(1_500);

/// Time in which nothing is asked of an owner that failed. The session of a broker that was killed ends within it.
pub const OWNER_LEFT_ASIDE: Duration = Duration::from_secs(10);

/// Parts of blocks in one request to their owner: about 50 KB. An object of a broker rarely has more extents.
pub const REQUEST_PARTS_MAX: usize = 16_384;

/// While a request for parts of some blocks is in flight, further fetches gather theirs for this time. A commit wakes all
/// consumers at once, and they then need few requests.
pub const PARTS_GATHERED_FOR: Duration = Duration::from_millis(1);

/// An owner joins shorter pieces of a reply.
pub const PEER_PIECE_BYTES_MIN: usize = 64 << 10;

/// Objects with damaged blocks that are remembered, 100 bytes each.
pub const DAMAGED_OBJECTS_MAX: usize = 1_024;

/// Requests of one broker that an owner has accepted. Most of them wait for blocks. Further ones are refused.
pub const PEER_REQUESTS_MAX: usize = 128;

/// Blocks of each read class that an owner holds for one other broker: two of its longest requests.
pub const PEER_BLOCKS_MAX: usize = 16;

/// Blocks of each read class that an owner holds for all others. Two brokers that receive slowly can hold all of
/// them, for [`OWNER_READ_TIME_MAX`] at a time. Meanwhile the others read from the store.
pub const PEERS_BLOCKS_MAX: usize = 32;

const _: () = assert!(OBJECT_BYTES_DEFAULT as u64 <= OWNED_BLOCKS / 2 * BLOCK_BYTES);
const _: () = assert!(
    MERGED_BLOCKS_PER_READ_MAX.is_power_of_two()
        && OWNED_BLOCKS.is_multiple_of(MERGED_BLOCKS_PER_READ_MAX),
    "a window has one owner, but for the rest of an object"
);
const _: () = assert!(BLOCKS_PER_READ_MAX as usize <= PEER_BLOCKS_MAX);
const _: () = assert!(PEER_BLOCKS_MAX <= PEERS_BLOCKS_MAX);
const _: () = assert!(OWNER_ANSWER_TIME_MAX.as_nanos() < OWNER_LOAD_TIME_MAX.as_nanos());
const _: () = assert!(OWNER_LOAD_TIME_MAX.as_nanos() < OWNER_READ_TIME_MAX.as_nanos());

// ---- Reading -----------------------------------------------------------------------------------

/// Store requests in flight for fetches of recent data.
pub const TAIL_READS_MAX: usize = 64;

/// Store requests in flight for fetches of older data. 16 × 8 MiB in a tenth of a second exceed a broker's network,
/// and three quarters of the requests are left for the tail.
pub const CATCH_UP_READS_MAX: usize = 16;

/// Partitions in one query for extents: about 100 KB.
pub const QUERIED_PARTITIONS_MAX: usize = 4_096;

/// The bytes of records that one query locates for later fetches, over all its partitions.
pub const LOCATED_AHEAD_BYTES: u64 = 256 << 20;

/// A fetch locates older records for two responses, and for so many bytes more. Its read-ahead needs those.
pub const LOCATED_SPARE_BYTES: u64 = 16 << 20;

/// Reads of the indexes of long extents that one fetch has in flight.
pub const INDEX_READS_MAX: usize = 16;

/// Time-out of a query to the control plane's leader. The client's next fetch repeats it.
pub const LEADER_QUERY_TIME_MAX: Duration = Duration::from_secs(5);

/// Size of one partition of a waiting fetch in the view: a subscription's id and a pointer, in a tree whose nodes are
/// half full.
pub const SUBSCRIPTION_BYTES: usize = 40;

/// Memory that one partition takes during a pass of a fetch: its extents, the plan, the batches.
pub const PASS_PARTITION_BYTES: usize = 512;

/// Passes over at most this many partitions reserve no memory. They are frequent and small.
pub const SMALL_PASS_PARTITIONS: usize = 256;

/// Time that a fetch waits for the memory of a large pass. Then its response has no records. Kafka's clients wait for
/// 30 s.
pub const PASS_WAIT_MAX: Duration = Duration::from_secs(20);

/// Batches shorter than this are copied into the response together with their header. Below it, a further piece in
/// the vectored write costs more than the copy.
pub const COPY_BATCH_BYTES_MAX: usize = 2 << 10;

/// Record bytes of one fetch response, whatever the client allows: the default of Kafka's brokers.
pub const FETCH_BYTES_MAX: usize = 55 << 20;

/// Batch positions that are remembered, so that a consumer that reads an extent in parts does not scan it from its
/// start: 100 bytes each.
pub const BATCH_POSITIONS_MAX: usize = 16_384;

/// Blocks from the store that one fetch reads. Small extents of many objects may need a block for a few records each.
/// Beyond this bound the response is cut, and the next fetch continues.
pub const FETCH_BLOCKS_MAX: usize = 24;

/// Blocks from the store that all fetches of recent data hold at the same time.
pub const TAIL_BLOCKS_MAX: usize = 128;

/// Blocks from the store that all fetches of older data hold at the same time.
pub const CATCH_UP_BLOCKS_MAX: usize = 64;

/// Blocks that all look-ups by timestamp hold. Each holds the blocks of one extent, up to nine for the default object
/// size. The share of a client address (a quarter) has room for one such extent or for many small ones. Seven
/// addresses can look up at the same time.
pub const TIMESTAMP_BLOCKS_MAX: usize = 64;

/// Time that a fetch waits for permits for its blocks. Then its response lacks the records in them, and the client
/// asks again. The fetch may hold the memory of a large pass meanwhile.
pub const BLOCKS_WAIT_MAX: Duration = Duration::from_secs(5);

/// A response is copied when its bytes are less than one part in this many of the buffers that hold them. A response
/// that waits for its client keeps at most this many times its size in memory. The connection copies responses that
/// wait for long. A partition's default megabyte out of two reads ahead is not copied: the copy would cost a third of
/// serving it.
pub const PINNED_SHARE_MIN: u64 = 8;

/// Bytes of each partition that a fetch of older data reads ahead at least.
pub const READ_AHEAD_BYTES: u64 = 3 << 20;

/// The most bytes that are read ahead of one consumer in one partition: 240 MB/s from a store that takes 100 ms.
pub const READ_AHEAD_BYTES_MAX: u64 = 24 << 20;

/// A fetch that has waited this long for its blocks makes the read-ahead of its partitions deeper.
pub const READ_AHEAD_SHORT_AFTER: Duration = Duration::from_millis(10);

/// The depths of all read-aheads have at most one of this many parts of the cache that catch-up can use. Requests bring
/// more blocks than were asked for, and these need room, too.
pub const READ_AHEAD_CACHE_SHARE: u64 = 4;

/// The time after which a consumer that has not continued loses its depth.
pub const READ_AHEAD_DEPTH_LIFE: Duration = Duration::from_secs(5);

/// The positions of consumers whose depth is remembered. No cache has room for deeper read-aheads of so many.
pub const READ_AHEAD_DEPTHS_MAX: usize = 4_096;

/// Blocks in flight for deep read-aheads. Further ones begin with a later fetch.
pub const DEEP_READ_AHEAD_BLOCKS_MAX: usize = 32;

/// Blocks of one read-ahead, over all partitions of a fetch: one request for an object of a broker. Twelve made two
/// requests, and took so much room in the cache that consumers of many partitions read three times as often.
pub const READ_AHEAD_BLOCKS_MAX: usize = BLOCKS_PER_READ_MAX as usize;

/// Read-aheads in flight. Further ones are skipped.
pub const READ_AHEADS_MAX: usize = 4;

/// Extents that one look-up by timestamp reads. One suffices, unless batches were stored without a check of their
/// records, and their headers claim timestamps that no record has.
pub const TIMESTAMP_EXTENTS_MAX: usize = 16;

/// Time that a look-up by timestamp scans batches before it releases its permit to other look-ups. It finishes the
/// batch that it has begun.
pub const RECORD_SCAN_TIME_MAX: Duration = Duration::from_millis(10);

/// Look-ups by timestamp that scan records at the same time. Each takes a core, for up to a second when a batch
/// decompresses a thousandfold. It also takes the window of the producer's codec: at most 128 MiB, or all of a raw
/// snappy block.
pub const RECORD_SCANS_MAX: usize = 2;

const _: () = assert!(RECENT_EXTENTS_PER_PARTITION <= RECENT_EXTENTS_MAX);
const _: () = assert!(CATCH_UP_READS_MAX < TAIL_READS_MAX);
const _: () = assert!(READ_AHEAD_BYTES < READ_AHEAD_BLOCKS_MAX as u64 * BLOCK_BYTES);
const _: () = assert!(FETCH_BLOCKS_MAX <= CATCH_UP_BLOCKS_MAX);
const _: () = assert!(CATCH_UP_BLOCKS_MAX <= TAIL_BLOCKS_MAX);
const _: () = assert!(
    READ_AHEADS_MAX * READ_AHEAD_BLOCKS_MAX * (BLOCK_BYTES as usize)
        <= CACHE_BYTES_DEFAULT / 100 * CACHE_CATCH_UP_PERCENT,
    "blocks that were read ahead are still cached when they are fetched"
);

/// The moved cursors of share groups that wait for their reader. A dropped one delays a fetch until its next query.
pub const MOVED_CURSORS_MAX: usize = 1_024;
