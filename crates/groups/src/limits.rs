//! The bounds of the group coordinator, each with its reason (I-BOUND).

use std::time::Duration;

use ottla_storage::budget::{MemoryScale, ScaledBound};

/// Members of one group that `GroupOptions::default` allows, and pending member ids of one group.
/// Kafka has no default limit. A rebalance sends the metadata of all members to the leader, which
/// becomes impractical long before this number.
pub const MEMBERS_PER_GROUP_MAX: usize = 10_000;

/// The kept and logged part of a client id, and of the name and version of a client library. They
/// are for people, and for zones.
pub const CLIENT_ID_BYTES_MAX: usize = 256;

/// Bytes of a group id. Kafka has no limit of its own; its topic names and instance ids end at 249
/// characters. This broker and the replicated state keep group ids by the thousand.
pub const GROUP_ID_BYTES_MAX: usize = ottla_format::limits::GROUP_ID_BYTES_MAX;

/// Bytes of an instance id. Kafka's clients check the same limit themselves.
pub const INSTANCE_ID_BYTES_MAX: usize = 249;

/// Bytes of a client id in a member id. Member ids are opaque to clients and kept by the thousand.
pub const MEMBER_ID_NAME_BYTES_MAX: usize = 128;

/// Bytes of a member id. The coordinator draws all of them as a name, a dash and a UUID.
pub const MEMBER_ID_BYTES_MAX: usize = MEMBER_ID_NAME_BYTES_MAX + 1 + 36;

/// Bytes of a protocol type, and of the name of a protocol. Names in use have some twenty.
pub const PROTOCOL_NAME_BYTES_MAX: usize = 249;

/// Protocols of one member. Clients in use send up to five, one for each assignor.
pub const PROTOCOLS_PER_MEMBER_MAX: usize = 64;

/// Logged bytes of a reason to join or leave. Kafka's clients send at most 255 characters.
pub const REASON_BYTES_MAX: usize = 255;

/// Memory of all groups of a broker: members, pending member ids, assignments and the groups
/// themselves. A consumer needs about 2 KiB, so this is enough for some 100,000.
pub const GROUPS_BYTES_MAX: usize = 256 << 20;

/// One client address can use one part in this many of [`GROUPS_BYTES_MAX`], as of the other
/// budgets. That is still enough for some 25,000 consumers behind one address.
pub const CLIENT_SHARE: usize = ottla_storage::limits::CLIENT_SHARE;

/// Bytes of requests that wait for their group's task, and of offset commits until their response.
/// A loaded group handles its requests at once.
pub const REQUESTS_BYTES_MAX: usize = 64 << 20;

/// A forwarded request holds memory for this long. It has left by then, or its connection is about to fail.
pub const FORWARDED_SENT_WITHIN: Duration = Duration::from_secs(1);

/// The memory of groups on a node with little of it: some 6,000 consumers behind one address, or a member of the
/// largest size.
pub const GROUPS_BYTES: ScaledBound =
    ScaledBound::new(8 * GROUP_METADATA_BYTES_MAX, GROUPS_BYTES_MAX);

/// The same for waiting requests. The largest one fits the share of its client.
pub const REQUESTS_BYTES: ScaledBound =
    ScaledBound::new(CLIENT_SHARE * (GROUP_METADATA_BYTES_MAX + (1 << 20)), REQUESTS_BYTES_MAX);

/// The sum of both.
pub const fn group_budgets_bytes(scale: MemoryScale) -> usize {
    GROUPS_BYTES.at(scale) + REQUESTS_BYTES.at(scale)
}

/// Groups in the memory of one broker. Each has a task of a few KiB. A group without members is
/// unloaded after [`UNLOAD_AFTER`], or at once without room for another one.
pub const GROUPS_LOADED_MAX: usize = 50_000;

/// Idle groups that are checked to find one to unload. A check fails only while a request is in
/// flight to the group.
pub const UNLOAD_TRIES_MAX: usize = 16;

/// Concurrent reads from the control plane for requests about groups that are not in memory. Each
/// reads all offsets of a group.
pub const LOOKUPS_AT_ONCE: usize = 16;

