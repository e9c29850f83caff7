//! The numbers and names that decide what `apply` does.
//!
//! # Rule
//!
//! Every node applies the same log and must reach the same state, whichever version of Ottla it
//! runs. Therefore no value in this file changes for an existing feature level. A new value begins
//! with a new level (see `docs/formats/README.md`): the constant becomes a function of the level,
//! which is in the state. The same holds for every other rule of `apply`. The golden log fails when
//! a rule changed by accident, and the test below when a number did.
//!
//! Bounds of a single node (queues, caches, pages of a reply, the time at which a command is
//! proposed) are in [`crate::limits`] and may change at any time.
//!
//! # Elsewhere
//!
//! Some numbers are declared in `ottla-format`, beside the check, encoding or table that needs them, and
//! re-exported here. They are the limits of texts, by which a whole command is refused, the number of remembered
//! batches of a producer, the most bytes of an extent by value, and the levels of rules that no command or value
//! shows. The length and the offsets of an extent have 32 bits: longer data becomes several extents.
//!
//! The number of broker epochs in a history is in `ottla-model`: brokers compare histories, too. The initial
//! configs of the offsets topic are in `ottla-control-api`.

pub use ottla_format::feature_level::{
    DEPARTURES_FROM, ESCAPED_NAMES_FROM, GROUP_CONFIG_TABLE_FROM, HISTORIES_FROM,
    INDEX_OBJECTS_FROM, LOADS_ARE_USES_FROM, LONG_INLINE_FROM, LOSS_EMPTIES_GROUPS_FROM,
    NAMESPACES_FROM, OLD_DUPLICATES_FROM, REAL_AGES_FROM, REWRITES_FROM, SECURITY_TABLES_FROM,
};
pub use ottla_format::limits::{
    ACL_TEXT_BYTES_MAX, ACLS_MAX, ASSIGNED_REPLICAS_MAX, AZ_BYTES_MAX, CONFIG_VALUE_BYTES_MAX,
    CONFIGS_BYTES_MAX, CONFIGURED_GROUPS_MAX, CREDENTIALS_MAX, DOCUMENT_BYTES_MAX,
    DOCUMENT_KEY_BYTES_MAX, DOCUMENT_OVERHEAD_BYTES, DOCUMENTS_BYTES_MAX, ENDPOINTS_BYTES_MAX,
    ENTITY_CONFIGS_BYTES_MAX, ENTITY_TEXT_BYTES_MAX, GROUP_ID_BYTES_MAX, GROUP_TEXT_BYTES_MAX,
    HOST_BYTES_MAX, JOB_DATA_BYTES_MAX, JOB_FAILURE_BYTES_MAX, JOB_NAME_BYTES_MAX,
    OFFSET_METADATA_BYTES_MAX, OWNED_BYTES_MAX, OWNED_BYTES_PER_ID_MAX, OWNED_BYTES_STEP,
    OWNED_CHANGE_BYTES_MAX, OWNED_HOLDS_MAX, OWNED_HOLDS_PER_TOPIC_MAX, OWNED_KEY_BYTES_MAX,
    OWNED_KIND_BYTES_MAX, OWNED_VALUE_BYTES_MAX, OWNED_WRITES_MAX, OWNER_BYTES_MAX, PARTITIONS_MAX,
    QUOTAS_MAX, REVOCATIONS_MAX, SALT_BYTES_MAX, SCRAM_KEY_BYTES_MAX, SECURITY_TABLE_BYTES_MAX,
    SOFTWARE_BYTES_MAX, STORED_JOBS_MAX, TOKEN_BYTES_MAX, TOKENS_MAX, TOKENS_PER_OWNER_MAX,
    TOPIC_CONFIG_VALUE_BYTES_MAX, TOPIC_CONFIGS_BYTES_MAX, TRANSACTIONAL_ID_BYTES_MAX,
};
pub use ottla_format::state::{
    EXTENT_INLINE_BYTES_MAX, EXTENT_INLINE_OVERHEAD_BYTES, LONG_INLINE_BYTES_MAX, RECENT_BATCHES,
    inline_length_max,
};
use ottla_model::FeatureLevel;

/// The groups, transactional ids or security entries that one step of a namespace's deletion removes.
pub const NAMESPACE_ENTRIES_REMOVED_MAX: usize = 2_000;

