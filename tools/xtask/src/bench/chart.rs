//! The chart of `docs/reference/performance.md`: a bar for each ratio, on a logarithmic axis.

use std::fmt::Write as _;

const WIDTH: f64 = 860.0;
/// Where the axis begins and ends, in pixels and as powers of two.
const AXIS: [(f64, f64); 2] = [(400.0, -1.0), (800.0, 7.0)];
const TOP: f64 = 40.0;
const ROW_HEIGHT: f64 = 22.0;

fn x_of(ratio: f64) -> f64 {
    let [(left, low), (right, high)] = AXIS;
    left + (ratio.log2().clamp(low, high) - low) / (high - low) * (right - left)
}

/// Each ratio is above 1 where ours is better. The labels are ours, and have no markup.
pub(super) fn svg(bars: &[(String, f64)]) -> String {
    let (bottom, even) = (TOP + ROW_HEIGHT * bars.len() as f64, x_of(1.0));
    let height = bottom + 28.0;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' font-family='sans-serif' font-size='13' fill='#222'>\n\
         <rect width='100%' height='100%' fill='#fff'/>\n\
         <text x='12' y='22' font-weight='bold'>How many times better than Kafka, both at their default settings</text>\n"
    );
    // Writing to a string cannot fail.
    for ratio in [0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0] {
        let (x, y) = (x_of(ratio), bottom + 16.0);
        let _ = writeln!(
            svg,
            "<path d='M{x} {TOP}V{bottom}' stroke='#ddd'/><text x='{x}' y='{y}' text-anchor='middle'>{ratio}×</text>"
        );
    }
    for (at, (label, ratio)) in bars.iter().enumerate() {
        let (x, top) = (x_of(*ratio), TOP + ROW_HEIGHT * at as f64 + 3.0);
        let (left, width, end, y) = (x.min(even), (x - even).abs(), x.max(even) + 6.0, top + 12.0);
        let colour = if *ratio >= 1.0 { "#17807a" } else { "#c8552b" };
        let _ = writeln!(
            svg,
            "<text x='12' y='{y}'>{label}</text><rect x='{left:.1}' y='{top}' width='{width:.1}' height='16' fill='{colour}'/>\
             <text x='{end:.1}' y='{y}'>{ratio:.2}×</text>"
        );
    }
    svg + &format!("<path d='M{even} {TOP}V{bottom}' stroke='#222'/>\n</svg>\n")
}
