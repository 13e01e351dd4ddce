//! Commands that are killed, run twice at once, or lose a leader. A quota slows them down enough for that.

use crate::backups::node::{Node, Site, eventually, finish};
use crate::harness::signal;

const RECORDS: i64 = 20;

/// Five requests' worth of records.
fn fill(node: &Node<'_>, options: &str) -> Vec<String> {
    node.ok(&format!("topic create t -p 1 {options}"));
    node.write("t", 0..RECORDS, &"x".repeat(1_000_000));
    node.records("t")
}

fn throttle(node: &Node<'_>, option: &str) {
    node.ok(&format!("quota set --user * {option} 700K"));
}

fn await_first_file(site: &Site) {
    eventually(|| site.path("backup/topics/t-0/00000000000000000000.0.log").exists(), |exists| *exists);
}

fn await_first_records(node: &Node<'_>) {
    let end = eventually(|| node.extent("t").map_or(0, |extent| extent.end), |end| *end > 0);
    assert!(end < RECORDS, "the quota has not slowed the restore down");
}

#[test]
fn killed_commands_are_finished_by_running_them_again() {
    let site = Site::new();
    let (old, new) = (site.start("old"), site.start("new"));
    let records = fill(&old, "");
    throttle(&old, "--consume");
    let mut create = old.begin("backup create backup");
    await_first_file(&site);
    old.says("backup create backup", 1, "in use by another `ottla backup` command");
    create.kill().unwrap();
    assert_eq!(finish(create, "").0, -1);
    new.says("backup restore backup", 1, "no run of `ottla backup create` has finished");
    old.ok("quota remove --user *");
    old.ok("backup create backup");
    assert_eq!(site.files("backup/topics").len(), 1);

    throttle(&new, "--produce");
    let mut restore = new.begin("backup restore backup");
    await_first_records(&new);
    restore.kill().unwrap();
    assert_eq!(finish(restore, "").0, -1);
    new.ok("quota remove --user *");
    assert_eq!(new.run("produce t", "too early\n").0, 1);
    new.says("backup create partial", 0, "the topic t, whose restore has not finished");
    old.write("t", 0..1, "later");
    old.ok("backup create backup");
    new.says("backup restore backup", 1, "a restore of other records has begun it");
    let both = [(); 2].map(|()| new.begin("backup restore backup --generation 1"));
    for (exit, said) in both.map(|restore| finish(restore, "")) {
        assert_eq!(exit, 0, "{said}");
    }
    new.continues("t", &records);
}

#[test]
fn a_backup_begins_while_a_stopped_broker_is_still_listed() {
    let site = Site::new();
    let (nodes, pids) = site.start_three("nodes");
    nodes.ok("topic create t -p 1 --replication-factor 3");
    nodes.write("t", 0..10, "value");
    signal("TERM", pids[2]);
    eventually(|| std::path::Path::new(&format!("/proc/{}/exe", pids[2])).exists(), |runs| !runs);
    nodes.says("backup create backup", 0, "generation 1 is complete");
}

#[test]
fn a_backup_and_a_restore_outlast_the_death_of_a_leader() {
    let site = Site::new();
    let kill_leader = |nodes: &Node<'_>, pids: &[u32]| {
        signal("KILL", pids[usize::try_from(nodes.leader("t").0).unwrap() - 1]);
        eventually(|| nodes.run("quota remove --user *", ""), |(exit, _)| *exit == 0);
    };
    let (old, pids) = site.start_three("old");
    let records = fill(&old, "--replication-factor 3 --config min.insync.replicas=2");
    throttle(&old, "--consume");
    let create = old.begin("backup create backup --skip quotas");
    await_first_file(&site);
    kill_leader(&old, &pids);
    let (exit, said) = finish(create, "");
    assert_eq!(exit, 0, "{said}");
    drop(old);

    let (new, pids) = site.start_three("new");
    throttle(&new, "--produce");
    let restore = new.begin("backup restore backup");
    await_first_records(&new);
    kill_leader(&new, &pids);
    let (exit, said) = finish(restore, "");
    assert_eq!(exit, 0, "{said}");
    new.continues("t", &records);

    let single = site.start("single");
    single.says("backup restore backup --replication-factor 2", 1, "needs more than the 1 brokers");
    single.says("backup restore backup", 0, "its replication factor is 1 instead of 3");
    single.continues("t", &records);
}
