//! The report of `ottla controller restore` without `--at`.

use ottla_cli_kit::output::{printable, table};
use ottla_operations::{ArchiveGaps, RestoreOutcome, RestoreReport};
use serde::Serialize;

use super::losses::Losses;

/// Objects, and partitions, that are listed by name. Further ones are counted.
const LISTED_MAX: usize = 20;

/// The report as JSON.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreItem {
    cluster: String,
    snapshot: Option<u64>,
    log_pieces: u64,
    archived_up_to: u64,
    /// The entry that the cluster is known to have reached, if the archive ends before it.
    reached_entry: Option<u64>,
    damaged_snapshots: Vec<String>,
    later_objects: LaterObjects,
    missing_objects: usize,
    missing_records: Vec<String>,
    #[serde(flatten)]
    losses: Losses,
}

/// The objects after the archive's end.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct LaterObjects {
    objects: u64,
    records: u64,
    unknown_topic_records: u64,
    refused_records: u64,
    left_out: Vec<String>,
    partitions_in_other_order: Vec<String>,
    kept_as_foreign: Vec<String>,
}

impl RestoreItem {
    /// The content of [`restore_text`].
    pub fn new(
        RestoreOutcome { report, kept, aborted }: &RestoreOutcome,
        gaps: &ArchiveGaps,
    ) -> Self {
        let RestoreReport { archived, archived_up_to, recommitted } = report;
        Self {
            cluster: archived.state.cluster().to_string(),
            snapshot: archived.snapshot.map(|applied| applied.0),
            log_pieces: archived.pieces,
            archived_up_to: *archived_up_to,
            reached_entry: gaps.height.map(|height| height.0).filter(|at| at > archived_up_to),
            damaged_snapshots: archived.damaged.clone(),
            later_objects: LaterObjects {
                objects: recommitted.objects,
                records: recommitted.records,
                unknown_topic_records: recommitted.unknown_topic_records,
                refused_records: recommitted.refused_records,
                left_out: recommitted.left_out.clone(),
                partitions_in_other_order: recommitted.shared_partitions.clone(),
                kept_as_foreign: kept.iter().map(ToString::to_string).collect(),
            },
            missing_objects: gaps.missing_objects,
            missing_records: gaps.losses(),
            losses: Losses::new(aborted),
        }
    }
}

/// The counts, and everything that the restored cluster lacks.
pub fn restore_text(
    RestoreOutcome { report, kept, aborted }: &RestoreOutcome,
    gaps: &ArchiveGaps,
) -> String {
    let RestoreReport { archived, archived_up_to, recommitted } = report;
    let snapshot = archived.snapshot.map_or("none".to_owned(), |applied| applied.0.to_string());
    let rows = [
        ("cluster", archived.state.cluster().to_string()),
        ("snapshot", snapshot),
        ("log pieces", archived.pieces.to_string()),
        ("archived up to", archived_up_to.to_string()),
        ("objects after it", recommitted.objects.to_string()),
        ("records in them", recommitted.records.to_string()),
        ("of unknown topics", recommitted.unknown_topic_records.to_string()),
        ("refused", recommitted.refused_records.to_string()),
        ("left out", recommitted.left_out.len().to_string()),
        ("in other order", recommitted.shared_partitions.len().to_string()),
        ("kept as foreign", kept.len().to_string()),
        ("missing objects", gaps.missing_objects.to_string()),
    ];
    let mut text = table(&rows.map(|(name, value)| [name.to_owned(), value]));
    let notes = archived.damaged.iter().chain(&recommitted.left_out);
    for note in notes.clone().take(LISTED_MAX) {
        text.push_str(&format!("{}\n", printable(note)));
    }
    if notes.clone().count() > LISTED_MAX {
        text.push_str(&format!("and {} more\n", notes.count() - LISTED_MAX));
    }
    text.push_str(&other_order_text(&recommitted.shared_partitions));
    text.extend(gaps.losses().iter().map(|line| format!("{line}\n")));
    text.push('\n');
    if let Some(first) = kept.first() {
        text.push_str(&format!(
            "The refused records and those of unknown topics stay in {} foreign objects, such as \
             {first}.\nOnly `ottla sweep run --foreign` deletes them.\n",
            kept.len()
        ));
    }
    if gaps.missing_objects > 0 {
        text.push_str("Run `ottla fsck --repair` so that consumers skip the missing records. It also rebuilds index objects.\n");
    }
    text.push_str(&lost_changes_text(*archived_up_to, gaps));
    text.push_str(&Losses::new(aborted).text(
        "Clients get success for the following only once it is archived. It is undone if they got \
         none,\nif the archive was switched off, or if this bucket is a copy from before it:",
    ));
    text
}

/// The lines about the time after the archive's end.
fn lost_changes_text(archived_up_to: u64, gaps: &ArchiveGaps) -> String {
    match gaps.height.filter(|height| height.0 > archived_up_to) {
        Some(height) => format!(
            "The archive has a gap: it ends at Raft log entry {archived_up_to}, but the cluster \
             had reached entry {}.\nIf every controller stopped with exit code 0, no client relies \
             on those entries.\nOtherwise changes of these kinds may be lost:\n",
            height.0
        ),
        None => {
            let rest = "All other records of complete objects are there. ";
            format!(
                "{}Changes after Raft log entry {archived_up_to}, usually\nthose of the last \
                 second, are lost:\n",
                if gaps.loses_records() { "" } else { rest }
            )
        }
    }
}

/// The line about partitions whose last records may have other offsets than clients saw.
fn other_order_text(partitions: &[String]) -> String {
    if partitions.is_empty() {
        return String::new();
    }
    let named = first_names(partitions);
    format!("The last records may have different offsets than clients saw in {named}\n")
}

/// The first names of a list, and the number of the others.
pub fn first_names(names: &[String]) -> String {
    let named = names[..names.len().min(LISTED_MAX)].join(", ");
    match names.len().saturating_sub(LISTED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_archive_without_a_gap_claims_all_records() {
        const CLAIM: &str = "All other records";
        assert!(lost_changes_text(7, &ArchiveGaps::default()).starts_with(CLAIM));
        let missing = ArchiveGaps { missing_objects: 1, ..ArchiveGaps::default() };
        assert!(!lost_changes_text(7, &missing).contains(CLAIM));
        let height = Some(ottla_model::AppliedIndex(90));
        let behind = lost_changes_text(7, &ArchiveGaps { height, ..ArchiveGaps::default() });
        assert!(behind.contains("entry 7, but the cluster had reached entry 90"), "{behind}");
        assert!(!behind.contains(CLAIM));
    }

    #[test]
    fn partitions_in_another_order_are_named_and_further_ones_counted() {
        let partitions: Vec<_> = (0..22).map(|index| format!("fruit-{index}")).collect();
        assert_eq!(other_order_text(&[]), "");
        let few = other_order_text(&partitions[..2]);
        assert!(few.ends_with(" in fruit-0, fruit-1\n"), "{few}");
        let many = other_order_text(&partitions);
        assert!(many.ends_with(", fruit-18, fruit-19 and 2 more\n"), "{many}");
    }
}
