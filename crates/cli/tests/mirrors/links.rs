//! What links copy, and how their topics are promoted.

use crate::mirrors::node::{Node, eventually};
use crate::mirrors::relay::Relay;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

const TIERED: &str = "remote.storage.enable=true local.retention.ms=1 segment.ms=1";
const PROMPT_UPLOADS: &str = "remote.log.manager.task.interval.ms=100";
const ANY_FREE_SPACE: &str = "ottla.remote.disk.free.percent=0";

/// Waits until the records before an offset are only in the store.
fn is_remote(node: &Node, topic: &str, end: i64) {
    node.shows(&format!("topic describe {topic} --output json"), &format!("\"local_start_offset\":{end}"));
}

/// A source with five records of `orders` in a directory store, which has its data objects in the order of their upload.
fn tiered_source() -> (Node, impl Fn() -> Vec<PathBuf> + use<>) {
    let store = tempfile::tempdir().unwrap();
    let url = format!("ottla.remote.storage.url=file://{}", store.path().display());
    let east = Node::source(&[PROMPT_UPLOADS, ANY_FREE_SPACE, &url]);
    east.ok(&format!("topic create orders -c {}", TIERED.replace(' ', " -c ")));
    east.write("orders", 0..5);
    is_remote(&east, "orders", 5);
    let objects = move || {
        let inner =
            |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
        let files =
            inner(store.path().to_owned()).flat_map(inner).flat_map(inner).flat_map(inner).flat_map(inner);
        let data: BTreeSet<_> =
            files.filter(|path| path.extension().is_some_and(|it| it == "data")).collect();
        Vec::from_iter(data)
    };
    (east, objects)
}

/// A source with `count` old records in each topic. A topic's name may be followed by options.
fn source(topics: &[&str], count: i64) -> Node {
    let east = Node::source(&["message.max.bytes=5000000"]);
    for topic in topics {
        east.ok(&format!("topic create {topic}"));
        east.write(topic.split(' ').next().unwrap(), 0..count);
    }
    east
}

#[test]
fn a_mirror_follows_effective_settings_their_removal_and_the_log_start() {
    let east =
        source(&["old", "purged", "orders-internal -c message.timestamp.type=LogAppendTime", "emptied"], 5);
    east.ok("config set --topic old min.insync.replicas=2");
    east.trim("emptied", 5);
    let west = Node::target(&east.address, "");
    west.holds("purged", 0..5);
    east.ok("config set --topic purged retention.ms=5123");
    west.shows("topic describe purged", "5123");
    west.holds("purged", 5..5);
    east.ok("config set --topic purged --delete retention.ms");
    east.write("purged", 0..5);
    east.trim("orders-internal", 3);
    west.holds("orders-internal", 3..5);
    west.says("mirror verify --link east", true, &["old 0 0 5", "purged 0 5 10"]);
    west.says(
        "mirror promote --link east",
        true,
        &["old: settings differ: min.insync.replicas=1 (source: 2)"],
    );
    west.says("topic describe orders-internal", true, &["LogAppendTime", "5000000"]);
    west.write("emptied", 0..1);
    // The control batch of the promotion has offset 5.
    for (topic, offsets) in [("emptied", 6..7), ("old", 0..5), ("purged", 5..10)] {
        west.holds(topic, offsets);
    }
}

#[test]
fn a_mirror_keeps_its_records_when_its_source_is_recreated() {
    let east = source(&["orders"], 5);
    let west = Node::target(&east.address, "--prefix east.");
    west.holds("east.orders", 0..5);
    east.ok("topic delete orders");
    east.ok("topic create orders");
    east.write("orders", 0..9);
    east.trim("orders", 3);
    west.shows("mirror list", "created again");
    west.holds("east.orders", 0..5);
}

#[test]
fn verify_names_a_topic_that_the_link_has_not_seen() {
    let east = source(&["orders"], 5);
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..5);
    west.ok("mirror link pause east");
    east.ok("topic create fresh");
    west.says("mirror verify --link east", false, &["fresh is left out"]);
}

