//! A remedy loses nothing that still exists, and reports success only for what it has done.

use crate::backups::node::{Node, Site, eventually};
use client::{ProducerRecord, ProducerSettings, TransactionSettings, TransactionalProducer};
use std::io::Write as _;

#[test]
fn a_url_is_not_taken_for_a_directory() {
    let site = Site::new();
    for command in ["backup create", "backup list", "backup verify", "backup restore", "storage import"] {
        site.says(&format!("{command} ftp://host/prod"), 2, "the URL scheme ftp is not supported");
    }
    site.says("storage import s3://bucket/prod s3://bucket/other", 2, "give at most one URL");
    for url in ["s3:http://127.0.0.1:1/bucket", "s3:bucket/prod", "azure:container:/prod"] {
        site.says(&format!("backup create {url}"), 2, "begin the path with ./");
    }
    site.says("backup list ./s3://bucket", 3, "");
    assert!(!site.path("s3:").exists());
}

#[test]
fn a_restored_topic_whose_records_were_deleted_does_not_pass_for_restored() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    node.ok("backup create saved");
    node.ok("backup restore saved --topic t --as u");
    node.says("backup restore saved --topic t --as u", 0, "an earlier run has restored it");
    node.trim("u", 1);
    node.says("backup restore saved --topic t --as u", 1, "has or had records");
}

#[test]
fn a_lost_partition_is_restored_beside_the_newer_records_of_the_others() {
    let site = Site::new();
    let node = site.start("data,disk2");
    node.ok("topic create t -p 2 -c retention.ms=77777777");
    node.write("t", 0..20, "saved");
    node.ok("backup create saved");
    let saved = node.extent("t").unwrap().end;
    node.ok("topic alter t -c retention.ms=88888888");
    node.write("t", 0..20, "newer");
    node.commit("ahead", "t", 2 * saved);
    node.commit("behind", "t", 1);
    let mut records = node.records("t");
    records.retain(|line| line.starts_with("1/") || line.ends_with("saved"));
    node.stop();
    let lost = ["data/t-0", "disk2/t-0"].map(|path| site.path(path)).into_iter().find(|path| path.exists());
    std::fs::remove_dir_all(lost.unwrap()).unwrap();
    site.says("storage repair data,disk2 --last-replica t-0", 0, "t-0 loses");

    let node = site.start("data,disk2");
    let settings = node.ok("config get --topic t");
    let losses = || std::fs::read_to_string(site.path("data/losses.json")).unwrap_or_default();
    eventually(losses, |text| text.contains("The group ahead"));
    node.says("backup restore saved --topic t --partition 2", 3, "no partition t-2");
    node.says("backup restore saved --topic t --partition 0,1", 1, "has or had records");
    node.ok("backup restore saved --topic t --partition 0");
    node.says("backup restore saved --topic t --partition 0", 0, "an earlier run has restored it");
    assert_eq!(node.ok("config get --topic t"), settings);
    assert_eq!(["ahead", "behind"].map(|group| node.committed(group)[0].offset.0), [saved, 1]);
    // The warning would tell the operator to move the group to offset 0.
    eventually(losses, |text| !text.contains("The group ahead"));
    node.continues("t", &records);
    node.ok("backup restore saved --topic t --partition 0 --as u");
    assert!(node.records("u").iter().eq(records.iter().filter(|line| line.starts_with("0/"))));
}

