//! Opens a data directory of each released `ottla.version` level, as an earlier build has written it, and finalizes the upgrade.
//!
//! `write.py` makes an archive from the binary of a commit. Never write one again with a later build.
//!
//! | level | commit | what its archive adds |
//! |---|---|---|
//! | 0 | 04b7f21 | topics, configs, all codecs, a compacted and a trimmed log, committed offsets |
//! | 1 | dd77c91 | transactions, ACLs, SCRAM users |
//! | 2 | ffb456e | quotas, a delegation token, schemas, a mirror link |
//! | 3 | 696943b | roles |
//! | 8 | 36dcbf19 | stateful jobs, a share and a streams group, two log directories, records that only the journals have |
//! | 9 | 8a0f15f2 | job state in format 2 |
//! | 10 | c1d69349 | nothing; its jobs have checkpoints with the fields for kept rows and commands |
//! | 11 | 324c1d7e | the origin of each preferred leader |
//! | 12 | 33e076d4 | a tiered topic whose records are only in its store |
//! | 13 | bd87322a | nothing; a single node has no unclean election |
//! | 14 | 39beef18 | a manifest with predecessors, and its pointer |
//! | 15 | 7e8a0826 | a catalog with commits |
//! | 16 | edd4eeaa | a manifest and a pointer with a garbage list |
//!
//! No release has formed clusters at the levels 4 to 7.

mod contents;
mod node;
mod with_worker;

use crate::harness::{OTTLA, eventually, run};
use cluster::controller::{FEATURES, OTTLA_VERSION};
use contents::Contents;
use node::{Directory, Node};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Command;

const RELEASED_LEVEL: i64 = 16;

#[test]
fn a_directory_of_level_0_is_complete_before_and_after_the_upgrade() {
    upgrade_from(0);
}

#[test]
fn a_directory_of_level_1_is_complete_before_and_after_the_upgrade() {
    upgrade_from(1);
}

#[test]
fn a_directory_of_level_2_is_complete_before_and_after_the_upgrade() {
    upgrade_from(2);
}

#[test]
fn a_directory_of_level_3_is_complete_before_and_after_the_upgrade() {
    upgrade_from(3);
}

#[test]
fn a_directory_of_level_8_is_complete_before_and_after_the_upgrade() {
    upgrade_from(8);
}

#[test]
fn a_directory_of_level_9_is_complete_before_and_after_the_upgrade() {
    upgrade_from(9);
}

#[test]
fn a_directory_of_level_10_is_complete_before_and_after_the_upgrade() {
    upgrade_from(10);
}

#[test]
fn a_directory_of_level_11_is_complete_before_and_after_the_upgrade() {
    upgrade_from(11);
}

#[test]
fn a_directory_of_level_12_is_complete_before_and_after_the_upgrade() {
    upgrade_from(12);
}

#[test]
fn a_directory_of_level_13_is_complete_before_and_after_the_upgrade() {
    upgrade_from(13);
}

#[test]
fn a_directory_of_level_14_is_complete_before_and_after_the_upgrade() {
    upgrade_from(14);
}

#[test]
fn a_directory_of_level_15_is_complete_before_and_after_the_upgrade() {
    upgrade_from(15);
}

#[test]
fn verify_names_the_limit_of_an_earlier_catalog_until_a_node_has_migrated_it() {
    for (level, limitations) in [(14, 1), (15, 0)] {
        let directory = Directory::unpack(level);
        let verify = || {
            let url = format!("file://{}", directory.file("data/tier").display());
            let (code, out, err) =
                run(Command::new(OTTLA).args(["storage", "verify", &url, "--output", "json"]), "");
            assert_eq!(code, 0, "{out}{err}");
            serde_json::from_str::<serde_json::Value>(&out).unwrap()["limitations"].as_array().unwrap().len()
        };
        assert_eq!(verify(), limitations);
        let _node = directory.start();
        eventually(verify, |count| *count == 0);
    }
}

/// The level after it has no archive, because its formats can change until its release.
#[test]
fn a_directory_of_the_last_release_is_complete_before_and_after_the_upgrade() {
    assert!(newest()[OTTLA_VERSION] <= RELEASED_LEVEL + 1, "archive the level of the last release");
    upgrade_from(RELEASED_LEVEL);
}

fn upgrade_from(level: i64) {
    let directory = Directory::unpack(level);
    let contents = Contents::read(&directory);
    contents.check_logins(&directory);

    let node = directory.start();
    contents.check(&node);
    let expected = eventually(|| levels(&node), |levels| levels[OTTLA_VERSION] == RELEASED_LEVEL);
    let planned = node.json("cluster upgrade --finalize --dry-run");
    let change = json!({"name": OTTLA_VERSION, "from": RELEASED_LEVEL, "to": newest()[OTTLA_VERSION]});
    assert!(planned["changes"].as_array().unwrap().contains(&change), "{planned}");
    let node = check_levels_across_a_restart(&directory, node, &expected);
    assert_eq!(node.json("cluster upgrade")["upgrade_finalized"], false);
    finalize(&directory, &contents, node);
}

fn finalize(directory: &Directory, contents: &Contents, node: Node) {
    node.ok("cluster upgrade --finalize");
    contents.check(&node);
    let node = check_levels_across_a_restart(directory, node, &newest());
    assert_eq!(node.json("cluster upgrade")["upgrade_finalized"], true);
    contents.check(&node);
    drop(node);
    contents.check_logins(directory);

    let node = directory.start();
    node.ok("role create late");
    contents.check_writes(&node);
}

/// The finalized level of each feature.
fn levels(node: &Node) -> BTreeMap<String, i64> {
    let report = node.json("cluster upgrade");
    let features = report["features"].as_array().unwrap().iter();
    features.map(|it| (it["name"].as_str().unwrap().to_owned(), it["finalized"].as_i64().unwrap())).collect()
}

fn newest() -> BTreeMap<String, i64> {
    let features = FEATURES.iter().filter(|(_, _, high)| *high > 0);
    features.map(|(name, _, high)| ((*name).to_owned(), i64::from(*high))).collect()
}

#[track_caller]
fn check_levels_across_a_restart(
    directory: &Directory,
    node: Node,
    expected: &BTreeMap<String, i64>,
) -> Node {
    assert_eq!(&levels(&node), expected);
    drop(node);
    let node = directory.start();
    assert_eq!(&levels(&node), expected, "after a restart");
    node
}
