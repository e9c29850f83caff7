//! The samples of a case, and their tables for the console: with targets, and beside the baseline.

use serde::{Deserialize, Serialize};

use crate::side::Side;
use crate::spread::{Spread, cell, ratio, ratio_cell, table, three_digits};
use crate::targets::{Measure, Target, is_rate};

/// A smaller change against the baseline counts as none.
const TOLERANCE_PERCENT: f64 = 5.0;

/// All samples, in the order in which their measures came first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report(Vec<Row>);

/// One measure, with a sample of each side for each run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    pub name: String,
    pub unit: String,
    target: Target,
    pub kafka: Vec<f64>,
    pub ottla: Vec<f64>,
    /// Private, so that no published table can show it.
    baseline: Vec<f64>,
}

impl Report {
    /// Adds a figure.
    pub fn add(&mut self, measure: Measure, side: Side, figure: f64) {
        self.add_named(measure.name, measure.unit, side, figure).target = measure.target;
    }

    /// The same for a measure that is no constant. A figure that is no number is printed and dropped.
    pub fn add_named(&mut self, name: &str, unit: &str, side: Side, figure: f64) -> &mut Row {
        println!("  {}: {name} {} {unit}", side.name(), three_digits(figure));
        let at = self.0.iter().position(|row| row.is(name, unit)).unwrap_or_else(|| {
            self.0.push(Row::new(name, unit));
            self.0.len() - 1
        });
        let row = &mut self.0[at];
        let samples = match side {
            Side::Kafka => &mut row.kafka,
            Side::Ottla => &mut row.ottla,
            Side::Baseline => &mut row.baseline,
        };
        if figure.is_finite() {
            samples.push(figure);
        }
        row
    }

    /// All measures.
    pub fn rows(&self) -> &[Row] {
        &self.0
    }

    /// A Markdown table of medians, with the range of the runs and the targets.
    pub fn table(&self) -> String {
        let head = ["Measure", "Unit", "Kafka", "Ottla", "Ottla ÷ Kafka", "Target", ""];
        table(head, self.0.iter().map(Row::beside_target))
    }

    /// A Markdown table of both binaries, after an empty line; nothing without a baseline.
    pub fn baseline_table(&self) -> String {
        let head = [
            "Measure",
            "Unit",
            "Baseline",
            "Ottla",
            "Baseline ÷ Kafka",
            "Ottla ÷ Kafka",
            "Change",
            "",
        ];
        let text = table(head, self.0.iter().filter_map(Row::beside_baseline));
        if text.is_empty() { text } else { format!("\n{text}") }
    }
}

impl Row {
    fn new(name: &str, unit: &str) -> Self {
        Self {
            name: name.to_owned(),
            unit: unit.to_owned(),
            target: Target::None,
            kafka: Vec::new(),
            ottla: Vec::new(),
            baseline: Vec::new(),
        }
    }

    /// Whether it is the row of this measure.
    pub fn is(&self, name: &str, unit: &str) -> bool {
        self.name == name && self.unit == unit
    }

    /// Whether every run of Ottla is better than every run of another side, or every one worse.
    /// `None` when the ranges overlap.
    pub fn beats(&self, other: &[f64]) -> Option<bool> {
        let (ottla, other) = (Spread::of(&self.ottla)?, Spread::of(other)?);
        (!ottla.overlaps(other)).then(|| (ottla.median > other.median) == is_rate(&self.unit))
    }

    fn beside_target(&self) -> [String; 7] {
        let median = Spread::of(&self.ottla).map(|spread| spread.median);
        let ratio = ratio(&self.ottla, &self.kafka);
        let (wanted, met) = match self.target {
            Target::TimesKafka(times) => {
                (format!("≥ {times} × Kafka"), ratio.map(|ratio| ratio >= times))
            }
            Target::WithinKafka(times) => {
                (format!("≤ {times} × Kafka"), ratio.map(|ratio| ratio <= times))
            }
            Target::AtLeast(least) => {
                (format!("≥ {}", three_digits(least)), median.map(|median| median >= least))
            }
            Target::AtMost(most) => {
                (format!("≤ {}", three_digits(most)), median.map(|median| median <= most))
            }
            Target::None => (String::new(), None),
        };
        let met = met.map_or("", |met| if met { "met" } else { "**missed**" }).to_owned();
        let (kafka, ottla) = (cell(&self.kafka), cell(&self.ottla));
        [self.name.clone(), self.unit.clone(), kafka, ottla, ratio_cell(ratio), wanted, met]
    }

    /// Both ratios divide by the same runs of Kafka, so they change as much as the medians do.
    fn beside_baseline(&self) -> Option<[String; 8]> {
        let change_percent = 100.0 * (ratio(&self.ottla, &self.baseline)? - 1.0);
        let verdict = match self.beats(&self.baseline) {
            _ if change_percent.abs() <= TOLERANCE_PERCENT => "same",
            None => "ranges overlap",
            Some(true) => "better",
            Some(false) => "**worse**",
        };
        Some([
            self.name.clone(),
            self.unit.clone(),
            cell(&self.baseline),
            cell(&self.ottla),
            ratio_cell(ratio(&self.baseline, &self.kafka)),
            ratio_cell(ratio(&self.ottla, &self.kafka)),
            format!("{change_percent:+.1} %"),
            verdict.to_owned(),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_below_its_target_is_missed() {
        let mut report = Report::default();
        let measure = Measure { name: "a", unit: "MB/s", target: Target::TimesKafka(2.0) };
        report.add(measure, Side::Kafka, 10.0);
        report.add(measure, Side::Ottla, 19.0);
        assert!(report.table().contains("| 10.0 | 19.0 | 1.90 | ≥ 2 × Kafka | **missed** |"));
        report.add(measure, Side::Ottla, 21.0);
        assert!(report.table().contains("| 20.0 (19.0–21.0) | 2.00 | ≥ 2 × Kafka | met |"));
        assert_eq!(report.baseline_table(), "");
    }

    #[test]
    fn a_change_against_the_baseline_is_judged_by_size_spread_and_unit() {
        for (unit, ottla, end) in [
            ("MB/s", [103.0, 105.0], "| 2.00 | 2.08 | +4.0 % | same |"),
            ("MB/s", [100.0, 120.0], "| 2.00 | 2.20 | +10.0 % | ranges overlap |"),
            ("MB/s", [109.0, 111.0], "| +10.0 % | better |"),
            ("MB per CPU second", [89.0, 91.0], "| -10.0 % | **worse** |"),
            ("ms", [109.0, 111.0], "| +10.0 % | **worse** |"),
        ] {
            let mut report = Report::default();
            for (baseline, ottla) in [99.0, 101.0].into_iter().zip(ottla) {
                report.add_named("a", unit, Side::Kafka, 50.0);
                report.add_named("a", unit, Side::Baseline, baseline);
                report.add_named("a", unit, Side::Ottla, ottla);
            }
            let text = report.baseline_table();
            assert!(text.trim_end().ends_with(end), "{text}");
        }
    }

    #[test]
    fn a_figure_that_json_cannot_hold_is_no_sample() {
        let mut report = Report::default();
        assert!(report.add_named("a", "ms", Side::Ottla, f64::NAN).ottla.is_empty());
    }
}
