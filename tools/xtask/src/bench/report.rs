//! Findings as text and as JSON under `tools/bench/results`, one file per row.

use super::goals::GoalResult;
use super::machine;
use super::row::Row;
use super::series::{Sample, Series, Spread};
use crate::shell::root;
use serde_json::Value;
use std::fmt::Write as _;
use std::path::PathBuf;

/// A measured row.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) shown: &'static [(&'static str, &'static str)],
    pub(crate) goals: Vec<GoalResult>,
    pub(crate) series: Series,
    pub(crate) blocks: usize,
}

/// A finding as one line, for the terminal.
pub(crate) fn row(finding: &Finding) -> String {
    let sides: Vec<_> = finding.series.sides.iter().filter_map(|(label, _)| side(finding, label)).collect();
    let goals: Vec<_> = finding.goals.iter().map(goal_result).collect();
    let void = match finding.series.void {
        0 => String::new(),
        void => format!("<br>{void} blocks void"),
    };
    format!(
        "| `{}`: {}{void} | {} | {} |",
        finding.name,
        finding.title,
        sides.join("<br>"),
        goals.join("<br>")
    )
}

/// Nothing for a side that has none of the figures that are shown.
fn side(finding: &Finding, label: &str) -> Option<String> {
    let figure = |(metric, unit): &(&str, &str)| {
        let spread = finding.series.spread(label, metric)?;
        Some(format!("{} {unit}", number(spread.median)))
    };
    let figures: Vec<_> = finding.shown.iter().filter_map(figure).collect();
    (!figures.is_empty()).then(|| format!("{label}: {}", figures.join(", ")))
}

fn goal_result(goal_result: &GoalResult) -> String {
    let GoalResult { text, spread: Spread { median, low, high }, unit, bound, verdict } = goal_result;
    let (median, low, high) = (number(*median), number(*low), number(*high));
    let verdict = if *verdict == "missed" { "**missed**" } else { verdict };
    format!("{text}: {median}{unit} ({low}–{high}), goal {bound}: {verdict}")
}

/// Three digits that matter.
pub(super) fn number(value: f64) -> String {
    match value.abs() {
        large if large >= 1_000.0 => {
            let digits = format!("{value:.0}");
            let mut text = String::new();
            for (at, digit) in digits.chars().enumerate() {
                if at > 0 && (digits.len() - at) % 3 == 0 && digit != '-' {
                    text.push(',');
                }
                text.push(digit);
            }
            text
        }
        large if large >= 100.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        small if small >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// Writes a finding where the next report finds it.
pub(crate) fn keep(finding: &Finding) -> Result<(), String> {
    let path = path(finding.name);
    std::fs::write(&path, json(finding)).map_err(|error| format!("{}: {error}", path.display()))
}

fn path(row: &str) -> PathBuf {
    root().join("tools/bench/results").join(format!("{row}.json"))
}

/// A finding as it was kept.
pub(super) struct Kept {
    pub(super) series: Series,
    pub(super) blocks: u64,
    pub(super) machine: String,
}

/// `None` if the row was never measured.
pub(super) fn kept(row: &Row) -> Result<Option<Kept>, String> {
    let path = path(row.name);
    let Ok(text) = std::fs::read_to_string(&path) else { return Ok(None) };
    let json: Value = serde_json::from_str(&text).map_err(|error| format!("{}: {error}", path.display()))?;
    let sample = |sample: &Value| -> Sample {
        let figures = sample.as_object().into_iter().flatten();
        figures.filter_map(|(name, value)| Some((&*name.clone().leak(), value.as_f64()?))).collect()
    };
    let side = |(label, samples): (&String, &Value)| {
        (&*label.clone().leak(), samples.as_array().into_iter().flatten().map(sample).collect())
    };
    let sides = json["sides"].as_object().into_iter().flatten().map(side).collect();
    let machine = json["machine"].as_str().unwrap_or_default().to_owned();
    let blocks = json["blocks"].as_u64().unwrap_or_default();
    Ok(Some(Kept { series: Series { sides, void: 0 }, blocks, machine }))
}

fn json(finding: &Finding) -> String {
    let mut text = String::from("{\n");
    // Writing to a string cannot fail.
    let _ = write!(text, "  \"row\": {:?},\n  \"machine\": {:?},\n", finding.name, machine());
    let _ = write!(text, "  \"blocks\": {},\n  \"void\": {},\n", finding.blocks, finding.series.void);
    let goals: Vec<_> = finding.goals.iter().map(goal_json).collect();
    let _ = write!(text, "  \"goals\": [\n{}\n  ],\n", goals.join(",\n"));
    let sides: Vec<_> = finding
        .series
        .sides
        .iter()
        .map(|(label, samples)| {
            let samples: Vec<_> = samples
                .iter()
                .map(|sample| {
                    let figures: Vec<_> =
                        sample.iter().map(|(name, value)| format!("\"{name}\": {value:.6}")).collect();
                    format!("      {{ {} }}", figures.join(", "))
                })
                .collect();
            format!("    {label:?}: [\n{}\n    ]", samples.join(",\n"))
        })
        .collect();
    let _ = write!(text, "  \"sides\": {{\n{}\n  }}\n}}\n", sides.join(",\n"));
    text
}

fn goal_json(goal_result: &GoalResult) -> String {
    let GoalResult { text, spread, bound, verdict, .. } = goal_result;
    let Spread { median, low, high } = spread;
    format!(
        "    {{ \"goal\": {text:?}, \"bound\": {bound:?}, \"median\": {median:.6}, \"low\": {low:.6}, \
         \"high\": {high:.6}, \"verdict\": {verdict:?} }}"
    )
}

#[cfg(test)]
mod tests {
    use super::number;

    #[test]
    fn numbers_have_the_digits_that_matter() {
        assert_eq!(number(1_234_567.8), "1,234,568");
        assert_eq!(number(123.4), "123");
        assert_eq!(number(12.34), "12.3");
        assert_eq!(number(0.1234), "0.123");
    }
}
