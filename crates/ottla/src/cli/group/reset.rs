//! `ottla group reset-offsets`.

use clap::Args;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{confirm, counted, print_error};
use ottla_client::failure::Failure;
use ottla_model::position::{Position, ResetRule};
use ottla_operations::cuts::CutClient;
use ottla_operations::groups::{ResetCut, ResetRequest, TopicMention, commit_reset, plan_reset};
use ottla_operations::positions::OffsetMoves;

use super::GroupArg;
use crate::cli::topic::change::{connect, moves_excerpt, print_moves};
use crate::cli::topic::position::{PositionFlags, time};

const ACTION: &str = "reset-offsets";
const UNCHANGED: &str = "nothing was changed";

/// The offsets that `ottla group reset-offsets` commits.
#[derive(Clone, Debug, Args)]
pub struct ResetOffsetsArgs {
    #[command(flatten)]
    group: GroupArg,
    #[command(flatten)]
    to: PositionFlags,
    /// Same as `--to start`.
    #[arg(long, group = "position")]
    to_earliest: bool,
    /// Same as `--to AGE`.
    #[arg(long, value_name = "AGE", value_parser = time, group = "position")]
    by_duration: Option<Position>,
    /// Move each committed offset by this many records; negative to read them again.
    #[arg(long, value_name = "RECORDS", allow_negative_numbers = true, group = "position")]
    shift_by: Option<i64>,
    /// Move to the offsets of a cut, so that the group reads the records after it.
    #[arg(long, value_name = "CUT", group = "position")]
    to_cut: Option<String>,
    /// Topic, or some of its partitions as `orders:0,1`; repeatable [default: --all-topics]
    #[arg(short, long, value_name = "TOPIC", value_parser = selection, alias = "topics")]
    topic: Vec<TopicSelection>,
    /// Reset every topic in which the group has an offset, except a streams group's repartition topics.
    #[arg(long, conflicts_with = "topic")]
    all_topics: bool,
    /// Partitions of each topic, comma-separated [default: all]
    #[arg(short, long, value_delimiter = ',', alias = "partitions")]
    partition: Vec<i32>,
    /// Create the group if it does not exist.
    #[arg(long, alias = "allow-new-topics")]
    create: bool,
    /// Show the new offsets, without committing them.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt. `--execute` is the same, as in Kafka.
    #[arg(long, alias = "execute")]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Topics with some of their partitions; none stands for all.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TopicSelection(Vec<TopicMention>);

/// Parses Kafka's `orders:0,1`, or rpk's `orders,payments`.
fn selection(text: &str) -> Result<TopicSelection, &'static str> {
    let Some((topic, partitions)) = text.split_once(':') else {
        return Ok(TopicSelection(
            text.split(',').map(|one| (one.trim().into(), vec![])).collect(),
        ));
    };
    let partitions = partitions.split(',').map(|number| number.trim().parse());
    let partitions = partitions.collect::<Result<_, _>>();
    Ok(TopicSelection(vec![(topic.into(), partitions.or(Err("expected TOPIC or TOPIC:0,1,2"))?)]))
}

impl ResetOffsetsArgs {
    fn rule(&self) -> Result<ResetRule, Failure> {
        let start = self.to_earliest.then_some(Position::Start);
        let position = self.to.position().or(start).or(self.by_duration);
        let rule = position.map(ResetRule::To).or(self.shift_by.map(ResetRule::ShiftBy));
        rule.or(self.to_cut.as_ref().map(|_| ResetRule::ToCut)).ok_or_else(|| {
            Failure::of_usage("pass --to with earliest, latest, a time or an offset")
        })
    }

    /// The named topics, each with the partitions of its mention.
    fn mentions(&self) -> Vec<TopicMention> {
        self.topic
            .iter()
            .filter(|_| !self.all_topics)
            .flat_map(|selection| selection.0.clone())
            .collect()
    }
}

/// Moves the committed offsets of a group.
pub async fn reset_offsets(args: &ResetOffsetsArgs) -> Result<(), Failure> {
    let (group, rule) = (args.group.id(), args.rule()?);
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let cuts = match args.to_cut {
        Some(_) => Some(CutClient(Box::pin(args.node.address.admin()).await?)),
        None => None,
    };
    let cut = cuts.as_ref().zip(args.to_cut.as_deref());
    let request = ResetRequest {
        group,
        rule,
        cut: cut.map(|(client, name)| ResetCut { client, name }),
        topics: args.mentions(),
        partitions: &args.partition,
        may_create: args.create,
    };
    let plan = plan_reset(&mut client, &request).await?;
    let moves = &plan.moves;
    let finding = summary(group, moves);
    let is_change = moves.changes().next().is_some();
    let change = if args.dry_run {
        ChangeReport::dry_run(ACTION, group, format!("{finding}; {UNCHANGED}"))
    } else if !is_change {
        ChangeReport::unchanged(ACTION, group, format!("{finding}; {UNCHANGED}"))
    } else {
        if !args.yes {
            print_error(&moves_excerpt(moves));
            confirm(&format!("{finding}."), group, UNCHANGED)?;
        }
        commit_reset(&mut client, group, &plan).await?;
        ChangeReport::done(ACTION, group)
    };
    print_moves(moves, change.confirmed(&mut client).await?, args.node.output)
}

/// The effect of the moves on the group's consumers.
fn summary(group: &str, moves: &OffsetMoves) -> String {
    let records = |sign: i64| {
        let distances = moves.changes().map(|one| one.distance().saturating_mul(sign).max(0));
        counted(distances.fold(0, i64::saturating_add), "record")
    };
    match moves.changes().count() {
        0 => format!("group {group} is already at these offsets"),
        count => format!(
            "group {group} would get {}, skip {} and read {} again",
            counted(count, "new offset"),
            records(1),
            records(-1)
        ),
    }
}

#[cfg(test)]
mod tests {
    use ottla_operations::positions::OffsetMove;

    use super::*;

    #[test]
    fn topics_are_selected_as_in_kafka_and_rpk() {
        assert_eq!(selection("a:0, 2"), Ok(TopicSelection(vec![("a".into(), vec![0, 2])])));
        assert_eq!(selection("a,b").unwrap().0, [("a".into(), vec![]), ("b".into(), vec![])]);
        assert!(selection("a:").is_err() && selection("a:0,b").is_err());
    }

    #[test]
    fn a_summary_counts_the_records_in_both_directions() {
        let moved = |after| OffsetMove { topic: "t".into(), partition: 0, before: Some(6), after };
        assert_eq!(
            summary("g", &OffsetMoves { partitions: [3, 7, 8].map(moved).into() }),
            "group g would get 3 new offsets, skip 3 records and read 3 records again"
        );
    }
}