/// The topics that one such step removes. Each may have many extents.
pub const NAMESPACE_TOPICS_REMOVED_MAX: usize = 16;

/// From this level on, committed offsets are kept with the time of their commit.
pub const COMMIT_TIMES_FROM: FeatureLevel = FeatureLevel(6);

/// The most bytes of all inline extents, each with its overhead. Beyond it flushes are declined.
pub const INLINE_BYTES_MAX: u64 = 64 << 20;

/// The most staged extents, which take 50 MB. Beyond it flushes are declined.
pub const STAGED_EXTENTS_MAX: usize = 1 << 18;

/// From [`LONG_INLINE_FROM`] on, [`INLINE_BYTES_MAX`] and [`MARKERS_INLINE_BYTES_MAX`] are higher by so many bytes.
pub const INLINE_BYTES_ADDED: u64 = 48 << 20;

/// The part of [`INLINE_BYTES_ADDED`] that a feature level has.
pub fn inline_bytes_added(level: FeatureLevel) -> u64 {
    if level >= LONG_INLINE_FROM { INLINE_BYTES_ADDED } else { 0 }
}

const _: () = assert!(
    INLINE_BYTES_MAX + INLINE_BYTES_ADDED + (1 << 20)
        < ottla_format::snapshot::SNAPSHOT_BLOCK_BYTES_MAX as u64,
    "one chunk of extents can have all inline bytes, and fits a block of a snapshot"
);

/// The number of deleted topics that are remembered, so that a repeated create command does not
/// bring one back. A repetition follows within a request's time-out, in which no cluster deletes so
/// many topics.
pub const DELETED_TOPICS_KEPT_MAX: usize = 1_000;

/// The topic config that selects the timestamps of records.
pub const TIMESTAMP_TYPE_CONFIG: &str = "message.timestamp.type";

/// The default of [`TIMESTAMP_TYPE_CONFIG`] among the configs of all brokers.
pub const TIMESTAMP_TYPE_DEFAULT: &str = "log.message.timestamp.type";

/// From this level on, topics without a [`TIMESTAMP_TYPE_CONFIG`] follow [`TIMESTAMP_TYPE_DEFAULT`].
pub const TIMESTAMP_DEFAULT_FROM: FeatureLevel = FeatureLevel(6);

/// The value of [`TIMESTAMP_TYPE_CONFIG`] that stamps records with the time of their commit.
pub const LOG_APPEND_TIME: &str = "LogAppendTime";

/// The time from a producer's last batch to the expiry of its state, in milliseconds: Kafka's
/// default of `producer.id.expiration.ms`.
pub const PRODUCER_EXPIRY_MS: i64 = 86_400_000;

/// The most producer states that one command forgets, so that no apply takes long. The command
/// scans all producers of the partitions in question: with a million in one partition, that takes
/// 12 ms. While more are due, the next command is proposed as soon as this one is applied.
pub const PRODUCERS_EXPIRED_MAX: usize = 10_000;

/// The most groups that one command forgets, so that no apply takes long. While more are due, the next
/// command is proposed as soon as this one is applied.
pub const GROUPS_EXPIRED_MAX: usize = 1_000;

/// A command forgets no further group after so many offsets. A single group may have one in each of
/// [`PARTITIONS_MAX`] partitions.
pub const GROUP_OFFSETS_EXPIRED_MAX: u64 = 10_000;

/// The number of producer ids that an accepted loss skips: more than a cluster assigns in years,
/// and few enough for two billion losses.
pub const PRODUCER_IDS_SKIPPED: i64 = 1 << 32;

/// From this level on, a cluster with mirrors has producer ids of its own, a switch forgets the producers of its topic, and
/// a reversal lets all offsets of groups follow the new source.
pub const SAFE_SWITCHES_FROM: FeatureLevel = FeatureLevel(16);

/// The width of a band of producer ids. Every cluster begins in the first one, and moves to another with its first mirror.
/// The place in the band tells the number of losses.
pub const PRODUCER_ID_BAND: i64 = 1 << 52;

/// The bands to which a cluster can move.
pub const OWN_PRODUCER_ID_BANDS: i64 = 1_023;

/// From this level on, an accepted loss keeps the transactional ids, and fences their producers.
pub const LOSS_FENCES_PRODUCERS_FROM: FeatureLevel = FeatureLevel(15);

