//! The configs that single groups have of their own (`kafka-configs --entity-type groups`).
//!
//! They are a table that every node follows. Below feature level 15 they are among the configs of brokers, which a
//! broker reads every few seconds, and after each change that it made itself. A group uses them with its next request.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_control_api::security::{GroupConfigEntry, SecuritySnapshot, SecurityWatch};
use ottla_control_api::{ShareConfigs, ShareNumber};
use ottla_format::command::{EntityConfigs, configured_group};
use ottla_model::GroupId;
use parking_lot::RwLock;

use crate::options::{ConsumerGroupOptions, GroupOptions};
use crate::streams::StreamsGroupOptions;

/// The time without a heartbeat after which a member is removed.
pub const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
/// The interval at which members send heartbeats.
pub const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
/// [`SESSION_TIMEOUT`] of a Streams group.
pub const STREAMS_SESSION_TIMEOUT: &str = "streams.session.timeout.ms";
/// [`HEARTBEAT_INTERVAL`] of a Streams group.
pub const STREAMS_HEARTBEAT_INTERVAL: &str = "streams.heartbeat.interval.ms";
/// The time that an empty Streams group waits for more members after the first one.
pub const STREAMS_INITIAL_DELAY: &str = "streams.initial.rebalance.delay.ms";
/// The number of standby tasks for each stateful task.
pub const STREAMS_STANDBY_REPLICAS: &str = "streams.num.standby.replicas";
/// The largest number of warm-up tasks in a group.
pub const STREAMS_WARMUP_REPLICAS: &str = "streams.num.warmup.replicas";
/// The lag in offsets up to which a warm-up task counts as caught up.
pub const STREAMS_RECOVERY_LAG: &str = "streams.acceptable.recovery.lag";
/// The interval at which members report the offsets of their tasks.
pub const STREAMS_TASK_OFFSET_INTERVAL: &str = "streams.task.offset.interval.ms";
/// The client tags that every member should have.
pub const STREAMS_RACK_AWARE_TAGS: &str = "streams.rack.aware.assignment.tags";

/// The configs of everything but topics, at one time.
#[derive(Clone, Debug, Default)]
pub struct StoredConfigs {
    /// Those of brokers and subscriptions; below feature level 15 also those of groups.
    pub entities: Arc<EntityConfigs>,
    /// Those of groups.
    pub tables: Option<Arc<SecuritySnapshot>>,
}

impl StoredConfigs {
    /// The configs of a group, which need not exist.
    pub fn of_group(&self, group: &GroupId) -> ShareConfigs<'_> {
        ShareConfigs::new(&self.entities, group.as_str()).with_entry(self.entry(group))
    }

    /// A group's entry in the table.
    pub fn entry(&self, group: &GroupId) -> Option<&GroupConfigEntry> {
        self.tables.as_ref()?.group_configs(group).map(Arc::as_ref)
    }

    /// The groups with configs.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        let in_table = self.tables.iter().flat_map(|tables| tables.configured_groups().cloned());
        in_table.chain(self.earlier_groups()).collect()
    }

    /// The groups with a dead-letter topic.
    pub fn letter_groups(&self) -> impl Iterator<Item = GroupId> {
        let has_topic = |id: &GroupId| {
            self.entry(id).is_none() && self.of_group(id).text(ShareConfigs::LETTER_TOPIC).is_some()
        };
        let in_table = self.tables.iter().flat_map(|tables| tables.letter_groups().cloned());
        in_table.chain(self.earlier_groups().filter(has_topic))
    }

    fn earlier_groups(&self) -> impl Iterator<Item = GroupId> {
        self.entities.keys().filter_map(configured_group).map(GroupId::from)
    }
}

/// See the module.
#[derive(Debug)]
pub struct GroupConfigs {
    /// The options of groups without configs.
    options: ConsumerGroupOptions,
    entities: RwLock<Arc<EntityConfigs>>,
    tables: OnceLock<SecurityWatch>,
}

impl GroupConfigs {
    /// No group has configs of its own.
    pub fn new(options: ConsumerGroupOptions) -> Self {
        Self { options, entities: RwLock::default(), tables: OnceLock::new() }
    }

    /// Uses the table of these snapshots from now on.
    pub fn follow(&self, tables: SecurityWatch) {
        self.tables.get_or_init(|| tables);
    }

    /// The options of a group.
    pub fn of(&self, group: &GroupId) -> ConsumerGroupOptions {
        let stored = self.stored();
        let configs = stored.of_group(group);
        let time = |name| configs.text(name)?.parse().ok().map(Duration::from_millis);
        ConsumerGroupOptions {
            session_timeout: time(SESSION_TIMEOUT).unwrap_or(self.options.session_timeout),
            heartbeat_interval: time(HEARTBEAT_INTERVAL).unwrap_or(self.options.heartbeat_interval),
            ..self.options
        }
    }

    /// The options of a share group.
    pub fn of_shared(&self, group: &GroupId) -> ConsumerGroupOptions {
        let stored = self.stored();
        let configs = stored.of_group(group);
        let time = |config| Duration::from_millis(configs.number(config).unsigned_abs().into());
        ConsumerGroupOptions {
            session_timeout: time(ShareNumber::SESSION_TIMEOUT),
            heartbeat_interval: time(ShareNumber::HEARTBEAT_INTERVAL),
            ..self.options
        }
    }

    /// The options of a Streams group on a broker with these options.
    pub fn of_streams(&self, group: &GroupId, options: &GroupOptions) -> StreamsGroupOptions {
        // `options.consumers` may have the group's configs for the consumer protocol.
        let of_broker = GroupOptions { consumers: self.options, ..*options };
        StreamsGroupOptions::of_broker(&of_broker).with(self.stored().of_group(group))
    }

    /// The configs as this broker knows them.
    pub fn stored(&self) -> StoredConfigs {
        StoredConfigs {
            entities: self.entities.read().clone(),
            tables: self.tables.get().and_then(|tables| tables.borrow().clone()),
        }
    }

    /// Replaces the configs of all entities.
    pub fn replace(&self, configs: &EntityConfigs) {
        *self.entities.write() = Arc::new(configs.clone());
    }
}
