//! `ottla-benches publish clients`: the tables of the cases `clients` and `classes`, and the plot of the classes.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{PAGE, PLOTS, RUNS_MIN, curves, filled};
use crate::cases::classes::{CLASSES, FIGURES, RATES, label};
use crate::cases::clients::{FULL_SPEED, LOW_RATE, RECOMMENDED};
use crate::report::Row;
use crate::results::{self, CaseResult};
use crate::spread::{Spread, table, three_digits};

/// Replaces the regions of both cases, and leaves the others.
pub fn run(root: &Path) -> Result<()> {
    let saved = results::load(root)?;
    let (clients, classes) = (result(&saved, "clients")?, result(&saved, "classes")?);
    let libraries = [LOW_RATE, FULL_SPEED].map(|load| libraries(clients, load)).join("\n");
    let picture = "![Latency and cost of each class against the rate](plots/classes.svg)";
    let contents = [
        ("clients", format!("{}\n\n{libraries}", origin(clients))),
        ("classes", format!("{}\n\n{picture}", origin(classes))),
    ];
    let page = filled(&root.join(PAGE), &contents)?;
    let panels = FIGURES.map(|(name, unit)| {
        let figure =
            |class, rate| median(&row(classes, &format!("{}: {name}", label(class, rate)))?.ottla);
        let curves = CLASSES.map(|class| RATES.map(|rate| figure(class, rate)));
        (format!("{name}, {unit}"), curves)
    });
    fs::write(root.join(PLOTS).join("classes.svg"), curves::svg(&panels))?;
    fs::write(root.join(PAGE), page)?;
    println!("Wrote {PAGE} and {PLOTS}/classes.svg.");
    Ok(())
}

fn result<'a>(saved: &'a [CaseResult], case: &str) -> Result<&'a CaseResult> {
    let result = saved.iter().find(|result| result.case == case);
    let result = result.with_context(|| format!("{case} is not measured; run make bench"))?;
    let has_runs = result.report.rows().iter().all(|row| row.ottla.len() >= RUNS_MIN);
    ensure!(has_runs, "{case} has fewer than {RUNS_MIN} runs");
    ensure!(result.provenance.inherited_settings.is_empty(), "{case} ran with OTTLA__ settings");
    Ok(result)
}

fn origin(result: &CaseResult) -> String {
    let provenance = &result.provenance;
    let build =
        if provenance.is_debug_build { ", with a debug build of the benchmark" } else { "" };
    format!("`{}`{build}.", provenance.command(&[&result.case]))
}

fn row<'a>(result: &'a CaseResult, name: &str) -> Option<&'a Row> {
    result.report.rows().iter().find(|row| row.name == name)
}

fn median(samples: &[f64]) -> Option<f64> {
    Spread::of(samples).map(|spread| spread.median)
}

/// A row for each library. A cell has Ottla's median, and Kafka's in brackets.
fn libraries(result: &CaseResult, load: &str) -> String {
    let suffix = format!(", {load}: p50");
    let names = result.report.rows().iter().filter_map(|row| row.name.strip_suffix(&suffix));
    let cell = |name: String| {
        let row = row(result, &name)?;
        let kafka = median(&row.kafka).map(|kafka| format!(" ({})", three_digits(kafka)));
        Some(three_digits(median(&row.ottla)?) + &kafka.unwrap_or_default())
    };
    let rows = names.map(|library| {
        let of = |load, column| cell(format!("{library}, {load}: {column}")).unwrap_or_default();
        let [p50, p99, cost] = ["p50", "p99", "cost"].map(|column| of(load, column));
        [library.to_owned(), of(load, "throughput"), p50, p99, cost, of(RECOMMENDED, "throughput")]
    });
    let head = format!("Defaults, {load}");
    if load == FULL_SPEED {
        return table(
            [&head, "MB/s", "p50, ms", "p99, ms", "$ a month", "MB/s, recommended"],
            rows,
        );
    }
    let rows =
        rows.map(|[library, throughput, p50, p99, cost, _]| [library, throughput, p50, p99, cost]);
    table([&head, "MB/s", "p50, ms", "p99, ms", "$ a month"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::results::Provenance;
    use crate::side::Side;

    #[test]
    fn a_cell_has_both_sides_and_a_missing_figure_is_empty() {
        let mut report = Report::default();
        report.add_named("java, full speed: p50", "ms", Side::Ottla, 20.0);
        report.add_named("java, full speed: p50", "ms", Side::Kafka, 10.0);
        report.add_named("java, recommended: throughput", "MB/s", Side::Ottla, 30.0);
        let (case, provenance) = ("clients".to_owned(), Provenance::default());
        let result = CaseResult { case, provenance, seconds: 1.0, report };
        let text = libraries(&result, FULL_SPEED);
        assert!(text.ends_with("| java |  | 20.0 (10.0) |  |  | 30.0 |\n"), "{text}");
        assert_eq!(libraries(&result, LOW_RATE), "");
    }
}
