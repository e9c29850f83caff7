//! The steps that changes over the Kafka protocol share: connect, ask, report.

use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, cell, print, print_json, table};
use ottla_cli_kit::target::NodeAddress;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::limits::QUESTION_ROWS_MAX;
use ottla_operations::positions::{OffsetMove, OffsetMoves};
use serde::Serialize;

/// Connects for a change. A real one prints its target.
pub async fn connect(address: &NodeAddress, dry_run: bool) -> Result<ClusterClient, Failure> {
    let first = match dry_run {
        true => address.broker().await?,
        false => address.announced_broker().await?,
    };
    ClusterClient::open(first).await
}

/// A change with the keys of its details.
#[derive(Serialize)]
struct DetailedChange<T> {
    #[serde(flatten)]
    change: ChangeReport,
    #[serde(flatten)]
    details: T,
}

/// Prints a change: `details` for programs, or the table `rows` above its message.
pub fn print_change(
    change: ChangeReport,
    details: impl Serialize,
    rows: &str,
    output: OutputFormat,
) -> Result<(), Failure> {
    match output {
        OutputFormat::Json => print_json("Change", &[DetailedChange { change, details }]),
        OutputFormat::Table => print(rows).and_then(|()| change.print(output)),
    }
}

fn move_table<'a>(moves: impl Iterator<Item = &'a OffsetMove>) -> String {
    let heads = ["TOPIC", ">PARTITION", ">BEFORE", ">AFTER"].map(str::to_owned);
    let rows = moves.map(|OffsetMove { topic, partition, before, after }| {
        [topic.clone(), partition.to_string(), cell(*before), after.to_string()]
    });
    table(&[heads].into_iter().chain(rows).collect::<Vec<_>>())
}

/// The first changes as a table, for a question.
pub fn moves_excerpt(moves: &OffsetMoves) -> String {
    let rows = move_table(moves.changes().take(QUESTION_ROWS_MAX));
    match moves.changes().count().saturating_sub(QUESTION_ROWS_MAX) {
        0 => rows.trim_end().to_owned(),
        more => format!("{rows}and {more} more; --dry-run lists all"),
    }
}

/// Prints all moves with their result.
pub fn print_moves(
    moves: &OffsetMoves,
    change: ChangeReport,
    output: OutputFormat,
) -> Result<(), Failure> {
    print_change(change, moves, &move_table(moves.partitions.iter()), output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_shows_the_first_changes_and_counts_the_others() {
        let moved = |partition| OffsetMove {
            topic: "t".to_owned(),
            partition,
            before: Some(1),
            after: partition.into(),
        };
        let excerpt = moves_excerpt(&OffsetMoves { partitions: (0..30).map(moved).collect() });
        let lines: Vec<&str> = excerpt.lines().collect();
        assert_eq!(lines.len(), QUESTION_ROWS_MAX + 2);
        assert!(lines[2].split_whitespace().eq(["t", "2", "1", "2"]), "{excerpt}");
        assert!(excerpt.ends_with("and 9 more; --dry-run lists all"), "{excerpt}");
    }
}
