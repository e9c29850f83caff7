//! The write class of a topic: which routes its batches may take to become durable.

/// The names that tools give to their control topics begin so. Each write to one is awaited by a running process.
const CONTROL_PREFIXES: [&str; 5] = ["__", "_confluent-ksql-", "_schemas", "connect-", "mm2-"];

/// The names of the changelogs of Kafka Streams end so.
const CHANGELOG_SUFFIX: &str = "-changelog";

/// The value of `ottla.write.class`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteClass {
    /// Inline while the budget lasts, if the flush is small or its producer waits.
    Standard,
    /// Inline, with the first claim on the budget.
    LowLatency,
    /// Objects only.
    Bulk,
}

impl WriteClass {
    /// The values of the config.
    pub(super) const NAMES: &[&str] =
        &[Self::Standard.name(), Self::LowLatency.name(), Self::Bulk.name()];

    /// Its value in the config.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Standard => "standard",
            Self::LowLatency => "low-latency",
            Self::Bulk => "bulk",
        }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        [Self::Standard, Self::LowLatency, Self::Bulk].into_iter().find(|one| one.name() == name)
    }

    /// The class of a topic without the config.
    pub fn default_of(topic: &str) -> Self {
        let is_control = CONTROL_PREFIXES.iter().any(|prefix| topic.starts_with(prefix));
        if is_control || topic.ends_with(CHANGELOG_SUFFIX) {
            Self::LowLatency
        } else {
            Self::Standard
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_topics_have_low_latency_by_default() {
        for name in ["_schemas", "connect-offsets", "app-store-changelog", "mm2-status.a", "__x"] {
            assert_eq!(WriteClass::default_of(name), WriteClass::LowLatency, "{name}");
        }
        for name in ["orders", "_orders", "connections", "changelog"] {
            assert_eq!(WriteClass::default_of(name), WriteClass::Standard, "{name}");
        }
    }
}