/// Requests that wait for a group's task; further ones wait for a free place. Each member waits for
/// its own response, so only more members than this in one moment fill the queue.
pub const REQUESTS_WAITING_MAX: usize = 256;

/// Bytes of a group's stored metadata, which is one command of the replicated log: names, protocols
/// and assignments of all members. Members and assignments beyond it are refused.
pub const GROUP_METADATA_BYTES_MAX: usize = 8 << 20;

/// Bytes of the pending writes of one group. Beyond it offset commits receive a retriable error, so
/// the backlog stays bounded while the control plane is away.
pub const WRITES_WAITING_BYTES_MAX: usize = 16 << 20;

/// Bytes of one offset commit with its names and metadata, which is one command of the replicated
/// log.
pub const OFFSET_COMMIT_BYTES_MAX: usize = 4 << 20;

/// Offsets in one write. Consecutive offset commits are merged up to this number, so the latency of
/// a write does not bound a large group.
pub const OFFSETS_PER_WRITE: usize = 4_096;

/// Length of the metadata beside an offset (`offset.metadata.max.bytes`), in UTF-16 units as in
/// Kafka.
pub const OFFSET_METADATA_LENGTH_MAX: usize = 4_096;

/// The time of a write with its retries. Then its requests receive an error
/// (`offsets.commit.timeout.ms`).
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that a request waits for its group to be read from the control plane. It is below the
/// shortest request timeout in use, so clients see the reason.
pub const LOAD_WAIT: Duration = Duration::from_secs(5);

/// The time that a group's task tries to load its group. The next request starts another task.
pub const LOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause before a broker loads a group again that another one took from it. The news of a broker
/// that joined or left takes milliseconds to arrive.
pub const RELOAD_PAUSE: Duration = Duration::from_secs(1);

/// The interval at which a broker compares the serving brokers with those that it knew, to release
/// groups that moved to others. It delays only members that wait for a rebalance: a request notices
/// the move by itself.
pub const MOVES_INTERVAL: Duration = Duration::from_millis(500);

/// Groups whose coordinators are computed between two yields to other tasks.
pub const MOVES_AT_ONCE: usize = 256;

/// The interval of scans for groups with members that are not loaded. Dead members stay for so much
/// longer, which is little beside the retention of offsets.
pub const SCAN_INTERVAL: Duration = Duration::from_secs(30);

/// The interval at which old offsets of loaded groups expire: Kafka's
/// `offsets.retention.check.interval.ms`.
pub const OFFSETS_EXPIRY_INTERVAL: Duration = Duration::from_secs(600);

/// Groups in one page of a scan, which are loaded at the same time. Each is one read of the control
/// plane of at most [`GROUP_METADATA_BYTES_MAX`].
pub const SCAN_PAGE_GROUPS: usize = 64;

/// Groups that one query returns when all are listed. Their ids have a quarter of a megabyte at most.
pub const LIST_PAGE_GROUPS: usize = 1_000;

/// The pause after each page, for the requests of clients. Loading [`GROUPS_LOADED_MAX`] groups
/// takes a minute.
pub const SCAN_PAGE_PAUSE: Duration = Duration::from_millis(50);

/// A scan loads no group beyond this number of loaded groups. The rest is for groups with requests.
pub const SCAN_LOADED_MAX: usize = GROUPS_LOADED_MAX / 10 * 9;

/// A group without members and without requests for this long is unloaded.
pub const UNLOAD_AFTER: Duration = Duration::from_secs(60);

/// Bytes of an instance id, a rack or a topic name in a consumer group. No topic has a longer
/// name.
pub const CONSUMER_TEXT_BYTES_MAX: usize = 249;

/// Client tags of a member of a Streams group. Kafka's client allows at most five for rack awareness.
pub const CLIENT_TAGS_MAX: usize = 32;

/// Bytes of a regular expression for names of topics.
pub const REGEX_BYTES_MAX: usize = crate::name_pattern::EXPRESSION_BYTES_MAX;

/// Partitions from which a group computes its assignment off the serving threads. So many take some milliseconds.
pub const LARGE_ASSIGNMENT_PARTITIONS: usize = 4_096;