#[test]
fn a_single_node_recovers_records_and_offsets_after_the_loss_of_its_second_disk() {
    let site = Site::new();
    let node = site.start_with("data,disk2", &["--set offsets.topic.num.partitions=4"]);
    node.ok("topic create t -p 4");
    node.write("t", 0..100, "saved");
    // Consecutive names have consecutive partitions of `__consumer_offsets`, so both disks have some of these groups.
    let groups = ["g1", "g2", "g3", "g4"];
    groups.iter().for_each(|group| drop(node.ok(&format!("group create {group} t -o -3"))));
    let saved = node.committed("g1");
    node.ok("backup create saved");
    let records = node.records("t");
    node.stop();
    let lost = Vec::from_iter((0..4).filter(|index| site.path(&format!("disk2/t-{index}")).exists()));
    let [first, second] = lost[..] else { panic!("{lost:?}") };
    std::fs::remove_dir_all(site.path("disk2")).unwrap();

    let node = site.start("data,disk2");
    let (_, said) = eventually(|| node.run("doctor", ""), |(_, said)| said.contains("--last-replica all`"));
    assert_eq!(said.matches("ottla storage repair").count(), 1, "{said}");
    node.stop();
    site.says("storage repair data,disk2", 4, "--last-replica all gives up");
    site.says("storage repair data,disk2 --last-replica all", 0, "--offsets-only");

    let node = site.start("data,disk2");
    eventually(|| node.run("doctor", ""), |(_, said)| said.contains("groups may have lost their offsets"));
    let offsets = |group| Vec::from_iter(node.committed(group).iter().map(|it| (it.partition, it.offset.0)));
    let emptied = Vec::from_iter(groups.into_iter().filter(|group| !node.ok("group list").contains(group)));
    assert!(!emptied.is_empty() && emptied.len() < groups.len(), "{emptied:?}");
    node.ok(&format!("backup restore saved --topic t --partition {first}"));
    // The other lost partition uses the offsets of the backup for new records, which no group may skip.
    node.feed(&format!("produce t -p {second}"), &"new\n".repeat(50));
    assert!(!node.ok("backup restore saved --offsets-only").contains(&format!("t-{first} at")));
    let expected = Vec::from_iter(
        saved.iter().map(|it| (it.partition, if it.partition == second { 0 } else { it.offset.0 })),
    );
    emptied.iter().for_each(|group| assert_eq!(offsets(group), expected, "{group}"));
    let is_intact = |line: &&String| !line.starts_with(&format!("{second}/"));
    assert!(node.records("t").iter().filter(is_intact).eq(records.iter().filter(is_intact)));
}

#[test]
fn a_restored_partition_gets_the_offsets_of_a_group_that_has_others() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 2");
    node.write("t", 0..100, "saved");
    node.ok("group create g t -o -3");
    node.ok("backup create saved");
    node.ok("topic create u -p 2");
    for partition in [0, 1] {
        node.ok(&format!("backup restore saved --topic t --as u --partition {partition}"));
    }
    let offsets = |topic: &str| {
        let own = node.committed("g").into_iter().filter(|it| it.topic == topic);
        Vec::from_iter(own.map(|it| (it.partition, it.offset.0)))
    };
    assert_eq!((offsets("u").len(), offsets("u")), (2, offsets("t")));
}

#[test]
fn segments_that_retention_has_deleted_are_imported_on_request_and_never_ignored() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1 -c file.delete.delay.ms=3600000");
    node.write("t", 0..10, "value");
    let records = node.records("t");
    node.ok("topic alter t -c retention.ms=1");
    eventually(|| site.path("data/t-0/00000000000000000000.log.deleted").exists(), |exists| *exists);
    node.stop();
    site.copy("data", "copy");
    site.copy("data/t-0", "t-0");
    let node = site.start("data");
    for (source, name) in [("copy", "u"), ("t-0", "v")] {
        node.says(&format!("storage import {source} --topic t --as {name}"), 1, "--include-deleted");
        node.ok(&format!("storage import {source} --topic t --as {name} --include-deleted"));
        node.continues(name, &records);
    }
    node.says("storage import copy --topic t --as w --skip-deleted", 0, "which are left out");
    assert!(node.records("w").is_empty());
}

fn doctor_says(node: &Node, text: &str, is_said: bool) {
    eventually(|| node.run("doctor", "").1, |said| said.contains(text) == is_said);
}

#[test]
fn a_schema_id_that_a_repair_loses_is_not_assigned_again() {
    let site = Site::new();
    let node = site.start("data");
    node.feed("schema register a-value -", "\"int\"");
    node.feed("schema register b-value -", "\"long\"");
    node.stop();
    site.edit("data/_schemas-0/00000000000000000000.log", |bytes| *bytes.last_mut().unwrap() ^= 1);
    site.says("storage repair data", 0, "schemas may be lost");
    let node = site.start("data");
    doctor_says(&node, "may have lost schemas with ids up to 2,", true);
    doctor_says(&node, "A repair has left a gap in _schemas", true);
    node.feed("schema register c-value -", "\"string\"");
    node.stop();
    let node = site.start("data");
    doctor_says(&node, "New schema ids have skipped them", true);
    std::fs::remove_file(site.path("data/losses.json")).unwrap();
    node.says(
        "topic delete _schemas",
        1,
        "ottla config set --topic _schemas ottla.state.protection.enable=false",
    );
    node.ok("config set --topic _schemas ottla.state.protection.enable=false");
    node.says("topic delete _schemas", 0, "warning: all schemas are deleted");
    node.ok("schema list");
    doctor_says(&node, "ottla topic restore _schemas", true);
    node.ok("topic restore _schemas");
    node.says("topic delete _schemas", 1, "holds the schemas");
    doctor_says(&node, "lost schemas", false);
    node.feed("schema register d-value -", "\"float\"");
    for (subject, id) in [("a", 1), ("c", 1003), ("d", 1004)] {
        node.says(&format!("schema get {subject}-value --output json"), 0, &format!("\"id\":{id},"));
    }
}

