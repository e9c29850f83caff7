//! The options of the group coordinator.

use std::time::Duration;

use ottla_model::GroupMigration;

use crate::limits;

/// Settings of the group coordinator, with Kafka's defaults.
#[derive(Clone, Copy, Debug)]
pub struct GroupOptions {
    /// The time that an empty group waits for more members after the first JoinGroup
    /// (`group.initial.rebalance.delay.ms`).
    pub initial_rebalance_delay: Duration,
    /// The shortest allowed session timeout (`group.min.session.timeout.ms`).
    pub session_timeout_min: Duration,
    /// The longest allowed session timeout (`group.max.session.timeout.ms`).
    pub session_timeout_max: Duration,
    /// How long an offset is kept that nobody renews (`offsets.retention.minutes`).
    pub offsets_retention: Duration,
    /// The timeouts of consumer groups.
    pub consumers: ConsumerGroupOptions,
    /// The largest number of members in one group (`group.max.size`, `group.consumer.max.size`); at
    /// most [`limits::MEMBERS_PER_GROUP_MAX`].
    pub members_max: usize,
}

impl Default for GroupOptions {
    fn default() -> Self {
        Self {
            initial_rebalance_delay: Duration::from_millis(3_000),
            session_timeout_min: Duration::from_secs(6),
            session_timeout_max: Duration::from_secs(30 * 60),
            offsets_retention: Duration::from_secs(7 * 24 * 60 * 60),
            consumers: ConsumerGroupOptions::default(),
            members_max: limits::MEMBERS_PER_GROUP_MAX,
        }
    }
}

/// The groups that speak the consumer protocol (KIP-848). In the classic one, members choose their
/// timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroupOptions {
    /// The time without a heartbeat after which a member is removed
    /// (`group.consumer.session.timeout.ms`).
    pub session_timeout: Duration,
    /// The interval at which members send heartbeats (`group.consumer.heartbeat.interval.ms`).
    pub heartbeat_interval: Duration,
    /// Whether a group with members changes its protocol (`group.consumer.migration.policy`).
    pub migration: GroupMigration,
    /// The shortest session timeout that a group can have of its own.
    pub session_timeout_min: Duration,
    /// The longest session timeout that a group can have of its own.
    pub session_timeout_max: Duration,
    /// The shortest interval of heartbeats that a group can have of its own.
    pub heartbeat_interval_min: Duration,
    /// The longest interval of heartbeats that a group can have of its own.
    pub heartbeat_interval_max: Duration,
}

impl Default for ConsumerGroupOptions {
    fn default() -> Self {
        Self {
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(5),
            migration: GroupMigration::default(),
            session_timeout_min: Duration::from_secs(45),
            session_timeout_max: Duration::from_secs(60),
            heartbeat_interval_min: Duration::from_secs(5),
            heartbeat_interval_max: Duration::from_secs(15),
        }
    }
}
