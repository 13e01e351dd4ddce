//! Imports of records that no current manifest verifies.

use super::salvage::{age_objects, await_catalog, import, objects, start, upload};
use super::tiers::{FAST, described, import_as_advised, only_partition};
use crate::backups::node::{Site, eventually, finish};

fn replace(site: &Site, from: &str, to: &str) {
    std::fs::remove_dir_all(site.path(to)).unwrap();
    site.copy(from, to);
}

#[test]
fn records_before_the_epochs_of_the_latest_directory_are_not_accepted_as_a_gap() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "in the store");
    upload(&site, &old, 1);
    old.write("t", 1..3, "in the earlier directory");
    old.stop();
    site.copy("data", "earlier");
    let old = site.start_with("data", &[FAST]);
    upload(&site, &old, 3);
    old.ok("topic alter t -c remote.log.copy.disable=false -c local.retention.ms=1");
    eventually(|| described(&old), |tier| tier["local_start_offset"] == 3);
    old.ok("topic alter t -c remote.log.copy.disable=true -c local.retention.ms=-2");
    old.write("t", 3..4, "in the later one");
    let records = old.records("t");
    old.stop();
    replace(&site, "earlier/tier", "data/tier");
    new.says(&import(&site, "t", "earlier data --accept-gaps"), 1, "the offsets 1 to 2 of other directories");
    new.says(&import(&site, "t", "earlier data --skip-unverified"), 1, "has the offsets 1 to 2 intact");
    new.ok(&import(&site, "t", "earlier data --include-unverified"));
    new.continues("t", &records);
}

#[test]
fn an_election_counts_before_its_winner_has_written() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "common");
    upload(&site, &old, 1);
    let common = old.records("t");
    old.stop();
    site.copy("data", "loser");
    let loser = site.start_with("loser", &[FAST]);
    loser.write("t", 1..3, "discarded");
    let all = loser.records("t");
    loser.stop();
    site.copy("data/t-0/leader-epoch-checkpoint", "epochs");
    for _election in 0..2 {
        let winner = site.start_with("data", &[FAST]);
        winner.records("t");
        winner.stop();
    }
    // As after a crash, the checkpoint lacks the epochs without records.
    site.copy("epochs", "data/t-0/leader-epoch-checkpoint");
    for (name, command) in [
        ("tier", import(&site, "tier", "loser data")),
        ("plain", "storage import loser data --topic t --as plain".to_owned()),
    ] {
        new.says(&command, 1, "an election has probably discarded them");
        new.ok(&format!("{command}-all --include-unverified"));
        new.ok(&format!("{command} --skip-unverified"));
        assert_eq!((&new.records(name), &new.records(&format!("{name}-all"))), (&common, &all));
    }
}

#[test]
fn a_replica_without_metadata_may_have_won_an_election() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "common");
    upload(&site, &old, 1);
    old.stop();
    let [_, served, discarded] =
        [("behind", 0, 1), ("served", 1, 4), ("discarded", 3, 2)].map(|(name, starts, end)| {
            site.copy("data", name);
            let mut records = Vec::new();
            for start in 1..=starts {
                let node = site.start_with(name, &[FAST]);
                if start == starts {
                    node.write("t", 1..end, name);
                }
                records = node.records("t");
                node.stop();
            }
            std::fs::create_dir(site.path(&format!("bare-{name}"))).unwrap();
            site.copy(&format!("{name}/t-0"), &format!("bare-{name}/t-0"));
            records
        });
    site.copy("served", "second");
    std::fs::remove_dir_all(site.path("second/__cluster_metadata-0")).unwrap();
    for name in ["behind", "served"] {
        site.copy(&format!("bare-{name}"), &format!("kafka-{name}"));
        std::fs::write(site.path(&format!("kafka-{name}/log-start-offset-checkpoint")), "0\n0\n").unwrap();
    }
    for kind in ["tier", "plain"] {
        let command = |name: &str, sources: &str| match kind {
            "tier" => import(&site, &format!("{kind}-{name}"), sources),
            _ => format!("storage import {sources} --topic t --as {kind}-{name}"),
        };
        for sources in
            ["bare-served bare-discarded", "discarded bare-served --skip-unverified", "bare-discarded second"]
        {
            new.says(&command("refused", sources), 1, "/t-0 has other records there");
        }
        for (name, sources) in [
            ("included", "bare-served bare-discarded --include-unverified"),
            ("known", "served bare-discarded"),
            ("kafka", "kafka-served discarded"),
        ] {
            new.says(&command(name, sources), 0, "served/t-0 from offset 1 on are left out");
            assert_eq!(new.records(&format!("{kind}-{name}")), discarded);
        }
        let said = new.says(&command("longest", "bare-behind bare-served"), 0, "behind/t-0 lacks them");
        assert!(said.contains("the offsets 1 to 3 of") && !said.contains("another history"), "{said}");
        assert_eq!(new.records(&format!("{kind}-longest")), served);
        new.says(&command("moved", "kafka-behind kafka-served"), 0, "behind/t-0 lacks them");
        assert!(!new.ok(&command("lagging", "behind bare-served")).contains("lacks them"));
    }
}

