//! Users, ACLs and secrets.

use crate::backups::node::{Node, Site, finish};
use crate::harness::eventually;
use std::os::unix::fs::PermissionsExt as _;

/// Commands run as the SCRAM user `alice` from now on. `files` are those of the node's `ottla secure init`.
pub(super) fn log_in_as_alice(site: &Site, node: &mut Node<'_>, files: &str) {
    let settings = format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=alice\nsasl.password=secret",
        site.path(&format!("{files}/ca.pem")).display()
    );
    std::fs::write(site.path("alice.properties"), settings).unwrap();
    node.options = "--command-config alice.properties".to_owned();
}

#[test]
fn users_acls_and_the_secrets_of_links_come_back() {
    let site = Site::new();
    site.secure_init("keys");
    site.secure_init("other-keys");
    let (mut old, mut new) = (site.start_secure("keys", "old"), site.start_secure("keys", "new"));
    old.ok("topic create orders -p 1");
    old.write("orders", 0..10, "first");
    old.feed("user set alice", "secret\n");
    old.ok("acl add --user alice --operation read,write,describe-configs --topic orders");
    old.ok("acl add --user alice --operation describe,describe-configs --cluster");
    old.ok("role create analysts");
    old.ok("role grant analysts alice");
    old.ok(&format!(
        "mirror link create east --from {} --client-config keys/admin.properties --topics none",
        new.address
    ));
    old.says("backup create backup", 0, "users: 1, acls: 5, roles: 1, links: 1");
    for path in site.files("backup").keys().chain([&site.path("backup")]) {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{path:?}");
    }

    new.ok("backup restore backup");
    for line in ["acl list", "user list", "role describe analysts"] {
        assert_eq!(new.ok(line), old.ok(line));
    }
    let other = site.start_secure("other-keys", "other");
    other.feed("user set alice", "another\n");
    let said =
        other.says("backup restore backup", 1, "Add the key of the old cluster to ottla.secrets.key.file");
    assert!(said.contains("the user alice exists, and keeps the password that it has here"), "{said}");
    other.says(
        "backup restore backup --skip credentials",
        0,
        "the link east is paused and lacks its credentials",
    );

    old.ok("topic create hidden");
    log_in_as_alice(&site, &mut old, "keys");
    log_in_as_alice(&site, &mut new, "keys");
    new.continues("orders", &old.records("orders"));
    new.says("backup restore backup", 1, "a restore needs the permission Alter on the cluster");
    old.says("backup create alice", 1, "needs TLS and the permission Alter on the cluster");
    old.says("backup create alice --skip credentials", 1, "hidden");
    old.says(
        "backup create alice --skip credentials --exclude hidden",
        0,
        "not in the backup: client.config of the link east",
    );

    let plain = site.start("plain");
    plain.says("backup restore backup --skip links", 1, "ACLs not restored: the brokers have no authorizer");
    plain.says("backup create from-plain", 1, "only given out over encrypted connections");
}

#[test]
fn a_backup_lacks_no_group_unnoticed_if_its_user_may_not_see_the_coordinators() {
    let site = Site::new();
    let settings = "--set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer \
        --set allow.everyone.if.no.acl.found=true --set offsets.topic.num.partitions=3 --set offsets.topic.replication.factor=1";
    let nodes = site.start_with("first", &[settings, "--set ottla.balancer.enable=false"]);
    nodes.ok("topic create orders -p 1");
    nodes.write("orders", 0..3, "first");
    let joins = format!("--set node.id=2 --set controller.quorum.bootstrap.servers={}", nodes.address);
    let second = site.start_with("second", &[settings, &joins]);
    ["a", "b", "c"].into_iter().for_each(|group| nodes.commit(group, "orders", 1));
    let back_up_until = |exit: i32, text: &str| {
        let line = format!("backup create backup --topic orders --timeout 2 -b {}", nodes.address);
        let run = || finish(site.command(&line).spawn().unwrap(), "");
        eventually(run, |(code, said)| {
            assert!(*code != 0 || said.contains("groups: 3"), "{said}");
            *code == exit && said.contains(text)
        })
        .1
    };
    assert!(!back_up_until(0, "").contains("any group"));
    let reserve_probe = |prefix: &str, user: &str| {
        nodes.ok(&format!("acl add --user {user} --operation describe --group {prefix}ottla-probe-\u{100}"));
    };
    reserve_probe("", "other");
    assert!(!back_up_until(0, "").contains("any group"));
    ["a", "b", "c"].into_iter().for_each(|group| reserve_probe(group, "other"));
    back_up_until(0, "With Describe on all groups, that is checked");
    nodes.ok("acl add --user other --operation describe --topic __consumer_offsets");
    back_up_until(0, "With Describe on __consumer_offsets, that is checked");
    let mirror = site.start("mirror");
    mirror.ok(&format!("mirror link create east --from {}", nodes.address));
    eventually(|| mirror.extent("orders"), |extent| *extent == Some(0..3));
    mirror.says("mirror promote orders --producers-stopped", 0, "the link has not mirrored any group whose");
    second.stop();
    back_up_until(4, "is down, so groups may be missing");
    reserve_probe("", "ANONYMOUS");
    back_up_until(4, "a group coordinator is down");
    nodes.ok("backup create backup --topic orders --skip offsets");
}

#[test]
fn a_backup_notices_one_dead_coordinator_among_many_partitions_that_it_may_not_describe() {
    let site = Site::new();
    let settings = "--set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer \
        --set allow.everyone.if.no.acl.found=true --set offsets.topic.num.partitions=300 \
        --set offsets.topic.replication.factor=1 --set ottla.balancer.enable=false";
    let first = site.start_with("first", &[settings]);
    first.ok("topic create orders -p 1");
    first.write("orders", 0..3, "first");
    // The second one is in partition 271, which the first 256 probes do not reach.
    ["a", "billing-89"].into_iter().for_each(|group| first.commit(group, "orders", 1));
    let joins = format!("--set node.id=2 --set controller.quorum.bootstrap.servers={}", first.address);
    let second = site.start_with("second", &[settings, &joins]);
    let moved = || first.run("topic move __consumer_offsets --partitions 271 --to 2 --wait", "");
    eventually(moved, |(code, _)| *code == 0);
    first.ok("acl add --user other --operation describe --topic __consumer_offsets");
    let line = format!("backup create backup --topic orders --timeout 2 -b {}", first.address);
    let back_up = || finish(site.command(&line).spawn().unwrap(), "");
    eventually(back_up, |(code, said)| *code == 0 && said.contains("groups: 2"));
    first.ok("acl add --user other --operation describe --group a");
    eventually(back_up, |(code, said)| *code == 1 && said.contains("Grant Describe on that group"));
    second.stop();
    eventually(back_up, |(code, said)| {
        assert_ne!(*code, 0, "{said}");
        *code == 4 && said.contains("a group coordinator is down")
    });
}
