//! Line charts as SVG: a panel for each figure, with a curve for each write class. Both axes are logarithmic.

use super::plot::{FAINT_INK, INK};
use crate::cases::classes::{CLASSES, RATES};

/// The medians of each class at each rate.
pub type Curves = [[Option<f64>; RATES.len()]; CLASSES.len()];

/// All lengths are pixels.
const PANEL_WIDTH: f64 = 270.0;
const HEIGHT: f64 = 300.0;
/// The area of the curves within a panel.
const LEFT: f64 = 56.0;
const WIDTH: f64 = 190.0;
const TOP: f64 = 80.0;
const BOTTOM: f64 = 250.0;
/// Colour and dashes of each class, which colour-blind readers can tell apart.
const STYLES: [(&str, &str); 3] = [("#0072b2", "none"), ("#009e73", "2 4"), ("#e69f00", "8 4")];

/// The picture of panels with these titles.
pub fn svg(panels: &[(String, Curves)]) -> String {
    let width = PANEL_WIDTH * panels.len() as f64;
    let mut text = format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{HEIGHT}" viewBox="0 0 {width} {HEIGHT}" role="img" font-family="sans-serif" font-size="12" fill="{INK}">
<title>Write classes against the rate</title>
<rect width="{width}" height="{HEIGHT}" rx="6" fill="#f6f8fa"/>
<text x="16" y="26" font-size="15" font-weight="bold">Produce to poll, and cost</text>
"##
    );
    for (at, (class, (colour, dashes))) in CLASSES.into_iter().zip(STYLES).enumerate() {
        let x = 300 + 140 * at;
        text += &format!(
            r#"<path d="M{x} 22h30" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/><text x="{x}" dx="36" y="26">{class}</text>
"#
        );
    }
    for (at, (title, curves)) in panels.iter().enumerate() {
        let x = PANEL_WIDTH * at as f64;
        text += &format!("<g transform=\"translate({x} 0)\">\n{}</g>\n", panel(title, curves));
    }
    text + "</svg>\n"
}

fn x_of(rate: u32) -> f64 {
    let above_first = |rate: u32| (f64::from(rate) / f64::from(RATES[0])).log10();
    LEFT + WIDTH * above_first(rate) / above_first(RATES[RATES.len() - 1])
}

fn panel(title: &str, curves: &Curves) -> String {
    let exponent = |figure: f64| figure.max(1.0).log10();
    let exponents = || curves.iter().flatten().flatten().map(|figure| exponent(*figure));
    let lowest = exponents().reduce(f64::min).unwrap_or(0.0).floor();
    let highest = exponents().fold(lowest + 1.0, f64::max).ceil();
    let y_of = |exponent: f64| BOTTOM - (BOTTOM - TOP) * (exponent - lowest) / (highest - lowest);
    let mut text = format!(
        r#"<text x="{LEFT}" y="62" font-weight="bold">{title}</text>
<text x="{LEFT}" y="286" fill="{FAINT_INK}">records of 1 KiB per second</text>
"#
    );
    for power in lowest as u32..=highest as u32 {
        let (y, figure) = (y_of(f64::from(power)), 10u64.pow(power));
        text += &format!(
            r##"<path d="M{LEFT} {y:.1}h{WIDTH}" stroke="#d1d9e0"/><text x="{LEFT}" dx="-6" y="{y:.1}" dy="4" text-anchor="end">{figure}</text>
"##
        );
    }
    for rate in RATES {
        let x = x_of(rate);
        text += &format!("<text x=\"{x:.1}\" y=\"268\" text-anchor=\"middle\">{rate}</text>\n");
    }
    for (curve, (colour, dashes)) in curves.iter().zip(STYLES) {
        let points = RATES.into_iter().zip(curve).filter_map(|(rate, figure)| {
            Some(format!("{:.1},{:.1}", x_of(rate), y_of(exponent((*figure)?))))
        });
        let points = points.collect::<Vec<_>>().join(" ");
        text += &format!(
            r#"<polyline points="{points}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/>
"#
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_curve_spans_whole_powers_of_ten_and_skips_a_missing_figure() {
        let curves = [[Some(10.0), None, None, Some(1_000.0)], [None; 4], [None; 4]];
        let text = svg(&[("p50, ms".to_owned(), curves)]);
        assert!(text.contains(r#"points="56.0,250.0 246.0,80.0""#), "{text}");
        assert!(text.contains(">100<") && !text.contains("NaN"));
    }
}
