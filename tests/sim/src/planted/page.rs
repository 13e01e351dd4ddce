//! The page of planted bugs: every rule against data loss, with what catches the bug
//! that breaks it, or why there is none.

use super::{CaughtBy, nodes_for};
use base::plant::Bug;

/// Where the page lies, from the repository's root.
pub(super) const PAGE_AT: &str = "tests/sim/planted.md";

const HEAD: &str = "# Planted bugs

Generated from `tests/sim/planted.txt` (`ottla-sim --record-bugs N`). Each rule that prevents data loss is broken on purpose, at
run time and only in builds for tests, and a test must detect it. The slice `sim-coverage` looks for a seed that fails with the bug and passes without it,
beginning with the recorded one. Bugs that seeds rarely reach have a directed test, which runs with the other tests of its crate.

This page defines the rule ids that the code cites. The letter is the area: A replication and leadership, B storage, C producers and
transactions, D consumer groups, E controller and metadata, F mirroring, G SQL jobs, H share groups, whose seeds run with `--queue`, I grey failures, T tiered storage. The numbers are not consecutive.

| rule | planted bug | detected by |
|---|---|---|
";

const REST: &str = "
Rules in A and E without a planted bug:

| rule | why |
|---|---|
";

/// How many rules the groups A and E have at least.
const CHAPTERS: [(char, u32); 2] = [('A', 21), ('E', 9)];

/// Rules that nothing can be planted for, and why.
const NOT_PLANTED: &[(&str, &str)] = &[
    (
        "A16",
        "Elections must terminate. The election timer belongs to the `raft` crate; every simulation must reach a stable state.",
    ),
    (
        "A17",
        "An entry is committed only on a majority. The `raft` crate computes this; `crates/quorum/tests/members` compares the commit index with the disks.",
    ),
    (
        "A19",
        "Records acknowledged with `acks=1` may be lost when a leader fails, so there is no [guarantee](../../docs/reference/promises.md) to break. A29 to A31 cover planned changes.",
    ),
    ("A21", "Nothing below `server` starts a thread; a panic in any of its threads ends the process."),
    ("E4", "`decide` gets the state that it reads as an argument and has no other (`cluster` is `no_std`)."),
];

/// The whole page, of what catches each bug.
pub(super) fn page(mut all: Vec<(Bug, CaughtBy)>) -> Result<String, String> {
    check_chapters()?;
    let mut text = HEAD.to_owned();
    all.sort_by_key(|(bug, _)| *bug);
    for (bug, caught_by) in all {
        let by = match caught_by {
            CaughtBy::Seed(_) if nodes_for(bug) == 1 => "simulation of one node".to_owned(),
            CaughtBy::Seed(_) => format!("simulation of {} nodes", nodes_for(bug)),
            CaughtBy::Test(test) => test,
        };
        text += &format!("| {bug:?} | {} | {by} |\n", bug.what());
    }
    text += REST;
    for (rule, why) in NOT_PLANTED {
        text += &format!("| {rule} | {why} |\n");
    }
    Ok(text)
}

/// Every rule of the two chapters has a planted bug, or a reason why it has none.
fn check_chapters() -> Result<(), String> {
    let planted = |rule: &str| Bug::ALL.iter().any(|bug| format!("{bug:?}") == rule);
    let excused = |rule: &str| NOT_PLANTED.iter().any(|(other, _)| *other == rule);
    let rules =
        CHAPTERS.iter().flat_map(|(chapter, last)| (1..=*last).map(move |at| format!("{chapter}{at}")));
    let wrong: Vec<String> = rules.filter(|rule| planted(rule) == excused(rule)).collect();
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(format!("either a planted bug or a reason why there is none: {wrong:?}"))
    }
}
