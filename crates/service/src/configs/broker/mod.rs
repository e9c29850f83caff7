//! The configs of brokers. Most are settings of the node under Kafka's names, and no request changes
//! them. Requests change the defaults of topic configs, for all brokers together. Other configs that operators of
//! Kafka change while a broker runs mean nothing here, such as numbers of threads and limits of replication:
//! tools can set them, for one broker or for all, and find them again.
//!
//! In Kafka, one broker can have a default of its own, for the partitions that it leads. Here every broker serves
//! every partition: such a value would hold for some records of a topic and not for others. So it is refused, with
//! the command to type instead.

mod accepted;
mod capacity;
mod config;
mod page;
mod security;
mod streams;
mod table;

pub use page::reference_page;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{DECOMPRESSED_MAX, POLICIES_FROM, TopicDefaults};
use ottla_control_api::{ClusterTopic, InlineConfigs, MergeConfigs, ShareConfigs, ShareNumber};
use ottla_format::command::{ConfigEntity, EntityConfigs, EntityKind};
use ottla_format::feature_level::INLINE_FROM;
use ottla_model::{BrokerId, FeatureLevel};

use self::config::{BrokerConfig, ConfigOrigin};
pub(crate) use self::security::NodeProtections;
pub(crate) use self::table::BROKER_CONFIGS;
use super::entity::set_configs;
use super::share::check_session;
use super::topic::has_level;
use super::values::{
    ConfigChanges, DescribedConfig, INT, LIST, LONG, SOURCE_ALL_BROKERS, SOURCE_BROKER,
    SOURCE_DEFAULT,
};
use crate::context::Context;
use crate::options::BrokerOptions;
use crate::routing::placement::balanced::virtual_id;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// The first feature level whose controllers heed the defaults of topic configs.
const TOPIC_DEFAULTS_FROM: FeatureLevel = FeatureLevel(6);

/// Kafka's number for a value that is set for one broker.
const SOURCE_ONE_BROKER: i8 = 2;

/// One broker, or all of them without a name.
pub fn entity(name: &str) -> ConfigEntity {
    [(EntityKind::Broker, (!name.is_empty()).then(|| name.to_owned()))].into()
}

/// The configs of a broker; with an empty name those that are set for all brokers. `set` has the configs
/// that were set.
pub fn describe(
    context: &Context,
    protections: NodeProtections<'_>,
    set: &EntityConfigs,
    name: &str,
) -> Result<Vec<DescribedConfig>, ServiceError> {
    let own = context.options.node_id;
    let mut virtual_ids = context.options.shared_addresses().map(virtual_id);
    let is_own = |id| id == own || virtual_ids.any(|one| one == id);
    if !name.is_empty() && !name.parse().map(BrokerId).is_ok_and(is_own) {
        let message = format!(
            "broker {own} can only describe or alter its own configs, not those of {name:?}"
        );
        return Err(ServiceError::new(Kind::InvalidRequest, message));
    }
    let level = context.cluster.feature_level();
    let defaults = BrokerOptions::default();
    let of_one = set.get(&entity(name)).filter(|_| !name.is_empty());
    let of_all = set.get(&entity(""));
    let described = |shown: Cow<'static, str>, config: &BrokerConfig| {
        let is_live = config.is_live();
        let value = match config.origin {
            ConfigOrigin::Protection(_, value) => value(protections),
            _ => config.initial_value(&context.options, level),
        };
        let is_changed = value != config.initial_value(&defaults, level);
        let default = (value, if is_changed { SOURCE_BROKER } else { SOURCE_DEFAULT });
        let mut set = [(of_one, SOURCE_ONE_BROKER), (of_all, SOURCE_ALL_BROKERS)].into_iter();
        let set = set.find_map(|(set, source)| Some((set?.get(&*shown)?.clone(), source)));
        let (value, source) = set.filter(|_| is_live).unwrap_or_else(|| default.clone());
        DescribedConfig {
            name: shown,
            value,
            source,
            inherited: is_live.then_some(default),
            // All brokers together show no default among the synonyms.
            name_of_brokers: (!name.is_empty()).then_some(config.name),
            value_type: config.value_type,
            documentation: config.doc,
        }
    };
    let set_names: BTreeSet<&String> =
        of_one.into_iter().chain(of_all).flat_map(BTreeMap::keys).collect();
    let of_listeners = set_names.into_iter().filter_map(|shown| {
        let config = find(accepted::of_listener(shown)?)?;
        Some(described(shown.clone().into(), config))
    });
    let all = BROKER_CONFIGS.iter().map(|config| described(config.name.into(), config));
    // All brokers together have only what was set for them.
    let is_shown =
        |config: &DescribedConfig| !name.is_empty() || config.source == SOURCE_ALL_BROKERS;
    Ok(all.chain(of_listeners).filter(is_shown).collect())
}