#[test]
fn a_failback_sets_large_records_aside_and_no_aborted_ones() {
    let east = source(&["orders"], 5);
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..5);
    west.ok("mirror failover orders");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "max.request.size=5000000\nisolation.level=read_committed").unwrap();
    let config = format!("--command-config {}", file.path().display());
    let (is_written, warning) = east.run(&format!("produce orders {config}"), &"x".repeat(3_000_000));
    assert!(is_written && warning.contains("ignores the client settings isolation.level"), "{warning}");
    east.open_transaction("orders");
    east.ok("txn abort ledger");
    let (_, committed) = east.run(&format!("consume orders -e -f %o, {config}"), "");
    assert!(committed.contains("4,5,") && !committed.contains("6,"), "{committed}");
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.ok("mirror failback --link west");
    let (_, aside) = east.run("consume orders.diverged -e --read-uncommitted -f %h;", "");
    assert_eq!(aside, "ottla.partition=0,ottla.offset=5;");
}

#[test]
fn a_failback_sets_all_of_a_transaction_aside_that_the_failover_has_aborted() {
    for has_marker in [true, false] {
        let east = source(&["orders"], 5);
        let producer = east.open_transaction("orders");
        east.write("orders", 6..8);
        let west = Node::target(&east.address, "");
        west.holds("orders", 0..8);
        west.ok("mirror failover orders");
        west.trim("orders", if has_marker { 0 } else { 10 });
        east.commit_transaction(producer);
        east.write("orders", 9..10);
        east.ok(&format!("mirror link create west --from {}", west.address));
        east.says(
            "mirror failback --link west --dry-run",
            true,
            &["orders 0 8 10 3", "1 of the diverged records precede offset 8"],
        );
        east.says("mirror failback --link west", true, &["2 records that only this cluster has"]);
        assert_eq!(east.run("consume orders.diverged -e -f %k,", "").1, "open,9,");
    }
}

#[test]
fn a_failback_does_not_copy_again_what_only_this_cluster_keeps() {
    let east = source(&["table -c cleanup.policy=compact,delete"], 5);
    let west = Node::target(&east.address, "");
    west.holds("table", 0..5);
    west.ok("mirror failover table");
    west.write("table", 5..6);
    west.trim("table", 2);
    east.ok(&format!("mirror link create west --from {} --set retention.policy=explicit", west.address));
    east.says(
        "mirror failback table --link west --timeout 6",
        false,
        &["deleted the records before offset 2"],
    );
    east.holds("table", 0..5);
    east.trim("table", 2);
    east.says("mirror failback table --link west", true, &["copied again"]);
    east.shows("consume table -e -f %o,", "2,3,4,6,");
}

#[test]
fn a_failback_restores_trimmed_records_and_needs_all_partitions() {
    let east = source(&["trimmed", "grown"], 5);
    let west = Node::target(&east.address, "");
    west.holds("trimmed", 0..5);
    west.holds("grown", 0..5);
    west.ok("mirror failover --link east");
    east.trim("trimmed", 2);
    east.ok("topic alter grown --partitions 2");
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.says("mirror failback trimmed --link west", true, &["copied again"]);
    east.holds("trimmed", 0..5);
    east.says("mirror failback grown --link west --timeout 8", false, &["topic alter grown --partitions 2"]);
}

#[test]
fn a_link_keeps_more_than_its_source_until_the_operator_opts_in() {
    let east = source(&["orders"], 5);
    let west = Node::target(&east.address, "--set retention.policy=explicit");
    west.holds("orders", 0..5);
    east.trim("orders", 3);
    east.write("orders", 0..1);
    west.says("mirror verify orders", true, &["begins earlier"]);
    west.holds("orders", 0..6);
    west.ok("mirror link set east retention.policy=source");
    west.holds("orders", 3..6);
}

