//! The reference page of the configs of brokers.

use std::fmt::Write;

use ottla_control_api::topic_configs::ConfigEffect;
use ottla_format::feature_level::NEWEST;

use super::config::ConfigOrigin;
use super::table::BROKER_CONFIGS;
use crate::options::BrokerOptions;

/// The reference page: a table in Markdown.
pub fn reference_page() -> String {
    let mut page = String::from(
        "# Broker configs\n\nThe configs that Kafka's tools see when they describe or alter a \
         broker.\n\n* *honoured*: the config takes effect. Its value is either a node \
         [setting](config.md), which changes with a restart, or live: requests change it for all \
         brokers at once.\n* *accepted*: requests can change it and tools read it back, but it has \
         no effect.\n* *fixed*: it is shown because tools read it; requests to change it are \
         refused.\n\nOne broker can have its own value of an accepted config. As in Kafka, `sasl.*` \
         and `cordoned.log.dirs` need the id of a broker, and `sasl.*` and `num.network.threads` can \
         have the prefix of a listener. All other configs are refused with INVALID_REQUEST, and are \
         not shown.\n\n| \
         Config | Default | Effect | Live | Meaning |\n| --- | --- | --- | --- | --- |\n",
    );
    // The place of the records and the told port follow from other settings.
    let mut options = BrokerOptions { log_dir: String::new(), ..BrokerOptions::default() };
    options.listeners.iter_mut().for_each(|one| one.advertise.port = one.listen.port());
    for config in BROKER_CONFIGS.iter() {
        let (effect, live) = match config.origin {
            ConfigOrigin::Setting(setting, _) | ConfigOrigin::Protection(setting, _) => {
                ("honoured", format!("no: `{setting}`"))
            }
            ConfigOrigin::Fixed(_) | ConfigOrigin::Level(_) => ("fixed", "no".to_owned()),
            ConfigOrigin::Accepted(_) => ("accepted", "yes".to_owned()),
            ConfigOrigin::Live(_) => ("honoured", "yes".to_owned()),
            ConfigOrigin::TopicDefault(of_topics) => match of_topics.effect {
                ConfigEffect::Honoured => ("honoured", "yes".to_owned()),
                ConfigEffect::Kept => ("accepted", "yes".to_owned()),
            },
        };
        let doc = match config.origin {
            ConfigOrigin::TopicDefault(of_topics) => {
                format!("The default of the topic config {}.", of_topics.name)
            }
            _ => config.doc.to_owned(),
        };
        let default = config.initial_value(&options, NEWEST);
        let default = if default.is_empty() { default } else { format!("`{default}`") };
        let name = config.name;
        // Writing to a String cannot fail.
        let _ = writeln!(page, "| `{name}` | {default} | {effect} | {live} | {doc} |");
    }
    page
}
