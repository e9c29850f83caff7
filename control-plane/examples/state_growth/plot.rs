//! The state against time, as SVG.

use crate::gib;
use crate::model::GrowthSample;

/// Colour and dashes of each load, which colour-blind readers can tell apart.
const STYLES: [(&str, &str); 6] = [
    ("#56b4e9", "12 3 2 3"),
    ("#cc79a7", "4 4"),
    ("#d55e00", "1 5"),
    ("#0072b2", "none"),
    ("#009e73", "2 3"),
    ("#e69f00", "8 4"),
];

/// The picture of loads with their hourly peaks: three pixels an hour, a hundred for a GiB.
pub fn svg(curves: &[(&str, Vec<GrowthSample>)]) -> String {
    let mut lines = vec![
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="760" height="350" viewBox="0 0 760 350" role="img" font-family="sans-serif" font-size="12" fill="#1f2328">
<title>State of a controller against time</title>
<rect width="760" height="350" rx="6" fill="#f6f8fa"/>
<text x="16" y="26" font-size="15" font-weight="bold">State of a controller: hourly peak, modelled</text>"##.to_owned(),
    ];
    for step in 0..=4 {
        let (y, figure) = (310 - 50 * step, f64::from(step) / 2.0);
        lines.push(format!(r##"<path d="M70 {y}h648" stroke="#d1d9e0"/><text x="64" y="{y}" dy="4" text-anchor="end">{figure} GiB</text>"##));
    }
    lines.extend((0..=9).map(|day| {
        format!(r#"<text x="{}" y="330" text-anchor="middle">day {day}</text>"#, 70 + 72 * day)
    }));
    for (((name, hours), (colour, dashes)), y) in curves.iter().zip(STYLES).zip((48..).step_by(18))
    {
        let point = |(hour, peak): (u32, &GrowthSample)| {
            format!("L{} {:.1}", 70 + 3 * hour, 310.0 - 100.0 * gib(peak.bytes))
        };
        let points: String = (1..).zip(hours).map(point).collect();
        lines.push(format!(r#"<path d="M70 {y}h30M70 310{points}" fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"/><text x="108" y="{y}" dy="4">{name}</text>"#));
    }
    lines.join("\n") + "\n</svg>\n"
}
