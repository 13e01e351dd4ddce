//! Damage and repair of single nodes, and lost quorums and their recovery, and faults that last. `SEEDS=100-200` runs other seeds, and `TRACE=200` shows the
//! latest events of a failure; with `STORY=1`, without the inputs of the nodes.

use base::plant::{Bug, Takes};
use ottla_sim::{LastingFault, Options, Report, run_disaster, run_lasting};
use std::ops::RangeInclusive;

#[expect(clippy::disallowed_methods, reason = "the environment chooses the seeds, not what happens in them")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Even seeds have five nodes.
fn options(seed: u64, takes: Takes) -> Options {
    let nodes = match takes {
        Takes::Node => 1,
        Takes::Cluster if seed.is_multiple_of(2) => 5,
        Takes::Cluster => 3,
    };
    let keep_trace = variable("TRACE").map_or(0, |events| events.parse().unwrap());
    Options { keep_trace, is_story: variable("STORY").is_some(), ..Options::new(seed, nodes) }
}

fn chosen_seeds() -> Option<RangeInclusive<u64>> {
    variable("SEEDS").map(|text| {
        let (first, last) = text.split_once('-').unwrap_or((&text, &text));
        first.parse().unwrap()..=last.parse().unwrap()
    })
}

/// Runs seeds, which together must reach all of these faults and marks unless `SEEDS` chooses them.
fn campaign(takes: Takes, has_tier: bool, seeds: RangeInclusive<u64>, demanded: &[&str]) {
    let chosen = chosen_seeds();
    let (mut total, mut failures) = (Report::default(), Vec::new());
    for seed in chosen.clone().unwrap_or(seeds) {
        let outcome = run_disaster(Options { has_tier, ..options(seed, takes) });
        total.add(&outcome.report);
        failures.extend(outcome.failure.map(|failure| format!("seed {seed}: {failure}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    for name in demanded.iter().filter(|_| chosen.is_none()) {
        assert!(total.faults.contains_key(name) || total.marks.contains_key(name), "never reached: {name}");
    }
}

#[test]
fn a_repair_loses_only_the_damaged_batches() {
    let demanded = [
        "batch damaged",
        "metadata entry damaged",
        "metadata-snapshot",
        "quorum-state",
        "offline command interrupted",
    ];
    campaign(Takes::Node, false, 1..=60, &demanded);
}

#[test]
fn a_recovered_cluster_has_what_the_survivors_had() {
    let demanded = [
        "recovered with all metadata",
        "recovered with old metadata",
        "in-sync replica survived",
        "no in-sync replica survived",
        "survivor joined",
        "newer metadata discarded",
        "lost node replaced",
        "lost node joined with its replicas",
        "offline command interrupted",
        "replaced_member_ends",
    ];
    campaign(Takes::Cluster, false, 1..=60, &demanded);
}

#[test]
fn a_recovered_cluster_has_all_uploaded_records() {
    let demanded = [
        "recovered with old metadata",
        "no in-sync replica survived",
        "store loses a response",
        "tiered topic restored",
        "follower_sent_to_tier",
        "tier_committed",
        "tier_uploaded_again",
        "tier_continued",
        "tier_holds_leader",
        "tier_local_dropped",
        "tier_read",
        "tier_upload_failed",
    ];
    campaign(Takes::Cluster, true, 1..=30, &demanded);
}

#[test]
fn without_its_rule_a_recovery_would_lose_uploaded_records() {
    let fails =
        |seed, bug| run_disaster(Options { bug, has_tier: true, ..options(seed, Takes::Cluster) }).failure;
    let caught = (1..=100).find(|seed| fails(*seed, Some(Bug::T14)).is_some());
    assert_eq!(fails(caught.unwrap(), None), None);
}

/// In odd seeds the victim is the controller. `FAULT=HungDisk` runs one fault.
#[test]
fn the_cluster_routes_around_a_lasting_fault_and_names_it() {
    let is_chosen = |fault: &LastingFault| variable("FAULT").is_none_or(|name| name == format!("{fault:?}"));
    let runs =
        LastingFault::ALL.map(|fault| (fault, true)).into_iter().chain([(LastingFault::CutPort, false)]);
    let mut failures = Vec::new();
    for (fault, demotes) in runs.filter(|(fault, _)| is_chosen(fault)) {
        for seed in chosen_seeds().unwrap_or(1..=3) {
            let options =
                Options { nodes: if seed % 3 == 0 { 5 } else { 3 }, ..options(seed, Takes::Cluster) };
            let failure = run_lasting(options, fault, demotes).failure;
            failures.extend(failure.map(|why| format!("{fault:?}, demotion {demotes}, seed {seed}: {why}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "takes minutes: the slice sim-coverage runs it"]
fn planted_bugs_spoil_the_response_to_a_lasting_fault() {
    for (bug, fault, symptom) in [
        (Bug::I1, LastingFault::HungDisk, "still leads"),
        (Bug::I3, LastingFault::CutPort, "below two"),
        (Bug::I4, LastingFault::AllSlow, "demoted are"),
        (Bug::I5, LastingFault::SlowDisk, "below two"),
        (Bug::I6, LastingFault::FlappingDisk, "demoted are"),
        (Bug::I7, LastingFault::ClockAhead, "a read of"),
        (Bug::I8, LastingFault::Isolated, "keeps its clients"),
    ] {
        let failure = |seed| {
            run_lasting(Options { bug: Some(bug), ..Options::new(seed, 3) }, fault, bug != Bug::I3).failure
        };
        assert!((2..40).filter_map(failure).any(|why| why.contains(symptom)), "{bug:?} is not caught");
    }
}

#[test]
fn a_disaster_follows_from_its_seed() {
    for takes in [Takes::Node, Takes::Cluster] {
        assert_eq!(run_disaster(options(2, takes)).hash, run_disaster(options(2, takes)).hash);
    }
}

#[test]
#[ignore = "takes minutes: the slice sim-coverage runs it"]
fn planted_bugs_spoil_a_repair_or_a_recovery() {
    for bug in [Bug::B20, Bug::E15, Bug::E16, Bug::E17, Bug::E18, Bug::E19, Bug::E20, Bug::E21] {
        let fails =
            |seed, planted| run_disaster(Options { bug: planted, ..options(seed, bug.takes()) }).failure;
        let caught = (1..=400).find_map(|seed| Some((seed, fails(seed, Some(bug))?)));
        assert!(caught.is_some_and(|(seed, _)| fails(seed, None).is_none()), "{bug:?} is not caught");
    }
}
