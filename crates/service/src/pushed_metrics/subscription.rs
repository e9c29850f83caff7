//! Subscriptions to metrics of clients: the resources `client-metrics` of Kafka's tools.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_format::command::{ConfigEntity, EntityConfigs, EntityKind};
use ottla_groups::name_pattern::is_affordable_as_ascii;
use ottla_model::{ClientKey, ClusterId};
use regex::bytes::{Regex, RegexBuilder};
use thiserror::Error;

use crate::limits;

/// The config with the beginnings of names, separated by commas.
pub const METRICS: &str = "metrics";
/// The config with the time between two pushes.
pub const METRICS_INTERVAL: &str = "interval.ms";
/// The config with the clients: `trait=regular expression`, separated by commas.
pub const MATCH: &str = "match";

/// Stands for all metrics.
const ALL: &str = "*";
/// The interval of clients without another one, in which they also ask for a subscription again.
pub const INTERVAL_DEFAULT: Duration = Duration::from_secs(300);
const INTERVALS_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// The entity whose configs are a subscription. All brokers share it, and its name has the place of a client id: no
/// quota has both parts.
pub fn entity(name: &str) -> ConfigEntity {
    [(EntityKind::Broker, None), (EntityKind::ClientId, Some(name.to_owned()))].into()
}

/// The name of the subscription whose configs an entity has.
pub fn subscription_name(entity: &ConfigEntity) -> Option<&str> {
    let is_of_brokers = entity.get(&EntityKind::Broker) == Some(&None);
    entity.get(&EntityKind::ClientId).filter(|_| is_of_brokers)?.as_deref()
}

/// Configs that are no subscription.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SubscriptionError {
    /// There is no such config.
    #[error("Unknown client metrics configuration: {0}")]
    Unknown(String),
    /// The interval is no number.
    #[error("Invalid value {0} for configuration interval.ms: Not a number of type INT")]
    NoNumber(String),
    /// The interval is too short or too long.
    #[error("Invalid value {0} for interval.ms, interval must be between 100 and 3600000 (1 hour)")]
    Interval(u64),
    /// The client's trait is unknown, or its expression malformed.
    #[error("Illegal client matching pattern: {0}")]
    Match(String),
}

/// The configs of each subscription.
pub type SubscriptionConfigs = Vec<BTreeMap<String, String>>;

/// The configs of the subscriptions among those of all entities, at most [`limits::SUBSCRIPTIONS_MAX`].
pub fn subscription_configs(configs: EntityConfigs) -> SubscriptionConfigs {
    let of_clients = configs.into_iter().filter(|(entity, _)| subscription_name(entity).is_some());
    of_clients.map(|(_, configs)| configs).take(limits::SUBSCRIPTIONS_MAX).collect()
}

/// A subscription.
#[derive(Clone, Debug)]
pub struct MetricsSubscription {
    metrics: Vec<String>,
    interval: Duration,
    /// At most one expression for each trait.
    clients: BTreeMap<ClientTrait, Regex>,
}

/// A property of clients that a subscription can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ClientTrait {
    InstanceId,
    Id,
    SoftwareName,
    SoftwareVersion,
    SourceAddress,
    SourcePort,
}

const TRAITS: [(&str, ClientTrait); 6] = [
    ("client_instance_id", ClientTrait::InstanceId),
    ("client_id", ClientTrait::Id),
    ("client_software_name", ClientTrait::SoftwareName),
    ("client_software_version", ClientTrait::SoftwareVersion),
    ("client_source_address", ClientTrait::SourceAddress),
    ("client_source_port", ClientTrait::SourcePort),
];

/// A client, as far as subscriptions see it.
#[derive(Clone, Debug)]
pub struct ClientTraits {
    /// The process of the client, unlike any other.
    pub instance: u128,
    /// Its client id.
    pub client_id: Arc<str>,
    /// The name of its library.
    pub software_name: Arc<str>,
    /// The version of its library.
    pub software_version: Arc<str>,
    /// Its address.
    pub address: SocketAddr,
    /// The key of its shares.
    pub share: ClientKey,
}

impl ClientTraits {
    fn value(&self, of: ClientTrait) -> String {
        match of {
            ClientTrait::InstanceId => ClusterId(self.instance).to_string(),
            ClientTrait::Id => self.client_id.to_string(),
            ClientTrait::SoftwareName => self.software_name.to_string(),
            ClientTrait::SoftwareVersion => self.software_version.to_string(),
            ClientTrait::SourceAddress => self.address.ip().to_string(),
            ClientTrait::SourcePort => self.address.port().to_string(),
        }
    }
}

impl MetricsSubscription {
    /// The subscriptions with these configs, which were checked before they were stored.
    pub fn all(configs: &SubscriptionConfigs) -> Vec<Self> {
        configs.iter().filter_map(|configs| Self::new(configs).ok()).collect()
    }

    /// A subscription with these configs.
    pub fn new(configs: &BTreeMap<String, String>) -> Result<Self, SubscriptionError> {
        let mut subscription =
            Self { metrics: Vec::new(), interval: INTERVAL_DEFAULT, clients: BTreeMap::new() };
        for (name, value) in configs {
            match name.as_str() {
                METRICS => subscription.metrics = words(value).map(str::to_owned).collect(),
                METRICS_INTERVAL => subscription.interval = interval(value)?,
                MATCH => {
                    for word in words(value) {
                        let (of, pattern) = pattern(word)?;
                        if subscription.clients.insert(of, pattern).is_some() {
                            return Err(SubscriptionError::Match(word.to_owned()));
                        }
                    }
                }
                _ => return Err(SubscriptionError::Unknown(name.clone())),
            }
        }
        Ok(subscription)
    }

