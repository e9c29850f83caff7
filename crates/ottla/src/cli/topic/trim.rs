//! `ottla topic trim`. The position becomes offsets before the question, so later records are never deleted.

use clap::Args;
use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{confirm, counted, print_error};
use ottla_client::cluster::{ClusterClient, is_transient, outcome_unknown, refusal};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::kafka::topic_name;
use ottla_client::limits::CHANGE_TIMEOUT_MS;
use ottla_client::topics::{TopicPlacement, describe_command, offset_ranges, visible_configs};
use ottla_model::position::Position;
use ottla_operations::positions::{
    OffsetMove, OffsetMoves, is_future, offsets_of, out_of_range, position_text,
};

use super::TopicArg;
use super::change::connect;
use super::dependents::dependents_clause;
use super::position::PositionFlags;
use crate::cli::topic::change::{moves_excerpt, print_moves};

const DELETE_RECORDS_VERSION: i16 = 2;

const ACTION: &str = "trim";
const UNCHANGED: &str = "nothing was deleted";

/// The records that `ottla topic trim` deletes.
#[derive(Clone, Debug, Args)]
pub struct TrimTopicArgs {
    #[command(flatten)]
    topic: TopicArg,
    #[command(flatten)]
    to: PositionFlags,
    /// Partitions to trim, comma-separated [default: all]
    #[arg(short, long, value_delimiter = ',', alias = "partitions")]
    partition: Vec<i32>,
    /// Show each partition's new log start, without deleting anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Moves the log start of partitions forward.
pub async fn trim(args: &TrimTopicArgs) -> Result<(), Failure> {
    let name = args.topic.name();
    let missing =
        || Failure::of_usage("pass --to with the first record to keep: an offset, a time or end");
    let position = args.to.position().ok_or_else(missing)?;
    let place = position_text(position);
    if is_future(position) {
        return Err(Failure::of_usage(&format!(
            "{place} is in the future, and a time without a zone is in UTC; `--to end` deletes \
             all records"
        )));
    }
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let layout = TopicPlacement::read(&mut client, name).await?;
    let moves = plan(&mut client, &layout, &args.partition, position).await?;
    let records = moves.changes().map(OffsetMove::distance).fold(0, i64::saturating_add);
    let finding = match moves.changes().count() {
        0 => format!("topic {name} has no records before {place}"),
        partitions => format!(
            "topic {name} has up to {} before {place}, in {}",
            counted(records, "record"),
            counted(partitions, "partition")
        ),
    };
    let uses = match records > 0 && (args.dry_run || !args.yes) {
        true => dependents_clause(&args.node.address, name).await,
        false => String::new(),
    };
    let change = if args.dry_run {
        ChangeReport::dry_run(ACTION, name, format!("{finding}{uses}; {UNCHANGED}"))
    } else if records == 0 {
        ChangeReport::unchanged(ACTION, name, format!("{finding}; {UNCHANGED}"))
    } else {
        if !args.yes {
            print_error(&moves_excerpt(&moves));
            confirm(&format!("{finding}{uses}. This deletes them permanently."), name, UNCHANGED)?;
        }
        delete_records(&mut client, &layout, &moves).await?;
        ChangeReport::done(ACTION, name)
    };
    print_moves(&moves, change.confirmed(&mut client).await?, args.node.output)
}

async fn plan(
    client: &mut ClusterClient,
    layout: &TopicPlacement,
    partitions: &[i32],
    position: Position,
) -> Result<OffsetMoves, Failure> {
    let name = &layout.name;
    if layout.is_internal {
        return Err(Failure::new(format!("topic {name} is internal and cannot be trimmed")));
    }
    let policy = visible_configs(client, name).await?.remove("cleanup.policy");
    if policy.and_then(|policy| policy.value).is_some_and(|policy| !policy.contains("delete")) {
        return Err(Failure::new(format!(
            "topic {name} cannot be trimmed: its cleanup.policy lacks `delete`; see `ottla topic \
             alter`"
        )));
    }
    let ranges = offset_ranges(client, name, &layout.select(partitions)?).await?;
    let offsets = offsets_of(position, client, name, &ranges).await?;
    let mut moves = OffsetMoves::default();
    for ((&partition, range), offset) in ranges.iter().zip(offsets.into_values()) {
        if offset > range.end {
            let advice = if ranges.len() > 1 { ", and --partition selects partitions" } else { "" };
            let failure = out_of_range(name, partition, offset, range);
            return Err(failure.with_advice(&format!("{UNCHANGED}{advice}")));
        }
        let (topic, before) = (name.clone(), Some(range.start));
        moves.partitions.push(OffsetMove {
            topic,
            partition,
            before,
            after: offset.max(range.start),
        });
    }
    Ok(moves)
}

async fn delete_records(
    client: &mut ClusterClient,
    layout: &TopicPlacement,
    moves: &OffsetMoves,
) -> Result<(), Failure> {
    layout.read_again(client).await?;
    let (name, describe) = (&layout.name, describe_command(&layout.name));
    let partitions = moves.changes().map(|one| {
        DeleteRecordsPartition::default().with_partition_index(one.partition).with_offset(one.after)
    });
    let topic = DeleteRecordsTopic::default()
        .with_name(topic_name(name))
        .with_partitions(partitions.collect());
    let request =
        DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(CHANGE_TIMEOUT_MS);
    let response = client.change(DELETE_RECORDS_VERSION, &request, &describe).await?;
    let results = response.topics.iter().flat_map(|topic| &topic.partitions);
    let (trimmed, refused): (Vec<_>, Vec<_>) = results.partition(|one| one.error_code == 0);
    let Some(first) = refused.first() else { return Ok(()) };
    let partition = first.partition_index;
    let offset = moves.changes().find(|one| one.partition == partition).map_or(-1, |one| one.after);
    let subject = format!("topic {name}, partition {partition}, offset {offset}");
    let failure = refusal(subject, first.error_code, None);
    Err(match trimmed.len() {
        0 if is_transient(first.error_code) => failure.with_advice(&outcome_unknown(&describe)),
        0 => failure.with_advice(UNCHANGED),
        count => {
            let advice = format!("{} trimmed; see `{describe}`", counted(count, "other partition"));
            failure.with_advice(&advice).with_kind(FailureKind::Partial)
        }
    })
}
