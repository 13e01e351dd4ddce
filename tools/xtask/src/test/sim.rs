//! Lane `sim`: nodes and clusters in the simulator, after the simulator has proved that it is worth something.

use super::seeds;
use crate::cargo::{self, Stage, Tests};
use crate::shell::{capture, run, say};

/// The build that all lanes share.
const DEV: &str = "target/debug/ottla-sim";
/// The profile of the other build, and what it makes.
const RELEASE_PROFILE: &str = "release-sim";
const RELEASE: &str = "target/release-sim/ottla-sim";
/// Seeds whose results must be the same twice in one process.
const META_SEEDS: &str = "10";
/// Seeds whose results must be the same in both builds.
const BUILD_SEEDS: &str = "50";
/// Seeds of three nodes with an authorizer, which the first thousand seeds do not have.
const GUARDED_SEEDS: &str = "8";
/// Nodes, and their seeds with a share group.
const QUEUE_SEEDS: [(&str, &str); 2] = [("1", "25"), ("3", "12")];
/// Seeds that a commit's own seeds are apart from those of other commits.
const SEEDS_PER_COMMIT: u64 = 1_000_000;

/// Seeds with one number of nodes: the same ones each time, then others until the time limit.
struct Campaign {
    nodes: &'static str,
    seeds: &'static str,
    /// Seconds after which no further seed begins.
    until: &'static str,
    /// Fifty seeds are too few to demand every fault and mark of them.
    requires_all: bool,
}

const CAMPAIGNS: [Campaign; 3] = [
    Campaign { nodes: "1", seeds: "200", until: "40", requires_all: true },
    Campaign { nodes: "3", seeds: "115", until: "50", requires_all: true },
    Campaign { nodes: "5", seeds: "6", until: "10", requires_all: false },
];

impl Campaign {
    fn run(&self, from: u64) -> Result<(), String> {
        let from = from.to_string();
        let mut arguments = vec!["--nodes", self.nodes, "--seeds", self.seeds];
        arguments.extend(["--then-from", &from, "--then-until", self.until]);
        arguments.extend(self.requires_all.then_some("--require-all"));
        run(DEV, &arguments)
    }
}

/// Nodes and seeds of the runs with tiered topics.
const TIER_SEEDS: [(&str, &str); 2] = [("1", "20"), ("3", "6")];

pub(super) fn lane() -> Result<(), String> {
    run(DEV, &["--meta", META_SEEDS])?;
    run(DEV, &["--replay-bugs", "1"])?;
    Tests::Ignored("test(planted_bugs)").run(&[])?;
    let from = seeds_of(&capture("git", &["rev-parse", "HEAD"]).unwrap_or_default());
    run(DEV, &["--nodes", "3", "--seeds", GUARDED_SEEDS, "--from", &from.to_string()])?;
    for (nodes, seeds) in QUEUE_SEEDS {
        run(DEV, &["--queue", "--nodes", nodes, "--seeds", seeds])?;
    }
    for (nodes, seeds) in TIER_SEEDS {
        run(DEV, &["--tier", "--nodes", nodes, "--seeds", seeds])?;
    }
    CAMPAIGNS.iter().try_for_each(|campaign| campaign.run(from))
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