    fn is_for(&self, client: &ClientTraits) -> bool {
        self.clients.iter().all(|(of, pattern)| pattern.is_match(client.value(*of).as_bytes()))
    }
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

fn interval(value: &str) -> Result<Duration, SubscriptionError> {
    let ms =
        value.trim().parse::<i32>().map_err(|_| SubscriptionError::NoNumber(value.to_owned()))?;
    let ms = u64::try_from(ms).unwrap_or(0);
    match INTERVALS_MS.contains(&ms) {
        true => Ok(Duration::from_millis(ms)),
        false => Err(SubscriptionError::Interval(ms)),
    }
}

fn pattern(text: &str) -> Result<(ClientTrait, Regex), SubscriptionError> {
    let illegal = || SubscriptionError::Match(text.to_owned());
    let (name, expression) = text.split_once('=').ok_or_else(illegal)?;
    let known = TRAITS.iter().find(|(known, _)| *known == name.trim()).ok_or_else(illegal)?;
    Ok((known.1, compile(expression.trim()).ok_or_else(illegal)?))
}

/// Compiles an expression for whole values. Its classes are ASCII, as in Java, and need little memory.
fn compile(expression: &str) -> Option<Regex> {
    let compile = |pattern: &str| {
        let mut builder = RegexBuilder::new(pattern);
        builder.unicode(false).size_limit(limits::MATCH_BYTES_MAX);
        builder.dfa_size_limit(limits::MATCH_BYTES_MAX).build().ok()
    };
    // Compiled alone first: `a)(b` is malformed, and would not be between the parentheses.
    is_affordable_as_ascii(expression).then(|| compile(expression))??;
    compile(&format!("^(?:{expression})$"))
}

/// The metrics that a client should push: those of all subscriptions for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscribed {
    /// Follows from the content and the client, so that all brokers know it. It is 0 for a client without a
    /// subscription: librdkafka logs its new instance id beside any other.
    pub id: i32,
    /// Beginnings of names; `*` for all.
    pub metrics: Vec<String>,
    /// The time between two pushes.
    pub interval: Duration,
}

impl Subscribed {
    /// The metrics that a client should push, and how often.
    pub fn new(all: &[MetricsSubscription], client: &ClientTraits) -> Self {
        let (mut metrics, mut interval) = (BTreeSet::new(), INTERVAL_DEFAULT);
        let mut is_subscribed = false;
        for subscription in all.iter().filter(|subscription| subscription.is_for(client)) {
            is_subscribed = true;
            metrics.extend(subscription.metrics.iter().map(String::as_str));
            interval = interval.min(subscription.interval);
        }
        if metrics.contains(ALL) {
            metrics = [ALL].into();
        }
        let metrics: Vec<String> = metrics.into_iter().map(str::to_owned).collect();
        let content = format!("{} {metrics:?} {interval:?}", client.instance);
        // FNV-1a: equal in every process.
        let hash = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let id = content.bytes().fold(0x811c_9dc5, hash).cast_signed();
        Self { id: if is_subscribed { id } else { 0 }, metrics, interval }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client() -> ClientTraits {
        ClientTraits {
            instance: 7,
            client_id: "orders-1".into(),
            software_name: "apache-kafka-java".into(),
            software_version: "4.3.1".into(),
            address: ([10, 0, 0, 1], 5_000).into(),
            share: ClientKey::of_address([10, 0, 0, 1].into()),
        }
    }

    fn subscription(configs: &[(&str, &str)]) -> Result<MetricsSubscription, SubscriptionError> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        MetricsSubscription::new(&configs.iter().map(owned).collect())
    }

    #[test]
    fn a_client_pushes_the_metrics_of_all_subscriptions_for_it() {
        let java = "client_software_name=apache.*, client_id=orders-[0-9]";
        let all = [
            subscription(&[(METRICS, "b.,a."), (METRICS_INTERVAL, "60000"), (MATCH, java)])
                .unwrap(),
            subscription(&[(METRICS, "a.,c."), (METRICS_INTERVAL, "90000")]).unwrap(),
            subscription(&[(METRICS, ALL), (MATCH, "client_id=orders")]).unwrap(),
        ];
        let subscribed = Subscribed::new(&all, &client());
        assert_eq!(subscribed.metrics, ["a.", "b.", "c."]);
        assert_eq!(subscribed.interval, Duration::from_secs(60));
        assert_eq!(subscribed, Subscribed::new(&all, &client()), "on every broker");
        let other = ClientTraits { instance: 8, ..client() };
        assert_ne!(subscribed.id, Subscribed::new(&all, &other).id);
        let everything = subscription(&[(METRICS, "a.,*")]).unwrap();
        assert_eq!(Subscribed::new(&[everything], &client()).metrics, [ALL]);
    }

    #[test]
    fn configs_are_checked() {
        use SubscriptionError::*;
        let error = |name: &str, value: &str| subscription(&[(name, value)]).unwrap_err();
        assert_eq!(error("interval", "1"), Unknown("interval".to_owned()));
        assert_eq!(error(METRICS_INTERVAL, "99"), Interval(99));
        assert_eq!(error(METRICS_INTERVAL, "soon"), NoNumber("soon".to_owned()));
        for illegal in
            ["client_id", "client=x", "client_id=(", "client_id=a)(b", "client_id=(x{99}){99}"]
        {
            assert_eq!(error(MATCH, illegal), Match(illegal.to_owned()));
        }
    }

    #[test]
    fn subscriptions_are_told_from_quotas_and_brokers() {
        assert_eq!(subscription_name(&entity("all")), Some("all"));
        for other in [EntityKind::Broker, EntityKind::ClientId] {
            assert_eq!(subscription_name(&[(other, None)].into()), None);
            assert_eq!(subscription_name(&[(other, Some("1".to_owned()))].into()), None);
        }
    }
}