/// From this level on, a registration or a fence shows watchers its own broker, and not all absent ones. With the lists,
/// the bytes for the restart of a zone grow with the cube of the cluster's size.
pub const SINGLE_ABSENCES_FROM: FeatureLevel = FeatureLevel(15);

/// The most outcomes of decided objects that are kept per broker epoch. A broker has a few dozen
/// objects in flight and moves its frontier with every commit. One that is a thousand behind has
/// stopped reading replies, and gets "not yet" until its frontier moves.
pub const OUTCOMES_KEPT_MAX: usize = 1_024;

/// The least time between two remembered times of producer ids, in milliseconds.
pub const PRODUCER_IDS_STEP_MS: i64 = 3_600_000;

/// The most remembered times of producer ids: those of [`PRODUCER_EXPIRY_MS`].
pub const PRODUCER_IDS_TIMES_MAX: usize = 24;

/// The number of replaced processes that are remembered per broker id. A process that still runs
/// after so many later registrations would count as a new one. That does not happen: each
/// registration takes at least a process start, and a replaced process learns of it within a
/// session.
pub const REPLACED_NONCES_MAX: usize = 64;

/// The number of processes of forgotten broker ids that are remembered: 12 KiB. The sweep finds their uncommitted
/// objects within hours.
pub const FORGOTTEN_NONCES_MAX: usize = 1_024;

/// The number of earlier leases of a job whose nonces are remembered. Objects of older ones would be left
/// alone for ever. The sweep finds an uncommitted object within hours, and leases follow each other so slowly that
/// this many last longer: see `merge::task` in `ottla-storage`.
pub const LEASE_NONCES_MAX: usize = 64;

/// The arrival marks that a partition keeps. A further one replaces the oldest.
pub const ARRIVAL_MARKS_MAX: usize = 12;

/// The key compactions whose time a partition remembers for their tombstones. With more of them within
/// `delete.retention.ms`, a tombstone can stay about a quarter longer.
pub const WAITING_CLEANINGS_MAX: usize = 8;

/// The confirmations of condemned objects that are remembered. A leader makes half as many in one delay, so
/// those that it has not waited for are among them.
pub const CONFIRMATIONS_MAX: usize = 64;

/// The time in which the bucket shrinks by a share at most, in milliseconds.
pub const SWEEP_HOUR_MS: i64 = 3_600_000;

/// The feature level from which on the state remembers that a fenced broker was draining.
pub const DRAINING_KEPT: FeatureLevel = FeatureLevel(6);

/// From this level on, the leader epoch rises, and watchers learn of it and of absent brokers.
pub const LEADER_EPOCHS_FROM: FeatureLevel = FeatureLevel(9);

/// The rise of the leader epoch with each move. Brokers use the values in between for leaders that only they show.
pub const LEADER_EPOCH_STEP: u64 = 4;

/// The moves that an accepted loss skips: those of a broker that crashes every ten seconds for two weeks. The epoch
/// has room for 2,000 losses.
pub const LEADER_MOVES_SKIPPED: u64 = 1 << 18;

/// The leader epoch stays at this value, so that the values of its step fit into Kafka's 32 bits. One move a second
/// reaches it after 17 years.
pub const LEADER_EPOCH_MAX: i32 = i32::MAX - 6;

/// The highest leader epoch that a link takes from its source. The other half of the epochs stays for this cluster.
pub const FOLLOWED_EPOCH_MAX: i32 = 1 << 30;

/// The topic config with the assignment of a cluster below feature level 9. Its change moves leaders.
pub const REPLICAS_CONFIG: &str = "ottla.replicas";

/// From this level on, the configs of a topic are limited by [`TOPIC_CONFIGS_BYTES_MAX`].
pub const LONG_CONFIGS_FROM: FeatureLevel = FeatureLevel(9);

/// From this level on, the state marks settled objects.
pub const SETTLED_OBJECTS_FROM: FeatureLevel = FeatureLevel(9);

/// The least age of a settled object, in milliseconds of replicated time. That is five minutes of real time at least.
pub const SETTLED_AFTER_MS: i64 = 600_000;

/// From this level on, the offsets topic has tombstones, group metadata, configs, and offsets that groups commit in it.
pub const FULL_OFFSETS_TOPIC_FROM: FeatureLevel = FeatureLevel(9);