#[test]
fn two_histories_of_one_snapshot_are_told_apart_although_their_epochs_are_equal() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..1, "common");
    upload(&site, &old, 1);
    old.stop();
    let [_, _, long] = [("short", 3), ("equal", 3), ("long", 5)].map(|(name, end)| {
        site.copy("data", name);
        let node = site.start_with(name, &[FAST]);
        (1..end).for_each(|key| node.write("t", key..key + 1, name));
        let records = node.records("t");
        node.stop();
        records
    });
    site.copy("long", "copy");
    for kind in ["tier", "plain"] {
        let command = |name: &str, sources: &str| match kind {
            "tier" => import(&site, &format!("{kind}-{name}"), sources),
            _ => format!("storage import {sources} --topic t --as {kind}-{name}"),
        };
        for sources in ["short long", "long short --skip-unverified", "short equal"] {
            new.says(&command("refused", sources), 1, "another record at offset 2 in the same leader epoch");
        }
        new.says(&command("included", "short long --include-unverified"), 0, "short/t-0 has another record");
        assert_eq!(new.records(&format!("{kind}-included")), long);
        assert!(!new.ok(&command("replicas", "data long copy")).contains("another record"));
    }
    replace(&site, "short", "data");
    let old = site.start_with("data", &[FAST]);
    upload(&site, &old, 3);
    old.stop();
    new.says(&import(&site, "mixed", "long"), 1, "has other records than the tier at offset 2");
}

#[test]
fn the_last_commit_tells_two_histories_apart_that_share_no_batch() {
    let site = Site::new();
    let (old, new) = (site.start("data"), site.start("new"));
    old.ok("topic create t -p 1 -c remote.storage.enable=true");
    old.stop();
    site.copy("data", "snapshot");
    let [_, records] = ["lost", "current"].map(|name| {
        replace(&site, "snapshot", "data");
        let node = site.start_with("data", &[FAST, "--set log.local.retention.ms=1"]);
        node.write("t", 0..1, name);
        eventually(|| described(&node), |tier| tier["local_start_offset"] == 1);
        node.stop();
        let node = site.start("data");
        node.write("t", 1..2, name);
        let records = node.records("t");
        node.stop();
        site.copy("data", name);
        records
    });
    new.says(&import(&site, "mixed", "lost"), 1, "another last commit than the store");
    assert!(!new.ok(&import(&site, "whole", "current")).contains("another history"));
    site.copy("current/t-0", "t-0");
    new.says(&import(&site, "bare", "t-0"), 0, "may be of another history than those before offset 1");
    new.continues("whole", &records);
}

