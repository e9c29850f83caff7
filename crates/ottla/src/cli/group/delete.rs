//! `ottla group delete`.

use std::collections::BTreeSet;

use clap::Args;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::DeleteGroupsRequest;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, confirm, counted, print_json};
use ottla_client::cluster::{ClusterClient, is_transient, outcome_unknown};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::groups::{
    UNKNOWN_GROUP, coordinator, describe_group, group_id, group_refusal, missing_group, positions,
};
use ottla_client::share_groups::SHARE;
use ottla_client::topic_changes::confirm_earlier_changes;

use super::{active_group, check_inactive};
use crate::cli::topic::change::connect;

const DELETE_GROUPS_VERSION: i16 = 2;

const NOT_EMPTY: i16 = ResponseError::NonEmptyGroup.code();

const ACTION: &str = "delete";
const UNCHANGED: &str = "nothing was deleted";

/// The groups that `ottla group delete` deletes.
#[derive(Clone, Debug, Args)]
pub struct DeleteGroupArgs {
    /// Group ids; `--group ID` works too.
    #[arg(required = true, value_name = "GROUP")]
    ids: Vec<String>,
    /// Group id, in place of the argument; repeatable.
    #[arg(short, long, value_name = "ID", conflicts_with = "ids", hide = true)]
    group: Vec<String>,
    /// Succeed if a group does not exist.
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

/// Deletes groups. All are checked and confirmed before the first is deleted.
pub async fn delete(args: &DeleteGroupArgs) -> Result<(), Failure> {
    let groups: BTreeSet<&str> = args.ids.iter().chain(&args.group).map(String::as_str).collect();
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let (mut changes, mut doomed) = (Vec::new(), Vec::new());
    for group in groups {
        let offsets = offset_count(&mut client, group).await?;
        if offsets.is_none() && !args.dry_run {
            confirm_earlier_changes(&mut client).await?;
        }
        let finding = match offsets {
            Some(count) => format!("group {group} has {}", counted(count, "committed offset")),
            None if args.if_exists => format!("group {group} does not exist"),
            None => return Err(missing_group(group)),
        };
        changes.push(if args.dry_run {
            ChangeReport::dry_run(ACTION, group, format!("{finding}; {UNCHANGED}"))
        } else if offsets.is_none() {
            ChangeReport::unchanged(ACTION, group, format!("{finding}; {UNCHANGED}"))
        } else {
            doomed.push((group, finding));
            ChangeReport::done(ACTION, group)
        });
    }
    for (group, finding) in doomed.iter().filter(|_| !args.yes) {
        confirm(&format!("{finding}. This deletes the group permanently."), group, UNCHANGED)?;
    }
    for (deleted, (group, _)) in doomed.iter().enumerate() {
        delete_group(&mut client, group).await.map_err(|failure| match deleted {
            0 => failure,
            _ => {
                let advice = format!("{} deleted", counted(deleted, "other group"));
                failure.with_advice(&advice).with_kind(FailureKind::Partial)
            }
        })?;
    }
    match args.node.output {
        OutputFormat::Json => print_json("Change", &changes),
        OutputFormat::Table => {
            changes.into_iter().try_for_each(|change| change.print(OutputFormat::Table))
        }
    }
}

/// The number of committed offsets of a group without members; `None` if the group does not exist.
async fn offset_count(client: &mut ClusterClient, group: &str) -> Result<Option<usize>, Failure> {
    let Some(described) = describe_group(client, group).await? else { return Ok(None) };
    check_inactive(&described)?;
    Ok(Some(positions(client, group, described.row.group_protocol == SHARE).await?.len()))
}

async fn delete_group(client: &mut ClusterClient, group: &str) -> Result<(), Failure> {
    let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(group)]);
    let mut retries = client.retries();
    let mut is_repeated = false;
    loop {
        let address = coordinator(client, group).await?;
        let failure = match client.call_at(&address, DELETE_GROUPS_VERSION, &request).await {
            Ok(response) => match response.results.first().map_or(-1, |one| one.error_code) {
                0 => return Ok(()),
                // The earlier request took effect.
                UNKNOWN_GROUP if is_repeated => return Ok(()),
                NOT_EMPTY => return Err(active_group(group, "members")),
                code if is_transient(code) => group_refusal(group, code),
                code => return Err(group_refusal(group, code)),
            },
            Err(failure) => failure,
        };
        let paused = retries.pause(failure).await;
        paused.map_err(|failure| failure.with_advice(&outcome_unknown("ottla group list")))?;
        is_repeated = true;
    }
}