#[test]
fn schemas_that_retention_deletes_are_reported_at_once_and_after_a_restart() {
    let site = Site::new();
    let node = site.start("data");
    node.feed("schema register a-value -", "\"int\"");
    node.ok("topic alter _schemas -c cleanup.policy=delete -c ottla.state.protection.enable=false");
    doctor_says(&node, "_schemas deletes old records", true);
    node.ok("topic alter _schemas -c retention.ms=1");
    doctor_says(&node, "still has them in memory", true);
    node.stop();
    doctor_says(&site.start("data"), "were deleted, and with them schemas", true);
}

#[test]
fn a_removed_partition_directory_is_written_back_at_a_clean_shutdown() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    let records = node.records("t");
    std::fs::remove_dir_all(site.path("data/t-0")).unwrap();
    std::fs::remove_dir_all(site.path("data/__cluster_metadata-0")).unwrap();
    node.stop();
    site.start("data").continues("t", &records);
}

#[test]
fn a_shutdown_that_cannot_save_all_records_exits_with_1() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    // The node may write the directory back before a dangling link has taken its name.
    while std::os::unix::fs::symlink("nowhere", site.path("data/t-0")).is_err() {
        let _repeated = std::fs::remove_dir_all(site.path("data/t-0"));
    }
    assert_eq!(node.terminate(), Some(1));
}

#[test]
fn a_stalled_client_does_not_cost_the_last_flush() {
    const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0];
    let site = Site::new();
    let node = site.start_with("data", &["--shutdown-timeout=100ms"]);
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    let records = node.records("t");
    let mut stalled = std::net::TcpStream::connect(&node.address).unwrap();
    stalled.set_write_timeout(Some(std::time::Duration::from_secs(2))).unwrap();
    while stalled.write_all(&API_VERSIONS.repeat(1_000)).is_ok() {}
    std::fs::remove_dir_all(site.path("data/t-0")).unwrap();
    node.stop();
    site.start("data").continues("t", &records);
}

#[test]
fn a_repair_names_the_partitions_whose_topic_it_cannot_recover() {
    let site = Site::new();
    let node = site.start("data");
    node.feed("schema register a-value -", "\"int\"");
    node.stop();
    for file in ["__cluster_metadata-0/00000000000000000001.log", "_schemas-0/partition.metadata"] {
        std::fs::remove_file(site.path("data").join(file)).unwrap();
    }
    site.says("storage repair data", 0, "The highest id is unknown");
    doctor_says(&site.start("data"), "A repair could not recover _schemas-0", true);
}

#[test]
fn a_repair_forgets_the_aborts_of_an_emptied_segment() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.transact("t", &[Some(false)]);
    node.stop();
    let index = site.path("data/t-0/00000000000000000000.txnindex");
    assert!(index.exists());
    site.edit("data/t-0/00000000000000000000.log", Vec::clear);
    site.says("storage repair data", 0, "t-0 loses offsets 0 to 1");
    assert!(!index.exists());
}

#[test]
fn the_operator_decides_a_transaction_whose_outcome_is_lost() {
    for (options, read) in [("--commit all --abort t-0@0", ""), ("--commit all", "Some(true)")] {
        let site = Site::new();
        let node = site.start("data");
        node.ok("topic create t -p 1");
        let producer = node.new_producer_id() + 1;
        node.transact("t", &[Some(true)]);
        node.stop();
        site.edit("data/t-0/00000000000000000000.log", |bytes| *bytes.last_mut().unwrap() ^= 1);
        let corrected =
            site.says("storage repair data --dry-run --commit t-0@0", 0, "--commit t-0@0 has no effect");
        assert!(corrected.contains("a corrupt transaction marker is corrected"), "{corrected}");
        site.edit("data/t-0/00000000000000000000.log", |bytes| {
            bytes.iter_mut().rev().take(30).for_each(|byte| *byte = 7)
        });
        site.says(
            "storage repair data",
            4,
            &format!("the transaction t-0@0 of producer {producer} has lost its outcome"),
        );
        site.says("storage repair data --commit t-0@0 --abort t-0@0", 2, "contradicts");
        site.says(&format!("storage repair data {options}"), 0, "gets its outcome from");
        let node = site.start("data");
        eventually(|| node.extent("t"), Option::is_some);
        assert_eq!(node.run("consume t -e --read-committed -f %v", "").1.trim(), read);
    }
}