/// How long a tombstone is kept, in milliseconds: Kafka's default of `delete.retention.ms`.
pub const TOMBSTONES_KEPT_MS: i64 = 86_400_000;

/// The most tombstones, each for a group or for its offsets in one topic: 15 MB with ids and names of 50 bytes.
pub const TOMBSTONES_MAX: usize = 50_000;

/// The most records of all tombstones: those of two groups that read [`PARTITIONS_MAX`] partitions.
pub const TOMBSTONE_RECORDS_MAX: usize = 400_000;

/// The most tombstones that one command drops for their age, so that no apply takes long.
pub const TOMBSTONES_EXPIRED_MAX: usize = 1_000;

/// The most delegation tokens that one command removes for their age, so that no apply takes long.
pub const TOKENS_EXPIRED_MAX: usize = 1_000;

/// The weight of a transactional id, and of a partition, group or offset in a transaction, besides its text: about its
/// memory with its indexes.
pub const TRANSACTION_ENTRY_BYTES: u64 = 384;

/// The most weight of all transactional ids: 600,000 of 60 bytes.
pub const TRANSACTIONAL_IDS_BYTES_MAX: u64 = 256 << 20;

/// The most weight of one transaction: 43,000 partitions and offsets. Its end is one apply.
pub const TRANSACTION_BYTES_MAX: u64 = 16 << 20;

/// The most weight of all open transactions.
pub const OPEN_TRANSACTIONS_BYTES_MAX: u64 = 128 << 20;

/// The most groups of one transaction. Each added one rewrites the list.
pub const TRANSACTION_GROUPS_MAX: usize = 256;

/// No transaction grows while inline extents have more bytes, each with its overhead. Markers cannot be declined, and
/// have the room above [`INLINE_BYTES_MAX`] for themselves.
pub const MARKERS_INLINE_BYTES_MAX: u64 = 96 << 20;

/// Events are skipped while inline extents have so many bytes, each with its overhead. Clients' flushes stop 16 MiB earlier.
pub const EVENTS_INLINE_BYTES_MAX: u64 = 128 << 20;

/// The most transactional ids that one command forgets, so that no apply takes long.
pub const TRANSACTIONAL_IDS_EXPIRED_MAX: usize = 1_000;

/// The most share partitions of all groups.
pub const SHARE_PARTITIONS_MAX: usize = 1_000_000;

/// The most offsets from a share partition's start offset to an acquired record. It divides only very long batches.
pub const DELIVERY_SPAN_MAX: i64 = 20_000;

/// From this number of unfinished ranges in the cluster on, each share partition delivers one new record at a time.
pub const DELIVERY_RANGES_MAX: u64 = 2_000_000;

#[cfg(test)]
mod tests {
    use ottla_control_api::topic_configs::TopicDefaults;
    use ottla_model::BrokerEpoch;

    use super::*;

    /// Brokers accept the value by the table of topic configs, and the state compares it.
    #[test]
    fn the_value_for_log_append_time_is_a_legal_config() {
        let config = ottla_control_api::topic_configs::find(TIMESTAMP_TYPE_CONFIG).unwrap();
        assert_eq!(config.check(LOG_APPEND_TIME), Ok(()));
        let of_brokers = TopicDefaults::config(TIMESTAMP_TYPE_DEFAULT).unwrap();
        assert_eq!(of_brokers.name, TIMESTAMP_TYPE_CONFIG);
    }

