//! `ottla topic create`.

use std::path::PathBuf;

use clap::Args;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::failure::Failure;
use ottla_client::topic_changes::{WantedTopic, create_topic, without_unit};
use ottla_client::topics::describe_command;

use super::TopicArg;
use super::change::connect;

/// The topic that `ottla topic create` makes.
#[derive(Clone, Debug, Args)]
pub struct CreateTopicArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Number of partitions [default: the broker's `num.partitions`]
    #[arg(short, long, default_value_t = -1, hide_default_value = true)]
    partitions: i32,
    /// Number of replicas that clients see; the object store provides the durability [default: the
    /// broker's]
    #[arg(
        short,
        long,
        value_name = "REPLICAS",
        default_value_t = -1,
        hide_default_value = true,
        allow_negative_numbers = true,
        alias = "replicas"
    )]
    replication_factor: i16,
    /// Topic config, such as `retention.ms=86400000`; repeatable. Durations and sizes take units.
    /// Without `=`: a node's settings file.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = config, alias = "topic-config")]
    config: Vec<ConfigArg>,
    /// Succeed if the topic already exists.
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without creating the topic.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// A value of `--config`, which has Kafka's meaning here, and that of all other commands.
#[derive(Clone, Debug)]
pub enum ConfigArg {
    Topic(String, String),
    File(PathBuf),
}

/// Parses a value of `--config`.
pub fn config(text: &str) -> Result<ConfigArg, &'static str> {
    let extension = text.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
    match (text.split_once('='), extension.as_deref()) {
        (Some((name, value)), _) => Ok(ConfigArg::Topic(name.to_owned(), value.to_owned())),
        (None, Some("toml" | "yaml" | "yml" | "json")) => Ok(ConfigArg::File(text.into())),
        _ => Err("expected NAME=VALUE, or a settings file"),
    }
}

/// The topic configs among the values of `--config`. A settings file becomes part of the address.
pub fn topic_configs(
    values: &[ConfigArg],
    address: &mut NodeAddress,
) -> Result<Vec<(String, String)>, Failure> {
    let mut configs = Vec::new();
    for value in values {
        match value {
            ConfigArg::File(path) => address.set_file(path)?,
            ConfigArg::Topic(name, value) => {
                configs.push((name.clone(), without_unit(name, value)))
            }
        }
    }
    Ok(configs)
}

/// Creates a topic.
pub async fn create(args: &CreateTopicArgs) -> Result<(), Failure> {
    let (name, mut address) = (args.topic.name(), args.node.address.clone());
    let topic = WantedTopic {
        name: name.to_owned(),
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        configs: topic_configs(&args.config, &mut address)?,
    };
    let (mut client, describe) = (connect(&address, args.dry_run).await?, describe_command(name));
    let exists = !create_topic(&mut client, &topic, args.dry_run).await?;
    if exists && !args.if_not_exists {
        return Err(Failure::new(format!(
            "topic {name} already exists; see `{describe}`, or pass --if-not-exists"
        )));
    }
    let finding = if exists { format!("topic {name} already exists") } else { "valid".to_owned() };
    let message = format!("{finding}; nothing was created");
    let change = match (args.dry_run, exists) {
        (true, _) => ChangeReport::dry_run("create", name, message),
        (false, true) => ChangeReport::unchanged("create", name, message),
        (false, false) => ChangeReport::done("create", name),
    };
    change.print(args.node.output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durations_and_sizes_with_units_are_converted() {
        for (name, value, expected) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "forever", "-1"),
            ("retention.bytes", "1GiB", "1073741824"),
        ] {
            assert_eq!(without_unit(name, value), expected, "{name}={value}");
        }
        for (name, value) in [
            ("retention.ms", "-1"),
            ("retention.ms", "1000"),
            ("retention.ms", "0.5ms"),
            ("retention.ms", "1GiB"),
            ("retention.bytes", "1.5"),
            ("segment.ms", "forever"),
            ("cleanup.policy", "7d"),
        ] {
            assert_eq!(without_unit(name, value), value, "{name}");
        }
    }
}