#[test]
fn verify_and_promote_fail_for_offsets_and_topics_that_they_do_not_cover() {
    let east = source(&["orders", "table -c cleanup.policy=compact", "taken"], 5);
    let west = Node::target(&east.address, "--set paused=true");
    west.ok("topic create taken");
    west.write("taken", 0..1);
    west.ok("mirror link resume east");
    west.holds("orders", 0..5);
    west.trim("orders", 2);
    west.shows("mirror list", "offsets 0 to 1 were deleted here");
    west.says("mirror list", true, &["taken east a topic of this name exists"]);
    west.says(
        "mirror verify --link east",
        false,
        &["offsets 0 to 1", "taken is left out", "same last value"],
    );
    west.says("mirror promote orders --producers-stopped --timeout 5", false, &["offsets 0 to 1"]);
    west.ok("mirror failover orders");
    west.says("mirror promote --link east", false, &["table: clients can write", "taken is left out"]);
}

#[test]
fn a_failed_promotion_resumes_the_source_and_open_transactions_are_named() {
    let east = source(&["orders"], 5);
    east.open_transaction("orders");
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..6);
    west.says(
        "mirror promote orders --timeout 8",
        false,
        &["open transaction", "the source topic is writable"],
    );
    west.says("mirror promote orders --producers-stopped --timeout 8", false, &["open transaction"]);
    east.write("orders", 0..1);
    assert!(!west.run("produce orders", "late\n").0);
    west.says("mirror failover orders --dry-run", true, &["may be torn", "orders-0 from offset 5"]);
    west.says("mirror failover orders", true, &["may be torn"]);
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.says("mirror failback --link west", true, &["aborted the open transaction of ledger"]);
    east.ok("mirror verify orders");
}

#[test]
fn a_failover_covers_all_topics_of_a_link_that_has_lost_its_source() {
    let east = source(&["one", "two"], 5);
    let relay = Relay::before(&east);
    let west = Node::target(&relay.address, "");
    west.shows("mirror list", "one east 1 0 0.0 s copies two east 1 0 0.0 s copies");
    relay.is_silent.store(true, Ordering::Relaxed);
    west.shows("mirror link list", "east failed");
    west.shows("mirror list", "one east 1 unknown");
    west.says(
        "mirror promote one --timeout 3",
        false,
        &["may still be stopped", "--delete ottla.mirror.state"],
    );
    west.ok("mirror link pause east");
    west.ok("mirror link resume east");
    west.says("mirror failover --link east", true, &["two: the number of missing records is unknown"]);
    west.write("one", 0..1);
    west.write("two", 0..1);
}

#[test]
fn a_throttled_link_keeps_its_lag_current() {
    let east = source(&["orders"], 400);
    // The first fetch uses up the rate of more than an hour.
    let west = Node::target(&east.address, "--set replication.throttled.rate=1");
    west.shows("mirror list", "orders east 1 0 0.0 s copies");
    east.write("orders", 400..407);
    west.shows("mirror list", "orders east 1 7");
    drop(east);
    west.shows("mirror failover orders --dry-run", "at least 7 records of the source are not copied");
}

#[test]
fn a_promotion_fails_while_a_group_coordinator_of_the_source_is_down() {
    let east = Node::source(&[
        "offsets.topic.num.partitions=2",
        "offsets.topic.replication.factor=1",
        "ottla.balancer.enable=false",
    ]);
    east.ok("topic create orders");
    east.write("orders", 0..5);
    let second =
        Node::source(&["node.id=2", &format!("controller.quorum.bootstrap.servers={}", east.address)]);
    east.ok("group reset readers orders --to end --undo-file /dev/null");
    drop(second);
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..5);
    let promote = || {
        let (is_promoted, output) = west.run("mirror promote orders --producers-stopped --timeout 5", "");
        assert!(!is_promoted, "{output}");
        output
    };
    eventually(promote, |output| output.contains("__consumer_offsets"));
}

