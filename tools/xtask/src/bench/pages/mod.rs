//! Writes the kept results into the manual and `tools/bench/results.md`, and their goals into `tools/bench/goals.md`.
//!
//! The pages are written by hand, except between the markers of a table. Each measurement is printed once.

mod layout;

use super::chart;
use super::report::{self, Kept, number};
use super::rows::{self, ROWS};
use super::series::Spread;
use crate::shell::{root, say};
use layout::{Better, COUNTS, Columns, DEFAULTS, DETAILS, HEADLINES, OVERVIEW, Table, Workload};
use std::collections::{BTreeMap, BTreeSet};

const END: &str = "<!-- end of generated text -->";
const MISSING: &str = "–";

/// Updates the pages.
pub(super) fn write() -> Result<(), String> {
    for (path, text) in Results::read()?.pages()? {
        std::fs::write(root().join(path), text).map_err(|error| format!("{path}: {error}"))?;
        say(&format!("wrote {path}"));
    }
    Ok(())
}

struct Results {
    rows: BTreeMap<&'static str, Kept>,
    /// Row, side and figure of the measurements that are in a table already.
    printed: BTreeSet<(&'static str, String, &'static str)>,
}

impl Results {
    fn read() -> Result<Self, String> {
        let mut rows = BTreeMap::new();
        for row in ROWS {
            rows.extend(report::kept(row)?.map(|kept| (row.name, kept)));
        }
        Ok(Self { rows, printed: BTreeSet::new() })
    }

