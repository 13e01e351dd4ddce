//! Long runs: all rounds of some slices, or those that have waited longest within a time limit.

use super::lanes::Lane;
use super::schedule::{LaneResult, run_one};
use super::slices::SLICES;
use crate::cargo;
use crate::clock::now;
use crate::shell::{root, say};
use crate::test::harness::seeds::{SEED, draw_seed, seed};
use crate::test::soak;

/// The slices that have passed, one per line, the latest last.
const HISTORY: &str = "target/slices.txt";

/// How much of the slices runs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Options {
    pub(super) is_long: bool,
    pub(super) minutes: Option<u32>,
    pub(super) soak_minutes: Option<u32>,
}

impl Options {
    fn minutes_of(self, slice: &Lane) -> f64 {
        self.soak_minutes.filter(|_| slice.name == "soak").unwrap_or(slice.minutes).into()
    }
}

pub(super) fn run(slices: &[&'static Lane], options: Options) -> Result<Vec<LaneResult>, String> {
    let mut ended = Vec::new();
    let Some(limit) = options.minutes.map(f64::from) else {
        for slice in SLICES.iter().filter(|slice| slices.iter().any(|it| it.name == slice.lane.name)) {
            for _ in 0..if options.is_long { slice.rounds } else { 1 } {
                ended.push(run_round(&slice.lane, options)?);
            }
        }
        return Ok(ended);
    };
    let start = now();
    let waiting = fill(by_age(slices, &history()), limit, options, |slice| {
        ended.push(run_round(slice, options)?);
        Ok(start.elapsed().as_secs_f64() / 60.0)
    })?;
    for slice in waiting {
        say(&format!("no time left for {} ({} minutes)", slice.name, options.minutes_of(slice)));
    }
    Ok(ended)
}

/// Runs the first slice that fits until none does, and returns the others. `run` returns the minutes used so far.
fn fill(
    mut waiting: Vec<&'static Lane>,
    limit: f64,
    options: Options,
    mut run: impl FnMut(&'static Lane) -> Result<f64, String>,
) -> Result<Vec<&'static Lane>, String> {
    let mut used = 0.0;
    while let Some(at) = waiting.iter().position(|slice| used + options.minutes_of(slice) <= limit) {
        used = run(waiting.remove(at))?.floor();
    }
    Ok(waiting)
}

/// A slice that fails or is shortened keeps its place, so the next run tries it again.
fn run_round(slice: &'static Lane, options: Options) -> Result<LaneResult, String> {
    slice.stage.map_or(Ok(()), cargo::build)?;
    let seed = seed()?.unwrap_or_else(draw_seed);
    let repeat = format!("{SEED}={seed} cargo xtask test --lane {}", slice.name);
    say(&format!("$ {repeat}"));
    let mut variables = vec![(SEED, seed.to_string())];
    variables.extend(options.soak_minutes.map(|minutes| (soak::MINUTES, minutes.to_string())));
    let result = run_one(slice, &variables, false);
    let is_shortened = slice.name == "soak" && options.minutes_of(slice) < soak::FULL_MINUTES.into();
    if result.outcome.is_ok() && !is_shortened {
        let before = history();
        let names = Vec::from_iter(before.lines().filter(|name| *name != slice.name).chain([slice.name]));
        std::fs::write(root().join(HISTORY), names.join("\n") + "\n")
            .map_err(|error| format!("{HISTORY}: {error}"))?;
    }
    Ok(LaneResult {
        outcome: result.outcome.map_err(|error| format!("{error}repeat it with `{repeat}`")),
        ..result
    })
}

fn history() -> String {
    std::fs::read_to_string(root().join(HISTORY)).unwrap_or_default()
}

fn by_age(slices: &[&'static Lane], history: &str) -> Vec<&'static Lane> {
    let mut sorted = slices.to_vec();
    sorted.sort_by_key(|slice| history.lines().position(|name| name == slice.name));
    sorted
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_slice_that_does_not_fit_the_remaining_time_waits() {
        let slices = ["soak", "sim-node", "install", "sim-five", "sim-three"]
            .map(|name| super::super::find(name).unwrap());
        let mut ran = Vec::new();
        let left = super::fill(slices.to_vec(), 50.0, super::Options::default(), |slice| {
            ran.push(slice.name);
            Ok(40.0 * ran.len() as f64)
        });
        assert_eq!((ran, left.unwrap().len()), (vec!["sim-node", "sim-five"], 3));
    }

    #[test]
    fn slices_that_have_never_passed_come_first_and_the_latest_last() {
        let slices = ["soak", "install", "sim-five"].map(|name| super::super::find(name).unwrap());
        let sorted = super::by_age(&slices, "install\nremoved\nsoak\n");
        assert_eq!(Vec::from_iter(sorted.iter().map(|slice| slice.name)), ["sim-five", "install", "soak"]);
    }
}
