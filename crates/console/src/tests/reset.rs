//! Offset resets to each kind of position, with and without members.

use super::{Fake, OPEN, ask};
use crate::Method::Post;
use serde_json::{Value, json};
use wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
};
use wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use wire::{ApiKey, ErrorCode};

fn respond_to_commits(fake: &Fake, code: ErrorCode) {
    let partitions = vec![OffsetCommitResponsePartition { error_code: code.code(), ..Default::default() }];
    let topics = vec![OffsetCommitResponseTopic { partitions, ..Default::default() }];
    fake.prepare::<OffsetCommitRequest>(&OffsetCommitResponse { topics, ..Default::default() });
}

/// The new offsets of the plan, and the requests that applying it sends.
fn reset(fake: &Fake, to: &Value) -> (Vec<i64>, Vec<String>) {
    let console = fake.console(OPEN);
    let (_, plan) = ask(&console, Post, "groups/billing/reset", &json!({ "dry_run": true, "to": to }));
    fake.sent();
    let (status, body) = ask(&console, Post, "groups/billing/reset", &json!({ "plan": plan["plan"] }));
    assert_eq!(status, 200, "{plan} {body}");
    (plan["rows"].as_array().unwrap().iter().map(|row| row["then"].as_i64().unwrap()).collect(), fake.sent())
}

#[test]
fn a_reset_keeps_the_commit_metadata() {
    let fake = Fake::new();
    respond_to_commits(&fake, ErrorCode::None);
    let (_, sent) = reset(&fake, &json!({ "earliest": true }));
    assert_eq!(sent.len(), 1, "a group without members needs no config: {sent:?}");
    assert!(sent[0].contains("checkpoint 0") && sent[0].contains("checkpoint 1"), "{sent:?}");
}

#[test]
fn every_kind_of_position_stays_within_the_log() {
    let cases = [
        (json!({ "earliest": true }), [0, 0]),
        (json!({ "latest": true }), [500, 500]),
        (json!({ "shift": 900 }), [500, 500]),
        (json!({ "time": super::START - 9_000 }), [100, 100]),
        (json!({ "time": super::START }), [500, 500]),
        (json!({ "offsets": { "orders": { "1": 7 } } }), [400, 7]),
        (json!({ "offsets": { "orders": [-3, null] } }), [0, 400]),
    ];
    for (to, offsets) in cases {
        assert_eq!(reset(&Fake::new(), &to).0, offsets, "{to}");
    }
    for to in [json!({}), json!({ "shift": "x" }), Value::Null] {
        let body = json!({ "dry_run": true, "to": to });
        assert_eq!(ask(&Fake::new().console(OPEN), Post, "groups/billing/reset", &body).0, 400, "{to}");
    }
}

#[test]
fn a_reset_names_a_partition_that_it_would_leave_out() {
    let cases = [
        (
            json!({ "to": { "earliest": true }, "partitions": { "odrers": [0] } }),
            "odrers-0 has no committed offset",
        ),
        (json!({ "to": { "offsets": { "orders": { "9": 1 } } } }), "orders-9 has no committed offset"),
        (json!({ "to": { "offsets": { "orders": { "one": 1 } } } }), "partition number"),
    ];
    for (mut body, cause) in cases {
        body["dry_run"] = json!(true);
        let (status, problem) = ask(&Fake::new().console(OPEN), Post, "groups/billing/reset", &body);
        assert!(status == 400 && problem.to_string().contains(cause), "{body}: {problem}");
    }
}

#[test]
fn a_reset_with_members_restores_the_config_of_the_group() {
    let fake = Fake::new();
    respond_to_commits(&fake, ErrorCode::UnknownMemberId);
    fake.accept_configs();
    let config = DescribeConfigsResourceResult {
        name: "ottla.offset.reset.live".into(),
        value: Some("false".into()),
        config_source: 8,
        ..Default::default()
    };
    let results = vec![DescribeConfigsResult { configs: vec![config], ..Default::default() }];
    fake.prepare::<DescribeConfigsRequest>(&DescribeConfigsResponse { results, ..Default::default() });
    fake.after("Some(\"true\")", |fake| respond_to_commits(fake, ErrorCode::None));
    let (_, sent) = reset(&fake, &json!({ "latest": true }));
    assert!(sent.last().unwrap().contains("config_operation: 0, value: Some(\"false\")"), "{sent:?}");
    let as_node = fake.sent_by_others_than("jana");
    assert!(!as_node.contains(&ApiKey::OffsetCommit) && !as_node.contains(&ApiKey::IncrementalAlterConfigs));
}
