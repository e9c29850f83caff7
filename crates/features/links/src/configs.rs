//! The configs that a mirror takes from its source.
//!
//! A config with an effect here follows by its effective value, whatever its origin at the source. Any other follows only if
//! the topic itself has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::{
    self, CONFLUENT_VALIDATION_CONFIGS, ConfigEffect, REPLICAS, SCHEMA_VALIDATION, TABLE_MODE,
    TableMode, TopicConfig,
};
use ottla_model::printable;
use ottla_service::MirrorService;

use crate::error::LinkResult;
use crate::inventory::MirroredTopic;
use crate::limits::{SAFE_SWITCHES_FROM, TOPICS_PER_REQUEST};
use crate::settings::CheckedLink;
use crate::source::{SourceCluster, SourceConfigs};

/// They decide which records stay, so a later default of this cluster must not change them.
const PINNED: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// They name brokers of the source.
const OF_BROKERS: [&str; 3] =
    [REPLICAS, "follower.replication.throttled.replicas", "leader.replication.throttled.replicas"];

/// Kafka before 3.6 has this one bound for both directions.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_BOUNDS: [&str; 2] =
    ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"];

/// The result of a comparison with the source.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FollowedConfigs {
    /// The values to set.
    pub changes: BTreeMap<String, String>,
    /// The configs that Ottla lacks or refuses, each with its value.
    pub unsupported: Vec<String>,
}

/// Gives mirrors the configs of their sources. Returns a line for each whose configs the link may not see.
pub async fn copy_configs(
    source: &mut SourceCluster,
    mirrors: &MirrorService,
    topics: &[MirroredTopic],
) -> LinkResult<Vec<String>> {
    let link = Arc::clone(&source.link);
    let terms = ConfigTerms::of(mirrors, &link).await?;
    let mut denied = Vec::new();
    for page in topics.chunks(TOPICS_PER_REQUEST) {
        let names: Vec<Arc<str>> =
            page.iter().map(|topic| Arc::clone(&topic.source.name)).collect();
        let all = source.configs(&names).await?;
        for MirroredTopic { source, local } in page {
            let Some(configs) = all.get(&*source.name) else { continue };
            if configs.is_denied {
                let name = &source.name;
                denied.push(format!(
                    "topic {name}: its configs do not follow: the link needs DESCRIBE_CONFIGS on it"
                ));
            }
            let changes = terms.followed(local.name.as_str(), configs, &local.configs);
            if !changes.is_empty() {
                mirrors.configure(local, changes).await?;
            }
        }
    }
    Ok(denied)
}

/// The value of [`MirrorConfigs::GENERATION`].
pub fn generation_of(configs: &BTreeMap<String, String>) -> Option<u64> {
    configs.get(MirrorConfigs::GENERATION)?.parse().ok()
}

/// The circumstances that decide which configs a link sets.
#[derive(Clone, Copy)]
pub struct ConfigTerms<'a> {
    mirrors: &'a MirrorService,
    link: &'a CheckedLink,
    /// A controller of 0.4.0 would keep a generation through a reversal, and a later one would not.
    has_generations: bool,
}

impl<'a> ConfigTerms<'a> {
    pub async fn of(mirrors: &'a MirrorService, link: &'a CheckedLink) -> LinkResult<Self> {
        Ok(Self { mirrors, link, has_generations: mirrors.has_level(SAFE_SWITCHES_FROM).await? })
    }

    /// The generation of a source's topic, if its mirror gets one. Only another Ottla can take a topic back.
    pub fn generation(self, source: &SourceConfigs) -> Option<u64> {
        (self.has_generations && source.is_of_ottla())
            .then(|| generation_of(&source.values).unwrap_or(0))
    }

    /// The configs that a topic has to set.
    pub fn followed(
        self,
        topic: &str,
        source: &SourceConfigs,
        set: &BTreeMap<String, String>,
    ) -> BTreeMap<String, String> {
        let Self { mirrors, link, .. } = self;
        let inherited = |config: &TopicConfig| mirrors.config_value(topic, set, config);
        let mut changes = follow_configs(source, set, inherited).changes;
        let generation = self.generation(source).map(|theirs| theirs.saturating_add(1));
        if let Some(generation) = generation.filter(|_| generation > generation_of(set)) {
            changes.insert(MirrorConfigs::GENERATION.to_owned(), generation.to_string());
        }
        // Brokers of 0.4.0 know neither generations nor these configs.
        if !self.has_generations {
            remove_confluent_validation(&mut changes);
        }
        if link.settings.schema_registry.is_some() {
            // The context of `SubjectNames`.
            let name = if link.settings.prefix.is_empty() { "" } else { &*link.name };
            let context = format!(".{name}");
            if set.get(MirrorConfigs::SCHEMAS) != Some(&context) {
                changes.insert(MirrorConfigs::SCHEMAS.to_owned(), context);
            }
            return changes;
        }
        remove_users_of_schemas(&mut changes);
        changes
    }
}

