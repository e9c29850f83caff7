//! The topic configs that `ottla export --migration` gives to the topics of another cluster.

use std::collections::BTreeMap;

use ottla_client::topics::TopicConfigValue;
use ottla_control_api::topic_configs::{self, ConfigEffect};

/// The configs with which a topic takes whatever its original holds, and keeps the timestamps. A mirror sends old
/// timestamps, and batches of its own.
const WHILE_COPYING: [(&str, &str); 4] = [
    ("max.message.bytes", "100000000"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.type", "CreateTime"),
];

/// A phase of a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPhase {
    /// While a mirror writes the topics.
    Copy,
    /// When applications write them.
    Final,
}

impl MigrationPhase {
    /// The value of each config that has an effect in Ottla, whether the topic or its brokers set it.
    pub fn configs(
        self,
        described: BTreeMap<String, TopicConfigValue>,
    ) -> BTreeMap<String, String> {
        let has_effect = |name: &str, config: &TopicConfigValue| {
            let known = topic_configs::find(name);
            // The defaults of Ottla's own configs follow the settings of the target.
            known.is_some_and(|known| known.effect == ConfigEffect::Honoured)
                && (config.is_own() || !name.starts_with("ottla."))
        };
        let effective = described.into_iter().filter(|(name, config)| has_effect(name, config));
        let mut configs: BTreeMap<_, _> =
            effective.filter_map(|(name, config)| Some((name, config.value?))).collect();
        if self == Self::Copy {
            configs.extend(WHILE_COPYING.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        configs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inherited_values_count_and_unknown_configs_do_not() {
        let described = [
            ("retention.ms", "7776000000", "broker"),
            ("message.timestamp.type", "LogAppendTime", "default"),
            ("min.insync.replicas", "2", "topic"),
            ("confluent.tier.enable", "true", "topic"),
        ];
        let described: BTreeMap<_, _> = described
            .map(|(name, value, source)| {
                (name.to_owned(), TopicConfigValue { value: Some(value.to_owned()), source })
            })
            .into();
        let last = MigrationPhase::Final.configs(described.clone());
        assert!(last.values().eq(["LogAppendTime", "7776000000"]), "{last:?}");
        let copying = MigrationPhase::Copy.configs(described);
        assert_eq!(copying["message.timestamp.type"], "CreateTime");
        assert_eq!(copying["retention.ms"], "7776000000");
    }
}