    /// A failure means that the states of two versions of Ottla would diverge. Assign a new feature
    /// level to the new value instead.
    #[test]
    fn no_value_changes_without_a_feature_level() {
        assert_eq!(TIMESTAMP_TYPE_CONFIG, "message.timestamp.type");
        assert_eq!(TIMESTAMP_TYPE_DEFAULT, "log.message.timestamp.type");
        assert_eq!(LOG_APPEND_TIME, "LogAppendTime");
        assert_eq!(REPLICAS_CONFIG, "ottla.replicas");
        let numbers = [
            (u64::from(COMMIT_TIMES_FROM.0), 6),
            (PARTITIONS_MAX as u64, 200_000),
            (DELETED_TOPICS_KEPT_MAX as u64, 1_000),
            (PRODUCER_EXPIRY_MS as u64, 86_400_000),
            (PRODUCERS_EXPIRED_MAX as u64, 10_000),
            (GROUPS_EXPIRED_MAX as u64, 1_000),
            (GROUP_OFFSETS_EXPIRED_MAX, 10_000),
            (PRODUCER_IDS_SKIPPED as u64, 4_294_967_296),
            (OUTCOMES_KEPT_MAX as u64, 1_024),
            (REPLACED_NONCES_MAX as u64, 64),
            (PRODUCER_IDS_STEP_MS as u64, 3_600_000),
            (PRODUCER_IDS_TIMES_MAX as u64, 24),
            (RECENT_BATCHES as u64, 5),
            (EXTENT_INLINE_BYTES_MAX as u64, 16_384),
            (AZ_BYTES_MAX as u64, 255),
            (HOST_BYTES_MAX as u64, 255),
            (CONFIG_VALUE_BYTES_MAX as u64, 4_096),
            (CONFIGS_BYTES_MAX as u64, 8_192),
            (GROUP_ID_BYTES_MAX as u64, 249),
            (GROUP_TEXT_BYTES_MAX as u64, 512),
            (OFFSET_METADATA_BYTES_MAX as u64, 12_288),
            (ENDPOINTS_BYTES_MAX as u64, 4_096),
            (SOFTWARE_BYTES_MAX as u64, 64),
            (LEASE_NONCES_MAX as u64, 64),
            (ENTITY_TEXT_BYTES_MAX as u64, 512),
            (ENTITY_CONFIGS_BYTES_MAX as u64, 262_144),
            (CONFIRMATIONS_MAX as u64, 64),
            (SWEEP_HOUR_MS as u64, 3_600_000),
            (u64::from(DRAINING_KEPT.0), 6),
            (u64::from(TIMESTAMP_DEFAULT_FROM.0), 6),
            (u64::from(HISTORIES_FROM.0), 7),
            (BrokerEpoch::PER_HISTORY, 4_294_967_296),
            (u64::from(LOADS_ARE_USES_FROM.0), 7),
            (u64::from(OLD_DUPLICATES_FROM.0), 7),
            (u64::from(DEPARTURES_FROM.0), 8),
            (u64::from(REAL_AGES_FROM.0), 8),
            (FORGOTTEN_NONCES_MAX as u64, 1_024),
        ];
        for (at, (value, at_level_1)) in numbers.into_iter().enumerate() {
            assert_eq!(value, at_level_1, "number {at} of the list");
        }
    }

    #[test]
    fn no_value_of_level_9_changes_without_a_feature_level() {
        let levels =
            [LEADER_EPOCHS_FROM, LONG_CONFIGS_FROM, SETTLED_OBJECTS_FROM, FULL_OFFSETS_TOPIC_FROM];
        assert_eq!(levels, [FeatureLevel(9); 4]);
        let numbers = [
            (LEADER_EPOCH_STEP, 4),
            (LEADER_MOVES_SKIPPED, 262_144),
            (LEADER_EPOCH_MAX as u64, 2_147_483_641),
            (ASSIGNED_REPLICAS_MAX as u64, 1_000_000),
            (TOPIC_CONFIG_VALUE_BYTES_MAX as u64, 32_767),
            (TOPIC_CONFIGS_BYTES_MAX as u64, 98_304),
            (SETTLED_AFTER_MS as u64, 600_000),
            (TOMBSTONES_KEPT_MS as u64, 86_400_000),
            (TOMBSTONES_MAX as u64, 50_000),
            (TOMBSTONE_RECORDS_MAX as u64, 400_000),
            (TOMBSTONES_EXPIRED_MAX as u64, 1_000),
        ];
        for (at, (value, at_level_9)) in numbers.into_iter().enumerate() {
            assert_eq!(value, at_level_9, "number {at} of the list");
        }
    }

    #[test]
    fn no_value_of_level_10_changes_without_a_feature_level() {
        assert_eq!(SECURITY_TABLES_FROM, FeatureLevel(10));
        let numbers = [
            (ACL_TEXT_BYTES_MAX, 1_024),
            (SALT_BYTES_MAX, 2_048),
            (SCRAM_KEY_BYTES_MAX, 64),
            (TOKEN_BYTES_MAX, 4_096),
            (CREDENTIALS_MAX, 200_000),
            (ACLS_MAX, 500_000),
            (QUOTAS_MAX, 200_000),
            (TOKENS_MAX, 100_000),
            (TOKENS_PER_OWNER_MAX, 5_000),
            (SECURITY_TABLE_BYTES_MAX, 67_108_864),
            (TOKENS_EXPIRED_MAX, 1_000),
        ];
        for (at, (value, at_level_10)) in numbers.into_iter().enumerate() {
            assert_eq!(value, at_level_10, "number {at} of the list");
        }
    }

