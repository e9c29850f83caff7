//! `ottla topic delete`.

use clap::Args;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{confirm, counted};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topic_changes::{confirm_earlier_changes, delete_topic};
use ottla_client::topics::{ALIAS_OF_CONFIG, TopicPlacement, offset_ranges, visible_configs};
use ottla_control_api::topic_configs::TABLE_MODE;

use super::TopicArg;
use super::change::connect;
use super::dependents::dependents_clause;

/// The topic that `ottla topic delete` deletes.
#[derive(Clone, Debug, Args)]
pub struct DeleteTopicArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Succeed if the topic does not exist.
    #[arg(long)]
    if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Deletes a topic.
pub async fn delete(args: &DeleteTopicArgs) -> Result<(), Failure> {
    let name = args.topic.name();
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let deleted = delete_existing(&mut client, args).await;
    if deleted.as_ref().is_err_and(Failure::is_not_found) && !args.dry_run {
        confirm_earlier_changes(&mut client).await?;
    }
    let change = match deleted {
        Err(failure) if failure.is_not_found() && args.if_exists => {
            let message = format!("topic {name} does not exist; nothing was deleted");
            match args.dry_run {
                true => ChangeReport::dry_run("delete", name, message),
                false => ChangeReport::unchanged("delete", name, message),
            }
        }
        result => result?,
    };
    change.print(args.node.output)
}

async fn delete_existing(
    client: &mut ClusterClient,
    args: &DeleteTopicArgs,
) -> Result<ChangeReport, Failure> {
    let name = args.topic.name();
    if args.dry_run || !args.yes {
        let DeletionPreview { layout, content, effect } = preview(client, args).await?;
        if args.dry_run {
            let message = format!("{content}; nothing was deleted");
            return Ok(ChangeReport::dry_run("delete", name, message));
        }
        confirm(&format!("{content}. {effect}"), name, "nothing was deleted")?;
        layout.read_again(client).await?;
    }
    delete_topic(client, name).await?;
    Ok(ChangeReport::done("delete", name))
}

/// A topic, and sentences for those who are about to delete it.
struct DeletionPreview {
    layout: TopicPlacement,
    content: String,
    effect: &'static str,
}

async fn preview(
    client: &mut ClusterClient,
    args: &DeleteTopicArgs,
) -> Result<DeletionPreview, Failure> {
    let name = args.topic.name();
    let layout = TopicPlacement::read(client, name).await?;
    if layout.is_internal {
        return Err(Failure::new(format!("topic {name} is internal and cannot be deleted")));
    }
    let mut configs = visible_configs(client, name).await?;
    if configs.contains_key(ALIAS_OF_CONFIG) {
        let content = format!("{name} is an alias, whose deletion keeps its topic and the records");
        return Ok(DeletionPreview { layout, content, effect: "Its clients lose this name." });
    }
    let ranges = offset_ranges(client, name, &layout.select(&[])?).await?;
    let records = ranges.values().map(|range| range.end - range.start).fold(0, i64::saturating_add);
    let (partitions, records) = (counted(ranges.len(), "partition"), counted(records, "record"));
    let mode = configs.remove(TABLE_MODE).and_then(|mode| mode.value);
    let table = match mode.as_deref().map(str::trim) {
        None | Some("none") => "",
        Some(_) => ", of which its Iceberg table lacks those that `ottla table list` shows as lag",
    };
    let uses = dependents_clause(&args.node.address, name).await;
    let content = format!("{name} has {partitions} with up to {records}{table}{uses}");
    Ok(DeletionPreview { layout, content, effect: "This deletes them permanently." })
}