#[test]
fn the_operator_decides_a_transaction_that_may_have_ended_in_a_gap() {
    for (option, read) in [("--commit t-0@0", "None"), ("--continue all", "")] {
        let site = Site::new();
        let node = site.start("data");
        node.ok("topic create t -p 1");
        let producer = node.new_producer_id() + 1;
        node.transact("t", &[None, None, Some(false)]);
        node.stop();
        site.edit("data/t-0/00000000000000000000.log", |bytes| {
            let size = 12 + usize::from(bytes[11]);
            bytes[size..2 * size].fill(0);
        });
        std::fs::remove_file(site.path("data/t-0/00000000000000000004.snapshot")).unwrap();
        site.says("storage repair data", 4, &format!("t-0@0 of producer {producer} may have ended in a gap"));
        site.says("storage repair data --commit all", 4, "or else --continue t-0@0");
        site.says(&format!("storage repair data {option}"), 0, option);
        let node = site.start("data");
        eventually(|| node.extent("t"), Option::is_some);
        assert_eq!(node.run("consume t -e --read-committed -f %v", "").1.trim(), read);
    }
}

#[test]
fn a_repair_of_the_coordinators_log_leaves_an_unfinished_transaction_to_the_operator() {
    let site = Site::new();
    let node = site.start_with("data", &["--set transaction.state.log.num.partitions=1"]);
    node.ok("topic create t -p 1");
    node.transact("t", &[Some(true), None]);
    node.stop();
    // The end of the first transaction, and the beginning of the second.
    site.edit("data/__transaction_state-0/00000000000000000000.log", |bytes| {
        let length = |at: usize| usize::from(u16::from_be_bytes([bytes[at + 10], bytes[at + 11]]));
        let starts = Vec::from_iter(std::iter::successors(Some(0), |at| {
            Some(at + 12 + length(*at)).filter(|at| *at < bytes.len())
        }));
        bytes.truncate(starts[starts.len() - 2]);
    });
    site.says("storage repair data", 0, "the transactional ids ledger may have lost the outcome");
    let node = site.start("data");
    doctor_says(&node, "Hanging transactions block consumers with read_committed: t-0.", true);
    assert!(!node.ok("txn list").contains("ledger"));
}

#[test]
fn one_repair_covers_a_corrupt_marker_and_the_truncation_after_it() {
    for (options, said) in [("", "t-0 loses offsets 2 to 3"), (" --from t-0", "gets the offsets 2 to 3")] {
        let site = Site::new();
        let node = site.start("data");
        node.ok("topic create t -p 1");
        node.transact("t", &[Some(true), Some(true)]);
        node.stop();
        site.copy("data/t-0", "t-0");
        site.edit("data/t-0/00000000000000000000.log", |bytes| {
            bytes.truncate(bytes.len() / 2);
            *bytes.last_mut().unwrap() ^= 1;
        });
        site.says(&format!("storage repair data{options}"), 0, said);
        site.says("storage verify data", 0, "damage: 0");
    }
}

#[test]
fn damage_among_deleted_records_is_repaired_without_a_loss() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..1, "deleted");
    node.write("t", 1..3, "kept");
    node.trim("t", 1);
    let records = node.records("t");
    node.stop();
    site.edit("data/t-0/00000000000000000000.log", |bytes| bytes[9] ^= 0xff);
    std::fs::remove_file(site.path("data/t-0/leader-epoch-checkpoint")).unwrap();
    site.says("storage verify data", 4, "t-0: offset 0");
    site.says("storage repair data", 0, "t-0 loses nothing with the deleted offset 0");
    site.start("data").continues("t", &records);
}

#[test]
fn missing_and_truncated_segments_are_taken_from_a_copy() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "first");
    site.copy("data/t-0", "t-0.id.0-replaced");
    node.write("t", 0..10, "second");
    let records = node.records("t");
    node.stop();
    site.copy("data/t-0", "t-0");
    let segment = "data/t-0/00000000000000000000.log";
    std::fs::remove_file(site.path(segment)).unwrap();
    site.says("storage repair data --from t-0.id.0-replaced", 1, "gets the offsets 0 to 9");
    site.says("storage repair data --from t-0", 0, "gets the offsets 10 to 19");
    std::fs::remove_file(site.path(segment)).unwrap();
    let said =
        site.says("storage repair data --from t-0.id.0-replaced --from t-0", 0, "gets the offsets 0 to 9");
    assert!(!said.contains("replaced"), "the copy with the log end goes first: {said}");
    site.edit(segment, |bytes| bytes.truncate(bytes.len() - 1));
    site.says("storage repair data --from t-0", 0, " to 9 from");
    site.says("storage verify data", 0, "damage: 0");
    site.start("data").continues("t", &records);
}