    fn pages(&mut self) -> Result<[(&'static str, String); 4], String> {
        let mut headlines = BTreeMap::new();
        for &(table, row, label, figures) in HEADLINES {
            let lines = self.comparison(DEFAULTS, (row, "", label), figures);
            *headlines.entry(table).or_insert_with(|| comparison_head(DEFAULTS)) += &lines;
        }
        headlines.extend(OVERVIEW.iter().map(|table| (table.name, self.table(table))));
        let mut details: Vec<_> = DETAILS.iter().map(|table| (table.name, self.table(table))).collect();
        details.push(("runs", self.runs()));
        Ok([
            with_tables("docs/reference/performance.md", headlines)?,
            with_tables("tools/bench/results.md", details)?,
            with_tables("tools/bench/goals.md", [("goals", self.goals())])?,
            ("docs/reference/performance.svg", chart::svg(&self.bars())),
        ])
    }

    fn table(&mut self, table: &Table) -> String {
        let mut text = match table.columns {
            Columns::Sides(sides) => comparison_head(sides),
            Columns::Figures(columns) => head(&["workload"], columns.iter().map(|(heading, ..)| *heading)),
        };
        for &workload in table.workloads {
            let (row, suffix, label) = workload;
            text += &match table.columns {
                Columns::Sides(sides) => {
                    let figures: Vec<_> = shown(row).iter().map(|(figure, _)| *figure).collect();
                    self.comparison(sides, workload, &figures)
                }
                Columns::Figures(columns) => {
                    let cells = columns
                        .iter()
                        .map(|(_, side, figure)| self.cell(row, &format!("{side}{suffix}"), figure));
                    format!("| {label} | {} |\n", cells.collect::<Vec<_>>().join(" | "))
                }
            };
        }
        text
    }

    /// A line for each figure that is not in an earlier table.
    fn comparison(&mut self, sides: &[(&str, &str)], workload: Workload, figures: &[&'static str]) -> String {
        let (row, suffix, label) = workload;
        let peers =
            Vec::from_iter(layout::peers(sides).into_iter().map(|(_, side)| format!("{side}{suffix}")));
        let sides: Vec<_> = sides.iter().map(|(_, side)| format!("{side}{suffix}")).collect();
        let (mut text, mut label) = (String::new(), format!("{label} (`{row}`)"));
        for figure in figures {
            let mut cells: Vec<_> = sides.iter().map(|side| self.cell(row, side, figure)).collect();
            if cells.iter().all(|cell| cell == MISSING) {
                continue;
            }
            for peer in &peers {
                cells.push(match self.ratio(row, [&sides[0], peer], figure) {
                    Some((ratio, advantage)) if advantage < 1.0 => format!("**{}**", with_range(ratio, "×")),
                    Some((ratio, _)) => with_range(ratio, "×"),
                    None => MISSING.to_owned(),
                });
            }
            text += &format!(
                "| {} | {} | {} |\n",
                std::mem::take(&mut label),
                unit(row, figure),
                cells.join(" | ")
            );
        }
        text
    }

    fn cell(&mut self, row: &'static str, side: &str, figure: &'static str) -> String {
        let spread = self.rows.get(row).and_then(|kept| kept.series.spread(side, figure));
        match spread.filter(|_| self.printed.insert((row, side.to_owned(), figure))) {
            Some(Spread { median, .. }) if COUNTS.contains(&figure) && median < 100.0 => {
                format!("{median:.0}")
            }
            Some(Spread { median, .. }) => number(median),
            None => MISSING.to_owned(),
        }
    }

    /// The ratio of two sides, and how many times better the first is.
    fn ratio(&self, row: &str, [first, last]: [&str; 2], figure: &str) -> Option<(Spread, f64)> {
        let ratio = self.rows.get(row)?.series.ratio((first, figure), (last, figure))?;
        match layout::describe(figure).1 {
            Better::Higher => Some((ratio, ratio.median)),
            Better::Lower => Some((ratio, 1.0 / ratio.median)),
            Better::Neither => None,
        }
    }

    fn bars(&self) -> Vec<(String, f64)> {
        let bars = HEADLINES.iter().flat_map(|(_, row, label, figures)| {
            figures.iter().filter_map(move |figure| {
                let (_, advantage) = self.ratio(row, ["ours", "kafka"], figure)?;
                Some((format!("{label}: {}", unit(row, figure)), advantage))
            })
        });
        bars.collect()
    }

    /// Where each row was measured. The largest group is not spelled out.
    fn runs(&self) -> String {
        let mut runs = BTreeMap::<_, Vec<String>>::new();
        for (row, kept) in &self.rows {
            let processor = kept.machine.split(", ").next().unwrap_or_default();
            let commit = kept.machine.rsplit(' ').next().unwrap_or_default();
            runs.entry((processor, commit, kept.blocks)).or_default().push(format!("`{row}`"));
        }
        let mut runs: Vec<_> = runs.into_iter().collect();
        runs.sort_by_key(|(_, rows)| rows.len());
        if let [_, .., (_, rows)] = &mut runs[..] {
            *rows = vec!["all others".to_owned()];
        }
        let mut text = head(&["rows", "processor", "commit"], ["blocks"]);
        for ((processor, commit, blocks), rows) in runs {
            text += &format!("| {} | {processor} | {commit} | {blocks} |\n", rows.join(", "));
        }
        text
    }

    fn goals(&self) -> String {
        let mut text = head(&["row", "figure"], ["median (range)", "goal", "verdict"]);
        for row in ROWS {
            for goal in self.rows.get(row.name).into_iter().flat_map(|kept| row.judge(&kept.series)) {
                let (result, verdict) =
                    (with_range(goal.spread, goal.unit), goal.verdict.replace("missed", "**missed**"));
                text +=
                    &format!("| `{}` | {} | {result} | {} | {verdict} |\n", row.name, goal.text, goal.bound);
            }
        }
        text
    }
}

fn shown(row: &str) -> &'static [(&'static str, &'static str)] {
    rows::find(row).map_or(&[], |row| row.shown)
}

fn unit(row: &str, figure: &'static str) -> &'static str {
    let unit = shown(row).iter().find(|(name, _)| *name == figure).map_or(figure, |(_, unit)| unit);
    layout::describe(figure).0.unwrap_or(unit)
}

fn comparison_head(sides: &[(&str, &str)]) -> String {
    head(&["workload", "figure"], sides.iter().chain(&layout::peers(sides)).map(|(heading, _)| *heading))
}

fn head<'a>(texts: &[&str], numbers: impl IntoIterator<Item = &'a str>) -> String {
    let numbers: Vec<_> = numbers.into_iter().collect();
    let rule = "|---".repeat(texts.len()) + &"|---:".repeat(numbers.len());
    format!("| {} | {} |\n{rule}|\n", texts.join(" | "), numbers.join(" | "))
}

fn with_range(Spread { median, low, high }: Spread, unit: &str) -> String {
    let range = if low < high { format!(" ({}–{})", number(low), number(high)) } else { String::new() };
    format!("{}{unit}{range}", number(median))
}

/// A page with new tables between its markers.
fn with_tables(
    path: &'static str,
    tables: impl IntoIterator<Item = (&'static str, String)>,
) -> Result<(&'static str, String), String> {
    let mut page = std::fs::read_to_string(root().join(path)).map_err(|error| format!("{path}: {error}"))?;
    for (name, table) in tables {
        let begin = format!("<!-- generated: {name} -->\n");
        let parts =
            page.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
        let (before, after) = parts.ok_or_else(|| format!("{path} lacks the markers of the table {name}"))?;
        page = format!("{before}{begin}\n{table}\n{END}{after}");
    }
    Ok((path, page))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_have_the_kept_results() {
        for (path, text) in Results::read().unwrap().pages().unwrap() {
            let is_fresh = std::fs::read_to_string(root().join(path)).unwrap() == text;
            assert!(is_fresh, "{path} is outdated: run `cargo xtask bench --report`");
        }
    }

    #[test]
    fn every_measurement_is_in_a_table() {
        let mut results = Results::read().unwrap();
        results.pages().unwrap();
        for (row, kept) in &results.rows {
            for (side, _) in &kept.series.sides {
                for (figure, _) in shown(row) {
                    let is_printed = results.printed.contains(&(*row, (*side).to_owned(), *figure));
                    let is_measured = kept.series.spread(side, figure).is_some();
                    assert_eq!(is_printed, is_measured, "add {figure} of `{side}` in {row} to layout.rs");
                }
            }
        }
    }
}
