//! The configs of groups. Those of share groups are in `share`, and those of Streams groups in `streams`.
//!
//! Kafka checks a value with the bounds of its brokers. Here the broker that gets the request has the bounds
//! (`consumer_groups.session_timeout_min` and the like).
//!
//! Sources: `GroupConfig.validate`, `ControllerConfigurationValidator`.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_control_api::ShareConfigs;
use ottla_format::feature_level::{SHARE_GROUPS_FROM, STREAMS_GROUPS_FROM};
use ottla_groups::ConsumerGroupOptions;
use ottla_groups::configs::{HEARTBEAT_INTERVAL, SESSION_TIMEOUT};

use super::topic::has_level;
use super::values::{
    ConfigChanges, DescribedConfig, INT, SOURCE_BROKER, SOURCE_DEFAULT, SOURCE_GROUP,
};
use super::{share, streams};
use crate::context::Context;
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// A config, with the broker's value for groups without it, and the bounds.
struct GroupConfig {
    name: &'static str,
    name_of_brokers: &'static str,
    of_broker: Duration,
    of_kafka: Duration,
    min: Duration,
    max: Duration,
    documentation: &'static str,
}

fn group_configs(options: &ConsumerGroupOptions) -> [GroupConfig; 3] {
    let kafka = ConsumerGroupOptions::default();
    [
        GroupConfig {
            // The assignment follows each change at once.
            name: "consumer.assignment.interval.ms",
            name_of_brokers: "group.consumer.assignment.interval.ms",
            of_broker: Duration::from_secs(1),
            of_kafka: Duration::from_secs(1),
            min: Duration::ZERO,
            max: Duration::from_secs(15),
            documentation: "Stored for tools; it has no effect here.",
        },
        GroupConfig {
            name: HEARTBEAT_INTERVAL,
            name_of_brokers: "group.consumer.heartbeat.interval.ms",
            of_broker: options.heartbeat_interval,
            of_kafka: kafka.heartbeat_interval,
            min: options.heartbeat_interval_min,
            max: options.heartbeat_interval_max,
            documentation: "The interval at which members of a consumer group send heartbeats.",
        },
        GroupConfig {
            name: SESSION_TIMEOUT,
            name_of_brokers: "group.consumer.session.timeout.ms",
            of_broker: options.session_timeout,
            of_kafka: kafka.session_timeout,
            min: options.session_timeout_min,
            max: options.session_timeout_max,
            documentation: "The time without a heartbeat after which a member is removed.",
        },
    ]
}

/// All configs of a group, with those that were set.
pub fn describe(context: &Context, set: ShareConfigs<'_>) -> Vec<DescribedConfig> {
    let configs = group_configs(&context.options.groups.consumers).into_iter().map(|config| {
        let source =
            if config.of_broker == config.of_kafka { SOURCE_DEFAULT } else { SOURCE_BROKER };
        let inherited = (config.of_broker.as_millis().to_string(), source);
        let own = set.own.and_then(|own| own.get(config.name));
        let (value, source) =
            own.map_or_else(|| inherited.clone(), |value| (value.clone(), SOURCE_GROUP));
        DescribedConfig {
            name: config.name.into(),
            value,
            source,
            inherited: Some(inherited),
            name_of_brokers: Some(config.name_of_brokers),
            value_type: INT,
            documentation: config.documentation,
        }
    });
    let mut all: Vec<_> = configs.chain(share::describe(set)).collect();
    all.extend(streams::describe(&context.options.groups, set.own));
    all.sort_by(|first, second| first.name.cmp(&second.name));
    all
}

/// The changes of a group's configs as they are stored, if they are valid.
pub async fn checked(
    context: &Context,
    set: ShareConfigs<'_>,
    mut changes: ConfigChanges,
) -> Result<ConfigChanges, ServiceError> {
    let present = set.own.cloned().unwrap_or_default();
    // Their readers parse values without spaces.
    changes.values_mut().flatten().for_each(|value| *value = value.trim().to_owned());
    // Tools remove configs that were never set: that changes nothing.
    changes.retain(|config, value| value.is_some() || present.contains_key(config));
    let mut after = present;
    for (config, value) in &changes {
        match value {
            Some(value) => _ = after.insert(config.clone(), value.clone()),
            None => _ = after.remove(config),
        }
    }
    let invalid = |message: String| ServiceError::new(Kind::InvalidConfig, message);
    for (config, value) in after.iter().filter(|(config, _)| changes.contains_key(*config)) {
        let level = match config {
            _ if share::is_known(config) => SHARE_GROUPS_FROM,
            _ if streams::is_known(config) => STREAMS_GROUPS_FROM,
            _ => continue,
        };
        if !has_level(context, level).await? {
            return Err(invalid(format!(
                "{config} needs a higher feature level: run `ottla cluster upgrade finalize`"
            )));
        }
        if share::is_known(config) {
            let configs = ShareConfigs { own: Some(&after), ..set };
            share::check(configs, config, value).map_err(invalid)?;
        }
    }
    if changes.keys().any(|config| streams::is_known(config)) {
        streams::check(&context.options.groups, &after).map_err(invalid)?;
    }
    after.retain(|config, _| !share::is_known(config) && !streams::is_known(config));
    check(&context.options.groups.consumers, &after).map_err(invalid)?;
    Ok(changes)
}

/// Checks all configs of a group together.
fn check(options: &ConsumerGroupOptions, set: &BTreeMap<String, String>) -> Result<(), String> {
    let known = group_configs(options);
    let mut times: BTreeMap<&str, Duration> =
        known.iter().map(|config| (config.name, config.of_broker)).collect();
    for (name, value) in set {
        let config = known.iter().find(|config| config.name == name);
        let config = config.ok_or_else(|| format!("Unknown group config name: {name}"))?;
        let ms: u32 = value.trim().parse().map_err(|_| {
            format!("Invalid value {value} for configuration {name}: Not a number of type INT")
        })?;
        let time = Duration::from_millis(ms.into());
        if !(config.min..=config.max).contains(&time) {
            let (min, max) = (config.min.as_millis(), config.max.as_millis());
            return Err(format!("{name} must be in the range {min} to {max} inclusive."));
        }
        times.insert(config.name, time);
    }
    if !set.is_empty() && times[SESSION_TIMEOUT] <= times[HEARTBEAT_INTERVAL] {
        return Err(format!("{SESSION_TIMEOUT} must be greater than {HEARTBEAT_INTERVAL}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_bounds_of_the_broker() {
        let options = ConsumerGroupOptions {
            heartbeat_interval_max: Duration::from_secs(55),
            ..ConsumerGroupOptions::default()
        };
        let check = |set: &[(&str, &str)]| {
            let set = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            check(&options, &set.collect())
        };
        assert_eq!(check(&[]), Ok(()));
        assert_eq!(check(&[(SESSION_TIMEOUT, " 60000 "), (HEARTBEAT_INTERVAL, "5000")]), Ok(()));
        assert_eq!(check(&[("consumer.assignment.interval.ms", "0")]), Ok(()));
        for (name, value) in [
            (SESSION_TIMEOUT, "44999"),
            (SESSION_TIMEOUT, "60001"),
            (SESSION_TIMEOUT, "-1"),
            (SESSION_TIMEOUT, "45s"),
            (HEARTBEAT_INTERVAL, "4999"),
            // As long as the session.
            (HEARTBEAT_INTERVAL, "45000"),
            ("consumer.unknown.ms", "45000"),
        ] {
            assert!(check(&[(name, value)]).is_err(), "{name}={value}");
        }
    }
}