/// The value for all brokers that the own one of a broker hides, with its source.
pub fn hidden_value(set: &EntityConfigs, config: &DescribedConfig) -> Option<(String, i8)> {
    let value = set.get(&entity(""))?.get(&*config.name)?;
    (config.source == SOURCE_ONE_BROKER).then(|| (value.clone(), SOURCE_ALL_BROKERS))
}

fn find(name: &str) -> Option<&'static BrokerConfig> {
    BROKER_CONFIGS.iter().find(|config| config.name == name)
}

/// The words of a list that was never set; `None` for a config that is no list.
pub fn list_default(name: &str) -> Option<&'static str> {
    let config = find(accepted::of_listener(name).unwrap_or(name))?;
    let default = match config.origin {
        ConfigOrigin::Accepted(default) | ConfigOrigin::Live(default) => default,
        ConfigOrigin::TopicDefault(config) => config.default,
        // Its change is refused later, with the remedy.
        _ => "",
    };
    (config.value_type == LIST).then_some(default)
}

/// Checks a change of one broker, or of all with an empty name. Returns it in its stored form.
pub async fn checked(
    context: &Context,
    name: &str,
    mut changes: ConfigChanges,
) -> Result<ConfigChanges, ServiceError> {
    if !name.is_empty() && name.parse::<i32>().is_err() {
        let message = format!("Node id must be an integer, but it is: {name}");
        return Err(ServiceError::new(Kind::InvalidRequest, message));
    }
    for (config, value) in &mut changes {
        if let Some(value) = value {
            check(config, value, name)?;
            // As in Kafka. The state machine compares some values byte by byte.
            *value = value.trim().to_owned();
        }
    }
    if changes.keys().any(|config| TopicDefaults::config(config).is_some()) {
        check_level(context).await?;
    }
    let switches = [
        (InlineConfigs::ENABLE, INLINE_FROM),
        (ClusterTopic::EVENTS_ENABLE, ClusterTopic::LEVEL),
        (DECOMPRESSED_MAX, POLICIES_FROM),
    ];
    for (switch, level) in switches {
        let value = changes.get(switch).and_then(Option::as_deref);
        let turns_on = value.is_some_and(|value| value != "false");
        if turns_on && !has_level(context, level).await? {
            let message = format!(
                "{switch} needs feature level {}: run `ottla cluster upgrade finalize`",
                level.0
            );
            return Err(ServiceError::new(Kind::InvalidConfig, message));
        }
    }
    // Tools remove configs that were never set: that changes nothing.
    let mut set = set_configs(context).await?.remove(&entity(name)).unwrap_or_default();
    changes.retain(|config, value| value.is_some() || set.contains_key(config));
    set.extend(
        changes.iter().map(|(config, value)| (config.clone(), value.clone().unwrap_or_default())),
    );
    check_session(ShareConfigs { own: None, of_brokers: Some(&set) })
        .map_err(|message| ServiceError::new(Kind::InvalidConfig, message))?;
    Ok(changes)
}

