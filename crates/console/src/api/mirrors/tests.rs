//! Links and copies before a cluster in memory, whose topic `orders` is a copy.

use crate::Method::{Delete, Post};
use crate::tests::{Fake, OPEN, ask, get};
use cluster::config::{MIRROR_RESUMING_SOURCE, MIRROR_STOPPING_SOURCE, ResourceKind};
use cluster::{Record, Resource};
use serde_json::{Value, json};
use wire::describe_mirror_links::{
    DescribeMirrorLinksRequest, DescribeMirrorLinksResponse, DescribedMirrorLink, DescribedMirrorPartition,
    PartitionEnd,
};
use wire::incremental_alter_configs::IncrementalAlterConfigsRequest;

fn set(kind: ResourceKind, name: &str, pairs: &[(&str, &str)]) -> Vec<Record> {
    let resource = Resource { kind, name: name.into() };
    let record = |(key, value): &(&str, &str)| Record::Config {
        resource: resource.clone(),
        key: (*key).into(),
        value: Some((*value).into()),
    };
    pairs.iter().map(record).collect()
}

/// `orders` and the secret topic are copied over the link `east`. Partition 0 has all records but `missing`.
fn fake(missing: i64, why: Option<&str>) -> Fake {
    let mut fake = Fake::new();
    fake.replay(&set(ResourceKind::MirrorLink, "east", &[("bootstrap.servers", "east:9092")]));
    for topic in ["orders", "secret"] {
        fake.replay(&set(ResourceKind::Topic, topic, &[("ottla.mirror.link", "east")]));
    }
    report(&fake, missing, why, false);
    fake.prepare::<IncrementalAlterConfigsRequest>(&Default::default());
    fake.after("promoting", |fake| {
        let resource = Resource { kind: ResourceKind::Topic, name: "orders".into() };
        fake.replay_live(&[Record::Config { resource, key: "ottla.mirror.link".into(), value: None }]);
    });
    fake
}

fn report(fake: &Fake, missing: i64, why: Option<&str>, is_ready: bool) {
    let partition = |partition_index: i32, missing: i64| DescribedMirrorPartition {
        topic: "orders".into(),
        partition_index,
        end_offset: 100,
        source_end_offset: 100 + missing,
        lag_ms: missing * 100,
        error_message: why.map(Into::into),
        ..Default::default()
    };
    let end = |topic: &str, partition_index: i32| PartitionEnd {
        topic: topic.into(),
        partition_index,
        end_offset: 100,
        ..Default::default()
    };
    let link = DescribedMirrorLink {
        source_ends: if is_ready { vec![end("orders", 0), end("orders", 1)] } else { Vec::new() },
        name: "east".into(),
        error_message: None,
        source_cluster_id: Some("4L6g".into()),
        partitions: vec![partition(0, missing), partition(1, 0)],
        ..Default::default()
    };
    let response = DescribeMirrorLinksResponse { links: vec![link], ..Default::default() };
    fake.prepare::<DescribeMirrorLinksRequest>(&response);
}

#[test]
fn links_and_copies_have_their_state() {
    let console = fake(7, None).console(OPEN);
    let link = &get(&console, "links")["rows"][0];
    assert_eq!((&link["state"], &link["missing"], &link["topics"]), (&json!("copies"), &json!(7), &json!(1)));
    assert_eq!(link["settings"], json!({ "bootstrap.servers": "east:9092" }));
    let list = get(&console, "mirrors?link=east");
    assert_eq!(list["total"], 1, "secret topics are not listed");
    let topic = &list["rows"][0];
    assert_eq!((&topic["missing"], &topic["behind_s"]), (&json!(7), &json!(0.7)));
    assert_eq!(get(&console, "mirrors?link=west")["total"], 0);

    let console = fake(0, Some("the records from 10 to 20 are deleted")).console(OPEN);
    assert_eq!(get(&console, "links")["rows"][0]["problem_count"], 2);
    assert_eq!(get(&console, "links")["rows"][0]["missing"], Value::Null, "unknown is not zero");
    let (_, plan) =
        ask(&console, Post, "mirrors/promote", &json!({ "dry_run": true, "link": "east", "failover": true }));
    assert!(plan["warnings"][0].as_str().unwrap().contains("missing records is unknown"), "{plan}");
    let topic = &get(&console, "mirrors?only=failed")["rows"][0];
    assert_eq!(topic["why"], "partition 0: the records from 10 to 20 are deleted");
}