#[test]
fn a_transaction_that_was_committed_while_its_topic_was_deleted_is_committed_by_the_operator() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create a b c -p 1");
    let id = node.admin(async |admin| {
        let settings = ProducerSettings { cluster: node.settings(), ..ProducerSettings::new(Vec::new()) };
        let mut producer =
            TransactionalProducer::init(settings, TransactionSettings::new("x")).await.unwrap();
        for topic in ["a", "b"] {
            let record =
                ProducerRecord { topic: topic.into(), value: Some("paid".into()), ..Default::default() };
            producer.send(record).await.unwrap().await.unwrap();
        }
        admin.delete_topic("a").await.unwrap();
        producer.commit().await.unwrap();
        admin.describe_transaction("x").await.unwrap().listing.producer_id
    });
    eventually(|| node.ok("txn list"), |list| list.contains("CompleteCommit"));
    node.says("topic restore a", 0, "ottla txn commit --hanging a");
    node.says("doctor", 4, "first commit those that their producers have committed");
    node.admin(async |_| {
        let settings = ProducerSettings { cluster: node.settings(), ..ProducerSettings::new(Vec::new()) };
        let mut restarted =
            TransactionalProducer::init(settings, TransactionSettings::new("x")).await.unwrap();
        let record = ProducerRecord { topic: "c".into(), value: Some("open".into()), ..Default::default() };
        restarted.send(record).await.unwrap().await.unwrap();
        node.says("doctor", 4, "Hanging transactions block consumers with read_committed: a-0.");
        restarted.commit().await.unwrap();
    });
    node.says(&format!("txn commit --hanging a --producer {}", id + 1), 3, "no hanging transaction");
    node.ok(&format!("txn commit --hanging a --producer {id}"));
    assert_eq!(["a", "b"].map(|topic| node.records(topic).len()), [1, 1]);
}

#[test]
fn groups_continue_in_a_restored_topic_and_not_in_a_new_one() {
    let site = Site::new();
    let node = site.start("data");
    node.ok("topic create t -p 1 -c file.delete.delay.ms=3600000");
    node.ok("consume t -G queue --share -e");
    node.write("t", 0..6, "value");
    assert_eq!(node.ok("consume t -G queue --share -n 2 -f %k,"), "0,1,");
    node.commit("readers", "t", 3);
    let committed = node.committed("readers");
    node.ok("topic delete t");
    eventually(|| node.committed("readers"), Vec::is_empty);
    node.stop();

    let node = site.start("data");
    node.ok("topic restore t");
    assert_eq!(node.committed("readers"), committed);
    eventually(
        || node.ok("group describe queue --output json"),
        |it| it.contains(r#""start_offset":2,"lag":4"#),
    );
    assert_eq!(node.ok("consume t -G queue --share -n 1 -f %k,"), "2,");

    node.ok("topic delete t");
    node.ok("topic create t -p 1");
    assert_eq!(node.committed("readers"), []);
    node.ok("consume t -G queue --share -e");
    node.write("t", 0..1, "new");
    node.commit("readers", "t", 1);
    let deleted: serde_json::Value = serde_json::from_str(&node.ok("topic restore --output json")).unwrap();
    node.ok("topic delete t");
    node.ok(&format!("topic restore t --as old --id {}", deleted[0]["id"].as_str().unwrap()));
    assert_eq!(node.ok("consume old -G queue --share -e -f %k,"), "3,4,5,");
    assert_eq!(node.ok("consume old -G readers -e -f %k,"), "3,4,5,");
}

#[test]
fn a_saved_journal_is_a_fault_until_it_is_removed() {
    let site = Site::new();
    site.start("data").stop();
    let saved = site.path("data/journal.0badc0de.damaged");
    std::fs::write(&saved, "").unwrap();
    let node = site.start("data");
    eventually(
        || node.run("doctor", ""),
        |(exit, said)| *exit == 4 && said.contains("journal.0badc0de.damaged"),
    );
    std::fs::remove_file(saved).unwrap();
    eventually(|| node.run("doctor", ""), |(exit, _)| *exit == 0);
}

#[test]
fn a_rejected_setting_for_all_brokers_is_reported_with_its_cause() {
    Site::new().start("data").says("config set --brokers ottla.demoted=true", 1, "per-broker");
}