/// Refuses defaults of topic configs while a controller of an older version may lead: it would not heed them, and
/// delete records too early.
async fn check_level(context: &Context) -> Result<(), ServiceError> {
    if context.cluster.feature_level() < TOPIC_DEFAULTS_FROM {
        let _ = context.read_cluster_settings().await;
    }
    let level = context.cluster.feature_level();
    if level >= TOPIC_DEFAULTS_FROM {
        return Ok(());
    }
    let message = format!(
        "cluster-wide defaults for topic configs need feature level {}, but the cluster has {}",
        TOPIC_DEFAULTS_FROM.0, level.0
    );
    Err(ServiceError::new(Kind::Unsupported, message))
}

/// Checks a config of one broker, or of all with an empty name.
fn check(name: &str, value: &str, broker: &str) -> Result<(), ServiceError> {
    let refuse = |message: String| Err(ServiceError::new(Kind::InvalidConfig, message));
    let check_range = |min: i64, max: i64| match value.trim().parse() {
        Ok(number) if (min..=max).contains(&number) => Ok(()),
        _ => refuse(format!("{name} must be a number from {min} to {max}, not {value}")),
    };
    let base = accepted::of_listener(name).unwrap_or(name);
    let known = find(base).filter(|_| base == name || accepted::is_for_listeners(base));
    if !broker.is_empty() && known.is_some_and(BrokerConfig::is_cluster_wide) {
        return refuse(format!(
            "{name} has one value for all brokers, and cannot be set for broker {broker} alone. To \
             set it: kafka-configs --entity-type brokers --entity-default --alter --add-config \
             {name}=..."
        ));
    }
    let invalid = |message: String| Err(ServiceError::new(Kind::InvalidRequest, message));
    match known.map(|config| (config.origin, config.value_type)) {
        Some((ConfigOrigin::Accepted(_), _))
            if broker.is_empty() && accepted::needs_broker_id(base) =>
        {
            invalid(format!("{name} cannot be set for all brokers: name the id of one"))
        }
        Some((ConfigOrigin::Accepted(_), INT)) if accepted::is_thread_count(base) => {
            check_range(1, i32::MAX.into())
        }
        Some((ConfigOrigin::Accepted(_), value_type)) if accepted::has_type(value, value_type) => {
            Ok(())
        }
        Some((ConfigOrigin::Accepted(_), _)) => {
            refuse(format!("Invalid value {value} for configuration {name}"))
        }
        Some((ConfigOrigin::Live(_), LONG)) => match name {
            MergeConfigs::LARGE_FROM => check_range(0, i64::MAX),
            _ if capacity::is_capacity(name) => check_range(0, i64::MAX),
            MergeConfigs::PURGE_DEADLINE => {
                check_range(MergeConfigs::PURGE_DEADLINE_MS_MIN, i64::MAX)
            }
            _ => check_range(0, InlineConfigs::RATE_MAX.cast_signed()),
        },
        Some((ConfigOrigin::Live(_), INT)) => {
            let of_share_groups =
                ShareNumber::ALL.iter().find(|config| config.of_brokers.contains(&name));
            let (min, max) = of_share_groups.map_or((1, i32::MAX), |config| config.bounds);
            check_range(min.into(), max.into())
        }
        Some((ConfigOrigin::Live(_), _)) => match value {
            "true" | "false" => Ok(()),
            _ => refuse(format!("{name} must be true or false, not {value}")),
        },
        Some((ConfigOrigin::TopicDefault(config), _)) => config.check(value).or_else(refuse),
        // The value may be a secret, so no message has it.
        _ => invalid(format!("{name} cannot be changed dynamically: {}", remedy(base))),
    }
}

