//! The summary of several runs, and the notation of figures and tables.

use std::fmt;

use ottla_benches::latency::median;

/// The median of some samples, and their range.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub least: f64,
    pub median: f64,
    pub most: f64,
}

impl Spread {
    /// `None` without a sample. The samples may have any order.
    pub fn of(samples: &[f64]) -> Option<Self> {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        Some(Self { least: *sorted.first()?, median: median(&sorted)?, most: *sorted.last()? })
    }

    /// Whether the two ranges have a figure in common.
    pub fn overlaps(self, other: Self) -> bool {
        self.least <= other.most && other.least <= self.most
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [least, median, most] = [self.least, self.median, self.most].map(three_digits);
        if least == most { write!(f, "{median}") } else { write!(f, "{median} ({least}–{most})") }
    }
}

/// The summary of samples as a table's cell; empty without a sample.
pub fn cell(samples: &[f64]) -> String {
    Spread::of(samples).map(|spread| spread.to_string()).unwrap_or_default()
}

/// The ratio of two medians; `None` when either is missing or the divisor is zero.
pub fn ratio(dividend: &[f64], divisor: &[f64]) -> Option<f64> {
    Some(Spread::of(dividend)?.median / Spread::of(divisor)?.median)
        .filter(|ratio| ratio.is_finite())
}

/// A ratio as a table's cell. A small one keeps two significant digits, so that it never reads as zero.
pub fn ratio_cell(ratio: Option<f64>) -> String {
    match ratio {
        Some(small) if small > 0.0 && small < 0.1 => {
            let decimals = 1 + (-small.log10()).ceil() as usize;
            format!("{small:.decimals$}")
        }
        Some(ratio) => three_digits(ratio),
        None => String::new(),
    }
}

/// Three digits, thousands apart.
pub fn three_digits(figure: f64) -> String {
    let digits = match figure.abs() {
        below if below < 10.0 => 2,
        below if below < 100.0 => 1,
        _ => 0,
    };
    let plain = format!("{figure:.digits$}");
    let (whole, rest) = plain.split_at(plain.find('.').unwrap_or(plain.len()));
    let mut text = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    text + rest
}

/// A Markdown table; empty without a row.
pub fn table<const COLUMNS: usize>(
    head: [&str; COLUMNS],
    rows: impl Iterator<Item = [String; COLUMNS]>,
) -> String {
    let line = |cells: [String; COLUMNS]| {
        format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
    };
    let body: String = rows.map(line).collect();
    if body.is_empty() {
        return body;
    }
    line(head.map(str::to_owned)) + &line(head.map(|_| "---".to_owned())) + &body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits_and_thousands_apart() {
        for (figure, text) in
            [(0.0712, "0.07"), (12.34, "12.3"), (842.4, "842"), (2_134_567.0, "2,134,567")]
        {
            assert_eq!(three_digits(figure), text);
        }
    }

    #[test]
    fn a_cell_has_the_median_and_the_range_of_unsorted_samples() {
        assert_eq!(cell(&[900.0, 100.0, 200.0]), "200 (100–900)");
        assert_eq!(cell(&[300.0, 100.0]), "200 (100–300)", "not the greater of two");
        assert_eq!(cell(&[100.0]), "100");
        assert_eq!(cell(&[]), "");
    }

    #[test]
    fn a_small_ratio_is_not_rounded_to_zero() {
        assert_eq!(ratio_cell(ratio(&[0.26], &[2_000.0])), "0.00013");
        assert_eq!(ratio_cell(ratio(&[1.0], &[2.0])), "0.50");
        assert_eq!(ratio_cell(ratio(&[1.0], &[0.0])), "");
        assert_eq!(ratio_cell(ratio(&[1.0], &[])), "");
    }

    #[test]
    fn a_bar_in_a_cell_does_not_end_it() {
        let text = table(["a", "b"], [["x|y".to_owned(), "z".to_owned()]].into_iter());
        assert_eq!(text, "| a | b |\n| --- | --- |\n| x\\|y | z |\n");
        assert_eq!(table(["a"], std::iter::empty()), "");
    }
}
