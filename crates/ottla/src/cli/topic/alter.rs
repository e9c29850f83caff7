//! `ottla topic alter` and `add-partitions`. The broker validates every part of a change before the first is made.

use std::collections::BTreeMap;

use clap::Args;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, counted, print_error, printable, table};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::streams_groups::groups_depending_on;
use ottla_client::topic_changes::{grow_topic, set_topic_configs, without_unit};
use ottla_client::topics::{
    TopicConfigValue, TopicPlacement, config_value, configs, describe_command,
};
use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::TopicWork;
use serde::Serialize;

use super::TopicArg;
use super::change::{connect, print_change};
use super::create::{ConfigArg, config, topic_configs};

/// What `ottla topic alter` changes.
#[derive(Clone, Debug, Args)]
pub struct AlterTopicArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Configs to set, as with --set.
    #[arg(value_name = "NAME=VALUE", value_parser = assignments)]
    configs: Vec<ConfigAssignments>,
    /// Set a config, such as `retention.ms=86400000`; repeatable, or comma-separated. Durations
    /// and sizes take units.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = assignments, alias = "add-config")]
    set: Vec<ConfigAssignments>,
    /// Return a config to its default; repeatable, or comma-separated.
    #[arg(
        short,
        long,
        value_name = "NAME",
        value_delimiter = ',',
        aliases = ["delete", "unset"]
    )]
    delete_config: Vec<String>,
    /// Set one config, as in `topic create`. Without `=`: a node's settings file.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = config)]
    config: Vec<ConfigArg>,
    /// Grow the topic to this number of partitions.
    #[arg(short, long, value_name = "TOTAL")]
    partitions: Option<i32>,
    /// Validate and show the change, without making it.
    #[arg(long, alias = "dry")]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// How `ottla topic add-partitions` grows a topic.
#[derive(Clone, Debug, Args)]
pub struct AddPartitionsArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Number of partitions to add. `--count` is the same.
    #[arg(
        short,
        long,
        value_name = "COUNT",
        value_parser = clap::value_parser!(i32).range(1..),
        aliases = ["add", "count"],
        conflicts_with = "total"
    )]
    num: Option<i32>,
    /// Number of partitions afterwards; safe to repeat. `--partitions` is the same, as in Kafka.
    #[arg(long, value_name = "TOTAL", short_alias = 'p', aliases = ["partitions", "to"])]
    total: Option<i32>,
    /// Validate and show the change, without making it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// The names and values of one `--set`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ConfigAssignments(Vec<(String, String)>);

/// Parses `a=1,b=[2,3]` as `kafka-configs` does. A list needs its brackets only if an element has a `=`.
fn assignments(text: &str) -> Result<ConfigAssignments, &'static str> {
    let mut configs: Vec<(String, String)> = Vec::new();
    for piece in text.split(',') {
        let is_open = |value: &str| value.starts_with('[') && !value.ends_with(']');
        let is_in_list = configs.last().is_some_and(|(_, value)| is_open(value));
        match (piece.split_once('=').filter(|_| !is_in_list), configs.last_mut()) {
            (Some((name, value)), _) => configs.push((name.trim().into(), value.trim().into())),
            (None, Some((_, value))) => value.extend([",", piece.trim()]),
            (None, None) => return Err("expected NAME=VALUE, such as retention.ms=86400000"),
        }
    }
    for (_, value) in &mut configs {
        if let Some(list) = value.strip_prefix('[') {
            *value = list.strip_suffix(']').ok_or("a list lacks its closing ]")?.to_owned();
        }
    }
    Ok(ConfigAssignments(configs))
}

/// The value of a topic's own config before and after a change; `None` where it inherits one.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct AlteredConfig {
    name: String,
    before: Option<String>,
    after: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct PartitionGrowth {
    before: i32,
    after: i32,
}

/// The parts of a topic that change.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicAlteration {
    configs: Vec<AlteredConfig>,
    partition_count: PartitionGrowth,
    /// Whether a repeated config was sent, which can change the owner of a table or of a growth policy.
    #[serde(skip)]
    has_asked_to_own: bool,
}

