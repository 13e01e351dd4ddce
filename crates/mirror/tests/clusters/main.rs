//! Two whole clusters that copy from each other, with faults in both and between them, in one thread and from one seed.
//!
//! `SEEDS=100-200 cargo test --workspace --test clusters` runs other seeds, and `TRACE=500` shows the latest events of
//! a cluster in which something is wrong.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]
#![expect(clippy::print_stdout, reason = "whoever looks for a failure reads what has happened")]

mod clients;
mod network;
mod outdated;
mod refusals;
mod sites;
mod story;
mod throttled;
mod transactions;
mod upkeep;

use base::plant::{self, Bug};
use sites::{Sites, pass_time};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use story::Story;

/// A run that takes longer than this (in its own time) is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(3_000);

fn run(seed: u64) -> Result<[u64; 2], String> {
    simulate(seed, async |sites| Story::new(sites, seed).play().await)
}

/// Lets time pass while `play` acts on the clusters. It returns what has happened, in words.
fn simulate(
    seed: u64,
    play: impl AsyncFnOnce(Rc<RefCell<Sites>>) -> Result<String, String>,
) -> Result<[u64; 2], String> {
    let keep_trace = variable("TRACE").map_or(0, |count| count.parse().unwrap());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let local = tokio::task::LocalSet::new();
    local.block_on(&runtime.unwrap(), async {
        let started = tokio::time::Instant::now();
        let sites = Rc::new(RefCell::new(Sites::new(seed, keep_trace)));
        let done = tokio::select! {
            biased;
            wrong = pass_time(sites.clone()) => Err(wrong),
            done = play(sites.clone()) => done,
            () = tokio::time::sleep(STUCK_AFTER) => Err("the run does not end".to_owned()),
        };
        let sites = sites.borrow();
        let done = done.map_err(|wrong| format!("{wrong}\n{}", sites.recent()))?;
        let (crashes, hashes) = (sites.crashes(), sites.hashes());
        println!("seed {seed}: {done}, {crashes} crashes, {:?}, {hashes:x?}", started.elapsed());
        Ok(hashes)
    })
}

/// The seeds to run: `FROM-TO` in the environment, or a few.
fn seeds() -> std::ops::RangeInclusive<u64> {
    let Some(text) = variable("SEEDS") else { return base::seed(3)..=base::seed(4) };
    let (from, to) = text.split_once('-').unwrap_or((&text, &text));
    from.parse().unwrap()..=to.parse().unwrap()
}

#[expect(clippy::disallowed_methods, reason = "whoever looks for failures chooses where")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

#[test]
fn clients_move_between_clusters_and_lose_nothing() {
    for seed in seeds() {
        let outcome = run(seed);
        assert!(outcome.is_ok(), "seed {seed}: {}", outcome.unwrap_err());
    }
}

/// Bugs with a seed in which each is noticed. If runs have changed since, one of the next seeds notices it, and
/// `BUG=F4 SEEDS=1-50` finds another.
const PLANTED: [(Bug, u64); 8] = [
    (Bug::F1, 3),
    (Bug::F3, 43),
    (Bug::F4, 4),
    (Bug::F5, 1),
    (Bug::F6, 3),
    (Bug::F7, 4),
    (Bug::F8, 4),
    (Bug::F9, 1),
];
/// How many seeds are tried.
const TRIED: u64 = 100;

#[test]
#[ignore = "takes minutes: the slice sim-coverage runs it"]
fn planted_bugs_are_noticed() {
    let wanted = variable("BUG");
    for (bug, seed) in PLANTED {
        if wanted.as_ref().is_some_and(|name| *name != format!("{bug:?}")) {
            continue;
        }
        let mut seeds = if wanted.is_some() { seeds() } else { seed..=seed + TRIED };
        plant::arm(Some(bug));
        let found = seeds.find_map(|seed| Some((seed, run(seed).err()?)));
        plant::arm(None);
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?} is not noticed");
    }
}