#[test]
fn a_deletion_within_a_batch_is_kept_whether_or_not_the_store_has_it() {
    for (offset, is_in_store) in [(5, true), (5, false), (15, true), (15, false)] {
        let site = Site::new();
        let (old, new) = (start(&site, ""), site.start("new"));
        old.write("t", 0..10, "uploaded");
        upload(&site, &old, 10);
        await_catalog(&site);
        old.write("t", 10..20, "local");
        site.copy("data/tier", "earlier");
        old.trim("t", offset);
        let verify = format!("storage verify file://{} --output json", site.path("data/tier").display());
        eventually(|| site.run(&verify), |(_, said)| said.contains(&format!(r#""start":{offset},"#)));
        let records = old.records("t");
        old.stop();
        if !is_in_store {
            replace(&site, "earlier", "data/tier");
        }
        site.copy("data/t-0", "t-0");
        let (exit, said) = new.run(&import(&site, "asked", "t-0 --dry-run"), "");
        let doubt = format!("the offsets 0 to {}: they precede the leader epochs", offset - 1);
        assert_eq!((exit, said.contains(&doubt)), (i32::from(!is_in_store), !is_in_store), "{said}");
        for (name, sources) in [("whole", "data"), ("bare", "t-0 --skip-unverified")] {
            let said = new.ok(&import(&site, name, sources));
            let warns = said.contains(&format!("can come back in t-0 (from offset {offset})"));
            assert!(warns == (name == "bare") && !said.contains("diverges"), "{said}");
            new.continues(name, &records);
        }
        if offset == 5 {
            let first = if is_in_store { offset } else { 0 };
            new.says(&import(&site, "alone", ""), 0, &format!("can come back in t-0 (from offset {first})"));
            std::fs::remove_dir_all(site.path("data/t-0")).unwrap();
            new.ok(&import(&site, "metadata", "data"));
            assert_eq!(
                new.records("metadata"),
                records.iter().filter(|it| it.ends_with("uploaded")).cloned().collect::<Vec<_>>()
            );
        }
    }
}

#[test]
fn a_deletion_that_only_the_catalog_has_is_kept() {
    let site = Site::new();
    let one_commit =
        "--set remote.log.manager.task.interval.ms=3600000 --set ottla.remote.upload.interval.ms=200";
    let (old, new) = (site.start_with("data", &[one_commit]), site.start("new"));
    old.ok("topic create t -p 1 -c remote.storage.enable=true -c remote.log.copy.disable=true");
    old.write("t", 0..10, "uploaded");
    upload(&site, &old, 10);
    old.trim("t", 7);
    let dry_run = import(&site, "t", "--dry-run");
    eventually(|| new.run(&dry_run, ""), |(_, said)| said.contains("t-0 (from offset 7)"));
    let records = old.records("t");
    old.stop();
    site.says(&format!("storage verify file://{}", site.path("data/tier").display()), 0, "t-0 0 10");
    new.ok(&import(&site, "t", ""));
    assert_eq!(new.records("t"), records);
}

#[test]
fn objects_that_compaction_has_replaced_revive_no_key() {
    let site = Site::new();
    let (old, new) = (start(&site, "-c file.delete.delay.ms=0"), site.start("new"));
    old.write("t", 0..1, "deleted");
    upload(&site, &old, 1);
    let folder = only_partition(&site).display().to_string();
    site.copy(&folder, "earlier");
    let earlier = old.records("t");
    old.feed("produce t -K : -Z", "0:\n");
    old.ok("topic alter t -c remote.log.copy.disable=false -c cleanup.policy=compact -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0");
    let overwrite = || {
        old.write("t", 1..2, "kept");
        old.ok("consume t -e -f %k")
    };
    eventually(overwrite, |keys| !keys.contains('0'));
    let records = eventually(|| old.records("t"), |records| records.len() == 1);
    await_catalog(&site);
    old.stop();
    site.copy(&folder, "current");
    replace(&site, "earlier/objects", &format!("{folder}/objects"));
    new.says(&import(&site, "reverted", "--accept-gaps"), 1, "objects that compaction has replaced");
    new.says(
        &import(&site, "reverted", "--accept-gaps --include-unverified"),
        0,
        "its last manifest has cleanup.policy=compact",
    );
    assert_eq!(new.records("reverted"), earlier);
    site.copy("current/.", &folder);
    replace(&site, "earlier/manifests", &format!("{folder}/manifests"));
    new.ok(&import(&site, "outdated", "--include-unverified"));
    std::fs::remove_dir_all(format!("{folder}/manifests")).unwrap();
    new.ok(&import(&site, "lost", "--accept-gaps --include-unverified"));
    assert_eq!((&new.records("outdated"), &new.records("lost")), (&records, &records));
}

#[test]
fn the_remedy_for_a_manifest_and_an_object_keeps_the_log_start_the_partitions_and_the_settings() {
    let site = Site::new();
    let node = start(&site, "-c max.message.bytes=777777");
    node.write("t", 0..2, "partly deleted");
    upload(&site, &node, 2);
    node.write("t", 2..3, "lost");
    let lost = upload(&site, &node, 3);
    node.write("t", 3..4, "intact");
    node.ok("topic alter t -c remote.log.copy.disable=false -c local.retention.ms=1");
    eventually(|| described(&node), |tier| tier["local_start_offset"] == 4);
    node.trim("t", 1);
    node.ok("topic alter t --partitions 2");
    let mut records = node.records("t");
    await_catalog(&site);
    node.stop();
    std::fs::remove_file(lost).unwrap();
    std::fs::remove_dir_all(only_partition(&site).join("manifests")).unwrap();
    let node = site.start_with("data", &[FAST]);
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains("before offset 3 "));
    import_as_advised(&site, &node, &said.replace("--like-original", "--like-original --include-unverified"));
    records.remove(1);
    assert_eq!(node.records("NEW"), records);
    let new: serde_json::Value = serde_json::from_str(&node.ok("topic describe NEW --output json")).unwrap();
    assert_eq!(new[0]["partitions"].as_array().unwrap().len(), 2);
    node.says("config get --topic NEW", 0, "777777");
    node.trim("t", 3);
    eventually(|| node.run("doctor", ""), |(code, _)| *code == 0);
    assert_eq!(node.records("t"), records[1..]);

    let other = site.start("other");
    other.ok("topic create t");
    other.says(&import(&site, "NEW", "--like-original"), 1, "belongs to another cluster");
}

#[test]
fn verify_waits_for_the_manifest_of_a_running_upload_and_checks_the_objects_without_one() {
    let site = Site::new();
    let node = start(&site, "");
    node.write("t", 0..1, "first");
    upload(&site, &node, 1);
    let manifests = only_partition(&site).join("manifests").display().to_string();
    site.copy(&manifests, "earlier");
    node.write("t", 1..2, "second");
    upload(&site, &node, 2);
    await_catalog(&site);
    node.stop();
    site.copy(&manifests, "later");
    replace(&site, "earlier", &manifests);
    let verify = format!("storage verify file://{}", site.path("data/tier").display());
    let running = site.command(&verify).spawn().unwrap();
    site.start("meanwhile").stop();
    for file in site.path("later").read_dir().unwrap().map(Result::unwrap) {
        std::fs::rename(file.path(), site.path(&manifests).join(file.file_name())).unwrap();
    }
    assert_eq!(finish(running, "").0, 0);

    replace(&site, "earlier", &manifests);
    site.edit(&objects(&site)[1], |bytes| bytes[70] ^= 1);
    age_objects(&site);
    site.says(&verify, 4, "is corrupt, and no manifest has its offsets");
}

#[test]
fn a_store_from_before_a_failback_does_not_bring_back_the_discarded_records() {
    let site = Site::new();
    let (east, west) = (start(&site, ""), site.start("west"));
    east.write("t", 0..1, "common");
    upload(&site, &east, 1);
    let common = east.records("t");
    west.ok(&format!("mirror link create east --from {}", east.address));
    eventually(|| west.extent("t"), |extent| *extent == east.extent("t"));
    west.ok("mirror failover --link east");
    west.write("t", 1..2, "current");
    east.write("t", 1..4, "discarded");
    upload(&site, &east, 4);
    site.copy("data/tier", "earlier");
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.ok("mirror failback --link west");
    eventually(|| east.extent("t"), |extent| *extent == west.extent("t"));
    let command = format!("storage import file://{} --topic t --as NEW", site.path("earlier").display());
    east.says(&format!("{command} --like-original --accept-gaps"), 1, "which a failback has discarded");
    east.ok(&format!("{command} --like-original --skip-unverified"));
    assert_eq!(east.records("NEW"), common);
    east.stop();
    // The link may have mirrored NEW meanwhile.
    west.ok(&format!("{} data", command.replace("--as NEW", "--as saved")));
    assert_eq!(west.records("saved"), west.records("t"));
}

#[test]
fn an_edited_epoch_checkpoint_verifies_objects_and_a_malformed_one_is_named() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..2, "unlisted");
    upload(&site, &old, 2);
    let records = old.records("t");
    await_catalog(&site);
    old.stop();
    std::fs::remove_dir_all(only_partition(&site).join("manifests")).unwrap();
    let path = site.path("data/t-0/leader-epoch-checkpoint");
    let edited = format!("\u{feff}{}\n", std::fs::read_to_string(&path).unwrap().replace('\n', " \r\n"));
    let command = import(&site, "t", "data --accept-gaps");
    std::fs::write(&path, "0\n2\n0 0\n6 1").unwrap();
    new.says(&command, 1, "leader-epoch-checkpoint is not as brokers write it");
    std::fs::write(&path, edited).unwrap();
    new.ok(&command);
    assert_eq!(new.records("t"), records);
}

