//! `ottla-benches publish`: writes the saved results into `docs/performance.md`, `docs/plots/` and the README.
//!
//! Every region is written anew, so the pages never mix two sets of results. A case is published with
//! all of its rows, won or lost, or not at all ([`check`]). Targets and the baseline are never published.
//! No file changes before all pages are rendered.

mod clients;
mod curves;
mod plot;
mod regions;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::report::Row;
use crate::results::{self, CaseResult, Provenance};
use crate::spread::{cell, ratio, ratio_cell, table};
use crate::targets::zones::{
    BULK_CROSSINGS, JAVA_CPU, JAVA_FULL_SPEED, LIFE, PLAIN_LIFE, SYNCHRONOUS_SIZES,
};
use crate::targets::{CATCH_UP_WARM, Measure};

const PAGE: &str = "docs/performance.md";
const README: &str = "README.md";
const PLOTS: &str = "docs/plots";
/// Fewer samples have no median that ignores an outlier.
const RUNS_MIN: usize = 3;

/// A region of [`PAGE`] with the rows of some cases.
struct Section {
    region: &'static str,
    cases: &'static [&'static str],
    shape: SectionShape,
}

/// The content of a section.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SectionShape {
    /// A table of Ottla's figures.
    Alone,
    /// A table of both sides.
    Compared,
    /// The same with a bar chart of this title.
    Bars(&'static str),
    /// The same, with the curves of the case `offered`.
    Curves,
    /// The table of the case `clients`.
    Libraries,
}

const SECTIONS: [Section; 9] = [
    Section { region: "life", cases: &["life", "life-http"], shape: SectionShape::Compared },
    Section { region: "offered", cases: &["offered"], shape: SectionShape::Curves },
    Section { region: "single-records", cases: &["single-records"], shape: SectionShape::Compared },
    Section { region: "clients", cases: &["clients"], shape: SectionShape::Libraries },
    Section { region: "share", cases: &["share"], shape: SectionShape::Compared },
    Section { region: "transactions", cases: &["transactions"], shape: SectionShape::Compared },
    Section { region: "wide", cases: &["markers", "wide-streams"], shape: SectionShape::Alone },
    Section {
        region: "one-node",
        cases: &["throughput", "tls"],
        shape: SectionShape::Bars("One node of Kafka and of Ottla"),
    },
    Section { region: "footprint", cases: &["memory", "start"], shape: SectionShape::Alone },
];

/// The rows of the README.
const HEADLINE: [Measure; 9] = [
    LIFE.whole,
    PLAIN_LIFE.whole,
    LIFE.with_store,
    BULK_CROSSINGS,
    JAVA_CPU,
    JAVA_FULL_SPEED,
    SYNCHRONOUS_SIZES[0].1,
    SYNCHRONOUS_SIZES[2].1,
    CATCH_UP_WARM[0],
];

/// The cases of all sections.
pub fn cases() -> Vec<String> {
    SECTIONS.iter().flat_map(|section| section.cases).map(|case| (*case).to_owned()).collect()
}

/// Publishes the results that are saved in a checkout, and prints the cases that it leaves out.
pub fn run(root: &Path) -> Result<()> {
    let saved = results::load(root)?;
    let results = publishable(&saved);
    let machine = &results.first().context("no saved result can be published")?.provenance.machine;
    let same_machine = results.iter().all(|result| result.provenance.machine == *machine);
    ensure!(
        same_machine,
        "the results are of several machines; remove target/bench and measure again"
    );

    let mut contents = vec![("run", format!("Machine: {machine}.\n\n{}", commands(&results)))];
    let mut plots = Vec::new();
    for section in &SECTIONS {
        let (content, plot) = section.render(&results);
        contents.push((section.region, content));
        plots.push((root.join(PLOTS).join(format!("{}.svg", section.region)), plot));
    }
    let page = filled(&root.join(PAGE), &contents)?;
    let readme = filled(&root.join(README), &[("headline", headline(&results))])?;

    fs::create_dir_all(root.join(PLOTS))?;
    for (path, plot) in plots {
        match plot {
            Some(plot) => fs::write(path, plot)?,
            None if path.exists() => fs::remove_file(path)?,
            None => {}
        }
    }
    fs::write(root.join(PAGE), page)?;
    fs::write(root.join(README), readme)?;
    println!("Wrote {PAGE}, {PLOTS} and {README}.");
    Ok(())
}

/// The results that the sections show, in their order.
fn publishable(saved: &[CaseResult]) -> Vec<&CaseResult> {
    let mut results = Vec::new();
    for section in &SECTIONS {
        for case in section.cases {
            let result = saved.iter().find(|result| result.case == *case).context("not measured");
            match result.and_then(|result| check(result, section).map(|()| result)) {
                Ok(result) => results.push(result),
                Err(reason) => println!("Left out {case}: {reason}."),
            }
        }
    }
    results
}

