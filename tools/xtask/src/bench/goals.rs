//! The goals of rows, and their verdicts.

use super::figures::Figure;
use super::series::{Series, Spread};

/// A goal and its result.
#[derive(Debug)]
pub(crate) struct GoalResult {
    pub(crate) text: &'static str,
    pub(crate) spread: Spread,
    pub(crate) unit: &'static str,
    pub(crate) bound: String,
    pub(crate) verdict: &'static str,
}

/// What a figure should be.
pub(super) struct Goal {
    text: &'static str,
    /// Side and figure.
    of: (&'static str, &'static str),
    /// What it is divided by.
    by: Option<(&'static str, &'static str)>,
    bound: Bound,
}

#[derive(Clone, Copy)]
pub(super) enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

use Bound::{AtLeast, AtMost};

/// Our figure as it is.
pub(super) const fn goal(text: &'static str, figure: Figure, bound: Bound) -> Goal {
    Goal { text, of: ("ours", figure.0), by: None, bound }
}

/// A figure of one of our sides as it is.
pub(super) const fn goal_of(text: &'static str, of: &'static str, figure: Figure, bound: Bound) -> Goal {
    Goal { text, of: (of, figure.0), by: None, bound }
}

/// One side's figure divided by another's.
pub(super) const fn ratio(
    text: &'static str,
    of: &'static str,
    by: &'static str,
    figure: Figure,
    bound: Bound,
) -> Goal {
    Goal { text, of: (of, figure.0), by: Some((by, figure.0)), bound }
}

/// Our figure divided by Kafka's.
pub(super) const fn kafka(text: &'static str, figure: Figure, bound: Bound) -> Goal {
    ratio(text, "ours", "kafka", figure, bound)
}

/// The same for ours with Kafka's durability.
pub(super) const fn replicated(text: &'static str, figure: Figure, bound: Bound) -> Goal {
    ratio(text, "ours replicated", "kafka", figure, bound)
}

impl Goal {
    pub(super) fn judge(&self, series: &Series) -> Option<GoalResult> {
        let spread = match self.by {
            Some(by) => series.ratio(self.of, by),
            None => series.spread(self.of.0, self.of.1),
        }?;
        let Spread { median, low, high } = spread;
        let (bound, met, surely) = match self.bound {
            AtMost(most) => (format!("≤ {most:.2}"), median <= most, high <= most),
            AtLeast(least) => (format!("≥ {least:.2}"), median >= least, low >= least),
        };
        let verdict = match (met, surely) {
            (true, true) => "met",
            (true, false) => "met at the median",
            (false, _) => "missed",
        };
        let unit = if self.by.is_some() { "×" } else { "" };
        Some(GoalResult { text: self.text, spread, unit, bound, verdict })
    }
}