/// Changes a topic's configs, and its number of partitions.
pub async fn alter(args: &AlterTopicArgs) -> Result<(), Failure> {
    let (name, mut address) = (args.topic.name(), args.node.address.clone());
    let set = args.configs.iter().chain(&args.set).flat_map(|assignments| &assignments.0);
    let set = set.map(|(name, value)| (name.clone(), without_unit(name, value)));
    let set = set.chain(topic_configs(&args.config, &mut address)?);
    let deleted = args.delete_config.iter().map(|name| (name.trim().to_owned(), None));
    let mut wanted = BTreeMap::new();
    for (config, value) in set.map(|(name, value)| (name, Some(value))).chain(deleted) {
        if wanted.insert(config.clone(), value.clone()).is_some_and(|other| other != value) {
            return Err(Failure::of_usage(&format!(
                "config {config} is given twice; pass it once"
            )));
        }
    }
    if wanted.is_empty() && args.partitions.is_none() {
        return Err(Failure::of_usage(
            "nothing to change: pass --set, --delete-config or --partitions",
        ));
    }
    let mut client = connect(&address, args.dry_run).await?;
    let before = TopicPlacement::read(&mut client, name).await?.leaders.len() as i32;
    let present = configs(&mut client, name).await?;
    let mut alteration = TopicAlteration {
        has_asked_to_own: false,
        configs: altered(name, &present, wanted.clone())?,
        partition_count: PartitionGrowth { before, after: args.partitions.unwrap_or(before) },
    };
    if !args.dry_run {
        alteration.has_asked_to_own =
            take_over(&mut client, name, &wanted, &alteration.configs).await;
    }
    let link = config_value(&mut client, name, MirrorConfigs::LINK).await?;
    if let Some(link) = link.filter(|link| !link.is_empty() && !alteration.configs.is_empty()) {
        print_error(&format!(
            "warning: {name} is a mirror, and within seconds link {} undoes the change of each config \
             that its source has; change those at the source",
            printable(&link)
        ));
    }
    alteration.run(&mut client, "alter", name, args.dry_run, args.node.output).await
}

/// Sends the repeated config that turns a table or the growth of partitions on, because that makes the user its owner. A
/// repeated value needs no right otherwise, so a refusal is only a warning. Returns whether the cluster has accepted one.
async fn take_over(
    client: &mut ClusterClient,
    topic: &str,
    wanted: &BTreeMap<String, Option<String>>,
    altered: &[AlteredConfig],
) -> bool {
    let mut is_accepted = false;
    let set = wanted.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let set: BTreeMap<String, String> = set.collect();
    for work in TopicWork::ALL {
        let config = work.main_config();
        let is_altered = altered.iter().any(|config| work.has_config(&config.name));
        let Some(value) = set.get(config).filter(|_| !is_altered) else { continue };
        if work == TopicWork::Table && !work.is_on(&set) {
            continue;
        }
        let repeated = [(config, Some(value.as_str()))].into_iter();
        let outcome = set_topic_configs(client, topic, repeated, false).await;
        is_accepted |= outcome.is_ok();
        print_error(&match outcome {
            Ok(()) => format!(
                "note: repeating {config} makes you the owner, if you have {} on the topic",
                work.needed_right()
            ),
            Err(failure) => {
                format!("warning: repeating {config} has not made you the owner: {failure}")
            }
        });
    }
    is_accepted
}

/// Adds partitions to a topic.
pub async fn add_partitions(args: &AddPartitionsArgs) -> Result<(), Failure> {
    if args.num.is_none() && args.total.is_none() {
        return Err(Failure::of_usage(
            "pass --num with the partitions to add, or --total with their number afterwards",
        ));
    }
    let name = args.topic.name();
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let before = TopicPlacement::read(&mut client, name).await?.leaders.len() as i32;
    let after = args.total.unwrap_or(before.saturating_add(args.num.unwrap_or(0)));
    let partition_count = PartitionGrowth { before, after };
    let alteration =
        TopicAlteration { configs: Vec::new(), partition_count, has_asked_to_own: false };
    alteration.run(&mut client, "add-partitions", name, args.dry_run, args.node.output).await
}

/// Names the applications that more partitions can stop. It is the last use of the client.
async fn warn_of_streams_groups(client: &mut ClusterClient, topic: &str) {
    for group in groups_depending_on(client, topic).await {
        print_error(&format!(
            "warning: with more partitions, streams group {} can stop until its application is \
             reset: its internal topics keep theirs",
            printable(&group)
        ));
    }
}

/// The wanted values that differ from the topic's own.
fn altered(
    topic: &str,
    current: &BTreeMap<String, TopicConfigValue>,
    wanted: BTreeMap<String, Option<String>>,
) -> Result<Vec<AlteredConfig>, Failure> {
    let mut altered = Vec::new();
    for (name, after) in wanted {
        // A broker refuses to set an unknown config, but deletes it without a word.
        if after.is_none() && !current.contains_key(&name) {
            return Err(Failure::new(format!(
                "topic {topic}: unknown config {}; see `{} --all-configs`",
                printable(&name),
                describe_command(topic)
            )));
        }
        let own = current.get(&name).filter(|config| config.is_own());
        let before = own.and_then(|config| config.value.clone());
        if before != after {
            altered.push(AlteredConfig { name, before, after });
        }
    }
    Ok(altered)
}

