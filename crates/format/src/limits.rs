//! Limits of the texts in the replicated state.
//!
//! Clients choose most of these texts. Every controller holds them in memory, and every snapshot
//! has them. Brokers refuse longer ones with Kafka's errors. The state machine enforces the limits
//! again: they decide what `apply` does, so none changes without a feature level (see
//! `crates/state/src/semantics.rs`, which lists them).

/// The inline flushes that a broker has in flight, and its changes of deliveries. The state keeps as many replies.
pub const COMMAND_WINDOW: usize = 4;

/// The longest id of a group: as long as a topic's name.
pub const GROUP_ID_BYTES_MAX: usize = 249;

/// The longest of the other texts of a group and of its members. Member ids are the longest of
/// them: an instance id, which may be as long as a group id, and a UUID.
pub const GROUP_TEXT_BYTES_MAX: usize = 512;

/// The longest text beside a committed offset: Kafka's default of `offset.metadata.max.bytes`,
/// 4,096 UTF-16 units, of which each takes at most three bytes of UTF-8.
pub const OFFSET_METADATA_BYTES_MAX: usize = 3 * 4_096;

/// The longest value of a topic config, as in Kafka. A throttled reassignment lists every replica in two of them.
pub const TOPIC_CONFIG_VALUE_BYTES_MAX: usize = 32_767;

/// The names and values of all configs of one topic: two of the longest values, and all others.
pub const TOPIC_CONFIGS_BYTES_MAX: usize = 96 * 1024;

/// The longest value of a config of a broker, a client or a group, and below feature level 9 of a topic.
pub const CONFIG_VALUE_BYTES_MAX: usize = 4_096;

/// The names and values of all configs of one topic below feature level 9. All configs of Kafka take a quarter.
pub const CONFIGS_BYTES_MAX: usize = 8_192;

/// The most partitions of all topics. An idle partition costs a controller about 1 KiB. The design
/// is measured at 100,000, and twice that number still fits its memory.
pub const PARTITIONS_MAX: usize = 200_000;

/// The most replicas in the assignments of all topics: five for each partition of the largest cluster.
pub const ASSIGNED_REPLICAS_MAX: usize = 1_000_000;

/// The longest name of a broker, a user, a client id or an address that configs are for, and of such a
/// config. The distinguished name in a certificate has a few hundred bytes.
pub const ENTITY_TEXT_BYTES_MAX: usize = 512;

/// The names, configs and values of all brokers and clients with configs. All of them are one record of
/// the state. Below feature level 10 it also holds the quotas and credentials: some thousands.
pub const ENTITY_CONFIGS_BYTES_MAX: usize = 256 * 1024;

/// The longest host in the address of a broker: the longest domain name has 253 bytes.
pub const HOST_BYTES_MAX: usize = 255;

/// The listener names, hosts and ports of all endpoints of a broker: more than a dozen of the
/// longest.
pub const ENDPOINTS_BYTES_MAX: usize = 4_096;

/// The longest software version of a broker: that of a release has about ten bytes.
pub const SOFTWARE_BYTES_MAX: usize = 64;

/// The longest availability zone: the longest label of a Kubernetes node has 63 bytes.
pub const AZ_BYTES_MAX: usize = 255;

/// The longest resource name, principal or host of an ACL. A principal may be a distinguished name.
pub const ACL_TEXT_BYTES_MAX: usize = 1_024;

/// The longest salt of a SCRAM credential: no longer one fits into a config. Clients send some 30 bytes.
pub const SALT_BYTES_MAX: usize = 2_048;

/// The longest key of a SCRAM credential: a hash of SHA-512.
pub const SCRAM_KEY_BYTES_MAX: usize = 64;

/// The id, owner, requester and renewers of a delegation token.
pub const TOKEN_BYTES_MAX: usize = 4_096;

/// The most SCRAM credentials: 100,000 users with both mechanisms.
pub const CREDENTIALS_MAX: usize = 200_000;

/// The most ACLs. Every node holds all of them in memory.
pub const ACLS_MAX: usize = 500_000;

/// The most quotas, each one value for some clients.
pub const QUOTAS_MAX: usize = 200_000;

/// The most delegation tokens.
pub const TOKENS_MAX: usize = 100_000;

/// The most delegation tokens of one owner. Any user may create them, and one must not fill the table.
pub const TOKENS_PER_OWNER_MAX: usize = 5_000;

