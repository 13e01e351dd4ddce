//! Selects lanes and slices by the command line, runs them, and prints their results.

mod lanes;
mod long;
mod schedule;
mod slices;

use super::harness::{needs, packages, seeds};
use crate::clock::now;
use crate::shell::say;
use lanes::{LANES, Lane, Queue};
use schedule::LaneResult;
use slices::SLICES;

const USAGE: &str =
    "usage: cargo xtask test [--install] [--long [--minutes N]] [--soak MINUTES] [--lane NAME]...
       cargo xtask test --prepare | --list";

/// Runs the lanes that the arguments name, or all.
pub(crate) fn main(arguments: &[&str]) -> Result<(), String> {
    match arguments {
        ["--prepare"] => prepare(),
        ["--list"] => {
            all_lanes()
                .for_each(|lane| say(&format!("{:<19}{:>3} min  {}", lane.name, lane.minutes, lane.what)));
            Ok(())
        }
        _ => Selection::parse(arguments)?.run(),
    }
}

/// Installs the tools, clients and peers of all lanes. It needs no build, so it can run beside one.
fn prepare() -> Result<(), String> {
    let missing = needs::provide(&Vec::from_iter(LANES.iter().flat_map(Lane::needs)), true);
    missing.first().map_or_else(packages::fetch_all, |need| Err(need.remedy()))
}

/// Runs one lane with the build as it is.
pub(crate) fn lane(name: &str) -> Result<(), String> {
    schedule::run_one(find(name)?, &[], false).outcome
}

/// The process of a lane, whose path has the installed tools.
pub(crate) fn lane_here(name: &str) -> Result<(), String> {
    schedule::run_here(find(name)?)
}

#[derive(Default)]
struct Selection {
    installs: bool,
    long: long::Options,
    named: Vec<&'static str>,
}

impl Selection {
    fn parse(arguments: &[&str]) -> Result<Self, String> {
        let (mut selection, mut rest) = (Self::default(), arguments.iter());
        while let Some(argument) = rest.next() {
            let mut minutes =
                || rest.next().and_then(|text| text.parse().ok()).filter(|it| *it > 0).ok_or(USAGE);
            match *argument {
                "--install" => selection.installs = true,
                "--long" => selection.long.is_long = true,
                "--minutes" if arguments.contains(&"--long") => selection.long.minutes = Some(minutes()?),
                "--soak" => selection.long.soak_minutes = Some(minutes()?),
                "--lane" => selection.named.push(find(rest.next().copied().unwrap_or_default())?.name),
                other => return Err(format!("unexpected argument {other}\n{USAGE}")),
            }
        }
        Ok(selection)
    }

    fn includes(&self, lane: &Lane) -> bool {
        let is_named = |name| self.named.is_empty() || self.named.contains(&name);
        if lane.queue != Queue::Long {
            return is_named(lane.name) && self.long.minutes.is_none();
        }
        self.named.contains(&lane.name)
            || (self.long.is_long && lane.name.split('-').next().is_some_and(is_named))
    }

