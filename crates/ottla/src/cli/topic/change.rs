//! The steps that changes over the Kafka protocol share: connect, ask, report.

use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::limits::QUESTION_ROWS_MAX;
use serde::Serialize;

use crate::cli::change_report::ChangeReport;
use crate::cli::target::NodeAddress;
use crate::output::{OutputFormat, print, print_json, table};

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

/// A change of a partition's log start, or of its committed offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OffsetMove {
    pub topic: String,
    pub partition: i32,
    /// `None` for a partition without a committed offset.
    pub before: Option<i64>,
    pub after: i64,
}

impl OffsetMove {
    /// Whether the offset changes.
    pub fn is_change(&self) -> bool {
        self.before != Some(self.after)
    }

    /// The records that the move passes: negative backwards.
    pub fn distance(&self) -> i64 {
        self.before.map_or(0, |before| self.after.saturating_sub(before))
    }
}

/// The moves of one command.
#[derive(Debug, Default, Serialize)]
pub struct OffsetMoves {
    pub partitions: Vec<OffsetMove>,
}

impl OffsetMoves {
    /// Those that change an offset.
    pub fn changes(&self) -> impl Iterator<Item = &OffsetMove> {
        self.partitions.iter().filter(|one| one.is_change())
    }

    /// The first changes as a table, for a question.
    pub fn excerpt(&self) -> String {
        let rows = move_table(self.changes().take(QUESTION_ROWS_MAX));
        match self.changes().count().saturating_sub(QUESTION_ROWS_MAX) {
            0 => rows.trim_end().to_owned(),
            more => format!("{rows}and {more} more; --dry-run lists all"),
        }
    }

    /// Prints all of them with their result.
    pub fn print(&self, change: ChangeReport, output: OutputFormat) -> Result<(), Failure> {
        print_change(change, self, &move_table(self.partitions.iter()), output)
    }
}

fn move_table<'a>(moves: impl Iterator<Item = &'a OffsetMove>) -> String {
    let heads = ["TOPIC", ">PARTITION", ">BEFORE", ">AFTER"].map(str::to_owned);
    let rows = moves.map(|OffsetMove { topic, partition, before, after }| {
        [topic.clone(), partition.to_string(), cell(*before), after.to_string()]
    });
    table(&[heads].into_iter().chain(rows).collect::<Vec<_>>())
}

/// The cell of a value that may be missing.
pub fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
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
        let excerpt = OffsetMoves { partitions: (0..30).map(moved).collect() }.excerpt();
        let lines: Vec<&str> = excerpt.lines().collect();
        assert_eq!(lines.len(), QUESTION_ROWS_MAX + 2);
        assert!(lines[2].split_whitespace().eq(["t", "2", "1", "2"]), "{excerpt}");
        assert!(excerpt.ends_with("and 9 more; --dry-run lists all"), "{excerpt}");
    }
}
