//! The configs of subscriptions to metrics of clients, as `kafka-client-metrics` sets them (KIP-714). A subscription
//! exists while one of its configs is set.

use std::collections::BTreeMap;

use ottla_format::command::EntityConfigs;

use super::entity::set_configs;
use super::values::{ConfigChanges, DescribedConfig, INT, LIST, SOURCE_DEFAULT};
use crate::context::Context;
use crate::limits;
use crate::pushed_metrics::{
    INTERVAL_DEFAULT, MATCH, METRICS, METRICS_INTERVAL, MetricsSubscription, SubscriptionError,
    entity, subscription_name,
};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// Kafka's number for a value of a subscription.
const SOURCE_SUBSCRIPTION: i8 = 7;

/// The configs of a subscription. One that does not exist has the defaults.
pub fn describe(set: &EntityConfigs, name: &str) -> Result<Vec<DescribedConfig>, ServiceError> {
    check_name(name)?;
    let nothing = BTreeMap::new();
    let set = set.get(&entity(name)).unwrap_or(&nothing);
    let interval = INTERVAL_DEFAULT.as_millis().to_string();
    let configs = [
        (METRICS_INTERVAL, INT, interval, "The interval at which a client pushes metrics."),
        (
            MATCH,
            LIST,
            String::new(),
            "The clients to match, as pairs of a property and a regular expression.",
        ),
        (METRICS, LIST, String::new(), "Metric name prefixes; * for all metrics."),
    ];
    let described = configs.map(|(name, value_type, default, documentation)| {
        let value = set.get(name);
        DescribedConfig {
            name: name.into(),
            value: value.unwrap_or(&default).clone(),
            source: if value.is_some() { SOURCE_SUBSCRIPTION } else { SOURCE_DEFAULT },
            inherited: Some((default, SOURCE_DEFAULT)),
            name_of_brokers: None,
            value_type,
            documentation,
        }
    });
    Ok(described.into())
}

/// Whether a config is a list, which is empty by default.
pub fn is_list(config: &str) -> bool {
    [MATCH, METRICS].contains(&config)
}

/// The names of all subscriptions.
pub fn names(set: &EntityConfigs) -> impl Iterator<Item = &str> {
    set.keys().filter_map(subscription_name)
}

/// Checks a change of a subscription. Returns it in its stored form.
pub async fn checked(
    context: &Context,
    name: &str,
    mut changes: ConfigChanges,
) -> Result<ConfigChanges, ServiceError> {
    check_name(name)?;
    let mut set = set_configs(context).await?;
    let mut configs = set.remove(&entity(name)).unwrap_or_default();
    // Tools remove configs that were never set: that changes nothing.
    changes.retain(|config, value| value.is_some() || configs.contains_key(config));
    for (config, value) in &changes {
        match value {
            Some(value) => drop(configs.insert(config.clone(), value.clone())),
            None => drop(configs.remove(config)),
        }
    }
    MetricsSubscription::new(&configs).map_err(|error| {
        let kind = match error {
            SubscriptionError::Unknown(_) | SubscriptionError::Interval(_) => Kind::InvalidRequest,
            SubscriptionError::NoNumber(_) | SubscriptionError::Match(_) => Kind::InvalidConfig,
        };
        ServiceError::new(kind, error.to_string())
    })?;
    if !configs.is_empty() && names(&set).count() >= limits::SUBSCRIPTIONS_MAX {
        let message =
            format!("the limit of {} subscriptions is reached", limits::SUBSCRIPTIONS_MAX);
        return Err(ServiceError::new(Kind::PolicyViolation, message));
    }
    Ok(changes)
}

fn check_name(name: &str) -> Result<(), ServiceError> {
    match name {
        "" => {
            let message = "Client metrics subscription name must not be empty";
            Err(ServiceError::new(Kind::InvalidRequest, message))
        }
        _ => Ok(()),
    }
}
