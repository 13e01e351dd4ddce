//! Lane `sim`: nodes and clusters in the simulator; and the slices that extend it.

use super::harness::seeds;
use crate::cargo::{self, Stage, Tests};
use crate::shell::{capture, run, say};

/// The build that all lanes share.
const DEV: &str = "target/debug/ottla-sim";
/// The profile of the other build, and what it makes.
const RELEASE_PROFILE: &str = "release-sim";
const RELEASE: &str = "target/release-sim/ottla-sim";
/// Seeds whose results must be the same twice in one process.
const META_SEEDS: &str = "4";
/// Seeds whose results must be the same in both builds.
const BUILD_SEEDS: &str = "50";
/// Seeds of three nodes that differ for each commit. They can have an authorizer, which the first thousand do not.
const OWN_SEEDS: &str = "8";
/// Nodes, and their seeds with a share group.
const QUEUE_SEEDS: [(&str, &str); 2] = [("1", "25"), ("3", "12")];
/// Seeds that a commit's own seeds are apart from those of other commits.
const SEEDS_PER_COMMIT: u64 = 1_000_000;

/// Nodes, and their seeds without further options.
const PLAIN_SEEDS: [(&str, &str); 3] = [("1", "100"), ("3", "40"), ("5", "4")];
/// Nodes, and how many of the first seeds reach every fault and mark.
const COVERING_SEEDS: [(&str, &str); 2] = [("1", "200"), ("3", "115")];
/// Nodes and seeds of the runs with tiered topics.
const TIER_SEEDS: [(&str, &str); 2] = [("1", "20"), ("3", "6")];

pub(super) fn lane() -> Result<(), String> {
    run(DEV, &["--meta", META_SEEDS])?;
    for (nodes, seeds) in QUEUE_SEEDS {
        run(DEV, &["--queue", "--nodes", nodes, "--seeds", seeds])?;
    }
    for (nodes, seeds) in TIER_SEEDS {
        run(DEV, &["--tier", "--nodes", nodes, "--seeds", seeds])?;
    }
    let from = seeds_of(&capture("git", &["rev-parse", "HEAD"]).unwrap_or_default()).to_string();
    run(DEV, &["--nodes", "3", "--seeds", OWN_SEEDS, "--from", &from])?;
    PLAIN_SEEDS.iter().try_for_each(|(nodes, seeds)| run(DEV, &["--nodes", nodes, "--seeds", seeds]))
}

/// Slice `sim-coverage`. A campaign that lacks a fault or a mark continues with new seeds for a while.
pub(super) fn test_the_simulator() -> Result<(), String> {
    run(DEV, &["--replay-bugs", "1"])?;
    Tests::Ignored("test(planted_bugs)").run(&[])?;
    let from = seeds::seed()?.unwrap_or(SEEDS_PER_COMMIT).to_string();
    COVERING_SEEDS.iter().try_for_each(|(nodes, seeds)| {
        run(
            DEV,
            &["--nodes", nodes, "--seeds", seeds, "--require-all", "--then-from", &from, "--then-until", "1"],
        )
    })
}

/// Runs the simulator with these arguments, from the seed of a slice.
pub(super) fn new_seeds(arguments: &str) -> Result<(), String> {
    let from = seeds::seed()?.unwrap_or(1).to_string();
    run(DEV, &Vec::from_iter(arguments.split(' ').chain(["--from", &from])))
}

pub(super) fn tiers() -> Result<(), String> {
    new_seeds("--tier --nodes 1 --seeds 150")?;
    new_seeds("--tier --nodes 3 --seeds 100")
}

pub(super) fn queues() -> Result<(), String> {
    new_seeds("--queue --nodes 1 --seeds 125")?;
    new_seeds("--queue --nodes 3 --seeds 75")
}

pub(super) fn disasters() -> Result<(), String> {
    Tests::Ordinary("binary(disasters)").run(&[&seed_range(10)?])
}

pub(super) fn mirrors() -> Result<(), String> {
    Tests::Ordinary("test(clients_move_between_clusters)").run(&[&seed_range(15)?])
}

fn seed_range(count: u64) -> Result<String, String> {
    let from = seeds::seed()?.unwrap_or(1);
    Ok(format!("SEEDS={from}-{}", from + count - 1))
}

/// The first seed for a commit: each commit tries others, and the same ones when it is tested again.
fn seeds_of(commit: &str) -> u64 {
    let number = commit.get(..8).and_then(|digits| u64::from_str_radix(digits, 16).ok());
    number.unwrap_or(1) * SEEDS_PER_COMMIT
}

/// Builds the simulator and hands the arguments on.
pub(crate) fn seeds(arguments: &[&str]) -> Result<(), String> {
    cargo::build(Stage::Broker)?;
    run(DEV, arguments)
}

/// What happens in a seed may depend on nothing but the seed: not on checks that only one build has, nor on what
/// the compiler makes of the code.
pub(super) fn compare_builds() -> Result<(), String> {
    run(
        "cargo",
        &[
            "build",
            "--quiet",
            "--locked",
            "--profile",
            RELEASE_PROFILE,
            "--bin",
            "ottla-sim",
            "-p",
            "ottla-sim",
        ],
    )?;
    let hashes = |binary| capture(binary, &["--hashes", BUILD_SEEDS]);
    let same = compare(&hashes(DEV)?, &hashes(RELEASE)?)?;
    say(&format!("{same} seeds came out the same in the dev build and in the release build"));
    Ok(())
}

/// Compares `SEED HASH` lines of two builds; returns how many there are.
fn compare(dev: &str, release: &str) -> Result<usize, String> {
    let (mut dev_lines, mut release_lines) = (dev.lines(), release.lines());
    let mut same = 0;
    loop {
        match (dev_lines.next(), release_lines.next()) {
            (None, None) if same == 0 => return Err("no seed was compared".into()),
            (None, None) => return Ok(same),
            (Some(dev), Some(release)) if dev == release => same += 1,
            (dev, release) => {
                let [dev, release] = [dev, release].map(|line| line.unwrap_or("nothing"));
                return Err(format!(
                    "a seed comes out as {dev} in the dev build and as {release} in release"
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{compare, seeds_of};

    #[test]
    fn every_commit_has_seeds_of_its_own() {
        assert_eq!(seeds_of("0000000affff"), 10_000_000);
        assert_eq!(seeds_of(""), 1_000_000);
    }

    #[test]
    fn builds_that_differ_in_one_seed_are_told_apart() {
        assert_eq!(compare("1 aa\n2 bb\n", "1 aa\n2 bb\n"), Ok(2));
        assert!(compare("1 aa\n2 bb\n", "1 aa\n2 bc\n").is_err_and(|error| error.contains("2 bc")));
        assert!(compare("1 aa\n2 bb\n", "1 aa\n").is_err());
        assert!(compare("", "").is_err());
    }
}
