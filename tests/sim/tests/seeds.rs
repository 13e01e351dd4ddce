//! A few seeds of each kind of simulation. `cargo xtask sim` runs more of them, and shrinks one that fails.

use ottla_sim::{Options, run};

/// Panics with the command that repeats a seed that fails.
fn simulate(nodes: usize, count: u64, flag: &str) {
    for seed in base::seeds(count) {
        let options =
            Options { has_queue: flag == "--queue", has_tier: flag == "--tier", ..Options::new(seed, nodes) };
        if let Some(failure) = run(options).failure {
            panic!("cargo xtask sim --nodes {nodes} --seed {seed} {flag}\n{failure}");
        }
    }
}

#[test]
fn one_node_keeps_its_guarantees() {
    simulate(1, 15, "");
}

#[test]
fn three_nodes_keep_their_guarantees() {
    simulate(3, 5, "");
}

#[test]
fn a_share_group_keeps_its_guarantees() {
    simulate(3, 2, "--queue");
}

#[test]
fn tiered_topics_keep_their_guarantees() {
    simulate(3, 2, "--tier");
}