    fn run(&self) -> Result<(), String> {
        let start = now();
        seeds::seed()?;
        let mut lanes: Vec<_> = all_lanes().filter(|lane| self.includes(lane)).collect();
        let missing =
            needs::provide(&Vec::from_iter(lanes.iter().flat_map(|lane| lane.needs())), self.installs);
        let lacks = |lane: &Lane| {
            Vec::from_iter(lane.needs().filter(|name| missing.iter().any(|it| it.name == *name)))
        };
        let left_out: Vec<_> = lanes.extract_if(.., |lane| !lacks(lane).is_empty()).collect();
        let print_left_out = || {
            left_out
                .iter()
                .for_each(|lane| say(&format!("NOT RUN: {} needs {}", lane.name, lacks(lane).join(", "))));
            missing.iter().for_each(|need| say(&need.remedy()));
        };
        print_left_out();
        let needs_all = !self.named.is_empty() || std::env::var_os("CI").is_some_and(|value| value == "true");
        if needs_all && !left_out.is_empty() {
            return Err(format!("{} of the lanes cannot run on this machine", left_out.len()));
        }
        let (slices, lanes): (Vec<_>, Vec<_>) = lanes.into_iter().partition(|lane| lane.queue == Queue::Long);
        lanes.iter().filter_map(|lane| lane.stage).max().map_or(Ok(()), crate::cargo::build)?;
        let mut ended = schedule::run_all(&lanes);
        ended.extend(long::run(&slices, self.long)?);
        print_results(&ended);
        print_left_out();
        let failed = ended.iter().filter(|ended| ended.outcome.is_err()).count();
        let (minutes, cpu) = (start.elapsed().as_secs_f64() / 60.0, figure(schedule::cpu_minutes()));
        say(&format!("{minutes:.1} minutes and {cpu} CPU-minutes, with the build"));
        say(&format!("{} passed, {failed} failed, {} not run", ended.len() - failed, left_out.len()));
        match (failed, ended.len()) {
            (_, 0) => {
                Err("nothing has run; `cargo xtask test --list` shows the slices and their minutes"
                    .to_owned())
            }
            (0, _) => Ok(()),
            (_, all) => Err(format!("{failed} of {all} lanes failed")),
        }
    }
}

/// The lanes, and the slices of long runs.
pub(super) fn all_lanes() -> impl Iterator<Item = &'static Lane> {
    LANES.iter().chain(SLICES.iter().map(|slice| &slice.lane))
}

fn find(name: &str) -> Result<&'static Lane, String> {
    let names: Vec<&str> = all_lanes().map(|lane| lane.name).collect();
    let lane = all_lanes().find(|lane| lane.name == name);
    lane.ok_or_else(|| format!("there is no lane {name:?}; there are {}", names.join(", ")))
}

fn print_results(ended: &[LaneResult]) {
    say("\n| lane | minutes | budget | CPU-minutes | outcome |\n|---|---:|---:|---:|---|");
    for LaneResult { lane, outcome, took, cpu_minutes } in ended {
        let (name, budget, minutes) = (lane.name, lane.minutes, took.as_secs_f64() / 60.0);
        let outcome = match outcome.is_ok() {
            false => "FAILED",
            true if minutes > f64::from(budget) => "passed, over its budget",
            true => "passed",
        };
        say(&format!("| {name} | {minutes:.1} | {budget} | {} | {outcome} |", figure(*cpu_minutes)));
    }
    for LaneResult { lane, outcome, .. } in ended {
        outcome.as_ref().err().inspect(|error| say(&format!("\nlane {} failed: {error}", lane.name)));
    }
}

fn figure(minutes: Option<f64>) -> String {
    minutes.map_or("?".to_owned(), |minutes| format!("{minutes:.1}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_run_only_in_long_runs_or_by_name() {
        let parse = |line: &str| Selection::parse(&Vec::from_iter(line.split_whitespace()));
        let names = |line| -> Vec<&str> {
            all_lanes().filter(|lane| parse(line).unwrap().includes(lane)).map(|lane| lane.name).collect()
        };
        assert_eq!(names("").len(), LANES.len());
        assert_eq!(names("--long").len(), LANES.len() + SLICES.len());
        assert_eq!(names("--long --minutes 5").len(), SLICES.len());
        assert_eq!(
            names("--long --lane sql"),
            ["sql", "sql-flink", "sql-moves", "sql-releases", "sql-postgres", "sql-lives", "sql-replication"]
        );
        assert_eq!(names("--soak 3 --lane soak"), ["soak"]);
        for wrong in ["--soak", "--lane none", "--minutes 5", "--long --minutes 0"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_manual_describes_every_lane() {
        let page = std::fs::read_to_string(crate::shell::root().join("docs/internals/testing.md")).unwrap();
        for lane in LANES {
            assert!(page.contains(&format!("| `{}` |", lane.name)), "{}", lane.name);
        }
    }
}
