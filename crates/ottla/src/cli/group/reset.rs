//! `ottla group reset-offsets`.
//!
//! The command commits as a client without membership. The coordinator accepts that only while the group has no
//! members, so a consumer that joins during the question is safe too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clap::Args;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_client::cluster::{ClusterClient, is_transient, outcome_unknown};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::groups::{
    coordinator, describe_group, group_command, group_id, missing_group, positions,
};
use ottla_client::kafka::topic_name;
use ottla_client::limits::COMMIT_PARTITIONS_MAX;
use ottla_client::share_groups::SHARE;
use ottla_client::topics::{NamedPartition, TopicPlacement, offset_ranges, partition_refusal};

use super::share::set_start_offsets;
use super::{GroupArg, active_group, check_inactive};
use crate::cli::args::NodeArgs;
use crate::cli::change_report::ChangeReport;
use crate::cli::topic::change::{OffsetMove, OffsetMoves, connect};
use crate::cli::topic::position::{Position, PositionFlags, out_of_range, time};
use crate::output::{confirm, counted, print_error, printable};

const OFFSET_COMMIT_VERSION: i16 = 9;

/// Kafka's code for a commit without membership in a group with members.
const HAS_MEMBERS: i16 = ResponseError::UnknownMemberId.code();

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
    /// Topic, or some of its partitions as `orders:0,1`; repeatable [default: --all-topics]
    #[arg(short, long, value_name = "TOPIC", value_parser = selection, alias = "topics")]
    topic: Vec<TopicSelection>,
    /// Reset every topic in which the group has an offset.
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
struct TopicSelection(Vec<(String, Vec<i32>)>);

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

/// The rule that gives a partition its new offset.
#[derive(Clone, Copy, Debug)]
enum ResetRule {
    To(Position),
    ShiftBy(i64),
}

impl ResetOffsetsArgs {
    fn rule(&self) -> Result<ResetRule, Failure> {
        let start = self.to_earliest.then_some(Position::Start);
        let position = self.to.position().or(start).or(self.by_duration);
        let rule = position.map(ResetRule::To).or(self.shift_by.map(ResetRule::ShiftBy));
        rule.ok_or_else(|| {
            Failure::of_usage("pass --to with earliest, latest, a time or an offset")
        })
    }

    /// The selected topics, each with the partitions of every mention.
    fn topics<'a>(
        &'a self,
        committed: &'a BTreeMap<NamedPartition, i64>,
    ) -> BTreeMap<&'a str, Vec<&'a [i32]>> {
        if self.all_topics || self.topic.is_empty() {
            let topics = committed.keys();
            return topics.map(|(topic, _)| (topic.as_str(), vec![&self.partition[..]])).collect();
        }
        let mut topics: BTreeMap<&str, Vec<&[i32]>> = BTreeMap::new();
        for (topic, own) in self.topic.iter().flat_map(|selection| &selection.0) {
            topics.entry(topic).or_default().push(if own.is_empty() {
                &self.partition
            } else {
                own
            });
        }
        topics
    }
}