    #[test]
    fn the_bounds_of_revocations_and_group_configs_are_those_of_level_15() {
        let numbers = [REVOCATIONS_MAX, CONFIGURED_GROUPS_MAX, OWNER_BYTES_MAX];
        assert_eq!(numbers, [100_000, 250_000, 24_576]);
        let jobs = [STORED_JOBS_MAX, JOB_NAME_BYTES_MAX, JOB_DATA_BYTES_MAX, JOB_FAILURE_BYTES_MAX];
        assert_eq!(jobs, [1_000, 255, 32_768, 1_024]);
        let documents = [DOCUMENT_KEY_BYTES_MAX, DOCUMENT_BYTES_MAX, DOCUMENT_OVERHEAD_BYTES];
        assert_eq!((documents, DOCUMENTS_BYTES_MAX), ([4_096, 4 << 20, 200], 512 << 20));
    }

    #[test]
    fn the_bounds_of_owned_documents_are_those_of_level_15() {
        let texts = [OWNED_KEY_BYTES_MAX, OWNED_KIND_BYTES_MAX, OWNED_VALUE_BYTES_MAX];
        assert_eq!(texts, [256, 64, 1 << 20]);
        let change = [OWNED_CHANGE_BYTES_MAX, OWNED_WRITES_MAX, OWNED_HOLDS_MAX];
        assert_eq!(change, [4 << 20, 32_768, 256]);
        let bytes = [OWNED_BYTES_PER_ID_MAX, OWNED_BYTES_MAX, OWNED_BYTES_STEP];
        assert_eq!((bytes, OWNED_HOLDS_PER_TOPIC_MAX), ([8 << 20, 128 << 20, 1_024], 1_000));
    }

    #[test]
    fn the_bounds_of_long_inline_batches_are_those_of_level_15() {
        assert_eq!((LONG_INLINE_BYTES_MAX, INLINE_BYTES_ADDED), (1_048_588, 50_331_648));
    }

    #[test]
    fn no_value_of_level_11_changes_without_a_feature_level() {
        assert_eq!((INLINE_BYTES_MAX, EXTENT_INLINE_OVERHEAD_BYTES), (67_108_864, 128));
        assert_eq!(ottla_control_api::InlineConfigs::ENABLE, "ottla.inline.enable");
    }

    #[test]
    fn no_value_of_level_12_changes_without_a_feature_level() {
        let numbers = [
            (TRANSACTIONAL_ID_BYTES_MAX as u64, 1_024),
            (TRANSACTION_ENTRY_BYTES, 384),
            (TRANSACTIONAL_IDS_BYTES_MAX, 268_435_456),
            (TRANSACTION_BYTES_MAX, 16_777_216),
            (OPEN_TRANSACTIONS_BYTES_MAX, 134_217_728),
            (TRANSACTION_GROUPS_MAX as u64, 256),
            (MARKERS_INLINE_BYTES_MAX, 100_663_296),
            (TRANSACTIONAL_IDS_EXPIRED_MAX as u64, 1_000),
        ];
        for (at, (value, at_level_12)) in numbers.into_iter().enumerate() {
            assert_eq!(value, at_level_12, "number {at} of the list");
        }
    }

    #[test]
    fn no_value_of_level_14_changes_without_a_feature_level() {
        use ottla_control_api::ShareNumber;

        let bounds = (SHARE_PARTITIONS_MAX, DELIVERY_SPAN_MAX, DELIVERY_RANGES_MAX);
        assert_eq!(bounds, (1_000_000, 20_000, 2_000_000));
        let configs = [ShareNumber::DELIVERY_LIMIT, ShareNumber::WINDOW, ShareNumber::LOCK];
        assert_eq!(
            configs.map(|config| (config.of_kafka[0], config.bounds)),
            [("5", (2, 25)), ("2000", (100, 10_000)), ("30000", (1_000, 3_600_000))]
        );
    }
}