/// The way to change a config that no request changes.
fn remedy(name: &str) -> String {
    match find(name).map(|config| config.origin) {
        Some(ConfigOrigin::Setting(setting, _) | ConfigOrigin::Protection(setting, _)) => {
            format!("change the node setting `{setting}` and restart")
        }
        _ if name.starts_with("ssl.") => "the node settings `tls.*` configure TLS".to_owned(),
        _ if name.contains("sasl.") || name.starts_with("principal.") => {
            "the node settings `security.*` and `oauth.*` configure logins".to_owned()
        }
        _ => "see the node settings in `ottla config reference`".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_of_the_cluster_is_refused_for_one_broker_with_the_right_command() {
        let refused = check("log.retention.ms", "5", "1").unwrap_err();
        assert_eq!(refused.kind, Kind::InvalidConfig);
        let command = "--entity-default --alter --add-config log.retention.ms=";
        assert!(refused.message().contains(command), "{}", refused.message());
        assert_eq!(check("log.retention.ms", "5", ""), Ok(()));
        assert_eq!(check("log.flush.interval.ms", "5", "1"), Ok(()), "it has no effect");
    }

    #[test]
    fn a_config_without_an_effect_is_accepted_with_its_type_where_kafka_accepts_it() {
        for (name, value, broker, refusal) in [
            ("sasl.kerberos.min.time.before.relogin", "58000", "1", None),
            ("sasl.kerberos.min.time.before.relogin", "58000", "", Some(Kind::InvalidRequest)),
            ("sasl.login.refresh.buffer.seconds", "40000", "1", Some(Kind::InvalidConfig)),
            ("group.share.assignor.offload.enable", "yes", "", Some(Kind::InvalidConfig)),
            ("metric.reporters", "", "", None),
            ("background.threads", "-1", "1", Some(Kind::InvalidConfig)),
            ("num.replica.fetchers", "0", "", Some(Kind::InvalidConfig)),
            ("listener.name.outer.sasl.kerberos.service.name", "kafka", "1", None),
            ("listener.name.outer.num.network.threads", "4", "", None),
            ("listener.name.outer.log.retention.ms", "4", "", Some(Kind::InvalidRequest)),
        ] {
            assert_eq!(check(name, value, broker).err().map(|error| error.kind), refusal, "{name}");
        }
    }

    #[test]
    fn a_protection_or_a_secret_is_refused_with_its_settings_and_without_its_value() {
        for (name, setting) in [
            ("ssl.cipher.suites", "`tls.*`"),
            ("listener.name.outer.ssl.keystore.password", "`tls.*`"),
            ("listener.name.outer.ssl.client.auth", "`tls.client_auth`"),
            ("listener.name.outer.sasl.enabled.mechanisms", "`security.sasl_mechanisms`"),
            ("listener.name.outer.plain.sasl.jaas.config", "`security.*`"),
            ("listener.name.outer.max.connections", "`kafka.connections_max`"),
            ("principal.builder.class", "`security.*`"),
            ("my.plugin.password", "`ottla config reference`"),
        ] {
            let refused = check(name, "hunter2", "1").unwrap_err();
            assert_eq!(refused.kind, Kind::InvalidRequest, "{name}");
            let message = refused.message();
            assert!(message.contains(setting) && !message.contains("hunter2"), "{message}");
        }
        let mut changeable = BROKER_CONFIGS.iter().filter(|config| config.is_live());
        assert!(changeable.all(|config| config.value_type != crate::configs::values::PASSWORD));
    }

    #[test]
    fn an_inline_rate_is_a_number_within_its_bounds() {
        for (rate, is_valid) in [
            ("0", true),
            (" 1073741824", true),
            ("1073741825", false),
            ("-1", false),
            ("true", false),
        ] {
            assert_eq!(check(InlineConfigs::BROKER_RATE, rate, "").is_ok(), is_valid, "{rate}");
        }
    }

    #[test]
    fn the_refusal_of_a_nodes_setting_names_it() {
        let refused = check("max.connections", "5", "").unwrap_err();
        assert_eq!(refused.kind, Kind::InvalidRequest);
        assert!(refused.message().contains("`kafka.connections_max`"), "{}", refused.message());
    }
}