/// Fails with the reason when a result contradicts the method that the page describes.
fn check(result: &CaseResult, section: &Section) -> Result<()> {
    let Provenance { is_debug_build, inherited_settings, .. } = &result.provenance;
    ensure!(!is_debug_build, "measured with a debug build");
    ensure!(inherited_settings.is_empty(), "measured with {}", inherited_settings.join(", "));
    let rows = result.report.rows();
    let has_kafka = rows.iter().any(|row| !row.kafka.is_empty());
    ensure!(has_kafka || section.shape == SectionShape::Alone, "measured without Kafka");
    for row in rows {
        let enough = row.ottla.len() >= RUNS_MIN && !(1..RUNS_MIN).contains(&row.kafka.len());
        ensure!(enough, "\"{}\" has fewer than {RUNS_MIN} runs", row.name);
    }
    Ok(())
}

impl Section {
    /// The content of its region, and its plot.
    fn render(&self, results: &[&CaseResult]) -> (String, Option<String>) {
        let own = results.iter().filter(|result| self.cases.contains(&result.case.as_str()));
        let rows: Vec<&Row> = own.flat_map(|result| result.report.rows()).collect();
        if rows.is_empty() {
            let command = Provenance::default().command(self.cases);
            return (format!("The published run lacks this table; `{command}` measures it."), None);
        }
        let picture = |title: &str| format!("![{title}](plots/{}.svg)", self.region);
        match self.shape {
            SectionShape::Alone => {
                let cells =
                    rows.iter().map(|row| [row.name.clone(), row.unit.clone(), cell(&row.ottla)]);
                (table(["Measure", "Unit", "Ottla"], cells), None)
            }
            SectionShape::Compared => (comparison(&rows), None),
            SectionShape::Bars(title) => {
                let picture = picture(&format!("{title}: the table above as bars"));
                (format!("{}\n{picture}", comparison(&rows)), plot::svg(title, &rows))
            }
            SectionShape::Curves => {
                let (points, others): (Vec<&Row>, Vec<&Row>) =
                    rows.iter().partition(|row| curves::is_point(row));
                let picture = picture("Throughput, cost and latency against the offered load");
                let content = format!(
                    "{picture}\n\n{}\n{}",
                    curves::cost_table(&points),
                    comparison(&others)
                );
                (content, Some(curves::svg(&points)))
            }
            SectionShape::Libraries => (clients::libraries(&rows), None),
        }
    }
}

/// A table that names the better side of each row.
fn comparison(rows: &[&Row]) -> String {
    let cells = rows.iter().map(|row| {
        let better = match row.beats(&row.kafka) {
            Some(true) => "Ottla",
            Some(false) => "Kafka",
            None if row.kafka.is_empty() => "",
            None => "unclear",
        };
        let (kafka, ottla) = (cell(&row.kafka), cell(&row.ottla));
        let ratio = ratio_cell(ratio(&row.ottla, &row.kafka));
        [row.name.clone(), row.unit.clone(), kafka, ottla, ratio, better.to_owned()]
    });
    table(["Measure", "Unit", "Kafka", "Ottla", "Ottla ÷ Kafka", "Better"], cells)
}

fn headline(results: &[&CaseResult]) -> String {
    let rows = || results.iter().flat_map(|result| result.report.rows());
    let chosen =
        HEADLINE.iter().filter_map(|measure| rows().find(|row| row.is(measure.name, measure.unit)));
    comparison(&chosen.collect::<Vec<_>>())
}

/// A table with a command for all cases of the same provenance.
fn commands(results: &[&CaseResult]) -> String {
    let mut groups: Vec<(&Provenance, Vec<&str>)> = Vec::new();
    for result in results {
        match groups.iter_mut().find(|(provenance, _)| **provenance == result.provenance) {
            Some((_, cases)) => cases.push(&result.case),
            None => groups.push((&result.provenance, vec![&result.case])),
        }
    }
    let cells = groups.iter().map(|(provenance, cases)| {
        let cases = if *cases == self::cases() { &["published"][..] } else { cases };
        let command = format!("`{}`", provenance.command(cases));
        [command, provenance.version.clone(), provenance.date.clone()]
    });
    table(["Command", "Binary", "Date"], cells)
}

/// The text of a page with these contents in its regions.
fn filled(path: &Path, contents: &[(&str, String)]) -> Result<String> {
    let mut page = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
    for (region, content) in contents {
        page =
            regions::replace(&page, region, content).with_context(|| path.display().to_string())?;
    }
    Ok(page)
}
