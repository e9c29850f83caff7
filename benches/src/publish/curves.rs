//! The figures of the case `offered`: a table of costs, and line charts as SVG. Both axes are logarithmic.

use super::plot::{FAINT_INK, INK};
use crate::cases::offered::{FIGURES, RATES, TUNINGS, point};
use crate::report::Row;
use crate::spread::{Spread, table, three_digits};

/// The spread at each rate.
type Curve = [Option<Spread>; RATES.len()];

/// Name, colour and dashes of each curve, which colour-blind readers can tell apart.
const STYLES: [(&str, &str, &str); 4] = [
    ("Kafka, default", "#e69f00", "none"),
    ("Kafka, tuned", "#e69f00", "6 4"),
    ("Ottla, default", "#0072b2", "none"),
    ("Ottla, tuned", "#0072b2", "6 4"),
];

/// A server keeps up with a load if it takes this part of it.
const KEPT_UP: f64 = 0.9;

/// All lengths are pixels.
const PANEL_WIDTH: f64 = 390.0;
const PANEL_HEIGHT: f64 = 250.0;
const HEAD_HEIGHT: f64 = 40.0;

/// The area of the curves within a panel.
const LEFT: f64 = 64.0;
const WIDTH: f64 = 300.0;
const TOP: f64 = 34.0;
const BOTTOM: f64 = 204.0;

/// Whether a row is a point of a curve.
pub fn is_point(row: &Row) -> bool {
    FIGURES.iter().any(|(figure, _)| row.name.starts_with(&format!("{figure} at ")))
}

/// The curves of a figure, in the order of [`STYLES`].
fn curves(rows: &[&Row], figure: &str) -> [Curve; 4] {
    let curve = |is_kafka: bool, (tuning, _): (&str, &str)| {
        RATES.map(|rate| {
            let name = point(tuning, rate, figure);
            let row = rows.iter().find(|row| row.name == name)?;
            Spread::of(if is_kafka { &row.kafka } else { &row.ottla })
        })
    };
    let [default, tuned] = TUNINGS;
    [curve(true, default), curve(true, tuned), curve(false, default), curve(false, tuned)]
}

/// The dollars and the median latency at each rate. A cell is empty where the server does not keep up, so that all costs
/// of a row are those of the same throughput.
pub fn cost_table(rows: &[&Row]) -> String {
    let [throughput, cost, latency, _] = FIGURES.map(|(figure, _)| curves(rows, figure));
    let lines = RATES.into_iter().enumerate().filter_map(|(at, rate)| {
        let cell = |curve: usize| {
            throughput[curve][at].filter(|taken| taken.median >= KEPT_UP * rate)?;
            Some(format!(
                "${}; {} ms",
                three_digits(cost[curve][at]?.median),
                three_digits(latency[curve][at]?.median)
            ))
        };
        let cells = [0, 1, 2, 3].map(cell);
        let has_figures = cells.iter().any(Option::is_some);
        let [first, second, third, fourth] = cells.map(Option::unwrap_or_default);
        has_figures.then(|| [rate.to_string(), first, second, third, fourth])
    });
    let [first, second, third, fourth] = STYLES.map(|(name, ..)| name);
    table(["MB/s", first, second, third, fourth], lines)
}

/// The picture of all figures.
pub fn svg(rows: &[&Row]) -> String {
    let width = 2.0 * PANEL_WIDTH;
    let height = HEAD_HEIGHT + 2.0 * PANEL_HEIGHT;
    let mut text = format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img" font-family="sans-serif" font-size="12" fill="{INK}">
<title>A Java producer against the offered load</title>
<rect width="{width}" height="{height}" rx="6" fill="#f6f8fa"/>
"##
    );
    for (at, (name, colour, dashes)) in STYLES.into_iter().enumerate() {
        let x = 64 + 160 * at;
        text += &format!(
            r#"<path d="M{x} 22h30" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/><text x="{x}" dx="36" y="26">{name}</text>
"#
        );
    }
    for (at, (figure, unit)) in FIGURES.into_iter().enumerate() {
        let x = PANEL_WIDTH * (at % 2) as f64;
        let y = HEAD_HEIGHT + PANEL_HEIGHT * (at / 2) as f64;
        let panel = panel(&format!("{figure}, {unit}"), &curves(rows, figure));
        text += &format!("<g transform=\"translate({x} {y})\">\n{panel}</g>\n");
    }
    text + "</svg>\n"
}