/// Members from which a Streams group is large, whatever its tasks. Each write has all of them.
pub const LARGE_GROUP_MEMBERS: usize = 128;

/// The least time between two assignments of a large Streams group, as in Kafka. A deploy of many instances would
/// otherwise cost one for each.
pub const LARGE_ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(1);

/// Different regular expressions in one group. Each is matched with the names of all topics after a
/// change of any; members of one application have the same.
pub const REGEXES_PER_GROUP_MAX: usize = 16;

/// The pause between two looks of a consumer group at changed topics. A look may compute the whole
/// assignment, and topics may be created without end.
pub const TOPICS_INTERVAL: Duration = Duration::from_secs(2);

/// Bytes of the names and subscriptions of a consumer group's members, which are in one command of the
/// replicated log with their partitions.
pub const SUBSCRIPTIONS_BYTES_MAX: usize = GROUP_METADATA_BYTES_MAX / 2;

/// Rounds in which the uniform assignor balances the members of a group with different subscriptions.
/// Two are enough for most; the next assignment continues.
pub const BALANCE_ROUNDS_MAX: usize = 16;

/// The longest time that a rebalance waits for a member, whatever its rebalance timeout is. Kafka
/// has no limit. Applications that process a batch for hours set hours (`max.poll.interval.ms`);
/// the field could hold weeks, which none needs.
pub const REBALANCE_TIMEOUT_MAX: Duration = Duration::from_secs(6 * 60 * 60);

/// The life of a pending member id, if the session timeout is not shorter. Clients join with theirs
/// at once, and receive another one if they are late.
pub const PENDING_MEMBER_LIFE_MAX: Duration = Duration::from_secs(60);

/// The session of a new member until its first generation (Kafka's constant). Such a member cannot
/// send heartbeats, so only this timeout notices that its client is gone.
pub const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// A timer that is later than this means that this process stood still, not that members were
/// silent. All members then get a fresh session.
pub const TIMER_LATE_MAX: Duration = Duration::from_secs(1);

/// The number of times that a request looks for its group. Each time the group may be unloaded
/// before the request reaches its task.
pub const LOOKUPS_MAX: usize = 3;

// A member of the largest size fits what one client can use for a new group.
const _: () = assert!(GROUP_METADATA_BYTES_MAX < GROUPS_BYTES_MAX / CLIENT_SHARE / 4);
// The largest request fits the waiting bytes of one client.
const _: () = assert!(GROUP_METADATA_BYTES_MAX < REQUESTS_BYTES_MAX / CLIENT_SHARE);
const _: () = assert!(INSTANCE_ID_BYTES_MAX <= GROUP_ID_BYTES_MAX);
const _: () = assert!(CONSUMER_TEXT_BYTES_MAX <= ottla_format::limits::GROUP_TEXT_BYTES_MAX);
// The replicated state accepts all names that pass here.
const _: () = {
    use ottla_format::limits::GROUP_TEXT_BYTES_MAX as MOST;
    assert!(INSTANCE_ID_BYTES_MAX <= MOST && PROTOCOL_NAME_BYTES_MAX <= MOST);
    assert!(MEMBER_ID_BYTES_MAX <= MOST && CLIENT_ID_BYTES_MAX <= MOST);
};

/// The time for which a broker remembers the rebalances of a group.
pub const CHURN_WINDOW: Duration = Duration::from_secs(600);

/// The groups whose rebalances it remembers.
pub const CHURN_GROUPS_MAX: usize = 1_000;

/// The remembered changes of one group: 4 MB for all groups.
pub const CHURN_STEPS_MAX: usize = 64;

/// The changelog partitions whose offsets a broker keeps for warm-ups. Further tasks use their members' reports alone.
pub const CHANGELOG_ENDS_MAX: usize = 10_000;

/// Such offsets are read again after this time, which is below the default interval of heartbeats.
pub const CHANGELOG_END_REFRESH: Duration = Duration::from_secs(2);

/// Older offsets are not used. This is above the longest default interval of heartbeats.
pub const CHANGELOG_END_LIFE: Duration = Duration::from_secs(20);
