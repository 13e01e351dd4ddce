//! A row of the benchmark: what it measures, shows and aims at.

use super::figures::Figure;
use super::goals::{Goal, GoalResult};
use super::report::Finding;
use super::series::Series;
use super::{BEFORE, Bench};

pub(crate) struct Row {
    /// What the command line calls it.
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    run: fn(&mut Bench) -> Result<Series, String>,
    /// Figures to show: name and unit.
    pub(super) shown: &'static [Figure],
    goals: &'static [Goal],
}

pub(super) const fn row(
    name: &'static str,
    run: fn(&mut Bench) -> Result<Series, String>,
    title: &'static str,
    shown: &'static [Figure],
    goals: &'static [Goal],
) -> Row {
    Row { name, title, run, shown, goals }
}

impl Row {
    /// Measures the row and judges it.
    pub(crate) fn measure(&'static self, bench: &mut Bench) -> Result<Finding, String> {
        let series = (self.run)(bench)?;
        // The goals compare with Kafka.
        let goals = if BEFORE.get().is_none() { self.goals } else { &[] };
        let goals = goals.iter().filter_map(|goal| goal.judge(&series)).collect();
        let blocks = bench.blocks;
        Ok(Finding { name: self.name, title: self.title, shown: self.shown, goals, series, blocks })
    }

    /// The results of its goals.
    pub(super) fn judge(&self, series: &Series) -> Vec<GoalResult> {
        self.goals.iter().filter_map(|goal| goal.judge(series)).collect()
    }
}