#[test]
fn a_link_shows_why_it_copies_no_group_offsets() {
    let east = Node::source(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    east.ok("topic create orders");
    east.commit("readers", "orders", 0);
    east.ok("acl add --user other --operation read --group readers");
    let west = Node::target(&east.address, "");
    eventually(
        || west.run("mirror list", "").1,
        |list| list.contains("group offsets") && list.contains("readers"),
    );
    east.ok("acl add --user ANONYMOUS --operation describe --group readers");
    eventually(|| west.run("mirror list", "").1, |list| !list.contains("group offsets"));
}

#[test]
fn groups_follow_resets_and_are_copied_once_more_by_a_promotion() {
    let east = source(&["orders"], 100);
    let groups = ["reset", "connect-sink", "moved"];
    groups.iter().for_each(|group| east.commit(group, "orders", 50));
    let west = Node::target(&east.address, "");
    eventually(|| groups.map(|group| west.committed(group)), |all| *all == [Some((50, -1)); 3]);
    // The link forgets what it has committed.
    west.ok("mirror link pause east");
    west.commit("moved", "orders", 70);
    east.commit("reset", "orders", 20);
    west.ok("mirror link resume east");
    eventually(|| west.committed("reset"), |at| *at == Some((20, -1)));
    east.commit("connect-sink", "orders", 80);
    west.says("mirror promote orders", true, &["keep their own offsets: moved"]);
    assert_eq!(groups.map(|group| west.committed(group).unwrap().0), [20, 80, 70]);
}

#[test]
fn links_with_prefixes_do_not_loop_and_empty_topics_become_mirrors() {
    let east = source(&["orders", "unused"], 5);
    let west = Node::target(&east.address, "--prefix east. --set paused=true");
    west.ok("topic create east.unused");
    west.ok("mirror link resume east");
    west.holds("east.unused", 0..5);
    east.ok(&format!("mirror link create west --from {} --prefix west.", west.address));
    east.shows("mirror list", "west.east.orders west its records came from this cluster");
    assert!(!east.run("topic list", "").1.contains("west."));
}

#[test]
fn a_gap_stops_an_empty_mirror_and_is_recorded_when_it_is_skipped() {
    let east = source(&["orders"], 0);
    let west = Node::target(&east.address, "");
    west.shows("mirror list", "orders east 1 0");
    west.ok("mirror link pause east");
    east.write("orders", 0..110);
    east.trim("orders", 100);
    west.ok("mirror link resume east");
    west.shows("mirror list", "deleted the records from 0 to 99");
    west.ok("mirror link set east gap.policy=skip");
    west.holds("orders", 100..110);
    west.ok("mirror link pause east");
    for command in ["mirror list", "mirror link describe east", "mirror failover orders"] {
        west.says(command, true, &["skipped offsets 0-99"]);
    }
}

#[test]
fn a_transaction_whose_marker_is_in_a_skipped_gap_is_aborted() {
    for written in [0, 2] {
        let east = source(&["orders"], 1);
        east.open_transaction("orders");
        let west = Node::target(&east.address, "--set gap.policy=skip --set retention.policy=keep");
        west.shows("mirror list --partitions", "orders 0 east 2 2");
        west.ok("mirror link pause east");
        east.ok("txn abort ledger");
        east.await_end("orders", 3);
        east.write("orders", 0..written);
        east.trim("orders", 3);
        west.ok("mirror link resume east");
        west.shows("mirror list", "skipped offsets 2-2");
        east.write("orders", 0..1);
        let wanted: String =
            [0].into_iter().chain(3..4 + written).map(|offset| format!("{offset},")).collect();
        eventually(|| west.run("consume orders -e -f %o, --read-committed", "").1, |read| *read == wanted);
    }
}

#[test]
fn a_transaction_whose_marker_was_compacted_is_aborted() {
    let table = "table -c cleanup.policy=compact -c segment.ms=100 -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0";
    let east = source(&[table], 1);
    east.open_transaction("table");
    let west = Node::target(&east.address, "");
    west.shows("mirror list --partitions", "table 0 east 2 2");
    west.ok("mirror link pause east");
    east.ok("txn abort ledger");
    east.await_end("table", 3);
    // The producer's next transaction lets compaction drop all batches of the first one.
    east.open_transaction("table");
    east.ok("txn abort ledger");
    let compact = || {
        assert!(east.run("produce table -k filler", "value\n").0);
        east.first_batch("table", 1)
    };
    eventually(compact, |offset| *offset > 2);
    west.ok("mirror link resume east");
    west.shows("mirror verify table", "same last value");
    assert!(west.first_batch("table", 2) < east.first_batch("table", 1), "a marker is in the hole");
}

#[test]
fn a_new_link_begins_at_the_log_start_and_names_topics_that_it_cannot_find() {
    let east = source(&["orders"], 5);
    east.trim("orders", 4);
    let west = Node::target(&east.address, "--topics orders,ordres --set retention.policy=keep");
    west.holds("orders", 4..5);
    west.says("mirror verify --link east", true, &["ordres is left out: the link names it"]);
    west.says("mirror link set east topics=p{1,2}", false, &["Commas separate patterns"]);
}

#[test]
fn a_failback_recognizes_mirrored_records_that_the_source_has_deleted() {
    let east = source(&["orders"], 100);
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..100);
    west.ok("mirror promote orders");
    west.write("orders", 0..10);
    west.trim("orders", 105);
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.says("mirror failback --link west", true, &["orders 0 100 100 0"]);
    east.says("mirror verify orders", true, &["orders 0 105"]);
    assert!(!east.run("topic list", "").1.contains("diverged"));
}