/// Moves the committed offsets of a group.
pub async fn reset_offsets(args: &ResetOffsetsArgs) -> Result<(), Failure> {
    let (group, rule) = (args.group.id(), args.rule()?);
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let is_shared = match describe_group(&mut client, group).await? {
        Some(described) => {
            check_inactive(&described).map(|()| described.row.group_protocol == SHARE)?
        }
        None if args.create => false,
        None => return Err(missing_group(group).with_advice("--create with --topic creates it")),
    };
    let moves = plan(&mut client, args, rule, is_shared).await?;
    let (finding, is_change) = (summary(group, &moves), moves.changes().next().is_some());
    let change = if args.dry_run {
        ChangeReport::dry_run(ACTION, group, format!("{finding}; {UNCHANGED}"))
    } else if !is_change {
        ChangeReport::unchanged(ACTION, group, format!("{finding}; {UNCHANGED}"))
    } else {
        if !args.yes {
            print_error(&moves.excerpt());
            confirm(&format!("{finding}."), group, UNCHANGED)?;
        }
        match is_shared {
            true => set_start_offsets(&mut client, group, &moves).await?,
            false => commit(&mut client, group, &moves).await?,
        }
        ChangeReport::done(ACTION, group)
    };
    moves.print(change.confirmed(&mut client).await?, args.node.output)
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

async fn plan(
    client: &mut ClusterClient,
    args: &ResetOffsetsArgs,
    rule: ResetRule,
    is_shared: bool,
) -> Result<OffsetMoves, Failure> {
    let group = args.group.id();
    let committed = positions(client, group, is_shared).await?;
    let mut wanted = Vec::new();
    for (topic, mentions) in args.topics(&committed) {
        let layout = TopicPlacement::read(client, topic).await?;
        if layout.is_internal {
            return Err(Failure::new(format!("topic {topic} is internal and takes no offsets")));
        }
        let mut partitions = BTreeSet::new();
        for mention in mentions {
            partitions.extend(layout.select(mention)?);
        }
        let ranges = offset_ranges(client, topic, &partitions).await?;
        let targets = match rule {
            ResetRule::To(position) => position.offsets(client, topic, &ranges).await?,
            ResetRule::ShiftBy(_) => BTreeMap::new(),
        };
        for (partition, range) in ranges {
            let before = committed.get(&(topic.to_owned(), partition)).copied();
            let after = match rule {
                ResetRule::To(_) => targets.get(&partition).copied(),
                ResetRule::ShiftBy(records) => before.map(|offset| offset.saturating_add(records)),
            };
            let moved = |after| OffsetMove { topic: topic.to_owned(), partition, before, after };
            wanted.extend(after.map(|after| (moved(after), range)));
        }
    }
    if wanted.is_empty() {
        let advice = match rule {
            ResetRule::To(_) => "name the topics with --topic",
            ResetRule::ShiftBy(_) => "--to sets new ones",
        };
        let reason = format!("group {} has no committed offsets to move", printable(group));
        return Err(Failure::new(reason).with_advice(advice).with_kind(FailureKind::NotFound));
    }
    within_ranges(wanted, rule)
}

/// Keeps each offset within its partition, as Kafka's tool does.
///
/// # Errors
/// For an explicit offset that no partition has reached. It is a typo, or a time.
fn within_ranges(
    wanted: Vec<(OffsetMove, Range<i64>)>,
    rule: ResetRule,
) -> Result<OffsetMoves, Failure> {
    if let ResetRule::To(Position::Offset(offset)) = rule
        && let Some((longest, range)) = wanted.iter().max_by_key(|(_, range)| range.end)
        && offset > range.end
    {
        let failure = out_of_range(&longest.topic, longest.partition, offset, range);
        return Err(
            failure.with_advice(&format!("{UNCHANGED}, and `--to latest` skips all records"))
        );
    }
    let mut outside =
        wanted.iter().filter(|(one, range)| one.after != one.after.clamp(range.start, range.end));
    if let Some((OffsetMove { topic, partition, after, .. }, _)) = outside.next() {
        print_error(&format!(
            "note: offset {after} is outside of topic {topic}, partition {partition}; the log start \
             or log end is used in {}",
            counted(1 + outside.count(), "partition")
        ));
    }
    if let ResetRule::To(position) = rule
        && position.is_future()
    {
        print_error(&format!("note: {position} is in the future; a time without a zone is in UTC"));
    }
    let clamped = |(one, range): (OffsetMove, Range<i64>)| OffsetMove {
        after: one.after.clamp(range.start, range.end),
        ..one
    };
    Ok(OffsetMoves { partitions: wanted.into_iter().map(clamped).collect() })
}

async fn commit(
    client: &mut ClusterClient,
    group: &str,
    moves: &OffsetMoves,
) -> Result<(), Failure> {
    let changes: Vec<&OffsetMove> = moves.changes().collect();
    let mut stored = 0;
    for chunk in changes.chunks(COMMIT_PARTITIONS_MAX) {
        commit_chunk(client, group, chunk, &mut stored).await.map_err(|failure| match stored {
            0 => failure,
            _ => {
                let lag = group_command("lag", group);
                let advice = format!("{stored} of {} offsets moved: see `{lag}`", changes.len());
                failure.with_advice(&advice).with_kind(FailureKind::Partial)
            }
        })?;
    }
    Ok(())
}

/// Commits offsets, and adds those that are stored to the count. A repeated commit stores the same.
async fn commit_chunk(
    client: &mut ClusterClient,
    group: &str,
    moves: &[&OffsetMove],
    stored: &mut usize,
) -> Result<(), Failure> {
    let (request, before) = (commit_request(group, moves), *stored);
    let mut retries = client.retries();
    loop {
        let address = coordinator(client, group).await?;
        let failure = match client.call_at(&address, OFFSET_COMMIT_VERSION, &request).await {
            Ok(response) => {
                let results = response.topics.iter().flat_map(|topic| {
                    let partitions = topic.partitions.iter();
                    partitions.map(move |one| (topic, one.partition_index, one.error_code))
                });
                let (accepted, refused): (Vec<_>, Vec<_>) = results.partition(|one| one.2 == 0);
                *stored = before + accepted.len();
                let Some(&(topic, partition, code)) = refused.first() else { return Ok(()) };
                let failure = partition_refusal(&(topic.name.to_string(), partition), code, None);
                match code {
                    HAS_MEMBERS => return Err(active_group(group, "members")),
                    _ if is_transient(code) => failure,
                    _ => return Err(failure),
                }
            }
            Err(failure) => failure,
        };
        let advice = outcome_unknown(&group_command("lag", group));
        retries.pause(failure).await.map_err(|failure| failure.with_advice(&advice))?;
    }
}

/// The request has no leader epochs, so no consumer takes the new offsets for a truncation.
fn commit_request(group: &str, moves: &[&OffsetMove]) -> OffsetCommitRequest {
    let partition = |one: &&OffsetMove| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(one.partition)
            .with_committed_offset(one.after)
            .with_committed_leader_epoch(-1)
    };
    let topics = moves.chunk_by(|one, other| one.topic == other.topic).map(|of_topic| {
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(&of_topic[0].topic))
            .with_partitions(of_topic.iter().map(partition).collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(group_id(group))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_selected_as_in_kafka_and_rpk() {
        assert_eq!(selection("a:0, 2"), Ok(TopicSelection(vec![("a".into(), vec![0, 2])])));
        assert_eq!(selection("a,b").unwrap().0, [("a".into(), vec![]), ("b".into(), vec![])]);
        assert!(selection("a:").is_err() && selection("a:0,b").is_err());
    }

    #[test]
    fn an_offset_is_kept_within_each_partition_unless_none_has_reached_it() {
        let reset = |after| {
            let moved = OffsetMove { topic: "t".into(), partition: 0, before: Some(6), after };
            let wanted = [0..3, 5..9, 8..20].map(|range| (moved.clone(), range));
            within_ranges(wanted.into(), ResetRule::To(Position::Offset(after)))
        };
        let moves = reset(7).unwrap();
        assert!(moves.partitions.iter().map(|one| one.after).eq([3, 7, 8]));
        assert_eq!(
            summary("g", &moves),
            "group g would get 3 new offsets, skip 3 records and read 3 records again"
        );
        assert!(reset(20).is_ok());
        let refusal = reset(1_766_498_400).unwrap_err().to_string();
        assert!(refusal.contains("log end is 20") && refusal.contains("@1766498400"), "{refusal}");
    }
}
