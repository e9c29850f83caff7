//! The division of a node's memory limit between its bounds.
//!
//! The cache gets a fixed share. All other bounds move together between their smallest and their full size
//! ([`MemoryScale`]), up to the largest scale at which their sum and a reserve fit the limit. A size in the settings
//! never changes: it takes its part first. Above [`GROWTH_FROM_BYTES`], the cache and the bounds on records keep growing.
//!
//! Only the binary makes a plan. Simulations and embedded nodes have the full sizes, and never read the machine.

mod buffers;
mod machine;
#[cfg(test)]
mod tests;

use std::fmt;

use ottla_broker::limits::SMALL_FRAME_BYTES;
use ottla_config::{ByteSize, Config, LoadedConfig, Role};
use ottla_groups::limits::group_budgets_bytes;
use ottla_service::memory_limits::{CONNECTIONS, RESPONSES_BYTES, request_budgets_bytes};
use ottla_storage::budget::MemoryScale;
use ottla_storage::limits::{
    CACHE_BYTES_DEFAULT, PRODUCE_BYTES, fetch_blocks_bytes, merge_bytes, other_blocks_bytes,
};

use crate::http_listeners::HttpListenerOptions;
use crate::limits::{
    ALLOCATOR_SHARE, CACHE_BYTES_MIN, CACHE_SHARE, CONTROLLER_RESERVE_BYTES, GROWTH_BYTES_MAX,
    GROWTH_FROM_BYTES, JOBS_BYTES_MAX, PROCESS_RESERVE_BYTES, SHARED_MACHINE_SHARE,
};

pub use machine::MachineMemory;

const MIB: u64 = 1 << 20;

/// The origin of a limit that other processes share.
const OF_MACHINE: &str = "the machine";

/// The settings whose defaults follow the limit. Their values stand in this order.
const SIZES: [&str; 3] = ["produce.budget_bytes", "cache.bytes", "kafka.answer_bytes"];

/// The bounds of a node within its memory limit.
#[derive(Clone, Debug)]
pub struct MemoryPlan {
    limit: u64,
    /// The origin of the limit, for messages.
    source: &'static str,
    /// The values of those of [`SIZES`] that are set.
    set: [Option<u64>; 3],
    is_broker: bool,
    is_compactor: bool,
    is_controller: bool,
    has_tls: bool,
    http_listeners: usize,
    /// The scale of all bounds that are not set.
    pub scale: MemoryScale,
}

impl MemoryPlan {
    /// The plan for `node.memory_limit`, or else for the machine's. `None` without either.
    pub(crate) fn new(settings: &LoadedConfig, machine: Option<MachineMemory>) -> Option<Self> {
        let config = &settings.config;
        let (limit, source) = match (config.node.memory_limit, machine) {
            (Some(limit), _) => (limit.0, "node.memory_limit"),
            (None, Some(MachineMemory { bytes, is_cgroup: true })) => (bytes, "the cgroup"),
            (None, machine) => (machine?.bytes, OF_MACHINE),
        };
        let values = [config.produce.budget_bytes, config.cache.bytes, config.kafka.answer_bytes];
        let mut plan = Self {
            limit,
            source,
            set: std::array::from_fn(|at| settings.is_set(SIZES[at]).then_some(values[at].0)),
            is_broker: config.node.roles.has(Role::Broker),
            is_compactor: config.node.roles.has(Role::Compactor),
            has_tls: config.tls.certificate_file.is_some(),
            http_listeners: HttpListenerOptions::of(config).len(),
            is_controller: config.node.roles.has(Role::Controller),
            scale: MemoryScale::SMALLEST,
        };
        let grown = MemoryScale::grown_by(plan.growth_bytes() * 100 / GROWTH_BYTES_MAX);
        let fitting = MemoryScale::descending()
            .find(|scale| *scale <= grown && plan.all_bytes(*scale) <= limit);
        plan.scale = fitting.unwrap_or(MemoryScale::SMALLEST);
        Some(plan)
    }

    /// Writes the chosen values into the settings that are not set.
    pub(crate) fn apply(&self, settings: &mut LoadedConfig) {
        if !self.is_broker {
            return;
        }
        let [produce, cache, answers] = self.sizes(self.scale).map(ByteSize);
        let has_connections = settings.is_set("kafka.connections_max");
        settings.change_defaults(|config| {
            config.produce.budget_bytes = produce;
            config.cache.bytes = cache;
            config.kafka.answer_bytes = answers;
            if !has_connections {
                config.kafka.connections_max = CONNECTIONS.at(self.scale) as u32;
            }
        });
    }

    /// The limit of a controller's state: what a load of records leaves, between a quarter and half of the memory. A
    /// follower holds two states while it installs a snapshot.
    pub(crate) fn state_bytes_max(&self) -> u64 {
        self.limit.saturating_sub(self.load_bytes(self.scale)).clamp(self.limit / 4, self.limit / 2)
    }

    /// The budget of all stored jobs: half of what a load of records leaves, between an eighth and a quarter of the memory.
    ///
    /// It is no part of [`Self::all_bytes`], so a node without jobs keeps its full bounds. Jobs use the room of the bounds
    /// that only floods of requests fill.
    pub(crate) fn jobs_bytes(&self) -> u64 {
        let left = self.limit.saturating_sub(self.load_bytes(self.scale));
        let bytes = (left / 2).clamp(self.limit / 8, self.limit / 4);
        (bytes / MIB * MIB).clamp(MIB, JOBS_BYTES_MAX)
    }