/// The transaction is committed here and aborted by the failover, so its object must not be kept.
#[test]
fn a_failback_cuts_a_tier_before_the_diverged_records_and_their_transactions() {
    let east = Node::source(&[PROMPT_UPLOADS, ANY_FREE_SPACE]);
    for topic in ["orders", "table -c cleanup.policy=compact,delete"] {
        east.ok(&format!("topic create {topic} -c {}", TIERED.replace(' ', " -c ")));
    }
    east.write("orders", 0..5);
    east.write("table", 0..5);
    is_remote(&east, "orders", 5);
    let producer = east.open_transaction("orders");
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..6);
    west.holds("table", 0..5);
    west.ok(&format!("config set --topic orders {TIERED}"));
    west.shows("topic describe orders --output json", "\"end_offset\":5,\"local_bytes");
    west.ok("mirror failover --link east");
    east.commit_transaction(producer);
    for (topic, end) in [("orders", 10), ("table", 8)] {
        east.write(topic, 10..13);
        is_remote(&east, topic, end);
        west.write(topic, 20..22);
    }
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.says(
        "mirror failback --link west",
        true,
        &["orders 0 6 10", "orders-0 is copied again from offset 5"],
    );
    is_remote(&east, "orders", 10);
    east.says("mirror verify orders", true, &["orders 0 0 10"]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "isolation.level=read_committed").unwrap();
    for topic in ["orders", "table"] {
        let read = format!("consume {topic} -e -f %k, --command-config {}", file.path().display());
        east.shows(&read, "0,1,2,3,4,20,21,");
    }
    east.says("consume table.diverged -e -f %k,", true, &["10,11,12,"]);
    east.says("consume orders.diverged -e -f %k,", true, &["open,10,11,12,"]);
}

#[test]
fn a_failback_discards_diverged_records_whose_object_is_lost() {
    let (east, objects) = tiered_source();
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..5);
    west.ok("mirror failover orders");
    west.write("orders", 20..24);
    east.write("orders", 10..13);
    is_remote(&east, "orders", 8);
    std::fs::remove_file(objects().pop().unwrap()).unwrap();
    east.ok(&format!("mirror link create west --from {}", west.address));
    east.says("mirror failback --link west", false, &["cannot be read"]);
    east.says(
        "mirror failback --link west --discard",
        true,
        &["orders 0 5 8 3", "may have more diverged records"],
    );
    east.shows("consume orders -e -f %k,", "0,1,2,3,4,20,21,22,23,");
    eventually(|| east.run("doctor", "").1, |said| !said.contains("is missing"));
}

/// The quota lets the source's broker download nothing after its first block.
#[test]
fn a_mirror_reports_a_source_that_responds_without_its_records() {
    let (east, _objects) = tiered_source();
    east.write("orders", 5..10);
    is_remote(&east, "orders", 10);
    east.ok("config set --brokers remote.log.manager.fetch.max.bytes.per.second=1");
    let west = Node::target(&east.address, "");
    west.shows("mirror list", "responds without the next records");
    west.says("mirror link list", true, &["partly"]);
}