/// The most users with a revocation. A further one replaces the oldest.
pub const REVOCATIONS_MAX: usize = 100_000;

/// The most groups with configs of their own. One user gets less than half of a table, and may need 100,000.
pub const CONFIGURED_GROUPS_MAX: usize = 250_000;

/// The most namespaces. Each needs some of the cluster's partitions, and every node holds all of them.
pub const NAMESPACES_MAX: usize = 10_000;

/// The most aliases of topics: about one for each partition of a full cluster.
pub const TOPIC_ALIASES_MAX: usize = 100_000;

/// The names and values of the limits of one namespace. They are a few dozen numbers.
pub const NAMESPACE_LIMITS_BYTES_MAX: usize = 16_384;

/// The names of the editor and of the owner of a group's configs, with the groups of the largest bearer token.
pub const OWNER_BYTES_MAX: usize = 24 * 1024;

/// The texts of each security table.
pub const SECURITY_TABLE_BYTES_MAX: usize = 64 << 20;

const _: () = assert!(2 * TOKENS_PER_OWNER_MAX * TOKEN_BYTES_MAX < SECURITY_TABLE_BYTES_MAX);

/// The longest transactional id, in bytes. Kafka Streams and Connect compose it of an application's name and a suffix.
pub const TRANSACTIONAL_ID_BYTES_MAX: usize = 1_024;

/// The longest member id in a share group: a UUID, as in Kafka.
pub const SHARE_MEMBER_BYTES_MAX: usize = 36;

/// The stored jobs of a cluster. Every compactor lists all of them again and again.
pub const STORED_JOBS_MAX: usize = 1_000;

/// The longest kind and the longest name of a stored job, in bytes.
pub const JOB_NAME_BYTES_MAX: usize = 255;

/// The largest specification and the largest checkpoint of a stored job. A job keeps more in a topic or an object.
pub const JOB_DATA_BYTES_MAX: usize = 32 * 1024;

/// The longest text about the failure of a stored job, in bytes.
pub const JOB_FAILURE_BYTES_MAX: usize = 1_024;

/// The longest key of a document, in bytes.
pub const DOCUMENT_KEY_BYTES_MAX: usize = 4_096;

/// The largest value of a document. A command and a page of a query each have room for it.
pub const DOCUMENT_BYTES_MAX: usize = 4 << 20;

/// The memory of a document beside its key and its value.
pub const DOCUMENT_OVERHEAD_BYTES: usize = 200;

/// The memory of all documents, which every controller holds.
pub const DOCUMENTS_BYTES_MAX: usize = 512 << 20;

/// The bytes of all documents of one cut. One command writes them, and one query result has its offsets.
pub const CUT_BYTES_MAX: usize = 14 << 20;

/// The bytes of one document with the offsets of a cut: a page of a query.
pub const CUT_PART_BYTES: usize = 1 << 20;

/// The longest key of a document that a transactional id owns, without the id.
pub const OWNED_KEY_BYTES_MAX: usize = 256;

/// The longest name of an id's use.
pub const OWNED_KIND_BYTES_MAX: usize = 64;

/// The largest value of such a document: a page of a query.
pub const OWNED_VALUE_BYTES_MAX: usize = 1 << 20;

/// The keys, values and held offsets of one change. A command has room for them.
pub const OWNED_CHANGE_BYTES_MAX: usize = 4 << 20;

/// The writes of one change: about as many as an id can have documents.
pub const OWNED_WRITES_MAX: usize = 32_768;

/// The topics that one id holds. Each change rewrites their list.
pub const OWNED_HOLDS_MAX: usize = 256;

/// No id adds a hold to a topic that has so many. The leader reads all of them for each partition that it compacts.
pub const OWNED_HOLDS_PER_TOPIC_MAX: usize = 1_000;

/// The memory of one id's documents and holds. One command removes all of them.
pub const OWNED_BYTES_PER_ID_MAX: usize = 8 << 20;

/// The memory of the documents and holds of all ids, so that schemas keep their room. A namespace holds at most as
/// much of it as it leaves free.
pub const OWNED_BYTES_MAX: usize = 128 << 20;

/// An id counts in [`OWNED_BYTES_MAX`] in steps of this size. So a position can gain a byte when the table is full.
pub const OWNED_BYTES_STEP: usize = 1_024;
