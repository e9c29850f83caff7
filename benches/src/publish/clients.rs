//! The table of the case `clients`.

use crate::cases::clients::{DEFAULTS, RECOMMENDED};
use crate::report::Row;
use crate::spread::{Spread, cell, table, three_digits};

/// A row for each library: its throughput with its range, and the medians of its cost on Ottla.
pub fn libraries(rows: &[&Row]) -> String {
    let suffix = format!(", {DEFAULTS}: throughput");
    let lines = rows.iter().filter_map(|row| {
        let library = row.name.strip_suffix(&suffix)?;
        let samples = |load: &str, column: &str| {
            let name = format!("{library}, {load}: {column}");
            rows.iter().find(|row| row.name == name).map_or(&[][..], |row| &row.ottla)
        };
        let cost = |load| {
            Spread::of(samples(load, "cost"))
                .map(|cost| three_digits(cost.median))
                .unwrap_or_default()
        };
        Some([
            library.to_owned(),
            cell(&row.kafka),
            cell(&row.ottla),
            cost(DEFAULTS),
            cell(samples(RECOMMENDED, "throughput")),
            cost(RECOMMENDED),
        ])
    });
    table(
        ["Library", "Kafka, MB/s", "Ottla, MB/s", "$ per TB", "Recommended, MB/s", "$ per TB"],
        lines,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::side::Side;

    #[test]
    fn a_row_has_both_sides_and_a_missing_figure_is_empty() {
        let mut report = Report::default();
        report.add_named("java, defaults: throughput", "MB/s", Side::Ottla, 20.0);
        report.add_named("java, defaults: throughput", "MB/s", Side::Kafka, 10.0);
        report.add_named("java, recommended: cost", "$ per TB", Side::Ottla, 3.0);
        let text = libraries(&report.rows().iter().collect::<Vec<_>>());
        assert!(text.ends_with("| java | 10.0 | 20.0 |  |  | 3.00 |\n"), "{text}");
    }
}
