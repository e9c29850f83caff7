//! Bar charts as SVG: a panel for each measure, with a bar for Kafka and one for Ottla.
//!
//! Every panel has a linear scale of its own that begins at zero. A bar ends at the median, and its
//! whisker spans the runs. The picture has its own background, so a page's theme does not matter.

use crate::report::Row;
use crate::spread::{Spread, three_digits};
use crate::targets::is_rate;

const COLUMNS: usize = 2;
/// All lengths are pixels.
const MARGIN: f64 = 16.0;
const HEAD_HEIGHT: f64 = 58.0;
const PANEL_WIDTH: f64 = 380.0;
const PANEL_HEIGHT: f64 = 88.0;
/// Room for the name of a side, left of its bar.
const LABEL_WIDTH: f64 = 44.0;
/// The length of the greatest sample. The median's figure needs the rest of the panel.
const SCALE_WIDTH: f64 = 260.0;
const BAR_HEIGHT: f64 = 14.0;

pub const INK: &str = "#1f2328";
pub const FAINT_INK: &str = "#59636e";
/// Orange and blue, which colour-blind readers can tell apart.
const SIDES: [(&str, &str); 2] = [("Kafka", "#e69f00"), ("Ottla", "#56a0e0")];

/// The picture of those rows that have both sides; `None` when no row has.
pub fn svg(title: &str, rows: &[&Row]) -> Option<String> {
    let compared = |row: &Row| Some([Spread::of(&row.kafka)?, Spread::of(&row.ottla)?]);
    let panels: Vec<String> =
        rows.iter().filter_map(|row| Some(panel(row, compared(row)?))).collect();
    if panels.is_empty() {
        return None;
    }
    let width = MARGIN + COLUMNS as f64 * PANEL_WIDTH;
    let height = HEAD_HEIGHT + panels.len().div_ceil(COLUMNS) as f64 * PANEL_HEIGHT;
    let title = escape(title);
    let mut text = format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img" font-family="sans-serif" font-size="12" fill="{INK}">
<title>{title}</title>
<rect width="{width}" height="{height}" rx="6" fill="#f6f8fa"/>
<text x="{MARGIN}" y="26" font-size="15" font-weight="bold">{title}</text>
<text x="{MARGIN}" y="44" fill="{FAINT_INK}">Bars are medians; whiskers span all runs. Each panel has its own scale, from zero.</text>
"##
    );
    for (at, panel) in panels.iter().enumerate() {
        let x = MARGIN + (at % COLUMNS) as f64 * PANEL_WIDTH;
        let y = HEAD_HEIGHT + (at / COLUMNS) as f64 * PANEL_HEIGHT;
        text += &format!("<g transform=\"translate({x} {y})\">\n{panel}</g>\n");
    }
    Some(text + "</svg>\n")
}

/// One measure, with the origin at its upper left corner.
fn panel(row: &Row, spreads: [Spread; 2]) -> String {
    let (name, unit) = (escape(&row.name), escape(&row.unit));
    let better = if is_rate(&row.unit) { "higher" } else { "lower" };
    let mut text = format!(
        r#"<text y="14" font-weight="bold">{name}</text>
<text y="29" fill="{FAINT_INK}">{unit}, {better} is better</text>
"#
    );
    let greatest = spreads[0].most.max(spreads[1].most);
    let scale = if greatest > 0.0 { SCALE_WIDTH / greatest } else { 0.0 };
    for (((side, colour), spread), top) in SIDES.into_iter().zip(spreads).zip([37.0, 55.0]) {
        let [least, most] = [spread.least, spread.most].map(|figure| LABEL_WIDTH + figure * scale);
        let (length, median) = (spread.median * scale, three_digits(spread.median));
        let (middle, baseline, label) = (top + BAR_HEIGHT / 2.0, top + 11.0, most + 6.0);
        text += &format!(
            r#"<text y="{baseline}">{side}</text>
<rect x="{LABEL_WIDTH}" y="{top}" width="{length:.1}" height="{BAR_HEIGHT}" fill="{colour}"/>
<path d="M{least:.1} {middle}m0 -4v8m0 -4H{most:.1}m0 -4v8" fill="none" stroke="{INK}"/>
<text x="{label:.1}" y="{baseline}">{median}</text>
"#
        );
    }
    text
}

/// Text as the content of an element.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::side::Side;

    fn plot(name: &str, samples: &[(Side, f64)]) -> Option<String> {
        let mut report = Report::default();
        for &(side, figure) in samples {
            report.add_named(name, "ms", side, figure);
        }
        svg("a & b", &[&report.rows()[0]])
    }

    #[test]
    fn bars_begin_at_zero_and_end_at_the_median() {
        let samples =
            [(Side::Kafka, 13.0), (Side::Ottla, 26.0), (Side::Ottla, 260.0), (Side::Ottla, 52.0)];
        let text = plot("a", &samples).unwrap();
        assert!(text.contains(r#"x="44" y="37" width="13.0""#), "{text}");
        assert!(text.contains(r#"x="44" y="55" width="52.0""#), "{text}");
        assert!(text.contains("M70.0 62m0 -4v8m0 -4H304.0"), "{text}");
        assert!(text.contains("ms, lower is better"));
    }

    #[test]
    fn markup_in_names_is_escaped_and_zeros_have_a_scale() {
        let text = plot("<x> &lt;", &[(Side::Kafka, 0.0), (Side::Ottla, 0.0)]).unwrap();
        assert!(text.contains(">&lt;x&gt; &amp;lt;<") && text.contains("<title>a &amp; b</title>"));
        assert!(!text.contains("NaN"));
    }

    #[test]
    fn a_measure_without_kafka_has_no_panel() {
        assert_eq!(plot("a", &[(Side::Ottla, 1.0), (Side::Baseline, 1.0)]), None);
    }
}
