//! The value of a config with its sources, as Kafka's DescribeConfigs has it.

use ottla_service::DescribedConfig;
use ottla_service::configs::values::{LIST, PASSWORD, SOURCE_DEFAULT, STRING};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The names of sources, by Kafka's numbers.
const SOURCES: [&str; 6] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
];

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct ShownConfig {
    pub name: String,
    value: Option<String>,
    is_default: bool,
    is_read_only: bool,
    is_sensitive: bool,
    source: String,
    /// Its values in the order of their precedence.
    synonyms: Vec<ConfigSynonym>,
}

/// The value of a config in one source.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ConfigSynonym {
    name: String,
    value: Option<String>,
    source: String,
}

fn source_name(source: i8) -> String {
    let known = usize::try_from(source).ok().and_then(|number| SOURCES.get(number));
    (*known.unwrap_or(&SOURCES[0])).to_owned()
}

/// By name.
pub(super) fn sorted(configs: impl IntoIterator<Item = DescribedConfig>) -> Vec<ShownConfig> {
    let mut shown: Vec<ShownConfig> = configs.into_iter().map(ShownConfig::from).collect();
    shown.sort_by(|first, second| first.name.cmp(&second.name));
    shown
}

impl ShownConfig {
    /// Whether a request has set it.
    pub fn is_dynamic(&self) -> bool {
        self.source.starts_with("DYNAMIC")
    }
}

impl From<DescribedConfig> for ShownConfig {
    fn from(config: DescribedConfig) -> Self {
        let synonym = |name: &str, value: &str, source| ConfigSynonym {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source: source_name(source),
        };
        let inherited = config.inherited.as_ref();
        let is_set = inherited.is_some_and(|(_, source)| *source != config.source);
        let own = is_set.then(|| synonym(&config.name, &config.value, config.source));
        let of_brokers = config.name_of_brokers.zip(inherited);
        let of_brokers = of_brokers.map(|(name, (value, source))| synonym(name, value, *source));
        let has_value = !config.value.is_empty() || [STRING, LIST].contains(&config.value_type);
        Self {
            name: config.name.to_string(),
            is_default: config.source == SOURCE_DEFAULT,
            is_read_only: inherited.is_none(),
            is_sensitive: config.value_type == PASSWORD,
            source: source_name(config.source),
            synonyms: own.into_iter().chain(of_brokers).collect(),
            value: has_value.then_some(config.value),
        }
    }
}