#[test]
fn a_storage_error_of_the_source_is_shown_until_records_arrive() {
    let (east, objects) = tiered_source();
    let object = objects().remove(0);
    let content = std::fs::read(&object).unwrap();
    std::fs::write(&object, [&[!content[0]], &content[1..]].concat()).unwrap();
    // The second download waits for the quota.
    east.ok("config set --brokers remote.log.manager.fetch.max.bytes.per.second=1");
    let west = Node::target(&east.address, "");
    west.shows("mirror list", "KAFKA_STORAGE_ERROR");
    let next = eventually(|| west.run("mirror list", "").1, |listed| !listed.contains("KAFKA_STORAGE_ERROR"));
    assert!(next.contains("responds without the next records"), "{next}");
}

#[test]
fn a_transaction_of_the_source_cannot_be_ended_in_its_mirror() {
    let east = source(&["orders"], 5);
    let (producer, _) = east.open_transaction("orders");
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..6);
    west.says(&format!("txn commit --hanging orders --producer {producer}"), false, &["is still open"]);
    west.says("txn abort --hanging orders", false, &["is still open"]);
    assert!(!west.run("doctor", "").1.contains("Hanging"));
    assert!(!west.run("txn list --hanging", "").1.contains("orders"));
}

#[test]
fn a_tiered_mirror_follows_a_retention_below_its_local_one() {
    let east = source(&["orders"], 5);
    let west = Node::target(&east.address, "");
    west.holds("orders", 0..5);
    west.ok("config set --topic orders remote.storage.enable=true local.retention.ms=9999999999999");
    east.ok("config set --topic orders retention.ms=7777777777777");
    west.shows("topic describe orders", "7777777777777");
    west.ok("config set --topic orders remote.log.copy.disable=true local.retention.ms=-2");
    east.ok("config set --topic orders cleanup.policy=compact");
    west.shows("mirror link describe east", "is compacted in the store");
}

#[test]
fn verify_finds_the_keys_that_differ_and_a_failback_restores_them() {
    let east = source(&["table -c cleanup.policy=compact"], 5);
    let west = Node::target(&east.address, "");
    west.holds("table", 0..5);
    west.ok("mirror link pause east");
    west.ok("config set --topic table --delete ottla.mirror.link");
    west.write("table", 1..2);
    east.write("table", 2..3);
    west.ok("config set --topic table ottla.mirror.link=east");
    west.says("mirror verify table", false, &["2 keys differ"]);
    west.ok("config set --topic table --delete ottla.mirror.link");
    west.ok("mirror link resume east");
    west.says("mirror failback table --link east", true, &["copied again from its start"]);
    west.shows("mirror verify table", "same last value");
}

#[test]
fn an_old_source_is_mirrored_as_far_as_it_can_be() {
    let east = source(&["secret", "table -c cleanup.policy=compact", "ancient", "large"], 5);
    (0..6).for_each(|_| assert!(east.run("produce large", &"x".repeat(60_000)).0));
    let relay = Relay::before(&east);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=p\n",
    )
    .unwrap();
    let west = Node::target(&relay.address, &format!("--set client.config.file={}", file.path().display()));
    west.shows("mirror list", "throttled");
    west.holds("large", 0..11);
    west.shows("mirror list", "ancient east 1 5");
    west.says("mirror link describe east", true, &["settings of secret"]);
    west.says("topic describe table", true, &["compact"]);
    west.ok("mirror verify secret table large");
    west.says("mirror verify ancient --timeout 3", false, &["offsets 0 to 4 of the source are not copied"]);
    east.trim("secret", 3);
    west.holds("secret", 3..5);
    west.says(
        "mirror failover --link east",
        true,
        &["ancient: at least 5 records", "secret: settings are not copied"],
    );
    west.says("topic describe secret", true, &["retention.ms=-1"]);
}