fn x_of(rate: f64) -> f64 {
    let above_first = |rate: f64| (rate / RATES[0]).log10();
    LEFT + WIDTH * above_first(rate) / above_first(RATES[RATES.len() - 1])
}

/// A curve joins the medians, and its whiskers span the runs.
fn panel(title: &str, curves: &[Curve]) -> String {
    let exponent = |figure: f64| figure.max(RATES[0]).log10();
    let exponents = || {
        curves
            .iter()
            .flatten()
            .flatten()
            .flat_map(|spread| [spread.least, spread.most])
            .map(exponent)
    };
    let lowest = exponents().reduce(f64::min).unwrap_or(0.0).floor();
    let highest = exponents().fold(lowest + 1.0, f64::max).ceil();
    let y_of =
        |figure: f64| BOTTOM - (BOTTOM - TOP) * (exponent(figure) - lowest) / (highest - lowest);
    let mut text = format!(
        r#"<text x="{LEFT}" y="20" font-weight="bold">{title}</text>
<text x="{LEFT}" y="238" fill="{FAINT_INK}">offered MB/s</text>
"#
    );
    for figure in (lowest as i32..=highest as i32).map(|power| 10_f64.powi(power)) {
        let y = y_of(figure);
        text += &format!(
            r##"<path d="M{LEFT} {y:.1}h{WIDTH}" stroke="#d1d9e0"/><text x="{LEFT}" dx="-6" y="{y:.1}" dy="4" text-anchor="end">{figure}</text>
"##
        );
    }
    for rate in RATES {
        let x = x_of(rate);
        text += &format!("<text x=\"{x:.1}\" y=\"221\" text-anchor=\"middle\">{rate}</text>\n");
    }
    for (curve, (_, colour, dashes)) in curves.iter().zip(STYLES) {
        let measured = || {
            RATES.into_iter().zip(curve).filter_map(|(rate, spread)| Some((x_of(rate), (*spread)?)))
        };
        let points: Vec<String> =
            measured().map(|(x, spread)| format!("{x:.1},{:.1}", y_of(spread.median))).collect();
        let points = points.join(" ");
        let whiskers: String = measured()
            .map(|(x, spread)| {
                format!("M{x:.1} {:.1}V{:.1}", y_of(spread.least), y_of(spread.most))
            })
            .collect();
        text += &format!(
            r#"<polyline points="{points}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/><path d="{whiskers}" stroke="{colour}"/>
"#
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::side::Side;

    #[test]
    fn a_curve_spans_whole_powers_of_ten_and_skips_a_missing_figure() {
        let mut curve = Curve::default();
        curve[0] = Spread::of(&[10.0]);
        curve[RATES.len() - 1] = Spread::of(&[1_000.0]);
        let text = panel("p50, ms", &[curve]);
        assert!(text.contains(r#"points="64.0,204.0 364.0,34.0""#), "{text}");
        assert!(text.contains(">100<") && !text.contains("NaN"));
    }

    #[test]
    fn costs_are_shown_only_at_the_offered_throughput() {
        let mut report = Report::default();
        for (side, taken) in [(Side::Kafka, 12.0), (Side::Ottla, 19.9)] {
            for (figure, unit) in FIGURES {
                report.add_named(&point("default", 20.0, figure), unit, side, taken);
            }
        }
        let text = cost_table(&report.rows().iter().collect::<Vec<_>>());
        assert!(text.ends_with("--- |\n| 20 |  |  | $19.9; 19.9 ms |  |\n"), "{text}");
        assert!(report.rows().iter().all(is_point));
    }
}