    /// The part of the limit that lets bounds grow beyond their full size.
    fn growth_bytes(&self) -> u64 {
        let share = if self.source == OF_MACHINE { SHARED_MACHINE_SHARE } else { 1 };
        (self.limit.saturating_sub(GROWTH_FROM_BYTES) / share).min(GROWTH_BYTES_MAX)
    }

    /// The defaults of [`SIZES`], in whole MiB.
    fn defaults(&self, scale: MemoryScale) -> [u64; 3] {
        let cache = (self.limit / CACHE_SHARE).clamp(CACHE_BYTES_MIN, CACHE_BYTES_DEFAULT as u64)
            + self.growth_bytes() / CACHE_SHARE;
        let sizes = [PRODUCE_BYTES.at(scale) as u64, cache, RESPONSES_BYTES.at(scale) as u64];
        sizes.map(|bytes| bytes / MIB * MIB)
    }

    fn sizes(&self, scale: MemoryScale) -> [u64; 3] {
        let defaults = self.defaults(scale);
        std::array::from_fn(|at| self.set[at].unwrap_or(defaults[at]))
    }

    /// The reserve, and the bounds that a load of records fills.
    fn load_bytes(&self, scale: MemoryScale) -> u64 {
        let of_broker = self.sizes(scale).iter().sum::<u64>() + fetch_blocks_bytes(scale) as u64;
        let of_roles = [
            (self.is_broker, of_broker),
            (self.is_compactor, merge_bytes(scale) as u64),
            (self.is_controller, CONTROLLER_RESERVE_BYTES),
        ];
        let of_roles: u64 = of_roles.iter().filter(|(has, _)| *has).map(|(_, bytes)| bytes).sum();
        PROCESS_RESERVE_BYTES + self.limit / ALLOCATOR_SHARE + of_roles
    }

    /// The reserve and all bounds. A `kafka.connections_max` that is set counts as its default: operators set it far
    /// above their need, and the other bounds must not shrink for that.
    fn all_bytes(&self, scale: MemoryScale) -> u64 {
        let of_tls = if self.has_tls { ottla_tls::CONNECTION_BYTES } else { 0 };
        let others = request_budgets_bytes(scale)
            + group_budgets_bytes(scale)
            + other_blocks_bytes(scale)
            + CONNECTIONS.at(scale) * (SMALL_FRAME_BYTES + of_tls)
            + ottla_http_server::limits::memory_bytes(scale, self.http_listeners, of_tls);
        self.load_bytes(scale) + if self.is_broker { others as u64 } else { 0 }
    }

    /// The settings above their defaults, as text.
    fn raised(&self) -> Vec<String> {
        let sizes = SIZES.into_iter().zip(self.set).zip(self.defaults(self.scale));
        let raised = sizes.filter_map(|((name, set), default)| {
            set.filter(|set| *set > default).map(|set| format!("{name} = {}", ByteSize(set)))
        });
        raised.filter(|_| self.is_broker).collect()
    }

    /// The limit with its origin.
    fn limit_text(&self) -> String {
        format!("{} ({})", ByteSize(self.limit / MIB * MIB), self.source)
    }

    /// The report on settings with which a load of records exceeds the limit.
    pub(crate) fn problem(&self) -> Option<String> {
        let (needed, raised) = (self.load_bytes(self.scale), self.raised());
        (needed > self.limit && !raised.is_empty()).then(|| {
            format!(
                "{} cannot fit the memory limit of {}: under load this node needs {}; lower or \
                 unset these sizes, or raise the limit",
                raised.join(", "),
                self.limit_text(),
                rounded_up(needed)
            )
        })
    }

    /// The report on a limit that holds only while some bounds are not reached.
    pub(crate) fn warning(&self) -> Option<String> {
        let (all, raised) = (self.all_bytes(self.scale), self.raised().join(", "));
        let remedy = if raised.is_empty() { raised } else { format!(", or lower {raised}") };
        (all > self.limit && self.problem().is_none()).then(|| {
            format!(
                "the memory limit of {} is below the {} that this node can use at its peak: raise \
                 the limit{remedy}",
                self.limit_text(),
                rounded_up(all)
            )
        })
    }
}

/// The budget of stored jobs in a node without a plan, such as an embedded one.
pub(crate) fn unplanned_jobs_bytes(config: &Config) -> usize {
    let limit = config.node.memory_limit.map_or(GROWTH_FROM_BYTES, |limit| limit.0);
    (limit / 4).clamp(MIB, JOBS_BYTES_MAX) as usize
}

fn rounded_up(bytes: u64) -> ByteSize {
    ByteSize(bytes.next_multiple_of(MIB))
}

impl fmt::Display for MemoryPlan {
    /// The limit and the choices.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = rounded_up(self.all_bytes(self.scale));
        write!(f, "the memory limit is {}; bounds and reserve add up to {all}", self.limit_text())?;
        if self.is_broker {
            for (name, bytes) in SIZES.into_iter().zip(self.sizes(self.scale)) {
                write!(f, ", {name} = {}", ByteSize(bytes))?;
            }
        }
        Ok(())
    }
}