impl TopicAlteration {
    async fn run(
        &self,
        client: &mut ClusterClient,
        action: &'static str,
        name: &str,
        dry_run: bool,
        output: OutputFormat,
    ) -> Result<(), Failure> {
        let PartitionGrowth { before, after } = self.partition_count;
        let present = format!("topic {name} has {}", counted(before, "partition"));
        if after < before {
            return Err(Failure::new(format!(
                "{present} and cannot shrink to {after}; `ottla topic add-partitions --num` adds some"
            )));
        }
        self.grow(client, name, true).await?;
        self.set_configs(client, name, dry_run).await?;
        if !dry_run {
            self.grow(client, name, false).await.map_err(|failure| match self.configs.len() {
                0 => failure,
                _ => {
                    failure.with_advice("its configs were changed").with_kind(FailureKind::Partial)
                }
            })?;
        }
        if after > before {
            print_error("note: with more partitions, producers send a key to another partition");
        }
        let is_change = after > before || !self.configs.is_empty();
        let finding = match (is_change, action) {
            (true, _) => "valid".to_owned(),
            (false, "alter") => format!("topic {name} already has these values"),
            (false, _) => format!("{present} already"),
        };
        let message = match self.has_asked_to_own {
            true => finding,
            false => format!("{finding}; nothing was changed"),
        };
        let change = match (dry_run, is_change) {
            (true, _) => ChangeReport::dry_run(action, name, message),
            (false, false) => ChangeReport::unchanged(action, name, message),
            (false, true) => ChangeReport::done(action, name),
        };
        let change = change.confirmed(client).await?;
        if after > before {
            warn_of_streams_groups(client, name).await;
        }
        print_change(change, self, &if is_change { self.table() } else { String::new() }, output)
    }

    fn table(&self) -> String {
        let own = |value: &Option<String>| value.clone().unwrap_or_else(|| "(default)".to_owned());
        let mut rows = vec![["SETTING", "BEFORE", "AFTER"].map(str::to_owned)];
        let configs = self.configs.iter();
        rows.extend(configs.map(|one| [one.name.clone(), own(&one.before), own(&one.after)]));
        let PartitionGrowth { before, after } = self.partition_count;
        if after != before {
            rows.push(["partitions".to_owned(), before.to_string(), after.to_string()]);
        }
        table(&rows)
    }

    async fn set_configs(
        &self,
        client: &mut ClusterClient,
        name: &str,
        validate_only: bool,
    ) -> Result<(), Failure> {
        if self.configs.is_empty() {
            return Ok(());
        }
        let configs = self.configs.iter().map(|one| (one.name.as_str(), one.after.as_deref()));
        set_topic_configs(client, name, configs, validate_only).await
    }

    async fn grow(
        &self,
        client: &mut ClusterClient,
        name: &str,
        validate_only: bool,
    ) -> Result<(), Failure> {
        if self.partition_count.after == self.partition_count.before {
            return Ok(());
        }
        grow_topic(client, name, self.partition_count.after, validate_only).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_configs_are_read_as_kafka_and_rpk_write_them() {
        for (text, expected) in [
            ("a=1", &[("a", "1")][..]),
            ("a=1, b = 2", &[("a", "1"), ("b", "2")]),
            ("a=compact,delete,b=", &[("a", "compact,delete"), ("b", "")]),
            ("a=[x,y=z],b=[]", &[("a", "x,y=z"), ("b", "")]),
        ] {
            let ConfigAssignments(read) = assignments(text).unwrap();
            let read: Vec<_> = read.iter().map(|(name, value)| (&**name, &**value)).collect();
            assert_eq!(read, expected, "{text}");
        }
        for text in ["", "retention.ms", "a=[x,y"] {
            assert!(assignments(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_the_topics_own_values_count_as_unchanged() {
        let value = |source| TopicConfigValue { value: Some("1".to_owned()), source };
        let current = [("own".into(), value("topic")), ("other".into(), value("default"))].into();
        let changes = |name: &str, value: Option<&str>| {
            let wanted = [(name.to_owned(), value.map(str::to_owned))].into();
            altered("t", &current, wanted).map(|changes| changes.len()).ok()
        };
        assert_eq!([changes("own", Some("1")), changes("other", None)], [Some(0); 2]);
        assert_eq!([changes("own", None), changes("other", Some("1"))], [Some(1); 2]);
        assert_eq!(changes("typo", None), None);
    }
}