/// For a link that copies no schemas: the ids in the records would name other schemas here, or none.
fn remove_users_of_schemas(changes: &mut BTreeMap<String, String>) {
    if TableMode::of(changes) == Some(TableMode::Schema) {
        changes.remove(TABLE_MODE);
    }
    changes.remove(SCHEMA_VALIDATION);
    remove_confluent_validation(changes);
}

fn remove_confluent_validation(changes: &mut BTreeMap<String, String>) {
    changes.retain(|name, _| !CONFLUENT_VALIDATION_CONFIGS.contains(&name.as_str()));
}

/// Compares the configs that a mirror has `set`. `inherited` has the value of one that is not set.
pub fn follow_configs(
    source: &SourceConfigs,
    set: &BTreeMap<String, String>,
    inherited: impl Fn(&TopicConfig) -> String,
) -> FollowedConfigs {
    let mut values: BTreeMap<&str, &str> =
        source.values.iter().map(|(name, value)| (name.as_str(), value.trim())).collect();
    if let Some(difference) = values.remove(TIMESTAMP_DIFFERENCE) {
        TIMESTAMP_BOUNDS.into_iter().for_each(|name| _ = values.entry(name).or_insert(difference));
    }
    if source.is_denied && !set.contains_key("retention.ms") {
        values.extend([("retention.ms", "-1"), ("retention.bytes", "-1")]);
    }
    values.retain(|name, _| !OF_BROKERS.contains(name) && !MirrorConfigs::ALL.contains(name));
    let mut followed = FollowedConfigs::default();
    for (name, value) in values {
        let is_own = source.own.contains(name);
        let known = topic_configs::find(name);
        let matters = is_own
            || known.is_some_and(|config| {
                set.contains_key(name)
                    || (config.effect == ConfigEffect::Honoured && !name.starts_with("ottla."))
            });
        if !matters {
            continue;
        }
        let checked =
            topic_configs::check([(name, Some(value))]).ok().and_then(|mut one| one.pop_first());
        let Some((config, (name, value))) = known.zip(checked) else {
            followed.unsupported.push(printable(&format!("{name:.100}={value:.100}")));
            continue;
        };
        let is_needed = match set.get(&name) {
            Some(present) => *present != value,
            None => is_own || PINNED.contains(&config.name) || inherited(config) != value,
        };
        followed.changes.extend(is_needed.then_some((name, value)));
    }
    followed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    fn follow(source: &SourceConfigs, set: &[(&str, &str)]) -> FollowedConfigs {
        follow_configs(source, &map(set), |config| config.default.to_owned())
    }

    #[test]
    fn defaults_of_the_source_follow_where_they_have_an_effect() {
        let values = map(&[
            ("retention.ms", "604800000"),
            ("max.message.bytes", "5000000"),
            ("segment.ms", "604800000"),
            ("min.insync.replicas", "2"),
            ("confluent.tier.enable", "false"),
            ("confluent.placement", "x"),
            (TIMESTAMP_DIFFERENCE, "7"),
        ]);
        let source =
            SourceConfigs { values, own: ["confluent.placement".into()].into(), is_denied: false };
        let followed = follow(&source, &[("segment.ms", "1")]);
        let expected = [
            ("retention.ms", "604800000"),
            ("max.message.bytes", "5000000"),
            ("segment.ms", "604800000"),
            (TIMESTAMP_BOUNDS[0], "7"),
            (TIMESTAMP_BOUNDS[1], "7"),
        ];
        assert_eq!(followed.changes, map(&expected));
        assert_eq!(followed.unsupported, ["confluent.placement=x"]);
        assert_eq!(follow(&source, &expected).changes, map(&[]));
    }

    #[test]
    fn confluents_validation_follows_only_with_the_schemas() {
        let validation = ("confluent.value.schema.validation", "true");
        let values = map(&[validation, ("confluent.key.schema.validation", "false")]);
        let mut changes = follow(&SourceConfigs { values, ..Default::default() }, &[]).changes;
        assert_eq!(changes, map(&[validation]));
        remove_users_of_schemas(&mut changes);
        assert_eq!(changes, map(&[]));
    }

    #[test]
    fn an_unknown_retention_is_unlimited() {
        let source = SourceConfigs { is_denied: true, ..Default::default() };
        assert_eq!(follow(&source, &[]).changes["retention.ms"], "-1");
        assert_eq!(follow(&source, &[("retention.ms", "5")]).changes, map(&[]));
    }
}