#[test]
fn a_link_is_created_after_the_other_cluster_has_responded() {
    let fake = fake(0, None);
    let console = fake.console(OPEN);
    let wanted = |name: &str, from: &str| json!({ "dry_run": true, "name": name, "from": from });
    let (status, refused) = ask(&console, Post, "links", &wanted("west", "nowhere:9092"));
    assert!(status == 400 && refused["error"]["says"].as_str().unwrap().contains("nowhere"), "{refused}");
    assert_eq!(ask(&console, Post, "links", &wanted("east", "east:9092")).0, 400, "there is one already");
    let (_, plan) = ask(&console, Post, "links", &wanted("west", "east:9092"));
    assert_eq!((&plan["cluster"], &plan["topics"]), (&json!("4L6g"), &json!(12)));
    fake.sent();
    assert_eq!(ask(&console, Post, "links", &json!({ "plan": plan["plan"] })).0, 200);
    let sent = fake.sent().concat();
    assert!(sent.contains("east:9092") && sent.contains("validate_only: false"), "{sent}");
}

#[test]
fn a_link_is_deleted_as_planned() {
    let fake = fake(0, None);
    let console = fake.console(OPEN);
    assert_eq!(ask(&console, Delete, "links/west?dry_run=1", &Value::Null).0, 404);
    assert_eq!(ask(&console, Delete, "links/east", &Value::Null).0, 409, "not without a plan");
    let (_, plan) = ask(&console, Delete, "links/east?dry_run=1", &Value::Null);
    assert_eq!((&plan["topics"], fake.sent().len()), (&json!(1), 0));
    let address = format!("links/east?plan={}", plan["plan"].as_str().unwrap());
    assert_eq!(ask(&console, Delete, &address, &Value::Null).0, 200);
    assert!(fake.sent()[0].contains("config_operation: 1"));
    assert_eq!(ask(&console, Post, "links/east", &json!({ "paused": "x" })).0, 400);
}

#[test]
fn copies_are_promoted_without_loss_or_by_a_fail_over() {
    let promote = |fake: &Fake, failover: bool| {
        let console = fake.console(OPEN);
        let wanted = json!({ "dry_run": true, "link": "east", "failover": failover });
        let (_, plan) = ask(&console, Post, "mirrors/promote", &wanted);
        fake.sent();
        let (status, _) = ask(&console, Post, "mirrors/promote", &json!({ "plan": plan["plan"] }));
        let changed = fake.sent().iter().any(|request| request.contains("promoting"));
        (plan["missing"].as_i64().unwrap(), status, changed)
    };
    let ready = fake(0, None);
    ready.after("source.stopped", |fake| report(fake, 0, None, true));
    assert_eq!(promote(&ready, false), (0, 200, true));
    assert_eq!(promote(&fake(0, None), false), (0, 503, false), "the link has not confirmed it");
    assert_eq!(promote(&fake(7, None), false), (7, 409, false));
    assert_eq!(promote(&fake(7, None), true), (7, 200, true));
    assert_eq!(promote(&fake(0, Some("deleted")), false), (0, 409, false), "records may be missing");
    let console = Fake::new().console(OPEN);
    let ordinary = json!({ "dry_run": true, "topics": ["orders"] });
    assert_eq!(ask(&console, Post, "mirrors/promote", &ordinary).0, 400);
}

#[test]
fn a_promotion_can_stop_the_source_topics_and_resumes_them_if_it_fails() {
    let promote = |fake: &Fake| {
        let console = fake.console(OPEN);
        let wanted = json!({ "dry_run": true, "link": "east", "stop_source": true });
        let (_, plan) = ask(&console, Post, "mirrors/promote", &wanted);
        let (status, _) = ask(&console, Post, "mirrors/promote", &json!({ "plan": plan["plan"] }));
        let sent = fake.sent().concat();
        (
            status,
            [MIRROR_STOPPING_SOURCE, MIRROR_RESUMING_SOURCE, "promoting"].map(|state| sent.contains(state)),
        )
    };
    let catching_up = fake(7, None);
    catching_up.after(MIRROR_STOPPING_SOURCE, |fake| report(fake, 0, None, true));
    assert_eq!(promote(&catching_up), (200, [true, false, true]));
    assert_eq!(promote(&fake(7, None)), (503, [true, true, false]));
}
