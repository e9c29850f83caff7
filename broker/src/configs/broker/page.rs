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
        "# Broker configs\n\n\
         What Kafka's tools see when they describe or alter the configs of a broker.\n\n\
         * *honoured*: it does what its name says. The value is a [setting](config.md) of the node, which a restart \
         changes, or is live: requests change it, for all brokers together.\n\
         * *accepted*: requests change it, tools find it again, and it has no effect here.\n\
         * *fixed*: it is shown, because tools read it, and requests to change it are refused.\n\n\
         All other configs are refused with INVALID_REQUEST, and are not shown.\n\n\
         | Config | Default | Effect | Live | Meaning |\n| --- | --- | --- | --- | --- |\n",
    );
    // The place of the records and the told port follow from other settings.
    let mut options = BrokerOptions { log_dir: String::new(), ..BrokerOptions::default() };
    options.listeners.iter_mut().for_each(|one| one.advertise.port = one.listen.port());
    for config in BROKER_CONFIGS.iter() {
        let (effect, live) = match config.origin {
            ConfigOrigin::Setting(setting, _) => ("honoured", format!("no: `{setting}`")),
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
