//! The configs that single groups have of their own (`kafka-configs --entity-type groups`).
//!
//! The control plane keeps them. A broker reads them again every few seconds, and after each change that it
//! made itself. A group uses them with its next request.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use ottla_control_api::{ShareConfigs, ShareNumber};
use ottla_format::command::{EntityConfigs, EntityKind};
use ottla_model::GroupId;

use crate::options::ConsumerGroupOptions;

/// The time without a heartbeat after which a member is removed.
pub const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
/// The interval at which members send heartbeats.
pub const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";

/// See the module.
#[derive(Debug)]
pub struct GroupConfigs {
    /// The options of groups without configs.
    options: ConsumerGroupOptions,
    own: RwLock<BTreeMap<GroupId, ConsumerGroupOptions>>,
    all: RwLock<Arc<EntityConfigs>>,
}

impl GroupConfigs {
    /// No group has configs of its own.
    pub fn new(options: ConsumerGroupOptions) -> Self {
        Self { options, own: RwLock::default(), all: RwLock::default() }
    }

    /// The options of a group.
    pub fn of(&self, group: &GroupId) -> ConsumerGroupOptions {
        let own = self.own.read().unwrap_or_else(PoisonError::into_inner);
        own.get(group).copied().unwrap_or(self.options)
    }

    /// The options of a share group.
    pub fn of_shared(&self, group: &GroupId) -> ConsumerGroupOptions {
        let all = self.all();
        let configs = ShareConfigs::new(&all, group.as_str());
        let time = |config| Duration::from_millis(configs.number(config).unsigned_abs().into());
        ConsumerGroupOptions {
            session_timeout: time(ShareNumber::SESSION_TIMEOUT),
            heartbeat_interval: time(ShareNumber::HEARTBEAT_INTERVAL),
            ..self.options
        }
    }

    /// The configs of all entities.
    pub fn all(&self) -> Arc<EntityConfigs> {
        self.all.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the configs of all groups.
    pub fn replace(&self, configs: &EntityConfigs) {
        let of_group = |(entity, configs): (&_, &BTreeMap<String, String>)| {
            let name: &Option<String> = BTreeMap::get(entity, &EntityKind::Group)?;
            let time = |name: &str| {
                configs.get(name).and_then(|ms| ms.parse().ok()).map(Duration::from_millis)
            };
            let mut options = self.options;
            options.session_timeout = time(SESSION_TIMEOUT).unwrap_or(options.session_timeout);
            options.heartbeat_interval =
                time(HEARTBEAT_INTERVAL).unwrap_or(options.heartbeat_interval);
            Some((GroupId::from(name.as_deref()?), options))
        };
        let own = configs.iter().filter_map(of_group).collect();
        *self.own.write().unwrap_or_else(PoisonError::into_inner) = own;
        *self.all.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(configs.clone());
    }
}
