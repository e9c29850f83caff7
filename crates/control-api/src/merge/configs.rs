//! The configs of all brokers that merges follow.

use ottla_format::command::{EntityConfigs, EntityKind};

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MergeConfigs {
    /// The size of all objects from which merges write large objects with long extents.
    pub large_from_bytes: u64,
    /// The time within which deleted records leave the bucket.
    pub purge_deadline_ms: i64,
}

impl MergeConfigs {
    /// The name of the size.
    pub const LARGE_FROM: &str = "ottla.merge.large.from.bytes";
    /// The name of the deadline.
    pub const PURGE_DEADLINE: &str = "ottla.purge.deadline.ms";
    /// The shortest deadline. Each costs six snapshots of the control plane.
    pub const PURGE_DEADLINE_MS_MIN: i64 = 1_000;
    /// At 16 TiB, short extents take about 250 MB of a controller.
    pub const DEFAULT: Self = Self { large_from_bytes: 16 << 40, purge_deadline_ms: 86_400_000 };

    /// Those among the configs of brokers and clients. An unreadable value counts as not set.
    pub fn new(configs: &EntityConfigs) -> Self {
        let of_all_brokers = configs.get(&[(EntityKind::Broker, None)].into());
        let value = |name: &str, min: i64| {
            of_all_brokers?.get(name)?.trim().parse::<i64>().ok().filter(|value| *value >= min)
        };
        Self {
            large_from_bytes: value(Self::LARGE_FROM, 0)
                .map_or(Self::DEFAULT.large_from_bytes, i64::unsigned_abs),
            purge_deadline_ms: value(Self::PURGE_DEADLINE, Self::PURGE_DEADLINE_MS_MIN)
                .unwrap_or(Self::DEFAULT.purge_deadline_ms),
        }
    }
}