#[test]
fn inherited_cleanup_settings_are_imported_unless_the_manifests_differ() {
    let site = Site::new();
    let old = site.start_with(
        "data",
        &[FAST, "--set log.retention.ms=7777000 --set log.cleanup.policy=compact,delete"],
    );
    let new = site.start_with("new", &["--set log.local.retention.ms=9999000"]);
    old.ok("topic create t -p 2 -c remote.storage.enable=true -c min.compaction.lag.ms=3600000");
    (0..2).for_each(|index| old.feed(&format!("produce t -p {index} -K :"), "key:record\n"));
    let verify = format!("storage verify file://{}", site.path("data/tier").display());
    eventually(
        || finish(site.command(&verify).spawn().unwrap(), "").1,
        |said| said.contains("2 partitions checked"),
    );
    new.says(&import(&site, "same", ""), 0, "exceeds its retention: local.retention.ms");
    new.says("config get --topic same", 0, "7777000");

    let manifests = |index: &str| only_partition(&site).with_file_name(index).join("manifests");
    let of_first = manifests("0").display().to_string();
    site.copy(&of_first, "earlier");
    old.ok("topic alter t -c retention.ms=5555000");
    let is_second = |file: std::fs::DirEntry| file.file_name().to_string_lossy().ends_with("-2");
    eventually(|| manifests("1").read_dir().unwrap().flatten().any(is_second), |exists| *exists);
    old.stop();
    replace(&site, "earlier", &of_first);
    new.says(&import(&site, "mixed", ""), 0, "manifests differ in retention");
    assert!(!new.ok("config get --topic mixed").contains("5555000"));
    new.says("topic describe mixed", 0, "cleanup.policy=compact,delete");
}

#[test]
fn an_object_of_a_second_writer_with_the_same_term_is_unverified() {
    let site = Site::new();
    let (old, new) = (start(&site, ""), site.start("new"));
    old.write("t", 0..2, "first");
    let lost = upload(&site, &old, 2);
    old.write("t", 2..3, "second");
    upload(&site, &old, 3);
    let records = old.records("t");
    old.stop();
    // With the lowest tag, it looks like an object that the lost one has replaced.
    let (mut other, tag) = (lost.clone(), lost.rfind('-').unwrap() + 1);
    other.replace_range(tag + 4..tag + 8, "0000");
    std::fs::rename(lost, other).unwrap();
    new.says(
        &import(&site, "u", "--accept-gaps"),
        1,
        "from a commit that a restore of the brokers' disks has lost",
    );
    new.ok(&import(&site, "u", "--include-unverified"));
    new.continues("u", &records);
}
